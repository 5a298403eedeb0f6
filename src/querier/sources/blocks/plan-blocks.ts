/** Chooses the blocks that a query reads from the bucket index. */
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
  /** ULIDs of blocks marked for deletion. It is no error if they are gone. */
  readonly leaving: ReadonlySet<string>;
  /** Corrupt blocks that may overlap the range. */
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

/** A block marked for deletion is read until its successor is in the index. */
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
    // A block's samples are older than the time in its ULID.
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

/** A block that is downsampled again keeps its level. */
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
