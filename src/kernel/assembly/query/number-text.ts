/**
 * Numbers as Prometheus' API writes them: the shortest decimal digits that give the same float64 again, the nearest of those that do;
 * with an exponent of at least two digits from 1e21 on and below 1e-6.
 *
 * The digits are found as in R. Giulietti, "The Schubfach way to render doubles" (2020): of the interval of decimals that round to the number,
 * scaled by a power of ten to 64 bits and some, at most four candidates are looked at. The powers come from the host, which has big integers:
 *
 *     powers    16 bytes each (high, low u64), 10^-292 .. 10^324, scaled to 128 bits and rounded up
 */
import { alloc } from "../base/memory";
import { POWER_MAX, POWER_MIN } from "../../layout/query";

const POWER_COUNT: usize = POWER_MAX - POWER_MIN + 1;

/** The longest text has 25 bytes; digits are moved in blocks of 16 that may reach beyond it. */
export const NUMBER_BYTES_MAX: usize = 48;

let powers: usize = 0;

/** Where the host has to write the powers. */
export function powersOfTen(): usize {
  if (powers == 0) powers = alloc(POWER_COUNT << 4);
  return powers;
}

/** High half of the product. */
// @ts-ignore: decorator
@inline
function multiplyHigh(a: u64, b: u64): u64 {
  const aLow = a & 0xffffffff;
  const aHigh = a >> 32;
  const bLow = b & 0xffffffff;
  const bHigh = b >> 32;
  const middle = aHigh * bLow + ((aLow * bLow) >> 32);
  const other = aLow * bHigh + (middle & 0xffffffff);
  return aHigh * bHigh + (middle >> 32) + (other >> 32);
}

/** Power times factor, without the lowest 128 bits; its last bit says whether anything was cut off. */
// @ts-ignore: decorator
@inline
function scaled(high: u64, low: u64, factor: u64): u64 {
  const carried = multiplyHigh(low, factor);
  const rest = high * factor + carried;
  const result = multiplyHigh(high, factor) + <u64>(rest < carried);
  return result | <u64>(rest > 1);
}

let digits: u64 = 0;
let exponent: i32 = 0;

/** `digits` * 10^`exponent` is the text's value; for finite numbers that are not 0. */
function findDigits(bits: u64): void {
  const fraction = bits & 0xfffffffffffff;
  const binary = <i32>((bits >> 52) & 0x7ff);
  const c = binary == 0 ? fraction : fraction | 0x10000000000000;
  const q = (binary == 0 ? 1 : binary) - 1075;
  if (q <= 0 && q > -53 && (c & ((<u64>1 << <u64>-q) - 1)) == 0) {
    digits = c >> <u64>-q;
    exponent = 0;
    return;
  }
  // Below a power of two the next number is only half as far away as above it.
  const isUneven = fraction == 0 && binary > 1;
  const excluded = c & 1;
  const k = (q * 1262611 - (isUneven ? 524031 : 0)) >> 22;
  const h = <u64>(q + ((-k * 1741647) >> 19) + 1);
  const power = powers + (<usize>(-k - POWER_MIN) << 4);
  const high = load<u64>(power);
  const low = load<u64>(power, 8);
  const lower = scaled(high, low, (4 * c - (isUneven ? 1 : 2)) << h) + excluded;
  const value = scaled(high, low, (4 * c) << h);
  const upper = scaled(high, low, (4 * c + 2) << h) - excluded;
  const s = value >> 2;
  if (s >= 10) {
    const tenth = s / 10;
    const isBelowIn = lower <= 40 * tenth;
    const isAboveIn = 40 * tenth + 40 <= upper;
    if (isBelowIn != isAboveIn) {
      digits = tenth + <u64>isAboveIn;
      exponent = k + 1;
      return;
    }
  }
  exponent = k;
  const isBelowIn = lower <= 4 * s;
  const isAboveIn = 4 * s + 4 <= upper;
  if (isBelowIn != isAboveIn) {
    digits = s + <u64>isAboveIn;
    return;
  }
  const middle = 4 * s + 2;
  digits = s + <u64>(value > middle || (value == middle && (s & 1) != 0));
}

/** Gives the end of the text. NUMBER_BYTES_MAX bytes must be free at `at`. */
export function writeNumber(value: f64, at: usize): usize {
  const bits = reinterpret<u64>(value);
  if (value != value) return writeWord(at, 0x4e614e, 3); // NaN
  if (value == Infinity) return writeWord(at, 0x666e492b, 4); // +Inf
  if (<i64>bits < 0) {
    store<u8>(at++, 0x2d);
    value = -value;
  }
  if (value == Infinity) return writeWord(at, 0x666e49, 3);
  if (value == 0) {
    store<u8>(at, 0x30);
    return at + 1;
  }
  findDigits(bits & 0x7fffffffffffffff);
  while (digits % 10 == 0) {
    digits /= 10;
    exponent++;
  }
  const count = digitCount(digits);
  // The point stands behind so many digits.
  const point = <i32>count + exponent;
  if (point > 21 || point < -5) return writeScientific(at, count, point - 1);
  if (point <= 0) {
    store<u64>(at, 0x3030303030302e30); // 0.000000
    at += 2 - point;
    writeDigits(digits, at, count);
    return at + count;
  }
  writeDigits(digits, at, count);
  if (exponent >= 0) {
    const end = at + point;
    for (at += count; at < end; at++) store<u8>(at, 0x30);
    return end;
  }
  const fraction = at + point;
  v128.store(fraction, v128.load(fraction), 1);
  store<u8>(fraction, 0x2e);
  return at + count + 1;
}

function writeScientific(at: usize, count: usize, power: i32): usize {
  writeDigits(digits, at + 1, count);
  store<u8>(at, load<u8>(at, 1));
  if (count > 1) {
    store<u8>(at, 0x2e, 1);
    at++;
  }
  at += count;
  store<u8>(at, 0x65);
  store<u8>(at, power < 0 ? 0x2d : 0x2b, 1);
  const magnitude = <u64>(power < 0 ? -power : power);
  const length: usize = magnitude < 100 ? 2 : 3;
  writeDigits(magnitude, at + 2, length);
  return at + 2 + length;
}

function writeWord(at: usize, text: u32, length: usize): usize {
  store<u32>(at, text);
  return at + length;
}

export function digitCount(value: u64): usize {
  let count: usize = 1;
  for (let power: u64 = 10; power <= value; power *= 10) count++;
  return count;
}

/** The last `count` digits. */
export function writeDigits(value: u64, at: usize, count: usize): void {
  let end = at + count;
  while (value > 0xffffffff) {
    const high = value / 100000000;
    let low = <u32>(value - high * 100000000);
    for (const stop = end - 8; end > stop; low /= 10) store<u8>(--end, <u8>(0x30 + (low % 10)));
    value = high;
  }
  for (let rest = <u32>value; end > at; rest /= 10) store<u8>(--end, <u8>(0x30 + (rest % 10)));
}
