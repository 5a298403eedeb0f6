import { overlaps, type TimeRange } from "../../base/time-range.ts";

/** What is left of a span without the cuts, in order. The span itself if none touches it. */
export function spansLeft(span: TimeRange, cuts: readonly TimeRange[]): readonly TimeRange[] {
  let left: readonly TimeRange[] = [span];
  for (const cut of cuts) {
    if (!overlaps(cut, span)) continue;
    left = left.flatMap((part) => [
      ...(part.minTimeMs < cut.minTimeMs
        ? [{ ...part, maxTimeMs: Math.min(part.maxTimeMs, cut.minTimeMs - 1) }]
        : []),
      ...(part.maxTimeMs > cut.maxTimeMs
        ? [{ ...part, minTimeMs: Math.max(part.minTimeMs, cut.maxTimeMs + 1) }]
        : []),
    ]);
  }
  return left;
}

/** All of each downsampling window that the span touches. */
export function wholeWindows({ minTimeMs, maxTimeMs }: TimeRange, resolutionMs: number): TimeRange {
  return {
    minTimeMs: Math.floor(minTimeMs / resolutionMs) * resolutionMs,
    maxTimeMs: (Math.floor(maxTimeMs / resolutionMs) + 1) * resolutionMs - 1,
  };
}

/** The most that a read of downsampled data may be widened to: whole windows, and one more at each end. */
export function withNeighbourWindows(span: TimeRange, resolutionMs: number): TimeRange {
  const { minTimeMs, maxTimeMs } = wholeWindows(span, resolutionMs);
  return { minTimeMs: minTimeMs - resolutionMs, maxTimeMs: maxTimeMs + resolutionMs };
}
