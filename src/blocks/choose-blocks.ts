/**
 * Which of a tenant's blocks answer a query, and each for what time. A bucket holds the same samples at several resolutions, each of them
 * for some of the time: raw data expires first, downsampled data comes later.
 *
 * For each moment of the range, and each group of blocks:
 *   - blocks of one resolution are read, and all of those that cover the moment (replicas, late samples);
 *   - it is the coarsest resolution there that is allowed; where none is, the finest one that there is: a coarse answer, not a hole.
 *
 * A group is what is downsampled together: blocks with the same external labels and the same shard of a split compaction. Groups hold
 * different series, so one of them may have 5 m data where another still has raw data only.
 */

import { pushAll } from "../base/arrays.ts";
import { inclusive, overlaps, type TimeRange } from "../base/time-range.ts";
import type { IndexedBlock } from "./bucket-index.ts";

export type ChoosableBlock = Pick<
  IndexedBlock,
  "minTimeMs" | "maxTimeMs" | "resolutionMs" | "compactorShardId" | "labels"
>;

export interface ChosenBlock<Block extends ChoosableBlock> extends TimeRange {
  readonly block: Block;
  /**
   * The range ends within the block because the rest is read from blocks of another resolution: samples outside of it must not
   * be used, or they count twice.
   */
  readonly isCut: boolean;
}

/**
 * Ordered by group, then by resolution as it was preferred, then as `blocks`. A block is there more than once if it is needed on both
 * sides of something better. Blocks in `outdated` only fill the times that have no other block.
 */
export function chooseBlocks<Block extends ChoosableBlock>(
  blocks: readonly Block[],
  range: TimeRange,
  resolutionMaxMs: number,
  outdated: ReadonlySet<Block> = new Set(),
): ChosenBlock<Block>[] {
  const inRange = blocks.filter(
    (block) => block.minTimeMs < block.maxTimeMs && overlaps(inclusive(block), range),
  );
  return [...Map.groupBy(inRange, groupOf).values()].flatMap((group) =>
    chooseOfGroup(group, range, resolutionMaxMs, outdated),
  );
}

/** What is left of `chosen` outside the times of `others`. */
export function outside<Block extends ChoosableBlock>(
  chosen: ChosenBlock<Block>,
  others: readonly ChoosableBlock[],
): ChosenBlock<Block>[] {
  let open: readonly TimeRange[] = [chosen];
  for (const other of others) open = open.flatMap((gap) => without(gap, other));
  return open.map((part) => (part === chosen ? chosen : { ...chosen, ...part, isCut: true }));
}

export function groupOf({ compactorShardId, labels }: ChoosableBlock): string {
  const sorted = Object.entries(labels).sort(([left], [right]) => (left < right ? -1 : 1));
  return JSON.stringify([compactorShardId, sorted]);
}

function chooseOfGroup<Block extends ChoosableBlock>(
  group: readonly Block[],
  range: TimeRange,
  resolutionMaxMs: number,
  outdated: ReadonlySet<Block>,
): ChosenBlock<Block>[] {
  const byResolution = Map.groupBy(group, ({ resolutionMs }) => resolutionMs);
  const chosen: ChosenBlock<Block>[] = [];
  let open: readonly TimeRange[] = [range];
  const preferred = byPreference([...byResolution.keys()], resolutionMaxMs);
  const peersOf = (resolutionMs: number, isOutdated: boolean): Block[] =>
    (byResolution.get(resolutionMs) ?? []).filter((block) => outdated.has(block) === isOutdated);
  const rounds = [
    ...preferred.map((one) => peersOf(one, false)),
    ...byPreference(preferred, 0).map((one) => peersOf(one, true)),
  ];
  for (const peers of rounds) {
    for (const block of peers) pushAll(chosen, partsOf(block, range, open));
    for (const block of peers) open = open.flatMap((gap) => without(gap, block));
    if (open.length === 0) break;
  }
  return chosen;
}

/** Those allowed, coarsest first, then the others, finest first. */
function byPreference(resolutionsMs: readonly number[], maxMs: number): readonly number[] {
  const ascending = [...resolutionsMs].sort((left, right) => left - right);
  const allowed = ascending.filter((resolutionMs) => resolutionMs <= maxMs);
  return [...allowed.reverse(), ...ascending.filter((resolutionMs) => resolutionMs > maxMs)];
}

function partsOf<Block extends ChoosableBlock>(
  block: Block,
  range: TimeRange,
  open: readonly TimeRange[],
): ChosenBlock<Block>[] {
  const whole = common(range, block) as TimeRange;
  return open.flatMap((gap) => {
    const part = common(gap, block);
    if (part === undefined) return [];
    const isCut = part.minTimeMs > whole.minTimeMs || part.maxTimeMs < whole.maxTimeMs;
    return [{ block, ...part, isCut }];
  });
}

/** The bounds of a block are half-open. */
function common(range: TimeRange, block: ChoosableBlock): TimeRange | undefined {
  const minTimeMs = Math.max(range.minTimeMs, block.minTimeMs);
  const maxTimeMs = Math.min(range.maxTimeMs, block.maxTimeMs - 1);
  return minTimeMs <= maxTimeMs ? { minTimeMs, maxTimeMs } : undefined;
}

function without(gap: TimeRange, block: ChoosableBlock): readonly TimeRange[] {
  if (common(gap, block) === undefined) return [gap];
  const before = { minTimeMs: gap.minTimeMs, maxTimeMs: block.minTimeMs - 1 };
  const after = { minTimeMs: block.maxTimeMs, maxTimeMs: gap.maxTimeMs };
  return [before, after].filter(({ minTimeMs, maxTimeMs }) => minTimeMs <= maxTimeMs);
}
