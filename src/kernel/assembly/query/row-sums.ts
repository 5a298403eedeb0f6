/**
 * Adds a row of steps to the compensated sums of a group (src/promql/engine/group.ts), two steps at a time.
 *
 *     area    sums f64[ROW_STEPS] | compensations f64[ROW_STEPS] | values f64[ROW_STEPS] | present u8[ROW_STEPS] | seen u8[ROW_STEPS]
 */
import { alloc } from "../base/memory";
import { ROW_STEPS } from "../../layout/query";

const ROW_BYTES: usize = 8 * ROW_STEPS;

export function newSumsArea(): usize {
  return alloc(3 * ROW_BYTES + 2 * ROW_STEPS);
}

/** Neumaier's sum, bit for bit. Steps up to the next multiple of 16 are overwritten. */
export function addRow(area: usize, steps: u32): void {
  const present = area + 3 * ROW_BYTES;
  for (let s: usize = 0; s < steps; s += 16) {
    v128.store(present + s, v128.or(v128.load(present + s), v128.load(present + s, ROW_STEPS)), ROW_STEPS);
  }
  for (let s: usize = 0; s < steps; s += 2) {
    const at = area + (s << 3);
    const flags = v128.swizzle(v128.load16_splat(present + s), i64x2(0, 0x0101010101010101));
    const isAbsent = i8x16.eq(flags, i64x2(0, 0));
    const sum = v128.load(at);
    const value = v128.load(at, 2 * ROW_BYTES);
    const total = f64x2.add(sum, value);
    const swap = v128.and(v128.xor(sum, value), f64x2.lt(f64x2.abs(sum), f64x2.abs(value)));
    const lost = f64x2.add(f64x2.sub(v128.xor(sum, swap), total), v128.xor(value, swap));
    v128.store(at, f64x2.add(v128.load(at, ROW_BYTES), v128.andnot(lost, isAbsent)), ROW_BYTES);
    v128.store(at, v128.bitselect(sum, total, isAbsent));
  }
}
