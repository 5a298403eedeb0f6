/** What operators do about series with equal labels: merge them, or refuse them. */
import { OpError } from "../../base/errors.ts";
import type { QueryBudget } from "./budget.ts";
import { IdIndex } from "./hash-index.ts";
import { overlaidHistograms } from "./histogram-steps.ts";
import type { LabelSet } from "./label-table.ts";
import { newRow, type Row } from "./rows.ts";
import type { Emit, Series } from "./series.ts";
import { SeriesList } from "./series-list.ts";

function duplicateLabels(): OpError<"execution"> {
  return new OpError("execution", "vector cannot contain metrics with the same labelset");
}

/**
 * Series by label set, in the order of their first arrival. A series that arrives again with the same labels fills the
 * gaps of the first; two values for one step are Prometheus' duplicate labelset error.
 */
export class SeriesMerger {
  readonly #budget: QueryBudget;
  readonly #index = new IdIndex();
  #list: SeriesList | undefined;
  #row: Row | undefined;

  constructor(budget: QueryBudget) {
    this.#budget = budget;
  }

  /** Distinct label sets so far. */
  get size(): number {
    return this.#index.size;
  }

  /** How many others arrived before these labels first did; -1 if they never did. */
  placeOf(labels: LabelSet): number {
    return this.#index.find(labels);
  }

  /** Copies the series. `onOverlap` makes the error for a step that has a value already. */
  add(series: Series, onOverlap: () => Error = duplicateLabels): void {
    const list = (this.#list ??= new SeriesList(series.values.length));
    const index = this.#index.add(series.labels);
    if (index === list.length) {
      this.#budget.holdSeries(series);
      list.push(series);
      return;
    }
    const known = list.read(index, (this.#row ??= newRow(list.steps)));
    // Whether the name goes is decided by what comes first in time.
    if (
      series.dropName !== known.dropName &&
      series.present.indexOf(1) < known.present.indexOf(1)
    ) {
      list.dropNames[index] = series.dropName;
    }
    const histograms = overlaidHistograms(known, series);
    const { values, present } = known;
    for (let step = 0; step < present.length; step++) {
      if (series.present[step] === 0) continue;
      if (present[step] === 1) throw onOverlap();
      present[step] = 1;
      values[step] = series.values[step]!;
    }
    this.#budget.releaseHistograms(known.histograms);
    this.#budget.holdHistograms(histograms);
    list.write(index, { values, present, histograms });
  }

  /** Pushes what was gathered, and holds it no more. Call it once. */
  emitTo(emit: Emit): void {
    this.#list?.drainTo((series) => {
      this.#budget.releaseSeries(series);
      emit(series);
    });
  }
}

/** Refuses a second series with the same labels, whatever its steps. */
export class DuplicateGuard {
  readonly #seen = new IdIndex();

  check(labels: LabelSet): void {
    const before = this.#seen.size;
    if (this.#seen.add(labels) !== before) throw duplicateLabels();
  }
}
