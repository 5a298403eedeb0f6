/**
 * One EncodedSeriesSet out of several: the answers of replicas (ingesters), or of an ingester and a
 * store-gateway, to the same request. Nothing is decoded, except by `reconcile`.
 *
 * Invariants of the result:
 *   - series with equal labels (or ids) in any of the sets are one series, which stands where it was first met;
 *   - its chunks are sorted by minimum time, and chunks with the same minimum time keep the order of the sets;
 *   - a chunk that repeats one of another set byte for byte (same times, same encoding) is dropped: that is what
 *     replicas mostly hold. What is left may overlap; the reader merges it sample by sample.
 *
 * With labels left out, two different series could look equal. So every set must carry all labels, or every set `seriesIds`.
 */
import { Buffer } from "node:buffer";
import { assert } from "../base/assert.ts";
import { finish, inSteps, type Work } from "../base/work.ts";
import { SERIES_ID_BYTES } from "../kernel/host/series-id.ts";
import { type EncodedSeriesSet, emptySeriesSet, sizeBytesOf } from "./encoded-series.ts";
import { mergeChunks, type SeriesMembers } from "./merge-chunks.ts";
import { type Reconcile, reconciled } from "./reconcile.ts";
import { PROBES_MAX, SymbolTable } from "./symbol-table.ts";

const STEP_ITEMS = 4096;
const STEP_BYTES = 2 ** 21;
/** The hash tables and member lists, for each series of each set. */
const MEMBER_BYTES = 64;
const LABEL_COLUMNS = [
  "seriesIds",
  "labels",
  "labelOffsets",
  "symbolOffsets",
  "symbolBytes",
] as const;
const NO_IDS = new Uint8Array(0);

/** May return one of the sets as it is; the caller gives all of them away. */
export function mergeSeriesSets(
  sets: readonly EncodedSeriesSet[],
  reconcile?: Reconcile,
): EncodedSeriesSet {
  return finish(mergeSetsInSteps(sets, reconcile));
}

export function* mergeSetsInSteps(
  sets: readonly EncodedSeriesSet[],
  reconcile?: Reconcile,
): Work<EncodedSeriesSet> {
  const filled = sets.filter((set) => set.seriesCount > 0);
  const [first] = filled;
  if (first === undefined) return emptySeriesSet();
  return filled.length === 1 ? first : yield* mergeFilled(first, filled, reconcile);
}

/** Merges the series of one set that have equal labels. */
export function* distinctSeries(set: EncodedSeriesSet): Work<EncodedSeriesSet> {
  return set.seriesCount < 2 ? set : { ...set, ...(yield* mergeFilled(set, [set])) };
}

function* mergeFilled(
  first: EncodedSeriesSet,
  filled: readonly EncodedSeriesSet[],
  reconcile?: Reconcile,
): Work<EncodedSeriesSet> {
  yield sum(filled.map((set) => sizeBytesOf(set) + MEMBER_BYTES * set.seriesCount));
  const symbols = yield* mergeSymbols(filled);
  const series = yield* mergeSeries(filled, symbols.globalOf);
  const all = yield* mergeChunks(filled, series);
  const chunks = reconcile ? yield* reconciled(all, filled, series, reconcile) : all;
  // Perfect replicas, the usual case: the first one is the answer.
  const isFirst = series.count === first.seriesCount && chunks.data === first.data;
  if (isFirst && chunks.chunkByteLengths.length === first.chunkByteLengths.length) return first;
  return {
    seriesCount: series.count,
    symbolBytes: symbols.bytes,
    symbolOffsets: symbols.offsets,
    labelOffsets: series.labelOffsets,
    labels: series.labels,
    ...chunks,
  };
}

interface MergedSymbols {
  readonly bytes: Uint8Array;
  readonly offsets: Uint32Array;
  /** Per set: the number in the merged table of each of its symbols. The same array as that of the set before: so are all labels. */
  readonly globalOf: readonly Uint32Array[];
}

function* mergeSymbols(sets: readonly EncodedSeriesSet[]): Work<MergedSymbols> {
  const table = new SymbolTable(
    sum(sets.map(({ symbolOffsets }) => symbolOffsets.length - 1)),
    sum(sets.map(({ symbolBytes }) => symbolBytes.length)),
  );
  const globalOf: Uint32Array[] = [];
  for (const [i, set] of sets.entries()) {
    const before = sets[i - 1];
    const beforeOf = globalOf[i - 1];
    const isRepeat = before !== undefined && (yield* haveSameLabels(before, set));
    globalOf.push(isRepeat && beforeOf !== undefined ? beforeOf : yield* numbersOf(set, table));
    yield;
  }
  return { ...table.finish(), globalOf };
}

function* numbersOf(
  { symbolBytes, symbolOffsets }: EncodedSeriesSet,
  table: SymbolTable,
): Work<Uint32Array> {
  const numbers = new Uint32Array(symbolOffsets.length - 1);
  yield* inSteps(numbers.length, STEP_ITEMS, (first, end) => {
    for (let symbol = first; symbol < end; symbol++) {
      const from = symbolOffsets[symbol] as number;
      numbers[symbol] = table.intern(symbolBytes, from, symbolOffsets[symbol + 1] as number);
    }
  });
  return numbers;
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

/** The same series in the same order, as blocks of neighbouring times have them while no series comes or goes. */
function* haveSameLabels(a: EncodedSeriesSet, b: EncodedSeriesSet): Work<boolean> {
  for (const column of LABEL_COLUMNS) {
    const [left, right] = [asBuffer(a[column] ?? NO_IDS), asBuffer(b[column] ?? NO_IDS)];
    if (left.length !== right.length) return false;
    for (let from = 0; from < left.length; from += STEP_BYTES) {
      if (from > 0) yield;
      const to = Math.min(left.length, from + STEP_BYTES);
      if (left.compare(right, from, to, from, to) !== 0) return false;
    }
  }
  return true;
}

interface MergedSeries extends SeriesMembers {
  readonly labelOffsets: Uint32Array;
  readonly labels: Uint32Array;
}

function* mergeSeries(
  sets: readonly EncodedSeriesSet[],
  globalOf: readonly Uint32Array[],
): Work<MergedSeries> {
  const memberCount = sets.reduce((sum, set) => sum + set.seriesCount, 0);
  const labelCount = sets.reduce((sum, set) => sum + set.labels.length, 0);
  const table = new LabelTable(memberCount, labelCount);
  const withIds = sets.filter(({ seriesIds }) => seriesIds !== undefined).length;
  assert(withIds === 0 || withIds === sets.length, "all merged sets have ids, or none");
  const ids =
    withIds === 0 ? undefined : new SymbolTable(memberCount, SERIES_ID_BYTES * memberCount);
  const mergedOf = new Uint32Array(memberCount);
  let member = 0;
  for (const [setIndex, set] of sets.entries()) {
    const mapped = globalOf[setIndex] as Uint32Array;
    if (mapped === globalOf[setIndex - 1]) {
      mergedOf.copyWithin(member, member - set.seriesCount, member);
      member += set.seriesCount;
      continue;
    }
    yield* inSteps(set.seriesCount, STEP_ITEMS, (from, to) => {
      for (let index = from; index < to; index++) {
        if (ids === undefined) {
          mergedOf[member++] = table.intern(set, index, mapped);
          continue;
        }
        const idAt = SERIES_ID_BYTES * index;
        const merged = ids.intern(set.seriesIds as Uint8Array, idAt, idAt + SERIES_ID_BYTES);
        if (merged === table.count) table.append(set, index, mapped);
        mergedOf[member++] = merged;
      }
    });
    yield;
  }
  const memberOffsets = new Uint32Array(table.count + 1);
  yield* inSteps(memberCount, 16 * STEP_ITEMS, (from, to) => {
    for (let i = from; i < to; i++) at(memberOffsets, (mergedOf[i] as number) + 1, 1);
  });
  yield* inSteps(table.count, 16 * STEP_ITEMS, (from, to) => {
    for (let i = from; i < to; i++) at(memberOffsets, i + 1, memberOffsets[i] as number);
  });
  const memberSets = new Uint32Array(memberCount);
  const memberSeries = new Uint32Array(memberCount);
  const next = memberOffsets.slice(0, table.count);
  member = 0;
  for (const [setIndex, set] of sets.entries()) {
    yield* inSteps(set.seriesCount, 4 * STEP_ITEMS, (from, to) => {
      for (let index = from; index < to; index++) {
        const merged = mergedOf[member++] as number;
        const place = next[merged] as number;
        next[merged] = place + 1;
        memberSets[place] = setIndex;
        memberSeries[place] = index;
      }
    });
    yield;
  }
  const { count, labelOffsets, labels } = table.finish();
  return { count, labelOffsets, labels, memberOffsets, memberSets, memberSeries };
}

function at(array: Uint32Array, index: number, plus: number): void {
  array[index] = (array[index] as number) + plus;
}

/** Open addressing over label pairs of merged symbol numbers; its capacity is known beforehand. */
class LabelTable {
  count = 0;
  /** Series + 1; 0: free. */
  readonly #slots: Int32Array;
  readonly #labels: Uint32Array;
  readonly #labelOffsets: Uint32Array;
  /** Where the slots near its own are taken, by labels. */
  readonly #others = new Map<string, number>();

  constructor(seriesMax: number, labelsMax: number) {
    let slots = 16;
    while (slots < seriesMax * 2) slots *= 2;
    this.#slots = new Int32Array(slots);
    this.#labels = new Uint32Array(labelsMax);
    this.#labelOffsets = new Uint32Array(seriesMax + 1);
  }

  /** The number of the merged series that has the labels of series `index` of `set`. */
  intern(set: EncodedSeriesSet, index: number, globalOf: Uint32Array): number {
    // The candidate's labels are written behind the last series and stay there only if it is new.
    const start = this.#labelOffsets[this.count] as number;
    const from = 2 * (set.labelOffsets[index] as number);
    const to = 2 * (set.labelOffsets[index + 1] as number);
    let hash = 0x811c9dc5;
    for (let i = from; i < to; i++) {
      const symbol = globalOf[set.labels[i] as number] as number;
      this.#labels[2 * start + i - from] = symbol;
      hash = Math.imul(hash ^ symbol, 0x01000193);
      hash ^= hash >>> 15;
    }
    const pairs = (to - from) / 2;
    const mask = this.#slots.length - 1;
    for (let probe = 0; probe < PROBES_MAX; probe++) {
      const slot = (hash + probe) & mask;
      const found = (this.#slots[slot] as number) - 1;
      if (found < 0) {
        this.#slots[slot] = this.count + 1;
        return this.#add(start, pairs);
      }
      if (this.#equal(found, start, pairs)) return found;
    }
    const key = this.#labels.subarray(2 * start, 2 * (start + pairs)).join();
    const found = this.#others.get(key);
    if (found !== undefined) return found;
    this.#others.set(key, this.count);
    return this.#add(start, pairs);
  }

  /** As a new series, even if another has these labels. */
  append(set: EncodedSeriesSet, index: number, globalOf: Uint32Array): void {
    const start = this.#labelOffsets[this.count] as number;
    const from = 2 * (set.labelOffsets[index] as number);
    const to = 2 * (set.labelOffsets[index + 1] as number);
    for (let i = from; i < to; i++) {
      this.#labels[2 * start + i - from] = globalOf[set.labels[i] as number] as number;
    }
    this.#add(start, (to - from) / 2);
  }

  #add(start: number, pairs: number): number {
    this.#labelOffsets[this.count + 1] = start + pairs;
    return this.count++;
  }

  finish(): { count: number; labelOffsets: Uint32Array; labels: Uint32Array } {
    const pairs = this.#labelOffsets[this.count] as number;
    return {
      count: this.count,
      labelOffsets: this.#labelOffsets.subarray(0, this.count + 1),
      labels: this.#labels.subarray(0, 2 * pairs),
    };
  }

  #equal(series: number, start: number, pairs: number): boolean {
    const other = this.#labelOffsets[series] as number;
    if ((this.#labelOffsets[series + 1] as number) - other !== pairs) return false;
    for (let i = 0; i < 2 * pairs; i++) {
      if (this.#labels[2 * other + i] !== this.#labels[2 * start + i]) return false;
    }
    return true;
  }
}

function asBuffer(bytes: Uint8Array | Uint32Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
