import { sortGo } from "../functions/go-sort.ts";
import { labelOrder } from "./label-order.ts";
import type { LabelTable } from "./label-table.ts";
import type { Emit } from "./series.ts";
import type { SeriesList } from "./series-list.ts";

/**
 * At most k series of a group at a step, those with the greatest (`sign` 1) or least (-1) values: the best first, NaN last. Which ones of equal
 * series are chosen is up to the heap: this one is Go's, step by step, so that the choice is Prometheus'.
 */
export function bestK(
  list: SeriesList,
  group: Int32Array,
  step: number,
  k: number,
  sign: 1 | -1,
): number[] {
  // The worst of the chosen is on top; NaN is worse than everything, itself included.
  const heap: Ranked[] = [];
  let worst = 0;
  for (let i = 0; i < group.length; i++) {
    const series = group[i]!;
    const { values, present } = list.pageOf(series);
    const at = list.offsetOf(series) + step;
    const rank = values[at]! * sign;
    if ((heap.length >= k && !isBetter(rank, worst, 1)) || present[at] === 0) continue;
    if (heap.length < k) {
      heap.push({ series, rank });
      rise(heap, isWorse);
    } else {
      heap[0] = { series, rank };
      sink(heap, isWorse);
    }
    worst = heap[0]!.rank;
  }
  return sortGo(heap, (a, b) => isWorse(b, a)).map(({ series }) => series);
}

interface Ranked {
  readonly series: number;
  /** Its value times the sign: greater is better. */
  readonly rank: number;
}

function isWorse(a: Ranked, b: Ranked): boolean {
  return Number.isNaN(a.rank) || a.rank < b.rank;
}

/** Whether the best k are the same however the group is ordered: the one behind them is no match for the last of them. */
export function isClear(
  list: SeriesList,
  group: Int32Array,
  step: number,
  k: number,
  sign: 1 | -1,
): boolean {
  const values = bestValues(list, group, step, k + 1, sign);
  return values.length <= k || isBetter(values[k - 1]!, values[k]!, sign);
}

/** Whether they come in the same order, too. */
export function isClearInOrder(
  list: SeriesList,
  group: Int32Array,
  step: number,
  k: number,
  sign: 1 | -1,
): boolean {
  const values = bestValues(list, group, step, k + 1, sign);
  return values.every((value, i) => i === 0 || isBetter(values[i - 1]!, value, sign));
}

function bestValues(
  list: SeriesList,
  group: Int32Array,
  step: number,
  k: number,
  sign: 1 | -1,
): number[] {
  return bestK(list, group, step, k, sign).map((series) => list.valueAt(series, step));
}

function isBetter(value: number, other: number, sign: 1 | -1): boolean {
  return Number.isNaN(other) ? !Number.isNaN(value) : value * sign > other * sign;
}

/** Series that are chosen at some steps, in the order in which they were first. */
export class ChosenSeries {
  readonly #list: SeriesList;
  readonly #steps = new Map<number, Uint8Array>();

  constructor(list: SeriesList) {
    this.#list = list;
  }

  /** 1 where the series is chosen; for the caller to write. */
  stepsOf(series: number): Uint8Array {
    let steps = this.#steps.get(series);
    if (steps === undefined) {
      steps = new Uint8Array(this.#list.steps);
      this.#steps.set(series, steps);
    }
    return steps;
  }

  /** With a table, in the order of their labels. */
  emitTo(emit: Emit, table?: LabelTable): void {
    const chosen = [...this.#steps.keys()];
    const labels = chosen.map((series) => this.#list.labels[series]!);
    const order = table === undefined ? chosen : labelOrder(table, labels).map((i) => chosen[i]!);
    let next = 0;
    this.#list.emitTo((series) => {
      series.present.set(this.stepsOf(order[next++]!));
      emit(series);
    }, order);
  }
}

/** Brings the last item up to its place. */
function rise<Item>(heap: Item[], isLess: (a: Item, b: Item) => boolean): void {
  let at = heap.length - 1;
  while (at > 0) {
    const parent = (at - 1) >> 1;
    if (!isLess(heap[at]!, heap[parent]!)) return;
    [heap[at], heap[parent]] = [heap[parent]!, heap[at]!];
    at = parent;
  }
}

/** Brings the first item down to its place. */
function sink<Item>(heap: Item[], isLess: (a: Item, b: Item) => boolean): void {
  let at = 0;
  for (;;) {
    let child = 2 * at + 1;
    if (child >= heap.length) return;
    if (child + 1 < heap.length && isLess(heap[child + 1]!, heap[child]!)) child++;
    if (!isLess(heap[child]!, heap[at]!)) return;
    [heap[at], heap[child]] = [heap[child]!, heap[at]!];
    at = child;
  }
}
