/**
 * Functions of long ranges that can be calculated for slices of the range and put together afterwards, series by series:
 *
 *     sum_over_time(m[30d])  ──►  sum_over_time(m[1d] offset 29d) … sum_over_time(m[1d])
 */

import { maxOf } from "../../base/arrays.ts";
import type { GroupOp } from "../engine/group.ts";
import {
  type Call,
  type Expr,
  hasFixedName,
  inputsOf,
  type MatrixSelector,
  unwrapParens,
} from "../syntax/ast.ts";
import { functionInfo } from "../syntax/functions.ts";
import type { Grid } from "./grid.ts";
import type { QueryPart } from "./shardable.ts";
import { rewrite } from "./tree.ts";

export interface TimeSlice {
  /** From 0 on, the earliest first. */
  readonly index: number;
  readonly count: number;
}

/** In the order of the text. None, if samples are needed outside of such functions: then the query has to stay whole. */
export function sliceableParts(expr: Expr, grid: Grid): readonly QueryPart[] {
  return partsOf(expr, grid) ?? [];
}

function partsOf(expr: Expr, grid: Grid): QueryPart[] | undefined {
  const part = sliceableCall(expr);
  if (part !== undefined) return [{ expr: part.call, op: part.op, grid }];
  if (expr.kind === "vector-selector" || expr.kind === "matrix-selector") return undefined;
  if (expr.kind === "subquery") return undefined;
  const parts = inputsOf(expr).map((input) => partsOf(input, grid));
  return parts.every((found) => found !== undefined) ? parts.flat() : undefined;
}

interface SliceableCall {
  readonly call: Call;
  readonly op: GroupOp;
  readonly range: MatrixSelector;
}

function sliceableCall(expr: Expr): SliceableCall | undefined {
  if (expr.kind !== "call") return undefined;
  const op = functionInfo(expr.name).range?.slices;
  const range = expr.args[0] && unwrapParens(expr.args[0]);
  // Without a fixed name two series may become equal, which would be an error.
  if (op === undefined || range?.kind !== "matrix-selector" || !hasFixedName(range.selector)) {
    return undefined;
  }
  // No function that can be sliced takes a modifier: the whole query reports that.
  return range.selector.modifier === undefined ? { call: expr, op, range } : undefined;
}

/** The longest range that is cut. */
export function sliceableRangeMs(expr: Expr): number {
  const range = sliceableCall(expr)?.range.rangeMs ?? 0;
  return Math.max(range, maxOf(inputsOf(expr).map(sliceableRangeMs)));
}

/** The same expression about one slice of each range. Slices share no sample: windows are open on the left. */
export function sliced(expr: Expr, { index, count }: TimeSlice): Expr {
  return rewrite(expr, (node) => {
    const part = sliceableCall(node);
    if (part === undefined) return node;
    const { selector, rangeMs } = part.range;
    const fromMs = Math.floor((rangeMs * index) / count);
    const toMs = Math.floor((rangeMs * (index + 1)) / count);
    const offsetMs = selector.offsetMs + rangeMs - toMs;
    const slice = { ...part.range, rangeMs: toMs - fromMs, selector: { ...selector, offsetMs } };
    return { ...part.call, args: [slice] };
  });
}
