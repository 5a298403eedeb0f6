/**
 * Schedules queries on remote queriers, within their concurrency. The rest wait in per-tenant
 * queues served round-robin, so one tenant's backlog does not starve another.
 *
 *     query ──► tenant queue ──► least loaded querier ──► result
 *                   429           └─ on failure another one, three attempts in all
 */

import type { Clock } from "../../base/clock.ts";
import type { LimitsSource } from "../../model/limits.ts";
import type { QuerierOptions } from "../../query/options.ts";
import { planRequest } from "../../query/planned-query.ts";
import { explained } from "../../query/planning.ts";
import type { QueryQueue, QueuedRequest } from "../../query/queue.ts";
import type {
  Explanation,
  LabelsQuery,
  ListResult,
  QueryRequest,
  QueryResult,
  QueryService,
  ReadResult,
  RemoteReadService,
  SeriesResult,
} from "../../query/service.ts";
import { newQueryStats, type QueryStats } from "../../query/stats.ts";
import type { ReadRequest } from "../../wire/remote-read.ts";
import type { SchedulerMetrics } from "./metrics.ts";
import { noQuerier, type QuerierPool, type QuerierRequest } from "./querier-pool.ts";

export interface SchedulerDependencies {
  readonly pool: Pick<QuerierPool, "call" | "size">;
  readonly queue: QueryQueue;
  readonly limits: LimitsSource;
  readonly clock: Clock;
  readonly metrics: Pick<SchedulerMetrics, "retries">;
}

export class Scheduler implements QueryService, RemoteReadService {
  readonly #options: QuerierOptions;
  readonly #deps: SchedulerDependencies;

  constructor(options: QuerierOptions, dependencies: SchedulerDependencies) {
    this.#options = options;
    this.#deps = dependencies;
  }

  query(
    tenant: string,
    request: QueryRequest,
    signal: AbortSignal,
    stats: QueryStats = newQueryStats(),
  ): Promise<QueryResult> {
    const isAdmitted = request.whole !== undefined;
    const queued = {
      tenant,
      signal,
      timeoutMs: request.timeoutMs,
      stats,
      isAdmitted,
      isOneCall: true,
    };
    return this.#schedule(queued, (querier, signal) =>
      querier.query(tenant, request, signal, stats),
    );
  }

  /** Reads no data, so it needs no querier. */
  explain(tenant: string, request: QueryRequest): Explanation {
    const { limits, clock } = this.#deps;
    const planned = planRequest(request, limits.forTenant(tenant), this.#options, clock.nowMs());
    return explained(planned.plan);
  }

  read(
    tenant: string,
    request: ReadRequest,
    signal: AbortSignal,
    stats: QueryStats,
  ): Promise<ReadResult> {
    return this.#schedule({ tenant, signal, stats }, (querier, signal) =>
      querier.read(tenant, request, signal, stats),
    );
  }

  labelNames(tenant: string, query: LabelsQuery, signal: AbortSignal): Promise<ListResult<string>> {
    return this.#schedule({ tenant, signal, stats: newQueryStats() }, (querier, signal) =>
      querier.labelNames(tenant, query, signal),
    );
  }

  labelValues(
    tenant: string,
    name: string,
    query: LabelsQuery,
    signal: AbortSignal,
  ): Promise<ListResult<string>> {
    return this.#schedule({ tenant, signal, stats: newQueryStats() }, (querier, signal) =>
      querier.labelValues(tenant, name, query, signal),
    );
  }

  series(tenant: string, query: LabelsQuery, signal: AbortSignal): Promise<SeriesResult> {
    return this.#schedule({ tenant, signal, stats: newQueryStats() }, (querier, signal) =>
      querier.series(tenant, query, signal),
    );
  }

  async #schedule<Result>(queued: QueuedRequest, request: QuerierRequest<Result>): Promise<Result> {
    const { pool, queue, metrics } = this.#deps;
    // Fail at once instead of queueing.
    if (pool.size === 0) throw noQuerier();
    return await queue.run(queued, async ({ signal }) => {
      const { result, retries } = await pool.call(queued.tenant, signal, request);
      metrics.retries.observe(retries);
      return result;
    });
  }
}
