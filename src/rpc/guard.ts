/**
 * Protects a caller from one slow or broken ingester with a bulkhead (a limit on calls and bytes in
 * flight) and a circuit breaker. Pushes and reads each have their own.
 */
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import { answerFor } from "../http/errors.ts";
import {
  CIRCUIT_BREAKER_DEFAULTS,
  CircuitBreaker,
  type CircuitBreakerOptions,
  type Outcome,
} from "./circuit-breaker.ts";
import type { Interceptor } from "./http/rpc-client.ts";
import { type GuardCounts, newGuardCounts, type RequestType } from "./metrics.ts";

interface InflightLimits {
  /** Per ingester, separately for pushes and reads. */
  readonly inflightRequestsMax: number;
  /** Push frames in flight to one ingester. */
  readonly inflightBytesMax: number;
}

export interface GuardOptions extends InflightLimits {
  readonly pushBreaker: CircuitBreakerOptions;
  readonly readBreaker: CircuitBreakerOptions;
}

const NO_BREAKER: CircuitBreakerOptions = { ...CIRCUIT_BREAKER_DEFAULTS, enabled: false };

export const GUARD_DEFAULTS: GuardOptions = {
  inflightRequestsMax: 1_000,
  inflightBytesMax: 64 * 1024 * 1024,
  pushBreaker: CIRCUIT_BREAKER_DEFAULTS,
  readBreaker: NO_BREAKER,
};

export interface GuardDependencies {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly logger: Logger;
  readonly counts: GuardCounts;
}

export class IngesterGuard {
  readonly push: CallGuard;
  readonly read: CallGuard;

  constructor(instanceId: string, options: GuardOptions, deps: GuardDependencies) {
    this.push = new CallGuard("push", instanceId, options, options.pushBreaker, deps);
    this.read = new CallGuard("read", instanceId, options, options.readBreaker, deps);
  }

  /** Only frames count as bytes in flight: JSON requests are small. */
  readonly intercept: Interceptor = (call, request, send) => {
    const { body, isNeeded } = request;
    const guard = call.stream === "push" ? this.push : this.read;
    return guard.run(typeof body === "string" ? 0 : body.length, () => send(request), isNeeded);
  };
}

/** For exemplars and metadata: limits the pushes in flight, without a breaker or metrics. */
export function pushBulkhead(
  instanceId: string,
  limits: InflightLimits,
  { clock, logger }: Omit<GuardDependencies, "counts">,
): Interceptor {
  const deps = { clock, logger, counts: newGuardCounts() };
  const guard = new CallGuard("push", instanceId, limits, NO_BREAKER, deps);
  return (call, request, send) =>
    call.stream === "push" ? guard.run(request.body.length, () => send(request)) : send(request);
}

/** The bulkhead and breaker for one type of call to one ingester. */
class CallGuard {
  readonly #type: RequestType;
  readonly #instanceId: string;
  readonly #options: InflightLimits;
  readonly #counts: GuardCounts;
  readonly #logger: Logger;
  readonly #breaker: CircuitBreaker | undefined;
  #inflightRequests = 0;
  #inflightBytes = 0;
  #lastFailure = "";

  constructor(
    type: RequestType,
    instanceId: string,
    options: InflightLimits,
    breaker: CircuitBreakerOptions,
    { clock, logger, counts }: GuardDependencies,
  ) {
    this.#type = type;
    this.#instanceId = instanceId;
    this.#options = options;
    this.#counts = counts;
    this.#logger = logger;
    if (!breaker.enabled) return;
    this.#breaker = new CircuitBreaker(breaker, clock, (state) => this.#onTransition(state));
  }

  get inflightRequests(): number {
    return this.#inflightRequests;
  }

  get inflightBytes(): number {
    return this.#inflightBytes;
  }

  /** Undefined when there is no breaker. */
  get breakerState(): CircuitBreaker["state"] | undefined {
    return this.#breaker?.state;
  }

  /**
   * Rejects with "ingester-overloaded" or "ingester-circuit-open" without making the call. A needed
   * call bypasses an open breaker, which only helps while other replicas can take over.
   */
  async run<Result>(
    sizeBytes: number,
    call: () => Promise<Result>,
    isNeeded = false,
  ): Promise<Result> {
    this.#checkLimits(sizeBytes);
    const permit = this.#admit(isNeeded);
    this.#inflightRequests++;
    this.#inflightBytes += sizeBytes;
    let outcome: Outcome = "success";
    try {
      return await call();
    } catch (error) {
      outcome = outcomeOf(error);
      if (outcome === "failure") this.#lastFailure = String(error);
      throw error;
    } finally {
      this.#inflightRequests--;
      this.#inflightBytes -= sizeBytes;
      this.#record(permit, outcome);
    }
  }

  #checkLimits(sizeBytes: number): void {
    const { inflightRequestsMax, inflightBytesMax } = this.#options;
    if (this.#inflightRequests >= inflightRequestsMax) {
      this.#counts.overloaded.requests++;
      throw this.#overloaded(
        `${this.#inflightRequests} calls to it are in flight, the limit set by -ingester.client.max-inflight-requests`,
      );
    }
    // A call larger than the limit is admitted alone; otherwise it could never be sent.
    if (this.#inflightBytes > 0 && this.#inflightBytes + sizeBytes > inflightBytesMax) {
      this.#counts.overloaded.bytes++;
      throw this.#overloaded(
        `calls of ${this.#inflightBytes} bytes to it are in flight, and -ingester.client.max-inflight-bytes allows ${inflightBytesMax}`,
      );
    }
  }

  #overloaded(why: string): OpError {
    const text = `ingester ${this.#instanceId} responds too slowly: ${why}`;
    return new OpError("ingester-overloaded", text, { instance: this.#instanceId });
  }

  #admit(isNeeded: boolean): number | undefined {
    const breaker = this.#breaker;
    if (breaker === undefined) return undefined;
    const permit = breaker.admit();
    if (permit !== undefined || isNeeded) return permit;
    this.#counts.results[this.#type].circuit_breaker_open++;
    const remainingDelayMs = Math.ceil(breaker.remainingDelayMs);
    throw new OpError(
      "ingester-circuit-open",
      `circuit breaker open on ${this.#type} requests to ingester ${this.#instanceId}, with remaining delay ${remainingDelayMs} ms; last failure: ${this.#lastFailure}`,
      { instance: this.#instanceId, remainingDelayMs },
    );
  }

  #record(permit: number | undefined, outcome: Outcome): void {
    if (permit === undefined) return;
    const results = this.#counts.results[this.#type];
    if (outcome === "success") results.success++;
    if (outcome === "failure") results.error++;
    this.#breaker?.record(permit, outcome);
  }

  #onTransition(state: CircuitBreaker["state"]): void {
    this.#counts.transitions[this.#type][state]++;
    const fields = { instance: this.#instanceId, requestType: this.#type, state };
    if (state === "open") {
      this.#logger.warn({ ...fields, reason: this.#lastFailure }, "circuit breaker opened");
    } else {
      this.#logger.info(fields, "circuit breaker changed");
    }
  }
}

/**
 * Timeouts and 5xx count as failures; 4xx do not. A refused or broken connection and an epoch
 * mismatch fail fast and slow no caller. Counting them would keep a restarted ingester excluded
 * while the next one restarts.
 */
function outcomeOf(error: unknown): Outcome {
  if (error instanceof OpError && IGNORED.has(error.code)) return "ignored";
  return answerFor(error).status >= 500 ? "failure" : "success";
}

const IGNORED: ReadonlySet<string> = new Set([
  "canceled",
  "ingester-unreachable",
  "rpc-other-life",
  // These concern one tenant, whose retries must not cut the others off.
  "ingester-max-tenants",
  "head-full",
  "memory-full",
]);
