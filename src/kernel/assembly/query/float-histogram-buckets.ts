/** What is estimated from the buckets of a histogram record: quantiles, fractions and the variance. */
import {
  boundOf,
  bucketsOf,
  countAddress,
  indexAt,
  indexesOf,
  isCustom,
  makeRoom,
  recordIn,
  thresholdOf,
} from "./float-histogram";
import { kahanAdd, kahanRest, kahanTotal, setKahan } from "./window-state";
import { NOTE_NAN_FRACTION, NOTE_NAN_RESULT, NOTE_NAN_SKEW } from "../../layout/query";
import { COUNT, NEGATIVES, POSITIVES, SUM, ZERO_COUNT } from "../../layout/float-histogram";

/** A listed bucket: f64 lower bound | f64 upper bound | f64 count | f64 boundary rule, as in the query API. */
export const LISTED_BYTES: usize = 32;

const OPEN_LEFT: f64 = 0;
const OPEN_RIGHT: f64 = 1;
const OPEN_BOTH: f64 = 2;
const CLOSED_BOTH: f64 = 3;

const LIST = memory.data(8, 8);
const NO_BUCKET = memory.data(32, 8);

let notes: u32 = 0;

/** The NOTE bits of the estimates since the last call. */
export function takeEstimateNotes(): u32 {
  const taken = notes;
  notes = 0;
  return taken;
}

export function listedBuckets(): usize {
  return recordIn(LIST);
}

function putBucket(at: usize, lower: f64, upper: f64, count: f64, rule: f64): usize {
  store<f64>(at, lower);
  store<f64>(at, upper, 8);
  store<f64>(at, count, 16);
  store<f64>(at, rule, 24);
  return at + LISTED_BYTES;
}

/**
 * Lists the buckets in ascending order and gives the end of the list. Unless `isRaw`, buckets are cut at the zero threshold and a
 * zero bucket with a negative count is left out.
 */
export function listBuckets(h: usize, isRaw: bool): usize {
  let at = makeRoom(LIST, <usize>(bucketsOf(h) + 1) * LISTED_BYTES);
  const indexes = indexesOf(h);
  const positives = load<u32>(h, POSITIVES);
  const threshold = thresholdOf(h);
  const cut = isRaw ? 0 : threshold;
  for (let i = bucketsOf(h); i > positives; i--) {
    const index = indexAt(indexes, i - 1);
    const far = boundOf(h, index);
    const near = boundOf(h, index - 1);
    const count = load<f64>(countAddress(h, i - 1));
    at = putBucket(at, -far, near > 0 && near < cut ? -cut : -near, count, far > 0 ? OPEN_RIGHT : OPEN_BOTH);
  }
  const zeros = load<f64>(h, ZERO_COUNT);
  if (!isCustom(h) && (isRaw || zeros > 0)) at = putBucket(at, -threshold, threshold, zeros, CLOSED_BOTH);
  for (let i: u32 = 0; i < positives; i++) {
    const index = indexAt(indexes, i);
    const far = boundOf(h, index);
    const near = boundOf(h, index - 1);
    let rule = far > 0 ? OPEN_LEFT : OPEN_BOTH;
    if (isCustom(h)) rule = index == 0 ? CLOSED_BOTH : OPEN_LEFT;
    at = putBucket(at, near > 0 && near < cut ? cut : near, far, load<f64>(countAddress(h, i)), rule);
  }
  return at;
}

/** A bucket around zero begins or ends there if all other buckets are on one side. */
function hasOnlyPositives(h: usize): bool {
  return load<u32>(h, NEGATIVES) == 0 && load<u32>(h, POSITIVES) > 0;
}

function hasOnlyNegatives(h: usize): bool {
  return load<u32>(h, POSITIVES) == 0 && load<u32>(h, NEGATIVES) > 0;
}

function logOf(bound: f64): f64 {
  return NativeMath.log2(abs(bound));
}

export function quantileOf(h: usize, q: f64): f64 {
  if (q < 0) return -Infinity;
  if (q > 1) return Infinity;
  const total = load<f64>(h, COUNT);
  if (total == 0 || isNaN(q)) return NaN;
  const end = listBuckets(h, false);
  const start = listedBuckets();
  // NaN observations are in the total but in no bucket, so ranks from the top would be wrong.
  const hasNaNs = isNaN(load<f64>(h, SUM));
  const isUpwards = hasNaNs || q < 0.5;
  let rank = (isUpwards ? q : 1 - q) * total;
  let seen: f64 = 0;
  let bucket = NO_BUCKET;
  for (let passed: usize = 0; passed < end - start; passed += LISTED_BYTES) {
    bucket = isUpwards ? start + passed : end - passed - LISTED_BYTES;
    const count = load<f64>(bucket, 16);
    seen += count;
    if (count != 0 && seen >= rank) break;
  }
  let lower = load<f64>(bucket);
  let upper = load<f64>(bucket, 8);
  if (isCustom(h)) {
    if (lower == -Infinity) {
      if (upper <= 0) return upper;
      lower = 0;
    } else if (upper == Infinity) return lower;
  } else if (lower < 0 && upper > 0) {
    if (hasOnlyPositives(h)) lower = 0;
    else if (hasOnlyNegatives(h)) upper = 0;
  }
  if (seen > total) seen = total;
  if (seen < rank) {
    if (hasNaNs) notes |= NOTE_NAN_RESULT;
    return hasNaNs ? NaN : upper;
  }
  rank = isUpwards ? rank - (seen - load<f64>(bucket, 16)) : seen - rank;
  if (hasNaNs && bucket != NO_BUCKET) {
    // Prometheus interpolates in the last bucket that it counts here, not in the one that holds the rank.
    while (bucket + LISTED_BYTES < end) {
      bucket += LISTED_BYTES;
      seen += load<f64>(bucket, 16);
      lower = load<f64>(bucket);
      upper = load<f64>(bucket, 8);
    }
  }
  if (hasNaNs && seen < total) notes |= NOTE_NAN_SKEW;
  const share = rank / load<f64>(bucket, 16);
  if (isCustom(h) || (lower <= 0 && upper >= 0)) return lower + (upper - lower) * share;
  if (lower > 0) return NativeMath.pow(2, logOf(lower) + (logOf(upper) - logOf(lower)) * share);
  return -NativeMath.pow(2, logOf(upper) + (logOf(lower) - logOf(upper)) * (1 - share));
}

export function fractionOf(h: usize, lower: f64, upper: f64): f64 {
  const total = load<f64>(h, COUNT);
  if (total == 0 || isNaN(lower) || isNaN(upper)) return NaN;
  if (lower >= upper) return 0;
  const end = listBuckets(h, false);
  let counted = total;
  if (isNaN(load<f64>(h, SUM))) {
    counted = 0;
    for (let at = listedBuckets(); at < end; at += LISTED_BYTES) counted += load<f64>(at, 16);
    if (counted < total) notes |= NOTE_NAN_FRACTION;
  }
  return (min(counted, rankOf(h, end, upper)) - min(counted, rankOf(h, end, lower))) / total;
}

/** The share of a bucket that lies below a value within it. All of one without a lower bound does. */
export function shareBelow(value: f64, lower: f64, upper: f64, isLinear: bool): f64 {
  if (isLinear) return lower == -Infinity ? 1 : (value - lower) / (upper - lower);
  if (value > 0) return (logOf(value) - logOf(lower)) / (logOf(upper) - logOf(lower));
  return 1 - (logOf(value) - logOf(upper)) / (logOf(lower) - logOf(upper));
}

/** Observations below `value`; Infinity if it lies beyond the listed buckets. */
function rankOf(h: usize, end: usize, value: f64): f64 {
  let rank: f64 = 0;
  for (let at = listedBuckets(); at < end; at += LISTED_BYTES) {
    let lower = load<f64>(at);
    let upper = load<f64>(at, 8);
    const count = load<f64>(at, 16);
    const hasZero = lower <= 0 && upper >= 0;
    if (hasZero && hasOnlyPositives(h)) lower = 0;
    else if (hasZero && hasOnlyNegatives(h)) upper = 0;
    if (lower >= value) return rank;
    if (upper > value) return rank + count * shareBelow(value, lower, upper, hasZero || isCustom(h));
    rank += count;
  }
  return Infinity;
}

/** Observations stand at the geometric mean of an exponential bucket's bounds, and at the arithmetic mean of a custom one's. */
export function histogramVariance(h: usize): f64 {
  const total = load<f64>(h, COUNT);
  const mean = load<f64>(h, SUM) / total;
  const end = listBuckets(h, false);
  setKahan(0, 0);
  for (let at = listedBuckets(); at < end; at += LISTED_BYTES) {
    const lower = load<f64>(at);
    const upper = load<f64>(at, 8);
    const count = load<f64>(at, 16);
    if (count == 0) continue;
    let middle: f64 = 0;
    if (isCustom(h)) middle = (upper + lower) / 2;
    else if (lower > 0 || upper < 0) middle = copysign(sqrt(upper * lower), upper);
    kahanAdd(count * (middle - mean) * (middle - mean));
  }
  return (kahanTotal + kahanRest) / total;
}
