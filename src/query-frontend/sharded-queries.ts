/**
 * Asks queriers side by side for the shards of a query over very many series, or for slices of an instant query over a long time, and one of
 * them for the rest of it. Other queries pass through as they are.
 *
 *     query ──► many series last time, or by the index? ──► shard 1 … N ──► groups ──► rest of the query ──► answer
 *                 └─ no: as it is
 */
import type { Clock } from "../base/clock.ts";
import { SharedWork } from "../base/shared-work.ts";
import type { Limits, LimitsSource } from "../model/limits.ts";
import type { QuerierOptions } from "../querier/options.ts";
import type { QueryEstimates } from "../querier/query-estimates.ts";
import type { QueryQueue } from "../querier/query-queue.ts";
import type { QueryAnswer, QueryRequest, QueryService } from "../querier/query-service.ts";
import { addPiece, newQueryStats, type QueryStats } from "../querier/query-stats.ts";
import { type QueryWork, queryWork } from "../querier/query-work.ts";
import type { ShardingMetrics } from "./metrics.ts";
import { isShardable, shardCountFor, sliceCountFor } from "./part-count.ts";
import {
  type AnswerOfParts,
  askInParts,
  type QueryPart,
  type QuestionInParts,
  shardsOf,
  slicesOf,
} from "./query-in-parts.ts";
import { SeenSeries, STAYS_WHOLE } from "./seen-series.ts";

/** Under way at once. No queue has let them in yet, and ingesters have other work. */
const ESTIMATES_MAX = 16;

export interface ShardedQueriesOptions extends QuerierOptions {
  /** False: only slices of time are asked for one by one. */
  readonly isSharding: boolean;
  /** 0: a query that can be sharded has all the shards that it may have. */
  readonly seriesPerShard: number;
}

export interface ShardedQueriesDependencies {
  readonly querier: Pick<QueryService, "query">;
  /** For queries with all of their parts, but for pieces of queries that were let in before. */
  readonly queue: QueryQueue;
  /** Of queries that were not asked yet. */
  readonly estimates: Pick<QueryEstimates, "of">;
  readonly limits: LimitsSource;
  readonly clock: Clock;
  readonly metrics: ShardingMetrics;
}

export class ShardedQueries implements Pick<QueryService, "query"> {
  readonly #options: ShardedQueriesOptions;
  readonly #deps: ShardedQueriesDependencies;
  readonly #seen = new SeenSeries();
  /** Pieces of a query have one together. */
  readonly #estimates = new SharedWork<number>();

  constructor(options: ShardedQueriesOptions, dependencies: ShardedQueriesDependencies) {
    this.#options = options;
    this.#deps = dependencies;
  }

  async query(
    tenant: string,
    asked: QueryRequest,
    client: AbortSignal,
    stats: QueryStats = newQueryStats(),
  ): Promise<QueryAnswer> {
    const { querier, limits } = this.#deps;
    if (!this.#options.isSharding && !maySlice(asked, limits.forTenant(tenant))) {
      return await querier.query(tenant, asked, client, stats);
    }
    const question = await this.#inParts(tenant, asked, client);
    if (question === undefined) return await this.#askWhole(tenant, asked, client, stats);
    const { answer, hasPaid } = await this.#askInParts(question, client, stats);
    if (!hasPaid) this.#seen.keepWhole(tenant, asked.query);
    if (answer !== undefined) return answer;
    const own = newQueryStats();
    try {
      return await this.#askWhole(tenant, asked, client, own);
    } finally {
      addPiece(stats, own);
    }
  }

  async #askWhole(
    tenant: string,
    asked: QueryRequest,
    client: AbortSignal,
    stats: QueryStats,
  ): Promise<QueryAnswer> {
    try {
      return await this.#deps.querier.query(tenant, asked, client, stats);
    } finally {
      this.#seen.note(tenant, asked.query, stats.fetchedSeries);
    }
  }

  /** undefined: it stays whole. */
  async #inParts(
    tenant: string,
    asked: QueryRequest,
    client: AbortSignal,
  ): Promise<QuestionInParts | undefined> {
    const { limits, clock } = this.#deps;
    const own = limits.forTenant(tenant);
    const seen = this.#seen.of(tenant, asked.query);
    const mayShard = this.#shardCount(asked, seen ?? Infinity, own) > 1;
    if (seen === STAYS_WHOLE || !(mayShard || maySlice(asked, own))) return undefined;
    const nowMs = clock.nowMs();
    const work = queryWork(asked, own, this.#options, nowMs);
    const sliceCount = sliceCountFor(work);
    if (sliceCount > 1) return { tenant, work, nowMs, parts: slicesOf(sliceCount) };
    const parts = mayShard ? await this.#shards(tenant, work, client) : [];
    return parts.length > 1 ? { tenant, work, nowMs, parts } : undefined;
  }

  async #shards(
    tenant: string,
    work: QueryWork,
    client: AbortSignal,
  ): Promise<readonly QueryPart[]> {
    const { metrics } = this.#deps;
    const { request, limits } = work;
    const canShard = isShardable(work);
    const seen = this.#seen.of(tenant, request.query);
    const series = seen ?? (canShard ? await this.#estimate(tenant, work, client) : 0);
    const count = this.#shardCount(request, series, limits);
    if (count === 1) return [];
    metrics.attempted.inc({ user: tenant });
    if (!canShard) return [];
    metrics.succeeded.inc({ user: tenant });
    metrics.perQuery.observe(count);
    return shardsOf(count);
  }

  #shardCount(asked: QueryRequest, series: number, limits: Limits): number {
    const { isSharding, seriesPerShard: perShard } = this.#options;
    return isSharding ? shardCountFor(asked, { series, perShard }, limits) : 1;
  }

  /** How many series the index has for the query; 0 if nobody can say. */
  async #estimate(
    tenant: string,
    { request: { query }, plan }: QueryWork,
    client: AbortSignal,
  ): Promise<number> {
    if (this.#options.seriesPerShard === 0 || this.#estimates.count >= ESTIMATES_MAX) return 0;
    const series = await this.#estimates.get(`${tenant}\n${query}`, client, async (signal) => {
      const reads = (await this.#deps.estimates.of(tenant, plan.selectors, signal)) ?? [];
      return reads.reduce((sum, read) => sum + read.series, 0);
    });
    // Until an answer knows better, nobody is asked again.
    this.#seen.note(tenant, query, Math.max(1, series));
    return series;
  }

  async #askInParts(
    question: QuestionInParts,
    client: AbortSignal,
    stats: QueryStats,
  ): Promise<AnswerOfParts> {
    const { querier, queue } = this.#deps;
    const { tenant, work } = question;
    const { query, whole, timeoutMs } = work.request;
    const ask = (signal: AbortSignal): Promise<AnswerOfParts> =>
      askInParts(question, querier, signal, stats);
    try {
      if (whole !== undefined) return await ask(client);
      return await queue.run({ tenant, client, timeoutMs, stats }, (deadline) =>
        deadline.race(ask(deadline.signal)),
      );
    } finally {
      this.#seen.note(tenant, query, stats.fetchedSeries);
    }
  }
}

function maySlice({ stepMs }: QueryRequest, limits: Limits): boolean {
  return stepMs === 0 && limits.splitInstantQueriesByIntervalMs > 0;
}
