/**
 * A failure-rate circuit breaker with Mimir's rules.
 *
 *     closed ──failure rate ≥ threshold──► open ──cooldown ends──► half-open ──probes succeed──► closed
 *                                           ▲                          │
 *                                           └──────a probe fails───────┘
 *
 * Failures are counted over a sliding window of PERIOD_SLICES slices. The outcome of an execution
 * that was admitted in an earlier state is ignored.
 */
import type { Clock } from "../base/clock.ts";

export interface CircuitBreakerOptions {
  readonly enabled: boolean;
  /** Failure rate within a period at which the breaker opens. */
  readonly failureThresholdPercent: number;
  /** Minimum number of executions in a period before the breaker may open. */
  readonly failureExecutionThreshold: number;
  readonly thresholdingPeriodMs: number;
  /** How long the breaker stays open. */
  readonly cooldownPeriodMs: number;
  /** Concurrent probes while half-open, and the number of successes that close the breaker. */
  readonly probesMax: number;
}

export const CIRCUIT_BREAKER_DEFAULTS: CircuitBreakerOptions = {
  enabled: true,
  failureThresholdPercent: 10,
  failureExecutionThreshold: 100,
  thresholdingPeriodMs: 60_000,
  cooldownPeriodMs: 10_000,
  probesMax: 10,
};

export type BreakerState = "closed" | "open" | "half-open";

/** "ignored": not the peer's fault or merit, for example a cancelled call. */
export type Outcome = "success" | "failure" | "ignored";

/** The generation in which an execution was admitted. */
export type Permit = number;

export const PERIOD_SLICES = 10;

export class CircuitBreaker {
  readonly #options: CircuitBreakerOptions;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #onTransition: (state: BreakerState) => void;
  #state: BreakerState = "closed";
  /** Incremented on every state change. */
  #generation = 0;
  #openUntilMs = 0;
  #probesInFlight = 0;
  #probeSuccesses = 0;
  #window = new SlidingCounts();

  constructor(
    options: CircuitBreakerOptions,
    clock: Pick<Clock, "monotonicMs">,
    onTransition: (state: BreakerState) => void = () => {},
  ) {
    this.#options = options;
    this.#clock = clock;
    this.#onTransition = onTransition;
  }

  /** Stays "open" until the first `admit` after the cooldown. */
  get state(): BreakerState {
    return this.#state;
  }

  /** Remaining cooldown; 0 unless open. */
  get remainingDelayMs(): number {
    if (this.#state !== "open") return 0;
    return Math.max(0, this.#openUntilMs - this.#clock.monotonicMs());
  }

  /** Undefined: rejected. Every permit must be passed to `record`. */
  admit(): Permit | undefined {
    if (this.#state === "open" && this.#clock.monotonicMs() >= this.#openUntilMs) {
      this.#enter("half-open");
    }
    if (this.#state === "open") return undefined;
    if (this.#state === "half-open") {
      if (this.#probesInFlight >= this.#options.probesMax) return undefined;
      this.#probesInFlight++;
    }
    return this.#generation;
  }

  record(permit: Permit, outcome: Outcome): void {
    if (permit !== this.#generation) return;
    if (this.#state === "half-open") this.#recordProbe(outcome);
    else if (outcome !== "ignored") this.#recordExecution(outcome === "failure");
  }

  #recordProbe(outcome: Outcome): void {
    this.#probesInFlight--;
    if (outcome === "failure") this.#open();
    else if (outcome === "success" && ++this.#probeSuccesses >= this.#options.probesMax) {
      this.#enter("closed");
    }
  }

  #recordExecution(isFailure: boolean): void {
    const { thresholdingPeriodMs, failureExecutionThreshold, failureThresholdPercent } =
      this.#options;
    const sliceMs = thresholdingPeriodMs / PERIOD_SLICES;
    this.#window.add(Math.floor(this.#clock.monotonicMs() / sliceMs), isFailure);
    const { executions, failures } = this.#window;
    if (executions < failureExecutionThreshold) return;
    if (100 * failures >= failureThresholdPercent * executions) this.#open();
  }

  #open(): void {
    this.#openUntilMs = this.#clock.monotonicMs() + this.#options.cooldownPeriodMs;
    this.#enter("open");
  }

  #enter(state: BreakerState): void {
    this.#state = state;
    this.#generation++;
    this.#probesInFlight = 0;
    this.#probeSuccesses = 0;
    this.#window = new SlidingCounts();
    this.#onTransition(state);
  }
}

/** Executions and failures of the newest PERIOD_SLICES slices of time. */
class SlidingCounts {
  executions = 0;
  failures = 0;
  readonly #executions = new Float64Array(PERIOD_SLICES);
  readonly #failures = new Float64Array(PERIOD_SLICES);
  #newest = 0;

  add(slice: number, isFailure: boolean): void {
    this.#slideTo(slice);
    const at = slice % PERIOD_SLICES;
    this.#executions[at] = (this.#executions[at] as number) + 1;
    this.executions++;
    if (!isFailure) return;
    this.#failures[at] = (this.#failures[at] as number) + 1;
    this.failures++;
  }

  #slideTo(slice: number): void {
    const first = Math.max(this.#newest + 1, slice - PERIOD_SLICES + 1);
    for (let passed = first; passed <= slice; passed++) {
      const at = passed % PERIOD_SLICES;
      this.executions -= this.#executions[at] as number;
      this.failures -= this.#failures[at] as number;
      this.#executions[at] = 0;
      this.#failures[at] = 0;
    }
    this.#newest = slice;
  }
}
