/** Binary operators on numbers, for the planner and the engine. */

import { powGo } from "../functions/go-math.ts";
import { type BinaryOp, isComparison } from "../syntax/ast.ts";

export function scalarBinary(op: BinaryOp, left: Float64Array, right: Float64Array): Float64Array {
  if (isComparison(op)) {
    const compare = comparison(op);
    return left.map((value, step) => (compare(value, right[step]!) ? 1 : 0));
  }
  const calculate = arithmetic(op);
  return left.map((value, step) => calculate(value, right[step]!));
}

export function arithmetic(op: BinaryOp): (a: number, b: number) => number {
  switch (op) {
    case "+":
      return (a, b) => a + b;
    case "-":
      return (a, b) => a - b;
    case "*":
      return (a, b) => a * b;
    case "/":
      return (a, b) => a / b;
    case "%":
      return (a, b) => a % b;
    case "^":
      return powGo;
    default:
      return Math.atan2;
  }
}

export function comparison(op: BinaryOp): (a: number, b: number) => boolean {
  switch (op) {
    case "==":
      return (a, b) => a === b;
    case "!=":
      return (a, b) => a !== b;
    case ">":
      return (a, b) => a > b;
    case "<":
      return (a, b) => a < b;
    case ">=":
      return (a, b) => a >= b;
    default:
      return (a, b) => a <= b;
  }
}
