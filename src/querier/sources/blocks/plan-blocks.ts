/** From what a tenant has in the bucket to what a query reads there. Pure. */
import { maxOf } from "../../../base/arrays.ts";
import { ulidTimeMs } from "../../../base/ulid.ts";
import { isUpload } from "../../../blocks/block-source.ts";
import type { BucketIndex, DamagedBlock, IndexedBlock } from "../../../blocks/bucket-index.ts";
import { type ChosenBlock, type ChosenRange, chooseBlocks } from "../../../blocks/choose-blocks.ts";
import { byLineage } from "../../../blocks/lineage.ts";
import { shardNamed } from "../../../blocks/own-labels.ts";
import { haveCommonSeries, type SeriesShard } from "../../../storage/series-shard.ts";

export interface BlocksPlan {
  readonly blocks: readonly ChosenBlock<IndexedBlock>[];
  /** ULIDs of blocks that are going to be deleted and may be gone already: if they are, nothing is missing. */
  readonly leaving: ReadonlySet<string>;
  /** May have samples of the range; nobody can tell. */
  readonly damaged: readonly DamagedBlock[];
  /** The last time for which only downsampled blocks are left; undefined if there is none. */
  readonly lacksRawUntilMs: number | undefined;
  /** The plan covers every block uploaded before this time. */
  readonly listedAtMs: number;
}

export interface ResolutionChoice {
  readonly resolutionMaxMs: number;
  /** If present, a raw block gives way only to a copy made from it, and only if it ends by this time. */
  readonly copiesUntilMs?: number;
}

export const RAW: ResolutionChoice = { resolutionMaxMs: 0 };

/**
 * A compacted block stays beside the one that has replaced it, marked for deletion, until nobody reads it any more. It is left out as
 * soon as its successor is in the index, and so is one that has expired and was downsampled. A marked block without a successor is
 * read for as long as it is there.
 */
export function planBlocks(
  { blocks, deletionMarks, damagedBlocks = [], updatedAtMs }: BucketIndex,
  range: ChosenRange,
  choice: ResolutionChoice,
): BlocksPlan {
  const leaving = new Set(deletionMarks.map(({ ulid }) => ulid));
  const staying = blocks.filter(({ ulid }) => !leaving.has(ulid));
  const current = blocks.filter(
    (block) => !leaving.has(block.ulid) || !staying.some((other) => isSuccessor(other, block)),
  );
  const { resolutionMaxMs, copiesUntilMs } = choice;
  const sets = byLineage(
    current.filter(
      (block) => block.minTimeMs <= range.maxTimeMs && block.maxTimeMs > range.minTimeMs,
    ),
  );
  const rawFirst = sets.flatMap((set) => chooseBlocks(set, range, resolutionMaxMs, true));
  return {
    blocks:
      copiesUntilMs === undefined && resolutionMaxMs > 0
        ? sets.flatMap((set) => chooseBlocks(set, range, resolutionMaxMs))
        : withCopies(rawFirst, staying, choice),
    lacksRawUntilMs: aggregatesUntilMs({ blocks: rawFirst }),
    listedAtMs: updatedAtMs,
    leaving,
    // Its name says when it was made, and its samples are older.
    damaged: damagedBlocks.filter(
      ({ ulid }) => !leaving.has(ulid) && ulidTimeMs(ulid) >= range.minTimeMs,
    ),
  };
}

/** Any other downsampled block of the same time may lack late samples, or still have deleted ones. */
function withCopies(
  chosen: BlocksPlan["blocks"],
  blocks: readonly IndexedBlock[],
  { resolutionMaxMs, copiesUntilMs = -Infinity }: ResolutionChoice,
): BlocksPlan["blocks"] {
  const coarsest = new Map(
    blocks
      .filter(
        ({ copyOf, resolutionMs, tombstones }) =>
          copyOf !== undefined && resolutionMs <= resolutionMaxMs && tombstones === undefined,
      )
      .sort((left, right) => left.resolutionMs - right.resolutionMs)
      .map((block) => [block.copyOf, block]),
  );
  return chosen.map((one) => {
    const { ulid, maxTimeMs, tombstones } = one.block;
    const copy =
      maxTimeMs <= copiesUntilMs && tombstones === undefined ? coarsest.get(ulid) : undefined;
    return copy === undefined ? one : { ...one, block: copy };
  });
}

/** Without blocks that have no series of the shard. External labels count for a series, but not for how its block was split. */
export function onlyBlocksOf(plan: BlocksPlan, shard: SeriesShard | undefined): BlocksPlan {
  if (shard === undefined) return plan;
  const mayHave = ({ compactorShardId, labels }: IndexedBlock): boolean => {
    const own = shardNamed(compactorShardId);
    return own === undefined || haveCommonSeries(own, shard) || Object.keys(labels).length > 0;
  };
  return { ...plan, blocks: plan.blocks.filter(({ block }) => mayHave(block)) };
}

export function uploadsOf(index: BucketIndex): BucketIndex {
  return { ...index, blocks: index.blocks.filter(({ source }) => isUpload(source)) };
}

/** `block` is, or may be, a part of `other`. A split compaction has several successors, which appear together. */
function isSuccessor(other: IndexedBlock, block: IndexedBlock): boolean {
  const isLater =
    other.resolutionMs === block.resolutionMs
      ? other.compactionLevel > block.compactionLevel || isRemade(other, block)
      : other.resolutionMs > block.resolutionMs &&
        other.compactorShardId === block.compactorShardId &&
        !other.unrelated?.includes(block.ulid);
  return (
    isLater &&
    other.uploadedAtMs >= block.uploadedAtMs &&
    other.minTimeMs <= block.minTimeMs &&
    other.maxTimeMs >= block.maxTimeMs &&
    hasSameLabels(other, block)
  );
}

/** A downsampled block that is made again keeps its level. */
function isRemade(other: IndexedBlock, block: IndexedBlock): boolean {
  return (
    block.resolutionMs > 0 &&
    other.compactionLevel === block.compactionLevel &&
    other.compactorShardId === block.compactorShardId &&
    other.ulid > block.ulid
  );
}

function hasSameLabels({ labels }: IndexedBlock, other: IndexedBlock): boolean {
  const names = Object.keys(labels);
  return (
    names.length === Object.keys(other.labels).length &&
    names.every((name) => labels[name] === other.labels[name])
  );
}

/** What was read by one plan cannot be completed by the other: samples and the windows made of them would both count. */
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

/** Until when downsampled data is read; undefined: raw samples only. */
export function aggregatesUntilMs({ blocks }: Pick<BlocksPlan, "blocks">): number | undefined {
  const ends = blocks
    .filter(({ block }) => block.resolutionMs > 0)
    .map(({ maxTimeMs }) => maxTimeMs);
  return ends.length === 0 ? undefined : maxOf(ends);
}
