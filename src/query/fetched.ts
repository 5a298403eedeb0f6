/** Counts fetched series and chunks, and enforces their limits. */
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

/** Call before the sets are transferred to a worker. Does not touch the chunk data. */
export function countFetched(sets: readonly EncodedSeriesSet[], stats: QueryStats): void {
  for (const { seriesCount, chunkByteLengths } of sets) {
    stats.fetchedSeries += seriesCount;
    stats.fetchedChunks += chunkByteLengths.length;
    let sizeBytes = 0;
    for (let i = 0; i < chunkByteLengths.length; i++) sizeBytes += chunkByteLengths[i] as number;
    stats.fetchedChunkBytes += sizeBytes;
  }
}
