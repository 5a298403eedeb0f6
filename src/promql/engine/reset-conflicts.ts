/**
 * Prometheus warns when histograms that are counter resets are added to others that are not. It knows of resets only in selectors of
 * which it reads just counts and sums, so only operators above those warn.
 */
import { HISTOGRAM_NOTE } from "../../kernel/host/query-histograms.ts";
import type { QueryPlan } from "../plan/plan.ts";
import { type Expr, inputsOf, isTrim } from "../syntax/ast.ts";

const warningNodes = new WeakMap<QueryPlan, ReadonlySet<Expr>>();

/** Those of the HISTOGRAM_NOTE bits of `expr` that become annotations. */
export function reportedNotes(plan: QueryPlan, expr: Expr, notes: number): number {
  if ((notes & HISTOGRAM_NOTE.resetConflict) === 0) return notes;
  let nodes = warningNodes.get(plan);
  if (nodes === undefined) {
    const found = new Set<Expr>();
    collect(plan.expr, false, found);
    nodes = found;
    warningNodes.set(plan, nodes);
  }
  return nodes.has(expr) ? notes : notes & ~HISTOGRAM_NOTE.resetConflict;
}

function collect(expr: Expr, isCounted: boolean, found: Set<Expr>): boolean {
  if (expr.kind === "vector-selector" || expr.kind === "matrix-selector") return isCounted;
  if (expr.kind === "subquery" || (expr.kind === "binary" && isTrim(expr.op))) return false;
  const name = expr.kind === "call" ? expr.name : "";
  if (/^histogram_(quantiles?|fraction)$/.test(name)) return false;
  const isInside = isCounted || /^histogram_(count|sum|avg)$/.test(name);
  const hasSelector = inputsOf(expr)
    .map((input) => collect(input, isInside, found))
    .includes(true);
  if (hasSelector) found.add(expr);
  return hasSelector;
}
