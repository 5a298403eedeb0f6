/** What operators do about series with equal labels: merge them, or refuse them. */
import { OpError } from "../../base/errors.ts";
import type { QueryBudget } from "./budget.ts";
import { HashIndex, IdIndex, mixHash, withRoom } from "./hash-index.ts";
import { overlaidHistograms } from "./histogram-steps.ts";
import type { LabelSet, LabelTable } from "./label-table.ts";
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

  /** Pushes what was gathered, and holds it no more. Call it once. `order`: of places, if not that of arrival. */
  emitTo(emit: Emit, order?: ArrayLike<number>): void {
    const release: Emit = (series) => {
      this.#budget.releaseSeries(series);
      emit(series);
    };
    if (order === undefined) this.#list?.drainTo(release);
    else this.#list?.emitTo(release, order);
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

/**
 * A DuplicateGuard that lets the sets be freed: it remembers 64 bits of hash of their text. A collision fails the query with the
 * duplicate error, and cannot change a result.
 */
export class HashedDuplicateGuard {
  readonly #table: LabelTable;
  readonly #index = new HashIndex();
  /** By entry; the index has the other half. */
  #highs = new Int32Array(16);

  constructor(table: LabelTable) {
    this.#table = table;
  }

  check(labels: LabelSet): void {
    const { sets, pairs, symbols } = this.#table;
    const { json, starts, ends } = symbols;
    let low = 0;
    let high = 0;
    for (let item = 2 * sets.starts[labels]!; item < 2 * sets.ends[labels]!; item++) {
      const symbol = pairs.items[2 * sets.items[item >>> 1]! + (item & 1)]!;
      for (let at = starts[symbol]!, end = ends[symbol]!; at < end; at++) {
        low = mixHash(low, json[at]!);
        high = Math.imul(high + json[at]!, 0x85ebca6b);
        high ^= high >>> 13;
      }
    }
    const index = this.#index;
    let slot = index.first(low);
    for (; index.slots[slot + 1] !== 0; slot = index.next(slot)) {
      const entry = index.slots[slot + 1]! - 1;
      if (index.slots[slot] === low && this.#highs[entry] === high) throw duplicateLabels();
    }
    const entry = index.add(slot, low);
    this.#highs = withRoom(this.#highs, entry + 1);
    this.#highs[entry] = high;
  }
}
