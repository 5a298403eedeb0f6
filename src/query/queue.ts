/** Queues requests for a concurrency slot. The timeout includes the wait. */
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { QueryGate } from "../base/query-gate.ts";
import { QueryDeadline } from "./deadline.ts";
import type { QueryQueueMetrics } from "./metrics.ts";
import type { QuerierOptions } from "./options.ts";
import type { QueryStats } from "./stats.ts";

/** Slots beyond the configured ones, for tenants with less than an equal share while others hold the rest. */
export const GUEST_PLACES = 64;

export interface QueuedRequest {
  readonly tenant: string;
  readonly signal: AbortSignal;
  /** Can only shorten the configured timeout. */
  readonly timeoutMs?: number | undefined;
  readonly stats: QueryStats;
  /** A split or shard of an admitted query: it may wait, but is never rejected. */
  readonly isAdmitted?: boolean;
  /** The work leaves nothing in flight, so its signal need not abort afterwards. */
  readonly isOneCall?: boolean;
}

export interface QueryQueueDependencies {
  readonly gate: QueryGate;
  readonly clock: Clock;
  readonly metrics: QueryQueueMetrics;
}

export class QueryQueue {
  readonly #options: Pick<QuerierOptions, "timeoutMs">;
  readonly #deps: QueryQueueDependencies;

  constructor(options: Pick<QuerierOptions, "timeoutMs">, dependencies: QueryQueueDependencies) {
    this.#options = options;
    this.#deps = dependencies;
    dependencies.metrics.gates.add(dependencies.gate);
  }

  async run<Result>(
    request: QueuedRequest,
    work: (deadline: QueryDeadline) => Promise<Result>,
  ): Promise<Result> {
    const { tenant, signal, stats, timeoutMs = Infinity } = request;
    const { gate, clock, metrics } = this.#deps;
    const deadline = new QueryDeadline(Math.min(timeoutMs, this.#options.timeoutMs), signal, clock);
    const atOnce = deadline.signal.aborted ? undefined : gate.tryEnter(tenant);
    let leave = atOnce;
    try {
      leave ??= await this.#enter(request, deadline.signal);
      deadline.stage = stats.stage = "query execution";
      const result = work(deadline);
      // After starting the work, to keep this off its latency.
      if (atOnce !== undefined) metrics.queueDuration.observe({ user: tenant }, 0);
      return await result;
    } finally {
      leave?.();
      if (request.isOneCall === true) deadline.release();
      else deadline.close();
    }
  }

  async #enter(
    { tenant, stats, isAdmitted }: QueuedRequest,
    signal: AbortSignal,
  ): Promise<() => void> {
    const { gate, clock, metrics } = this.#deps;
    const startMs = clock.monotonicMs();
    try {
      return await gate.enter(tenant, signal, isAdmitted);
    } catch (error) {
      if (error instanceof OpError && error.code === "too-many-requests") {
        metrics.discarded.inc({ user: tenant });
      }
      throw error;
    } finally {
      const queueMs = clock.monotonicMs() - startMs;
      stats.queueMs += queueMs;
      metrics.queueDuration.observe({ user: tenant }, queueMs / 1000);
    }
  }
}
