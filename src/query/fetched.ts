/** Counts fetched series and chunks, and enforces their limits. */
import type { Work } from "../base/work.ts";
import type { Limits } from "../model/limits.ts";
import { chunkBytesOf } from "../storage/chunk-bytes.ts";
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

/** Call before the sets are transferred to a worker. */
export function* countFetched(sets: readonly EncodedSeriesSet[], stats: QueryStats): Work<void> {
  for (const set of sets) {
    const sizeBytes = yield* chunkBytesOf(set);
    stats.fetchedSeries += set.seriesCount;
    stats.fetchedChunks += set.chunkByteLengths.length;
    stats.fetchedChunkBytes += sizeBytes;
  }
}
