/** Turns floats into integers n with value = n / 10^e, checked bit by bit. */
import { probe, PROBES, probeIndex, varintBytes, zigzag } from "./packed-fit";
import * as F from "./packed-format";

/** A distance of more last bits than this takes as much room as the float itself. */
const DISTANCE_LIMIT: u64 = 1 << 49;

// @ts-ignore: decorator
@inline
function isInRange(value: f64, scale: f64): bool {
  return abs<f64>(value * scale) < F.INTEGER_LIMIT - 1;
}

/** Never -0, which no integer decodes to. */
// @ts-ignore: decorator
@inline
export function scaled(value: f64, scale: f64): f64 {
  return value * scale + F.ROUNDER - F.ROUNDER;
}

/** How many last bits lie between the value and its decimal, or i64.MIN_VALUE if that is no use. */
// @ts-ignore: decorator
@inline
export function distanceOf(value: f64, scale: f64): i64 {
  const distance = reinterpret<i64>(value) - reinterpret<i64>(scaled(value, scale) / scale);
  return isInRange(value, scale) && zigzag(distance) < DISTANCE_LIMIT ? distance : i64.MIN_VALUE;
}

/** The lowest exponent that gives the value exactly, or EXPONENT_BITS. */
export function exactExponent(value: f64): u32 {
  for (let exponent: u32 = 0; exponent <= F.EXPONENT_MAX && isInRange(value, F.powerOfTen(exponent)); exponent++) {
    if (distanceOf(value, F.powerOfTen(exponent)) == 0) return exponent;
  }
  return F.EXPONENT_BITS;
}

/** The exponent at which the probes take the fewest bits after the point, corrections included. May be EXPONENT_BITS. */
export function likelyExponent(values: usize, count: i32): u32 {
  let best = F.EXPONENT_BITS;
  let bestBits = 0;
  for (let i = 0; i < PROBES; i++) {
    const binaryExponent = <i32>((probe(values, i, count) >> 52) & 2047) - 1023;
    bestBits += max<i32>(0, min<i32>(72, 52 - binaryExponent));
  }
  for (let exponent: u32 = 0; exponent <= F.EXPONENT_MAX; exponent++) {
    const scale = F.powerOfTen(exponent);
    // A decimal digit is 10/3 bits.
    let bits = (<i32>exponent * PROBES * 10) / 3;
    if (bits >= bestBits) break;
    for (let i = 0; i < PROBES && bits < bestBits; i++) {
      const distance = distanceOf(load<f64>(values + (probeIndex(i, count) << 3)), scale);
      if (distance == 0) continue;
      bits += distance == i64.MIN_VALUE ? 72 : abs<i64>(distance) == 1 ? 8 : 8 + 8 * varintBytes(zigzag(distance));
    }
    if (bits < bestBits) {
      best = exponent;
      bestBits = bits;
    }
  }
  return best;
}

/**
 * Writes the integers, and the indexes (u8) of the values that need a correction to `inexact`. Returns how many do.
 * Reads and writes one value more than `count`.
 */
export function toIntegers(values: usize, count: i32, exponent: u32, integers: usize, inexact: usize): i32 {
  const scale = F.powerOfTen(exponent);
  const scales = f64x2.splat(scale);
  const rounder = f64x2.splat(F.ROUNDER);
  const limit = f64x2.splat(F.INTEGER_LIMIT - 1);
  let found = 0;
  for (let i = 0; i < count; i += 2) {
    const pair = v128.load(values + (<usize>i << 3));
    const product = f64x2.mul(pair, scales);
    const shifted = f64x2.add(product, rounder);
    v128.store(integers + (<usize>i << 3), i64x2.sub(shifted, rounder));
    const isExact = i64x2.eq(f64x2.div(f64x2.sub(shifted, rounder), scales), pair);
    const lanes = i64x2.bitmask(v128.and(isExact, f64x2.lt(f64x2.abs(product), limit)));
    if (lanes == 3) continue;
    if (!(lanes & 1)) store<u8>(inexact + found++, i);
    if (!(lanes & 2) && i + 1 < count) store<u8>(inexact + found++, i + 1);
  }
  // A value that is stored whole takes a neighbour's integer, so that it is no outlier as well.
  let leading = 0;
  for (let k = 0; k < found; k++) {
    const i = <i32>load<u8>(inexact + k);
    if (distanceOf(load<f64>(values + (<usize>i << 3)), scale) != i64.MIN_VALUE) continue;
    if (i == leading) leading++;
    else store<i64>(integers + (<usize>i << 3), load<i64>(integers + (<usize>(i - 1) << 3)));
  }
  const first = leading < count ? load<i64>(integers + (<usize>leading << 3)) : 0;
  for (let i = 0; i < leading; i++) store<i64>(integers + (<usize>i << 3), first);
  return found;
}
