/**
 * Blocks that a job would have marked, had it not been interrupted or undone. Only `origin` records count. A raw block
 * beside its successor is not listed here: the two are merged again, which also proves that the successor is readable. Nor
 * are two results of one job, since either may be a corrupt one from a backup.
 */

import { isChangedSince } from "../../blocks/content.ts";
import { NO_EDITS_APPLIED } from "../../blocks/deletion-mark.ts";
import type { AppliedEdits, BlockMeta } from "../../tsdb/block/block-meta.ts";
import { type DeletionPolicy, lostBy, withdrawnEdit } from "./edits.ts";
import { resolutionOf, streamKey } from "./stream.ts";

export interface RedundantBlock {
  readonly ulid: string;
  readonly successor: string;
  /** What the block has and the successor lacks. */
  readonly edits: AppliedEdits;
  readonly evidence: string;
}

/** It has the block's resolution and external labels, and at least its time range. */
export function covers(other: BlockMeta, block: BlockMeta): boolean {
  return (
    other.minTimeMs <= block.minTimeMs &&
    other.maxTimeMs >= block.maxTimeMs &&
    streamKey(other) === streamKey(block)
  );
}

/** `blocks`: sound, unmarked and without tombstones. */
export function redundantBlocks(
  blocks: readonly BlockMeta[],
  policy: DeletionPolicy,
  nowMs: number,
): RedundantBlock[] {
  const found = new Map<string, RedundantBlock>();
  const add = (
    block: BlockMeta,
    by: BlockMeta,
    evidence: string,
    edits = NO_EDITS_APPLIED,
  ): void => {
    if (!covers(by, block) || found.has(by.ulid) || found.has(block.ulid)) return;
    found.set(block.ulid, { ulid: block.ulid, successor: by.ulid, edits, evidence });
  };
  const copies = new Map(
    blocks.filter((block) => resolutionOf(block) > 0).map((block) => [block.ulid, block]),
  );
  // Untrusted settings or clocks prove neither that series have expired nor that a cut was withdrawn.
  const isTrusted = policy.isExpiryPaused !== true;
  const isInForce = (edits: AppliedEdits, block: BlockMeta): boolean =>
    (isTrusted || edits.expiry === undefined) &&
    withdrawnEdit(edits, block, policy, nowMs) === undefined;
  for (const copy of copies.values()) {
    if (copy.origin === undefined) continue;
    const { replaces, ancestors, edits } = copy.origin;
    for (const ulid of new Set([...replaces, ...ancestors])) {
      const older = copies.get(ulid);
      if (older === undefined || isChangedSince(copy.origin, older)) continue;
      if (!ancestors.includes(ulid)) {
        // It may have the only readable copy of what the edits cut, even if its parent is there.
        const excused = lostBy(older, edits);
        if (isInForce(excused, older)) {
          add(older, copy, `downsampled again into ${copy.ulid}`, excused);
        }
        continue;
      }
      // Nothing is merged into a day's copy, so this one is `older` less some edits.
      const lost = lostBy(older, edits);
      if (replaces.includes(ulid) && isInForce(lost, older)) {
        add(older, copy, `rewrite into ${copy.ulid}`, lost);
      } else if (isTrusted) add(copy, older, `it was cut from ${ulid}, which has been restored`);
    }
  }
  return [...found.values()];
}
