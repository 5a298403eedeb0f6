import { maxGo, minGo, powGo } from "../functions/go-math.ts";
import type { DurationExpr, NumberLiteral } from "./ast.ts";

/** int64 nanoseconds, about 292 years. */
export const DURATION_SECONDS_MAX = 2 ** 63 / 1e9;

export type DurationNode = DurationExpr | NumberLiteral;

/** What `step()` and `range()` stand for. Both are 0 in an instant query. */
export interface RequestDurations {
  readonly stepMs: number;
  readonly rangeMs: number;
}

export interface DurationProblem {
  readonly problem: string;
  readonly at: DurationNode;
}

export function callsFunction(node: DurationNode | undefined, name: "step" | "range"): boolean {
  if (node?.kind !== "duration") return false;
  return node.op === name || callsFunction(node.left, name) || callsFunction(node.right, name);
}

export function isDurationCall({ op }: DurationExpr): boolean {
  return op.length > 1;
}

export function hasFunction(node: DurationNode | undefined): boolean {
  if (node?.kind !== "duration") return false;
  return isDurationCall(node) || hasFunction(node.left) || hasFunction(node.right);
}

/** The value of an expression, cut to milliseconds, or what is wrong with it. Only an offset may be negative or zero. */
export function durationMs(
  expr: DurationExpr,
  isOffset: boolean,
  request: RequestDurations,
): number | DurationProblem {
  const seconds = durationSeconds(expr, request);
  if (typeof seconds === "object") return seconds;
  if (!Number.isFinite(seconds)) return { problem: "duration is NaN or infinite", at: expr };
  if (seconds <= 0 && !isOffset) return { problem: "duration must be greater than 0", at: expr };
  if (Math.abs(seconds) > DURATION_SECONDS_MAX) {
    return { problem: "duration is out of range", at: expr };
  }
  return Math.trunc(seconds * 1000);
}

function durationSeconds(
  node: DurationNode | undefined,
  request: RequestDurations,
): number | DurationProblem {
  if (node === undefined) return 0;
  if (node.kind === "number") return node.value;
  const left = durationSeconds(node.left, request);
  if (typeof left === "object") return left;
  const right = durationSeconds(node.right, request);
  if (typeof right === "object") return right;
  switch (node.op) {
    case "step":
      return request.stepMs / 1000;
    case "range":
      return request.rangeMs / 1000;
    case "min_of":
      return minGo(left, right);
    case "max_of":
      return maxGo(left, right);
    case "+":
      return left + right;
    case "-":
      return left - right;
    case "*":
      return left * right;
    case "/":
      return right === 0 ? { problem: "division by zero", at: node } : left / right;
    case "%":
      return right === 0 ? { problem: "modulo by zero", at: node } : left % right;
    case "^":
      return powGo(left, right);
  }
}
