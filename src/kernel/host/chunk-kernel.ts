import { assert } from "../../base/assert.ts";
import { OpError } from "../../base/errors.ts";
import * as Chunks from "../layout/chunks.ts";
import { instantiateKernel } from "./module.ts";

/** As Prometheus cuts the chunks of a block. */
const CHUNK_SAMPLES = 120;

/** A chunk of a series, where it lies. Samples outside of the times do not count. */
export interface EncodedChunk {
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  readonly encoding: number;
  readonly data: Uint8Array;
  readonly offset: number;
  readonly length: number;
}

/** An XOR or packed chunk. `bytes` are a view of kernel memory, good until the next call. */
export interface NewChunk {
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  readonly bytes: Uint8Array;
}

export interface Columns {
  readonly times: Float64Array;
  readonly values: Float64Array;
}

/** Decodes chunks of one series into columns, and encodes columns as XOR or packed chunks: for what writes blocks. */
export class ChunkKernel {
  readonly #exports = instantiateKernel<ChunkExports>();
  readonly #conflicts = this.#exports.newBuffer();
  /** A second instance, so that packing leaves the decoded columns alone. */
  #packer: ChunkKernel | undefined;

  /**
   * Samples of chunks that are sorted by their first times; of two with the same time, that of the earlier chunk unless it is 0.
   * Staleness markers are kept. The columns are views that may be written to, good until the next `decode`. Throws OpError "corruption".
   */
  decode(chunks: readonly EncodedChunk[]): Columns {
    return this.#columns(this.#decode(chunks, false));
  }

  /** As `decode`, with a hash in place of each histogram. Equal samples have equal bits. Checks packed chunks' summaries too. */
  fingerprints(chunks: readonly EncodedChunk[]): Columns {
    return this.#columns(this.#decode(chunks, true));
  }

  /** Where the chunks have different samples that are neither zeros nor stale markers. Times may repeat. */
  conflictingTimes(chunks: readonly EncodedChunk[]): number[] {
    this.#decode(chunks, true);
    const count = this.#exports.bufferLength(this.#conflicts) / 8;
    if (count === 0) return [];
    const at = this.#exports.bufferAddress(this.#conflicts);
    return Array.from(new Float64Array(this.#exports.memory.buffer, at, count));
  }

  #decode(chunks: readonly EncodedChunk[], compares: boolean): number {
    const inputBytes = chunks.reduce((sum, { length }) => sum + length, 0);
    const inputAt = this.#exports.inputArea(inputBytes);
    const tableAt = this.#exports.tableArea(chunks.length);
    const { buffer } = this.#exports.memory;
    const input = new Uint8Array(buffer, inputAt, inputBytes);
    const table = new DataView(buffer, tableAt, Chunks.TABLE_ENTRY_BYTES * chunks.length);
    let at = 0;
    chunks.forEach(({ encoding, data, offset, length, minTimeMs, maxTimeMs }, i) => {
      input.set(data.subarray(offset, offset + length), at);
      const entry = Chunks.TABLE_ENTRY_BYTES * i;
      table.setUint32(entry, at, true);
      table.setUint32(entry + Chunks.TABLE_LENGTH, length, true);
      table.setUint32(entry + Chunks.TABLE_ENCODING, encoding, true);
      table.setFloat64(entry + Chunks.TABLE_MIN_TIME, minTimeMs, true);
      table.setFloat64(entry + Chunks.TABLE_MAX_TIME, maxTimeMs, true);
      at += length;
    });
    const count = compares
      ? this.#exports.compareSeries(inputAt, inputBytes, chunks.length, this.#conflicts)
      : this.#exports.decodeSeries(inputAt, inputBytes, chunks.length, 1);
    if (count < 0) {
      const why = DECODE_ERRORS[count] ?? `error ${count}`;
      throw new OpError("corruption", `malformed chunk: ${why}`);
    }
    return count;
  }

  /**
   * As `decode`, of an XOR chunk in which times may repeat: the counters of downsampled data give their last one twice.
   */
  decodePoints(data: Uint8Array, encoding = Chunks.ENCODING_XOR): Columns {
    this.#exports.allowRepeatedTimes(1);
    try {
      const all = { minTimeMs: -Infinity, maxTimeMs: Infinity };
      return this.decode([{ ...all, encoding, data, offset: 0, length: data.length }]);
    } finally {
      this.#exports.allowRepeatedTimes(0);
    }
  }

  /** The first `count` samples of the columns of the last `decode`, in chunks of at most `samplesMax` (255). */
  encode(count: number, samplesMax = CHUNK_SAMPLES): NewChunk[] {
    assert(count <= this.#exports.columnCount(), "only what is in the columns can be encoded");
    this.#exports.setColumnCount(count);
    return this.#encoded(this.#exports.encodeColumns(samplesMax));
  }

  #encoded(chunkCount: number): NewChunk[] {
    const { buffer } = this.#exports.memory;
    const table = new DataView(buffer, this.#exports.bufferAddress(this.#exports.encodedTable()));
    const encodedAt = this.#exports.bufferAddress(this.#exports.encodedBuffer());
    return Array.from({ length: chunkCount }, (_, i) => ({
      minTimeMs: table.getFloat64(Chunks.OUT_BYTES * i, true),
      maxTimeMs: table.getFloat64(Chunks.OUT_BYTES * i + Chunks.OUT_SECOND, true),
      bytes: new Uint8Array(
        buffer,
        encodedAt + table.getUint32(Chunks.OUT_BYTES * i + Chunks.OUT_POSITION, true),
        table.getUint32(Chunks.OUT_BYTES * i + Chunks.OUT_LAST, true),
      ),
    }));
  }

  /** Samples made elsewhere, times ascending, as XOR chunks. */
  encodeSamples(columns: Columns, samplesMax = CHUNK_SAMPLES): NewChunk[] {
    const count = columns.times.length;
    this.#load(columns);
    return this.encode(count, samplesMax);
  }

  /** Samples, stale markers included, as packed chunks: one, unless they are over 65,535 or span over 24 days. Good until the next `pack`. */
  pack(columns: Columns): NewChunk[] {
    const packer = this.#packer ?? new ChunkKernel();
    this.#packer = packer;
    packer.#load(columns);
    const chunkCount = packer.#exports.packColumns();
    assert(chunkCount >= 0, "the times to pack are ascending integers");
    return packer.#encoded(chunkCount);
  }

  #load({ times, values }: Columns): void {
    this.#exports.reserveColumns(times.length);
    this.#exports.setColumnCount(times.length);
    const columns = this.#columns(times.length);
    columns.times.set(times);
    columns.values.set(values);
  }

  #columns(count: number): Columns {
    const { buffer } = this.#exports.memory;
    return {
      times: new Float64Array(buffer, this.#exports.columnTimes(), count),
      values: new Float64Array(buffer, this.#exports.columnValues(), count),
    };
  }
}

const DECODE_ERRORS: Readonly<Record<number, string>> = {
  [Chunks.ERROR_TRUNCATED]: "it ends early",
  [Chunks.ERROR_ORDER]: "its timestamps do not increase",
  [Chunks.ERROR_ENCODING]: "chunks of its encoding cannot be merged",
  [Chunks.ERROR_BITS]: "a value has more than 64 bits",
  [Chunks.ERROR_PACKED]: "its header or a page is invalid",
};

interface ChunkExports {
  inputArea(size: number): number;
  tableArea(chunkCount: number): number;
  decodeSeries(inputAt: number, inputLength: number, chunkCount: number, keepStale: number): number;
  compareSeries(inputAt: number, inputLength: number, chunkCount: number, buffer: number): number;
  allowRepeatedTimes(allowed: number): void;
  columnCount(): number;
  setColumnCount(count: number): void;
  reserveColumns(count: number): void;
  columnTimes(): number;
  columnValues(): number;
  encodeColumns(samplesMax: number): number;
  packColumns(): number;
  encodedTable(): number;
  encodedBuffer(): number;
  newBuffer(): number;
  bufferLength(buffer: number): number;
  bufferAddress(buffer: number): number;
}
