import { rowKernel } from "../../kernel/host/row-kernel.ts";
import { labelOrder } from "./label-order.ts";
import type { LabelTable } from "./label-table.ts";
import type { Emit } from "./series.ts";
import type { SeriesList } from "./series-list.ts";

/** At most k series of a group at a step, those with the greatest (`sign` 1) or least (-1) values: the best first, NaN last. */
export function bestK(
  list: SeriesList,
  group: Int32Array,
  step: number,
  k: number,
  sign: 1 | -1,
): number[] {
  const kernel = rowKernel();
  kernel.beginBest(Math.min(k, group.length));
  for (let i = 0; i < group.length; i++) {
    const series = group[i]!;
    const { values, present } = list.pageOf(series);
    const at = list.offsetOf(series) + step;
    if (present[at] === 1) kernel.offer(series, values[at]! * sign);
  }
  return kernel.takeBest();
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
