import { sortGo } from "../functions/go-sort.ts";
import type { Series } from "./series.ts";

/**
 * At most k series of a group at a step, those with the greatest (`sign` 1) or least (-1) values: the best first, NaN last. Which ones of equal
 * series are chosen is up to the heap: this one is Go's, step by step, so that the choice is Prometheus'.
 */
export function bestK(group: readonly Series[], step: number, k: number, sign: 1 | -1): Series[] {
  // The worst of the chosen is on top; NaN is worse than everything, itself included.
  const isWorse = (a: Series, b: Series): boolean => {
    const value = a.values[step]!;
    return Number.isNaN(value) || value * sign < b.values[step]! * sign;
  };
  const heap: Series[] = [];
  for (const series of group) {
    if (series.present[step] === 0) continue;
    if (heap.length < k) {
      heap.push(series);
      rise(heap, isWorse);
      continue;
    }
    const worst = heap[0]!;
    const isNaN = Number.isNaN(worst.values[step]!);
    if (isNaN ? Number.isNaN(series.values[step]!) : !isWorse(worst, series)) continue;
    heap[0] = series;
    sink(heap, isWorse);
  }
  return sortGo(heap, (a, b) => isWorse(b, a));
}

/** Whether the best k are the same however the group is ordered: the one behind them is no match for the last of them. */
export function isClear(group: readonly Series[], step: number, k: number, sign: 1 | -1): boolean {
  const values = bestValues(group, step, k + 1, sign);
  return values.length <= k || isBetter(values[k - 1]!, values[k]!, sign);
}

/** Whether they come in the same order, too. */
export function isClearInOrder(
  group: readonly Series[],
  step: number,
  k: number,
  sign: 1 | -1,
): boolean {
  const values = bestValues(group, step, k + 1, sign);
  return values.every((value, i) => i === 0 || isBetter(values[i - 1]!, value, sign));
}

function bestValues(group: readonly Series[], step: number, k: number, sign: 1 | -1): number[] {
  return bestK(group, step, k, sign).map(({ values }) => values[step]!);
}

function isBetter(value: number, other: number, sign: 1 | -1): boolean {
  return Number.isNaN(other) ? !Number.isNaN(value) : value * sign > other * sign;
}

/** Series that are chosen at some steps, in the order in which they were first. */
export class ChosenSeries {
  readonly #steps = new Map<Series, Uint8Array>();

  /** 1 where the series is chosen; for the caller to write. */
  stepsOf(series: Series): Uint8Array {
    let steps = this.#steps.get(series);
    if (steps === undefined) {
      steps = new Uint8Array(series.present.length);
      this.#steps.set(series, steps);
    }
    return steps;
  }

  series(): Series[] {
    return [...this.#steps].map(([series, present]) => ({ ...series, present }));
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
