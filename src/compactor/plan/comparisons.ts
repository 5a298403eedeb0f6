/**
 * Downsampled blocks of earlier releases do not record which older copies they replace. One that may replace some is written again
 * and compared with them. The result has a record, so that happens once.
 */
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { isLossless } from "../../tsdb/block/lossless.ts";
import { type Job, jobOf } from "./job.ts";
import { covers } from "./redundant.ts";
import { groupKey, resolutionOf, seriesKey } from "./stream.ts";

/** `blocks`: sound, without tombstones, and in no other job. Sources and ULIDs only choose what to compare. */
export function planComparisons(blocks: readonly BlockMeta[]): Job[] {
  const copies = blocks.filter((block) => resolutionOf(block) > 0 && !isLossless(block));
  return [
    ...Map.groupBy(copies, (copy) => `${resolutionOf(copy)} ${seriesKey(copy)}`).values(),
  ].flatMap(comparisonsIn);
}

function comparisonsIn(copies: readonly BlockMeta[]): Job[] {
  const byFirstSource = Map.groupBy(copies, ({ compaction }) => compaction.sources[0]);
  const free = new Set(copies);
  const jobs: Job[] = [];
  const unrecorded = copies
    .filter(({ origin }) => origin === undefined)
    .sort((left, right) => (left.ulid < right.ulid ? 1 : -1));
  for (const block of unrecorded) {
    if (!free.has(block)) continue;
    const sources = new Set(block.compaction.sources);
    const compared = [...sources]
      .flatMap((source) => byFirstSource.get(source) ?? [])
      .filter((other) => other !== block && free.has(other) && covers(block, other))
      .filter(({ compaction }) => compaction.sources.every((source) => sources.has(source)))
      .filter(({ origin, compaction }) => !origin || compaction.sources.length < sources.size);
    if (compared.length === 0) continue;
    for (const one of [block, ...compared]) free.delete(one);
    jobs.push(jobOf({ kind: "rewrite", blocks: [block], compared }, groupKey(block)));
  }
  return jobs;
}
