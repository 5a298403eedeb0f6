import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import type { Untouchable } from "./downsampling.ts";
import { editsOf, type Wishes } from "./edits.ts";
import { hasBeenThrough } from "./hints.ts";
import { type Job, jobOf } from "./job.ts";
import { groupKey } from "./stream.ts";
import { Successors } from "./successors.ts";

/**
 * Blocks to write again because some of their samples shall go. `planned`: what becomes of these blocks goes through the edits anyway.
 */
export function planRewrites(
  blocks: readonly BlockMeta[],
  { planned, marked }: Untouchable,
  wishes: Wishes,
  nowMs: number,
): Job[] {
  const busy = new Set(planned.flatMap((job) => job.blocks.map(({ ulid }) => ulid)));
  if (wishes.retention.isDownsampled) {
    // Made again of what is written again: so they lack what was taken out, and nothing else.
    const successors = new Successors(blocks);
    const sources = blocks.filter(({ ulid }) => !marked.has(ulid));
    for (const block of sources) for (const { ulid } of successors.madeOf(block)) busy.add(ulid);
  }
  return blocks
    .filter((block) => !busy.has(block.ulid) && isPending(block, wishes, nowMs))
    .map((block) => jobOf({ kind: "rewrite", blocks: [block] }, groupKey(block)));
}

function isPending(block: BlockMeta, wishes: Wishes, nowMs: number): boolean {
  return editsOf(block, wishes, nowMs).ids.some((id) => !hasBeenThrough(block, id));
}
