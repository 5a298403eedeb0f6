/**
 * rate, increase and delta. The arithmetic is Prometheus', operation by operation; where no limit of the
 * extrapolation is near, the same is calculated with one division in place of six.
 */
import { columnCount, columnTimes, columnValues, outputPresence, outputValues, scratchArea } from "../chunk/columns";
import { endStep, firstEnd, firstInWindows, putStep, range, steps, timeAt } from "./window-state";

/** rate, increase and delta: the difference of a window, extrapolated to its bounds. */
export function extrapolated(isCounter: bool, isRate: bool): u32 {
  const times = columnTimes();
  const values = columnValues();
  const out = outputValues();
  const presence = outputPresence();
  const count = columnCount();
  const rangeFactor = isRate ? range / 1000 : 1;
  // Indexes of samples below their predecessor, in order; those not above `low` have left the window.
  const resets = isCounter ? scratchArea(<usize>count * 4) : 0;
  let resetsFrom: u32 = 0;
  let low = firstInWindows(times, count);
  let high = low;
  const resetCount = isCounter ? findResets(values, low, count, resets) : 0;
  let present: u32 = 0;
  // Globals would be loaded again after every store.
  const stepCount = steps;
  const firstEndMs = firstEnd;
  const stepMs = endStep;
  const rangeMs = range;
  for (let s: u32 = 0; s < stepCount; s++) {
    const end = firstEndMs + stepMs * <f64>(<i32>s);
    const begin = end - rangeMs;
    const lowBefore = low;
    const highBefore = high;
    while (high < count && timeAt(times, high) <= end) high++;
    while (low < high && timeAt(times, low) <= begin) low++;
    if (high < low + 2) continue;
    const first = timeAt(values, low);
    let result = timeAt(values, high - 1) - first;
    for (let r = resetsFrom; r < resetCount; r++) {
      const reset = load<u32>(resets + (<usize>r << 2));
      if (reset >= high) break;
      if (reset <= low) resetsFrom++;
      else result += timeAt(values, reset - 1);
    }
    const firstTime = timeAt(times, low);
    const lastTime = timeAt(times, high - 1);
    const intervals = <f64>(<i32>(high - low - 1));
    const value = extrapolate(result, first, firstTime - begin, end - lastTime, lastTime - firstTime, intervals, isCounter, rangeFactor);
    present += putStep(out, presence, s, value);

    // Scrapes are regular, so the next windows mostly lie as many samples apart as the last two.
    const stride = high - highBefore;
    if (low - lowBefore != stride || low == 0) continue;
    const limit = resetsFrom < resetCount ? load<u32>(resets + (<usize>resetsFrom << 2)) : count - 1;
    if (high + stride > limit) continue;
    const stepsMax = min(stepCount - s - 1, stride == 0 ? stepCount : (limit - high) / stride);
    const done = regularSteps(s + 1, stepsMax, low, high - low, stride, rangeFactor, isCounter);
    s += done;
    present += done;
    low += done * stride;
    high += done * stride;
  }
  return present;
}

/** Extends `result`, the growth from a window's first sample to its last, to the window's bounds. Times in milliseconds. */
// @ts-ignore: decorator
@inline
export function extrapolate(
  result: f64,
  first: f64,
  toStart: f64,
  toEnd: f64,
  sampled: f64,
  intervals: f64,
  isCounter: bool,
  perSeconds: f64,
): f64 {
  // The ordinary case is cheap: samples reach clearly to both bounds, and the counter's zero is clearly
  // further away than the start. Whatever is near one of these limits is calculated exactly as Prometheus does.
  let factor: f64;
  if (
    toStart * intervals < sampled * 1.09 &&
    toEnd * intervals < sampled * 1.09 &&
    (sampled * first > toStart * result * 1.000001 || !isCounter || !(result > 0 && first >= 0))
  ) {
    factor = (sampled + toStart + toEnd) / sampled;
  } else {
    factor = extrapolationFactor(toStart, toEnd, sampled, intervals, isCounter ? first : -1, result);
  }
  // A division of its own, as in Prometheus: unit tests of rules compare the last bit.
  return result * (factor / perSeconds);
}

/**
 * The ordinary case of `extrapolated` for steps from `from` on, as long as each window has `size` samples and begins `stride` samples after
 * the one before, which began at `low`. The caller makes sure that none has a reset, and that a sample follows each. Returns the steps done.
 */
function regularSteps(from: u32, stepsMax: u32, low: u32, size: u32, stride: u32, rangeFactor: f64, isCounter: bool): u32 {
  const strideBytes = <usize>stride << 3;
  const toLast = <usize>(size - 1) << 3;
  const intervals = <f64>(size - 1);
  const stepMs = endStep;
  const rangeMs = range;
  const outFrom = outputValues() + (<usize>from << 3);
  const outEnd = outFrom + (<usize>stepsMax << 3);
  let time = columnTimes() + (<usize>(low - 1) << 3);
  let value = columnValues() + (<usize>low << 3);
  let end = firstEnd + stepMs * <f64>from;
  let checkedMs: f64 = NaN;
  let factor: f64 = 0;
  let out = outFrom;
  for (; out != outEnd; out += 8, end += stepMs) {
    time += strideBytes;
    value += strideBytes;
    const begin = end - rangeMs;
    const firstTime = load<f64>(time, 8);
    const lastTime = load<f64>(time + toLast, 8);
    if (load<f64>(time) > begin) break;
    if (firstTime <= begin) break;
    if (lastTime > end) break;
    if (load<f64>(time + toLast, 16) <= end) break;
    const sampled = lastTime - firstTime;
    if (sampled != checkedMs) {
      // Both distances to the bounds together are no longer than an interval, so neither is near the limit.
      if (!((rangeMs - sampled) * intervals < sampled * 1.09)) break;
      checkedMs = sampled;
      factor = rangeMs / sampled / rangeFactor;
    }
    const first = load<f64>(value);
    const result = load<f64>(value + toLast) - first;
    if (!(sampled * first > (firstTime - begin) * result * 1.000001)) {
      if (isCounter && result > 0 && first >= 0) break;
    }
    store<f64>(out, result * factor);
  }
  const done = <u32>((out - outFrom) >> 3);
  if (done != 0) memory.fill(outputPresence() + from, 1, done);
  return done;
}

/** Writes the indexes of the samples after `first` that are below their predecessor, and returns their number. */
export function findResets(values: usize, first: u32, count: u32, resets: usize): u32 {
  let found: u32 = 0;
  for (let from = first + 1; from < count; from += 8) {
    if (from + 8 <= count) {
      const at = values + (<usize>(from - 1) << 3);
      const a = v128.or(f64x2.lt(v128.load(at, 8), v128.load(at)), f64x2.lt(v128.load(at, 24), v128.load(at, 16)));
      const b = v128.or(f64x2.lt(v128.load(at, 40), v128.load(at, 32)), f64x2.lt(v128.load(at, 56), v128.load(at, 48)));
      if (!v128.any_true(v128.or(a, b))) continue;
    }
    for (let i = from; i < min(from + 8, count); i++) {
      if (timeAt(values, i) < timeAt(values, i - 1)) store<u32>(resets + (<usize>(found++) << 2), i);
    }
  }
  return found;
}

/** `first` is negative where zero is no bound. Times in milliseconds. */
export function extrapolationFactor(
  toStartMs: f64,
  toEndMs: f64,
  sampledMs: f64,
  intervals: f64,
  first: f64,
  result: f64,
): f64 {
  let toStart = toStartMs / 1000;
  let toEnd = toEndMs / 1000;
  const sampled = sampledMs / 1000;
  const average = sampled / intervals;
  const threshold = average * 1.1;
  if (toStart >= threshold) toStart = average / 2;
  if (result > 0 && first >= 0) {
    const toZero = sampled * (first / result);
    if (toZero < toStart) toStart = toZero;
  }
  if (toEnd >= threshold) toEnd = average / 2;
  return (sampled + toStart + toEnd) / sampled;
}
