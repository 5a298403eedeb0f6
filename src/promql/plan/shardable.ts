/**
 * Aggregations that can be gathered over parts of the series, wherever these lie, and put together afterwards: then the rest of the query is
 * evaluated over few groups in place of many series.
 *
 *     histogram_quantile(0.9, sum by (le) (rate(latency_bucket[5m])))
 *                             ╰─ gathered for each shard ─────────╯
 */

import { pushAll } from "../../base/arrays.ts";
import type { GroupOp } from "../engine/group.ts";
import { candidateCount } from "../partial/candidates.ts";
import { type Aggregate, type AggregateOp, type Call, type Expr, inputsOf } from "../syntax/ast.ts";
import { functionInfo } from "../syntax/functions.ts";
import { valueType } from "../syntax/signatures.ts";
import { isDistinctWithoutNames } from "./distinct.ts";
import { type Grid, subqueryGrid } from "./grid.ts";
import { gridOf } from "./step-invariant.ts";

/** An expression that is evaluated for parts of its samples at different places. */
export interface QueryPart {
  readonly expr: Aggregate | Call;
  /** What puts the results together. */
  readonly op: GroupOp;
  /** When it is evaluated. */
  readonly grid: Grid;
}

const SHARDABLE_OPS: ReadonlySet<AggregateOp> = new Set<AggregateOp>([
  "sum",
  "avg",
  "min",
  "max",
  "count",
  "group",
]);

/** In the order of the text. None, if some series are needed outside of such aggregations: then the query has to stay whole. */
export function shardableParts(expr: Expr, grid: Grid): readonly QueryPart[] {
  return partsOf(expr, grid) ?? [];
}

function partsOf(expr: Expr, outer: Grid): QueryPart[] | undefined {
  const grid = gridOf(expr, outer);
  if (expr.kind === "vector-selector" || expr.kind === "matrix-selector") return undefined;
  if (expr.kind === "aggregate" && isShardable(expr) && isOfSingleSeries(expr.expr)) {
    return [{ expr, op: expr.op, grid }];
  }
  const inner = expr.kind === "subquery" ? subqueryGrid(expr, grid) : grid;
  const parts: QueryPart[] = [];
  for (const input of inputsOf(expr)) {
    const found = partsOf(input, inner);
    if (found === undefined) return undefined;
    pushAll(parts, found);
  }
  return parts;
}

function isShardable(expr: Aggregate): boolean {
  return SHARDABLE_OPS.has(expr.op) || candidateCount(expr) !== undefined;
}

/** Each series of the result is made of one that was selected, and no two can become equal, which would be an error. */
function isOfSingleSeries(expr: Expr): boolean {
  switch (expr.kind) {
    case "vector-selector":
    case "matrix-selector":
      return true;
    case "paren":
    case "subquery":
      return isOfSingleSeries(expr.expr);
    case "unary":
      return isOfSingleSeries(expr.expr) && isDistinctWithoutNames(expr.expr);
    case "binary":
      return isOneSeriesOf([expr.left, expr.right]);
    case "call":
      return functionInfo(expr.name).shardable && isOneSeriesOf(expr.args);
    default:
      return false;
  }
}

/** One of the inputs has series, the others are numbers that depend on none. */
function isOneSeriesOf(inputs: readonly Expr[]): boolean {
  const scalars = inputs.filter((input) => valueType(input) === "scalar");
  const [series, ...others] = inputs.filter((input) => !scalars.includes(input));
  return (
    series !== undefined &&
    others.length === 0 &&
    isOfSingleSeries(series) &&
    isDistinctWithoutNames(series) &&
    !scalars.some(readsSeries)
  );
}

function readsSeries(expr: Expr): boolean {
  const isSelector = expr.kind === "vector-selector" || expr.kind === "matrix-selector";
  return isSelector || inputsOf(expr).some(readsSeries);
}
