/**
 * A subquery collects its steps by their labels, so a writer must have the same labels at all steps of one window. The selectors inside
 * therefore tell writers apart over the whole window. Windows that agree on the labels share one evaluation.
 */
import type { EvalContext } from "../engine/eval-context.ts";
import type { Emit } from "../engine/series.ts";
import { type Grid, subqueryGrid } from "../plan/grid.ts";
import { type Expr, inputsOf, type Subquery, type VectorSelector } from "../syntax/ast.ts";
import { type EvaluatePart, Pieces, partOfGrid } from "./pieces.ts";
import type { Stretch } from "./point.ts";
import { dropsStartLabel } from "./point-groups.ts";

/** `evaluate` evaluates the subquery, or a function of it. */
export function overSubqueryWindows(
  context: EvalContext,
  subquery: Subquery,
  grid: Grid,
  evaluate: EvaluatePart,
  emit: Emit,
): void {
  // A query that reads shared series is neither sharded nor sliced.
  const collected = context.isWhole ? collectedSelectors(context, subquery, []) : [];
  if (collected.length === 0) {
    evaluate(grid, 0, emit);
    return;
  }
  const pieces = new Pieces(context, grid.count);
  const evaluateSteps = (steps: Stretch): void => {
    const splits = new Set<number>();
    for (const { selector, path } of collected) {
      const grids = Array.from({ length: steps.to - steps.from }, (_, i) => {
        const step = partOfGrid(grid, { from: steps.from + i, to: steps.from + i + 1 });
        return path.reduce(
          (outer, one) => (outer.count > 0 ? subqueryGrid(one, outer) : outer),
          step,
        );
      });
      context.subqueryWindows.set(selector, { grids, splits });
    }
    // The inside of a subquery is complete before its first series is emitted.
    const keep = pieces.keeping(steps.from, () => splits.size === 0);
    evaluate(partOfGrid(grid, steps), steps.from, keep);
    if (splits.size === 0) return;
    let { from } = steps;
    for (const split of Uint32Array.from(splits.add(steps.to - steps.from)).sort()) {
      evaluateSteps({ from, to: steps.from + split });
      from = steps.from + split;
    }
  };
  evaluateSteps({ from: 0, to: grid.count });
  for (const { selector } of collected) context.subqueryWindows.delete(selector);
  pieces.drainTo(emit);
}

interface Collected {
  readonly selector: VectorSelector;
  /** These are the subqueries around the selector, from the outermost one. */
  readonly path: readonly Subquery[];
}

/** Finds the selectors whose `otel_start_time` reaches the subquery, unless it also reaches one further out. */
function collectedSelectors(
  context: EvalContext,
  expr: Expr,
  path: readonly Subquery[],
): Collected[] {
  const selector = expr.kind === "matrix-selector" ? expr.selector : expr;
  if (selector.kind === "vector-selector") {
    const isShared = context.pointsOf(selector)?.groups.some(({ shared }) => shared.length > 0);
    return isShared && !context.subqueryWindows.has(selector) ? [{ selector, path }] : [];
  }
  if (expr.kind === "aggregate" && dropsStartLabel(expr)) return [];
  const below = expr.kind === "subquery" ? [...path, expr] : path;
  return inputsOf(expr).flatMap((input) => collectedSelectors(context, input, below));
}
