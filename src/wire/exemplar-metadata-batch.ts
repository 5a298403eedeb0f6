/** Batches of exemplars and of metadata, in RPC and on disk (docs/internals/formats/exemplars-metadata.md). */
import { ByteReader } from "../base/byte-reader.ts";
import { ByteWriter } from "../base/byte-writer.ts";
import { OpError } from "../base/errors.ts";
import type { Exemplar, MetricMetadata, PackedLabels } from "../model/exemplars-metadata.ts";

/** The WAL record type, and the first byte of a push between members. */
export const BATCH_TYPE = { exemplars: 16, metadata: 17 } as const;

const FLOAT = new DataView(new ArrayBuffer(8));
const FLOAT_BYTES = new Uint8Array(FLOAT.buffer);

export class BatchWriter extends ByteWriter {
  #series: PackedLabels = "";

  exemplar({ series, timestampMs, value, labels }: Exemplar): void {
    this.#packed(series === this.#series ? "" : series);
    this.#series = series;
    this.varint(timestampMs);
    FLOAT.setFloat64(0, value, true);
    this.append(FLOAT_BYTES);
    this.#packed(labels);
  }

  metadata({ metricFamily, type, help, unit }: MetricMetadata): void {
    for (const text of [metricFamily, type, help, unit]) {
      const bytes = Buffer.from(text);
      this.uvarint(bytes.length);
      this.append(bytes);
    }
  }

  #packed(labels: PackedLabels): void {
    this.uvarint(labels.length);
    const begin = this.length;
    this.zeros(labels.length);
    const { buffer } = this;
    for (let i = 0; i < labels.length; i++) buffer[begin + i] = labels.charCodeAt(i);
  }
}

/** Throws OpError "malformed-batch". The items share no memory with the bytes. */
export class BatchReader extends ByteReader {
  readonly #buffer: Buffer;

  constructor(bytes: Uint8Array) {
    super(bytes);
    this.#buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  fail(message: string, at = this.at): never {
    const text = `malformed batch of exemplars or metadata at byte ${at}: ${message}`;
    throw new OpError("malformed-batch", text);
  }

  /** Up to the end of the bytes. */
  *exemplars(): Generator<Exemplar, void> {
    let series: PackedLabels = "";
    while (this.left > 0) {
      series = this.#packed() || series;
      if (series === "") this.fail("the first exemplar has no series");
      const timestampMs = this.varint();
      if (!Number.isSafeInteger(timestampMs)) this.fail("a timestamp is out of range");
      const value = this.#buffer.readDoubleLE(this.#skip(8));
      yield { series, timestampMs, value, labels: this.#packed() };
    }
  }

  /** Up to the end of the bytes. */
  *metadata(): Generator<MetricMetadata, void> {
    while (this.left > 0) {
      yield {
        metricFamily: this.#text(),
        type: this.#text(),
        help: this.#text(),
        unit: this.#text(),
      };
    }
  }

  #text(): string {
    return this.#buffer.toString("utf8", this.#skip(this.uvarint()), this.at);
  }

  #packed(): PackedLabels {
    const begin = this.#skip(this.uvarint());
    const end = this.at;
    this.at = begin;
    while (this.at < end) {
      this.#skip(this.uvarint());
      this.#skip(this.uvarint());
    }
    if (this.at !== end) this.fail("a label is longer than its label set", begin);
    return this.#buffer.toString("latin1", begin, end);
  }

  /** Returns where the bytes begin. */
  #skip(count: number): number {
    if (count > this.left) this.fail(`expected ${count} bytes, only ${this.left} are left`);
    this.at += count;
    return this.at - count;
  }
}
