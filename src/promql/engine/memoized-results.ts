import type { SharedExpr } from "../plan/shared.ts";
import { type Expr, inputsOf } from "../syntax/ast.ts";
import { type Annotations, NOWHERE, type Note } from "./annotations.ts";
import { type QueryBudget, samplesIn } from "./budget.ts";
import { copySeries, type Emit, type Series } from "./series.ts";

interface Memo {
  /** Where it was first evaluated. */
  readonly occurrence: Expr;
  readonly notes: readonly Note[];
  /** Undefined: too many samples, so it is evaluated each time. */
  series: Series[] | undefined;
  usesLeft: number;
}

/**
 * Memoizes common subexpressions and replays their series and annotations. A result that exceeds
 * the budget is evaluated again instead, so memoization never fails a query.
 */
export class MemoizedResults {
  readonly #annotations: Annotations;
  readonly #budget: QueryBudget;
  readonly #memos = new Map<SharedExpr, Memo>();

  constructor(annotations: Annotations, budget: QueryBudget) {
    this.#annotations = annotations;
    this.#budget = budget;
  }

  /** `evaluate` emits the series of `occurrence`. */
  vector(shared: SharedExpr, occurrence: Expr, emit: Emit, evaluate: (emit: Emit) => void): void {
    const memo = this.#memos.get(shared);
    if (memo === undefined) this.#record(shared, occurrence, emit, evaluate);
    else if (memo.series === undefined) evaluate(emit);
    else this.#repeat(memo, occurrence, emit);
  }

  #record(shared: SharedExpr, occurrence: Expr, emit: Emit, evaluate: (emit: Emit) => void): void {
    let series: Series[] | undefined = [];
    const notes = this.#annotations.overhear(() =>
      evaluate((one) => {
        if (series !== undefined) {
          if (this.#budget.tryHold(samplesIn(one))) series.push(copySeries(one));
          else series = this.#drop(series);
        }
        emit(one);
      }),
    );
    this.#memos.set(shared, { occurrence, notes, series, usesLeft: shared.length - 1 });
  }

  #drop(series: readonly Series[]): undefined {
    for (const one of series) this.#budget.release(samplesIn(one));
  }

  #repeat(memo: Memo, occurrence: Expr, emit: Emit): void {
    const positionOf = matchingPositions(memo.occurrence, occurrence);
    for (const note of memo.notes) {
      this.#annotations.add({ ...note, from: positionOf.get(note.from) ?? occurrence.from });
    }
    const isLast = --memo.usesLeft === 0;
    const { series = [] } = memo;
    if (isLast) memo.series = undefined;
    for (const one of series) {
      if (isLast) this.#budget.release(samplesIn(one));
      emit(isLast ? one : copySeries(one));
    }
  }
}

/** Maps the source positions of one expression to those of an equal one. */
function matchingPositions(
  known: Expr,
  other: Expr,
  positions = new Map([[NOWHERE, NOWHERE]]),
): Map<number, number> {
  positions.set(known.from, other.from);
  const inputs = inputsOf(other);
  inputsOf(known).forEach((input, i) => matchingPositions(input, inputs[i]!, positions));
  return positions;
}
