import { OpError } from "../../base/errors.ts";
import type { DurationExpr, NumberLiteral } from "./ast.ts";
import {
  callsFunction,
  DURATION_SECONDS_MAX,
  type DurationNode,
  durationMs,
} from "./duration-expr.ts";
import { readDuration, readNumber } from "./number-literal.ts";
import { levelOf, POWER_LEVEL, SIGN_LEVEL } from "./precedence.ts";
import type { TokenStream } from "./token-stream.ts";

const DURATION_FUNCTIONS = ["step", "range", "min_of", "max_of"] as const;

/** A number or a duration; the value of the latter is its seconds. */
export function readLiteral(tokens: TokenStream): NumberLiteral {
  const { type, text, from, to } = tokens.take();
  const isDuration = type === "duration";
  const value = isDuration ? readDuration(text) : readNumber(text);
  if (typeof value === "string") tokens.fail(from, value);
  return { kind: "number", value, isDuration, from, to };
}

/** Durations in brackets and of offsets: literals and expressions. */
export class DurationParser {
  readonly #tokens: TokenStream;
  #problem: string | undefined;

  constructor(tokens: TokenStream) {
    this.#tokens = tokens;
  }

  /** Prometheus calculates durations when all else is right: what is wrong with a result is said last. */
  refuseResults(): void {
    if (this.#problem !== undefined) throw new OpError("bad-data", this.#problem);
  }

  /** Of a range, or of the step of a subquery. */
  positive(): DurationNode {
    const duration = this.#duration(0);
    this.#tokens.peek();
    if (duration.kind === "number" && duration.value <= 0) {
      this.#tokens.fail(duration.from, "duration must be greater than 0");
    }
    return duration;
  }

  /** `offset 5m * 2` is `(x offset 5m) * 2`: arithmetic is part of an offset only if a parenthesis begins it. */
  offset(): DurationNode {
    const { type, from } = this.#tokens.peek();
    if (type === "number" || type === "duration") return this.#inRange(readLiteral(this.#tokens));
    if (type === "identifier") return this.#call();
    if (type !== "+" && type !== "-") return this.#duration(0);
    this.#tokens.take();
    const next = this.#tokens.peek().type;
    if (next === "number" || next === "duration") {
      return this.#inRange(signedNumber(type, readLiteral(this.#tokens), from));
    }
    if (next === "identifier") return signed(type, this.#call(), from);
    if (next !== "(") {
      return this.#duration(0, signed(type, this.#duration(SIGN_LEVEL + 1), from));
    }
    return signed(type, this.#operand(), from);
  }

  #inRange(literal: NumberLiteral): NumberLiteral {
    if (Math.abs(literal.value) > DURATION_SECONDS_MAX) {
      this.#tokens.fail(literal.from, "duration out of range");
    }
    return literal;
  }

  /** A duration with operators of at least `level`. */
  #duration(level: number, first?: DurationNode): DurationNode {
    const outerDepth = this.#tokens.depth;
    this.#tokens.deeper();
    let left = first ?? this.#operand();
    for (;;) {
      const { type, from } = this.#tokens.peek();
      const own = levelOf(type);
      // Comparisons, set operators and atan2 are no arithmetic of durations.
      if (own < level || !isDurationOperator(type)) break;
      this.#tokens.deeper();
      this.#tokens.take();
      const right = this.#duration(own === POWER_LEVEL ? own : own + 1);
      if ((type === "/" || type === "%") && right.kind === "number" && right.value === 0) {
        this.#tokens.fail(from, type === "/" ? "division by zero" : "modulo by zero");
      }
      const inParens = false;
      left = { kind: "duration", op: type, left, right, inParens, from: left.from, to: right.to };
    }
    this.#tokens.depth = outerDepth;
    return left;
  }

  #operand(): DurationNode {
    const { type, from } = this.#tokens.peek();
    if (type === "number" || type === "duration") return this.#inRange(readLiteral(this.#tokens));
    if (type === "+" || type === "-") {
      this.#tokens.take();
      return signed(type, this.#duration(SIGN_LEVEL + 1), from);
    }
    if (type === "identifier") return this.#call();
    this.#tokens.expect("(");
    const inner = this.#duration(0);
    this.#tokens.expect(")");
    return { ...inner, inParens: true };
  }

  /** `step()`, `range()`, `min_of(a, b)` or `max_of(a, b)`, in any case. */
  #call(): DurationExpr {
    const { text, from } = this.#tokens.peek();
    const op = DURATION_FUNCTIONS.find((name) => name === text.toLowerCase());
    if (op === undefined) this.#tokens.unexpected();
    this.#tokens.take();
    this.#tokens.expect("(");
    let left: DurationNode | undefined;
    let right: DurationNode | undefined;
    if (op === "min_of" || op === "max_of") {
      left = this.#duration(0);
      this.#tokens.expect(",");
      right = this.#duration(0);
    }
    this.#tokens.expect(")");
    return { kind: "duration", op, left, right, inParens: false, from, to: this.#tokens.end };
  }

  /** NaN if it depends on the request. */
  milliseconds(duration: DurationNode, isOffset: boolean): number {
    // A literal is rounded to nanoseconds, and cut to milliseconds; a result is cut at once.
    if (duration.kind === "number") return Math.trunc(Math.round(duration.value * 1e9) / 1e6);
    if (callsFunction(duration, "step") || callsFunction(duration, "range")) return Number.NaN;
    const result = durationMs(duration, isOffset, { stepMs: 0, rangeMs: 0 });
    return typeof result === "object" ? this.#isWrong(result.at, result.problem) : result;
  }

  /** Prometheus gives these errors the bytes where they begin and end. */
  #isWrong({ from, to }: DurationNode, problem: string): number {
    const bytes = (offset: number) => Buffer.byteLength(this.#tokens.input.slice(0, offset));
    this.#problem ??= `${bytes(from)}:${bytes(to)}: ${problem}`;
    return 1;
  }
}

function isDurationOperator(type: string): type is DurationExpr["op"] {
  return ["+", "-", "*", "/", "%", "^"].includes(type);
}

function signed(sign: "+" | "-", node: DurationNode, from: number): DurationNode {
  if (node.kind === "number") return signedNumber(sign, node, from);
  if (sign === "+") return node;
  const { to } = node;
  return { kind: "duration", op: "-", left: undefined, right: node, inParens: false, from, to };
}

function signedNumber(sign: "+" | "-", number: NumberLiteral, from: number): NumberLiteral {
  return { ...number, value: sign === "-" ? -number.value : number.value, from };
}
