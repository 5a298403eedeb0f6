import type { EncodedSeriesSet } from "../../../storage/encoded-series.ts";

/** Narrows chunk bounds to the inclusive range without decoding or copying chunks. */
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
