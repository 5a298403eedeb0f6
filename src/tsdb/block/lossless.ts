/** A lossless copy has every sample of its raw blocks, in packed chunks. It is stored where 5 m copies are, and read as raw data. */
import type { BlockMeta } from "./block-meta.ts";

export const LOSSLESS_HINT = "muninn:lossless";

export function isLossless(meta: BlockMeta): boolean {
  return meta.compaction.hints?.includes(LOSSLESS_HINT) === true;
}
