/** An expression as `parse_query` answers it: Prometheus' JSON of its tree, which its page draws. Members are in Go's order, the alphabet's. */
import type {
  AtModifier,
  Binary,
  DurationExpr,
  Expr,
  NumberLiteral,
  SelectorMatcher,
  VectorSelector,
} from "./ast.ts";
import { type FunctionName, functionInfo } from "./functions.ts";
import { formatFloat } from "./go-text.ts";
import { signedNumber } from "./printer.ts";
import { valueType } from "./signatures.ts";

export function astJson(expr: Expr): object {
  const literal = signedNumber(expr);
  if (literal !== undefined) return { type: "numberLiteral", val: formatFloat(literal.value) };
  switch (expr.kind) {
    case "string":
      return { type: "stringLiteral", val: expr.value.toWellFormed() };
    case "vector-selector":
      return { ...selectorJson(expr), type: "vectorSelector" };
    case "matrix-selector":
      return {
        ...selectorJson(expr.selector),
        range: literalMs(expr.rangeMs, expr.rangeExpr),
        rangeExpr: durationJson(expr.rangeExpr),
        type: "matrixSelector",
      };
    case "subquery":
      return {
        expr: astJson(expr.expr),
        offset: literalMs(expr.offsetMs, expr.offsetExpr),
        offsetExpr: durationJson(expr.offsetExpr),
        range: literalMs(expr.rangeMs, expr.rangeExpr),
        rangeExpr: durationJson(expr.rangeExpr),
        ...atJson(expr.at),
        step: literalMs(expr.stepMs, expr.stepExpr),
        stepExpr: durationJson(expr.stepExpr),
        type: "subquery",
      };
    case "paren":
      return { expr: astJson(expr.expr), type: "parenExpr" };
    case "unary":
      return { expr: astJson(expr.expr), op: expr.op, type: "unaryExpr" };
    case "binary":
      return {
        bool: expr.returnBool,
        lhs: astJson(expr.left),
        matching: matchingJson(expr),
        op: expr.op,
        rhs: astJson(expr.right),
        type: "binaryExpr",
      };
    case "aggregate":
      return {
        expr: astJson(expr.expr),
        grouping: expr.writtenGrouping,
        op: expr.op,
        param: expr.param === undefined ? null : astJson(expr.param),
        type: "aggregation",
        without: expr.without,
      };
    case "call":
      return { args: expr.args.map(astJson), func: functionJson(expr.name), type: "call" };
    default:
      return expr satisfies { kind: "number" };
  }
}

function selectorJson(selector: VectorSelector): object {
  const { at, matchers, metric, modifier, offsetMs, offsetExpr } = selector;
  return {
    anchored: modifier === "anchored",
    matchers: matchers.map(matcherJson),
    name: metric,
    offset: literalMs(offsetMs, offsetExpr),
    offsetExpr: durationJson(offsetExpr),
    smoothed: modifier === "smoothed",
    ...atJson(at),
  };
}

function durationJson(node: DurationExpr | NumberLiteral | undefined): object | null {
  if (node === undefined) return null;
  const type = "durationExpr";
  if (node.kind === "duration") {
    const { left, op, right, inParens } = node;
    return { lhs: durationJson(left), op, rhs: durationJson(right), type, wrapped: inParens };
  }
  const number = { duration: node.isDuration, type: "numberLiteral", val: formatFloat(node.value) };
  return node.inParens === true ? { lhs: null, op: "+", rhs: number, type, wrapped: true } : number;
}

/** Prometheus evaluates duration arithmetic after parsing, so its tree has 0 there. */
function literalMs(durationMs: number, arithmetic: DurationExpr | undefined): number {
  return arithmetic === undefined ? durationMs : 0;
}

function matcherJson({ name, type, value }: SelectorMatcher): object {
  return { name, type, value: value.toWellFormed() };
}

function atJson(at: AtModifier | undefined): object {
  return {
    startOrEnd: at === undefined || at.kind === "time" ? null : at.kind,
    timestamp: at?.kind === "time" ? at.timeMs : null,
  };
}

/** Only an operation between two vectors has one. */
function matchingJson({ left, right, matching }: Binary): object | null {
  if (matching === undefined || valueType(left) !== "vector" || valueType(right) !== "vector") {
    return null;
  }
  const { card, fill, include, labels, on } = matching;
  const fillValues = { lhs: fillJson(fill?.left), rhs: fillJson(fill?.right) };
  return { card, fillValues, include, labels, on };
}

/** JSON has no number for NaN and the infinities, and null would mean no fill. */
function fillJson(value: number | undefined): number | string | null {
  if (value === undefined) return null;
  return Number.isFinite(value) ? value : formatFloat(value);
}

function functionJson(name: FunctionName): object {
  const { args, returns, variadic } = functionInfo(name);
  return { argTypes: args, name, returnType: returns, variadic };
}
