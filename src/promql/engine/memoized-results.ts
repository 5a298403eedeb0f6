import type { SharedExpr } from "../plan/shared.ts";
import { type Expr, inputsOf } from "../syntax/ast.ts";
import { type Annotations, NOWHERE, type Note } from "./annotations.ts";
import type { QueryBudget } from "./budget.ts";
import { copySeries, type Emit, type Series } from "./series.ts";

/** The result of an expression that the query has more than once. */
interface Kept {
  /** Where it was evaluated. */
  readonly place: Expr;
  readonly notes: readonly Note[];
  /** undefined: there were too many samples, so it is evaluated each time. */
  series: Series[] | undefined;
  placesLeft: number;
}

/**
 * Evaluates common sub-expressions at their first place and repeats the result at the others, with the annotations that belong there.
 * Keeping a result must not be what makes a query fail: one that is too large is evaluated again.
 */
export class KeptResults {
  readonly #annotations: Annotations;
  readonly #budget: QueryBudget;
  readonly #kept = new Map<SharedExpr, Kept>();

  constructor(annotations: Annotations, budget: QueryBudget) {
    this.#annotations = annotations;
    this.#budget = budget;
  }

  /** `evaluate` gives the series of the expression at `place`. */
  vector(shared: SharedExpr, place: Expr, emit: Emit, evaluate: (emit: Emit) => void): void {
    const kept = this.#kept.get(shared);
    if (kept === undefined) this.#record(shared, place, emit, evaluate);
    else if (kept.series === undefined) evaluate(emit);
    else this.#repeat(kept, place, emit);
  }

  #record(shared: SharedExpr, place: Expr, emit: Emit, evaluate: (emit: Emit) => void): void {
    let series: Series[] | undefined = [];
    const notes = this.#annotations.overhear(() =>
      evaluate((one) => {
        if (series !== undefined) {
          if (this.#budget.tryHold(one.values.length)) series.push(copySeries(one));
          else series = this.#drop(series);
        }
        emit(one);
      }),
    );
    this.#kept.set(shared, { place, notes, series, placesLeft: shared.length - 1 });
  }

  #drop(series: readonly Series[]): undefined {
    for (const { values } of series) this.#budget.release(values.length);
  }

  #repeat(kept: Kept, place: Expr, emit: Emit): void {
    const placeOf = samePlaces(kept.place, place);
    for (const note of kept.notes) {
      this.#annotations.add({ ...note, from: placeOf.get(note.from) ?? place.from });
    }
    const isLast = --kept.placesLeft === 0;
    const { series = [] } = kept;
    if (isLast) kept.series = undefined;
    for (const one of series) {
      if (isLast) this.#budget.release(one.values.length);
      emit(isLast ? one : copySeries(one));
    }
  }
}

/** Where the parts of one expression stand in another that is written the same. */
function samePlaces(
  known: Expr,
  other: Expr,
  places = new Map([[NOWHERE, NOWHERE]]),
): Map<number, number> {
  places.set(known.from, other.from);
  const inputs = inputsOf(other);
  inputsOf(known).forEach((input, i) => samePlaces(input, inputs[i]!, places));
  return places;
}
