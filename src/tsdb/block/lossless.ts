/** A lossless copy has every sample of its raw blocks, in packed chunks. It is stored where 5 m copies are, and read as raw data. */
import type { TimeRange } from "../../base/time-range.ts";
import type { BlockMeta } from "./block-meta.ts";

const DAY_MS = 86_400_000;

export const LOSSLESS_HINT = "muninn:lossless";

export function isLossless(meta: Pick<BlockMeta, "compaction">): boolean {
  return meta.compaction.hints?.includes(LOSSLESS_HINT) === true;
}

/** The length of the windows that a block aggregates; 0 if it has samples. */
export function windowMsOf(meta: BlockMeta): number {
  return isLossless(meta) ? 0 : (meta.thanos?.resolutionMs ?? 0);
}

/** The whole days that a range touches, if the block is a lossless copy with other days too. */
export function daysOfCopy(meta: BlockMeta, range: TimeRange): TimeRange | undefined {
  const minTimeMs = Math.floor(range.minTimeMs / DAY_MS) * DAY_MS;
  const endMs = (Math.floor(range.maxTimeMs / DAY_MS) + 1) * DAY_MS;
  const hasOthers = meta.minTimeMs < minTimeMs || meta.maxTimeMs > endMs;
  return hasOthers && isLossless(meta) ? { minTimeMs, maxTimeMs: endMs - 1 } : undefined;
}
