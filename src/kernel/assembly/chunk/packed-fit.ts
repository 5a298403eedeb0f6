/** Chooses how a page's integers are cut into fields of one width and a list of outliers. */
import * as F from "./packed-format";

/** Choices are made on this many of a page's values, and then costed on all. */
export const PROBES: i32 = 16;

/** A field holds an integer less `reference`. What does not fit `width` bits is an outlier. */
@unmanaged
export class Fit {
  reference: i64;
  width: u32;
  outliers: i32;
  /** An estimate, of fields and outliers. */
  bytes: i32;
}

/** The index of a probe among `count` values. The stride is uneven, so that a period in the data does not hide. */
// @ts-ignore: decorator
@inline
export function probeIndex(probe: i32, count: i32): usize {
  return <usize>((((probe << 4) + ((probe * 7) & 15)) * count) >> 8);
}

// @ts-ignore: decorator
@inline
export function probe(integers: usize, probe: i32, count: i32): i64 {
  return load<i64>(integers + (probeIndex(probe, count) << 3));
}

// @ts-ignore: decorator
@inline
export function zigzag(value: i64): u64 {
  return <u64>((value << 1) ^ (value >> 63));
}

// @ts-ignore: decorator
@inline
export function bitLength(value: u64): i32 {
  return 64 - <i32>clz<u64>(value);
}

// @ts-ignore: decorator
@inline
export function varintBytes(value: u64): i32 {
  return (bitLength(value | 1) + 6) / 7;
}

/** The value of most probes, if there is one, and otherwise any of them (Boyer and Moore's vote). */
export function commonValue(integers: usize, count: i32): i64 {
  let candidate: i64 = 0;
  let lead = 0;
  for (let i = 0; i < PROBES; i++) {
    const value = probe(integers, i, count);
    candidate = select<i64>(value, candidate, lead == 0);
    lead += select<i32>(1, -1, value == candidate);
  }
  return candidate;
}

export function fit(best: Fit, integers: usize, count: i32): void {
  best.reference = 0;
  best.width = 0;
  best.outliers = 0;
  best.bytes = 0;
  if (count == 0) return;
  const end = integers + (<usize>count << 3);
  const common = commonValue(integers, count);
  const floor = usualFloor(integers, count);
  let lowest = i64.MAX_VALUE;
  let lowestUsual = i64.MAX_VALUE;
  let highest = i64.MIN_VALUE;
  let commons = 0;
  for (let at = integers; at < end; at += 8) {
    const value = load<i64>(at);
    if (value < lowestUsual) {
      if (value < lowest) lowest = value;
      if (value >= floor) lowestUsual = value;
    }
    highest = max<i64>(highest, value);
    commons += <i32>(value == common);
  }
  best.reference = common;
  if (commons == count) return;
  const width = bitLength(highest - lowest);
  if (lowest == lowestUsual && width <= <i32>F.WIDTH_MAX && fillsWidth(integers, count, lowest, width)) {
    best.reference = lowest;
    best.width = width;
    best.bytes = (width * count + 7) >> 3;
    return;
  }
  best.bytes = i32.MAX_VALUE;
  tryReference(best, integers, count, lowest);
  if (lowestUsual != lowest) tryReference(best, integers, count, lowestUsual);
  if (commons > count >> 1 && common != lowest && common != lowestUsual) tryReference(best, integers, count, common);
}

/** Whether so many probes need the highest bit that a narrower width would not pay for its outliers. */
function fillsWidth(integers: usize, count: i32, reference: i64, width: i32): bool {
  let widest = 0;
  let bits = 0;
  for (let i = 0; i < PROBES; i++) {
    const length = bitLength(probe(integers, i, count) - reference);
    widest += <i32>(length == width);
    bits += length;
  }
  return widest >= 3 && bits >= (width - 2) * PROBES;
}

/** Values below this are far from most others, like a counter's reset among its deltas. */
function usualFloor(integers: usize, count: i32): i64 {
  let lowest = i64.MAX_VALUE;
  let low = i64.MAX_VALUE;
  let highest = i64.MIN_VALUE;
  let high = i64.MIN_VALUE;
  for (let i = 0; i < PROBES; i++) {
    const value = probe(integers, i, count);
    low = min<i64>(low, max<i64>(lowest, value));
    lowest = min<i64>(lowest, value);
    high = max<i64>(high, min<i64>(highest, value));
    highest = max<i64>(highest, value);
  }
  return low - ((high - low) >> 1);
}

/** How many of the integers, less the reference, have each bit length. */
const LENGTHS: usize = memory.data(65 * 4, 16);

function tryReference(best: Fit, integers: usize, count: i32, reference: i64): void {
  memory.fill(LENGTHS, 0, 65 * 4);
  let outliers = 0;
  let outlierBytes = 0;
  let all: u64 = 0;
  for (let at = integers, end = integers + (<usize>count << 3); at < end; at += 8) {
    const value = load<i64>(at);
    if (value < reference) {
      outliers++;
      outlierBytes += 1 + varintBytes(zigzag(value - reference));
    } else if (value != reference) {
      all |= <u64>(value - reference);
      const slot = LENGTHS + (<usize>bitLength(value - reference) << 2);
      store<i32>(slot, load<i32>(slot) + 1);
    }
  }
  for (let length = bitLength(all); length >= 0 && outlierBytes < best.bytes; length--) {
    const width = length > <i32>F.WIDTH_MAX ? 64 : length;
    // Patches also cost their two counts.
    const bytes = ((width * count + 7) >> 3) + outlierBytes + (outliers > 0 ? 2 : 0);
    if (bytes < best.bytes) {
      best.reference = reference;
      best.width = width;
      best.outliers = outliers;
      best.bytes = bytes;
    }
    const longest = load<i32>(LENGTHS + (<usize>length << 2));
    outliers += longest;
    outlierBytes += longest * (1 + (length + 7) / 7);
  }
}
