import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { needsCopy, type Untouchable, wantsCopy } from "./downsampling.ts";
import { type DeletionPolicy, isPending } from "./edits.ts";
import { type Job, jobOf } from "./job.ts";
import { groupKey } from "./stream.ts";
import { nextResolutionOf } from "./successors.ts";

/**
 * Blocks to write again because some of their samples shall go. `planned`: what becomes of these blocks goes through the edits anyway.
 */
export function planRewrites(
  blocks: readonly BlockMeta[],
  { planned, marked, successors }: Untouchable,
  policy: DeletionPolicy,
  nowMs: number,
): Job[] {
  const busy = new Set(planned.flatMap((job) => job.blocks.map(({ ulid }) => ulid)));
  const pending = new Set(blocks.filter((block) => isPending(block, policy, nowMs)));
  if (pending.size > 0 && policy.retention.isDownsampled) {
    // Made again of what is written again: so they lack what was taken out, and nothing else.
    for (const block of blocks) {
      const resolutionMs = nextResolutionOf(block);
      if (resolutionMs === undefined || marked.has(block.ulid)) continue;
      const isCopied = pending.has(block) ? wantsCopy : needsCopy;
      if (!isCopied(block, successors, policy, nowMs)) continue;
      for (const { ulid } of successors.olderCopies(block, resolutionMs)) busy.add(ulid);
    }
  }
  return [...pending]
    .filter((block) => !busy.has(block.ulid))
    .map((block) => jobOf({ kind: "rewrite", blocks: [block] }, groupKey(block)));
}
