/** Binary operators on numbers, for the planner and the engine. */

import { OpError } from "../../base/errors.ts";
import { BINARY_NUMBERS, rowKernel } from "../../kernel/host/row-kernel.ts";
import { GIVES_BOOL, GIVES_LEFT, GIVES_RIGHT } from "../../kernel/layout/rows.ts";
import { maxGo, minGo, powGo } from "../functions/go-math.ts";
import type { BinaryOp } from "../syntax/ast.ts";

export function scalarBinary(op: BinaryOp, left: Float64Array, right: Float64Array): Float64Array {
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

/** A comparison gives 1 or 0. `out` may be an operand. */
export function calculateRow(
  op: BinaryOp,
  a: Float64Array,
  b: Float64Array,
  out: Float64Array,
): void {
  const number = BINARY_NUMBERS[op];
  if (number !== undefined) return rowKernel().combine(number, GIVES_BOOL, a, b, out);
  const calculate = ARITHMETIC[op];
  if (calculate === undefined)
    throw new OpError("not-implemented", `operator ${op} is not supported on numbers`);
  for (let s = 0; s < out.length; s++) out[s] = calculate(a[s]!, b[s]!);
}

/** The kernel has the other operators. */
const ARITHMETIC: Partial<Record<BinaryOp, (a: number, b: number) => number>> = {
  "%": (a, b) => a % b,
  "^": powGo,
  atan2: Math.atan2,
};

/** Leaves `out` the steps at which the comparison holds, with the values of the operand that is kept. */
export function filterRow(
  op: BinaryOp,
  a: Float64Array,
  b: Float64Array,
  keepsRight: boolean,
  out: { readonly values: Float64Array; readonly present: Uint8Array },
): void {
  const gives = keepsRight ? GIVES_RIGHT : GIVES_LEFT;
  rowKernel().combine(BINARY_NUMBERS[op]!, gives, a, b, out.values, out.present);
}
