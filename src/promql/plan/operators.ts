/** Binary operators on numbers, for the planner and the engine. */

import { OpError } from "../../base/errors.ts";
import { maxGo, minGo, powGo } from "../functions/go-math.ts";
import { type BinaryOp, isComparison } from "../syntax/ast.ts";

export function scalarBinary(op: BinaryOp, left: Float64Array, right: Float64Array): Float64Array {
  if (isComparison(op)) {
    const compare = comparison(op);
    return left.map((value, step) => (compare(value, right[step]!) ? 1 : 0));
  }
  const result = new Float64Array(left.length);
  calculateRow(op, left, right, result);
  return result;
}

/** `min_of` and `max_of`. */
export function scalarExtreme(
  name: "min_of" | "max_of",
  left: Float64Array,
  right: Float64Array,
): Float64Array {
  const pick = name === "min_of" ? minGo : maxGo;
  return left.map((value, step) => pick(value, right[step]!));
}

/** The common operators have their own loops: a call for each step would allocate its numbers. */
export function calculateRow(
  op: BinaryOp,
  a: Float64Array,
  b: Float64Array,
  out: Float64Array,
): void {
  const steps = out.length;
  if (op === "+") for (let s = 0; s < steps; s++) out[s] = a[s]! + b[s]!;
  else if (op === "-") for (let s = 0; s < steps; s++) out[s] = a[s]! - b[s]!;
  else if (op === "*") for (let s = 0; s < steps; s++) out[s] = a[s]! * b[s]!;
  else if (op === "/") for (let s = 0; s < steps; s++) out[s] = a[s]! / b[s]!;
  else {
    const calculate = arithmetic(op);
    for (let s = 0; s < steps; s++) out[s] = calculate(a[s]!, b[s]!);
  }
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
    case "atan2":
      return Math.atan2;
    default:
      throw new OpError("not-implemented", `operator ${op} is not supported on numbers`);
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
