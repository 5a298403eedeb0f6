/** The blocks that answer a query over all time. They are chosen once for each bucket index, and a query takes those of its range. */
import type { BucketIndex, IndexedBlock } from "../../../blocks/bucket-index.ts";
import { type ChosenBlock, chooseBlocks, outside } from "../../../blocks/choose-blocks.ts";
import { asStored, withLosslessCopies, withoutSuspects } from "../../../blocks/exact-copies.ts";
import {
  byLineage,
  outdatedCopies,
  rawBlocksApart,
  withoutStaleCopies,
} from "../../../blocks/lineage.ts";
import { indexedMembersOf, placeOf } from "../../../blocks/merged-copies.ts";
import { successionOf } from "../../../blocks/successors.ts";

type Chosen = readonly ChosenBlock<IndexedBlock>[];

const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };

export class IndexPlan {
  /** Not replaced, and not gone. */
  readonly current: readonly IndexedBlock[];
  /** Copies and members that may have samples which tombstones deleted from another block. */
  readonly keepingDeleted: readonly IndexedBlock[];
  /** The ingesters' own blocks, also those that were replaced or have expired. */
  readonly shipped: readonly IndexedBlock[];
  /** Raw blocks wherever they exist, then lossless copies, then the finest others. */
  readonly rawFirst: Chosen;
  /** The same, with lossless copies in place of their raw blocks. */
  readonly copiesFirst: Chosen;
  readonly #choosers: readonly ((resolutionMaxMs: number) => Chosen)[];
  /** By the coarsest resolution of the index that is allowed. */
  readonly #coarse = new Map<number, Chosen>();
  /** Of lossy copies, coarsest first. */
  readonly #resolutionsMs: readonly number[];

  constructor(index: BucketIndex, gone: ReadonlySet<string>) {
    const { blocks, hiddenBlocks = [], deletionMarks } = index;
    const { replaced } = successionOf(index);
    this.current = blocks.filter(({ ulid }) => !replaced.has(ulid) && !gone.has(ulid));
    this.shipped = [...blocks, ...hiddenBlocks].filter(
      (block) => block.isIngested && block.compactionLevel === 1 && block.resolutionMs === 0,
    );
    const members = withoutSuspects(this.current.flatMap(indexedMembersOf));
    const keepsDeleted = (block: IndexedBlock): boolean =>
      block.keepsDeleted?.some((name) => !replaced.has(placeOf(name).ulid)) === true;
    this.keepingDeleted = members.filter(keepsDeleted);
    const marked = new Set(deletionMarks.map(({ ulid }) => ulid));
    const staying = members.filter(
      (block) => !marked.has(placeOf(block.ulid).ulid) && !keepsDeleted(block),
    );
    const lossy = members.filter(({ resolutionMs, isLossless }) => resolutionMs > 0 && !isLossless);
    this.#resolutionsMs = [...new Set(lossy.map((one) => one.resolutionMs))].sort((a, b) => b - a);
    this.#choosers = byOverlap(members).map(chooserOf);
    const finest = this.#choosers.flatMap((choose) => choose(0));
    this.rawFirst = asStored(finest, this.current);
    this.copiesFirst = asStored(withLosslessCopies(finest, staying), this.current);
  }

  /** Lossy copies up to this resolution wherever they exist. Undefined: there are none. */
  coarse(resolutionMaxMs: number): Chosen | undefined {
    const allowedMs = this.#resolutionsMs.find((ms) => ms <= resolutionMaxMs);
    if (allowedMs === undefined) return undefined;
    const chosen =
      this.#coarse.get(allowedMs) ??
      asStored(
        this.#choosers.flatMap((choose) => choose(allowedMs)),
        this.current,
      );
    this.#coarse.set(allowedMs, chosen);
    return chosen;
  }
}

function chooserOf(blocks: readonly IndexedBlock[]): (resolutionMaxMs: number) => Chosen {
  // A finer block of another set is read beside a copy anyway, so it does not outdate that copy.
  const sets = byLineage(withoutStaleCopies(blocks));
  const outdated = sets.map(outdatedCopies);
  const apart = rawBlocksApart(sets);
  return (resolutionMaxMs) =>
    sets
      .flatMap((set, i) => chooseBlocks(set, ALL_TIME, resolutionMaxMs, outdated[i]))
      .flatMap((one) => outside(one, apart.get(one.block) ?? []));
}

/** Blocks of different runs share no moment, so choosing costs the square of a day's blocks and not of a year's. */
function byOverlap(blocks: readonly IndexedBlock[]): IndexedBlock[][] {
  const runs: IndexedBlock[][] = [];
  let endMs = -Infinity;
  for (const block of blocks.toSorted((left, right) => left.minTimeMs - right.minTimeMs)) {
    if (block.minTimeMs >= endMs) runs.push([]);
    runs.at(-1)?.push(block);
    endMs = Math.max(endMs, block.maxTimeMs);
  }
  return runs;
}
