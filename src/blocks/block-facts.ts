/** Everything in a bucket index that a query's result depends on, by time range. */
import type { TimeRange } from "../base/time-range.ts";
import { contentIdOf } from "./block-version.ts";
import type { BucketIndex, DamagedBlock, IndexedBlock } from "./bucket-index.ts";
import { tombstonesId } from "./bucket-tombstones.ts";
import { groupOf } from "./choose-blocks.ts";
import { placeOf } from "./merged-copies.ts";
import { successionOf } from "./successors.ts";

interface Fact extends TimeRange {
  readonly text: string;
}

export interface BlockFacts {
  /** Sorted by text. The same for the compactor's index and for one made from a listing. */
  readonly facts: readonly Fact[];
  /** The ranges of blocks that are hidden without a replacement. */
  readonly removed: readonly TimeRange[];
}

const ALL_TIME: TimeRange = { minTimeMs: -Infinity, maxTimeMs: Infinity };

const KNOWN = new WeakMap<BucketIndex, BlockFacts>();

export function blockFacts(index: BucketIndex): BlockFacts {
  const known = KNOWN.get(index);
  if (known !== undefined) return known;
  const { blocks, hiddenBlocks = [], damagedBlocks = [], deletionMarks } = index;
  const { replaced } = successionOf(index);
  const marked = new Set(deletionMarks.map(({ ulid }) => ulid));
  const isKept = ({ ulid }: IndexedBlock): boolean => !replaced.has(ulid);
  const facts = [
    ...blocks.filter(isKept).map((block) => factOf(block, marked.has(block.ulid), replaced)),
    ...damagedBlocks.map(({ ulid, range }) => ({ ...rangeOf(range), text: `${ulid} damaged` })),
  ].sort((left, right) => (left.text < right.text ? -1 : 1));
  const found = { facts, removed: hiddenBlocks.filter(isKept).map(rangeOf) };
  KNOWN.set(index, found);
  return found;
}

function factOf(block: IndexedBlock, isMarked: boolean, replaced: ReadonlySet<string>): Fact {
  const { ulid, minTimeMs, maxTimeMs, uploadedAtMs, tombstones } = block;
  const uploaded = Math.floor(uploadedAtMs / 1000);
  const parts = [ulid, minTimeMs, maxTimeMs, uploaded, groupOf(block), tombstonesId(tombstones)];
  // Releases compare the same blocks differently, and the outcome decides which of them a query reads.
  const lists = (block.members ?? [block]).flatMap((one) => [
    one.unrelated,
    one.lacks,
    one.keepsDeleted,
  ]);
  const lineage = lists.map((ulids = []) =>
    ulids
      .filter((other) => !replaced.has(placeOf(other).ulid))
      .sort()
      .join("+"),
  );
  const content = block.version === undefined ? [] : [contentIdOf(block.version)];
  const conflicts = block.otherLabels?.filter((other) => !replaced.has(other)) ?? [];
  const text = [...parts, isMarked, ...lineage, ...content, ...conflicts].join(" ");
  return { ...rangeOf(block), text };
}

function rangeOf(range: DamagedBlock["range"]): TimeRange {
  if (range === undefined) return ALL_TIME;
  return { minTimeMs: range.minTimeMs, maxTimeMs: range.maxTimeMs - 1 };
}
