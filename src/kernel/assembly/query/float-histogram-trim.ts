/** The operators `</` and `>/` on a histogram record (float-histogram.ts). */
import { boundOf, countAddress, indexAt, indexesOf, isCustom, sideEnd, sideStart, thresholdOf } from "./float-histogram";
import { shareBelow } from "./float-histogram-buckets";
import { compact } from "./float-histogram-math";
import { infinite } from "./window-state";
import { COUNT, SUM, ZERO_COUNT } from "../../layout/float-histogram";

let limit: f64 = 0;
let keepsBelow = false;
/** Of the observations that are kept. */
let keptCount: f64 = 0;
let keptSum: f64 = 0;
let isTrimmed = false;

/** Keeps the observations below or above `value`. If any go, the count and the sum are estimated from the buckets that are left. */
export function trim(h: usize, value: f64, isBelow: bool): void {
  limit = value;
  keepsBelow = isBelow;
  keptCount = keptSum = 0;
  isTrimmed = false;
  const hasPositives = trimSide(h, 0);
  const hasNegatives = trimSide(h, 1);
  if (load<f64>(h, ZERO_COUNT) > 0) {
    // The zero bucket begins or ends at zero if all other observations are on one side.
    const lower = hasPositives && !hasNegatives ? 0 : -thresholdOf(h);
    const upper = hasNegatives && !hasPositives ? 0 : thresholdOf(h);
    trimZeroBucket(h + ZERO_COUNT, lower, upper);
  }
  if (!isTrimmed) return;
  store<f64>(h, keptCount, COUNT);
  store<f64>(h, keptSum, SUM);
  compact(h);
}

/** Whether the side had observations. */
function trimSide(h: usize, side: u32): bool {
  let isPopulated = false;
  for (let i = sideStart(h, side), end = sideEnd(h, side); i < end; i++) {
    const at = countAddress(h, i);
    if (load<f64>(at) == 0) continue;
    isPopulated = true;
    const index = indexAt(indexesOf(h), i);
    const near = boundOf(h, index - 1);
    const far = boundOf(h, index);
    trimBucket(at, side == 0 ? near : -far, side == 0 ? far : -near, isCustom(h));
  }
  return isPopulated;
}

/** Sets the count at `at`; its observations are taken to have the value `middle`. */
function keep(at: usize, count: f64, middle: f64): void {
  if (count != load<f64>(at)) isTrimmed = true;
  store<f64>(at, count);
  keptCount += count;
  keptSum += middle * count;
}

function trimBucket(at: usize, lower: f64, upper: f64, isLinear: bool): void {
  const count = load<f64>(at);
  if (keepsBelow ? upper <= limit : lower >= limit) return keep(at, count, middleOf(lower, upper, isLinear));
  if (!(lower < limit && limit < upper)) return keep(at, 0, 0);
  if (infinite(lower) || infinite(upper)) return trimUnbounded(at, lower, upper);
  const below = count * shareBelow(limit, lower, upper, isLinear);
  if (keepsBelow) keep(at, below, middleOf(lower, limit, isLinear));
  else keep(at, count - below, middleOf(limit, upper, isLinear));
}

/** Observations lie at the infinite end of such a bucket, unless it has a positive upper bound: then it begins at zero. */
function trimUnbounded(at: usize, lower: f64, upper: f64): void {
  const count = load<f64>(at);
  if (infinite(lower) && infinite(upper)) keep(at, 0, 0);
  else if (infinite(upper)) keep(at, keepsBelow ? 0 : count, limit);
  else if (upper <= 0) keep(at, keepsBelow ? count : 0, limit);
  // Prometheus keeps nothing on either side of a negative limit.
  else if (limit < 0) keep(at, 0, 0);
  else if (keepsBelow) keep(at, (count * limit) / upper, limit / 2);
  else keep(at, count * (1 - limit / upper), (limit + upper) / 2);
}

function trimZeroBucket(at: usize, lower: f64, upper: f64): void {
  const count = load<f64>(at);
  if (limit <= lower) keep(at, keepsBelow ? 0 : count, (lower + upper) / 2);
  else if (limit >= upper) keep(at, keepsBelow ? count : 0, (lower + upper) / 2);
  else if (keepsBelow) keep(at, count * ((limit - lower) / (upper - lower)), (lower + limit) / 2);
  else keep(at, count * ((upper - limit) / (upper - lower)), (limit + upper) / 2);
}

function middleOf(lower: f64, upper: f64, isLinear: bool): f64 {
  if (infinite(upper)) return infinite(lower) ? 0 : lower;
  if (infinite(lower)) return upper > 0 ? upper / 2 : upper;
  return isLinear ? (lower + upper) / 2 : copysign(sqrt(abs(lower * upper)), lower + upper);
}
