/** Decides whether a push may create a series. Uncounted series (hidden-parts.ts) need memory, but no place within the limits. */
import { hasValuesOf, kindOfLabels, REVISION, seriesUncounted } from "./hidden-parts";
import { isMetricFull } from "./metric-limit";
import * as S from "./series";

export const NO_LIMIT: u32 = 0;
export const SERIES_LIMIT: u32 = 1;
export const METRIC_LIMIT: u32 = 2;

/** Memory has room for this many series of any kind, and 0 means no limit. */
let fittingMax: u32 = 0;
let uncountedBefore: u32 = 0;

/** This is called before each append. */
export function limitAllSeries(max: u32): void {
  fittingMax = max;
  uncountedBefore = seriesUncounted();
}

/** `seriesMax` includes the uncounted series that the head had before this append. */
export function limitReached(labels: usize, labelsEnd: usize, seriesMax: u32): u32 {
  if (fittingMax != 0 && S.seriesLive() >= fittingMax) return SERIES_LIMIT;
  const isFull = seriesMax != 0 && S.seriesLive() - (seriesUncounted() - uncountedBefore) >= seriesMax;
  if (!isFull && !isMetricFull(labels, labelsEnd)) return NO_LIMIT;
  // Starts share the fate of their values, so that a refused series leaves nothing behind.
  if (kindOfLabels(labels, labelsEnd) == REVISION || hasValuesOf(labels, labelsEnd)) return NO_LIMIT;
  return isFull ? SERIES_LIMIT : METRIC_LIMIT;
}
