import { maxOf } from "../../base/arrays.ts";
import { OpError } from "../../base/errors.ts";
import type { EvaluateLimits } from "../engine/budget.ts";
import { tooManySamples, tooMuchMemory } from "../engine/budget.ts";
import { type Expr, inputsOf } from "../syntax/ast.ts";
import { type Grid, subqueryGrid } from "./grid.ts";
import type { QueryPlan } from "./plan.ts";
import { gridOf } from "./step-invariant.ts";

/**
 * One series on the steps of a subquery: a row in the kernel with its parameters (17 bytes), the row that is held (9), the times of
 * the steps (8) and the points that the outer function sees (16).
 */
const SUBQUERY_STEP_BYTES = 50;

/** A gigabyte for each series. */
export const SUBQUERY_STEPS_MAX = 20_000_000;

/**
 * Refuses what would fail with a single series, before anything is read: `max_over_time(m[365d:1s])`. Whether there is a series at all
 * is not known yet, and does not matter to somebody who wants to know what is wrong with the query.
 */
export function checkSubqueries(plan: QueryPlan, limits: EvaluateLimits): void {
  const steps = subquerySteps(plan.expr, plan.grid);
  const { samplesMax, memoryBytesMax = 0 } = limits;
  if (samplesMax > 0 && steps > samplesMax) throw tooManySamples(samplesMax);
  if (steps > SUBQUERY_STEPS_MAX) {
    throw new OpError(
      "execution",
      `query processing would load too many samples into memory: its subqueries have ${steps} steps (limit: ${SUBQUERY_STEPS_MAX}); raise their step or shorten their range`,
    );
  }
  if (memoryBytesMax > 0 && steps * SUBQUERY_STEP_BYTES > memoryBytesMax) {
    throw tooMuchMemory(memoryBytesMax);
  }
}

/** Steps of subqueries within each other are held at the same time, those beside each other may not be. */
function subquerySteps(expr: Expr, outer: Grid): number {
  const grid = gridOf(expr, outer);
  const inner = expr.kind === "subquery" ? subqueryGrid(expr, grid) : grid;
  const own = expr.kind === "subquery" ? inner.count : 0;
  return own + Math.max(0, maxOf(inputsOf(expr).map((input) => subquerySteps(input, inner))));
}
