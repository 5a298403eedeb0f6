/** Decides which time ranges the blocks of a cut have. */
import type { CutSeries } from "../../kernel/host/cut-columns.ts";
import type { CutPiece } from "./cut-pieces.ts";

const DAY_MS = 24 * 3_600_000;

/** Half-open. */
export interface CutRange {
  readonly minTimeMs: number;
  maxTimeMs: number;
}

/**
 * Returns one range for each block range that the piece has chunks of, ascending. Those of one UTC day that have only late samples
 * are joined, so a backlog takes a block a day. The compactor has to merge it with that day's block in any case.
 */
export function rangesOfCut(cut: CutPiece, chunkRangeMs: number): CutRange[] {
  const isLateByStart = new Map<number, boolean>();
  for (const series of cut.series) addRanges(isLateByStart, series, chunkRangeMs);
  const ranges: CutRange[] = [];
  let late: CutRange | undefined;
  for (const [minTimeMs, isLate] of [...isLateByStart].sort(([a], [b]) => a - b)) {
    const maxTimeMs = minTimeMs + chunkRangeMs;
    if (isLate && late !== undefined && dayOf(late.minTimeMs) === dayOf(maxTimeMs - 1)) {
      late.maxTimeMs = maxTimeMs;
      continue;
    }
    ranges.push({ minTimeMs, maxTimeMs });
    late = isLate ? ranges.at(-1) : undefined;
  }
  return ranges;
}

function dayOf(timeMs: number): number {
  return Math.floor(timeMs / DAY_MS);
}

/** Runs on the main thread. As a small function it is optimised within its first calls. */
function addRanges(
  isLateByStart: Map<number, boolean>,
  { chunkMinTimesMs, chunkIsLate }: CutSeries,
  chunkRangeMs: number,
): void {
  let inOrderStartMs = Number.NaN;
  for (let i = 0; i < chunkMinTimesMs.length; i++) {
    const timeMs = chunkMinTimesMs[i] as number;
    if (timeMs >= inOrderStartMs && timeMs < inOrderStartMs + chunkRangeMs) continue;
    const startMs = Math.floor(timeMs / chunkRangeMs) * chunkRangeMs;
    if (chunkIsLate[i] === 0) {
      inOrderStartMs = startMs;
      isLateByStart.set(startMs, false);
    } else if (!isLateByStart.has(startMs)) isLateByStart.set(startMs, true);
  }
}
