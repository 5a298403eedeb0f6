import type { HistogramRow } from "../../kernel/host/histogram-row.ts";
import type { QueryBudget } from "./budget.ts";
import type { LabelSet } from "./label-table.ts";
import { copyRow, keptRow, LOOP_STEPS_MAX, newRow, type Row } from "./rows.ts";
import type { Emit, Series } from "./series.ts";

/** A page has about so many steps, and at least one row. */
const PAGE_STEPS = 1 << 13;

const FREED = newRow(0);

/** Series that an operator holds. Their rows lie one after the other in pages, so a series has no object or array of its own. */
export class SeriesList {
  readonly steps: number;
  readonly labels: LabelSet[] = [];
  readonly dropNames: boolean[] = [];
  readonly #histograms = new Map<number, HistogramRow>();
  readonly #pages: Row[] = [];
  /** A page has 2 ** shift rows. */
  readonly #shift: number;

  constructor(steps: number) {
    this.steps = steps;
    this.#shift = Math.max(0, Math.floor(Math.log2(PAGE_STEPS / Math.max(1, steps))));
  }

  static of(steps: number, all: readonly Series[]): SeriesList {
    const list = new SeriesList(steps);
    for (const series of all) list.push(series);
    return list;
  }

  get length(): number {
    return this.labels.length;
  }

  /** Copies the series, and gives its index. */
  push(series: Series): number {
    const index = this.labels.length;
    this.labels.push(series.labels);
    this.dropNames.push(series.dropName);
    this.#makeRoom(index);
    this.write(index, series);
    return index;
  }

  /** The page with the row of a series, which begins at `offsetOf`. Valid until the next `push`. */
  pageOf(index: number): Row {
    return this.#pages[index >>> this.#shift]!;
  }

  offsetOf(index: number): number {
    return (index & ((1 << this.#shift) - 1)) * this.steps;
  }

  isPresent(index: number, step: number): boolean {
    return this.pageOf(index).present[this.offsetOf(index) + step] === 1;
  }

  valueAt(index: number, step: number): number {
    return this.pageOf(index).values[this.offsetOf(index) + step]!;
  }

  /** 1 where any series has a value. */
  presentSteps(): Uint8Array {
    const steps = new Uint8Array(this.steps);
    for (let i = 0; i < this.length; i++) {
      const { present } = this.pageOf(i);
      const at = this.offsetOf(i);
      for (let s = 0; s < steps.length; s++) steps[s]! |= present[at + s]!;
    }
    return steps;
  }

  #histogramsOf(index: number): HistogramRow | undefined {
    return this.#histograms.size === 0 ? undefined : this.#histograms.get(index);
  }

  /** Replaces the row of a series. */
  write(index: number, row: Row): void {
    const { steps } = this;
    const { values, present } = this.pageOf(index);
    const at = this.offsetOf(index);
    if (steps > LOOP_STEPS_MAX) {
      values.set(row.values, at);
      present.set(row.present, at);
    } else {
      for (let s = 0; s < steps; s++) {
        values[at + s] = row.values[s]!;
        present[at + s] = row.present[s]!;
      }
    }
    if (row.histograms !== undefined) this.#histograms.set(index, row.histograms);
    else if (this.#histograms.size > 0) this.#histograms.delete(index);
  }

  /** A series whose arrays are those of `into`, to which its row is copied. */
  read(index: number, into: Row): Series {
    const { values, present } = into;
    copyRow(this.pageOf(index), this.offsetOf(index), into);
    const labels = this.labels[index]!;
    const dropName = this.dropNames[index]!;
    return { labels, dropName, values, present, histograms: this.#histogramsOf(index) };
  }

  /** Pushes copies of all series, or of those in `order`. */
  emitTo(emit: Emit, order?: ArrayLike<number>): void {
    const row = newRow(this.steps);
    const count = order?.length ?? this.length;
    for (let i = 0; i < count; i++) emit(this.read(order === undefined ? i : order[i]!, row));
  }

  /** Like `emitTo`, for the last time: pages are freed as they are passed, while the receiver may fill its own. */
  drainTo(emit: Emit): void {
    const row = newRow(this.steps);
    for (let i = 0; i < this.length; i++) {
      if (i > 0 && this.offsetOf(i) === 0) this.#pages[(i >>> this.#shift) - 1] = FREED;
      const series = this.read(i, row);
      if (series.histograms !== undefined) this.#histograms.delete(i);
      emit(series);
    }
  }

  /** Undoes `holdSeries` for each. */
  release(budget: QueryBudget): void {
    for (let i = 0; i < this.length; i++) budget.releaseRow(this.steps);
    for (const histograms of this.#histograms.values()) budget.releaseHistograms(histograms);
  }

  /** The first page grows, so that a few series take little memory. */
  #makeRoom(index: number): void {
    const number = index >>> this.#shift;
    const page = this.#pages[number];
    if (page !== undefined && this.offsetOf(index) + this.steps <= page.values.length) return;
    const rows = Math.min(1 << this.#shift, Math.max(1, 8 * index));
    const longer = keptRow(rows * this.steps);
    if (page !== undefined) {
      longer.values.set(page.values);
      longer.present.set(page.present);
    }
    this.#pages[number] = longer;
  }
}
