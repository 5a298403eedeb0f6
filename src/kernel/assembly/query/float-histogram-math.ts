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
  makeGauge,
  makeRoom,
  recordBytes,
  recordIn,
  schemaOf,
  setRegister,
  sideEnd,
  sideStart,
  thresholdOf,
} from "./float-histogram";
import { hasSameBounds, keepCommonBounds } from "./float-histogram-bounds";
import { finite } from "./window-state";
import {
  NOTE_MIXED_SCHEMAS,
  NOTE_RECONCILED_ADD,
  NOTE_RECONCILED_SUBTRACT,
  NOTE_RECONCILED_TOTAL,
  NOTE_RESET_CONFLICT,
} from "../../layout/query";
import {
  COUNT,
  COUNTS,
  CUSTOMS,
  HINT,
  ORIGIN_NO_RESET,
  ORIGIN_RESET,
  ORIGINS,
  SCHEMA,
  SUM,
  THRESHOLD,
  ZERO_COUNT,
} from "../../layout/float-histogram";

const MERGED = memory.data(8, 8);
const MERGED_RESTS = memory.data(8, 8);
const REDUCED = memory.data(8, 8);
const RECONCILED = memory.data(8, 8);

let notes: u32 = 0;

/** The NOTE bits of the additions that succeeded since the last call. */
export function takeMathNotes(): u32 {
  const taken = notes;
  notes = 0;
  return taken;
}

/** A negative factor makes a gauge. */
export function multiply(h: usize, factor: f64): void {
  const end = indexesOf(h);
  for (let at = h + COUNT; at < end; at += 8) store<f64>(at, load<f64>(at) * factor);
  if (factor < 0) makeGauge(h);
}

/** Division by zero leaves no buckets. */
export function divide(h: usize, divisor: f64): void {
  if (divisor == 0) closeRecord(h, 0, 0, indexesOf(h), customsOf(h));
  const end = indexesOf(h);
  for (let at = h + COUNT; at < end; at += 8) store<f64>(at, load<f64>(at) / divisor);
  if (divisor < 0) makeGauge(h);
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

/** Merges the custom buckets of `h` as subtracting `other` would. */
export function reconcile(h: usize, other: usize): void {
  if (hasSameBounds(h, other)) return;
  keepCommonBounds(h, other);
  notes |= NOTE_RECONCILED_SUBTRACT;
}

/** A copy of `h` in the register, with the bounds that `other` has too. */
function atCommonBounds(register: usize, h: usize, other: usize): usize {
  const copy = setRegister(register, h);
  keepCommonBounds(copy, other);
  return copy;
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
  return addCompensated(register, 0, other, sign);
}

/**
 * Adds `other` times `factor`. Unless `rests` is 0, it is a register that collects the rounding error of each number, at the offset
 * that the number has in the record.
 */
export function addCompensated(register: usize, rests: usize, other: usize, factor: f64): u32 {
  const h = recordIn(register);
  if (isCustom(h) != isCustom(other)) return NOTE_MIXED_SCHEMAS;
  const isSame = hasSameLayout(h, other);
  const hasOtherBounds = !isSame && !hasSameBounds(h, other);
  const toRests: usize = rests == 0 ? 0 : recordIn(rests) - h;
  const mayMerge = hasOtherBounds || schemaOf(other) < schemaOf(h) || thresholdOf(other) != thresholdOf(h);
  if (mayMerge && rests != 0) settleBuckets(h, toRests);
  if (hasOtherBounds) {
    keepCommonBounds(h, other);
    other = atCommonBounds(RECONCILED, other, h);
    notes |= rests != 0 ? NOTE_RECONCILED_TOTAL : factor < 0 ? NOTE_RECONCILED_SUBTRACT : NOTE_RECONCILED_ADD;
  }
  addHints(h, other);
  const otherZeros = alignZeroBuckets(h, other);
  accumulate(h + ZERO_COUNT, factor * otherZeros, toRests);
  accumulate(h + COUNT, factor * load<f64>(other, COUNT), toRests);
  accumulate(h + SUM, factor * load<f64>(other, SUM), toRests);
  reduceSchema(h, schemaOf(other));
  const added = inSchema(other, schemaOf(h));
  const positive = firstOutside(added, 0, thresholdOf(h));
  const negative = firstOutside(added, 1, thresholdOf(h));
  if (isSame && positive == 0 && negative == sideStart(added, 1)) {
    const end = indexesOf(h);
    for (let at = h + COUNTS, from = added + COUNTS; at < end; at += 8, from += 8) {
      accumulate(at, factor * load<f64>(from), toRests);
    }
    return 0;
  }
  const missing = addCommon(h, toRests, added, 0, positive, factor) + addCommon(h, toRests, added, 1, negative, factor);
  if (missing != 0) insertMissing(register, rests, added, missing, positive, negative, factor);
  return 0;
}

function addHints(h: usize, other: usize): void {
  if (isGauge(other)) store<u32>(h, HINT_GAUGE, HINT);
  const own = load<u32>(h, ORIGINS);
  const others = load<u32>(other, ORIGINS);
  if ((own ^ others) == (ORIGIN_RESET | ORIGIN_NO_RESET) && own != 0 && others != 0) notes |= NOTE_RESET_CONFLICT;
  store<u32>(h, own | others, ORIGINS);
}

/** Adds to the number at `at`, and the rounding error (Knuth's two-sum) to the one `toRests` bytes further, unless that is 0. */
// @ts-ignore: decorator
@inline
export function accumulate(at: usize, value: f64, toRests: usize): void {
  const before = load<f64>(at);
  const total = before + value;
  store<f64>(at, total);
  if (toRests == 0) return;
  const taken = total - before;
  store<f64>(at + toRests, load<f64>(at + toRests) + (before - (total - taken) + (value - taken)));
}

/** Before buckets are merged, which moves them. */
function settleBuckets(h: usize, toRests: usize): void {
  for (let at = h + ZERO_COUNT, end = indexesOf(h); at < end; at += 8) {
    const rest = load<f64>(at + toRests);
    store<f64>(at + toRests, 0);
    if (finite(rest)) store<f64>(at, load<f64>(at) + rest);
  }
}

/** Adds the buckets from `from` on that both have. Gives the number of the others. */
function addCommon(h: usize, toRests: usize, other: usize, side: u32, from: u32, factor: f64): u32 {
  const indexes = indexesOf(h);
  const otherIndexes = indexesOf(other);
  const end = sideEnd(h, side);
  let i = sideStart(h, side);
  let missing: u32 = 0;
  for (let k = from, otherEnd = sideEnd(other, side); k < otherEnd; k++) {
    const index = indexAt(otherIndexes, k);
    while (i < end && indexAt(indexes, i) < index) i++;
    if (i < end && indexAt(indexes, i) == index) {
      accumulate(countAddress(h, i++), factor * load<f64>(countAddress(other, k)), toRests);
    } else missing++;
  }
  return missing;
}

function insertMissing(
  register: usize,
  rests: usize,
  other: usize,
  missing: u32,
  positive: u32,
  negative: u32,
  factor: f64,
): void {
  const h = recordIn(register);
  const buckets = bucketsOf(h) + missing;
  const merged = makeRoom(MERGED, recordBytes(buckets, load<u32>(h, CUSTOMS)));
  memory.copy(merged, h, COUNTS);
  const restsBytes = countAddress(0, buckets);
  const mergedRests = makeRoom(MERGED_RESTS, restsBytes);
  if (rests != 0) memory.copy(mergedRests, recordIn(rests), COUNTS);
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
      let rest: f64 = 0;
      if (k == otherEnd || (i < end && indexAt(indexes, i) <= indexAt(otherIndexes, k))) {
        index = indexAt(indexes, i);
        if (rests != 0) rest = load<f64>(countAddress(recordIn(rests), i));
        count = load<f64>(countAddress(h, i++));
        if (k < otherEnd && indexAt(otherIndexes, k) == index) k++;
      } else {
        index = indexAt(otherIndexes, k);
        count = factor * load<f64>(countAddress(other, k++));
      }
      store<f64>(countAddress(merged, written), count);
      store<f64>(countAddress(mergedRests, written), rest);
      store<i32>(mergedIndexes + (<usize>written << 2), index);
    }
  }
  closeRecord(merged, positives, buckets, mergedIndexes, customsOf(h));
  setRegister(register, merged);
  if (rests != 0) memory.copy(makeRoom(rests, restsBytes), mergedRests, restsBytes);
}

/** Bit by bit, so an empty bucket that only one of them lists is a difference, as in Prometheus. */
export function areEqual(a: usize, b: usize): bool {
  return hasSameLayout(a, b) && areWordsEqual(a + COUNT, b + COUNT, indexesOf(a) - a - COUNT);
}

/** Empty buckets do not count: a chunk lists those of all its samples, so they depend on where chunks were cut. */
export function hasChanged(a: usize, b: usize): bool {
  if (hasSameLayout(a, b)) return !areWordsEqual(a + COUNT, b + COUNT, indexesOf(a) - a - COUNT);
  if (schemaOf(a) != schemaOf(b) || thresholdOf(a) != thresholdOf(b) || !hasSameBounds(a, b)) return true;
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
  if (load<f64>(h, COUNT) < load<f64>(previous, COUNT) || isCustom(h) != isCustom(previous)) return true;
  if (!hasSameBounds(h, previous)) {
    h = atCommonBounds(RECONCILED, h, previous);
    previous = atCommonBounds(REDUCED, previous, h);
  }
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
