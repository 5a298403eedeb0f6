/**
 * Sums, means and variances of windows, in two ways: sample by sample, and of two partial results for windows that
 * overlap much. Partial results are merged, never subtracted, so nothing is lost to cancellation.
 *
 *     ───┼──────●──●──●──●──┼──●──●──●─────┼───   multiples of the range
 *            (── front ─────┤── back ──]          a window has at most one of them inside
 *
 * Fronts are summed backwards from the multiple, backs forwards, each sample once for all windows. What a window gives
 * depends on the window alone, not on where the query begins: a query and its pieces answer the same to the last bit.
 */
import { columnCount, columnTimes, columnValues, outputPresence, outputValues, scratchArea } from "../chunk/columns";
import {
  endStep,
  finite,
  firstAfter,
  firstEnd,
  infinite,
  kahanAdd,
  kahanRest,
  kahanTotal,
  putStep,
  range,
  roundingError,
  setKahan,
  steps,
  timeAt,
} from "./window-state";

/** Samples of the window: [low, middle) up to the multiple, [middle, high) behind it. */
let low: u32 = 0;
let middle: u32 = 0;
let high: u32 = 0;
let multiple: f64 = NaN;

function beforeFirstWindow(): void {
  low = 0;
  middle = 0;
  high = 0;
  multiple = NaN;
}

/** Whether the window of step `s` has another multiple inside than the one before: both parts begin anew. */
function enterWindow(times: usize, count: u32, s: u32): bool {
  const end = firstEnd + endStep * <f64>s;
  const begin = end - range;
  const newest = Math.floor(end / range) * range;
  const isNew = newest != multiple;
  low = firstAfter(times, low, count, begin);
  if (isNew) {
    multiple = newest;
    high = middle = firstAfter(times, max(middle, low), count, newest);
  }
  high = firstAfter(times, high, count, end);
  return isNew;
}

/**
 * sum_over_time and avg_over_time. A sum that is not finite is done again sample by sample, in order, because infinities
 * do not survive merging.
 */
export function slidingSums(isAverage: bool): u32 {
  const times = columnTimes();
  const values = columnValues();
  const out = outputValues();
  const presence = outputPresence();
  const count = columnCount();
  // Of samples i up to `middle`, the first one behind the multiple.
  const frontTotals = scratchArea(<usize>count * 16);
  const frontRests = frontTotals + <usize>count * 8;
  let backTotal: f64 = 0;
  let backRest: f64 = 0;
  let backEnd: u32 = 0;
  let present: u32 = 0;
  beforeFirstWindow();
  for (let s: u32 = 0; s < steps; s++) {
    if (enterWindow(times, count, s)) {
      let total: f64 = 0;
      let rest: f64 = 0;
      for (let i = middle, first = low; i > first; i--) {
        const value = timeAt(values, i - 1);
        rest += roundingError(total, value, total + value);
        total += value;
        store<f64>(frontTotals + (<usize>(i - 1) << 3), total);
        store<f64>(frontRests + (<usize>(i - 1) << 3), rest);
      }
      backEnd = middle;
      backTotal = 0;
      backRest = 0;
    }
    addAll(values, backEnd, high, backTotal, backRest);
    backEnd = high;
    backTotal = kahanTotal;
    backRest = kahanRest;
    if (low >= high) continue;
    if (low < middle) {
      setKahan(timeAt(frontTotals, low), timeAt(frontRests, low));
      kahanAdd(backTotal);
      setKahan(kahanTotal, kahanRest + backRest);
    }
    let result: f64;
    if (!finite(kahanTotal) || !finite(kahanRest)) {
      result = isAverage ? average(values, low, high) : sum(values, low, high);
    } else if (isAverage) {
      const samples = <f64>(high - low);
      result = kahanTotal / samples + kahanRest / samples;
    } else {
      result = kahanTotal + kahanRest;
    }
    present += putStep(out, presence, s, result);
  }
  return present;
}

/**
 * stddev_over_time and stdvar_over_time. Partial results are a mean and a sum of squared deviations, merged with Chan's
 * formula, which is as stable as Welford's.
 */
export function slidingVariances(isDeviation: bool): u32 {
  const times = columnTimes();
  const values = columnValues();
  const out = outputValues();
  const presence = outputPresence();
  const count = columnCount();
  const frontMeans = scratchArea(<usize>count * 16);
  const frontSquares = frontMeans + <usize>count * 8;
  let backMean: f64 = 0;
  let backSquares: f64 = 0;
  let backEnd: u32 = 0;
  let present: u32 = 0;
  beforeFirstWindow();
  for (let s: u32 = 0; s < steps; s++) {
    if (enterWindow(times, count, s)) {
      let mean: f64 = 0;
      let squares: f64 = 0;
      for (let i = middle; i > low; i--) {
        const value = timeAt(values, i - 1);
        const deviation = value - mean;
        mean += deviation / <f64>(middle - i + 1);
        squares += deviation * (value - mean);
        store<f64>(frontMeans + (<usize>(i - 1) << 3), mean);
        store<f64>(frontSquares + (<usize>(i - 1) << 3), squares);
      }
      backEnd = middle;
      backMean = 0;
      backSquares = 0;
    }
    while (backEnd < high) {
      const value = timeAt(values, backEnd++);
      const deviation = value - backMean;
      backMean += deviation / <f64>(backEnd - middle);
      backSquares += deviation * (value - backMean);
    }
    if (low >= high) continue;
    let squares = backSquares;
    const all = <f64>(high - low);
    if (low < middle) {
      const frontCount = <f64>(middle - low);
      const backCount = <f64>(high - middle);
      squares = timeAt(frontSquares, low);
      const apart = backMean - timeAt(frontMeans, low);
      if (backCount > 0) squares += backSquares + apart * apart * ((frontCount * backCount) / all);
    }
    let variance = squares / all;
    if (!finite(variance)) variance = varianceOf(values, low, high);
    present += putStep(out, presence, s, isDeviation ? sqrt(variance) : variance);
  }
  return present;
}

/** Continues a compensated sum with the values [low, high). The rest is meaningless if the total is not finite. */
function addAll(values: usize, low: u32, high: u32, total: f64, rest: f64): void {
  let at = values + (<usize>low << 3);
  const end = values + (<usize>high << 3);
  // Small whole numbers add up without rounding, in any order.
  for (; end - at >= 64 && floor(total) == total && abs(total) < WHOLE_MAX; at += 64) {
    const a = v128.load(at);
    const b = v128.load(at, 16);
    const c = v128.load(at, 32);
    const d = v128.load(at, 48);
    if (!i64x2.all_true(v128.and(v128.and(areWhole(a), areWhole(b)), v128.and(areWhole(c), areWhole(d))))) break;
    const pair = f64x2.add(f64x2.add(a, b), f64x2.add(c, d));
    total += f64x2.extract_lane(pair, 0) + f64x2.extract_lane(pair, 1);
  }
  for (; at < end; at += 8) {
    const value = load<f64>(at);
    rest += roundingError(total, value, total + value);
    total += value;
  }
  setKahan(total, rest);
}

/** 2^49: the sum of nine such numbers is exact. */
const WHOLE_MAX: f64 = 562949953421312;

// @ts-ignore: decorator
@inline
function areWhole(pair: v128): v128 {
  return f64x2.eq(f64x2.floor(f64x2.pmin(f64x2.abs(pair), f64x2.splat(WHOLE_MAX))), f64x2.abs(pair));
}

export function sum(values: usize, low: u32, high: u32): f64 {
  addAll(values, low, high, 0, 0);
  return infinite(kahanTotal) ? kahanTotal : kahanTotal + kahanRest;
}

/** The plain mean, and an incremental one from the sample on that would overflow the sum. */
export function average(values: usize, low: u32, high: u32): f64 {
  addAll(values, low, high, 0, 0);
  if (finite(kahanTotal)) return kahanTotal / <f64>(high - low) + kahanRest / <f64>(high - low);
  setKahan(timeAt(values, low), 0);
  let incremental = false;
  let count: f64 = 1;
  for (let i = low + 1; i < high; i++) {
    const value = timeAt(values, i);
    count = <f64>(i - low + 1);
    if (!incremental) {
      const total = kahanTotal;
      const rest = kahanRest;
      kahanAdd(value);
      if (!infinite(kahanTotal)) continue;
      incremental = true;
      setKahan(total / (count - 1), rest / (count - 1));
    }
    const weight = (count - 1) / count;
    setKahan(kahanTotal * weight, kahanRest * weight);
    kahanAdd(value / count);
  }
  return incremental ? kahanTotal + kahanRest : kahanTotal / count + kahanRest / count;
}

export function varianceOf(values: usize, low: u32, high: u32): f64 {
  let mean: f64 = 0;
  let meanRest: f64 = 0;
  let squares: f64 = 0;
  let squaresRest: f64 = 0;
  let count: f64 = 0;
  for (let i = low; i < high; i++) {
    const value = timeAt(values, i);
    count += 1;
    const deviation = value - (mean + meanRest);
    setKahan(mean, meanRest);
    kahanAdd(deviation / count);
    mean = kahanTotal;
    meanRest = kahanRest;
    setKahan(squares, squaresRest);
    kahanAdd(deviation * (value - (mean + meanRest)));
    squares = kahanTotal;
    squaresRest = kahanRest;
  }
  return (squares + squaresRest) / count;
}
