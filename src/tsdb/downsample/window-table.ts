/**
 * The windows of one series, made of samples or of shorter windows. What a window knows of the counter is enough to begin and to end a
 * chunk with it:
 *
 *     samples     95  100 | 97  107      a reset between the windows
 *     lift         0    0 | 100  100     what resets before have taken away
 *     grown       95  100 | 197 207      value + lift: never falls
 *
 * Where there is no reset, `grown` is the value itself, to the last bit.
 */
import type { Columns } from "../../kernel/host/chunk-kernel.ts";

/** Points of a chunk of aggregates. All but the counter have the same times. */
export interface AggregatePoints {
  readonly times: Float64Array;
  readonly counts: Float64Array;
  readonly sums: Float64Array;
  readonly minima: Float64Array;
  readonly maxima: Float64Array;
  readonly counter: Columns;
}

const COLUMNS = [
  /** Last millisecond of the window. */
  "endMs",
  /** Since when the series has samples in it. */
  "beginMs",
  /** Time of the last sample. */
  "lastMs",
  "count",
  "sum",
  "min",
  "max",
  /** The first sample of the counter; NaN: there is no counter. */
  "firstMs",
  "firstValue",
  "firstLift",
  /** The counter at the end. */
  "topValue",
  "topLift",
  /** What the last sample really was: `topValue`, but where resets within shorter windows were levelled out. */
  "lastValue",
] as const;

type Column = (typeof COLUMNS)[number];

export class WindowTable {
  readonly #resolutionMs: number;
  #capacity = 0;
  #columns = newColumns(0);
  /** First millisecond after the window that is being filled. */
  #nextMs = -Infinity;
  #lift = 0;
  #value = -Infinity;
  count = 0;

  constructor(resolutionMs: number) {
    this.#resolutionMs = resolutionMs;
  }

  column(name: Column): Float64Array {
    return this.#columns[name];
  }

  clear(): void {
    this.count = 0;
    this.#nextMs = -Infinity;
    this.#lift = 0;
    this.#value = -Infinity;
  }

  /** Times ascend, and no value is NaN. */
  addSamples({ times, values }: Columns): void {
    const length = times.length;
    let i = 0;
    while (i < length) {
      const timeMs = times[i] as number;
      const value = values[i] as number;
      if (value < this.#value) this.#lift += this.#value;
      this.#value = value;
      const row = this.#rowAt(timeMs, timeMs);
      this.#beginCounter(row, timeMs);
      // The rest of the window, in locals: this is the loop over all samples.
      const nextMs = this.#nextMs;
      let count = 0;
      let sum = 0;
      let min = Infinity;
      let max = -Infinity;
      let last = value;
      let lastMs = timeMs;
      let lift = this.#lift;
      for (; i < length && (times[i] as number) < nextMs; i++) {
        const next = values[i] as number;
        if (next < last) lift += last;
        last = next;
        lastMs = times[i] as number;
        count++;
        sum += next;
        if (next < min) min = next;
        if (next > max) max = next;
      }
      this.#lift = lift;
      this.#value = last;
      this.#add(row, lastMs, count, sum, min, max);
      this.#endCounter(row);
    }
  }

  /** Shorter windows, of `fromMs` each; `beginMs`: when their first sample was. */
  addPoints(points: AggregatePoints, beginMs: number, fromMs: number): void {
    const { times, counts, sums, minima, maxima, counter } = points;
    const line = new CounterLine(counter);
    let beforeMs = beginMs - 1;
    for (let i = 0; i < times.length; i++) {
      const timeMs = times[i] as number;
      const windowMs = Math.floor(timeMs / fromMs) * fromMs;
      const row = this.#rowAt(timeMs, Math.max(windowMs, beforeMs + 1));
      beforeMs = timeMs;
      this.#add(
        row,
        timeMs,
        counts[i] as number,
        sums[i] as number,
        minima[i] as number,
        maxima[i] as number,
      );
      for (; line.at < line.count && (line.times[line.at] as number) <= timeMs; line.at++) {
        const value = line.values[line.at] as number;
        // Within a chunk resets are already accounted for: a drop there is a rounding error.
        if (line.at === 0 && value < this.#value) this.#lift += this.#value;
        this.#value = value;
        this.#beginCounter(row, line.times[line.at] as number);
        this.#endCounter(row);
      }
    }
    if (line.count === 0) return;
    // The next chunk is compared with what the last sample really was.
    this.#lift += this.#value - line.lastValue;
    this.#value = line.lastValue;
    this.#columns.lastValue[this.count - 1] = this.#value;
  }

  /** The window that a time lies in; a new row if it is not the last one. */
  #rowAt(timeMs: number, beginMs: number): number {
    if (timeMs < this.#nextMs) return this.count - 1;
    if (this.count === this.#capacity) this.#grow();
    const row = this.count++;
    const columns = this.#columns;
    const windowMs = Math.floor(timeMs / this.#resolutionMs) * this.#resolutionMs;
    // A series that goes on has its samples all over the window.
    const goesOn = windowMs === this.#nextMs;
    this.#nextMs = windowMs + this.#resolutionMs;
    columns.endMs[row] = this.#nextMs - 1;
    columns.beginMs[row] = goesOn ? windowMs : Math.max(windowMs, beginMs);
    columns.count[row] = 0;
    columns.sum[row] = 0;
    columns.min[row] = Infinity;
    columns.max[row] = -Infinity;
    columns.firstMs[row] = Number.NaN;
    return row;
  }

  #add(row: number, timeMs: number, count: number, sum: number, min: number, max: number): void {
    const columns = this.#columns;
    columns.lastMs[row] = timeMs;
    columns.count[row]! += count;
    columns.sum[row]! += sum;
    columns.min[row] = Math.min(columns.min[row] as number, min);
    columns.max[row] = Math.max(columns.max[row] as number, max);
  }

  #beginCounter(row: number, timeMs: number): void {
    const { firstMs, firstValue, firstLift } = this.#columns;
    if (!Number.isNaN(firstMs[row])) return;
    firstMs[row] = timeMs;
    firstValue[row] = this.#value;
    firstLift[row] = this.#lift;
  }

  #endCounter(row: number): void {
    const { lastValue, topValue, topLift } = this.#columns;
    lastValue[row] = this.#value;
    topValue[row] = this.#value;
    topLift[row] = this.#lift;
  }

  #grow(): void {
    this.#capacity = Math.max(512, 2 * this.#capacity);
    const grown = newColumns(this.#capacity);
    for (const name of COLUMNS) grown[name].set(this.#columns[name]);
    this.#columns = grown;
  }
}

/** The points of a counter without those that repeat a time. */
class CounterLine {
  readonly times: Float64Array;
  readonly values: Float64Array;
  readonly count: number;
  readonly lastValue: number;
  at = 0;

  constructor({ times, values }: Columns) {
    this.times = times;
    this.values = values;
    this.lastValue = values.at(-1) ?? Number.NaN;
    let count = times.length;
    while (count > 1 && times[count - 1] === times[count - 2]) count--;
    // The value before the repeated one is the last of the line.
    if (count < times.length) values[count - 1] = values[times.length - 2] as number;
    this.count = count;
  }
}

function newColumns(capacity: number): Record<Column, Float64Array> {
  const entries = COLUMNS.map((name) => [name, new Float64Array(capacity)]);
  return Object.fromEntries(entries) as Record<Column, Float64Array>;
}
