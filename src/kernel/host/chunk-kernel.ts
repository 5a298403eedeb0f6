import { assert } from "../../base/assert.ts";
import { OpError } from "../../base/errors.ts";
import { instantiateKernel } from "./module.ts";

/** As Prometheus cuts the chunks of a block. */
const CHUNK_SAMPLES = 120;
const TABLE_ENTRY_BYTES = 32;

/** A chunk of a series, where it lies. Samples outside of the times do not count. */
export interface EncodedChunk {
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  readonly encoding: number;
  readonly data: Uint8Array;
  readonly offset: number;
  readonly length: number;
}

/** An XOR chunk. `bytes` are a view of kernel memory, good until the next call. */
export interface NewChunk {
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  readonly bytes: Uint8Array;
}

export interface Columns {
  readonly times: Float64Array;
  readonly values: Float64Array;
}

/** Decodes chunks of one series into columns, and encodes columns as XOR chunks: for what writes blocks. */
export class ChunkKernel {
  readonly #exports = instantiateKernel<ChunkExports>();

  /**
   * Samples of chunks that are sorted by their first times; of two with the same time, that of the earlier chunk unless it is 0.
   * Staleness markers are kept. The columns are views that may be written to, good until the next `decode`. Throws OpError "corruption".
   */
  decode(chunks: readonly EncodedChunk[]): Columns {
    const inputBytes = chunks.reduce((sum, { length }) => sum + length, 0);
    const inputAt = this.#exports.inputArea(inputBytes);
    const tableAt = this.#exports.tableArea(chunks.length);
    const { buffer } = this.#exports.memory;
    const input = new Uint8Array(buffer, inputAt, inputBytes);
    // The table of chunks as src/kernel/assembly/chunk/columns.ts has it.
    const table = new DataView(buffer, tableAt, TABLE_ENTRY_BYTES * chunks.length);
    let at = 0;
    chunks.forEach(({ encoding, data, offset, length, minTimeMs, maxTimeMs }, i) => {
      input.set(data.subarray(offset, offset + length), at);
      const entry = TABLE_ENTRY_BYTES * i;
      table.setUint32(entry, at, true);
      table.setUint32(entry + 4, length, true);
      table.setUint32(entry + 8, encoding, true);
      table.setFloat64(entry + 16, minTimeMs, true);
      table.setFloat64(entry + 24, maxTimeMs, true);
      at += length;
    });
    const count = this.#exports.decodeSeries(inputAt, inputBytes, chunks.length, 1);
    if (count < 0) {
      const why = DECODE_ERRORS[count] ?? `error ${count}`;
      throw new OpError("corruption", `malformed chunk: ${why}`);
    }
    return this.#columns(count);
  }

  /**
   * As `decode`, of an XOR chunk in which times may repeat: the counters of downsampled data give their last one twice.
   */
  decodePoints(data: Uint8Array, encoding = 1): Columns {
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
    const chunkCount = this.#exports.encodeColumns(samplesMax);
    const { buffer } = this.#exports.memory;
    const table = new DataView(buffer, this.#exports.bufferAddress(this.#exports.encodedTable()));
    const encodedAt = this.#exports.bufferAddress(this.#exports.encodedBuffer());
    return Array.from({ length: chunkCount }, (_, i) => ({
      minTimeMs: table.getFloat64(24 * i, true),
      maxTimeMs: table.getFloat64(24 * i + 8, true),
      bytes: new Uint8Array(
        buffer,
        encodedAt + table.getUint32(24 * i + 16, true),
        table.getUint32(24 * i + 20, true),
      ),
    }));
  }

  /** Samples made elsewhere, times ascending, as XOR chunks. */
  encodeSamples({ times, values }: Columns, samplesMax = CHUNK_SAMPLES): NewChunk[] {
    this.#exports.reserveColumns(times.length);
    this.#exports.setColumnCount(times.length);
    const columns = this.#columns(times.length);
    columns.times.set(times);
    columns.values.set(values);
    return this.encode(times.length, samplesMax);
  }

  #columns(count: number): Columns {
    const { buffer } = this.#exports.memory;
    return {
      times: new Float64Array(buffer, this.#exports.columnTimes(), count),
      values: new Float64Array(buffer, this.#exports.columnValues(), count),
    };
  }
}

/** Error codes of src/kernel/assembly/chunk/columns.ts. */
const DECODE_ERRORS: Readonly<Record<number, string>> = {
  [-1]: "it ends early",
  [-2]: "its timestamps do not increase",
  [-3]: "chunks of its encoding cannot be merged",
  [-4]: "a value has more than 64 bits",
};

interface ChunkExports {
  inputArea(size: number): number;
  tableArea(chunkCount: number): number;
  decodeSeries(inputAt: number, inputLength: number, chunkCount: number, keepStale: number): number;
  allowRepeatedTimes(allowed: number): void;
  columnCount(): number;
  setColumnCount(count: number): void;
  reserveColumns(count: number): void;
  columnTimes(): number;
  columnValues(): number;
  encodeColumns(samplesMax: number): number;
  encodedTable(): number;
  encodedBuffer(): number;
  bufferAddress(buffer: number): number;
}
