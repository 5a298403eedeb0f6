/**
 * Runs a query over very many series in shards, or an instant query over a long range in time slices. A querier then evaluates the rest of
 * the query on their partial results. Other queries pass through.
 */

import { SharedWork } from "../../base/shared-work.ts";
import { policyKey } from "../../model/label-policy.ts";
import type { QueryEstimates } from "../../query/estimates.ts";
import type { QuerierOptions } from "../../query/options.ts";
import { type PlannedQuery, planRequest } from "../../query/planned-query.ts";
import type { QueryQueue } from "../../query/queue.ts";
import type { QueryResult } from "../../query/service.ts";
import { addChildStats, newQueryStats } from "../../query/stats.ts";
import type { ShardingMetrics } from "../metrics.ts";
import type { FrontendQuery, Handler, Stage } from "../stage.ts";
import { CardinalityEstimates, UNSHARDED } from "./cardinality-estimates.ts";
import { isShardable, shardCountFor, sliceCountFor } from "./shard-count.ts";
import {
  type PartitionedQuery,
  type PartitionedResult,
  type QueryPart,
  runPartitioned,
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
  readonly #cardinality = new CardinalityEstimates();
  /** The splits of a query share one estimate. */
  readonly #estimates = new SharedWork<number>();

  constructor(options: ShardOptions, dependencies: ShardDependencies) {
    this.#options = options;
    this.#deps = dependencies;
  }

  async run(query: FrontendQuery, next: Handler): Promise<QueryResult> {
    const parts = await this.#partsOf(query);
    if (parts === undefined) return await this.#counted(query, next);
    const { result, isWorthwhile } = await this.#counted(query, () =>
      this.#runParts(query, parts, next),
    );
    if (!isWorthwhile) this.#cardinality.markUnsharded(query.tenant, textOf(query));
    if (result !== undefined) return result;
    const stats = newQueryStats();
    try {
      return await this.#counted({ ...query, stats }, next);
    } finally {
      addChildStats(query.stats, stats);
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
      this.#cardinality.record(query.tenant, textOf(query), query.stats.fetchedSeries);
    }
  }

  /** undefined: the query runs unsharded. */
  async #partsOf(query: FrontendQuery): Promise<PartitionedQuery | undefined> {
    const { tenant, request, limits, nowMs } = query;
    const estimated = this.#cardinality.of(tenant, textOf(query));
    const mayShard = this.#shardCount(query, estimated ?? Infinity) > 1;
    if (estimated === UNSHARDED || !(mayShard || maySlice(query))) return undefined;
    const planned = planRequest(request, limits, this.#options, nowMs);
    const sliceCount = sliceCountFor(planned);
    if (sliceCount > 1) return { planned, parts: slicesOf(sliceCount) };
    const parts = mayShard ? await this.#shards(query, planned, estimated) : [];
    return parts.length > 1 ? { planned, parts } : undefined;
  }

  async #shards(
    query: FrontendQuery,
    planned: PlannedQuery,
    estimated: number | undefined,
  ): Promise<readonly QueryPart[]> {
    const { shardingMetrics: metrics } = this.#deps;
    const canShard = isShardable(planned);
    const series = estimated ?? (canShard ? await this.#estimate(query, planned) : 0);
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
  async #estimate(query: FrontendQuery, planned: PlannedQuery): Promise<number> {
    const { tenant, request, signal } = query;
    if (this.#options.seriesPerShard === 0 || this.#estimates.count >= ESTIMATES_MAX) return 0;
    const key = `${tenant}\n${policyKey(request.policy)}\n${request.query}`;
    const series = await this.#estimates.get(key, signal, async (shared) => {
      const { selectors } = planned.plan;
      const reads =
        (await this.#deps.estimates.of(tenant, selectors, shared, request.policy)) ?? [];
      return reads.reduce((sum, read) => sum + read.series, 0);
    });
    // Not estimated again: the next result replaces it.
    this.#cardinality.record(tenant, textOf(query), Math.max(1, series));
    return series;
  }

  #runParts(
    query: FrontendQuery,
    parts: PartitionedQuery,
    next: Handler,
  ): Promise<PartitionedResult> {
    const { tenant, request, signal, stats } = query;
    // A split was admitted with its parent.
    if (request.whole !== undefined) return runPartitioned(query, parts, next);
    return this.#deps.queue.run(
      { tenant, signal: signal, timeoutMs: request.timeoutMs, stats },
      (deadline) => {
        query.memory.onEviction(deadline.fail);
        return deadline.race(runPartitioned({ ...query, signal: deadline.signal }, parts, next));
      },
    );
  }
}

/** Joined splits may have too many partial results for shards, while each split needs shards to pass its limits. */
function textOf({ request, isJoined }: FrontendQuery): string {
  return `${isJoined === true ? "joined" : "plain"} ${policyKey(request.policy)}\n${request.query}`;
}

function maySlice({ request, limits }: FrontendQuery): boolean {
  return request.stepMs === 0 && limits.splitInstantQueriesByIntervalMs > 0;
}
