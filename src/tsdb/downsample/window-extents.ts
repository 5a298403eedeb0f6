/** When the samples of a downsampled chunk may lie. Every kind of deletion removes a window if it reaches into its extent. */
import { overlaps, type TimeRange } from "../../base/time-range.ts";
import { ChunkKernel } from "../../kernel/host/chunk-kernel.ts";
import { decodeSpans } from "../../storage/span-codec.ts";
import { windowStart } from "../../storage/window-chunk.ts";
import type { AggregateParts } from "./aggregate-chunk.ts";

let kernel: ChunkKernel | undefined;

/** For each window, from its first sample to its last. Without spans, from its start to its point. */
export function windowExtents(parts: AggregateParts, resolutionMs: number): TimeRange[] {
  const { timing, count, sum, min, max, counter } = parts;
  let pieces: TimeRange[] = [];
  const timed = count ?? sum ?? min ?? max ?? counter;
  if (timing !== undefined) {
    pieces = decodeSpans(timing, undefined).map(({ firstMs, lastMs }) => ({
      minTimeMs: firstMs,
      maxTimeMs: lastMs,
    }));
  } else if (timed !== undefined) {
    kernel ??= new ChunkKernel();
    pieces = Array.from(kernel.decodePoints(timed).times, (pointMs) => ({
      minTimeMs: windowStart(pointMs, resolutionMs),
      maxTimeMs: pointMs,
    }));
  }
  const extents = new Map<number, TimeRange>();
  for (const piece of pieces) {
    const window = windowStart(piece.minTimeMs, resolutionMs);
    extents.set(window, { ...(extents.get(window) ?? piece), maxTimeMs: piece.maxTimeMs });
  }
  return [...extents.values()];
}

/** The cuts as this chunk suffers them: one range of whole windows for each run of windows that are removed. */
export function removedWindows(
  parts: AggregateParts,
  resolutionMs: number,
  cuts: readonly TimeRange[],
): TimeRange[] {
  const removed: TimeRange[] = [];
  let isInRun = false;
  for (const { minTimeMs, maxTimeMs } of windowExtents(parts, resolutionMs)) {
    const isCut = cuts.some((cut) => overlaps(cut, { minTimeMs, maxTimeMs }));
    if (isCut) {
      const startMs = windowStart(minTimeMs, resolutionMs);
      const run = isInRun ? removed.pop() : undefined;
      removed.push({ minTimeMs: run?.minTimeMs ?? startMs, maxTimeMs: startMs + resolutionMs - 1 });
    }
    isInRun = isCut;
  }
  return removed;
}
