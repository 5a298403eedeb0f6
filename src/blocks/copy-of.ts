/** The compaction hint that names the raw block a downsampled block was made from. Thanos and earlier versions do not write it. */
import type { BlockMeta } from "../tsdb/block/block-meta.ts";

const HINT = "muninn:copy-of:";

export function copyOfHint(rawUlid: string): string {
  return HINT + rawUlid;
}

export function copyOf({ compaction }: Pick<BlockMeta, "compaction">): string | undefined {
  return compaction.hints?.find((hint) => hint.startsWith(HINT))?.slice(HINT.length);
}
