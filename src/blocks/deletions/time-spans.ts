/** Inclusive on both ends. */
export interface TimeSpan {
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
}

/** What is left of a span without the cuts, in order. The span itself if none touches it. */
export function spansLeft(span: TimeSpan, cuts: readonly TimeSpan[]): readonly TimeSpan[] {
  let left: readonly TimeSpan[] = [span];
  for (const cut of cuts) {
    if (cut.minTimeMs > span.maxTimeMs || cut.maxTimeMs < span.minTimeMs) continue;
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
export function wholeWindows({ minTimeMs, maxTimeMs }: TimeSpan, resolutionMs: number): TimeSpan {
  return {
    minTimeMs: Math.floor(minTimeMs / resolutionMs) * resolutionMs,
    maxTimeMs: (Math.floor(maxTimeMs / resolutionMs) + 1) * resolutionMs - 1,
  };
}

/** The most that a read of downsampled data may be widened to: whole windows, and one more at each end. */
export function withNeighbourWindows(span: TimeSpan, resolutionMs: number): TimeSpan {
  const { minTimeMs, maxTimeMs } = wholeWindows(span, resolutionMs);
  return { minTimeMs: minTimeMs - resolutionMs, maxTimeMs: maxTimeMs + resolutionMs };
}
