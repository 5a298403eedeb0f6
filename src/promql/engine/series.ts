import { OpError } from "../../base/errors.ts";
import type { Labels } from "../../model/labels.ts";
import type { QueryBudget } from "./budget.ts";
import { overlaidHistograms } from "./histogram-steps.ts";
import { labelKey } from "./label-ops.ts";
import { newRow, type Row } from "./rows.ts";

/**
 * One series on a grid of steps: a value where `present` is 1. Operators push series to an `Emit`; arrays of a pushed
 * series belong to the callee until it returns (it may write to them) and to the operator again afterwards.
 */
export interface Series extends Row {
  readonly labels: Labels;
  /** The metric name is to go at the end of the query (delayed name removal). */
  readonly dropName: boolean;
}

export type Emit = (series: Series) => void;

export function copySeries(series: Series): Series {
  const { values, present } = newRow(series.values.length);
  values.set(series.values);
  present.set(series.present);
  return { ...series, values, present };
}

export function countPresent(present: Uint8Array): number {
  let count = 0;
  for (let i = 0; i < present.length; i++) count += present[i]!;
  return count;
}

export function duplicateLabels(): OpError<"execution"> {
  return new OpError("execution", "vector cannot contain metrics with the same labelset");
}

/**
 * Series by label set, in the order of their first arrival. A series that arrives again with the same labels fills the
 * gaps of the first; two values for one step are Prometheus' duplicate labelset error.
 */
export class SeriesMerger {
  readonly #budget: QueryBudget;
  readonly #byKey = new Map<string, Series>();

  constructor(budget: QueryBudget) {
    this.#budget = budget;
  }

  /** Takes the series over: its arrays must be the caller's to give. */
  add(series: Series, key: string = labelKey(series.labels)): void {
    const known = this.#byKey.get(key);
    if (known === undefined) {
      this.#budget.holdSeries(series);
      this.#byKey.set(key, series);
      return;
    }
    // Whether the name goes is decided by what comes first in time.
    const isFirst =
      series.dropName !== known.dropName && series.present.indexOf(1) < known.present.indexOf(1);
    const histograms = overlaidHistograms(known, series);
    this.#budget.releaseHistograms(known.histograms);
    this.#budget.holdHistograms(histograms);
    this.#byKey.set(key, { ...known, dropName: (isFirst ? series : known).dropName, histograms });
    for (let step = 0; step < series.present.length; step++) {
      if (series.present[step] === 0) continue;
      if (known.present[step] === 1) throw duplicateLabels();
      known.present[step] = 1;
      known.values[step] = series.values[step]!;
    }
  }

  /** Pushes what was gathered, and holds it no more. */
  emitTo(emit: Emit): void {
    for (const [key, series] of this.#byKey) {
      this.#byKey.delete(key);
      this.#budget.releaseSeries(series);
      emit(series);
    }
  }
}

/** Refuses a second series with the same labels, whatever its steps. */
export class DuplicateGuard {
  readonly #keys = new Set<string>();

  check(labels: Labels): void {
    const before = this.#keys.size;
    this.#keys.add(labelKey(labels));
    if (this.#keys.size === before) throw duplicateLabels();
  }
}
