/**
 * Decides whether a downsampled block ("copy", `coarse`) and a finer block (`fine`) that overlap in time hold the same samples. Usually
 * they do, and a query reads only one of them. A backfill overlaps a copy too, but has other samples, so both must be read.
 *
 * Only `compaction.sources` and the recorded ancestors tell these cases apart. Those lists are too long for the bucket index, so the
 * index stores the outcome for each pair:
 *
 *     covers      the copy has all that the finer block has, so either may be read
 *     lacks       the finer block has changed since the copy was made, so it is read in place of the copy
 *     unrelated   each may have samples that the other has not, so both are read
 *
 * Invariant: a copy is hidden only by its own raw block, by a block made from that, or by their copies. Sources decide only for a block
 * that does not record what it was made from. In doubt both are read.
 *
 * Example: raw block A has the sources {a}, and C is its copy: C covers A. A backfill B with the sources {b} is uploaded for the same
 * day: C and B are unrelated. The compactor merges A and B into M with {a, b}: C lacks M, and is made again.
 */

import { mapConcurrently } from "../base/map-concurrently.ts";
import { inclusive, overlaps } from "../base/time-range.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import type { IndexedBlock } from "./bucket-index.ts";
import { tombstonesId } from "./bucket-tombstones.ts";
import { groupOf } from "./choose-blocks.ts";
import { isOfOtherContent } from "./content.ts";
import { EDIT_HINT, mayBeCut } from "./copy-of.ts";
import { type History, keepsTombstoned, withTombstonesHint } from "./cuts.ts";

/** Each comparison makes one request at a time. */
const COMPARISONS_MAX = 32;
/** Thanos' rewrite tool replaces a block's sources by its own ULID. */
const REWRITTEN_BY_THANOS = "bucket.rewrite";

export type Descent = Pick<BlockMeta, "compaction" | "origin" | "content">;

interface Pair {
  readonly fine: IndexedBlock;
  readonly coarse: IndexedBlock;
}

type Relation = "unrelated" | "lacks" | "covers";

interface Outcome {
  /** Absent between copies of one resolution, which are both read. */
  readonly relation?: Relation;
  readonly keepsDeleted: boolean;
}

/** ULIDs of the blocks that have to be compared again: new ones, and those with other tombstones. */
export function changedSince(
  before: readonly IndexedBlock[],
  blocks: readonly IndexedBlock[],
): Set<string> {
  const versionOf = ({ minTimeMs, maxTimeMs, tombstones, version }: IndexedBlock): string =>
    `${minTimeMs} ${maxTimeMs} ${tombstonesId(tombstones)} ${version}`;
  const known = new Map(before.map((block) => [block.ulid, versionOf(block)]));
  const changed = blocks.filter((block) => known.get(block.ulid) !== versionOf(block));
  return new Set(changed.map(({ ulid }) => ulid));
}

/**
 * Fills in `unrelated`, `lacks` and `keepsDeleted`. Pairs of which neither block is in `changed` keep their earlier outcome. With
 * `comparesAll` only a block and its own plain copies do: there are many of those pairs.
 */
export async function withLineage(
  blocks: readonly IndexedBlock[],
  changed: ReadonlySet<string>,
  descentOf: (ulid: string) => Promise<Descent | undefined>,
  comparesAll = false,
): Promise<IndexedBlock[]> {
  const pairs = overlappingPairs(blocks, true);
  const sourcesBeside = finerSources(pairs, descentOf);
  const isKnown = ({ fine, coarse }: Pair): boolean => {
    if (changed.has(fine.ulid) || changed.has(coarse.ulid)) return false;
    const isPlain = fine.tombstones === undefined && fine.compactionLevel <= coarse.compactionLevel;
    return (
      (isPlain && isCopy({ fine, coarse })) || (coarse.unrelated !== undefined && !comparesAll)
    );
  };
  const outcomeOf = async (pair: Pair): Promise<Outcome> => {
    const { fine, coarse } = pair;
    const isPeer = fine.resolutionMs === coarse.resolutionMs;
    if (isKnown(pair)) {
      const keepsDeleted = coarse.keepsDeleted?.includes(fine.ulid) ?? false;
      if (isPeer) return { keepsDeleted };
      if (coarse.unrelated?.includes(fine.ulid)) return { relation: "unrelated", keepsDeleted };
      return { relation: coarse.lacks?.includes(fine.ulid) ? "lacks" : "covers", keepsDeleted };
    }
    const [fineMeta, coarseMeta] = [await descentOf(fine.ulid), await descentOf(coarse.ulid)];
    if (!fineMeta || !coarseMeta)
      return { keepsDeleted: false, ...(!isPeer && { relation: "lacks" }) };
    const [block, copy] = [historyOf(fine, fineMeta), historyOf(coarse, coarseMeta)];
    const keepsDeleted = keepsTombstoned(copy, block);
    if (isPeer) return { keepsDeleted };
    const relation = await relationOf(pair, fineMeta, coarseMeta, sourcesBeside);
    return { relation: keepsDeleted && relation === "covers" ? "lacks" : relation, keepsDeleted };
  };
  const compared = await mapConcurrently(pairs, COMPARISONS_MAX, async (pair) => ({
    ...pair,
    ...(await outcomeOf(pair)),
  }));
  const byCoarse = Map.groupBy(compared, ({ coarse }) => coarse);
  return blocks.map((block) => {
    const own = byCoarse.get(block);
    if (own === undefined && block.keepsDeleted === undefined) return block;
    const named = (isWanted: (outcome: Outcome) => boolean): string[] =>
      (own ?? []).filter(isWanted).map(({ fine }) => fine.ulid);
    const { lacks: _, keepsDeleted: __, ...rest } = block;
    const lacks = named(({ relation }) => relation === "lacks");
    const keepsDeleted = named((outcome) => outcome.keepsDeleted);
    return {
      ...rest,
      unrelated: named(({ relation }) => relation === "unrelated"),
      ...(lacks.length > 0 && { lacks }),
      ...(keepsDeleted.length > 0 && { keepsDeleted }),
    };
  });
}

/** A block that names no sources is its own source. */
export function sourcesOf({
  ulid,
  compaction,
}: Pick<BlockMeta, "ulid" | "compaction">): readonly string[] {
  return compaction.sources.length > 0 ? compaction.sources : [ulid];
}

function historyOf({ ulid, tombstones }: IndexedBlock, descent: Descent): History {
  // A member's own record has the ULID that it had as a block.
  return withTombstonesHint({ ulid, ...descent }, tombstonesId(tombstones));
}

async function relationOf(
  { fine, coarse }: Pair,
  fineMeta: Descent,
  coarseMeta: Descent,
  sourcesBeside: (pair: Pair) => Promise<Set<string>>,
): Promise<Relation> {
  if (isCopy({ fine, coarse })) {
    const isChanged = isOfOtherContent(coarseMeta, { ...fineMeta, ulid: fine.ulid });
    return isChanged || mayBeCut(coarseMeta, fineMeta) ? "lacks" : "covers";
  }
  // A rewrite keeps the time range. A copy that names its raw block needs no such guess.
  if (haveSameRange(fine, coarse) && coarse.copyOf === undefined) {
    if (fine.source === REWRITTEN_BY_THANOS) return "lacks";
    if (coarse.source === REWRITTEN_BY_THANOS) return "covers";
    // Release 0.1.0 passed an empty list of sources on to its copies.
    if (coarseMeta.compaction.sources.length === 0) return "lacks";
  }
  const ofFine = new Set(sourcesOf({ ...fineMeta, ulid: fine.copyOf ?? fine.ulid }));
  const ofCoarse = new Set(sourcesOf({ ...coarseMeta, ulid: coarse.copyOf ?? coarse.ulid }));
  if (ofFine.isDisjointFrom(ofCoarse)) return "unrelated";
  // Thanos merges copies, so several finer blocks may stand for one together. Ours are compared day by day.
  const hasAll =
    ofCoarse.isSubsetOf(ofFine) ||
    (coarse.copyOf === undefined && ofCoarse.isSubsetOf(await sourcesBeside({ fine, coarse })));
  if (!hasAll) return "unrelated";
  const relation = ofFine.isSubsetOf(ofCoarse) ? "covers" : "lacks";
  const { copyOf } = coarse;
  if (copyOf !== undefined && versionsOf(fine, fineMeta).includes(copyOf)) return relation;
  // Earlier releases rewrote blocks without a record.
  const isEdited = isEditedSince(fineMeta, coarseMeta);
  if (copyOf !== undefined && coarseMeta.origin !== undefined) {
    // An earlier version, or another one, may lack what was merged or restored into the copy's raw block.
    return isEdited && fineMeta.origin === undefined ? relation : "unrelated";
  }
  const hasSameSources = relation === "covers" && ofFine.size === ofCoarse.size;
  // A copy that does not name its raw block still has that block's time range.
  const isLikely = copyOf === undefined && haveSameRange(fine, coarse);
  return !hasSameSources || isEdited || isLikely ? relation : "unrelated";
}

/**
 * The sources of all blocks that overlap a pair's copy and have the resolution of its finer block. One that ends inside the finer
 * block does not count: it expires first, and its samples would then stay hidden in the copy.
 *
 * Example: Thanos merged the copies of X = [0 h, 8 h) and Y = [0 h, 24 h) into one. For the pair with X, Y counts, so the copy can be
 * hidden. For the pair with Y, X does not, because 0 h < 8 h < 24 h: once X has expired, only the copy has its samples.
 */
function finerSources(
  pairs: readonly Pair[],
  descentOf: (ulid: string) => Promise<Descent | undefined>,
): (pair: Pair) => Promise<Set<string>> {
  const keyOf = ({ fine, coarse }: Pair): string => `${coarse.ulid} ${fine.resolutionMs}`;
  const peers = Map.groupBy(pairs, keyOf);
  const known = new Map<string, Promise<readonly string[]>>();
  const read = ({ ulid }: IndexedBlock): Promise<readonly string[]> => {
    const sources =
      known.get(ulid) ?? descentOf(ulid).then((meta) => (meta ? sourcesOf({ ...meta, ulid }) : []));
    known.set(ulid, sources);
    return sources;
  };
  return async (pair) => {
    const { minTimeMs, maxTimeMs } = pair.fine;
    const sources = new Set<string>();
    for (const { fine } of peers.get(keyOf(pair)) ?? []) {
      if (fine.maxTimeMs > minTimeMs && fine.maxTimeMs < maxTimeMs) continue;
      for (const source of await read(fine)) sources.add(source);
    }
    return sources;
  };
}

function isEditedSince(fine: Descent, coarse: Descent): boolean {
  return (fine.compaction.hints ?? []).some(
    (hint) => hint.startsWith(EDIT_HINT) && !coarse.compaction.hints?.includes(hint),
  );
}

function haveSameRange(left: IndexedBlock, right: IndexedBlock): boolean {
  return left.minTimeMs === right.minTimeMs && left.maxTimeMs === right.maxTimeMs;
}

/** The block's raw block, and what it is known to be made from. */
function versionsOf({ ulid, copyOf }: IndexedBlock, { compaction, origin }: Descent): string[] {
  const parents = compaction.parents?.map((parent) => parent.ulid) ?? [];
  return [copyOf ?? ulid, ...parents, ...(origin?.ancestors ?? [])];
}

function isCopy({ fine, coarse }: Pair): boolean {
  return coarse.copyOf === (fine.copyOf ?? fine.ulid);
}

/** A rewrite keeps `copyOf`. The level gives it away even in an index of 0.2.0, which has not compared the two. */
export function isUncutCopy({ fine, coarse }: Pair): boolean {
  const isCut = coarse.lacks?.includes(fine.ulid) || coarse.compactionLevel > fine.compactionLevel;
  return isCopy({ fine, coarse }) && !isCut;
}

/**
 * Downsampled blocks that must not hide a related finer block, which may have late samples or lack
 * deleted ones. Sources decide only for a block that does not record what it was made from.
 */
export function outdatedCopies(blocks: readonly IndexedBlock[]): ReadonlySet<IndexedBlock> {
  const isOutdated = ({ fine, coarse }: Pair): boolean => {
    if (coarse.unrelated?.includes(fine.ulid)) return false;
    if (coarse.copyOf === undefined) return coarse.lacks?.includes(fine.ulid) === true;
    return !isUncutCopy({ fine, coarse });
  };
  return new Set(
    overlappingPairs(blocks)
      .filter(isOutdated)
      .map(({ coarse }) => coarse),
  );
}

/** Leaves out copies with deleted samples that a finer block stands in for, whichever set they would be in. */
export function withoutStaleCopies(blocks: readonly IndexedBlock[]): readonly IndexedBlock[] {
  if (blocks.every(({ keepsDeleted }) => keepsDeleted === undefined)) return blocks;
  const isStale = ({ fine, coarse }: Pair): boolean =>
    coarse.copyOf !== undefined &&
    coarse.keepsDeleted?.includes(fine.ulid) === true &&
    !coarse.unrelated?.includes(fine.ulid) &&
    fine.minTimeMs <= coarse.minTimeMs &&
    fine.maxTimeMs >= coarse.maxTimeMs;
  const stale = new Set(
    overlappingPairs(blocks)
      .filter(isStale)
      .map(({ coarse }) => coarse),
  );
  return blocks.filter((block) => !stale.has(block));
}

/** Splits blocks into sets within which one resolution can stand in for another. */
export function byLineage(blocks: readonly IndexedBlock[]): (readonly IndexedBlock[])[] {
  if (blocks.every(({ unrelated = [] }) => unrelated.length === 0)) return [blocks];
  const sets = new Map(blocks.map((block) => [block, [block]]));
  const areApart = (left: readonly IndexedBlock[], right: readonly IndexedBlock[]): boolean =>
    left.some(({ unrelated }) => unrelated && right.some(({ ulid }) => unrelated.includes(ulid)));
  const related = overlappingPairs(blocks).filter(
    ({ fine, coarse }) => !coarse.unrelated?.includes(fine.ulid),
  );
  // A copy goes with its own finer block first. No third block may join two that are unrelated.
  for (const { fine, coarse } of [...related.filter(isCopy), ...related]) {
    const [own, other] = [sets.get(coarse) ?? [], sets.get(fine) ?? []];
    if (own === other || areApart(own, other) || areApart(other, own)) continue;
    for (const block of other) {
      own.push(block);
      sets.set(block, own);
    }
  }
  return [...new Set(sets.values())];
}

/**
 * For each copy, the related raw blocks that are in other sets, as when the copy is unrelated to their own copies. They still hide it,
 * except where it may be read in place of a raw block of its own set.
 */
export function rawBlocksApart(
  sets: readonly (readonly IndexedBlock[])[],
): ReadonlyMap<IndexedBlock, readonly IndexedBlock[]> {
  if (sets.length === 1) return new Map();
  const setOf = new Map(sets.flatMap((set) => set.map((block) => [block, set] as const)));
  const related = overlappingPairs(sets.flat()).filter(
    ({ fine, coarse }) => fine.resolutionMs === 0 && !coarse.unrelated?.includes(fine.ulid),
  );
  const apart = new Map<IndexedBlock, IndexedBlock[]>();
  for (const [copy, pairs] of Map.groupBy(related, ({ coarse }) => coarse)) {
    const raw = pairs.map(({ fine }) => fine);
    const own = raw.filter((block) => setOf.get(block) === setOf.get(copy));
    const isApart = (block: IndexedBlock): boolean =>
      !own.some((other) => overlaps(inclusive(other), inclusive(block)));
    apart.set(copy, raw.filter(isApart));
  }
  return apart;
}

/** Pairs of overlapping blocks with the same labels and shard, and different resolutions. `withPeers`: also copies of one resolution, both ways round. */
function overlappingPairs(blocks: readonly IndexedBlock[], withPeers = false): Pair[] {
  const isPair = (fine: IndexedBlock, { resolutionMs }: IndexedBlock): boolean =>
    fine.resolutionMs < resolutionMs ||
    (withPeers && resolutionMs > 0 && fine.resolutionMs === resolutionMs);
  const pairs: Pair[] = [];
  for (const group of Map.groupBy(blocks, groupOf).values()) {
    let open: IndexedBlock[] = [];
    for (const block of group.sort((a, b) => a.minTimeMs - b.minTimeMs)) {
      open = open.filter(({ maxTimeMs }) => maxTimeMs > block.minTimeMs);
      for (const other of open) {
        if (isPair(other, block)) pairs.push({ fine: other, coarse: block });
        if (isPair(block, other)) pairs.push({ fine: block, coarse: other });
      }
      open.push(block);
    }
  }
  return pairs;
}
