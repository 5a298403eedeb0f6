/**
 * What is left out of blocks when they are written: series that somebody deleted, and series whose period of retention is over. Each such
 * edit has an id, and a block says in `compaction.hints` which it has been through, so that it is written again once and not more.
 */
import { type BlockRange, inclusive, overlaps, type TimeRange } from "../../base/time-range.ts";
import type { SeriesDeletion } from "../../blocks/deletions/series-deletions.ts";
import { storedRange } from "../../model/point-times.ts";
import type { AppliedEdits, BlockMeta, SeriesExpiry } from "../../tsdb/block/block-meta.ts";
import { expiryId, expiryTimesMs, isWithin, type Retention, seriesExpiry } from "./expiry.ts";
import { hasBeenThrough } from "./hints.ts";
import type { Job } from "./job.ts";

/** Of one block. Plain data: it goes to a thread. */
export interface BlockEdits {
  readonly ids: readonly string[];
  readonly deletions: readonly SeriesDeletion[];
  readonly expiry?: SeriesExpiry;
}

export const NO_EDITS: BlockEdits = { ids: [], deletions: [] };

/** What jobs may leave out of the blocks that they write. */
export interface DeletionPolicy {
  readonly deletions: readonly SeriesDeletion[];
  readonly retention: Retention;
  /** Deletion is paused for the clock or the settings, so nothing expires. */
  readonly isExpiryPaused?: boolean;
  /** Recording rules may still need the series that have expired after this time. */
  readonly seriesHeldMs?: number;
}

export function editsOf(range: BlockRange, policy: DeletionPolicy, nowMs: number): BlockEdits {
  const { deletions, retention, isExpiryPaused, seriesHeldMs = nowMs } = policy;
  const touching = deletions.filter((deletion) => isTouchedBy(range, deletion));
  const isHeld = expiryTimesMs(range, retention, nowMs).some((atMs) => atMs > seriesHeldMs);
  const expiry = isExpiryPaused || isHeld ? undefined : seriesExpiry(range, retention, nowMs);
  const ids = touching.map(({ id }) => id);
  if (expiry === undefined) return { ids, deletions: touching };
  return { ids: [...ids, expiryId(expiry)], deletions: touching, expiry };
}

/** The block has yet to go through an edit in force. */
export function isPending(block: BlockMeta, policy: DeletionPolicy, nowMs: number): boolean {
  return editsOf(block, policy, nowMs).ids.some((id) => !hasBeenThrough(block, id));
}

export function isTouchedBy(block: BlockRange, deletion: TimeRange): boolean {
  return overlaps(inclusive(block), storedRange(deletion));
}

/** What the block loses if it is written with these edits. */
export function lossesOf(block: BlockMeta, { deletions, expiry }: BlockEdits): AppliedEdits {
  const ids = deletions.filter((deletion) => isTouchedBy(block, deletion)).map(({ id }) => id);
  return lostBy(block, { deletions: ids, ...(expiry && { expiry }) });
}

/** Those of a job's edits that may have removed samples of this input. */
export function lostBy(block: BlockMeta, { deletions, expiry }: AppliedEdits): AppliedEdits {
  return {
    deletions: deletions.filter((id) => !hasBeenThrough(block, id)),
    ...(expiry && !hasBeenThrough(block, expiryId(expiry)) && { expiry }),
  };
}

/**
 * The edits that the job's output has been through and an older copy has not. Only those excuse a missing sample, because only
 * their withdrawal brings the copy back.
 */
export function excusedFrom(copy: BlockMeta, job: Job, inForce: BlockEdits): BlockEdits {
  const ids = inForce.ids.filter(
    (id) =>
      !hasBeenThrough(copy, id) &&
      (job.kind !== "downsample" || job.blocks.every((input) => hasBeenThrough(input, id))),
  );
  const { deletions, expiry } = inForce;
  return {
    ids,
    deletions: deletions.filter(({ id }) => ids.includes(id)),
    ...(expiry && ids.includes(expiryId(expiry)) && { expiry }),
  };
}

/** Why these edits would not be applied to the block today. Undefined: they would. */
export function withdrawnEdit(
  { deletions, expiry }: AppliedEdits,
  block: BlockRange,
  policy: DeletionPolicy,
  nowMs: number,
): string | undefined {
  const abandoned = deletions.find((id) => !policy.deletions.some((other) => other.id === id));
  if (abandoned !== undefined) return `series deletion ${abandoned} was abandoned`;
  if (expiry === undefined || isWithin(expiry, seriesExpiry(block, policy.retention, nowMs))) {
    return undefined;
  }
  return "retention no longer expires the series that were removed from it";
}
