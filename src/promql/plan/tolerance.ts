/**
 * Which queries may read downsampled data on their own accord: those in which a small relative error of the range functions stays
 * small, and cannot add or remove a point. That holds for sums, products and quotients of non-negative values. It does not hold for
 * differences, comparisons, rankings or quantiles of histograms.
 */

import { maxOf } from "../../base/arrays.ts";
import { type Aggregate, type Call, type Expr, inputsOf, rangeSelector } from "../syntax/ast.ts";
import { functionInfo } from "../syntax/functions.ts";
import { windowUse } from "./downsampled.ts";

export interface Tolerance {
  /** The relative error allowed for each range function. */
  readonly share: number;
  /** Calls that are summed directly, so that only the error of each sum matters. */
  readonly sums: ReadonlyMap<Expr, Aggregate>;
}

/** Errors compound in products and quotients; this much in total stays below 1 %. */
const ERROR_MAX = 0.0098;

const STABLE_AGGREGATIONS = new Set(["sum", "avg", "min", "max", "count", "group"]);
const STABLE_OPERATORS = new Set(["+", "and", "or", "unless"]);

/** Undefined: the query needs raw data. */
export function toleranceOf(expr: Expr): Tolerance | undefined {
  const sums = new Map<Expr, Aggregate>();
  const factors = factorsOf(expr, sums);
  return factors > 0 && factors < Infinity ? { share: ERROR_MAX / factors, sums } : undefined;
}

/** By how much the expression multiplies a relative error; Infinity if there is no limit. */
function factorsOf(expr: Expr, sums: Map<Expr, Aggregate>): number {
  const inputs = (): number[] => inputsOf(expr).map((input) => factorsOf(input, sums));
  switch (expr.kind) {
    case "string":
      return 0;
    case "number":
      return expr.value >= 0 ? 0 : Infinity;
    case "paren":
      return maxOf(inputs());
    case "aggregate":
      if (expr.op === "sum" || expr.op === "avg") sums.set(expr.expr, expr);
      return STABLE_AGGREGATIONS.has(expr.op) ? maxOf(inputs()) : Infinity;
    case "binary":
      if (expr.matching?.fill !== undefined) return Infinity;
      if (expr.op === "*" || expr.op === "/") return inputs().reduce((left, right) => left + right);
      return STABLE_OPERATORS.has(expr.op) ? maxOf(inputs()) : Infinity;
    case "call":
      if (functionInfo(expr.name).boundsError) return maxOf(inputs());
      return isChecked(expr) ? 1 : Infinity;
    default:
      return Infinity;
  }
}

function isChecked({ name, args: [range] }: Call): boolean {
  const selector = range && rangeSelector(range);
  return selector !== undefined && windowUse(name, selector).check !== undefined;
}
