/** A lossless copy has every sample of its raw blocks, in packed chunks. It is stored where 5 m copies are, and read as raw data. */
import type { BlockMeta } from "./block-meta.ts";

export const LOSSLESS_HINT = "muninn:lossless";

export function isLossless(meta: Pick<BlockMeta, "compaction">): boolean {
  return meta.compaction.hints?.includes(LOSSLESS_HINT) === true;
}

/** The length of the windows that a block aggregates; 0 if it has samples. */
export function windowMsOf(meta: BlockMeta): number {
  return isLossless(meta) ? 0 : (meta.thanos?.resolutionMs ?? 0);
}
