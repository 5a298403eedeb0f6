/** Decodes packed varints of one or two bytes, eight bytes at a time. Most symbol references and bucket deltas are that short. */

/** How far `decodeShortVarints` may write past the values that it returns. */
export const OVERRUN_BYTES: u32 = 32;

/** For each set of eight 16-bit lanes, the swizzle that moves them to the front. */
const GATHERS: usize = memory.data(256 * 16, 16);

function fillGathers(): void {
  for (let lanes: u32 = 0; lanes < 256; lanes++) {
    let at = GATHERS + (lanes << 4);
    for (let left = lanes; left != 0; left &= left - 1, at += 2) store<u16>(at, 0x100 + 0x202 * ctz<u32>(left));
  }
}

/**
 * Writes the varints of [p, end), which is not empty, to `out` as 32-bit values and returns their end. Returns 0 if one is longer or
 * cut off. Reads up to 7 bytes past `end`.
 */
// @ts-ignore: decorator
@inline
export function decodeShortVarints(p: usize, end: usize, out: usize, isZigzag: bool): usize {
  if (load<u16>(GATHERS, 16) == 0) fillGathers();
  let previous = i16x8.splat(0);
  // Bit 0: the byte before these eight has a continuation bit.
  let continued: u32 = 0;
  let tooLong: u32 = load<u8>(end - 1) >> 7;
  for (; p < end; p += 8) {
    const bytes = v128.load8x8_s(p);
    const before = i8x16.shuffle(previous, bytes, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29);
    previous = bytes;
    const inside: u32 = (1 << min<u32>(<u32>(end - p), 8)) - 1;
    const continuing = <u32>i16x8.bitmask(bytes) & inside;
    tooLong |= continuing & ((continuing << 1) | continued);
    continued = continuing >> 7;
    // Each lane gets the value of a varint that ends there; the lanes where one does are kept.
    const pairs = v128.or(i16x8.shl(bytes, 7), v128.and(before, i16x8.splat(0x7f)));
    const ends = continuing ^ inside;
    let values = i8x16.swizzle(v128.bitselect(pairs, bytes, i16x8.shr_s(before, 15)), v128.load(ends << 4, GATHERS));
    if (isZigzag) values = v128.xor(i16x8.shr_u(values, 1), i16x8.shr_s(i16x8.shl(values, 15), 15));
    v128.store(out, i32x4.extend_low_i16x8_s(values));
    v128.store(out, i32x4.extend_high_i16x8_s(values), 16);
    out += popcnt<u32>(ends) << 2;
  }
  return tooLong == 0 ? out : 0;
}
