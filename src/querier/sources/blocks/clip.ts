import { fillInSteps, type Work } from "../../../base/work.ts";
import type { EncodedSeriesSet } from "../../../storage/encoded-series.ts";

/** Narrows chunk bounds to the inclusive range without decoding or copying chunks. */
export function* clipSeriesSet(
  set: EncodedSeriesSet,
  { minTimeMs, maxTimeMs }: { readonly minTimeMs: number; readonly maxTimeMs: number },
): Work<EncodedSeriesSet> {
  const { chunkMinTimesMs: mins, chunkMaxTimesMs: maxs } = set;
  return {
    ...set,
    chunkMinTimesMs: yield* fillInSteps(new Float64Array(mins.length), (i) =>
      Math.max(mins[i] as number, minTimeMs),
    ),
    chunkMaxTimesMs: yield* fillInSteps(new Float64Array(maxs.length), (i) =>
      Math.min(maxs[i] as number, maxTimeMs),
    ),
  };
}
