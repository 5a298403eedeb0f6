/**
 * Samples of a block that were deleted and are still in it: https://github.com/prometheus/prometheus/blob/main/tsdb/docs/format/tombstones.md
 */

import { ByteWriter } from "../../base/byte-writer.ts";
import type { TimeRange } from "../../base/time-range.ts";
import { TOMBSTONES_MAGIC, TOMBSTONES_VERSION } from "./block-files.ts";
import { MAP_ENTRIES_MAX } from "./block-limits.ts";
import { SectionReader, writeChecksum } from "./section-reader.ts";

/** By series ref; the ranges of a series ascend and neither overlap nor touch. */
export interface Tombstones extends Iterable<[number, readonly TimeRange[]]> {
  /** The number of series. */
  readonly size: number;
  has(ref: number): boolean;
  get(ref: number): readonly TimeRange[] | undefined;
}

export interface SelectedRange {
  readonly refs: Uint32Array;
  readonly range: TimeRange;
}

/** A ref, and the first and last time of a range. */
const ROW_LENGTH = 3;

/** The tombstones of a file. They last as long as their block is open, and a Map would take several times the memory. */
export class StoredTombstones implements Tombstones {
  readonly size: number;
  /** By ascending ref. */
  readonly #rows: Float64Array;

  constructor(rows: Float64Array) {
    this.#rows = sortedRows(rows);
    let size = 0;
    for (let at = 0; at < rows.length; at += ROW_LENGTH)
      if (at === 0 || this.#rows[at] !== this.#rows[at - ROW_LENGTH]) size++;
    this.size = size;
  }

  /** Each series of `refs` loses its `range`. */
  static of(selected: readonly SelectedRange[]): StoredTombstones {
    const count = selected.reduce((sum, { refs }) => sum + refs.length, 0);
    const rows = new Float64Array(ROW_LENGTH * count);
    let at = 0;
    for (const { refs, range } of selected) {
      for (const ref of refs) {
        rows[at++] = ref;
        rows[at++] = range.minTimeMs;
        rows[at++] = range.maxTimeMs;
      }
    }
    return new StoredTombstones(rows);
  }

  /** The union. */
  with(other: StoredTombstones | undefined): StoredTombstones {
    if (other === undefined) return this;
    const rows = new Float64Array(this.#rows.length + other.#rows.length);
    rows.set(this.#rows);
    rows.set(other.#rows, this.#rows.length);
    return new StoredTombstones(rows);
  }

  /** Ranges that overlap count separately. */
  get rangeCount(): number {
    return this.#rows.length / ROW_LENGTH;
  }

  get memoryBytes(): number {
    return this.#rows.byteLength;
  }

  has(ref: number): boolean {
    return this.#rows[this.#search(ref)] === ref;
  }

  get(ref: number): readonly TimeRange[] | undefined {
    const at = this.#search(ref);
    return this.#rows[at] === ref ? this.#rangesFrom(at) : undefined;
  }

  *[Symbol.iterator](): Generator<[number, readonly TimeRange[]]> {
    const rows = this.#rows;
    for (let at = 0; at < rows.length; at += ROW_LENGTH)
      if (at === 0 || rows[at] !== rows[at - ROW_LENGTH])
        yield [rows[at] as number, this.#rangesFrom(at)];
  }

  /** Where the first row begins whose ref is not below `ref`. */
  #search(ref: number): number {
    let [low, high] = [0, this.#rows.length / ROW_LENGTH];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#rows[middle * ROW_LENGTH] as number) < ref) low = middle + 1;
      else high = middle;
    }
    return low * ROW_LENGTH;
  }

  #rangesFrom(first: number): TimeRange[] {
    const rows = this.#rows;
    const ranges: TimeRange[] = [];
    for (let at = first; rows[at] === rows[first]; at += ROW_LENGTH)
      ranges.push({ minTimeMs: rows[at + 1] as number, maxTimeMs: rows[at + 2] as number });
    return ranges.length > 1 ? joinedRanges(ranges) : ranges;
  }
}

/** Prometheus writes the series in any order. */
function sortedRows(rows: Float64Array): Float64Array {
  const order = new Uint32Array(rows.length / ROW_LENGTH).map((_, row) => row * ROW_LENGTH);
  const compare = (a: number, b: number): number => (rows[a] as number) - (rows[b] as number);
  if (order.every((at) => at === 0 || compare(at - ROW_LENGTH, at) <= 0)) return rows;
  order.sort(compare);
  return rows.map(
    (_, at) => rows[(order[Math.floor(at / ROW_LENGTH)] as number) + (at % ROW_LENGTH)] as number,
  );
}

/** Joins ranges in any order. */
export function joinedRanges(ranges: readonly TimeRange[]): TimeRange[] {
  const joined: { minTimeMs: number; maxTimeMs: number }[] = [];
  for (const { minTimeMs, maxTimeMs } of ranges.toSorted((a, b) => a.minTimeMs - b.minTimeMs)) {
    const last = joined.at(-1);
    if (last !== undefined && minTimeMs <= last.maxTimeMs + 1) {
      last.maxTimeMs = Math.max(last.maxTimeMs, maxTimeMs);
    } else {
      joined.push({ minTimeMs, maxTimeMs });
    }
  }
  return joined;
}

/** What of the times from `minTimeMs` to `maxTimeMs` is in none of the ranges. */
export function remainingRanges(
  { minTimeMs, maxTimeMs }: TimeRange,
  deleted: readonly TimeRange[],
): TimeRange[] {
  const remaining: TimeRange[] = [];
  let fromMs = minTimeMs;
  for (const range of deleted) {
    if (range.maxTimeMs < fromMs) continue;
    if (range.minTimeMs > maxTimeMs) break;
    if (range.minTimeMs > fromMs) {
      remaining.push({ minTimeMs: fromMs, maxTimeMs: range.minTimeMs - 1 });
    }
    fromMs = range.maxTimeMs + 1;
  }
  if (fromMs <= maxTimeMs) remaining.push({ minTimeMs: fromMs, maxTimeMs });
  return remaining;
}

/** Throws a CorruptionError that names `file`. */
export function parseTombstones(
  bytes: Uint8Array,
  file: string,
  rangesMax: number = MAP_ENTRIES_MAX,
): StoredTombstones {
  const reader = new SectionReader(bytes, file, 0);
  if (reader.uint32() !== TOMBSTONES_MAGIC) reader.fail("not a tombstones file", 0);
  const version = reader.byte();
  if (version !== TOMBSTONES_VERSION) {
    reader.fail(`tombstones version ${version} is not supported, only ${TOMBSTONES_VERSION} is`, 4);
  }
  const begin = reader.at;
  // Each range has three varints, whose last bytes are below 128.
  let ends = 0;
  for (let at = begin; at < bytes.length - 4; at++) if ((bytes[at] as number) < 128) ends++;
  if (ends > 3 * rangesMax) {
    const cure =
      rangesMax < MAP_ENTRIES_MAX
        ? "apply them with muninn tool block rewrite"
        : "run Prometheus' clean_tombstones on the block";
    reader.fail(`tombstones for over ${rangesMax} ranges are not supported: ${cure}`);
  }
  const rows = new Float64Array(ROW_LENGTH * Math.ceil(ends / ROW_LENGTH));
  for (let at = 0; reader.left > 4; at += ROW_LENGTH) {
    rows[at] = reader.uvarint();
    rows[at + 1] = reader.varint();
    rows[at + 2] = reader.varint();
  }
  reader.checksum(begin, "the tombstones");
  return new StoredTombstones(rows);
}

export function formatTombstones(tombstones: Iterable<[number, readonly TimeRange[]]>): Uint8Array {
  const writer = new ByteWriter();
  writer.uint32(TOMBSTONES_MAGIC);
  writer.byte(TOMBSTONES_VERSION);
  const begin = writer.length;
  for (const [ref, ranges] of tombstones) {
    for (const { minTimeMs, maxTimeMs } of ranges) {
      writer.uvarint(ref);
      writer.varint(minTimeMs);
      writer.varint(maxTimeMs);
    }
  }
  writeChecksum(writer, begin);
  return writer.written.slice();
}
