/** Arithmetic and comparisons of two rows of floats. */
import * as R from "../../layout/rows";

/** `out` may be one of the operands. A comparison that filters clears `present` where it does not hold. */
export function combineRows(op: u32, gives: u32, left: usize, right: usize, out: usize, present: usize, steps: usize): void {
  const end = steps << 3;
  if (op == R.BINARY_ADD) {
    for (let at: usize = 0; at < end; at += 8) store<f64>(out + at, load<f64>(left + at) + load<f64>(right + at));
  } else if (op == R.BINARY_SUBTRACT) {
    for (let at: usize = 0; at < end; at += 8) store<f64>(out + at, load<f64>(left + at) - load<f64>(right + at));
  } else if (op == R.BINARY_MULTIPLY) {
    for (let at: usize = 0; at < end; at += 8) store<f64>(out + at, load<f64>(left + at) * load<f64>(right + at));
  } else if (op == R.BINARY_DIVIDE) {
    for (let at: usize = 0; at < end; at += 8) store<f64>(out + at, load<f64>(left + at) / load<f64>(right + at));
  } else {
    for (let at: usize = 0; at < end; at += 8) {
      const a = load<f64>(left + at);
      const b = load<f64>(right + at);
      const isTrue = holds(op, a, b);
      if (gives == R.GIVES_BOOL) store<f64>(out + at, isTrue ? 1 : 0);
      else if (isTrue) store<f64>(out + at, gives == R.GIVES_LEFT ? a : b);
      else store<u8>(present + (at >> 3), 0);
    }
  }
}

// @ts-ignore: decorator
@inline
function holds(op: u32, a: f64, b: f64): bool {
  if (op == R.BINARY_EQUAL) return a == b;
  if (op == R.BINARY_UNEQUAL) return a != b;
  if (op == R.BINARY_GREATER) return a > b;
  if (op == R.BINARY_LESS) return a < b;
  return op == R.BINARY_AT_LEAST ? a >= b : a <= b;
}
