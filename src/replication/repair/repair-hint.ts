import type { BlockMeta } from "../../tsdb/block/block-meta.ts";

/** In `compaction.hints` of a block of copied samples. */
export const REPAIR_HINT = "muninn:repair";

/** Blocks of copied samples say nothing about how far the head was cut. */
export function isCutFromHead({ compaction }: BlockMeta): boolean {
  return !compaction.hints?.includes(REPAIR_HINT);
}
