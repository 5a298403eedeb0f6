/** Arithmetic of histogram records (float-histogram.ts), with Prometheus' rules for schemas, zero buckets and resets. */
import {
  areWordsEqual,
  boundOf,
  bucketsOf,
  closeRecord,
  countAddress,
  customsOf,
  hasSameLayout,
  HINT_GAUGE,
  HINT_NO_RESET,
  HINT_RESET,
  indexAt,
  indexesOf,
  isCustom,
  isGauge,
  makeRoom,
  recordBytes,
  recordIn,
  schemaOf,
  setRegister,
  sideEnd,
  sideStart,
  thresholdOf,
} from "./float-histogram";
import { NOTE_MIXED_SCHEMAS, NOTE_OTHER_BOUNDS } from "../../layout/query";
import { COUNT, COUNTS, CUSTOMS, HINT, SCHEMA, SUM, THRESHOLD, ZERO_COUNT } from "../../layout/float-histogram";

const MERGED = memory.data(8, 8);
const REDUCED = memory.data(8, 8);
const SHARE = memory.data(8, 8);
const MEAN_SHARE = memory.data(8, 8);

export function multiply(h: usize, factor: f64): void {
  const end = indexesOf(h);
  for (let at = h + COUNT; at < end; at += 8) store<f64>(at, load<f64>(at) * factor);
}

/** Division by zero leaves no buckets. */
export function divide(h: usize, divisor: f64): void {
  if (divisor == 0) closeRecord(h, 0, 0, indexesOf(h), customsOf(h));
  const end = indexesOf(h);
  for (let at = h + COUNT; at < end; at += 8) store<f64>(at, load<f64>(at) / divisor);
}

/** Removes empty buckets. */
export function compact(h: usize): void {
  const indexes = indexesOf(h);
  const customs = customsOf(h);
  let kept: u32 = 0;
  let positives: u32 = 0;
  for (let side: u32 = 0; side < 2; side++) {
    positives = kept;
    for (let i = sideStart(h, side), end = sideEnd(h, side); i < end; i++) {
      const count = load<f64>(countAddress(h, i));
      store<f64>(countAddress(h, kept), count);
      store<i32>(indexes + (<usize>kept << 2), indexAt(indexes, i));
      kept += <u32>(count != 0);
    }
  }
  if (kept != bucketsOf(h)) closeRecord(h, positives, kept, indexes, customs);
}

/** Merges the buckets of an exponential histogram if `schema` is coarser than its own. */
export function reduceSchema(h: usize, schema: i32): void {
  const shift = schemaOf(h) - schema;
  if (shift <= 0) return;
  const indexes = indexesOf(h);
  const customs = customsOf(h);
  let kept: u32 = 0;
  let first: u32 = 0;
  for (let side: u32 = 0; side < 2; side++) {
    first = kept;
    for (let i = sideStart(h, side), end = sideEnd(h, side); i < end; i++) {
      const index = <i32>(((<i64>indexAt(indexes, i) - 1) >> <i64>shift) + 1);
      let count = load<f64>(countAddress(h, i));
      if (kept > first && indexAt(indexes, kept - 1) == index) count += load<f64>(countAddress(h, --kept));
      store<f64>(countAddress(h, kept), count);
      store<i32>(indexes + (<usize>(kept++) << 2), index);
    }
  }
  store<i32>(h, schema, SCHEMA);
  closeRecord(h, first, kept, indexes, customs);
}

/** 0 if the two can be added. */
function conflictOf(a: usize, b: usize): u32 {
  if (isCustom(a) != isCustom(b)) return NOTE_MIXED_SCHEMAS;
  if (!isCustom(a)) return 0;
  const bounds = load<u32>(a, CUSTOMS);
  const isSame = bounds == load<u32>(b, CUSTOMS) && areWordsEqual(customsOf(a), customsOf(b), <usize>bounds << 3);
  return isSame ? 0 : NOTE_OTHER_BOUNDS;
}

/** The second result of `zeroCountAt`. */
let widened: f64 = 0;

/** The zero count for a larger threshold. The threshold is `widened` where it would cut through a bucket with observations. */
function zeroCountAt(h: usize, threshold: f64): f64 {
  widened = threshold;
  let total = load<f64>(h, ZERO_COUNT);
  if (threshold == thresholdOf(h)) return total;
  const indexes = indexesOf(h);
  for (let side: u32 = 0; side < 2; side++) {
    for (let i = sideStart(h, side), end = sideEnd(h, side); i < end; i++) {
      const index = indexAt(indexes, i);
      if (boundOf(h, index - 1) >= threshold) break;
      const count = load<f64>(countAddress(h, i));
      if (count != 0 && boundOf(h, index) > threshold) return zeroCountAt(h, boundOf(h, index));
      total += count;
    }
  }
  return total;
}

/** Widens the zero bucket of `h` until `other` fits it. Gives the zero count of `other` at that width. */
function alignZeroBuckets(h: usize, other: usize): f64 {
  let otherCount = load<f64>(other, ZERO_COUNT);
  let otherThreshold = thresholdOf(other);
  // Neither comparison holds for NaN, which a damaged chunk may have.
  while (otherThreshold < thresholdOf(h) || otherThreshold > thresholdOf(h)) {
    if (otherThreshold < thresholdOf(h)) {
      otherCount = zeroCountAt(other, thresholdOf(h));
      otherThreshold = widened;
      continue;
    }
    store<f64>(h, zeroCountAt(h, otherThreshold), ZERO_COUNT);
    store<f64>(h, widened, THRESHOLD);
    const indexes = indexesOf(h);
    for (let i: u32 = 0, end = bucketsOf(h); i < end; i++) {
      if (boundOf(h, indexAt(indexes, i) - 1) < widened) store<f64>(countAddress(h, i), 0);
    }
    compact(h);
  }
  return otherCount;
}

/** The first bucket of a side that reaches beyond the zero bucket. */
function firstOutside(h: usize, side: u32, threshold: f64): u32 {
  let i = sideStart(h, side);
  if (isCustom(h)) return i;
  const indexes = indexesOf(h);
  const end = sideEnd(h, side);
  while (i < end && boundOf(h, indexAt(indexes, i)) <= threshold) i++;
  return i;
}

/** `h` itself, or a copy that is valid until the next call. */
function inSchema(h: usize, schema: i32): usize {
  if (schemaOf(h) <= schema) return h;
  const copy = setRegister(REDUCED, h);
  reduceSchema(copy, schema);
  return copy;
}

/** Adds `other` (`sign` 1) to the register or subtracts it (-1). Gives 0, or a NOTE if the two are incompatible. */
export function addTo(register: usize, other: usize, sign: f64): u32 {
  const h = recordIn(register);
  const isSame = hasSameLayout(h, other);
  const conflict = isSame ? 0 : conflictOf(h, other);
  if (conflict != 0) return conflict;
  if (sign > 0 && isGauge(other)) store<u32>(h, HINT_GAUGE, HINT);
  const otherZeros = alignZeroBuckets(h, other);
  store<f64>(h, load<f64>(h, ZERO_COUNT) + sign * otherZeros, ZERO_COUNT);
  store<f64>(h, load<f64>(h, COUNT) + sign * load<f64>(other, COUNT), COUNT);
  store<f64>(h, load<f64>(h, SUM) + sign * load<f64>(other, SUM), SUM);
  reduceSchema(h, schemaOf(other));
  const added = inSchema(other, schemaOf(h));
  const positive = firstOutside(added, 0, thresholdOf(h));
  const negative = firstOutside(added, 1, thresholdOf(h));
  if (isSame && positive == 0 && negative == sideStart(added, 1)) {
    const end = indexesOf(h);
    for (let at = h + COUNTS, from = added + COUNTS; at < end; at += 8, from += 8) {
      store<f64>(at, load<f64>(at) + sign * load<f64>(from));
    }
    return 0;
  }
  const missing = addCommon(h, added, 0, positive, sign) + addCommon(h, added, 1, negative, sign);
  if (missing != 0) insertMissing(register, added, missing, positive, negative, sign);
  return 0;
}

/** Adds the buckets from `from` on that both have. Gives the number of the others. */
function addCommon(h: usize, other: usize, side: u32, from: u32, sign: f64): u32 {
  const indexes = indexesOf(h);
  const otherIndexes = indexesOf(other);
  const end = sideEnd(h, side);
  let i = sideStart(h, side);
  let missing: u32 = 0;
  for (let k = from, otherEnd = sideEnd(other, side); k < otherEnd; k++) {
    const index = indexAt(otherIndexes, k);
    while (i < end && indexAt(indexes, i) < index) i++;
    if (i < end && indexAt(indexes, i) == index) {
      const at = countAddress(h, i++);
      store<f64>(at, load<f64>(at) + sign * load<f64>(countAddress(other, k)));
    } else missing++;
  }
  return missing;
}

function insertMissing(register: usize, other: usize, missing: u32, positive: u32, negative: u32, sign: f64): void {
  const h = recordIn(register);
  const buckets = bucketsOf(h) + missing;
  const merged = makeRoom(MERGED, recordBytes(buckets, load<u32>(h, CUSTOMS)));
  memory.copy(merged, h, COUNTS);
  const indexes = indexesOf(h);
  const otherIndexes = indexesOf(other);
  const mergedIndexes = countAddress(merged, buckets);
  let written: u32 = 0;
  let positives: u32 = 0;
  for (let side: u32 = 0; side < 2; side++) {
    positives = written;
    const end = sideEnd(h, side);
    const otherEnd = sideEnd(other, side);
    for (let i = sideStart(h, side), k = side == 0 ? positive : negative; i < end || k < otherEnd; written++) {
      let index: i32;
      let count: f64;
      if (k == otherEnd || (i < end && indexAt(indexes, i) <= indexAt(otherIndexes, k))) {
        index = indexAt(indexes, i);
        count = load<f64>(countAddress(h, i++));
        if (k < otherEnd && indexAt(otherIndexes, k) == index) k++;
      } else {
        index = indexAt(otherIndexes, k);
        count = sign * load<f64>(countAddress(other, k++));
      }
      store<f64>(countAddress(merged, written), count);
      store<i32>(mergedIndexes + (<usize>written << 2), index);
    }
  }
  closeRecord(merged, positives, buckets, mergedIndexes, customsOf(h));
  setRegister(register, merged);
}

/** Moves the mean in the register towards `h` by 1 / `count` of their difference. Gives what `addTo` gives. */
export function addToMean(register: usize, h: usize, count: f64): u32 {
  divide(setRegister(SHARE, h), count);
  divide(setRegister(MEAN_SHARE, recordIn(register)), count);
  const conflict = addTo(SHARE, recordIn(MEAN_SHARE), -1);
  return conflict != 0 ? conflict : addTo(register, recordIn(SHARE), 1);
}

/** Bit by bit, so an empty bucket that only one of them lists is a difference, as in Prometheus. */
export function areEqual(a: usize, b: usize): bool {
  return hasSameLayout(a, b) && areWordsEqual(a + COUNT, b + COUNT, indexesOf(a) - a - COUNT);
}

/** Empty buckets do not count: a chunk lists those of all its samples, so they depend on where chunks were cut. */
export function hasChanged(a: usize, b: usize): bool {
  if (hasSameLayout(a, b)) return !areWordsEqual(a + COUNT, b + COUNT, indexesOf(a) - a - COUNT);
  if (schemaOf(a) != schemaOf(b) || thresholdOf(a) != thresholdOf(b) || conflictOf(a, b) != 0) return true;
  if (!areWordsEqual(a + COUNT, b + COUNT, COUNTS - COUNT)) return true;
  for (let side: u32 = 0; side < 2; side++) {
    const aEnd = sideEnd(a, side);
    const bEnd = sideEnd(b, side);
    for (let i = sideStart(a, side), k = sideStart(b, side); ; i++, k++) {
      while (i < aEnd && load<f64>(countAddress(a, i)) == 0) i++;
      while (k < bEnd && load<f64>(countAddress(b, k)) == 0) k++;
      if (i == aEnd && k == bEnd) break;
      if (i == aEnd || k == bEnd || indexAt(indexesOf(a), i) != indexAt(indexesOf(b), k)) return true;
      if (load<u64>(countAddress(a, i)) != load<u64>(countAddress(b, k))) return true;
    }
  }
  return false;
}

/** Whether a counter was reset between `previous` and `h`, which directly follows it. */
export function isReset(previous: usize, h: usize): bool {
  const hint = load<u32>(h, HINT);
  if (hint == HINT_RESET || hint == HINT_NO_RESET) return hint == HINT_RESET;
  return hasFallen(previous, h);
}

/** The same from the counts alone. */
export function hasFallen(previous: usize, h: usize): bool {
  if (load<f64>(h, COUNT) < load<f64>(previous, COUNT) || conflictOf(h, previous) != 0) return true;
  const threshold = thresholdOf(h);
  if (schemaOf(h) > schemaOf(previous) || threshold < thresholdOf(previous)) return true;
  const zeros = zeroCountAt(previous, threshold);
  if (widened != threshold || load<f64>(h, ZERO_COUNT) < zeros) return true;
  const before = inSchema(previous, schemaOf(h));
  const indexes = indexesOf(h);
  const beforeIndexes = indexesOf(before);
  for (let side: u32 = 0; side < 2; side++) {
    const end = sideEnd(h, side);
    let i = sideStart(h, side);
    for (let k = firstOutside(before, side, threshold), beforeEnd = sideEnd(before, side); k < beforeEnd; k++) {
      const index = indexAt(beforeIndexes, k);
      const count = load<f64>(countAddress(before, k));
      while (i < end && indexAt(indexes, i) < index) i++;
      const isListed = i < end && indexAt(indexes, i) == index;
      if (isListed ? load<f64>(countAddress(h, i)) < count : count != 0) return true;
    }
  }
  return false;
}
