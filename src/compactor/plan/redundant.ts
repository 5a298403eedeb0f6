/**
 * Blocks that a job would have marked, had it not been interrupted, repeated or undone. Only `origin` records count. A raw block
 * beside its successor is not listed here: the two are merged again, which also proves that the successor is readable.
 */

import { isChangedSince } from "../../blocks/content.ts";
import { copyOf } from "../../blocks/copy-of.ts";
import { NO_EDITS_APPLIED } from "../../blocks/deletion-mark.ts";
import { withStamp } from "../../blocks/ingested.ts";
import type { AppliedEdits, BlockMeta } from "../../tsdb/block/block-meta.ts";
import { lostBy, type Wishes, withdrawnEdit } from "./edits.ts";
import { resolutionOf, seriesKey, streamKey } from "./stream.ts";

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

/** `blocks`: sound, unmarked and without tombstones. `successors`: the ULIDs that deletion marks rest on. */
export function redundantBlocks(
  blocks: readonly BlockMeta[],
  successors: ReadonlySet<string>,
  wishes: Wishes,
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
  const present = new Set(blocks.map(({ ulid }) => ulid));
  // Settings or a clock in doubt prove neither that series have expired nor that a copy will be made again.
  const isTrusted = wishes.isExpiryPaused !== true;
  const isInForce = (edits: AppliedEdits, block: BlockMeta): boolean =>
    (isTrusted || edits.expiry === undefined) &&
    withdrawnEdit(edits, block, wishes, nowMs) === undefined;
  for (const copy of copies.values()) {
    if (copy.origin === undefined) continue;
    const { replaces, ancestors, edits } = copy.origin;
    for (const ulid of new Set([...replaces, ...ancestors])) {
      const older = copies.get(ulid);
      if (older === undefined || isChangedSince(copy.origin, older)) continue;
      if (!ancestors.includes(ulid)) {
        // Unless it can be made again, it may have the only copy of what the edits cut.
        const parents = [copyOf(older), older.origin?.ancestors[0]];
        const hasParent = ancestors.some((one) => parents.includes(one) && present.has(one));
        const isRemade = hasParent && isTrusted && wishes.retention.isDownsampled;
        const excused = isRemade ? NO_EDITS_APPLIED : lostBy(older, edits);
        if (isInForce(excused, older)) {
          add(older, copy, `downsampled again into ${copy.ulid}`, excused);
        }
        continue;
      }
      // Downsampled blocks are never merged, so this one is `older` less some edits.
      const lost = lostBy(older, edits);
      if (replaces.includes(ulid) && isInForce(lost, older)) {
        add(older, copy, `rewrite into ${copy.ulid}`, lost);
      } else if (isTrusted) add(copy, older, `it was cut from ${ulid}, which has been restored`);
    }
  }
  // A copy that gave way to a replaced twin would be made again, without end.
  const staying = blocks.filter(({ ulid }) => !found.has(ulid));
  for (const twins of Map.groupBy(staying, recipeOf).values()) {
    const kept = twins.length > 1 ? twinToKeep(twins, present, successors) : undefined;
    if (kept === undefined) continue;
    for (const other of twins.filter((one) => one !== kept))
      add(other, kept, `${kept.ulid} was made from the same blocks in the same way`);
  }
  return [...found.values()];
}

/** Nothing reads it first, and one from a backup may be corrupt. Without a safe choice, raw twins are merged and copies all stay. */
function twinToKeep(
  twins: readonly BlockMeta[],
  present: ReadonlySet<string>,
  successors: ReadonlySet<string>,
): BlockMeta | undefined {
  // The job that marked its inputs had just verified it.
  const [named, second] = twins.filter(({ ulid }) => successors.has(ulid));
  if (named !== undefined && second === undefined) return named;
  // Any copy that can be made again would do, as long as every compactor chooses the same one.
  const first = twins.reduce((left, right) => (left.ulid < right.ulid ? left : right));
  const isRemade =
    resolutionOf(first) > 0 && first.origin?.ancestors.some((one) => present.has(one));
  return isRemade ? first : undefined;
}

/** Equal for blocks that two runs of one job made. An input that is uploaded again keeps its ULID, but not its history. */
function recipeOf(block: BlockMeta): string {
  const { ulid, origin } = block;
  if (origin === undefined) return ulid;
  // The stamp names the block itself.
  const { level, sources, hints } = withStamp(block, undefined).compaction;
  const read = origin.inputs.map((input) => origin.contents?.[input.split(" ")[0] ?? ""]);
  const history = [origin.inputs, read, origin.edits, level, sources, hints, block.content];
  return JSON.stringify([resolutionOf(block), seriesKey(block), ...history]);
}
