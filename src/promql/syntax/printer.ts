/**
 * Expressions as text in Prometheus' two layouts. `printLine` is its `String()`, for messages; `printPretty` its `Prettify`, for people:
 * whatever is longer than a line is taken apart, one operand a line, and indented by its depth.
 *
 * Where 3.5 prints an expression that means something else (`ignoring () group_left`, quoted names in `on`), this prints what later
 * versions do.
 */
import { Buffer } from "node:buffer";
import { OpError } from "../../base/errors.ts";
import { compareText } from "../../base/text-order.ts";
import type {
  Aggregate,
  AtModifier,
  Binary,
  DurationExpr,
  Expr,
  MatrixSelector,
  NumberLiteral,
  SelectorMatcher,
  Subquery,
  VectorSelector,
} from "./ast.ts";
import { hasFunction, isDurationCall } from "./duration-expr.ts";
import { formatFloat, formatShort, quoteGo } from "./go-text.ts";

const LINE_MAX_BYTES = 100;
const INDENT = "  ";

/** Indentation can make a deep expression a thousand times as long as it was. */
const TEXT_MAX_LENGTH = 16 * 1024 * 1024;

/** On one line. */
export function printLine(expr: Expr): string {
  return new Printer().line(expr);
}

/** On as many lines as it needs. Throws OpError "bad-data" for an expression whose text would be absurdly long. */
export function printPretty(expr: Expr): string {
  return new Printer().pretty(expr, 0);
}

/** Prometheus has the sign of a number in the number: `-1` is one literal, and so is `- -1`. */
export function signedNumber(expr: Expr): NumberLiteral | undefined {
  if (expr.kind === "number") return expr;
  if (expr.kind !== "unary") return undefined;
  const inner = signedNumber(expr.expr);
  if (inner === undefined || expr.op === "+") return inner;
  return { ...inner, value: -inner.value };
}

class Printer {
  /** Each line is asked for at every depth above it. Texts are joined with `+`, which copies nothing. */
  readonly #lines = new Map<Expr, string>();

  line(expr: Expr): string {
    let text = this.#lines.get(expr);
    if (text === undefined) {
      text = this.#line(expr);
      this.#lines.set(expr, text);
    }
    return text;
  }

  #line(expr: Expr): string {
    switch (expr.kind) {
      case "number":
        return numberText(expr);
      case "string":
        return quoted(expr.value);
      case "vector-selector":
        return selectorText(expr) + atText(expr.at) + modifierText(expr) + offsetText(expr);
      case "matrix-selector":
        return `${selectorText(expr.selector)}[${rangeText(expr)}]${modifierText(expr.selector)}${timeText(expr.selector)}`;
      case "subquery":
        return this.line(expr.expr) + subqueryText(expr);
      case "paren":
        return `(${this.line(expr.expr)})`;
      case "unary": {
        const literal = signedNumber(expr);
        return literal === undefined ? expr.op + this.line(expr.expr) : numberText(literal);
      }
      case "binary":
        return `${this.#leftOf(expr)} ${operatorText(expr)} ${this.line(expr.right)}`;
      case "aggregate":
        return `${aggregateText(expr)}(${this.#list(argumentsOf(expr))})`;
      case "call":
        return `${expr.name}(${this.#list(expr.args)})`;
    }
  }

  #leftOf(expr: Binary): string {
    const { left, op } = expr;
    const text = this.line(leftOperand(expr));
    // A plan has numbers in place of what was in parentheses, and `-2 ^ m` is `-(2 ^ m)`.
    return op === "^" && left.kind === "number" && text.startsWith("-") ? `(${text})` : text;
  }

  #list(items: readonly Expr[]): string {
    let text = "";
    for (const [i, item] of items.entries()) text += (i === 0 ? "" : ", ") + this.line(item);
    return text;
  }

  pretty(expr: Expr, depth: number): string {
    const text = this.#pretty(expr, depth);
    if (text.length > TEXT_MAX_LENGTH) {
      throw new OpError("bad-data", "the formatted query would be longer than 16 MiB");
    }
    return text;
  }

  #pretty(expr: Expr, depth: number): string {
    const indent = INDENT.repeat(depth);
    const literal = signedNumber(expr);
    if (literal !== undefined) return indent + numberText(literal);
    if (expr.kind === "unary") return indent + expr.op + this.pretty(expr.expr, depth).trimStart();
    const line = this.line(expr);
    // Prometheus does not indent these. It is a slip there, but one layout is worth more than a nicer one.
    if (expr.kind === "subquery") {
      return isShort(line) ? line : this.pretty(expr.expr, depth) + subqueryText(expr);
    }
    if (isShort(line)) return indent + line;
    switch (expr.kind) {
      case "paren":
        return `${indent}(\n${this.pretty(expr.expr, depth + 1)}\n${indent})`;
      case "binary": {
        const [left, right] = [
          this.pretty(leftOperand(expr), depth + 1),
          this.pretty(expr.right, depth + 1),
        ];
        return `${left}\n${indent}${operatorText(expr)}\n${right}`;
      }
      case "aggregate":
        return `${indent}${aggregateText(expr)}(\n${this.#prettyList(argumentsOf(expr), depth + 1)}\n${indent})`;
      case "call":
        return `${indent}${expr.name}(\n${this.#prettyList(expr.args, depth + 1)}\n${indent})`;
      default:
        return indent + line;
    }
  }

  #prettyList(items: readonly Expr[], depth: number): string {
    let text = "";
    for (const [i, item] of items.entries()) {
      text += (i === 0 ? "" : ",\n") + this.pretty(item, depth);
    }
    return text;
  }
}

/** A text has at least as many bytes as it has units, so a long one is not measured. */
function isShort(line: string): boolean {
  return line.length <= LINE_MAX_BYTES && Buffer.byteLength(line) <= LINE_MAX_BYTES;
}

function argumentsOf({ param, expr }: Aggregate): readonly Expr[] {
  return param === undefined ? [expr] : [param, expr];
}

export function aggregateText({ op, without, writtenGrouping: names }: Aggregate): string {
  if (without) return `${op} without (${namesText(names)}) `;
  return names.length === 0 ? op : `${op} by (${namesText(names)}) `;
}

export function operatorText({ op, returnBool, matching }: Binary): string {
  let text = returnBool ? `${op} bool` : op;
  if (matching === undefined) return text;
  const { card, on, labels, include } = matching;
  const isGrouped = card === "many-to-one" || card === "one-to-many";
  if (on || labels.length > 0 || isGrouped) {
    text += ` ${on ? "on" : "ignoring"} (${namesText(labels)})`;
  }
  if (isGrouped) {
    text += ` group_${card === "many-to-one" ? "left" : "right"} (${namesText(include)})`;
  }
  const { left, right } = matching.fill ?? {};
  if (left !== undefined && Object.is(left, right)) return `${text} fill (${formatShort(left)})`;
  if (left !== undefined) text += ` fill_left (${formatShort(left)})`;
  if (right !== undefined) text += ` fill_right (${formatShort(right)})`;
  return text;
}

function namesText(names: readonly string[]): string {
  return names.map(nameText).join(", ");
}

function nameText(name: string): string {
  return /^[a-zA-Z_][a-zA-Z0-9_]*$/.test(name) ? name : quoted(name);
}

/** Without its offset. */
export function selectorText({
  metric,
  matchers,
}: Pick<VectorSelector, "metric" | "matchers">): string {
  const texts = (metric === "" ? matchers : matchers.slice(0, -1)).map(matcherText);
  return texts.length === 0 ? metric : `${metric}{${texts.sort(compareText).join(",")}}`;
}

function matcherText({ name, type, value }: SelectorMatcher): string {
  return nameText(name) + type + quoted(value);
}

export function subqueryText(subquery: Subquery): string {
  const { stepExpr, stepMs } = subquery;
  let step = stepMs === 0 ? "" : durationText(stepMs);
  if (stepExpr !== undefined) step = durationExprText(stepExpr);
  return `[${rangeText(subquery)}:${step}]${timeText(subquery)}`;
}

function rangeText({ rangeExpr, rangeMs }: MatrixSelector | Subquery): string {
  if (rangeExpr !== undefined) return durationExprText(rangeExpr);
  // All ranges below a millisecond mean the same, and `[0s]` is a syntax error.
  return rangeMs === 0 ? "0.0001" : durationText(rangeMs);
}

function modifierText({ modifier }: VectorSelector): string {
  return modifier === undefined ? "" : ` ${modifier}`;
}

function timeText(node: VectorSelector | Subquery): string {
  return atText(node.at) + offsetText(node);
}

function offsetText({ offsetExpr, offsetMs }: VectorSelector | Subquery): string {
  if (offsetExpr === undefined) return offsetMs === 0 ? "" : ` offset ${durationText(offsetMs)}`;
  // Without parentheses only its first number would be the offset.
  const whole = isOneTerm(offsetExpr) ? offsetExpr : { ...offsetExpr, inParens: true };
  return ` offset ${durationExprText(whole)}`;
}

/** `step()`, `-step()` or `-(…)`: an offset without further parentheses. */
function isOneTerm(offset: DurationExpr): boolean {
  if (offset.inParens) return false;
  if (isDurationCall(offset)) return true;
  const { left, right } = offset;
  return (
    left === undefined && right?.kind === "duration" && (right.inParens || isDurationCall(right))
  );
}

/** In parentheses where needed: in `m offset (1m * 2) + 3` the sum would be read as the offset. */
function leftOperand({ left, op }: Binary): Expr {
  let last = left;
  while (last.kind === "binary" || last.kind === "unary") {
    last = last.kind === "binary" ? last.right : last.expr;
  }
  const offset = last.kind === "vector-selector" ? last.offsetExpr : undefined;
  const isClosed = offset === undefined || (isOneTerm(offset) && hasFunction(offset));
  const isOpen = !isClosed && "+-*/%^".includes(op);
  return isOpen ? { kind: "paren", expr: left, from: left.from, to: left.to } : left;
}

function durationExprText(expr: DurationExpr | NumberLiteral): string {
  const text = expr.kind === "number" ? numberText(expr) : durationOperationText(expr);
  return expr.inParens === true ? `(${text})` : text;
}

function durationOperationText(expr: DurationExpr): string {
  const { left, op, right } = expr;
  const operands = [left, right].filter((node) => node !== undefined).map(durationExprText);
  if (isDurationCall(expr)) return `${op}(${operands.join(", ")})`;
  return left === undefined ? op + operands.join("") : operands.join(` ${op} `);
}

function atText(at: AtModifier | undefined): string {
  if (at === undefined) return "";
  return at.kind === "time" ? ` @ ${(at.timeMs / 1000).toFixed(3)}` : ` @ ${at.kind}()`;
}

function numberText({ value, isDuration }: NumberLiteral): string {
  return isDuration ? durationText(value * 1000) : formatFloat(value);
}

/** Years, weeks and days only where nothing is left: 90 s is "1m30s", eight days are "8d". */
const UNITS = [
  { name: "y", unitMs: 31_536_000_000, isWhole: true },
  { name: "w", unitMs: 604_800_000, isWhole: true },
  { name: "d", unitMs: 86_400_000, isWhole: true },
  { name: "h", unitMs: 3_600_000, isWhole: false },
  { name: "m", unitMs: 60_000, isWhole: false },
  { name: "s", unitMs: 1000, isWhole: false },
  { name: "ms", unitMs: 1, isWhole: false },
] as const;

export function durationText(durationMs: number): string {
  // `offset NaN` is valid.
  if (Number.isNaN(durationMs)) return "NaN";
  let leftMs = Math.round(Math.abs(durationMs));
  if (leftMs === 0) return "0s";
  let text = durationMs < 0 ? "-" : "";
  for (const { name, unitMs, isWhole } of UNITS) {
    if (leftMs < unitMs || (isWhole && leftMs % unitMs !== 0)) continue;
    text += `${Math.floor(leftMs / unitMs)}${name}`;
    leftMs %= unitMs;
  }
  return text;
}

/** The lexer takes a literal U+FFFD for invalid UTF-8. */
function quoted(text: string): string {
  return quoteGo(text).replaceAll("\ufffd", "\\ufffd");
}
