/** Tells from a query's text whether a program can evaluate it. Its labels may still rule that out (compile.ts). */
import { isWindowFunction } from "../../kernel/host/query-kernel.ts";
import { BINARY_NUMBERS, FOLD_NUMBERS } from "../../kernel/host/row-kernel.ts";
import { STACK_DEPTH_MAX } from "../../kernel/layout/program.ts";
import type { QueryPlan } from "../plan/plan.ts";
import { type Call, type Expr, inputsOf, isSetOp, unwrapParens } from "../syntax/ast.ts";
import { functionInfo } from "../syntax/functions.ts";
import { valueType } from "../syntax/signatures.ts";

/** `parsed` is the tree before planning, which replaces what depends on the request by numbers. */
export function isProgrammable(parsed: Expr, { expr, isInstant, options }: QueryPlan): boolean {
  const root = unwrapParens(expr);
  if (options.delayedNameRemoval || valueType(root) !== "vector") return false;
  const nodes: Expr[] = [root];
  for (const node of nodes) {
    if (!isCovered(node, !isInstant || node === root, isInstant)) return false;
    for (const input of inputsOf(node)) nodes.push(unwrapParens(input));
    if (nodes.length > STACK_DEPTH_MAX) return false;
  }
  return !dependsOnRequest(parsed);
}

/** The order in which an instant topk gives its series depends on their values, so nothing can be prepared above it. */
function isCovered(node: Expr, mayChoose: boolean, isInstant: boolean): boolean {
  switch (node.kind) {
    case "number":
    case "unary":
      return true;
    case "vector-selector":
      return node.modifier === undefined;
    case "matrix-selector":
      return node.selector.modifier === undefined;
    case "binary":
      return isSetOp(node.op) || (node.op in BINARY_NUMBERS && node.matching?.fill === undefined);
    case "aggregate": {
      if (node.op !== "topk" && node.op !== "bottomk") return node.op in FOLD_NUMBERS;
      const hasGroups = node.without || node.grouping.length > 0;
      return mayChoose && !(isInstant && hasGroups) && isWithin(node.param, 1, 2 ** 31);
    }
    case "call":
      return isCoveredCall(node);
    default:
      return false;
  }
}

/** A quantile outside of its range needs a warning. */
function isCoveredCall({ name, args }: Call): boolean {
  if (name === "histogram_quantile" || name === "quantile_over_time")
    return isWithin(args[0], 0, 1);
  if (name === "predict_linear") return args[1]?.kind === "number";
  return name === "time" || name === "vector" || isWindowFunction(name);
}

function isWithin(expr: Expr | undefined, least: number, most: number): boolean {
  return expr?.kind === "number" && expr.value >= least && expr.value <= most;
}

function dependsOnRequest(expr: Expr): boolean {
  if (expr.kind === "call" && functionInfo(expr.name).dependsOn === "request") return true;
  if (expr.kind === "matrix-selector")
    return expr.rangeExpr !== undefined || dependsOnRequest(expr.selector);
  if (expr.kind === "vector-selector") return (expr.at ?? expr.offsetExpr) !== undefined;
  return inputsOf(expr).some(dependsOnRequest);
}
