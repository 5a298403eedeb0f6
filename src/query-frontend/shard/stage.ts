/**
 * Runs a query over very many series in shards, or an instant query over a long range in time slices. A querier then evaluates the rest of
 * the query on their partial results. Other queries pass through.
 */
import { SharedWork } from "../../base/shared-work.ts";
import type { QueryEstimates } from "../../query/estimates.ts";
import type { QuerierOptions } from "../../query/options.ts";
import { type QueryWork, queryWork } from "../../query/planned-query.ts";
import type { QueryQueue } from "../../query/queue.ts";
import type { QueryAnswer } from "../../query/service.ts";
import { addPiece, newQueryStats } from "../../query/stats.ts";
import type { ShardingMetrics } from "../metrics.ts";
import type { FrontendQuery, Handler, Stage } from "../stage.ts";
import { SeenSeries, STAYS_WHOLE } from "./cardinality-estimates.ts";
import { isShardable, shardCountFor, sliceCountFor } from "./shard-count.ts";
import {
  type AnswerOfParts,
  askInParts,
  type QueryPart,
  type QuestionInParts,
  shardsOf,
  slicesOf,
} from "./shard-runner.ts";

/** In flight at once. No queue has admitted their queries yet. */
const ESTIMATES_MAX = 16;

export interface ShardOptions extends QuerierOptions {
  /** False: only time slices are used. */
  readonly isSharding: boolean;
  /** 0: a shardable query gets as many shards as its limits allow. */
  readonly seriesPerShard: number;
}

export interface ShardDependencies {
  /** Admits a query once, with all its splits and shards. These then wait for a querier, but are not refused there. */
  readonly queue: QueryQueue;
  /** For queries that have not run yet. */
  readonly estimates: Pick<QueryEstimates, "of">;
  readonly shardingMetrics: ShardingMetrics;
}

export function shardStage(options: ShardOptions, dependencies: ShardDependencies): Stage {
  const sharder = new Sharder(options, dependencies);
  return (query, next) =>
    options.isSharding || maySlice(query) ? sharder.run(query, next) : next(query);
}

class Sharder {
  readonly #options: ShardOptions;
  readonly #deps: ShardDependencies;
  readonly #seen = new SeenSeries();
  /** The splits of a query share one estimate. */
  readonly #estimates = new SharedWork<number>();

  constructor(options: ShardOptions, dependencies: ShardDependencies) {
    this.#options = options;
    this.#deps = dependencies;
  }

  async run(query: FrontendQuery, next: Handler): Promise<QueryAnswer> {
    const parts = await this.#partsOf(query);
    if (parts === undefined) return await this.#counted(query, next);
    const { answer, hasPaid } = await this.#counted(query, () =>
      this.#runParts(query, parts, next),
    );
    if (!hasPaid) this.#seen.keepWhole(query.tenant, query.request.query);
    if (answer !== undefined) return answer;
    const stats = newQueryStats();
    try {
      return await this.#counted({ ...query, stats }, next);
    } finally {
      addPiece(query.stats, stats);
    }
  }

  /** Records how many series the query read, which sizes its shards next time. */
  async #counted<Result>(
    query: FrontendQuery,
    run: (query: FrontendQuery) => Promise<Result>,
  ): Promise<Result> {
    try {
      return await run(query);
    } finally {
      this.#seen.note(query.tenant, query.request.query, query.stats.fetchedSeries);
    }
  }

  /** undefined: the query runs unsharded. */
  async #partsOf(query: FrontendQuery): Promise<QuestionInParts | undefined> {
    const { tenant, request, limits, nowMs } = query;
    const seen = this.#seen.of(tenant, request.query);
    const mayShard = this.#shardCount(query, seen ?? Infinity) > 1;
    if (seen === STAYS_WHOLE || !(mayShard || maySlice(query))) return undefined;
    const work = queryWork(request, limits, this.#options, nowMs);
    const sliceCount = sliceCountFor(work);
    if (sliceCount > 1) return { work, parts: slicesOf(sliceCount) };
    const parts = mayShard ? await this.#shards(query, work, seen) : [];
    return parts.length > 1 ? { work, parts } : undefined;
  }

  async #shards(
    query: FrontendQuery,
    work: QueryWork,
    seen: number | undefined,
  ): Promise<readonly QueryPart[]> {
    const { shardingMetrics: metrics } = this.#deps;
    const canShard = isShardable(work);
    const series = seen ?? (canShard ? await this.#estimate(query, work) : 0);
    const count = this.#shardCount(query, series);
    if (count === 1) return [];
    metrics.attempted.inc({ user: query.tenant });
    if (!canShard) return [];
    metrics.succeeded.inc({ user: query.tenant });
    metrics.perQuery.observe(count);
    return shardsOf(count);
  }

  #shardCount({ request, limits }: FrontendQuery, series: number): number {
    const { isSharding, seriesPerShard: perShard } = this.#options;
    return isSharding ? shardCountFor(request, { series, perShard }, limits) : 1;
  }

  /** The number of series that the index has for the query; 0 if unknown. */
  async #estimate({ tenant, request, signal }: FrontendQuery, work: QueryWork): Promise<number> {
    if (this.#options.seriesPerShard === 0 || this.#estimates.count >= ESTIMATES_MAX) return 0;
    const key = `${tenant}\n${request.query}`;
    const series = await this.#estimates.get(key, signal, async (shared) => {
      const reads = (await this.#deps.estimates.of(tenant, work.plan.selectors, shared)) ?? [];
      return reads.reduce((sum, read) => sum + read.series, 0);
    });
    // Not estimated again: the next result replaces it.
    this.#seen.note(tenant, request.query, Math.max(1, series));
    return series;
  }

  #runParts(query: FrontendQuery, parts: QuestionInParts, next: Handler): Promise<AnswerOfParts> {
    const { tenant, request, signal, stats } = query;
    // A split was admitted with its parent.
    if (request.whole !== undefined) return askInParts(query, parts, next);
    return this.#deps.queue.run(
      { tenant, client: signal, timeoutMs: request.timeoutMs, stats },
      (deadline) => deadline.race(askInParts({ ...query, signal: deadline.signal }, parts, next)),
    );
  }
}

function maySlice({ request, limits }: FrontendQuery): boolean {
  return request.stepMs === 0 && limits.splitInstantQueriesByIntervalMs > 0;
}
