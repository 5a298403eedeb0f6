/**
 * Parts of all series, by the hash of their labels: blocks of big tenants are split so, and heavy queries are. It is one hash for both, so
 * that a query for one shard leaves out blocks of others.
 */
import { fillInSteps, inSteps, type Work } from "../base/work.ts";
import { Xxhash } from "../kernel/host/xxhash.ts";
import type { EncodedSeriesSet } from "./encoded-series.ts";

export interface SeriesShard {
  /** From 0 on. */
  readonly index: number;
  readonly count: number;
}

/** Of a query: its `count` is a power of two. Heads keep a byte of the hash of each series. */
export const QUERY_SHARDS_MAX = 256;

const SEPARATOR = 0xff;

/** One a thread. */
let hash: Xxhash | undefined;

type LabelColumns = Pick<
  EncodedSeriesSet,
  "symbolBytes" | "symbolOffsets" | "labelOffsets" | "labels"
>;

/**
 * Which shard of so many a series is in: xxHash64 of name, 0xff, value, 0xff … modulo their number. It has to be Prometheus' stable hash, since
 * Mimir's queriers skip blocks by it.
 */
export function shardOfSeries(
  { labels, labelOffsets, symbolBytes, symbolOffsets }: LabelColumns,
  series: number,
  count: number,
): number {
  hash ??= new Xxhash();
  const end = 2 * (labelOffsets[series + 1] as number);
  for (let i = 2 * (labelOffsets[series] as number); i < end; i++) {
    const symbol = labels[i] as number;
    hash.bytes(symbolBytes, symbolOffsets[symbol] as number, symbolOffsets[symbol + 1] as number);
    hash.byte(SEPARATOR);
  }
  return hash.takeModulo(count);
}

/** Whether a series can be in both: their numbers tell as much as they have in common. */
export function haveCommonSeries(one: SeriesShard, other: SeriesShard): boolean {
  return (one.index - other.index) % commonDivisor(one.count, other.count) === 0;
}

function commonDivisor(a: number, b: number): number {
  return b === 0 ? a : commonDivisor(b, a % b);
}

/** For sources that cannot choose by shard themselves. The set must have all labels; its bytes stay as they are. */
export function* onlyShard(
  set: EncodedSeriesSet,
  shard: SeriesShard | undefined,
): Work<EncodedSeriesSet> {
  if (shard === undefined || shard.count === 1) return set;
  const series = new Uint32Array(set.seriesCount);
  let count = 0;
  yield* inSteps(set.seriesCount, STEP_SERIES, (from, to) => {
    for (let i = from; i < to; i++)
      if (shardOfSeries(set, i, shard.count) === shard.index) series[count++] = i;
  });
  return yield* withSeries(set, series.subarray(0, count));
}

const STEP_SERIES = 512;

/** These series of the set, in this order. Its bytes stay as they are. */
export function* withSeries(set: EncodedSeriesSet, series: Uint32Array): Work<EncodedSeriesSet> {
  const labels = yield* rowsOf(set.labelOffsets, series);
  const chunks = yield* rowsOf(set.chunkOffsets, series);
  const { length } = chunks.rows;
  const of = (column: ArrayLike<number>) => (i: number) =>
    column[chunks.rows[i] as number] as number;
  return {
    ...set,
    seriesCount: series.length,
    labelOffsets: labels.offsets,
    labels: yield* fillInSteps(new Uint32Array(2 * labels.rows.length), (i) => {
      return set.labels[2 * (labels.rows[i >> 1] as number) + (i & 1)] as number;
    }),
    chunkOffsets: chunks.offsets,
    chunkMinTimesMs: yield* fillInSteps(new Float64Array(length), of(set.chunkMinTimesMs)),
    chunkMaxTimesMs: yield* fillInSteps(new Float64Array(length), of(set.chunkMaxTimesMs)),
    chunkEncodings: yield* fillInSteps(new Uint8Array(length), of(set.chunkEncodings)),
    chunkByteOffsets: yield* fillInSteps(new Uint32Array(length), of(set.chunkByteOffsets)),
    chunkByteLengths: yield* fillInSteps(new Uint32Array(length), of(set.chunkByteLengths)),
  };
}

/** What the chosen series have of a column in which series i has the rows offsets[i] … offsets[i + 1]. */
function* rowsOf(
  offsets: Uint32Array,
  series: Uint32Array,
): Work<{ readonly offsets: Uint32Array; readonly rows: Uint32Array }> {
  let length = 0;
  for (const place of series) length += (offsets[place + 1] as number) - (offsets[place] as number);
  const rows = new Uint32Array(length);
  let count = 0;
  const kept = new Uint32Array(series.length + 1);
  yield* inSteps(series.length, STEP_SERIES, (from, to) => {
    for (let i = from; i < to; i++) {
      const place = series[i] as number;
      for (let row = offsets[place] as number; row < (offsets[place + 1] as number); row++) {
        rows[count++] = row;
      }
      kept[i + 1] = count;
    }
  });
  return { offsets: kept, rows };
}
