/** An expression as `parse_query` answers it: Prometheus 3.5's JSON of its tree, which its page draws. Members are in Go's order, the alphabet's. */
import type {
  AtModifier,
  Binary,
  DurationExpr,
  Expr,
  SelectorMatcher,
  VectorSelector,
} from "./ast.ts";
import { formatFloat } from "./go-text.ts";
import { signedNumber } from "./printer.ts";
import { functionSignature, valueType } from "./signatures.ts";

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
        type: "matrixSelector",
      };
    case "subquery":
      return {
        expr: astJson(expr.expr),
        offset: literalMs(expr.offsetMs, expr.offsetExpr),
        range: literalMs(expr.rangeMs, expr.rangeExpr),
        ...atJson(expr.at),
        step: literalMs(expr.stepMs, expr.stepExpr),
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

function selectorJson({ at, matchers, metric, offsetMs, offsetExpr }: VectorSelector): object {
  const offset = literalMs(offsetMs, offsetExpr);
  return { matchers: matchers.map(matcherJson), name: metric, offset, ...atJson(at) };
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
  const { card, include, labels, on } = matching;
  return { card, include, labels, on };
}

function functionJson(name: string): object {
  const signature = functionSignature(name);
  return {
    argTypes: signature?.args,
    name,
    returnType: signature?.returns,
    variadic: signature?.variadic,
  };
}
