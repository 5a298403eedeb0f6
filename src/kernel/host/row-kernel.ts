import * as Rows from "../layout/rows.ts";
import { instantiateKernel } from "./module.ts";

const { ROW_STEPS } = Rows;

export const FOLD_NUMBERS = {
  sum: Rows.FOLD_SUM,
  avg: Rows.FOLD_AVG,
  min: Rows.FOLD_MIN,
  max: Rows.FOLD_MAX,
  count: Rows.FOLD_COUNT,
  group: Rows.FOLD_GROUP,
  stddev: Rows.FOLD_STDDEV,
  stdvar: Rows.FOLD_STDVAR,
  last: Rows.FOLD_LAST,
} as Readonly<Partial<Record<string, number>>>;

export const BINARY_NUMBERS = {
  "+": Rows.BINARY_ADD,
  "-": Rows.BINARY_SUBTRACT,
  "*": Rows.BINARY_MULTIPLY,
  "/": Rows.BINARY_DIVIDE,
  "==": Rows.BINARY_EQUAL,
  "!=": Rows.BINARY_UNEQUAL,
  ">": Rows.BINARY_GREATER,
  "<": Rows.BINARY_LESS,
  ">=": Rows.BINARY_AT_LEAST,
  "<=": Rows.BINARY_AT_MOST,
} as Readonly<Partial<Record<string, number>>>;

/** These are the columns of layout/rows.ts, for one group or for several whose rows follow each other. Those that a fold does not use are empty. */
export interface GroupRows {
  readonly values: Float64Array;
  readonly present: Uint8Array;
  readonly second: Float64Array;
  readonly counts: Float64Array;
  readonly incremental: Uint8Array;
}

/** These add up the classic histograms whose counts had to be raised. */
export interface Repairs {
  readonly samples: number;
  readonly minBound: number;
  readonly maxBound: number;
  readonly maxDifference: number;
  readonly fromMs: number;
  readonly toMs: number;
}

export function repairsAt(words: Float64Array, at: number): Repairs | undefined {
  if (words[at] === 0) return undefined;
  return {
    samples: words[at]!,
    minBound: words[at + Rows.REPAIRS_MIN_BOUND]!,
    maxBound: words[at + Rows.REPAIRS_MAX_BOUND]!,
    maxDifference: words[at + Rows.REPAIRS_MAX_DIFFERENCE]!,
    fromMs: words[at + Rows.REPAIRS_FROM]!,
    toMs: words[at + Rows.REPAIRS_TO]!,
  };
}

interface RowExports {
  alloc(sizeBytes: number): number;
  inputArea(sizeBytes: number): number;
  foldRow(
    fold: number,
    state: number,
    cells: number,
    at: number,
    values: number,
    present: number,
    steps: number,
  ): void;
  finishFold(fold: number, state: number, cells: number, count: number): void;
  combineRows(
    op: number,
    gives: number,
    left: number,
    right: number,
    out: number,
    present: number,
    steps: number,
  ): void;
  bucketQuantile(q: number, at: number, count: number, timeMs: number, repairs: number): number;
  beginBest(area: number, k: number): void;
  offerRows(entries: number, count: number): void;
  sortBest(): void;
  bestCount(): number;
}

// These are the offsets behind the state of groups.
const LEFT = Rows.GROUP_CELL_BYTES * ROW_STEPS;
const RIGHT = LEFT + 8 * ROW_STEPS;
const PRESENT = RIGHT + 8 * ROW_STEPS;
const REPAIRS = PRESENT + ROW_STEPS;
const AREA_BYTES = REPAIRS + 8 * Rows.REPAIRS_WORDS;

/** Shorter rows are copied in a loop, which is faster than a call of `set`. */
const LOOP_STEPS_MAX = 16;
/** A kernel that a large topk or histogram has grown beyond this is not kept. */
const KEPT_BYTES_MAX = 2 ** 22;

let shared: RowKernel | undefined;

/** Each thread has one. */
export function rowKernel(): RowKernel {
  return (shared ??= new RowKernel());
}

/**
 * Runs the kernel's row operators on rows that lie elsewhere. It has an instance of its own, because they may be views of the query
 * kernel's memory.
 */
export class RowKernel {
  readonly #kernel = instantiateKernel<RowExports>();
  readonly #at = this.#kernel.alloc(AREA_BYTES);
  #bytes = new Uint8Array(this.#kernel.memory.buffer);
  #words = new Uint32Array(this.#kernel.memory.buffer);
  #doubles = new Float64Array(this.#kernel.memory.buffer);
  /** The last view at each offset is kept, because a query's rows are equally long. Growth of the memory empties it. */
  readonly #numberViews = new Map<number, Float64Array>();
  readonly #flagViews = new Map<number, Uint8Array>();
  #heapAt = 0;
  #offered = 0;

  /** Adds a row to the group that begins at cell `at`. */
  fold(fold: number, rows: GroupRows, at: number, values: Float64Array, present: Uint8Array): void {
    // Series that come and go live for few of a long query's steps.
    const { length } = present;
    const hasMargin = length > LOOP_STEPS_MAX && (present[0]! & present[length - 1]!) === 0;
    const end = hasMargin ? present.lastIndexOf(1) + 1 : length;
    const state = this.#at;
    for (let from = hasMargin && end > 0 ? present.indexOf(1) : 0; from < end; from += ROW_STEPS) {
      const steps = Math.min(ROW_STEPS, end - from);
      this.#putGroups(rows, at + from, steps);
      this.#putNumbers(LEFT, values, from, steps);
      this.#putFlags(PRESENT, present, from, steps);
      this.#kernel.foldRow(fold, state, ROW_STEPS, 0, state + LEFT, state + PRESENT, steps);
      this.#takeGroups(rows, at + from, steps);
    }
  }

  /** Afterwards `values` are the results. */
  finish(fold: number, rows: GroupRows): void {
    const { length } = rows.values;
    for (let from = 0; from < length; from += ROW_STEPS) {
      const cells = Math.min(ROW_STEPS, length - from);
      this.#putGroups(rows, from, cells);
      this.#kernel.finishFold(fold, this.#at, ROW_STEPS, cells);
      this.#takeNumbers(0, rows.values, from, cells);
    }
  }

  /** `out` may be an operand. Only a comparison that filters needs `present`, and clears it where it does not hold. */
  combine(
    op: number,
    gives: number,
    left: Float64Array,
    right: Float64Array,
    out: Float64Array,
    present?: Uint8Array,
  ): void {
    const at = this.#at;
    for (let from = 0; from < out.length; from += ROW_STEPS) {
      const steps = Math.min(ROW_STEPS, out.length - from);
      this.#putNumbers(LEFT, left, from, steps);
      this.#putNumbers(RIGHT, right, from, steps);
      if (present !== undefined) this.#putFlags(PRESENT, present, from, steps);
      this.#kernel.combineRows(op, gives, at + LEFT, at + RIGHT, at + LEFT, at + PRESENT, steps);
      this.#takeNumbers(LEFT, out, from, steps);
      if (present !== undefined) this.#takeFlags(PRESENT, present, from, steps);
    }
  }

  /** Takes the first `count` buckets, whose bounds ascend. `takeRepairs` tells of counts that fell. */
  bucketQuantile(
    q: number,
    buckets: { readonly bounds: number[]; readonly counts: number[]; readonly length: number },
    timeMs: number,
  ): number {
    const { bounds, counts, length } = buckets;
    const at = this.#area(16 * length);
    const doubles = this.#doubles;
    for (let i = 0, word = at >>> 3; i < length; i++, word += 2) {
      doubles[word] = bounds[i]!;
      doubles[word + 1] = counts[i]!;
    }
    return this.#kernel.bucketQuantile(q, at, length, timeMs, this.#at + REPAIRS);
  }

  takeRepairs(): Repairs | undefined {
    const word = (this.#at + REPAIRS) >>> 3;
    const repairs = repairsAt(this.#doubles, word);
    this.#doubles[word] = 0;
    return repairs;
  }

  /** Begins to choose the `k` rows with the greatest rank. */
  beginBest(k: number): void {
    this.#heapAt = this.#area(2 * k * Rows.RANKED_BYTES);
    this.#offered = 0;
    this.#kernel.beginBest(this.#heapAt, k);
  }

  offer(row: number, rank: number): void {
    const at = this.#at + Rows.RANKED_BYTES * this.#offered;
    this.#doubles[at >>> 3] = rank;
    this.#words[(at + Rows.RANKED_ROW) >>> 2] = row;
    if (++this.#offered < ROW_STEPS) return;
    this.#kernel.offerRows(this.#at, ROW_STEPS);
    this.#offered = 0;
  }

  /** The best comes first, and NaN last. */
  takeBest(): number[] {
    this.#kernel.offerRows(this.#at, this.#offered);
    this.#kernel.sortBest();
    const rows: number[] = [];
    for (let i = 0, count = this.#kernel.bestCount(); i < count; i++)
      rows.push(this.#words[(this.#heapAt + Rows.RANKED_BYTES * i + Rows.RANKED_ROW) >>> 2]!);
    return rows;
  }

  #area(sizeBytes: number): number {
    const at = this.#kernel.inputArea(sizeBytes);
    if (this.#bytes.length !== 0) return at;
    const { buffer } = this.#kernel.memory;
    this.#bytes = new Uint8Array(buffer);
    this.#words = new Uint32Array(buffer);
    this.#doubles = new Float64Array(buffer);
    if (buffer.byteLength > KEPT_BYTES_MAX) shared = undefined;
    return at;
  }

  #putGroups(rows: GroupRows, from: number, count: number): void {
    const { values, present, second, counts, incremental } = rows;
    this.#putNumbers(0, values, from, count);
    this.#putFlags(Rows.GROUP_PRESENT * ROW_STEPS, present, from, count);
    if (second.length === 0) return;
    this.#putNumbers(Rows.GROUP_SECOND * ROW_STEPS, second, from, count);
    if (counts.length > 0) this.#putNumbers(Rows.GROUP_COUNTS * ROW_STEPS, counts, from, count);
    if (incremental.length > 0)
      this.#putFlags(Rows.GROUP_INCREMENTAL * ROW_STEPS, incremental, from, count);
  }

  #takeGroups(rows: GroupRows, from: number, count: number): void {
    const { values, present, second, counts, incremental } = rows;
    this.#takeNumbers(0, values, from, count);
    this.#takeFlags(Rows.GROUP_PRESENT * ROW_STEPS, present, from, count);
    if (second.length === 0) return;
    this.#takeNumbers(Rows.GROUP_SECOND * ROW_STEPS, second, from, count);
    if (counts.length > 0) this.#takeNumbers(Rows.GROUP_COUNTS * ROW_STEPS, counts, from, count);
    if (incremental.length > 0)
      this.#takeFlags(Rows.GROUP_INCREMENTAL * ROW_STEPS, incremental, from, count);
  }

  #putNumbers(offset: number, row: Float64Array, from: number, count: number): void {
    const doubles = this.#doubles;
    const at = (this.#at + offset) >>> 3;
    if (count <= LOOP_STEPS_MAX) for (let s = 0; s < count; s++) doubles[at + s] = row[from + s]!;
    else doubles.set(count === row.length ? row : row.subarray(from, from + count), at);
  }

  #putFlags(offset: number, row: Uint8Array, from: number, count: number): void {
    const bytes = this.#bytes;
    const at = this.#at + offset;
    if (count <= LOOP_STEPS_MAX) for (let s = 0; s < count; s++) bytes[at + s] = row[from + s]!;
    else bytes.set(count === row.length ? row : row.subarray(from, from + count), at);
  }

  #takeNumbers(offset: number, row: Float64Array, from: number, count: number): void {
    const doubles = this.#doubles;
    const at = (this.#at + offset) >>> 3;
    if (count <= LOOP_STEPS_MAX) for (let s = 0; s < count; s++) row[from + s] = doubles[at + s]!;
    else row.set(viewOf(this.#numberViews, doubles, at, count), from);
  }

  #takeFlags(offset: number, row: Uint8Array, from: number, count: number): void {
    const bytes = this.#bytes;
    const at = this.#at + offset;
    if (count <= LOOP_STEPS_MAX) for (let s = 0; s < count; s++) row[from + s] = bytes[at + s]!;
    else row.set(viewOf(this.#flagViews, bytes, at, count), from);
  }
}

function viewOf<Row extends Float64Array | Uint8Array>(
  views: Map<number, Row>,
  memory: Row,
  at: number,
  count: number,
): Row {
  let view = views.get(at);
  if (view?.length !== count) {
    view = memory.subarray(at, at + count) as Row;
    views.set(at, view);
  }
  return view;
}
