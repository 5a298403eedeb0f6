/** Unpacks the pages whose sums fit 32 bits, which most do, four values at a time. */
import { HEAD_LINE, Page, SLOPE_SHIFT } from "./packed-format";

/** 256 fields and steps of this width add up to less than 2^31. */
const WIDTH_MAX: u32 = 22;
const STEP_LIMIT: u64 = 1 << <u64>WIDTH_MAX;
/** Below these, a float64 holds every product and sum exactly. */
const DIVISOR_LIMIT: u64 = 1 << 19;
const BASE_LIMIT: u64 = 1 << 51;

/** For each width and each four of eight fields: which bytes hold them, and the factors that move them to bit 7. */
const LAYOUTS: usize = memory.data(64 * (<i32>WIDTH_MAX + 1), 16);

// @ts-ignore: decorator
@inline
export function isNarrow(page: Page): bool {
  const step = page.head & HEAD_LINE ? page.step >> SLOPE_SHIFT : page.step;
  const hasSmallNumbers = <u64>abs(step) < STEP_LIMIT && <u64>page.divisor < DIVISOR_LIMIT && <u64>abs(page.base) < BASE_LIMIT;
  return page.width <= WIDTH_MAX && page.scale != 0 && hasSmallNumbers;
}

/** Writes the page's integers as floats, without their outliers. */
export function unpackNarrow(page: Page, out: usize): void {
  if (page.head & HEAD_LINE) {
    unpackFields(page, out, true);
  } else {
    store<f64>(out, <f64>page.base);
    unpackFields(page, out + 8, false);
  }
}

// @ts-ignore: decorator
@inline
function unpackFields(page: Page, out: usize, isLine: bool): void {
  const width = page.width;
  const layout = layoutOf(width);
  const mask = i32x4.splat(<i32>page.mask);
  const base = f64x2.splat(<f64>page.base);
  const divisor = f64x2.splat(<f64>page.divisor);
  const step = i32x4.splat(<i32>(isLine ? page.step >> SLOPE_SHIFT : page.step));
  const fraction = i32x4.splat(<i32>page.step & ((1 << <i32>SLOPE_SHIFT) - 1));
  const zero = i32x4.splat(0);
  // A line's whole and fractional parts at the next four values, or the sum of the deltas so far.
  let level = isLine ? i32x4.mul(step, i32x4(0, 1, 2, 3)) : zero;
  let fractions = i32x4.mul(fraction, i32x4(0, 1, 2, 3));
  const end = out + (<usize>(isLine ? page.count : page.count - 1) << 3);
  for (let bit: u32 = 0, half: usize = 0, fields = page.fields; out < end; out += 32, bit += width << 2, half ^= 32) {
    const bytes = v128.swizzle(v128.load(fields + (bit >> 3)), v128.load(layout + half));
    let four = v128.and(i32x4.shr_u(i32x4.mul(bytes, v128.load(layout + half, 16)), 7), mask);
    if (isLine) {
      four = i32x4.add(i32x4.add(four, level), i32x4.shr_u(fractions, <i32>SLOPE_SHIFT));
      level = i32x4.add(level, i32x4.shl(step, 2));
      fractions = i32x4.add(fractions, i32x4.shl(fraction, 2));
    } else {
      four = i32x4.add(four, step);
      four = i32x4.add(four, v128.shuffle<i32>(zero, four, 3, 4, 5, 6));
      four = i32x4.add(four, v128.shuffle<i32>(zero, four, 2, 3, 4, 5));
      four = i32x4.add(four, level);
      level = v128.shuffle<i32>(four, four, 3, 3, 3, 3);
    }
    const first = f64x2.add(base, f64x2.mul(divisor, f64x2.convert_low_i32x4_s(four)));
    const second = f64x2.add(base, f64x2.mul(divisor, f64x2.convert_low_i32x4_s(v128.shuffle<i32>(four, four, 2, 3, 2, 3))));
    v128.store(out, first);
    // There is room for one value beyond the end.
    if (out + 16 < end) v128.store(out, second, 16);
  }
}

function layoutOf(width: u32): usize {
  const layout = LAYOUTS + (<usize>width << 6);
  if (load<u32>(layout, 16) != 0) return layout;
  for (let i: u32 = 0; i < 8; i++) {
    const bit = i * width - ((i & 4) * width & ~7);
    const lane = layout + (<usize>(i & 4) << 3) + (<usize>(i & 3) << 2);
    store<u32>(lane, (bit >> 3) * 0x01010101 + 0x03020100);
    store<u32>(lane, 128 >> (bit & 7), 16);
  }
  return layout;
}
