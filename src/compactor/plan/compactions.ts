/**
 * Which blocks to merge. Time is divided into windows of each range (2 h, 12 h, 24 h); in the end each has one block for each group.
 *
 * A window is compacted once no more blocks are expected for it, and as a whole: after an outage the day is written once, not
 * once for each range. What comes late is merged in by another job of the same window. While a window is not over, its parts are compacted,
 * so that queries of today read few blocks.
 *
 *     24 h  |───────────────────────────────| over: one job
 *     12 h  |───────────────|───────────────|
 *      2 h  |──|──|──|──|──|──|             ^ here more is expected: 12 h windows, or their 2 h windows
 */

import { pushAll } from "../../base/arrays.ts";
import { type BlockRange, inclusive, overlaps } from "../../base/time-range.ts";
import { copyOf } from "../../blocks/copy-of.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { type Job, jobOf } from "./job.ts";
import { groupKey, resolutionOf, shardOf } from "./stream.ts";

export interface CompactionOptions {
  /** Ascending; each is a multiple of the one before. */
  readonly rangesMs: readonly number[];
  /** So long after its upload a block cut from a head is left alone, so that those of the other replicas can come. */
  readonly firstLevelWaitMs: number;
  /** Blocks that a job reads at once. */
  readonly jobBlocksMax: number;
  /** Of the tenant: blocks into which the series of a time range are split. 0: one. */
  readonly shardCount: number;
  /** Blocks to be split are dealt out to so many jobs. */
  readonly splitGroups: number;
}

/** `blocks`: without those that are marked in any way. Oldest first. */
export function planCompactions(
  blocks: readonly BlockMeta[],
  options: CompactionOptions,
  nowMs: number,
): Job[] {
  const raw = blocks.filter(
    (block) =>
      // Aggregates are made anew when their source changes.
      resolutionOf(block) === 0 && !isOfTheFuture(block, options, nowMs),
  );
  const jobs = [...Map.groupBy(raw, groupKey)].flatMap(([group, members]) =>
    duplicateJobs(group, members, options),
  );
  const taken = new Set(jobs.flatMap((job) => job.blocks));
  const ready = raw.filter((block) => !taken.has(block));
  // The copies of shards could not replace the copy of the whole block.
  const copied = new Set(blocks.map(copyOf));
  const isCopied = ({ ulid, origin }: BlockMeta): boolean =>
    copied.has(ulid) || (origin?.ancestors.some((one) => copied.has(one)) ?? false);
  const toSplit = ready.filter((block) => needsSplit(block, options) && !isCopied(block));
  const waiting = new Set(toSplit);
  for (const [group, members] of Map.groupBy(toSplit, groupKey)) {
    const make = (chosen: readonly BlockMeta[]): Job[] => splitJobs(group, chosen, options);
    pushAll(
      jobs,
      new WindowPlanner(options, nowMs, { make, blocksMin: 1, busy: [] }).plan(members),
    );
  }
  const toMerge = ready.filter((block) => !waiting.has(block));
  for (const [group, members] of Map.groupBy(toMerge, groupKey)) {
    const make = (chosen: readonly BlockMeta[]): Job[] => [
      jobOf({ kind: "merge", blocks: chosen }, group),
    ];
    // Shards wait for what is still to be split, so that they are written once.
    const busy = members.some((block) => shardOf(block) !== undefined) ? toSplit : [];
    pushAll(jobs, new WindowPlanner(options, nowMs, { make, blocksMin: 2, busy }).plan(members));
  }
  return jobs.sort(
    (left, right) => left.minTimeMs - right.minTimeMs || (left.key < right.key ? -1 : 1),
  );
}

/** Its clock, or the clock of whoever wrote it, is wrong: merged with others it would spoil their range. */
export function isOfTheFuture(
  { maxTimeMs }: BlockMeta,
  { rangesMs }: Pick<CompactionOptions, "rangesMs">,
  nowMs: number,
): boolean {
  return maxTimeMs > nowMs + (rangesMs[0] ?? 0);
}

/** Cut from a head and just uploaded: others for the same time may follow. */
export function isFresh(
  block: BlockMeta,
  { firstLevelWaitMs, rangesMs }: Pick<CompactionOptions, "firstLevelWaitMs" | "rangesMs">,
  nowMs: number,
): boolean {
  // A downsampled block has the level of its source.
  const isOfHead = block.compaction.level === 1 && resolutionOf(block) === 0;
  const ageMs = nowMs - (block.thanos?.uploadedAtMs ?? 0);
  // A time far ahead is a wrong clock's, and would hold up the block's day until then.
  return isOfHead && ageMs < firstLevelWaitMs && -ageMs <= (rangesMs[0] ?? 0);
}

/** A block that fits no window is merged only with blocks within it that share a source, and so may be duplicates. */
function duplicateJobs(
  group: string,
  blocks: readonly BlockMeta[],
  { rangesMs, jobBlocksMax }: CompactionOptions,
): Job[] {
  const rangeMs = rangesMs.at(-1) ?? 0;
  const lengthOf = ({ minTimeMs, maxTimeMs }: BlockMeta): number => maxTimeMs - minTimeMs;
  const wide = blocks
    .filter((block) => block.maxTimeMs > windowStart(block, rangeMs) + rangeMs)
    .sort((left, right) => lengthOf(right) - lengthOf(left) || byTime(left, right));
  const taken = new Set<BlockMeta>();
  return wide.flatMap((host) => {
    if (taken.has(host)) return [];
    const sources = new Set(host.compaction.sources);
    const isDuplicate = (block: BlockMeta): boolean =>
      block !== host &&
      block.minTimeMs >= host.minTimeMs &&
      block.maxTimeMs <= host.maxTimeMs &&
      !taken.has(block) &&
      block.compaction.sources.some((source) => sources.has(source));
    const chosen = [host, ...blocks.filter(isDuplicate).sort(byTime)].slice(0, jobBlocksMax);
    for (const block of chosen) taken.add(block);
    return chosen.length === 1 ? [] : [jobOf({ kind: "merge", blocks: chosen }, group)];
  });
}

function needsSplit(block: BlockMeta, { shardCount, rangesMs }: CompactionOptions): boolean {
  // Longer ones are from before the tenant was split: they stay whole.
  const isShort = block.maxTimeMs - block.minTimeMs <= (rangesMs[0] ?? 0);
  return shardCount > 1 && isShort && shardOf(block) === undefined;
}

function splitJobs(
  group: string,
  blocks: readonly BlockMeta[],
  { shardCount, splitGroups }: CompactionOptions,
): Job[] {
  const parts = Map.groupBy(blocks, ({ ulid }) => splitGroupOf(ulid, splitGroups));
  return [...parts].map(([number, part]) =>
    jobOf({ kind: "split", blocks: part, shardCount }, `${group} group ${number + 1}`),
  );
}

interface WindowWork {
  readonly make: (blocks: readonly BlockMeta[]) => Job[];
  /** With fewer there is nothing to do. */
  readonly blocksMin: number;
  /** Windows that these touch are left to narrower ones. */
  readonly busy: readonly BlockMeta[];
}

class WindowPlanner {
  readonly #options: CompactionOptions;
  readonly #nowMs: number;
  readonly #work: WindowWork;

  constructor(options: CompactionOptions, nowMs: number, work: WindowWork) {
    this.#options = options;
    this.#nowMs = nowMs;
    this.#work = work;
  }

  /** From the longest range down to the one at `level`. */
  plan(blocks: readonly BlockMeta[], level = this.#options.rangesMs.length - 1): Job[] {
    const { rangesMs, jobBlocksMax } = this.#options;
    const rangeMs = rangesMs[level] ?? 0;
    const { make, blocksMin } = this.#work;
    const windows = Map.groupBy(blocks, (block) => windowStart(block, rangeMs));
    return [...windows].flatMap(([startMs, members]) => {
      const endMs = startMs + rangeMs;
      const inside = members.filter(({ maxTimeMs }) => maxTimeMs <= endMs).sort(byTime);
      if (inside.length < blocksMin) return [];
      const isReady = this.#isReady({ minTimeMs: startMs, maxTimeMs: endMs }, level, inside);
      if (isReady && inside.length <= jobBlocksMax) return make(inside);
      const narrower = level === 0 ? [] : this.plan(inside, level - 1);
      if (!isReady || narrower.length > 0) return narrower;
      // The others follow when these have become one.
      return make(inside.slice(0, jobBlocksMax));
    });
  }

  #isReady(window: BlockRange, level: number, blocks: readonly BlockMeta[]): boolean {
    const { rangesMs } = this.#options;
    // The last head block of a window is cut half a range after its end, and then uploaded.
    const isOver = this.#nowMs >= window.maxTimeMs + (rangesMs[0] ?? 0);
    const isAnyFresh = blocks.some((block) => isFresh(block, this.#options, this.#nowMs));
    const isBusy = this.#work.busy.some((block) => overlaps(inclusive(block), inclusive(window)));
    return (level === 0 || isOver) && !isAnyFresh && !isBusy;
  }
}

export function windowStart({ minTimeMs }: BlockRange, rangeMs: number): number {
  return Math.floor(minTimeMs / rangeMs) * rangeMs;
}

function byTime(left: BlockMeta, right: BlockMeta): number {
  return left.minTimeMs - right.minTimeMs || (left.ulid < right.ulid ? -1 : 1);
}

/** By the random part of the ULID: its last character holds 5 bits of chance, the last four 20. */
function splitGroupOf(ulid: string, groups: number): number {
  let hash = 0;
  for (const character of ulid.slice(-4)) hash = Math.imul(hash, 31) + character.charCodeAt(0);
  return Math.abs(hash) % Math.max(1, groups);
}
