/** Chooses the number of shards, or of time slices for an instant query. */
import type { Limits } from "../../model/limits.ts";
import { isOrdered } from "../../promql/plan/order.ts";
import { shardableParts } from "../../promql/plan/shardable.ts";
import { sliceableParts, sliceableRangeMs } from "../../promql/plan/sliceable.ts";
import type { PlannedQuery } from "../../query/planned-query.ts";
import type { QueryRequest } from "../../query/service.ts";
import { QUERY_SHARDS_MAX } from "../../storage/series-shard.ts";

const SLICES_MAX = 128;

export interface SeriesPerShard {
  /** Series that the query reads. */
  readonly series: number;
  /** 0: ignore the series count. */
  readonly perShard: number;
}

/** A power of two; 1: unsharded. */
export function shardCountFor(
  { whole }: Pick<QueryRequest, "whole">,
  { series, perShard }: SeriesPerShard,
  { queryShardingTotalShards, queryShardingMaxShardedQueries: partsMax }: Limits,
): number {
  const most = Math.min(
    QUERY_SHARDS_MAX,
    queryShardingTotalShards,
    perShard === 0 ? Infinity : series / perShard,
    partsMax === 0 ? Infinity : partsMax / (whole?.pieces ?? 1),
  );
  return most < 2 ? 1 : 2 ** Math.floor(Math.log2(most));
}

/** Delayed name removal needs all series together, and replicas hash to different shards. */
function isDivisible({ isWithinLookback, plan }: PlannedQuery): boolean {
  const { delayedNameRemoval, replicaLabels = [] } = plan.options;
  return isWithinLookback && !delayedNameRemoval && replicaLabels.length === 0;
}

export function isShardable(planned: PlannedQuery): boolean {
  const { plan, limits } = planned;
  const { queryShardingMaxRegexpSizeBytes: regexpBytesMax } = limits;
  const hasLongRegexp = plan.selectors.some(({ matchers }) =>
    matchers.some(({ type, value }) => type.endsWith("~") && value.length > regexpBytesMax),
  );
  if (!isDivisible(planned) || (regexpBytesMax > 0 && hasLongRegexp)) return false;
  const parts = shardableParts(plan.expr, plan.grid);
  // Shards cannot tell in which order a sorted input would have given their groups.
  const needsOrder =
    plan.isInstant && parts.some(({ expr }) => expr.kind === "aggregate" && isOrdered(expr.expr));
  return parts.length > 0 && !needsOrder;
}

/** 1: not sliced. */
export function sliceCountFor(planned: PlannedQuery): number {
  const { window, plan, limits } = planned;
  const { splitInstantQueriesByIntervalMs: intervalMs } = limits;
  if (window.stepMs > 0 || intervalMs <= 0 || !isDivisible(planned)) return 1;
  if (sliceableParts(plan.expr, plan.grid).length === 0) return 1;
  return Math.min(SLICES_MAX, Math.ceil(sliceableRangeMs(plan.expr) / intervalMs));
}
