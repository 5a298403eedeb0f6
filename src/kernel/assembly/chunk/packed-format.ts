/** What the packed chunk's reader and writer share. The format is in docs/internals/formats/packed-chunk.md. */

// A chunk's flags. REGULAR is not stored: it stands for the absence of time pages.
export const PACKED_CONSTANT: u32 = 1;
export const PACKED_DECREASES: u32 = 2;
export const PACKED_NAN: u32 = 4;
export const PACKED_EXTREMES: u32 = 8;
export const PACKED_REGULAR: u32 = 16;

export const SAMPLES_MAX: u32 = 65535;
export const SPAN_MAX: f64 = 2147483647;
/** 2^53 - 2^32. Within it a float64 tells all times of a chunk apart; beyond it a chunk has one sample. */
export const TIME_MAX: f64 = 9007194959773696;

export const PAGE_SHIFT: i32 = 8;
export const PAGE_VALUES: i32 = 256;

// A page's first byte.
export const HEAD_EXPONENT: u32 = 31;
export const HEAD_LINE: u32 = 32;
export const HEAD_DIVISOR: u32 = 64;
export const HEAD_PATCHED: u32 = 128;

export const EXPONENT_MAX: u32 = 22;
/** In place of an exponent: the integers are the bits of the floats. */
export const EXPONENT_BITS: u32 = 31;
/** One load holds a field of this width at any bit position. The only wider one is 64, which is aligned. */
export const WIDTH_MAX: u32 = 56;
/** The fractional bits of a line's slope. */
export const SLOPE_SHIFT: i64 = 8;

// The kinds of correction.
export const FIX_BYTES: u32 = 0;
export const FIX_UP: u32 = 1;
export const FIX_DOWN: u32 = 2;
export const FIX_DISTANCE: u32 = 3;

/** 2^51. The integers of decimal pages are smaller. */
export const INTEGER_LIMIT: f64 = 2251799813685248;
/** 1.5 * 2^52. Adding it rounds such a number and leaves the integer in the low bits: SIMD has no conversion of 64-bit lanes. */
export const ROUNDER: f64 = 6755399441055744;

/** The head of a page, as `readPage` leaves it. */
@unmanaged
export class Page {
  base: i64;
  divisor: i64;
  /** A line's slope, or what is added to each delta. */
  step: i64;
  mask: u64;
  /** 10^e, or 0 if the integers are the bits of floats. */
  scale: f64;
  /** What the unpacked values still have to be divided by, unless it is 1. */
  unpackedScale: f64;
  head: u32;
  width: u32;
  count: i32;
  fields: usize;
  patches: usize;
  end: usize;
}

const POWERS: usize = memory.data<f64>([
  1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22,
]);

// @ts-ignore: decorator
@inline
export function powerOfTen(exponent: u32): f64 {
  return load<f64>(POWERS + (<usize>exponent << 3));
}

// @ts-ignore: decorator
@inline
export function fieldMask(width: u32): u64 {
  return width == 64 ? u64.MAX_VALUE : ((<u64>1) << <u64>width) - 1;
}
