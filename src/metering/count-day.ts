/**
 * Counts one day of a tenant from its blocks and from the earlier count. Pure.
 *
 * Blocks that overlap may hold the same samples, so only those that do not are added up, and the largest such sum wins. That never
 * counts a sample twice, is exact once the blocks are merged, and does not fall when they expire.
 */
import { isDeepStrictEqual } from "node:util";
import { maxOf, minOf } from "../base/arrays.ts";
import type { SeriesShard } from "../storage/series-shard.ts";
import type { Span, StoredDay } from "./records.ts";

/** A block, or its part in one day. */
export interface DayBlock extends Omit<Span, "source"> {
  readonly series: number;
  readonly shard: SeriesShard | undefined;
  readonly sources: readonly string[];
  /** "replaced": another block has its samples. "cut": some or all of them were deleted or have expired. */
  readonly fate: "live" | "merging" | "replaced" | "cut";
  /** The block has other days too, or is downsampled, so its figures are a guess. */
  readonly isRough: boolean;
}

export interface DayTimes {
  readonly nowMs: number;
  /** From then on, no more samples are expected. */
  readonly dueMs: number;
  /** The figures must then stay the same for so long, because ingesters may be catching up after an outage. */
  readonly quietMs: number;
}

type Candidate = Span & { readonly series: number };

export function countDay(
  old: StoredDay | undefined,
  all: readonly DayBlock[],
  { nowMs, dueMs, quietMs }: DayTimes,
): StoredDay {
  const known = old?.spans ?? [];
  // A final day stays so when it is merged with others.
  const blocks = all.filter(
    (block) => !(block.isRough && old?.state === "final" && descends(block, known)),
  );
  const streams = Map.groupBy(blocks, ({ stream }) => stream);
  const found = [...streams.values()].map(candidates);
  const offered = Map.groupBy([...found.flat(), ...known], ({ stream }) => stream);
  const spans = [...offered.keys()]
    .sort()
    .flatMap((stream) => largestSum(offered.get(stream) ?? []))
    .map(({ stream, from_ms, until_ms, samples, source }) => ({
      stream,
      from_ms,
      until_ms,
      samples,
      source,
    }));
  const seriesNow = sum(found, (some) => maxOf(some.map(({ series }) => series)));
  const figures = { series: Math.max(old?.series ?? 0, seriesNow), bytes: old?.bytes, spans };
  const groups = [...streams.values()];
  if (old?.state === "estimate" || groups.some((some) => isUncountable(some, known)))
    return { state: "estimate", ...figures };
  if (groups.some(isUnmerged)) return { state: "open", ...figures };
  const isSame = old?.series === figures.series && samplesOf(old) === samplesOf(figures);
  if (isSame && old.state === "final") return { ...old, ...figures };
  if (nowMs < dueMs) return { state: "open", ...figures };
  const sinceMs = Math.min(nowMs, (isSame ? old.since_ms : undefined) ?? nowMs);
  return nowMs - sinceMs >= quietMs
    ? { state: "final", since_ms: nowMs, ...figures }
    : { state: "open", since_ms: sinceMs, ...figures };
}

export function samplesOf({ spans }: Pick<StoredDay, "spans">): number {
  return sum(spans, ({ samples }) => samples);
}

function isUnmerged(blocks: readonly DayBlock[]): boolean {
  const live = blocks.filter(({ fate }) => fate === "live");
  return (
    blocks.some(({ fate }) => fate === "merging") ||
    live.some((one) => live.some((other) => one !== other && mayShare(one, other)))
  );
}

/** Whether some samples will never be in one block with those that may be their duplicates. */
function isUncountable(blocks: readonly DayBlock[], known: readonly Span[]): boolean {
  const gone = known.filter(
    (span) => span.stream === blocks[0]?.stream && !blocks.some((one) => descends(one, [span])),
  );
  return blocks.some(
    (one) =>
      one.isRough ||
      (gone.some((span) => overlap(span, one)) && !descends(one, known)) ||
      (one.fate === "cut" && blocks.some((other) => mayShare(one, other) && !areKin(one, other))),
  );
}

function descends({ sources }: DayBlock, spans: readonly Span[]): boolean {
  return spans.some(({ source }) => sources.includes(source));
}

/** One was made from all that the other was made from. */
function areKin(left: DayBlock, right: DayBlock): boolean {
  const [one, other] = [new Set(left.sources), new Set(right.sources)];
  return one.isSubsetOf(other) || other.isSubsetOf(one);
}

function mayShare(left: DayBlock, right: DayBlock): boolean {
  const areOfOneSplit = left.shard?.count === right.shard?.count;
  return overlap(left, right) && (!areOfOneSplit || isDeepStrictEqual(left.shard, right.shard));
}

function overlap(left: Omit<Span, "source">, right: Omit<Span, "source">): boolean {
  return left.from_ms < right.until_ms && right.from_ms < left.until_ms;
}

/** Of one stream. Shards have different series, so those of the same time make one candidate. */
function candidates(blocks: readonly DayBlock[]): Candidate[] {
  const whole = blocks.map((block) => ({ ...block, source: block.sources[0] ?? "" }));
  return [...Map.groupBy(whole, ({ shard }) => shard?.count)].flatMap(([count, split]) => {
    if (count === undefined) return split;
    const shards = Map.groupBy(split, ({ shard }) => shard?.index).values();
    const parts = [...shards].flatMap(largestSum).sort((a, b) => a.from_ms - b.from_ms);
    const runs: (typeof parts)[] = [];
    let untilMs = -Infinity;
    for (const part of parts) {
      if (part.from_ms >= untilMs) runs.push([]);
      runs.at(-1)?.push(part);
      untilMs = Math.max(untilMs, part.until_ms);
    }
    return runs.map((run) => ({
      stream: run[0]?.stream ?? "",
      source: run[0]?.source ?? "",
      from_ms: minOf(run.map(({ from_ms }) => from_ms)),
      until_ms: maxOf(run.map(({ until_ms }) => until_ms)),
      samples: sum(run, ({ samples }) => samples),
      series: sum([...Map.groupBy(run, ({ shard }) => shard?.index).values()], (some) =>
        maxOf(some.map(({ series }) => series)),
      ),
    }));
  });
}

/** The spans that do not overlap and have the most samples together, and of such sets the smallest. */
function largestSum<Item extends Span>(items: readonly Item[]): Item[] {
  const best = [{ untilMs: -Infinity, samples: 0, chosen: [] as Item[] }];
  const order = (a: Item, b: Item): number =>
    a.until_ms - b.until_ms || a.from_ms - b.from_ms || (a.source < b.source ? -1 : 1);
  for (const item of items.toSorted(order)) {
    const before = best.findLast(({ untilMs }) => untilMs <= item.from_ms);
    const samples = (before?.samples ?? 0) + item.samples;
    const chosen = [...(before?.chosen ?? []), item];
    const last = best.at(-1) as (typeof best)[number];
    if (samples > last.samples || (samples === last.samples && chosen.length < last.chosen.length))
      best.push({ untilMs: item.until_ms, samples, chosen });
  }
  return best.at(-1)?.chosen ?? [];
}

function sum<Item>(items: readonly Item[], amountOf: (item: Item) => number): number {
  return items.reduce((total, item) => total + amountOf(item), 0);
}
