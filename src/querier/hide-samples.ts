import { maxOf } from "../base/arrays.ts";
import { inSteps, type Work } from "../base/work.ts";
import type { Labels } from "../model/labels.ts";
import type { SelectorPlan } from "../promql/plan/reads.ts";
import { type EncodedSeriesSet, leaveOutChunks } from "../storage/encoded-series.ts";
import { SymbolTexts } from "../storage/symbol-texts.ts";

const STEP_SERIES = 256;

/** Series are hidden by all their labels, and the newest sample may be one of those. */
export function withAllSamples({
  matchers,
  minTimeMs,
  maxTimeMs,
  hints,
}: SelectorPlan): SelectorPlan {
  return { matchers, minTimeMs, maxTimeMs, hints: { ...hints, newestOnly: undefined } };
}

/** The set without the samples from `fromMs` on of some series. `isHidden` is asked only of those that may have any. */
export function* hideSamples(
  set: EncodedSeriesSet,
  fromMs: number,
  isHidden: (labels: Labels) => boolean,
): Work<EncodedSeriesSet> {
  const texts = new SymbolTexts(set);
  const chunkMaxTimesMs = set.chunkMaxTimesMs.slice();
  const later = new Set<number>();
  yield* inSteps(set.seriesCount, STEP_SERIES, (from, to) => {
    for (let series = from; series < to; series++) {
      const first = set.chunkOffsets[series] as number;
      const endsMs = chunkMaxTimesMs.subarray(first, set.chunkOffsets[series + 1]);
      if (maxOf(endsMs) < fromMs || !isHidden(texts.labelsOf(series))) continue;
      endsMs.forEach((endMs, at) => {
        endsMs[at] = Math.min(endMs, fromMs - 1);
        if ((set.chunkMinTimesMs[first + at] as number) >= fromMs) later.add(first + at);
      });
    }
  });
  const cut = { ...set, chunkMaxTimesMs };
  return later.size === 0 ? cut : leaveOutChunks(cut, later);
}
