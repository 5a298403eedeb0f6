/** Window functions that are about the order of values: extremes, quantiles, the median deviation. */
import {
  columnCount,
  columnTimes,
  columnValues,
  outputParameters,
  outputPresence,
  outputValues,
  scratchArea,
} from "../chunk/columns";
import { selectRank } from "./select";
import { endStep, finite, firstEnd, putStep, range, steps, timeAt } from "./window-state";

/** min_over_time and max_over_time. NaN counts only if alone; of equal values (0 and -0) the first. */
export function extremes(isMax: bool): u32 {
  const perWindow = range / endStep;
  const isWhole = floor(perWindow) == perWindow;
  return isWhole && perWindow + <f64>steps < <f64>columnCount()
    ? extremesOfGroups(isMax, <u32>perWindow)
    : extremesOfSamples(isMax);
}

/** The same of the values [from, to). */
export function extremeOf(values: usize, from: u32, to: u32, isMax: bool): f64 {
  const start = values + (<usize>from << 3);
  const end = values + (<usize>to << 3);
  // Negated values make a minimum a maximum.
  const sign = f64x2.splat(isMax ? 0.0 : -0.0);
  let even = f64x2.splat(-Infinity);
  let odd = even;
  let at = start;
  for (; at + 32 <= end; at += 32) {
    even = f64x2.pmax(even, v128.xor(v128.load(at), sign));
    odd = f64x2.pmax(odd, v128.xor(v128.load(at, 16), sign));
  }
  for (; at < end; at += 8) even = f64x2.pmax(even, v128.xor(v128.load64_splat(at), sign));
  even = f64x2.pmax(even, odd);
  const best = f64x2.extract_lane(v128.xor(f64x2.pmax(even, v128.shuffle<f64>(even, even, 1, 0)), sign), 0);
  if (best != 0 && finite(best)) return best;
  // The lanes do not tell which zero came first, or whether there was only NaN.
  for (at = start; at < end; at += 8) if (load<f64>(at) == best) return load<f64>(at);
  return NaN;
}

/** By a deque of candidates whose values are monotonic. */
function extremesOfSamples(isMax: bool): u32 {
  const times = columnTimes();
  const values = columnValues();
  const out = outputValues();
  const presence = outputPresence();
  const count = columnCount();
  const deque = scratchArea(<usize>count * 4);
  let head: usize = 0;
  let tail: usize = 0;
  let low: u32 = 0;
  let high: u32 = 0;
  let present: u32 = 0;
  for (let s: u32 = 0; s < steps; s++) {
    const end = firstEnd + endStep * <f64>s;
    const begin = end - range;
    while (high < count && timeAt(times, high) <= end) {
      const value = timeAt(values, high);
      if (value == value) {
        while (tail > head) {
          const last = timeAt(values, load<u32>(deque + ((tail - 1) << 2)));
          if (isMax ? last >= value : last <= value) break;
          tail--;
        }
        store<u32>(deque + (tail << 2), high);
        tail++;
      }
      high++;
    }
    while (low < high && timeAt(times, low) <= begin) low++;
    while (head < tail && load<u32>(deque + (head << 2)) < low) head++;
    if (low == high) continue;
    present += putStep(out, presence, s, head < tail ? timeAt(values, load<u32>(deque + (head << 2))) : NaN);
  }
  return present;
}

/**
 * Where the range is a multiple of the step, the samples that come with one step also go with one. They are a group, of which only the
 * extreme counts: a window is `perWindow` groups.
 */
function extremesOfGroups(isMax: bool, perWindow: u32): u32 {
  const times = columnTimes();
  const values = columnValues();
  const out = outputValues();
  const presence = outputPresence();
  const count = columnCount();
  const groups = steps + perWindow - 1;
  // Of each group the extreme, and the number of samples up to its end; then candidates, as above.
  const bests = scratchArea(<usize>(groups + 1) * 16);
  const ends = bests + (<usize>(groups + 1) << 3);
  const deque = ends + (<usize>(groups + 1) << 2);
  const start = firstEnd - range;
  let head: usize = 0;
  let tail: usize = 0;
  let at: u32 = 0;
  let present: u32 = 0;
  while (at < count && timeAt(times, at) <= start) at++;
  store<u32>(ends, at);
  for (let group: u32 = 0; group < groups; group++) {
    const end = start + endStep * <f64>(group + 1);
    let best: f64 = NaN;
    for (; best != best && at < count && timeAt(times, at) <= end; at++) best = timeAt(values, at);
    // Whether a value is the best so far is a coin toss in many series: these instructions have no branch to guess.
    let bestSoFar = f64x2.splat(best);
    for (; at < count && timeAt(times, at) <= end; at++) {
      const value = v128.load64_splat(values + (<usize>at << 3));
      bestSoFar = isMax ? f64x2.pmax(bestSoFar, value) : f64x2.pmin(bestSoFar, value);
    }
    best = f64x2.extract_lane(bestSoFar, 0);
    store<f64>(bests + (<usize>group << 3), best);
    store<u32>(ends + (<usize>(group + 1) << 2), at);
    if (best == best) {
      while (tail > head) {
        const last = timeAt(bests, load<u32>(deque + ((tail - 1) << 2)));
        if (isMax ? last >= best : last <= best) break;
        tail--;
      }
      store<u32>(deque + (tail << 2), group);
      tail++;
    }
    if (group + 1 < perWindow) continue;
    const s = group + 1 - perWindow;
    while (head < tail && load<u32>(deque + (head << 2)) < s) head++;
    if (load<u32>(ends + (<usize>s << 2)) == at) continue;
    present += putStep(out, presence, s, head < tail ? timeAt(bests, load<u32>(deque + (head << 2))) : NaN);
  }
  return present;
}

/** quantile_over_time of windows that overlap much: their values are kept sorted, NaN first, as samples come and go. */
export function quantiles(): u32 {
  const times = columnTimes();
  const values = columnValues();
  const out = outputValues();
  const parameters = outputParameters();
  const presence = outputPresence();
  const count = columnCount();
  const sorted = scratchArea(<usize>count * 8);
  let size: u32 = 0;
  let low: u32 = 0;
  let high: u32 = 0;
  let present: u32 = 0;
  for (let s: u32 = 0; s < steps; s++) {
    const end = firstEnd + endStep * <f64>s;
    const begin = end - range;
    // Samples that no window of this step on can hold are not inserted at all.
    while (low < count && timeAt(times, low) <= begin) {
      if (low < high) {
        const at = sortedPosition(sorted, size, timeAt(values, low));
        memory.copy(sorted + (<usize>at << 3), sorted + (<usize>(at + 1) << 3), <usize>(size - at - 1) << 3);
        size--;
      }
      low++;
    }
    if (high < low) high = low;
    while (high < count && timeAt(times, high) <= end) {
      const value = timeAt(values, high);
      const at = sortedPosition(sorted, size, value);
      memory.copy(sorted + (<usize>(at + 1) << 3), sorted + (<usize>at << 3), <usize>(size - at) << 3);
      store<f64>(sorted + (<usize>at << 3), value);
      size++;
      high++;
    }
    if (size == 0) continue;
    present += putStep(out, presence, s, quantileOf(load<f64>(parameters + (<usize>s << 3)), sorted, size));
  }
  return present;
}

/** First index whose value is not below `value`; NaN is below everything, and -0 below 0: what leaves must be what came. */
function sortedPosition(sorted: usize, size: u32, value: f64): u32 {
  if (value != value) return 0;
  let low: u32 = 0;
  let high: u32 = size;
  while (low < high) {
    const middle = (low + high) >> 1;
    const other = timeAt(sorted, middle);
    const isZeroBelow = other == 0 && value == 0 && reinterpret<i64>(other) < reinterpret<i64>(value);
    if (other != other || other < value || isZeroBelow) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Of the values [low, high). */
export function quantileIn(q: f64, values: usize, low: u32, high: u32): f64 {
  return selectQuantile(q, values + (<usize>low << 3), high - low, scratchArea(<usize>(high - low) << 3));
}

function selectQuantile(q: f64, values: usize, size: u32, scratch: usize): f64 {
  if (q >= 0 && q <= 1) selectRank(values, size, <u32>floor(q * (<f64>size - 1)), scratch);
  return quantileOf(q, scratch, size);
}

function quantileOf(q: f64, sorted: usize, size: u32): f64 {
  if (q != q) return NaN;
  if (q < 0) return -Infinity;
  if (q > 1) return Infinity;
  const rank = q * (<f64>size - 1);
  const lower = floor(rank);
  const lowerIndex = <u32>max<f64>(0, lower);
  const upperIndex = <u32>min<f64>(<f64>size - 1, <f64>lowerIndex + 1);
  const weight = rank - lower;
  return timeAt(sorted, lowerIndex) * (1 - weight) + timeAt(sorted, upperIndex) * weight;
}

/** Median of the absolute deviations from the median; NaN if a value is. */
export function medianDeviation(values: usize, low: u32, high: u32): f64 {
  for (let i = low; i < high; i++) if (isNaN(timeAt(values, i))) return NaN;
  const size = high - low;
  const scratch = scratchArea(<usize>size << 3);
  const median = selectQuantile(0.5, values + (<usize>low << 3), size, scratch);
  for (let i: u32 = 0; i < size; i++) store<f64>(scratch + (<usize>i << 3), abs(timeAt(values, low + i) - median));
  return selectQuantile(0.5, scratch, size, scratch);
}
