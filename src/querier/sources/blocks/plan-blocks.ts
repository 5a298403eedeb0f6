/** Chooses the blocks that a query reads from the bucket index. */

import { maxOf } from "../../../base/arrays.ts";
import { type BlockRange, inclusive, overlaps, type TimeRange } from "../../../base/time-range.ts";
import type { BucketIndex, DamagedBlock, IndexedBlock } from "../../../blocks/bucket-index.ts";
import type { ChosenBlock } from "../../../blocks/choose-blocks.ts";
import { withNeighbourWindows } from "../../../blocks/deletions/time-spans.ts";
import { labelConflicts } from "../../../blocks/label-conflicts.ts";
import { placeOf } from "../../../blocks/merged-copies.ts";
import { shardNamed } from "../../../blocks/own-labels.ts";
import { haveCommonSeries, type SeriesShard } from "../../../storage/series-shard.ts";
import { IndexPlan } from "./index-plan.ts";

const DAY_MS = 86_400_000;

export interface BlocksPlan {
  readonly blocks: readonly ChosenBlock<IndexedBlock>[];
  /** ULIDs of blocks whose samples are to go: they are marked for deletion, without successors. */
  readonly leaving: ReadonlySet<string>;
  /** Damaged blocks that may overlap the range. */
  readonly damaged: readonly DamagedBlock[];
  /** ULIDs of downsampled blocks that may have samples which tombstones deleted from another block. */
  readonly keepingDeleted: ReadonlySet<string>;
  /** By ULID, the blocks whose samples another block has under other external labels. */
  readonly labelConflicts: ReadonlyMap<string, string>;
  /** ULIDs of `gone` lossless copies with samples in the range that no raw block has. */
  readonly lost: readonly string[];
  /** The last time for which only lossy copies are left; undefined if there is none. */
  readonly lacksRawUntilMs: number | undefined;
  /** The ingesters' own blocks in the range that the plan accounts for, also those that were replaced or have expired. */
  readonly shipped: readonly IndexedBlock[];
}

export interface ResolutionChoice {
  readonly resolutionMaxMs: number;
  /** Lossless copies only fill in for raw blocks that have expired. */
  readonly prefersRaw?: boolean;
}

export const RAW: ResolutionChoice = { resolutionMaxMs: 0 };

const NONE: ReadonlySet<string> = new Set();
const PLANS = new WeakMap<BucketIndex, IndexPlan>();

/**
 * A block marked for deletion is read unless its recorded successors are in the index. `gone` blocks are not. A lossless copy is
 * presented with a resolution of 0.
 */
export function planBlocks(
  index: BucketIndex,
  range: TimeRange,
  { resolutionMaxMs, prefersRaw = false }: ResolutionChoice,
  gone: ReadonlySet<string> = NONE,
): BlocksPlan {
  const known = gone.size === 0 ? index : withExpiredOriginals(index, gone);
  const whole = planOf(known);
  const plan = gone.size === 0 ? whole : new IndexPlan(known, gone);
  const isInRange = (block: BlockRange): boolean => overlaps(inclusive(block), range);
  // A copy's chunks hold whole days, and a merged index has the series of many.
  const isShort = range.maxTimeMs - range.minTimeMs < DAY_MS - 1;
  const exact = within(isShort || prefersRaw ? plan.rawFirst : plan.copiesFirst, range);
  const coarse = plan.coarse(resolutionMaxMs);
  const blocks = coarse === undefined ? exact : within(coarse, range);
  const isRead = (member: IndexedBlock, ulid: string): boolean =>
    blocks.some((one) => one.block.ulid === ulid && within([one], inclusive(member)).length > 0);
  const keepingDeleted = plan.keepingDeleted.filter(isInRange).flatMap((member) => {
    const { ulid } = placeOf(member.ulid);
    return ulid === member.ulid || isRead(member, ulid) ? ulid : [];
  });
  const needed = plan === whole ? [] : within(whole.rawFirst, range).map(({ block }) => block);
  const leaving = leavingBlocks(index);
  return {
    blocks,
    lacksRawUntilMs: aggregatesUntilMs({ blocks: exact }),
    lost: needed.flatMap(({ ulid, isLossless }) => (isLossless && gone.has(ulid) ? ulid : [])),
    shipped: plan.shipped.filter(isInRange),
    leaving,
    keepingDeleted: new Set(keepingDeleted),
    labelConflicts: labelConflicts(plan.current.filter((one) => one.otherLabels && isInRange(one))),
    damaged: (index.damagedBlocks ?? []).filter(
      (block) => !leaving.has(block.ulid) && (block.range === undefined || isInRange(block.range)),
    ),
  };
}

/** For an export: raw blocks wherever they exist, then lossless copies, then the finest others, without those that are being deleted. */
export function finestBlocks(index: BucketIndex, range: TimeRange): BlocksPlan["blocks"] {
  return within(new IndexPlan(index, leavingBlocks(index)).rawFirst, range);
}

/** Brings back the raw blocks that expired in favour of these copies and are not deleted yet. */
function withExpiredOriginals(index: BucketIndex, copies: ReadonlySet<string>): BucketIndex {
  const originals = new Set(
    index.blocks
      .filter(({ ulid, isLossless, tombstones }) => copies.has(ulid) && isLossless && !tombstones)
      .flatMap((copy) => (copy.members ?? [copy]).map(({ copyOf }) => copyOf)),
  );
  const { hiddenBlocks = [] } = index;
  const back = hiddenBlocks.filter(({ ulid }) => originals.has(ulid));
  if (back.length === 0) return index;
  const hidden = hiddenBlocks.filter(({ ulid }) => !originals.has(ulid));
  return { ...index, blocks: [...index.blocks, ...back], hiddenBlocks: hidden };
}

function planOf(index: BucketIndex): IndexPlan {
  const plan = PLANS.get(index) ?? new IndexPlan(index, NONE);
  PLANS.set(index, plan);
  return plan;
}

function within(chosen: BlocksPlan["blocks"], range: TimeRange): BlocksPlan["blocks"] {
  return chosen
    .filter((one) => overlaps(one, range))
    .map(({ block, ...part }) => {
      const minTimeMs = Math.max(part.minTimeMs, range.minTimeMs);
      const maxTimeMs = Math.min(part.maxTimeMs, range.maxTimeMs);
      const isCut =
        minTimeMs > Math.max(block.minTimeMs, range.minTimeMs) ||
        maxTimeMs < Math.min(block.maxTimeMs - 1, range.maxTimeMs);
      return { block, minTimeMs, maxTimeMs, isCut };
    });
}

export function leavingBlocks({ deletionMarks }: BucketIndex): BlocksPlan["leaving"] {
  return new Set(deletionMarks.flatMap(({ ulid, successors }) => (successors ? [] : ulid)));
}

/**
 * Drops blocks with no series of the shard. Blocks with external labels stay: those labels count in
 * the query shard hash but not in the compactor's.
 */
export function onlyBlocksOf(plan: BlocksPlan, shard: SeriesShard | undefined): BlocksPlan {
  if (shard === undefined) return plan;
  const mayHave = ({ compactorShardId, labels }: IndexedBlock): boolean => {
    const own = shardNamed(compactorShardId);
    return own === undefined || haveCommonSeries(own, shard) || Object.keys(labels).length > 0;
  };
  return { ...plan, blocks: plan.blocks.filter(({ block }) => mayHave(block)) };
}

/** Drops the blocks whose recent samples our ingesters are proved to have. */
export function onlyUploads(
  plan: BlocksPlan,
  isHeld: (block: IndexedBlock) => boolean,
): BlocksPlan {
  return {
    ...plan,
    blocks: plan.blocks.filter(({ block }) => !(block.isIngested && isHeld(block))),
  };
}

/** Whether mixing the two plans could count both raw samples and their aggregates, or take a part of a block for all of it. */
export function areIncompatible(plan: BlocksPlan, other: BlocksPlan): boolean {
  const isPlain = [...plan.blocks, ...other.blocks].every(
    ({ block, isCut }) => block.resolutionMs === 0 && !isCut,
  );
  return !isPlain && textOf(plan) !== textOf(other);
}

function textOf({ blocks }: BlocksPlan): string {
  return blocks
    .map(({ block, minTimeMs, maxTimeMs }) => `${block.ulid} ${minTimeMs}-${maxTimeMs}`)
    .sort()
    .join();
}

/** End of the downsampled data in the plan; undefined if it is all raw. */
export function aggregatesUntilMs({ blocks }: Pick<BlocksPlan, "blocks">): number | undefined {
  const ends = blocks
    .filter(({ block }) => block.resolutionMs > 0)
    .map(({ maxTimeMs }) => maxTimeMs);
  return ends.length === 0 ? undefined : maxOf(ends);
}

/**
 * Moves an end of `range` outwards where it lies in windows that are longer than the query has allowed for, or that compete with raw
 * samples. Sources and replicas are chosen by their samples in and around a window, and would look incomplete at the ends.
 */
export function withWindowMargins(
  { blocks }: BlocksPlan,
  range: TimeRange,
  resolutionMaxMs: number,
): TimeRange {
  const around = (timeMs: number): TimeRange => {
    const moment = { minTimeMs: timeMs, maxTimeMs: timeMs };
    const resolutionsMs = blocks
      .filter(({ minTimeMs, maxTimeMs }) => minTimeMs <= timeMs && timeMs <= maxTimeMs)
      .map(({ block }) => block.resolutionMs);
    const coarsestMs = maxOf([0, ...resolutionsMs]);
    const expectedMs = resolutionsMs.includes(0) ? 0 : resolutionMaxMs;
    return coarsestMs > expectedMs ? withNeighbourWindows(moment, coarsestMs) : moment;
  };
  return {
    minTimeMs: around(range.minTimeMs).minTimeMs,
    maxTimeMs: around(range.maxTimeMs).maxTimeMs,
  };
}
