/** Counts fetched series and chunks, and enforces their limits. */
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { RequestBudget } from "../base/work.ts";
import type { Limits } from "../model/limits.ts";
import { chunkBytesOf } from "../storage/chunk-bytes.ts";
import type { EncodedSeriesSet } from "../storage/encoded-series.ts";
import type { SelectLimits } from "../storage/queryable.ts";
import { checkSelectLimits } from "../storage/select-limits.ts";
import type { QueryStats } from "./stats.ts";

export const SELECTS_IN_FLIGHT_MAX = 8;

export function selectLimits(limits: Limits): SelectLimits {
  return {
    seriesMax: limits.maxFetchedSeriesPerQuery,
    chunksMax: limits.maxFetchedChunksPerQuery,
    chunkBytesMax: limits.maxFetchedChunkBytesPerQuery,
  };
}

/** Each selector or shard is checked alone, but the limits apply to the whole query. */
export function checkFetched(
  {
    fetchedSeries: series,
    fetchedChunks: chunks,
    fetchedChunkBytes: bytes,
  }: Pick<QueryStats, "fetchedSeries" | "fetchedChunks" | "fetchedChunkBytes">,
  limits: Limits,
): void {
  checkSelectLimits({ series, chunks, bytes }, selectLimits(limits));
}

/**
 * Runs the selects of one query and returns their results in order. Only a few are in flight, so a query
 * with hundreds of selectors fails at its limit before it has loaded many times that much.
 */
export function fetchAll<Selector>(
  selectors: readonly Selector[],
  select: (selector: Selector) => Promise<EncodedSeriesSet>,
  {
    limits,
    stats,
    budget,
  }: { readonly limits: Limits; stats: QueryStats; readonly budget: RequestBudget },
): Promise<EncodedSeriesSet[]> {
  return mapConcurrently(selectors, SELECTS_IN_FLIGHT_MAX, async (selector) => {
    const set = await select(selector);
    const sizeBytes = await budget.run(chunkBytesOf(set));
    stats.fetchedSeries += set.visibleSeriesCount ?? set.seriesCount;
    stats.fetchedChunks += set.chunkByteLengths.length;
    stats.fetchedChunkBytes += sizeBytes;
    checkFetched(stats, limits);
    return set;
  });
}
