/**
 * The queriers of other processes as one. They are sent no more than they can work on at once; the rest waits here, in a queue
 * per tenant, so that a tenant with a thousand queries delays another's single one by one turn.
 *
 *     query ──► queue of its tenant ──► querier with the fewest calls ──► answer
 *                 429                       └─ it fails: another one, three in all
 */

import type { Clock } from "../../base/clock.ts";
import type { LimitsSource } from "../../model/limits.ts";
import type { QuerierOptions } from "../../query/options.ts";
import { queryWork } from "../../query/planned-query.ts";
import { explained } from "../../query/planning.ts";
import type { QueryQueue, QueryTurn } from "../../query/queue.ts";
import type {
  Explanation,
  LabelsQuery,
  Listed,
  QueryAnswer,
  QueryRequest,
  QueryService,
  ReadAnswer,
  RemoteReadService,
  SeriesAnswer,
} from "../../query/service.ts";
import { newQueryStats, type QueryStats } from "../../query/stats.ts";
import type { ReadRequest } from "../../wire/remote-read.ts";
import type { RemoteQueryMetrics } from "./metrics.ts";
import { noQuerier, type QuerierPool, type Question } from "./querier-pool.ts";

export interface RemoteQueriersDependencies {
  readonly pool: Pick<QuerierPool, "ask" | "size">;
  readonly queue: QueryQueue;
  readonly limits: LimitsSource;
  readonly clock: Clock;
  readonly metrics: Pick<RemoteQueryMetrics, "retries">;
}

export class RemoteQueriers implements QueryService, RemoteReadService {
  readonly #options: QuerierOptions;
  readonly #deps: RemoteQueriersDependencies;

  constructor(options: QuerierOptions, dependencies: RemoteQueriersDependencies) {
    this.#options = options;
    this.#deps = dependencies;
  }

  query(
    tenant: string,
    asked: QueryRequest,
    client: AbortSignal,
    stats: QueryStats = newQueryStats(),
  ): Promise<QueryAnswer> {
    const isAdmitted = asked.whole !== undefined;
    const turn = { tenant, client, timeoutMs: asked.timeoutMs, stats, isAdmitted, isOneCall: true };
    return this.#ask(turn, (querier, signal) => querier.query(tenant, asked, signal, stats));
  }

  /** Needs no querier: nothing is read. */
  explain(tenant: string, asked: QueryRequest): Explanation {
    const { limits, clock } = this.#deps;
    const work = queryWork(asked, limits.forTenant(tenant), this.#options, clock.nowMs());
    return explained(work.plan);
  }

  read(
    tenant: string,
    asked: ReadRequest,
    client: AbortSignal,
    stats: QueryStats,
  ): Promise<ReadAnswer> {
    return this.#ask({ tenant, client, stats }, (querier, signal) =>
      querier.read(tenant, asked, signal, stats),
    );
  }

  labelNames(tenant: string, query: LabelsQuery, client: AbortSignal): Promise<Listed<string>> {
    return this.#ask({ tenant, client, stats: newQueryStats() }, (querier, signal) =>
      querier.labelNames(tenant, query, signal),
    );
  }

  labelValues(
    tenant: string,
    name: string,
    query: LabelsQuery,
    client: AbortSignal,
  ): Promise<Listed<string>> {
    return this.#ask({ tenant, client, stats: newQueryStats() }, (querier, signal) =>
      querier.labelValues(tenant, name, query, signal),
    );
  }

  series(tenant: string, query: LabelsQuery, client: AbortSignal): Promise<SeriesAnswer> {
    return this.#ask({ tenant, client, stats: newQueryStats() }, (querier, signal) =>
      querier.series(tenant, query, signal),
    );
  }

  async #ask<Answer>(turn: QueryTurn, question: Question<Answer>): Promise<Answer> {
    const { pool, queue, metrics } = this.#deps;
    // At once, and not when its turn comes.
    if (pool.size === 0) throw noQuerier();
    return await queue.run(turn, async ({ signal }) => {
      const { answer, retries } = await pool.ask(turn.tenant, signal, question);
      metrics.retries.observe(retries);
      return answer;
    });
  }
}
