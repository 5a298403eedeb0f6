/** Chooses the blocks that a query reads from the bucket index. */
import { maxOf } from "../../../base/arrays.ts";
import type { BucketIndex, DamagedBlock, IndexedBlock } from "../../../blocks/bucket-index.ts";
import {
  type ChosenBlock,
  type ChosenRange,
  chooseBlocks,
  groupOf,
  outside,
} from "../../../blocks/choose-blocks.ts";
import { withNeighbourWindows } from "../../../blocks/deletions/time-spans.ts";
import { labelConflicts } from "../../../blocks/label-conflicts.ts";
import {
  byLineage,
  isUncutCopy,
  outdatedCopies,
  rawBlocksApart,
  withoutStaleCopies,
} from "../../../blocks/lineage.ts";
import { shardNamed } from "../../../blocks/own-labels.ts";
import { successionOf } from "../../../blocks/successors.ts";
import { haveCommonSeries, type SeriesShard } from "../../../storage/series-shard.ts";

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
  /** The last time for which only downsampled blocks are left; undefined if there is none. */
  readonly lacksRawUntilMs: number | undefined;
  /** The ingesters' own blocks in the range that the plan accounts for, also those that were replaced or have expired. */
  readonly shipped: readonly IndexedBlock[];
}

export interface ResolutionChoice {
  readonly resolutionMaxMs: number;
  /** If present, a raw block gives way only to a copy made from it, and only if it ends by this time. */
  readonly copiesUntilMs?: number;
}

export const RAW: ResolutionChoice = { resolutionMaxMs: 0 };

/** A block marked for deletion is read unless its recorded successors are in the index. `gone` blocks are not. */
export function planBlocks(
  index: BucketIndex,
  range: ChosenRange,
  choice: ResolutionChoice,
  gone: ReadonlySet<string> = new Set(),
): BlocksPlan {
  const { blocks, deletionMarks, damagedBlocks = [], hiddenBlocks = [] } = index;
  const { replaced } = successionOf(index);
  const overlaps = ({ minTimeMs, maxTimeMs }: ChosenRange): boolean =>
    minTimeMs <= range.maxTimeMs && maxTimeMs > range.minTimeMs;
  const current = blocks.filter(
    (block) => overlaps(block) && !replaced.has(block.ulid) && !gone.has(block.ulid),
  );
  const marked = new Set(deletionMarks.map(({ ulid }) => ulid));
  const leaving = leavingBlocks(index);
  const keepingDeleted = new Set(
    current
      .filter(({ keepsDeleted }) => keepsDeleted?.some((ulid) => !replaced.has(ulid)))
      .map(({ ulid }) => ulid),
  );
  const staying = current.filter(({ ulid }) => !marked.has(ulid) && !keepingDeleted.has(ulid));
  const { resolutionMaxMs, copiesUntilMs } = choice;
  // A finer block of another set is read beside a copy anyway, so it does not outdate that copy.
  const sets = byLineage(withoutStaleCopies(current)).map((set) => ({
    set,
    outdated: outdatedCopies(set),
  }));
  const apart = rawBlocksApart(sets.map(({ set }) => set));
  const choose = (prefersRaw: boolean): BlocksPlan["blocks"] =>
    sets
      .flatMap(({ set, outdated }) =>
        chooseBlocks(set, range, resolutionMaxMs, prefersRaw, outdated),
      )
      .flatMap((one) => outside(one, apart.get(one.block) ?? []));
  const rawFirst = choose(true);
  return {
    blocks:
      copiesUntilMs === undefined && resolutionMaxMs > 0
        ? choose(false)
        : withCopies(rawFirst, staying, choice),
    lacksRawUntilMs: aggregatesUntilMs({ blocks: rawFirst }),
    shipped: [...blocks, ...hiddenBlocks].filter(
      (block) =>
        block.isIngested &&
        block.compactionLevel === 1 &&
        block.resolutionMs === 0 &&
        overlaps(block),
    ),
    leaving,
    keepingDeleted,
    labelConflicts: labelConflicts(current),
    damaged: damagedBlocks.filter(
      (block) => !leaving.has(block.ulid) && (block.range === undefined || overlaps(block.range)),
    ),
  };
}

export function leavingBlocks({ deletionMarks }: BucketIndex): BlocksPlan["leaving"] {
  return new Set(deletionMarks.flatMap(({ ulid, successors }) => (successors ? [] : ulid)));
}

/** Any other downsampled block of the same time may lack late samples, or still have deleted ones. */
function withCopies(
  chosen: BlocksPlan["blocks"],
  blocks: readonly IndexedBlock[],
  { resolutionMaxMs, copiesUntilMs = -Infinity }: ResolutionChoice,
): BlocksPlan["blocks"] {
  const coarsestFirst = blocks
    .filter(
      ({ copyOf, resolutionMs, tombstones }) =>
        copyOf !== undefined && resolutionMs <= resolutionMaxMs && tombstones === undefined,
    )
    .sort((left, right) => right.resolutionMs - left.resolutionMs);
  const copies = Map.groupBy(coarsestFirst, ({ copyOf }) => copyOf);
  return chosen.map((one) => {
    const fine = one.block;
    if (fine.maxTimeMs > copiesUntilMs || fine.tombstones !== undefined) return one;
    // A block can come back under its ULID with other external labels.
    const copy = copies
      .get(fine.ulid)
      ?.find((coarse) => isUncutCopy({ fine, coarse }) && groupOf(coarse) === groupOf(fine));
    return copy === undefined ? one : { ...one, block: copy };
  });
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

/** Whether mixing the two plans could count both raw samples and their aggregates. */
export function areIncompatible(plan: BlocksPlan, other: BlocksPlan): boolean {
  const isRaw = [...plan.blocks, ...other.blocks].every(({ block }) => block.resolutionMs === 0);
  return !isRaw && textOf(plan) !== textOf(other);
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
  range: ChosenRange,
  resolutionMaxMs: number,
): ChosenRange {
  const around = (timeMs: number): ChosenRange => {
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
