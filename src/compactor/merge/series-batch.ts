import type { TimeRange } from "../../base/time-range.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import type { ChunkRef } from "./merge-chunks.ts";
import type { SeriesCursor } from "./series-cursor.ts";

const FULL_BYTES = 2 * 1024 * 1024;
const FULL_SERIES = 16_384;
/** Places of symbols are 32 bits wide. */
const COPIES_MAX = 2 ** 31;

/**
 * Series on their way into a block, gathered until they are worth writing. Labels and chunks are copied out of the batches of the
 * sources; a symbol is copied once for each table that it comes from. A table may be that of a whole block and last for many batches, so
 * copies are counted through: what was copied into an earlier batch has a lower number.
 */
export class SeriesBatch {
  readonly #columns = {
    symbolOffsets: new Column(Uint32Array),
    labelOffsets: new Column(Uint32Array),
    labels: new Column(Uint32Array),
    chunkOffsets: new Column(Uint32Array),
    chunkMinTimesMs: new Column(Float64Array),
    chunkMaxTimesMs: new Column(Float64Array),
    chunkEncodings: new Column(Uint8Array),
    chunkByteOffsets: new Column(Uint32Array),
    chunkByteLengths: new Column(Uint32Array),
  };
  readonly #clipped = new Column(Uint8Array);
  readonly #symbolBytes = new Column(Uint8Array);
  readonly #data = new Column(Uint8Array);
  /** By the offsets of a symbol table: for each symbol, the number of its last copy. 0: none. */
  #copiesOf = new WeakMap<Uint32Array, Uint32Array>();
  /** Number of the first copy of this batch. */
  #firstCopy = 1;
  #seriesCount = 0;

  constructor() {
    this.#reset();
  }

  get isEmpty(): boolean {
    return this.#seriesCount === 0;
  }

  get isFull(): boolean {
    return (
      this.#data.length + this.#symbolBytes.length >= FULL_BYTES || this.#seriesCount >= FULL_SERIES
    );
  }

  /** Chunks [from, to) of a set go to the series that `endSeries` will end. */
  addChunks(set: EncodedSeriesSet, from: number, to: number): void {
    const { chunkByteOffsets, chunkByteLengths } = set;
    let chunk = from;
    while (chunk < to) {
      // Chunks that lie side by side are copied as one.
      const begin = chunkByteOffsets[chunk] as number;
      const shift = this.#data.length - begin;
      let end = begin;
      for (; chunk < to && chunkByteOffsets[chunk] === end; chunk++) {
        const minTimeMs = set.chunkMinTimesMs[chunk] as number;
        const maxTimeMs = set.chunkMaxTimesMs[chunk] as number;
        this.#describe(set, chunk, { minTimeMs, maxTimeMs }, end + shift);
        this.#clipped.push(0);
        end += chunkByteLengths[chunk] as number;
      }
      this.#data.append(set.data, begin, end);
    }
  }

  /** As `addChunks`, of one chunk, with the samples of this time only. */
  addPart({ set, chunk }: ChunkRef, span: TimeRange): void {
    const begin = set.chunkByteOffsets[chunk] as number;
    this.#describe(set, chunk, span, this.#data.length);
    this.#clipped.push(1);
    this.#data.append(set.data, begin, begin + (set.chunkByteLengths[chunk] as number));
  }

  /** The series at which the cursor stands has the chunks that were added since the last one. */
  endSeries({ set, series }: SeriesCursor): void {
    const columns = this.#columns;
    const copies = this.#copiesFrom(set.symbolOffsets);
    const end = 2 * (set.labelOffsets[series + 1] as number);
    for (let i = 2 * (set.labelOffsets[series] as number); i < end; i++) {
      const symbol = set.labels[i] as number;
      let copy = copies[symbol] as number;
      if (copy < this.#firstCopy) {
        copy = this.#copySymbol(set, symbol);
        copies[symbol] = copy;
      }
      columns.labels.push(copy - this.#firstCopy);
    }
    columns.labelOffsets.push(columns.labels.length / 2);
    columns.chunkOffsets.push(columns.chunkByteLengths.length);
    this.#seriesCount++;
  }

  /** Everything since the last call. `clipped` is not 0 for chunks that hold samples outside of their times. */
  take(): { readonly set: EncodedSeriesSet; readonly clipped: Uint8Array } {
    const { symbolOffsets, labelOffsets, labels, chunkOffsets, ...chunks } = this.#columns;
    this.#firstCopy += symbolOffsets.length - 1;
    const set: EncodedSeriesSet = {
      seriesCount: this.#seriesCount,
      symbolBytes: this.#symbolBytes.take(),
      symbolOffsets: symbolOffsets.take(),
      labelOffsets: labelOffsets.take(),
      labels: labels.take(),
      chunkOffsets: chunkOffsets.take(),
      chunkMinTimesMs: chunks.chunkMinTimesMs.take(),
      chunkMaxTimesMs: chunks.chunkMaxTimesMs.take(),
      chunkEncodings: chunks.chunkEncodings.take(),
      chunkByteOffsets: chunks.chunkByteOffsets.take(),
      chunkByteLengths: chunks.chunkByteLengths.take(),
      data: this.#data.take(),
    };
    const clipped = this.#clipped.take();
    this.#reset();
    return { set, clipped };
  }

  #reset(): void {
    this.#seriesCount = 0;
    if (this.#firstCopy > COPIES_MAX) {
      this.#copiesOf = new WeakMap();
      this.#firstCopy = 1;
    }
    const { symbolOffsets, labelOffsets, chunkOffsets } = this.#columns;
    for (const offsets of [symbolOffsets, labelOffsets, chunkOffsets]) offsets.push(0);
  }

  #describe(set: EncodedSeriesSet, chunk: number, span: TimeRange, offset: number): void {
    const columns = this.#columns;
    columns.chunkMinTimesMs.push(span.minTimeMs);
    columns.chunkMaxTimesMs.push(span.maxTimeMs);
    columns.chunkEncodings.push(set.chunkEncodings[chunk] as number);
    columns.chunkByteOffsets.push(offset);
    columns.chunkByteLengths.push(set.chunkByteLengths[chunk] as number);
  }

  #copiesFrom(symbolOffsets: Uint32Array): Uint32Array {
    let copies = this.#copiesOf.get(symbolOffsets);
    if (copies === undefined) {
      copies = new Uint32Array(symbolOffsets.length - 1);
      this.#copiesOf.set(symbolOffsets, copies);
    }
    return copies;
  }

  #copySymbol(set: EncodedSeriesSet, symbol: number): number {
    const { symbolOffsets } = this.#columns;
    const begin = set.symbolOffsets[symbol] as number;
    this.#symbolBytes.append(set.symbolBytes, begin, set.symbolOffsets[symbol + 1] as number);
    symbolOffsets.push(this.#symbolBytes.length);
    return this.#firstCopy + symbolOffsets.length - 2;
  }
}

type Numbers = Uint8Array<ArrayBuffer> | Uint32Array<ArrayBuffer> | Float64Array<ArrayBuffer>;

/** A typed array that grows. */
class Column<Values extends Numbers> {
  readonly #make: new (
    length: number,
  ) => Values;
  #values: Values;
  length = 0;

  constructor(make: new (length: number) => Values) {
    this.#make = make;
    this.#values = new make(1024);
  }

  push(value: number): void {
    if (this.length === this.#values.length) this.#grow(this.length + 1);
    this.#values[this.length++] = value;
  }

  append(source: Uint8Array, begin: number, end: number): void {
    const needed = this.length + end - begin;
    if (needed > this.#values.length) this.#grow(needed);
    this.#values.set(source.subarray(begin, end), this.length);
    this.length = needed;
  }

  /** A copy; the column is empty then, and keeps its room. */
  take(): Values {
    const taken = this.#values.slice(0, this.length) as Values;
    this.length = 0;
    return taken;
  }

  #grow(needed: number): void {
    const grown = new this.#make(Math.max(needed, 2 * this.#values.length));
    grown.set(this.#values.subarray(0, this.length));
    this.#values = grown;
  }
}
