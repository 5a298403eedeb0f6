/**
 * Finds what is lost where two series of the source get the same labels, as `up` and `up{city="oslo"}` do from the external label
 * `city="oslo"`. A series has one sample at a time.
 */
import { ByteWriter } from "../../../base/byte-writer.ts";
import { overlaps, type TimeRange } from "../../../base/time-range.ts";
import type { EncodedChunk } from "../../../kernel/host/chunk-kernel.ts";
import { formatLabels, METRIC_NAME } from "../../../model/labels.ts";
import type { EncodedSeriesSet } from "../../../storage/encoded-series.ts";
import { mix32 } from "../../../tsdb/block/hash.ts";
import {
  histogramAt,
  rankAt,
  type SampleCodec,
  type Samples,
} from "../../../tsdb/block/sample-codec.ts";
import { SectionReader } from "../../../tsdb/block/section-reader.ts";
import { chunksOf } from "../../../tsdb/block/series-chunks.ts";
import { decodeHistogram } from "../../../wire/histogram.ts";
import type { ExternalLabels } from "./external-labels.ts";
import { queryableLabels } from "./probes.ts";
import { type Scratch, Spill } from "./spill.ts";

const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };
const FILE = "the import's temporary file";
/** One group of the notes is in memory at a time. */
const GROUPS = 256;

export interface Finding {
  count: number;
  /** Names the first. */
  example?: string;
}

/** Adds the samples of `set` that a merge of each series' chunks replaces by another value. */
export function countConflicts(set: EncodedSeriesSet, codec: SampleCodec, found: Finding): void {
  for (let series = 0; series < set.seriesCount; series++) {
    found.count += conflictsIn(chunksOf(set, series, ALL_TIME), codec);
    if (found.count > 0) found.example ??= formatLabels(queryableLabels(set, series) ?? []);
  }
}

/** The same for the chunks of one series, sorted by their start. Stale markers do not count. */
export function conflictsIn(chunks: readonly EncodedChunk[], codec: SampleCodec): number {
  if (chunks.every(({ minTimeMs }, i) => minTimeMs > (chunks[i - 1]?.maxTimeMs ?? -1))) return 0;
  const merged = codec.decode(chunks);
  // Decoding overwrites the columns.
  const kept = { ...merged, times: merged.times.slice(), values: merged.values.slice() };
  let [count, first] = [0, 0];
  for (const chunk of chunks) {
    const own = codec.decode([chunk]);
    while ((kept.times[first] as number) < chunk.minTimeMs) first++;
    for (let i = 0, at = first; i < own.times.length; i++) {
      while ((kept.times[at] as number) < (own.times[i] as number)) at++;
      const [value, other] = [own.values[i], kept.values[at]];
      const isEqual = value === other || Object.is(value, other);
      if (!(isEqual && bucketsAt(own, i) === bucketsAt(kept, at)) && rankAt(own, i) > 0) count++;
    }
  }
  return count;
}

/** Undefined for a float. Chunks of equal histograms may differ in hints and empty buckets. */
function bucketsAt(samples: Samples, index: number): string | undefined {
  const message = histogramAt(samples, index);
  if (message === undefined) return undefined;
  const { count, positiveBuckets, negativeBuckets } = decodeHistogram(message).histogram;
  return `${count} ${[positiveBuckets, negativeBuckets].flat().filter(Boolean).join()}`;
}

interface Note extends TimeRange {
  readonly part: number;
}

/**
 * Series that go into different blocks are never in memory together, so their values cannot be compared. This notes the hash and
 * times of each on disk, and finds those that overlap.
 */
export class SplitSeries {
  readonly #spill: Spill;
  readonly #entry = new ByteWriter();
  /** The hashes of the external labels, which leave a series' hash as it is. */
  readonly #external: (readonly [number, number])[];
  #high = 0;
  #low = 0;
  #parts = 0;

  constructor(external: ExternalLabels, scratch: Scratch) {
    this.#spill = new Spill(scratch);
    this.#external = [...external].map((texts) => {
      const label = new ByteWriter();
      for (const text of texts) {
        label.uvarint(Buffer.byteLength(text));
        label.append(Buffer.from(text));
      }
      this.#hash(label.written, 0, label.length);
      return [this.#high, this.#low];
    });
  }

  /** `labels`: as a day splitter takes them. */
  add(labels: Uint8Array, { minTimeMs, maxTimeMs }: TimeRange): void {
    const reader = new SectionReader(labels, FILE, 0);
    let [high, low, nameAt, nameEnd] = [0, 0, 0, 0];
    for (let left = reader.uvarint(); left > 0; left--) {
      const begin = reader.at;
      const length = reader.uvarint();
      const isName = length === METRIC_NAME.length && startsWith(labels, reader.at, METRIC_NAME);
      reader.skip(length);
      const valueLength = reader.uvarint();
      if (isName) [nameAt, nameEnd] = [reader.at, reader.at + valueLength];
      reader.skip(valueLength);
      this.#hash(labels, begin, reader.at);
      if (this.#external.some((hash) => hash[0] === this.#high && hash[1] === this.#low)) continue;
      high = (high + this.#high) >>> 0;
      low = (low + this.#low) >>> 0;
    }
    const entry = this.#entry;
    entry.length = 0;
    entry.uvarint(high * 2 ** 21 + (low >>> 11));
    entry.uvarint(this.#parts);
    entry.uvarint(minTimeMs);
    entry.uvarint(maxTimeMs - minTimeMs);
    entry.uvarint(nameEnd - nameAt);
    entry.appendPart(labels, nameAt, nameEnd);
    this.#spill.append(low % GROUPS, entry);
  }

  /** The series that follow go into other blocks. */
  async endPart(): Promise<void> {
    this.#parts++;
    if (this.#spill.needsFlush) await this.#spill.flush();
  }

  async overlapping(): Promise<Finding> {
    const found: Finding = { count: 0 };
    for (const key of this.#parts > 1 ? this.#spill.keys : []) {
      const reader = new SectionReader(await this.#spill.read(key), FILE, 0);
      const notes = new Map<number, Note[]>();
      while (reader.left > 0) {
        const earlier = notes.getOrInsert(reader.uvarint(), []);
        const [part, minTimeMs] = [reader.uvarint(), reader.uvarint()];
        const note = { part, minTimeMs, maxTimeMs: minTimeMs + reader.uvarint() };
        const name = reader.take(reader.uvarint());
        if (earlier.some((other) => other.part !== part && overlaps(other, note))) {
          found.count++;
          found.example ??= Buffer.from(name).toString();
        }
        earlier.push(note);
      }
    }
    return found;
  }

  async close(): Promise<void> {
    await this.#spill.clear();
  }

  #hash(bytes: Uint8Array, begin: number, end: number): void {
    let high = 0x811c9dc5 | 0;
    let low = 0;
    for (let at = begin; at < end; at++) {
      high = Math.imul(high ^ (bytes[at] as number), 0x01000193);
      low = Math.imul(low + (bytes[at] as number), 0x9e3779b1) ^ (low >>> 15);
    }
    this.#high = mix32(high);
    this.#low = mix32(low);
  }
}

function startsWith(bytes: Uint8Array, at: number, text: string): boolean {
  for (let i = 0; i < text.length; i++) if (bytes[at + i] !== text.charCodeAt(i)) return false;
  return true;
}
