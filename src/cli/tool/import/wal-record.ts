/** Decodes the records of Prometheus' WAL, up to those of 3.17. Start timestamps, exemplars and metadata are not imported. */

import { ByteReader } from "../../../base/byte-reader.ts";
import { CorruptionError } from "../../../base/errors.ts";
import {
  type BucketSpan,
  CUSTOM_BUCKETS_SCHEMA,
  type Histogram,
  type ResetHint,
} from "../../../model/histogram.ts";
import { STALE_BITS } from "../../../wire/histogram.ts";

export interface RecordVisitor {
  /** `labels`: their count, then each name and value with its length. */
  series(ref: number, labels: Uint8Array): void;
  /** The value is at `bytes[at]`, big-endian. As a number, a staleness marker might lose its bits. */
  float(ref: number, timeMs: number, bytes: Uint8Array, at: number): void;
  histogram(ref: number, timeMs: number, histogram: Histogram): void;
  tombstone(ref: number, minTimeMs: number, maxTimeMs: number): void;
  /** Begins a checkpoint: the time before which it has dropped samples. */
  truncation(timeMs: number): void;
}

const TYPE = {
  series: 1,
  floats: 2,
  tombstones: 3,
  exemplars: 4,
  mmapMarkers: 5,
  metadata: 6,
  histograms: 7,
  floatHistograms: 8,
  customHistograms: 9,
  customFloatHistograms: 10,
  floatsV2: 11,
  histogramsV2: 12,
  floatHistogramsV2: 13,
  minValidTime: 14,
} as const;

/** Lower markers say that a sample has no start timestamp, or that of the one before. */
const START_FOLLOWS = 2;

/** Throws a CorruptionError that names `where`. */
export function decodeRecord(
  bytes: Uint8Array,
  where: { file: string; offsetBytes: number },
  visitor: RecordVisitor,
): void {
  if (bytes.length === 0) return;
  const reader = new RecordReader(bytes, where);
  const float = (ref: number, timeMs: number): void => {
    reader.skip(8);
    visitor.float(ref, timeMs, bytes, reader.at - 8);
  };
  const histogram = (isFloat: boolean) => (ref: number, timeMs: number) =>
    visitor.histogram(ref, timeMs, reader.histogram(isFloat));
  const type = reader.byte();
  switch (type) {
    case TYPE.series:
      while (reader.left > 0) visitor.series(reader.uint64(), reader.labels());
      return;
    case TYPE.tombstones:
      while (reader.left > 0) visitor.tombstone(reader.uint64(), reader.varint(), reader.varint());
      return;
    case TYPE.floats:
      return reader.samples(float);
    case TYPE.histograms:
    case TYPE.customHistograms:
      return reader.samples(histogram(false));
    case TYPE.floatHistograms:
    case TYPE.customFloatHistograms:
      return reader.samples(histogram(true));
    case TYPE.floatsV2:
      return reader.samplesV2(float);
    case TYPE.histogramsV2:
      return reader.samplesV2(histogram(false));
    case TYPE.floatHistogramsV2:
      return reader.samplesV2(histogram(true));
    case TYPE.minValidTime:
      return visitor.truncation(reader.int64());
    case TYPE.exemplars:
    case TYPE.mmapMarkers:
    case TYPE.metadata:
      return;
    default:
      reader.fail(`the record type ${type} is unknown to this version of Muninn`);
  }
}

class RecordReader extends ByteReader {
  readonly #where: { file: string; offsetBytes: number };
  readonly #view: DataView;

  constructor(bytes: Uint8Array, where: { file: string; offsetBytes: number }) {
    super(bytes);
    this.#where = where;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  override fail(message: string): never {
    throw new CorruptionError(message, this.#where);
  }

  int64(): number {
    return (this.uint32() | 0) * 2 ** 32 + this.uint32();
  }

  labels(): Uint8Array {
    const begin = this.at;
    for (let left = 2 * this.uvarint(); left > 0; left--) this.skip(this.uvarint());
    return this.bytes.subarray(begin, this.at);
  }

  samples(readValue: (ref: number, timeMs: number) => void): void {
    if (this.left === 0) return;
    const ref = this.uint64();
    const timeMs = this.int64();
    while (this.left > 0) readValue(ref + this.varint(), timeMs + this.varint());
  }

  /** Refs are relative to the sample before, times to the first. */
  samplesV2(readValue: (ref: number, timeMs: number) => void): void {
    if (this.left === 0) return;
    let ref = this.varint();
    const firstMs = this.varint();
    this.varint();
    readValue(ref, firstMs);
    while (this.left > 0) {
      ref += this.varint();
      const timeMs = firstMs + this.varint();
      if (this.byte() >= START_FOLLOWS) this.varint();
      readValue(ref, timeMs);
    }
  }

  histogram(isFloat: boolean): Histogram {
    const resetHint = this.byte() as ResetHint;
    const schema = this.varint();
    const zeroThreshold = this.#double();
    const zeroCount = isFloat ? this.#double() : this.uvarint();
    const count = isFloat ? this.#double() : this.uvarint();
    const sum = this.#double();
    const isStale = Number.isNaN(sum) && this.#view.getBigUint64(this.at - 8) === STALE_BITS;
    const span = (): BucketSpan => ({ offset: this.varint(), length: this.uvarint() });
    const buckets = (): number[] => {
      let total = 0;
      return this.#list(() => (isFloat ? this.#double() : (total += this.varint())));
    };
    return {
      isFloat,
      resetHint,
      schema,
      zeroThreshold,
      zeroCount,
      count,
      sum,
      isStale,
      positiveSpans: this.#list(span),
      negativeSpans: this.#list(span),
      positiveBuckets: buckets(),
      negativeBuckets: buckets(),
      customValues: schema === CUSTOM_BUCKETS_SCHEMA ? this.#list(() => this.#double()) : [],
    };
  }

  #double(): number {
    this.skip(8);
    return this.#view.getFloat64(this.at - 8);
  }

  #list<Item>(read: () => Item): Item[] {
    const items: Item[] = [];
    for (let left = this.uvarint(); left > 0; left--) items.push(read());
    return items;
  }
}
