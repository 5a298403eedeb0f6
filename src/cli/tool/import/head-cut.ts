/**
 * Finds the time up to which Prometheus has cut its head into blocks. The WAL still has samples before it, which must not be
 * imported, since they may have been deleted in those blocks.
 *
 * Nothing records that time reliably. A block that ends later may have been backfilled, copied from another server, or merged
 * from out-of-order blocks, which lose their hint before Prometheus 3.14. So a block's end counts as the cut only if the
 * blocks have samples that the head took just before it.
 */
import { maxOf } from "../../../base/arrays.ts";
import { BlockLookup, type SeriesTimes } from "./block-lookup.ts";
import type { SourceBlock } from "./source.ts";

/** Divides any usual --storage.tsdb.min-block-duration. */
export const CUT_UNIT_MS = 60_000;
const DEFAULT_RANGE_MS = 7_200_000;

export interface Cut {
  /** The WAL's samples before this time are left out. */
  readonly timeMs: number;
  /** From here to `timeMs` they are in no block, and cannot be told from deleted ones. */
  readonly doubtfulFromMs: number;
}

export interface HeadEvidence {
  /** Some series, with the samples that the head certainly took in order and that were not deleted there. */
  readonly series: readonly SeriesTimes[];
  readonly maxTimeMs: number;
  /** The cut that the last checkpoint names, or -Infinity. There may have been later ones. */
  readonly checkpointMs: number;
}

/** The length of the blocks that Prometheus cuts, or a multiple of it. */
export function blockRangeMs(blocks: readonly SourceBlock[]): number {
  const divisor = (a: number, b: number): number => (b === 0 ? a : divisor(b, a % b));
  return Math.abs(blocks.flatMap(roundEndsOf).reduce(divisor, DEFAULT_RANGE_MS));
}

export async function findCut(blocks: readonly SourceBlock[], head: HeadEvidence): Promise<Cut> {
  const rangeMs = blockRangeMs(blocks);
  // Prometheus cuts once its head reaches half a block beyond the cut.
  const latestMs = head.maxTimeMs - rangeMs / 2;
  // Those with a hint hold out-of-order samples or only some series.
  const whole = blocks.filter(
    ({ meta }) => !meta.compaction.hints?.some((hint) => hint.startsWith("from-")),
  );
  const endsOf = (block: SourceBlock): number[] => {
    const { compaction, minTimeMs, maxTimeMs } = block.meta;
    // Merged more than once: the ends of its first blocks are no longer recorded.
    const isDeep = compaction.sources.length > Math.max(1, compaction.parents?.length ?? 0);
    const innerMs = Math.floor(Math.min(maxTimeMs, latestMs) / rangeMs) * rangeMs;
    return roundEndsOf(block).concat(isDeep && innerMs > minTimeMs ? [innerMs] : []);
  };
  const ends = [...new Set(whole.flatMap(endsOf))].filter((endMs) => endMs > head.checkpointMs);
  let doubtfulUntilMs = -Infinity;
  let cutMs = head.checkpointMs;
  for (const endMs of ends.sort((a, b) => b - a)) {
    const { taken, found } = await compare(whole, head.series, endMs, rangeMs);
    const isPossible = endMs <= latestMs;
    if (isPossible ? found > 0 || taken === 0 : found > 0 && found === taken) {
      cutMs = endMs;
      break;
    }
    // Only a block that was written anew can lack deleted samples.
    const isRewritten = whole.some(
      (block) => endsOf(block).includes(endMs) && (block.meta.compaction.parents?.length ?? 0) > 0,
    );
    if (isPossible && isRewritten) doubtfulUntilMs = Math.max(doubtfulUntilMs, endMs);
  }
  return { timeMs: Math.max(cutMs, doubtfulUntilMs), doubtfulFromMs: cutMs };
}

/** A backfilled block ends just after its last sample, and takes nothing from the head. */
function roundEndsOf({ meta }: SourceBlock): number[] {
  const ends = [meta, ...(meta.compaction.parents ?? [])].map(({ maxTimeMs }) => maxTimeMs);
  return ends.filter((endMs) => endMs % CUT_UNIT_MS === 0);
}

/** Counts the head's samples in the last block range before `untilMs` that has any, and those of them that the blocks have. */
async function compare(
  blocks: readonly SourceBlock[],
  series: readonly SeriesTimes[],
  untilMs: number,
  rangeMs: number,
): Promise<{ taken: number; found: number }> {
  const lastMs = maxOf(
    series.map(({ times }) => times.findLast((it) => it < untilMs) ?? -Infinity),
  );
  const fromMs = Math.floor(lastMs / rangeMs) * rangeMs;
  const endMs = fromMs + rangeMs;
  const lookups = blocks
    .filter(({ meta }) => meta.minTimeMs < endMs && meta.maxTimeMs > fromMs)
    .map((block) => new BlockLookup(block));
  let [taken, found] = [0, 0];
  for (const { labels, times } of series) {
    const missing = new Set(times.filter((timeMs) => fromMs <= timeMs && timeMs < endMs));
    const count = missing.size;
    if (count === 0) continue;
    for (const lookup of lookups) {
      const stored = await lookup.timesOf(labels, { minTimeMs: fromMs, maxTimeMs: endMs - 1 });
      for (const timeMs of stored) missing.delete(timeMs);
    }
    taken += count;
    found += count - missing.size;
  }
  return { taken, found };
}
