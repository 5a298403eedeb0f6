/**
 * Which blocks to copy: raw ones losslessly, and those copies to an hour when they expire. A block's turn comes when its day is over and
 * merged, however long the block is, so that short ones (the beginning of a cluster, an outage) are not forgotten.
 */
import { isOfOtherContent } from "../../blocks/content.ts";
import { copyOf } from "../../blocks/copy-of.ts";
import { keepsTombstoned, keepsTombstonedOfAncestors } from "../../blocks/cuts.ts";
import { type BlockMeta, RESOLUTIONS_MS } from "../../tsdb/block/block-meta.ts";
import { isFresh } from "./compactions.ts";
import { type DeletionPolicy, isPending } from "./edits.ts";
import { type Job, jobOf } from "./job.ts";
import { isResolutionOver } from "./retention.ts";
import { groupKey, resolutionOf } from "./stream.ts";
import { nextResolutionOf, parentOf, type Successors } from "./successors.ts";

export interface DownsamplingOptions extends DeletionPolicy {
  /** Ascending; the last is that of finished blocks. */
  readonly rangesMs: readonly number[];
  /** So long after its upload a block is left alone: it is merged into its day first. */
  readonly firstLevelWaitMs: number;
}

export interface Untouchable {
  /** The compactions, whose blocks will be others soon. */
  readonly planned: readonly Job[];
  /** ULIDs of blocks with a mark that keeps them from being downsampled. */
  readonly marked: ReadonlySet<string>;
  /** Those of `marked` that are corrupt lossless copies, which a new copy may replace. */
  readonly corrupt?: ReadonlySet<string>;
  readonly successors: Successors;
}

export interface Parents {
  /** The block is live, or is marked by retention on the strength of its copy. */
  readonly needsItsCopy: (ulid: string) => boolean;
  /** The block is in the bucket, marked or not. */
  readonly isStored: (ulid: string) => boolean;
}

export function planDownsampling(
  blocks: readonly BlockMeta[],
  { planned, marked, corrupt, successors }: Untouchable,
  { needsItsCopy, isStored }: Parents,
  options: DownsamplingOptions,
  nowMs: number,
): Job[] {
  const { rangesMs, retention } = options;
  const settlingMs = rangesMs[0] ?? 0;
  const longestMs = rangesMs.at(-1) ?? 0;
  const untouchable = new Set(marked);
  for (const { blocks: inputs, compared = [] } of planned) {
    for (const { ulid } of [...inputs, ...compared]) untouchable.add(ulid);
  }
  const staying = new Set(blocks.map(({ ulid }) => ulid));
  const jobs = blocks.flatMap((block) => {
    const resolutionMs = nextResolutionOf(block);
    if (resolutionMs === undefined || untouchable.has(block.ulid)) return [];
    // Its copy would be rewritten, and then made again, without end.
    if (isPending(block, options, nowMs)) return [];
    const dayEndMs = Math.ceil(block.maxTimeMs / longestMs) * longestMs;
    const isOver = isResolutionOver(block, retention, nowMs);
    // Where samples have expired there is nothing that it could be merged with.
    const isWaiting = isFresh(block, options, nowMs) && !isOver(0);
    if (nowMs < dayEndMs + 2 * settlingMs || isWaiting) return [];
    if (!needsCopy(block, successors, options, nowMs)) return [];
    // Two versions of a block would replace each other's copies for ever.
    const ownerOf = (copy: BlockMeta): string | undefined => {
      const parent = parentOf(copy, block);
      return parent !== undefined && parent !== block.ulid && needsItsCopy(parent)
        ? parent
        : undefined;
    };
    const copies = successors.olderCopies(block, resolutionMs);
    // Only this job replaces a copy with deleted samples or old content, so it waits until that copy's expired parent is gone.
    const isHeld = (copy: BlockMeta): boolean => {
      const owner = ownerOf(copy);
      const isStale = keepsTombstoned(copy, block) || isOfOtherContent(copy, block);
      return owner !== undefined && !staying.has(owner) && isStale;
    };
    if (copies.some(isHeld)) return [];
    // A restored block from before tombstones must not replace the copy that knows of them, unless they were removed.
    const isNewer = (copy: BlockMeta): boolean =>
      resolutionOf(block) > 0 &&
      // A raw block or the copy's own parent shows whether they still exist.
      !staying.has(copyOf(block) ?? "") &&
      parentOf(copy, block) !== block.ulid &&
      keepsTombstonedOfAncestors(block, copy) &&
      block.origin?.replaces.includes(parentOf(copy, block) ?? "") !== true;
    const older = copies.filter(
      (copy) =>
        (!untouchable.has(copy.ulid) || corrupt?.has(copy.ulid)) &&
        ownerOf(copy) === undefined &&
        !isNewer(copy),
    );
    const outdated = older.filter((copy) => successors.isOutdatedBy(copy, block, isStored));
    const compared = older.filter((copy) => !outdated.includes(copy));
    return [
      jobOf(
        { kind: "downsample", blocks: [block], resolutionMs, outdated, compared },
        groupKey(block),
      ),
    ];
  });
  // A 1 h copy of a copy that is about to be replaced would hold up that of its replacement.
  const replaceable = new Set(
    jobs.flatMap(({ outdated = [], compared = [] }) => [...outdated, ...compared]),
  );
  return jobs.filter((job) => !job.blocks.some((block) => replaceable.has(block)));
}

/** Whether the block is to have a copy at the next resolution, now or once it has been rewritten. An existing 1 h copy is kept up to date. */
export function wantsCopy(
  block: BlockMeta,
  successors: Successors,
  { retention }: DeletionPolicy,
  nowMs: number,
): boolean {
  const isOver = isResolutionOver(block, retention, nowMs);
  const { raw, fiveMinutes, hour } = RESOLUTIONS_MS;
  // An expired raw block reaches 1 h through a lossless copy, which replaces any outdated one on the way.
  if (resolutionOf(block) === raw) return !isOver(fiveMinutes) || isOver(raw);
  return isDue(block, successors, isOver) || successors.olderCopies(block, hour).length > 0;
}

/** It is about to expire, and no raw block stays in its place. */
function isDue(
  copy: BlockMeta,
  successors: Successors,
  isOver: (resolutionMs: number) => boolean,
): boolean {
  return isOver(resolutionOf(copy)) && successors.rawFor(copy) === undefined;
}

export function needsCopy(
  block: BlockMeta,
  successors: Successors,
  policy: DeletionPolicy,
  nowMs: number,
): boolean {
  const isOver = isResolutionOver(block, policy.retention, nowMs);
  if (!wantsCopy(block, successors, policy, nowMs)) return false;
  if (successors.proofFor(block, isOver) !== undefined) return false;
  // A 1 h copy that proves nothing is made again only when the block is due to expire.
  return (
    resolutionOf(block) === 0 ||
    isDue(block, successors, isOver) ||
    !successors.hasLikelyCopy(block, isOver)
  );
}
