/** What a query has fetched so far, and how much it may. */
import type { Limits } from "../model/limits.ts";
import type { EncodedSeriesSet } from "../storage/encoded-series.ts";
import type { SelectLimits } from "../storage/queryable.ts";
import { checkSelectLimits } from "../storage/select-limits.ts";
import type { QueryStats } from "./stats.ts";

export function selectLimits(limits: Limits): SelectLimits {
  return {
    seriesMax: limits.maxFetchedSeriesPerQuery,
    chunksMax: limits.maxFetchedChunksPerQuery,
    chunkBytesMax: limits.maxFetchedChunkBytesPerQuery,
  };
}

/** Each selector, or part of the query, has kept to the limits on its own; the limits are the whole query's. */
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

/** Before the sets are given away. The chunks' bytes are not looked at: they have not been read since they came. */
export function countFetched(sets: readonly EncodedSeriesSet[], stats: QueryStats): void {
  for (const { seriesCount, chunkByteLengths } of sets) {
    stats.fetchedSeries += seriesCount;
    stats.fetchedChunks += chunkByteLengths.length;
    for (const lengthBytes of chunkByteLengths) stats.fetchedChunkBytes += lengthBytes;
  }
}
