import type { EncodedSeriesSet } from "../../../storage/encoded-series.ts";

/** The same chunks, of which only samples in the range count (bounds inclusive). Nothing is decoded or copied. */
export function clipSeriesSet(
  set: EncodedSeriesSet,
  { minTimeMs, maxTimeMs }: { readonly minTimeMs: number; readonly maxTimeMs: number },
): EncodedSeriesSet {
  return {
    ...set,
    chunkMinTimesMs: set.chunkMinTimesMs.map((timeMs) => Math.max(timeMs, minTimeMs)),
    chunkMaxTimesMs: set.chunkMaxTimesMs.map((timeMs) => Math.min(timeMs, maxTimeMs)),
  };
}
