/**
 * Lossless copies are merged into aligned windows of up to 32 days, so that long queries read few blocks. A merged copy is never
 * edited: it is split until the day that has to change is a block of its own, and merged again when its window is at rest.
 */

import { maxOf, minOf } from "../../base/arrays.ts";
import { type BlockRange, inclusive, overlaps } from "../../base/time-range.ts";
import { EDIT_HINT } from "../../blocks/copy-of.ts";
import { INDEX_FILE } from "../../blocks/layout.ts";
import { type BlockMeta, RESOLUTIONS_MS } from "../../tsdb/block/block-meta.ts";
import type { CompactionOptions } from "./compactions.ts";
import { windowStart } from "./compactions.ts";
import { dayCopiesOf } from "./day-copies.ts";
import { type DeletionPolicy, isPending } from "./edits.ts";
import type { Retention } from "./expiry.ts";
import { type Job, jobOf } from "./job.ts";
import { externalLabels, groupKey } from "./stream.ts";

const DAY_MS = 86_400_000;
/** A merged index has every series of its range, so merging stops paying where series churn. */
const INDEXES_MAX_BYTES = 2 ** 30;
/** Up to here a merge takes seconds, and a query's cost is mostly that of opening its blocks. */
const SMALL_INDEXES_MAX_BYTES = 2 ** 25;
/** Longest first. */
const WINDOWS = [
  { rangeMs: 32 * DAY_MS, indexesMaxBytes: INDEXES_MAX_BYTES },
  { rangeMs: 16 * DAY_MS, indexesMaxBytes: SMALL_INDEXES_MAX_BYTES },
  { rangeMs: 8 * DAY_MS, indexesMaxBytes: INDEXES_MAX_BYTES },
  { rangeMs: 4 * DAY_MS, indexesMaxBytes: SMALL_INDEXES_MAX_BYTES },
  { rangeMs: 2 * DAY_MS, indexesMaxBytes: INDEXES_MAX_BYTES },
];
const SPLIT_RANGES_MS = [8 * DAY_MS, 2 * DAY_MS, DAY_MS];

/** Into the next shorter windows, so that the days which stay as they are remain merged. */
export function splitOf(block: BlockMeta): Job {
  const members = dayCopiesOf(block);
  const pieces = SPLIT_RANGES_MS.map((rangeMs) => [
    ...Map.groupBy(members, (one) => windowStart(one, rangeMs)).values(),
  ]).find((groups) => groups.length > 1);
  return jobOf(
    { kind: "split", blocks: [block], pieces: pieces ?? members.map((one) => [one]) },
    groupKey(block),
  );
}

/** `copies`: sound lossless blocks without tombstones. `changing`: blocks that are about to be replaced, copied or marked. */
export function planCopyMerges(
  copies: readonly BlockMeta[],
  changing: readonly BlockMeta[],
  options: CompactionOptions & DeletionPolicy,
  nowMs: number,
): Job[] {
  const labelsOf = (block: BlockMeta): string => JSON.stringify(externalLabels(block));
  const busy = Map.groupBy(changing, labelsOf);
  const plan = (blocks: readonly BlockMeta[], level: number): Job[] => {
    const { rangeMs, indexesMaxBytes = 0 } = WINDOWS[level] ?? {};
    if (rangeMs === undefined) return [];
    const windows = Map.groupBy(blocks, (block) => windowStart(block, rangeMs));
    return [...windows].flatMap(([minTimeMs, all]) => {
      const window = { minTimeMs, maxTimeMs: minTimeMs + rangeMs };
      const inside = all.filter(({ maxTimeMs }) => maxTimeMs <= window.maxTimeMs);
      const [first, second] = inside;
      if (first === undefined || second === undefined) return [];
      // The copy of the last day is due at the same time.
      const isOver = nowMs >= window.maxTimeMs + 2 * (options.rangesMs[0] ?? 0);
      const indexesBytes = inside.reduce((sum, block) => sum + indexBytes(block), 0);
      const fits = indexesBytes <= indexesMaxBytes && !isExpiring(window, options.retention, nowMs);
      if (!isOver || !fits) return plan(inside, level + 1);
      // A backlog is written once, and not once for each range.
      if (busy.get(labelsOf(first))?.some((block) => overlaps(inclusive(block), inclusive(window))))
        return [];
      return mergeOf(inside, options.jobBlocksMax);
    });
  };
  const settled = copies.filter((block) =>
    dayCopiesOf(block).every((one) => one.origin !== undefined && !isPending(one, options, nowMs)),
  );
  return [...Map.groupBy(settled, groupKey).values()].flatMap((group) => plan(group, 0));
}

/** A period ends within the window, or will before the window's length has passed: the result would soon be split again. */
function isExpiring(window: BlockRange, retention: Retention, nowMs: number): boolean {
  const { minTimeMs, maxTimeMs } = window;
  const periodsMs = [
    retention.periodMs,
    retention.byResolution.get(RESOLUTIONS_MS.fiveMinutes) ?? 0,
    ...retention.rules.map((rule) => rule.periodMs),
  ];
  const soonMs = nowMs + maxTimeMs - minTimeMs;
  return periodsMs.some((ms) => ms > 0 && minTimeMs + ms <= soonMs && maxTimeMs + ms > nowMs);
}

/** Copies whose members overlap stay apart, since they could not be split again. Twins become one member. */
function mergeOf(blocks: readonly BlockMeta[], blocksMax: number): Job[] {
  const left = blocks.toSorted(
    (a, b) => dayCopiesOf(b).length - dayCopiesOf(a).length || (a.ulid < b.ulid ? 1 : -1),
  );
  for (; left.length > 1; left.shift()) {
    const members = new Map<string, BlockMeta>();
    const chosen: BlockMeta[] = [];
    for (const block of left) {
      const added = dayCopiesOf(block).filter((one) => !members.has(twinKey(one)));
      const collides = added.some((one) =>
        members.values().some((other) => overlaps(inclusive(one), inclusive(other))),
      );
      if (collides || chosen.length === blocksMax) continue;
      chosen.push(block);
      for (const one of added) members.set(twinKey(one), one);
    }
    if (chosen.length === 1) continue;
    const pieces = [[...members.values()].sort((a, b) => a.minTimeMs - b.minTimeMs)];
    return [jobOf({ kind: "merge", blocks: chosen, pieces }, groupKey(chosen[0] as BlockMeta))];
  }
  return [];
}

/** The same for copies that were made from the same content with the same edits. */
function twinKey({ origin, compaction }: BlockMeta): string {
  const inputs = origin?.inputs.map((one) => [one, origin.contents?.[one.split(" ")[0] ?? ""]]);
  return JSON.stringify([inputs, compaction.hints?.filter((hint) => hint.startsWith(EDIT_HINT))]);
}

export function rangeOf(members: readonly BlockRange[]): BlockRange {
  return {
    minTimeMs: minOf(members.map(({ minTimeMs }) => minTimeMs)),
    maxTimeMs: maxOf(members.map(({ maxTimeMs }) => maxTimeMs)),
  };
}

function indexBytes({ thanos }: BlockMeta): number {
  return thanos?.files.find(({ path }) => path === INDEX_FILE)?.sizeBytes ?? 0;
}
