/**
 * XOR2 chunks into the columns (columns.ts). Most significant bit first:
 *
 *     u16 big-endian count | start byte | sample 0: zigzag varint time, 64 bits value | sample 1: uvarint delta, value | ...
 *     later samples: 0 (same delta and value) | 10 + changed value | 11111 (same delta, stale)
 *                    | 110 + 13, 1110 + 20 or 11110 + 64 bits delta of delta, then value
 *     value: 0 | 1 + changed value | 111 (stale)
 *     changed value: 0 + bits in the last window | 1 (110 within a value) + 5 leading zeros + 6 length + bits
 *
 * A staleness marker does not replace the value that the next one is XORed with. The start byte says which samples are followed by
 * a start time: sample 0 if its high bit is set, and all from the index in its low bits on, unless that is 0. These are skipped.
 */
import { columnCount, columnTimes, columnValues, isStale, noteStale, reserveColumns } from "./columns";
import { ERROR_BITS, ERROR_ORDER, ERROR_TRUNCATED } from "../../layout/chunks";

const STALE_BITS: u64 = 0x7ff0000000000002;
/** One byte for each number of leading ones in a start time's prefix: the width of what follows, for 0 to 7. */
const START_WIDTHS: u64 = 0x3819120c09060300;

let stream: usize = 0;
let position: u64 = 0;
let endBit: u64 = 0;
let error: i32 = 0;
let baseline: u64 = 0;
let significant: u32 = 0;
let trailing: u32 = 0;

/** Appends the samples to the columns without counting them there. Returns their number, or an error code. */
export function decodeXor2(base: usize, length: u32): i32 {
  if (length < 3) return ERROR_TRUNCATED;
  const samples = <u32>bswap<u16>(load<u16>(base));
  if (<u64>samples > <u64>length * 8) return ERROR_TRUNCATED;
  const hasFirstStart = load<u8>(base, 2) >= 128;
  const startsFrom = <u32>load<u8>(base, 2) & 127;
  const before = columnCount();
  reserveColumns(before + samples);
  const times = columnTimes() + (<usize>before << 3);
  const values = columnValues() + (<usize>before << 3);
  stream = base;
  position = 24;
  endBit = <u64>length << 3;
  error = 0;
  significant = 64;
  trailing = 0;

  let time: i64 = 0;
  let delta: i64 = 0;
  for (let i: u32 = 0; i < samples; i++) {
    let value: u64;
    if (i == 0) {
      const zigzag = readUvarint();
      time = <i64>(zigzag >> 1) ^ -(<i64>(zigzag & 1));
      value = readBits(64);
      baseline = isStale(value) ? 0 : value;
      if (hasFirstStart) readUvarint();
    } else {
      if (i == 1) {
        delta = <i64>readUvarint();
        value = readValue();
      } else {
        const control = readOnes(5);
        if (control == 0) value = baseline;
        else if (control == 1) value = readChange(readBits(1) != 0);
        else if (control == 5) value = STALE_BITS;
        else {
          const width: u32 = control == 2 ? 13 : control == 3 ? 20 : 64;
          delta += <i64>(readBits(width) << (64 - width)) >> (64 - width);
          value = readValue();
        }
      }
      if (startsFrom != 0 && i >= startsFrom) skipStart();
      if (error == 0 && time + delta <= time) return ERROR_ORDER;
      time += delta;
    }
    if (error != 0) return error;
    if (isStale(value)) noteStale();
    store<f64>(times + (<usize>i << 3), <f64>time);
    store<u64>(values + (<usize>i << 3), value);
  }
  return <i32>samples;
}

function readValue(): u64 {
  const control = readOnes(3);
  if (control == 0) return baseline;
  return control == 3 ? STALE_BITS : readChange(control == 2);
}

function readChange(hasWindow: bool): u64 {
  if (hasWindow) {
    const leading = <u32>readBits(5);
    significant = <u32>readBits(6);
    if (significant == 0) significant = 64;
    if (leading + significant > 64) {
      if (error == 0) error = ERROR_BITS;
      return 0;
    }
    trailing = 64 - leading - significant;
  }
  baseline ^= readBits(significant) << trailing;
  return baseline;
}

function skipStart(): void {
  const ones = readOnes(8);
  advance(ones == 8 ? 64 : <u32>(START_WIDTHS >> (ones << 3)) & 255);
}

function readUvarint(): u64 {
  let value: u64 = 0;
  for (let shift: u64 = 0; shift < 64; shift += 7) {
    const byte = readBits(8);
    value |= (byte & 127) << shift;
    if (byte < 128) return value;
  }
  error = ERROR_TRUNCATED;
  return 0;
}

/** A prefix of up to `most` ones, and the zero that ends a shorter one. */
function readOnes(most: u32): u32 {
  const ones = min<u32>(<u32>clz<u64>(~peek()), most);
  advance(ones == most ? ones : ones + 1);
  return ones;
}

/** 1 to 64 bits. */
function readBits(width: u32): u64 {
  const bits = peek() >> (64 - width);
  advance(width);
  return bits;
}

/** Reads up to 9 bytes past the chunk, which the input's slack allows. `advance` notices if any of them were used. */
// @ts-ignore: decorator
@inline
function peek(): u64 {
  const at = stream + <usize>(position >> 3);
  const shift = position & 7;
  return (bswap<u64>(load<u64>(at)) << shift) | (<u64>load<u8>(at, 8) >> (8 - shift));
}

// @ts-ignore: decorator
@inline
function advance(width: u32): void {
  position += width;
  if (position <= endBit) return;
  position = endBit;
  error = ERROR_TRUNCATED;
}
