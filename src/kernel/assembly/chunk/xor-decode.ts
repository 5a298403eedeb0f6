/**
 * XOR chunks into the columns (columns.ts). Prometheus' bit layout, most significant bit first:
 *
 *     u16 big-endian count | sample 0: zigzag varint time, 64 bits value | sample 1: uvarint delta, value | ...
 *     delta of delta: 0 | 10 + 14 | 110 + 17 | 1110 + 20 | 1111 + 64 bits
 *     value: 0 | 10 + meaningful bits in the last window | 11 + 5 leading zeros + 6 length + meaningful bits
 *
 * Wasm has no big-endian load, so the bytes are first copied in reverse order: one load then gives at least 57 bits from any position.
 * A stream that ends early runs into zeros, and is noticed after the sample that passed the end. Times must grow strictly: everything
 * after relies on it.
 */

import { columnCount, columnTimes, columnValues, isStale, mayBecomeStale, noteStale, reserveColumns } from "./columns";
import { allocArea, releaseArea } from "../base/memory";
import { ERROR_BITS, ERROR_ORDER, ERROR_TRUNCATED } from "../../layout/chunks";

/** Zeros behind the stream: a sample takes 145 bits at most, and a load reads 8 bytes. */
const SLACK_BYTES: usize = 48;
/** A load at a byte boundary, less the 7 bits that may precede the position. */
const PEEK_BITS: u32 = 57;
/** The widest window that one load holds together with the three bits before it. */
const RUN_BITS_MAX: u32 = PEEK_BITS - 3;

let reversedAt: usize = 0;
let reversedBytes: usize = 0;
let timesMayRepeat: bool = false;

/** Counters of downsampled data give their last time twice (query/aggregates.ts). */
export function allowRepeatedTimes(allowed: bool): void {
  timesMayRepeat = allowed;
}

/** Copies the bytes in reverse order, and returns the address of the first 8. Reads up to 15 bytes beyond: inputs have slack. */
function reverse(base: usize, length: usize): usize {
  const needed = length + SLACK_BYTES;
  if (needed > reversedBytes) {
    if (reversedBytes != 0) releaseArea(reversedAt, reversedBytes);
    reversedAt = allocArea(needed);
    reversedBytes = needed;
  }
  const start = reversedAt;
  const end = start + needed;
  for (let at: usize = 0; at < length; at += 16) {
    const bytes = v128.load(base + at);
    v128.store(end - 16 - at, v128.shuffle<u8>(bytes, bytes, 15, 14, 13, 12, 11, 10, 9, 8, 7, 6, 5, 4, 3, 2, 1, 0));
  }
  const zero = i64x2.splat(0);
  v128.store(start, zero);
  v128.store(start, zero, 16);
  v128.store(start, zero, 32);
  return end - 8;
}

/** The bits from `bit` on, of which the first PEEK_BITS are valid. */
// @ts-ignore: decorator
@inline
function peek(stream: usize, bit: u32): u64 {
  return load<u64>(stream - (bit >> 3)) << <u64>(bit & 7);
}

// @ts-ignore: decorator
@inline
function peek64(stream: usize, bit: u32): u64 {
  return (peek(stream, bit) & 0xffffffff00000000) | (peek(stream, bit + 32) >> 32);
}

/** Puts the samples behind those in the columns, without counting them there. Gives their number, or an error code. */
export function decodeXor(base: usize, length: u32): i32 {
  if (length < 2) return ERROR_TRUNCATED;
  const samples = <u32>bswap<u16>(load<u16>(base));
  if (samples == 0) return 0;
  // Each sample after the first takes two bits at least: a count that the bytes cannot hold is refused early.
  if (<u64>samples > <u64>length * 4) return ERROR_TRUNCATED;
  const before = columnCount();
  reserveColumns(before + samples);
  const times = columnTimes() + (<usize>before << 3);
  const values = columnValues() + (<usize>before << 3);

  // Sample 0: byte by byte.
  const end = base + length;
  let at = base + 2;
  let raw: u64 = 0;
  let shift: u64 = 0;
  while (true) {
    if (at >= end || shift > 63) return ERROR_TRUNCATED;
    const byte = <u64>load<u8>(at++);
    raw |= (byte & 127) << shift;
    if (byte < 128) break;
    shift += 7;
  }
  const time = <i64>(raw >> 1) ^ -(<i64>(raw & 1));
  if (at + 8 > end) return ERROR_TRUNCATED;
  const value = bswap<u64>(load<u64>(at));
  at += 8;
  if (isStale(value)) noteStale();
  store<f64>(times, <f64>time);
  store<u64>(values, value);
  if (samples == 1) return 1;

  // Sample 1: its delta is still byte-aligned.
  raw = 0;
  shift = 0;
  while (true) {
    if (at >= end || shift > 63) return ERROR_TRUNCATED;
    const byte = <u64>load<u8>(at++);
    raw |= (byte & 127) << shift;
    if (byte < 128) break;
    shift += 7;
  }
  const delta = <i64>raw;

  const stream = reverse(base, length);
  const error = decodeRest(stream, <u32>(at - base) << 3, length << 3, times, values, samples, time, delta);
  return error < 0 ? error : <i32>samples;
}

/** Samples from the second on, whose `delta` is known. Returns 0 or an error code. */
function decodeRest(
  stream: usize,
  bit: u32,
  endBit: u32,
  times: usize,
  values: usize,
  samples: u32,
  time: i64,
  delta: i64,
): i32 {
  const toValue = values - times;
  const end = times + (<usize>samples << 3);
  let value = load<u64>(values);
  let significant: u32 = 64;
  let trailing: u32 = 0;
  let out = times + 8;
  let rest = peek(stream, bit);
  let used: u32 = 0;
  while (true) {
    const newTime = time + delta;
    if (newTime <= time && (newTime < time || !timesMayRepeat)) {
      return bit > endBit ? ERROR_TRUNCATED : ERROR_ORDER;
    }
    time = newTime;
    if (<i64>rest >= 0) {
      bit += used + 1;
    } else {
      let header: u32 = 2;
      if (rest >> 62 == 3) {
        const leading = <u32>((rest << 2) >> 59);
        significant = <u32>((rest << 7) >> 58);
        if (significant == 0) significant = 64;
        if (leading + significant > 64) return ERROR_BITS;
        trailing = 64 - leading - significant;
        header = 13;
      }
      const need = used + header + significant;
      const bits = need <= PEEK_BITS ? rest << header : peek64(stream, bit + used + header);
      value ^= (bits >> (64 - significant)) << trailing;
      bit += need;
      if (isStale(value)) noteStale();
    }
    store<f64>(out, <f64>time);
    store<u64>(out + toValue, value);
    out += 8;
    if (bit > endBit) return ERROR_TRUNCATED;
    if (out == end) return 0;

    let window = peek(stream, bit);
    // Most samples come in runs with the same interval. Times in a run are exact as f64.
    if (<i64>window >= 0) {
      if (significant <= RUN_BITS_MAX && <u64>(delta - 1) >> 32 == 0 && <u64>time >> 52 == 0) {
        runBit = bit;
        runSignificant = significant;
        runTrailing = trailing;
        const runBytes = decodeRun(stream, endBit, out + toValue, end + toValue);
        fillTimes(out, out + runBytes, <f64>time, <f64>delta);
        out += runBytes;
        bit = runBit;
        if (bit > endBit) return ERROR_TRUNCATED;
        if (out == end) return 0;
        significant = runSignificant;
        trailing = runTrailing;
        time += delta * <i64>(runBytes >> 3);
        value = load<u64>(out + toValue - 8);
        window = peek(stream, bit);
      }
    }

    if (<i64>window >= 0) {
      used = 1;
    } else if (window >> 62 == 2) {
      let change = <i64>((window << 2) >> 50);
      if (change > 8192) change -= 16384;
      delta += change;
      used = 16;
    } else if (window >> 61 == 6) {
      let change = <i64>((window << 3) >> 47);
      if (change > 65536) change -= 131072;
      delta += change;
      used = 20;
    } else if (window >> 60 == 14) {
      let change = <i64>((window << 4) >> 44);
      if (change > 524288) change -= 1048576;
      delta += change;
      used = 24;
    } else {
      delta += <i64>peek64(stream, bit + 4);
      bit += 68;
      window = peek(stream, bit);
      used = 0;
    }
    rest = window << used;
  }
}

/** The position and the window of bits, before and after `decodeRun`. */
let runBit: u32 = 0;
let runSignificant: u32 = 0;
let runTrailing: u32 = 0;

/** Writes values from `from` up to `end`, as long as the interval stays and windows are narrow. Returns the bytes written. */
function decodeRun(stream: usize, endBit: u32, from: usize, end: usize): usize {
  let out = from;
  let value = load<u64>(out - 8);
  while (true) {
    const trailing = <u64>runTrailing;
    const need = <u64>runSignificant + 3;
    const mask = (((<u64>1) << runSignificant) - 1) << trailing;
    const prefixMask = rotl<u64>(7, runSignificant + trailing);
    const prefix = rotl<u64>(2, runSignificant + trailing);
    if (mayBecomeStale(value, mask)) noteStale();
    // The reversed stream is one little-endian number. `low` is the address, in bits, of the last bit of a sample that begins with 010.
    const origin = ((<u64>stream + 8) << 3) - need;
    let low = origin - runBit;
    while (out != end) {
      const bits = rotr<u64>(load<u64>(<usize>(low >> 3)), (low & 7) - trailing) ^ prefix;
      if ((bits & prefixMask) != 0) break;
      value ^= bits & mask;
      low -= need;
      store<u64>(out, value);
      out += 8;
    }
    const bit = <u32>(origin - low);
    runBit = bit;
    if (out == end || bit > endBit) break;
    const window = peek(stream, bit);
    if (window >> 61 == 3) {
      const leading = <u32>((window << 3) >> 59);
      const significant = <u32>((window << 8) >> 58);
      if (significant - 1 >= RUN_BITS_MAX || leading + significant > 64) break;
      runSignificant = significant;
      runTrailing = 64 - leading - significant;
      value ^= (peek(stream, bit + 14) >> (64 - significant)) << runTrailing;
      runBit = bit + 14 + significant;
      store<u64>(out, value);
      out += 8;
    } else if (window >> 62 == 0) {
      // Each 00 repeats the value.
      const repeats = min(min(<u32>clz(window), PEEK_BITS) >> 1, <u32>((end - out) >> 3));
      for (let i: u32 = 0; i < repeats; i++, out += 8) store<u64>(out, value);
      runBit = bit + 2 * repeats;
    } else break;
  }
  return out - from;
}

function fillTimes(from: usize, end: usize, last: f64, delta: f64): void {
  let pair = f64x2(last + delta, last + 2 * delta);
  const stride = f64x2.splat(2 * delta);
  for (; from + 8 < end; from += 16) {
    v128.store(from, pair);
    pair = f64x2.add(pair, stride);
  }
  if (from < end) store<f64>(from, f64x2.extract_lane(pair, 0));
}
