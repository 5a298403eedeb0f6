/** Everything in a bucket index that a query's result depends on, by time range. */
import type { BucketIndex, DamagedBlock, IndexedBlock } from "../../blocks/bucket-index.ts";
import { tombstonesId } from "../../blocks/bucket-tombstones.ts";
import { groupOf } from "../../blocks/choose-blocks.ts";
import { successionOf } from "../../blocks/successors.ts";
import type { TimeRange } from "./cacheable.ts";

export interface Fact extends TimeRange {
  readonly text: string;
}

export interface BlockFacts {
  /** Sorted by text. The same for the compactor's index and for one made from a listing. */
  readonly facts: readonly Fact[];
  /** The ranges of blocks that are hidden without a replacement. */
  readonly removed: readonly TimeRange[];
  /** Of all blocks, hidden and replaced ones too. */
  readonly ulids: ReadonlySet<string>;
}

export const ALL_TIME: TimeRange = { minTimeMs: -Infinity, maxTimeMs: Infinity };

const KNOWN = new WeakMap<BucketIndex, BlockFacts>();

export function blockFacts(index: BucketIndex): BlockFacts {
  const known = KNOWN.get(index);
  if (known !== undefined) return known;
  const { blocks, hiddenBlocks = [], damagedBlocks = [], deletionMarks } = index;
  const { replaced } = successionOf(index);
  const marked = new Set(deletionMarks.map(({ ulid }) => ulid));
  const isKept = ({ ulid }: IndexedBlock): boolean => !replaced.has(ulid);
  const facts = [
    ...blocks.filter(isKept).map((block) => factOf(block, marked.has(block.ulid))),
    ...damagedBlocks.map(({ ulid, range }) => ({ ...rangeOf(range), text: `${ulid} damaged` })),
  ].sort((left, right) => (left.text < right.text ? -1 : 1));
  const ulids = new Set([...blocks, ...hiddenBlocks].map(({ ulid }) => ulid));
  const found = { facts, removed: hiddenBlocks.filter(isKept).map(rangeOf), ulids };
  KNOWN.set(index, found);
  return found;
}

export function overlaps(left: TimeRange, right: TimeRange): boolean {
  return left.minTimeMs <= right.maxTimeMs && left.maxTimeMs >= right.minTimeMs;
}

function factOf(block: IndexedBlock, isMarked: boolean): Fact {
  const { ulid, minTimeMs, maxTimeMs, uploadedAtMs, tombstones, removedMarkMs } = block;
  const uploaded = Math.floor(uploadedAtMs / 1000);
  const parts = [ulid, minTimeMs, maxTimeMs, uploaded, groupOf(block), tombstonesId(tombstones)];
  // A querier may have hidden the block while the frontend still stored results under it.
  if (removedMarkMs !== undefined) parts.push(Math.floor(removedMarkMs / 1000));
  return { ...rangeOf(block), text: `${parts.join(" ")} ${isMarked}` };
}

function rangeOf(range: DamagedBlock["range"]): TimeRange {
  if (range === undefined) return ALL_TIME;
  return { minTimeMs: range.minTimeMs, maxTimeMs: range.maxTimeMs - 1 };
}
