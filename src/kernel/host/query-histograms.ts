/**
 * The native histogram side of a QueryKernel: the histogram samples of the loaded series, and operators on rows of histograms
 * (assembly/query/float-histogram-*.ts). Every method may grow the kernel's memory, and every result is a copy.
 */

import { Buffer } from "node:buffer";
import { OpError } from "../../base/errors.ts";
import * as Histogram from "../layout/float-histogram.ts";
import * as Query from "../layout/query.ts";
import {
  type HistogramRecord,
  type HistogramRow,
  histogramRow,
  recordAtOffset,
} from "./histogram-row.ts";

/** Bits of what an operation reports. */
export const HISTOGRAM_NOTE = {
  mixedSchemas: Query.NOTE_MIXED_SCHEMAS,
  resetConflict: Query.NOTE_RESET_CONFLICT,
  mixedTypes: Query.NOTE_MIXED_TYPES,
  notCounter: Query.NOTE_NOT_COUNTER,
  notGauge: Query.NOTE_NOT_GAUGE,
  ignored: Query.NOTE_IGNORED,
  nanResult: Query.NOTE_NAN_RESULT,
  nanSkew: Query.NOTE_NAN_SKEW,
  nanFraction: Query.NOTE_NAN_FRACTION,
  reconciledAdd: Query.NOTE_RECONCILED_ADD,
  reconciledSubtract: Query.NOTE_RECONCILED_SUBTRACT,
  reconciledTotal: Query.NOTE_RECONCILED_TOTAL,
} as const;

const OPERAND = {
  left: Query.LEFT,
  right: Query.RIGHT,
  mask: Query.MASK,
  first: Query.FIRST,
  second: Query.SECOND,
  third: Query.THIRD,
} as const;
const CALCULATIONS = {
  "+": Query.OP_ADD,
  "-": Query.OP_SUBTRACT,
  "*": Query.OP_MULTIPLY,
  "/": Query.OP_DIVIDE,
  "</": Query.OP_KEEP_BELOW,
  ">/": Query.OP_KEEP_ABOVE,
  negate: Query.OP_NEGATE,
} as const;
const MEASURES = {
  equal: Query.OP_EQUAL,
  histogram_count: Query.OP_COUNT,
  histogram_sum: Query.OP_SUM,
  histogram_avg: Query.OP_AVG,
  histogram_stddev: Query.OP_STDDEV,
  histogram_stdvar: Query.OP_STDVAR,
  histogram_quantile: Query.OP_QUANTILE,
  histogram_fraction: Query.OP_FRACTION,
} as const;

export type HistogramMeasure = keyof typeof MEASURES;

// A sample entry, in 4-byte words and in doubles.
const WORDS = Histogram.ENTRY_BYTES / 4;
const DOUBLES = Histogram.ENTRY_BYTES / 8;
const OFFSET_WORD = Histogram.ENTRY_OFFSET / 4;
const TRANSITIONS_WORD = Histogram.ENTRY_TRANSITIONS / 4;

/** Buffers of the kernel hold at most 2 GiB. */
const BYTES_MAX = 2 ** 30;

export interface Operands {
  /** 1 at the steps to work at. */
  readonly mask: Uint8Array;
  readonly left: HistogramRow;
  readonly right?: HistogramRow | undefined;
  readonly first?: Float64Array | undefined;
  readonly second?: Float64Array | undefined;
  readonly third?: Float64Array | undefined;
}

export interface RowResult {
  readonly histograms: HistogramRow | undefined;
  /** HISTOGRAM_NOTE bits. */
  readonly notes: number;
}

/** The histogram samples of a series. An offset names a record in the kernel; 0 is a staleness marker. */
export interface HistogramEntries {
  readonly times: Float64Array;
  readonly offsets: Uint32Array;
}

/** The windows of an `anchored` or `smoothed` selector. */
export interface EdgeWindows {
  readonly firstEndMs: number;
  readonly endStepMs: number;
  readonly rangeMs: number;
  readonly lookbackMs: number;
  readonly isSmoothed: boolean;
}

export interface HistogramSums {
  readonly at: number;
  readonly steps: number;
  readonly isMean: boolean;
}

export class QueryHistograms {
  readonly #exports: HistogramExports;
  readonly #onGrowth: () => void;
  readonly #sums = new Set<HistogramSums>();
  #tooLarge: (() => Error) | undefined;
  #bytesMax = BYTES_MAX;
  #sampleCount = 0;

  /** `onGrowth` is called whenever the memory may have grown. */
  constructor(exports: HistogramExports, onGrowth: () => void) {
    this.#exports = exports;
    this.#onGrowth = onGrowth;
    this.limit(Infinity, undefined);
  }

  /** Of the loaded series. */
  get sampleCount(): number {
    return this.#sampleCount;
  }

  /** The memory of all sums, and of a few histograms that are being worked on. */
  get sumBytes(): number {
    return this.#exports.registerBytes();
  }

  /** Limits the samples of one series, and one result. Beyond that, methods throw what `tooLarge` gives. */
  limit(bytes: number, tooLarge: (() => Error) | undefined): void {
    this.#bytesMax = Math.max(0, Math.min(bytes, BYTES_MAX));
    this.#exports.limitHistogramBytes(this.#bytesMax);
    this.#tooLarge = bytes <= BYTES_MAX ? tooLarge : undefined;
  }

  /** Frees the sums that a failed query has left. */
  release(): void {
    for (const sums of this.#sums) this.#free(sums);
  }

  /** The loaded series has no histograms. */
  clear(): void {
    this.#sampleCount = 0;
  }

  /** For QueryKernel.load. Gives the number of samples, or a negative error code. */
  decode(inputAt: number, chunks: number, keepStale: boolean, keepsRecords: boolean): number {
    const count = this.#exports.decodeHistogramSamples(inputAt, chunks, +keepStale, +keepsRecords);
    this.#check();
    this.#sampleCount = Math.max(0, count);
    return count;
  }

  entries(): HistogramEntries {
    const count = this.#sampleCount;
    const at = this.#exports.entryOf(0);
    const doubles = new Float64Array(this.#buffer, at, DOUBLES * count);
    const words = new Uint32Array(this.#buffer, at, WORDS * count);
    const entries = { times: new Float64Array(count), offsets: new Uint32Array(count) };
    for (let i = 0; i < count; i++) {
      entries.times[i] = doubles[DOUBLES * i]!;
      entries.offsets[i] = words[WORDS * i + OFFSET_WORD]!;
    }
    return entries;
  }

  /** Replaces the samples by others whose records are loaded, or are those of `row`. Times must not fall. */
  setEntries({ times, offsets }: HistogramEntries, row?: HistogramRow): void {
    if (row !== undefined) this.#copy(row.bytes, this.#exports.sampleRecords(row.bytes.length));
    const at = this.#exports.sampleEntries(times.length);
    const doubles = new Float64Array(this.#buffer, at, DOUBLES * times.length);
    const words = new Uint32Array(this.#buffer, at, WORDS * times.length);
    for (let i = 0; i < times.length; i++) {
      doubles[DOUBLES * i] = times[i]!;
      words[WORDS * i + OFFSET_WORD] = offsets[i]!;
    }
    this.#sampleCount = times.length;
    this.#check();
  }

  record(offset: number): HistogramRecord {
    const records = new Uint8Array(this.#buffer, this.#exports.recordAtOffset(0));
    return recordAtOffset(records, offset).slice();
  }

  /** Each sample's count, and the number of resets up to it. There must be no staleness markers. */
  counters(): { counts: Float64Array; resets: Uint32Array } {
    this.#exports.countTransitions(1);
    this.#check();
    const count = this.#sampleCount;
    const words = new Uint32Array(this.#buffer, this.#exports.entryOf(0), WORDS * count);
    const records = new Float64Array(this.#buffer, this.#exports.recordAtOffset(0));
    const counters = { counts: new Float64Array(count), resets: new Uint32Array(count) };
    for (let i = 0; i < count; i++) {
      counters.counts[i] = records[(words[WORDS * i + OFFSET_WORD]! + Histogram.COUNT) / 8]!;
      counters.resets[i] = words[WORDS * i + TRANSITIONS_WORD]!;
    }
    return counters;
  }

  /** See `spliceSamples` in assembly/query/float-histogram-samples.ts. */
  splice(steps: Float64Array): void {
    this.#exports.spliceSamples(this.#put(OPERAND.first, steps));
    this.#check();
  }

  /** For QueryKernel.runOverHistograms. */
  window(
    fn: number,
    steps: number,
    windows: { readonly firstEndMs: number; readonly endStepMs: number; readonly rangeMs: number },
  ): RowResult {
    const { firstEndMs, endStepMs, rangeMs } = windows;
    const notes = this.#exports.runHistogramWindow(fn, steps, firstEndMs, endStepMs, rangeMs);
    return { histograms: this.#takeRow(steps), notes };
  }

  /** For QueryKernel.runAtEdges. */
  edgeWindow(fn: number, steps: number, windows: EdgeWindows): RowResult {
    const notes = this.#exports.runEdgeWindow(
      fn,
      +windows.isSmoothed,
      +(this.#sampleCount > 0),
      steps,
      windows.firstEndMs,
      windows.endStepMs,
      windows.rangeMs,
      windows.lookbackMs,
    );
    this.#check();
    return { histograms: this.#sampleCount > 0 ? this.#takeRow(steps) : undefined, notes };
  }

  /** `left` plus or minus `right`, or times, divided by or trimmed at `first`. Steps with incompatible histograms have no result. */
  calculate(op: keyof typeof CALCULATIONS, operands: Operands): RowResult {
    const steps = operands.mask.length;
    this.#putAll(operands);
    const notes = this.#exports.runRowOperator(CALCULATIONS[op], steps);
    return { histograms: this.#takeRow(steps), notes };
  }

  /** A number for each histogram of `left`. `first` and `second` are the function's scalar arguments. */
  measure(op: HistogramMeasure, operands: Operands): { values: Float64Array; notes: number } {
    const steps = operands.mask.length;
    const at = this.#exports.operandArea(OPERAND.first, 8 * steps);
    this.#putAll(operands);
    const notes = this.#exports.runRowOperator(MEASURES[op], steps);
    this.#check();
    return { values: new Float64Array(this.#buffer, at, steps).slice(), notes };
  }

  newSums(steps: number, isMean: boolean): HistogramSums {
    const sums = { at: this.#exports.newSums(steps), steps, isMean };
    this.#sums.add(sums);
    this.#check();
    return sums;
  }

  /** Adds `left`. If it is a result of `takeSums`, `first`, `second` and `third` are its counts, rests and remainders. Gives HISTOGRAM_NOTE bits. */
  addToSums({ at, steps, isMean }: HistogramSums, operands: Operands): number {
    this.#putAll(operands);
    const notes = this.#exports.addToSums(at, steps, +isMean, +(operands.second !== undefined));
    this.#check();
    return notes;
  }

  /**
   * Frees the sums. `counts`: how many histograms were added at each step, or -1 if some were incompatible. `rests`: what rounding has
   * left out of each sum of observations, and `remainders`: what the division for a mean has.
   */
  takeSums(
    sums: HistogramSums,
    isCompact: boolean,
  ): { histograms: HistogramRow | undefined } & Record<
    "counts" | "rests" | "remainders",
    Float64Array
  > {
    const countsAt = this.#exports.operandArea(OPERAND.first, 8 * sums.steps);
    const restsAt = this.#exports.operandArea(OPERAND.second, 8 * sums.steps);
    const remaindersAt = this.#exports.operandArea(OPERAND.third, 8 * sums.steps);
    this.#exports.sumsToRow(sums.at, sums.steps, +sums.isMean, +isCompact);
    this.#free(sums);
    const histograms = this.#takeRow(sums.steps);
    const rowAt = (at: number): Float64Array =>
      new Float64Array(this.#buffer, at, sums.steps).slice();
    return {
      histograms,
      counts: rowAt(countsAt),
      rests: rowAt(restsAt),
      remainders: rowAt(remaindersAt),
    };
  }

  /** Lower bound, upper bound, count and boundary rule of each bucket, ascending. */
  buckets(record: HistogramRecord): Float64Array {
    const end = this.#exports.listBuckets(this.#put(OPERAND.left, record), 1);
    this.#check();
    return new Float64Array(this.#buffer.slice(this.#exports.listedBuckets(), end));
  }

  get #buffer(): ArrayBuffer {
    return this.#exports.memory.buffer;
  }

  #free(sums: HistogramSums): void {
    this.#exports.releaseSums(sums.at, sums.steps);
    this.#sums.delete(sums);
  }

  #putAll({ mask, left, right, first, second, third }: Operands): void {
    this.#put(OPERAND.mask, mask);
    this.#put(OPERAND.left, left.bytes);
    if (right !== undefined) this.#put(OPERAND.right, right.bytes);
    if (first !== undefined) this.#put(OPERAND.first, first);
    if (second !== undefined) this.#put(OPERAND.second, second);
    if (third !== undefined) this.#put(OPERAND.third, third);
  }

  #put(which: number, source: Uint8Array | Float64Array): number {
    const at = this.#exports.operandArea(which, source.byteLength);
    this.#copy(new Uint8Array(source.buffer, source.byteOffset, source.byteLength), at);
    return at;
  }

  #copy(bytes: Uint8Array, at: number): void {
    new Uint8Array(this.#buffer).set(bytes, at);
  }

  #takeRow(steps: number): HistogramRow | undefined {
    this.#check();
    const size = this.#exports.resultRowBytes();
    // Not zeroed first, which would take as long as the copy.
    const bytes = new Uint8Array(Buffer.allocUnsafeSlow(size).buffer, 0, size);
    bytes.set(new Uint8Array(this.#buffer, this.#exports.resultRow(), size));
    return histogramRow(bytes, steps);
  }

  #check(): void {
    this.#onGrowth();
    if (this.#exports.areHistogramsFull() === 0) return;
    this.#exports.limitHistogramBytes(this.#bytesMax);
    throw (
      this.#tooLarge?.() ??
      new OpError(
        "execution",
        "the query is too large (the histograms of one series need more than 1 GiB): select a shorter time range",
      )
    );
  }
}

export interface HistogramExports {
  readonly memory: WebAssembly.Memory;
  limitHistogramBytes(size: number): void;
  areHistogramsFull(): number;
  registerBytes(): number;
  decodeHistogramSamples(at: number, chunks: number, keepStale: number, keeps: number): number;
  entryOf(sample: number): number;
  recordAtOffset(offset: number): number;
  sampleEntries(count: number): number;
  sampleRecords(size: number): number;
  countTransitions(resetsOnly: number): void;
  spliceSamples(stepsAt: number): void;
  runHistogramWindow(fn: number, steps: number, end: number, step: number, range: number): number;
  runEdgeWindow(
    fn: number,
    smoothed: number,
    withHistograms: number,
    steps: number,
    end: number,
    step: number,
    range: number,
    lookback: number,
  ): number;
  operandArea(which: number, size: number): number;
  runRowOperator(op: number, steps: number): number;
  resultRow(): number;
  resultRowBytes(): number;
  newSums(steps: number): number;
  addToSums(at: number, steps: number, isMean: number, isPartial: number): number;
  sumsToRow(at: number, steps: number, isMean: number, isCompact: number): void;
  releaseSums(at: number, steps: number): void;
  listBuckets(record: number, isRaw: number): number;
  listedBuckets(): number;
}
