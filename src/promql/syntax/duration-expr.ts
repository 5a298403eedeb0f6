import { powGo } from "../functions/go-math.ts";
import type { DurationExpr, NumberLiteral } from "./ast.ts";

/** int64 nanoseconds, about 292 years. */
export const DURATION_SECONDS_MAX = 2 ** 63 / 1e9;

export type DurationNode = DurationExpr | NumberLiteral;

/** The seconds of a duration, or what is wrong with a part of it. */
export function durationSeconds(
  node: DurationNode,
): number | { readonly problem: string; readonly at: DurationNode } {
  if (node.kind === "number") return node.value;
  const left = node.left === undefined ? 0 : durationSeconds(node.left);
  if (typeof left === "object") return left;
  const right = durationSeconds(node.right);
  if (typeof right === "object") return right;
  switch (node.op) {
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
