/**
 * Functions over sliding windows of the decoded columns (chunk/columns.ts): one value a step.
 *
 *     window of step s: samples with  end - range < time <= end,   end = firstEnd + s * endStep
 *     output            values f64[steps] | parameters f64[steps], written by the host | presence u8[steps]
 *
 * `endStep` 0 is a window that stands still (the @ modifier). Both ends only move forward, so a run is linear in
 * samples and steps, except for the few functions that look at every sample of every window (marked "direct");
 * sums and variances do that only while windows overlap little (see window-sums.ts).
 *
 * The arithmetic is Prometheus' own, operation by operation, because results are compared with it.
 */
import {
  columnCount,
  columnTimes,
  columnValues,
  isStale,
  outputParameters,
  outputPresence,
  outputValues,
  scratchArea,
} from "../chunk/columns";
import { extremes, medianDeviation, quantileIn, quantiles } from "./window-order";
import { extrapolated } from "./window-rate";
import {
  endStep,
  evalStart,
  evalStep,
  firstAfter,
  firstEnd,
  firstInWindows,
  infinite,
  kahanAdd,
  kahanRest,
  kahanTotal,
  putStep,
  range,
  setKahan,
  setWindows,
  steps,
  timeAt,
} from "./window-state";
import { average, slidingSums, slidingVariances, sum, varianceOf } from "./window-sums";
import {
  FN_AVG,
  FN_CHANGES,
  FN_COUNT,
  FN_DELTA,
  FN_DERIV,
  FN_FIRST,
  FN_IDELTA,
  FN_INCREASE,
  FN_INSTANT,
  FN_INSTANT_TIME,
  FN_IRATE,
  FN_LAST,
  FN_MAD,
  FN_MAX,
  FN_MIN,
  FN_PREDICT_LINEAR,
  FN_PRESENT,
  FN_QUANTILE,
  FN_RATE,
  FN_RESETS,
  FN_STDDEV,
  FN_STDVAR,
  FN_SUM,
  FN_TIME_OF_FIRST,
  FN_TIME_OF_LAST,
  FN_TIME_OF_MAX,
  FN_TIME_OF_MIN,
} from "../../layout/query";

/** Windows that overlap more than this many times share partial sums. It must not depend on how many steps there are. */
const DIRECT_OVERLAP_MAX: f64 = 4;

/** Keeping a sample in sorted order costs about as much as passing it in this many selections of a quantile. */
const SELECTIONS_MAX: u32 = 16;

/** Runs `fn` for every step over the columns. Gives the number of steps that have a value. */
export function runWindow(
  fn: u32,
  stepCount: u32,
  firstEndMs: f64,
  endStepMs: f64,
  rangeMs: f64,
  evalStartMs: f64,
  evalStepMs: f64,
): u32 {
  setWindows(stepCount, firstEndMs, endStepMs, rangeMs, evalStartMs, evalStepMs);
  memory.fill(outputPresence(), 0, stepCount);
  if (fn == FN_RATE) return extrapolated(true, true);
  if (fn == FN_INCREASE) return extrapolated(true, false);
  if (fn == FN_DELTA) return extrapolated(false, false);
  if (fn == FN_INSTANT || fn == FN_INSTANT_TIME) return instant(fn);
  if (fn == FN_MIN || fn == FN_MAX) return extremes(fn == FN_MAX);
  if (fn == FN_CHANGES || fn == FN_RESETS) return transitions(fn == FN_RESETS);
  if (fn == FN_QUANTILE && steps > SELECTIONS_MAX && range > SELECTIONS_MAX * endStep) return quantiles();
  if (isSliding()) {
    if (fn == FN_SUM || fn == FN_AVG) return slidingSums(fn == FN_AVG);
    if (fn == FN_STDDEV || fn == FN_STDVAR) return slidingVariances(fn == FN_STDDEV);
  }
  return direct(fn);
}

export function isSliding(): bool {
  return endStep > 0 && range / endStep > DIRECT_OVERLAP_MAX;
}

function instant(fn: u32): u32 {
  const times = columnTimes();
  const values = columnValues();
  const out = outputValues();
  const presence = outputPresence();
  const count = columnCount();
  let high = firstInWindows(times, count);
  let present: u32 = 0;
  for (let s: u32 = 0; s < steps; s++) {
    const end = firstEnd + endStep * <f64>s;
    while (high < count && timeAt(times, high) <= end) high++;
    if (high == 0 || timeAt(times, high - 1) <= end - range) continue;
    if (isStale(load<u64>(values + (<usize>(high - 1) << 3)))) continue;
    let value = timeAt(values, high - 1);
    if (fn == FN_INSTANT_TIME) value = timeAt(times, high - 1) / 1000;
    present += putStep(out, presence, s, value);
  }
  return present;
}

// @ts-ignore: decorator
@inline
export function isTransition(values: usize, i: u32, resetsOnly: bool): u32 {
  const before = timeAt(values, i - 1);
  const value = timeAt(values, i);
  if (resetsOnly) return value < before ? 1 : 0;
  // NaN after NaN is no change.
  return value != before && !(value != value && before != before) ? 1 : 0;
}

/** changes and resets: neighbours within the window that differ, or fall. */
function transitions(resetsOnly: bool): u32 {
  const times = columnTimes();
  const values = columnValues();
  const out = outputValues();
  const presence = outputPresence();
  const count = columnCount();
  let low = firstInWindows(times, count);
  let high = low;
  let inside: u32 = 0;
  let present: u32 = 0;
  for (let s: u32 = 0; s < steps; s++) {
    const end = firstEnd + endStep * <f64>s;
    const begin = end - range;
    while (high < count && timeAt(times, high) <= end) {
      if (high > low) inside += isTransition(values, high, resetsOnly);
      high++;
    }
    while (low < high && timeAt(times, low) <= begin) {
      if (low + 1 < high) inside -= isTransition(values, low + 1, resetsOnly);
      low++;
    }
    if (low == high) continue;
    present += putStep(out, presence, s, <f64>inside);
  }
  return present;
}

/** Functions that look at each window by itself. */
function direct(fn: u32): u32 {
  const times = columnTimes();
  const values = columnValues();
  const out = outputValues();
  const presence = outputPresence();
  const count = columnCount();
  const leastSamples: u32 =
    fn == FN_IRATE || fn == FN_IDELTA || fn == FN_DERIV || fn == FN_PREDICT_LINEAR ? 2 : 1;
  let low = firstInWindows(times, count);
  let high = low;
  let present: u32 = 0;
  for (let s: u32 = 0; s < steps; s++) {
    const end = firstEnd + endStep * <f64>s;
    const begin = end - range;
    high = firstAfter(times, high, count, end);
    low = firstAfter(times, low, high, begin);
    if (high < low + leastSamples) continue;
    present += putStep(out, presence, s, evaluate(fn, times, values, low, high, s));
  }
  return present;
}

/** Functions that need no times. */
export function ofValues(fn: u32, values: usize, low: u32, high: u32): f64 {
  switch (fn) {
    case FN_SUM:
      return sum(values, low, high);
    case FN_AVG:
      return average(values, low, high);
    case FN_COUNT:
      return <f64>(high - low);
    case FN_LAST:
      return timeAt(values, high - 1);
    case FN_FIRST:
      return timeAt(values, low);
    case FN_PRESENT:
      return 1;
    case FN_STDDEV:
      return sqrt(varianceOf(values, low, high));
    case FN_STDVAR:
      return varianceOf(values, low, high);
    case FN_MAD:
      return medianDeviation(values, low, high);
    default:
      return NaN;
  }
}

function evaluate(fn: u32, times: usize, values: usize, low: u32, high: u32, step: u32): f64 {
  switch (fn) {
    case FN_IRATE:
    case FN_IDELTA:
      return instantRate(
        timeAt(values, high - 2),
        timeAt(values, high - 1),
        timeAt(times, high - 1) - timeAt(times, high - 2),
        fn == FN_IRATE,
      );
    case FN_DERIV:
      return regression(times, values, low, high, timeAt(times, low), 0, false);
    case FN_PREDICT_LINEAR:
      return regression(
        times,
        values,
        low,
        high,
        evalStart + evalStep * <f64>step,
        timeAt(outputParameters(), step),
        true,
      );
    case FN_QUANTILE:
      return quantileIn(timeAt(outputParameters(), step), values, low, high);
    case FN_TIME_OF_FIRST:
      return timeAt(times, low) / 1000;
    case FN_TIME_OF_LAST:
      return timeAt(times, high - 1) / 1000;
    case FN_TIME_OF_MIN:
    case FN_TIME_OF_MAX:
      return timeOfExtreme(times, values, low, high, fn == FN_TIME_OF_MAX);
    default:
      return ofValues(fn, values, low, high);
  }
}

export function instantRate(before: f64, last: f64, apartMs: f64, isRate: bool): f64 {
  let result = last;
  if (!isRate || !(last < before)) result = last - before;
  if (isRate) result /= apartMs / 1000;
  return result;
}

/** Least squares through the window: its slope, or its value `ahead` seconds after `origin`. */
function regression(
  times: usize,
  values: usize,
  low: u32,
  high: u32,
  origin: f64,
  ahead: f64,
  predict: bool,
): f64 {
  let sumX: f64 = 0;
  let restX: f64 = 0;
  let sumY: f64 = 0;
  let restY: f64 = 0;
  let sumXY: f64 = 0;
  let restXY: f64 = 0;
  let sumXX: f64 = 0;
  let restXX: f64 = 0;
  const firstY = timeAt(values, low);
  let constant = true;
  for (let i = low; i < high; i++) {
    const y = timeAt(values, i);
    if (constant && i > low && y != firstY) constant = false;
    const x = (timeAt(times, i) - origin) / 1000;
    setKahan(sumX, restX);
    kahanAdd(x);
    sumX = kahanTotal;
    restX = kahanRest;
    setKahan(sumY, restY);
    kahanAdd(y);
    sumY = kahanTotal;
    restY = kahanRest;
    setKahan(sumXY, restXY);
    kahanAdd(x * y);
    sumXY = kahanTotal;
    restXY = kahanRest;
    setKahan(sumXX, restXX);
    kahanAdd(x * x);
    sumXX = kahanTotal;
    restXX = kahanRest;
  }
  let slope: f64;
  let intercept: f64;
  if (constant) {
    slope = infinite(firstY) ? NaN : 0;
    intercept = infinite(firstY) ? NaN : firstY;
  } else {
    const count = <f64>(high - low);
    sumX += restX;
    sumY += restY;
    sumXY += restXY;
    sumXX += restXX;
    const covariance = sumXY - (sumX * sumY) / count;
    const variance = sumXX - (sumX * sumX) / count;
    slope = covariance / variance;
    intercept = sumY / count - (slope * sumX) / count;
  }
  return predict ? slope * ahead + intercept : slope;
}

function timeOfExtreme(times: usize, values: usize, low: u32, high: u32, isMax: bool): f64 {
  let best = timeAt(values, low);
  let at = low;
  for (let i = low; i < high; i++) {
    const value = timeAt(values, i);
    if ((isMax ? value >= best : value <= best) || best != best) {
      best = value;
      at = i;
    }
  }
  return timeAt(times, at) / 1000;
}

