import { METRIC_NAME } from "../../model/labels.ts";
import type { MatchType } from "../../model/matchers.ts";
import type { FunctionName, RangeModifier, ValueType } from "./functions.ts";

/**
 * PromQL expressions as a typed tree. `from` and `to` are offsets into the query text (UTF-16 units), for messages.
 * Trees are made by `parseExpr` only, which has checked types, arities and regular expressions: the engine trusts them.
 */
export type Expr =
  | NumberLiteral
  | StringLiteral
  | VectorSelector
  | MatrixSelector
  | Subquery
  | Paren
  | Unary
  | Binary
  | Aggregate
  | Call;

interface Spanned {
  readonly from: number;
  readonly to: number;
}

export interface NumberLiteral extends Spanned {
  readonly kind: "number";
  readonly value: number;
  /** Written as a duration ("5m"), which is its value in seconds. */
  readonly isDuration: boolean;
  /** Only within a duration expression. */
  readonly inParens?: boolean;
}

export interface StringLiteral extends Spanned {
  readonly kind: "string";
  readonly value: string;
}

export interface VectorSelector extends Spanned {
  readonly kind: "vector-selector";
  /** The metric name outside of the braces; "" if there is none. */
  readonly metric: string;
  /** In the order of the text; a metric name outside of the braces comes last, as `__name__=`. */
  readonly matchers: readonly SelectorMatcher[];
  readonly offsetMs: number;
  /** What `offsetMs` was calculated from. */
  readonly offsetExpr?: DurationExpr;
  readonly at: AtModifier | undefined;
  readonly modifier?: RangeModifier;
}

/**
 * An expression in place of a duration: `[5m * 2]`, `[max_of(step(), 1m)]`. If it has `step()` or `range()`, the milliseconds beside it
 * are unknown (NaN) until the query is planned.
 */
export interface DurationExpr extends Spanned {
  readonly kind: "duration";
  readonly op: "+" | "-" | "*" | "/" | "%" | "^" | "min_of" | "max_of" | "step" | "range";
  /** Absent in a sign, `step()` and `range()`. */
  readonly left: DurationExpr | NumberLiteral | undefined;
  /** Absent in `step()` and `range()`. */
  readonly right: DurationExpr | NumberLiteral | undefined;
  readonly inParens: boolean;
}

export interface SelectorMatcher {
  readonly type: MatchType;
  readonly name: string;
  readonly value: string;
}

export type AtModifier =
  | { readonly kind: "time"; readonly timeMs: number }
  | { readonly kind: "start" }
  | { readonly kind: "end" };

/** The range vector of a selector: its offset, @ and modifier stand in the selector. */
export interface MatrixSelector extends Spanned {
  readonly kind: "matrix-selector";
  readonly selector: VectorSelector;
  readonly rangeMs: number;
  readonly rangeExpr?: DurationExpr;
}

export interface Subquery extends Spanned {
  readonly kind: "subquery";
  readonly expr: Expr;
  readonly rangeMs: number;
  readonly rangeExpr?: DurationExpr;
  /** 0 = the engine's default. */
  readonly stepMs: number;
  readonly stepExpr?: DurationExpr;
  readonly offsetMs: number;
  /** What `offsetMs` was calculated from. */
  readonly offsetExpr?: DurationExpr;
  readonly at: AtModifier | undefined;
}

export interface Paren extends Spanned {
  readonly kind: "paren";
  readonly expr: Expr;
}

export interface Unary extends Spanned {
  readonly kind: "unary";
  readonly op: "+" | "-";
  readonly expr: Expr;
}

export type ArithmeticOp = "+" | "-" | "*" | "/" | "%" | "^" | "atan2";
export type ComparisonOp = "==" | "!=" | ">" | "<" | ">=" | "<=";
export type SetOp = "and" | "or" | "unless";
/** Keep the observations of a histogram below (`</`) or above (`>/`) a value. */
export type TrimOp = "</" | ">/";
export type BinaryOp = ArithmeticOp | ComparisonOp | SetOp | TrimOp;

export interface Binary extends Spanned {
  readonly kind: "binary";
  readonly op: BinaryOp;
  readonly left: Expr;
  readonly right: Expr;
  readonly returnBool: boolean;
  /** Only between two vectors. */
  readonly matching: VectorMatching | undefined;
}

export interface VectorMatching {
  readonly card: "one-to-one" | "many-to-one" | "one-to-many" | "many-to-many";
  /** true: match by `labels` only; false: by all labels but `labels` and the metric name. */
  readonly on: boolean;
  readonly labels: readonly string[];
  /** Labels that group_left and group_right copy from the "one" side. */
  readonly include: readonly string[];
  /** Values of `fill`, `fill_left` and `fill_right`, for operands that are missing. Absent: there is none. */
  readonly fill?: { readonly left?: number; readonly right?: number };
}

export const AGGREGATE_OPS = [
  "sum",
  "avg",
  "min",
  "max",
  "count",
  "group",
  "stddev",
  "stdvar",
  "topk",
  "bottomk",
  "quantile",
  "count_values",
  "limitk",
  "limit_ratio",
] as const;

export type AggregateOp = (typeof AGGREGATE_OPS)[number];

export function isExperimentalAggregate(op: AggregateOp): boolean {
  return op === "limitk" || op === "limit_ratio";
}

export interface Aggregate extends Spanned {
  readonly kind: "aggregate";
  readonly op: AggregateOp;
  readonly expr: Expr;
  readonly param: Expr | undefined;
  readonly without: boolean;
  /** Sorted, each once. */
  readonly grouping: readonly string[];
  /** The same as the text has them. */
  readonly writtenGrouping: readonly string[];
}

export interface Call extends Spanned {
  readonly kind: "call";
  readonly name: FunctionName;
  readonly args: readonly Expr[];
}

export type { RangeModifier, ValueType };

const COMPARISONS: ReadonlySet<BinaryOp> = new Set<BinaryOp>(["==", "!=", ">", "<", ">=", "<="]);
const SET_OPS: ReadonlySet<BinaryOp> = new Set<BinaryOp>(["and", "or", "unless"]);

export function isComparison(op: BinaryOp): op is ComparisonOp {
  return COMPARISONS.has(op);
}

export function isSetOp(op: BinaryOp): op is SetOp {
  return SET_OPS.has(op);
}

export function isTrim(op: BinaryOp): op is TrimOp {
  return op === "</" || op === ">/";
}

/** Whether an operator other than a set operator leaves its result the metric name. */
export function keepsMetricName({ op, returnBool }: Binary): boolean {
  return isTrim(op) || (isComparison(op) && !returnBool);
}

export function unwrapParens(expr: Expr): Expr {
  let inner = expr;
  while (inner.kind === "paren") inner = inner.expr;
  return inner;
}

/** The value of a string argument, parentheses aside. */
export function stringValue(expr: Expr | undefined): string | undefined {
  if (expr === undefined) return undefined;
  const inner = unwrapParens(expr);
  return inner.kind === "string" ? inner.value : undefined;
}

/** Selects exactly one metric: its series differ in other labels than the name. */
export function hasFixedName(selector: VectorSelector): boolean {
  return selector.matchers.some(
    ({ type, name, value }) => name === METRIC_NAME && type === "=" && value !== "",
  );
}

/** The selector under a range vector, if it is no subquery. */
export function rangeSelector(expr: Expr): VectorSelector | undefined {
  const inner = unwrapParens(expr);
  return inner.kind === "matrix-selector" ? inner.selector : undefined;
}

/** The expressions that a node is made of, in the order of the text. */
export function inputsOf(node: Expr): readonly Expr[] {
  switch (node.kind) {
    case "number":
    case "string":
    case "vector-selector":
    case "matrix-selector":
      return [];
    case "paren":
    case "unary":
    case "subquery":
      return [node.expr];
    case "binary":
      return [node.left, node.right];
    case "aggregate":
      return node.param === undefined ? [node.expr] : [node.param, node.expr];
    case "call":
      return node.args;
  }
}
