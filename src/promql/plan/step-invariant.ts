import type { Expr } from "../syntax/ast.ts";
import { functionInfo } from "../syntax/functions.ts";
import { valueType } from "../syntax/signatures.ts";
import type { Grid } from "./grid.ts";

/** The same value at every evaluation time: evaluated once. */
export function isStepInvariant(expr: Expr): boolean {
  switch (expr.kind) {
    case "number":
    case "string":
      return true;
    case "vector-selector":
      return expr.at !== undefined;
    case "matrix-selector":
      return expr.selector.at !== undefined;
    case "subquery":
      return expr.at !== undefined;
    case "paren":
    case "unary":
      return isStepInvariant(expr.expr);
    case "aggregate":
      return (
        isStepInvariant(expr.expr) && (expr.param === undefined || isStepInvariant(expr.param))
      );
    case "binary":
      return isStepInvariant(expr.left) && isStepInvariant(expr.right);
    case "call":
      return functionInfo(expr.name).dependsOn !== "step-time" && expr.args.every(isStepInvariant);
  }
}

/** The steps at which an expression is evaluated when `grid` asks for it; its value at the others is the same. */
export function gridOf(expr: Expr, grid: Grid): Grid {
  const isOnce = grid.count > 1 && valueType(expr) === "vector" && isStepInvariant(expr);
  return isOnce ? { ...grid, count: 1 } : grid;
}
