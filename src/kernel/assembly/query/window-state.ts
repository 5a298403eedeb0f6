/**
 * What the window functions share: the windows of the run (written by `runWindow`, read by all), access to columns,
 * and the compensated sum.
 */

/** Window of step s: (end - range, end], end = firstEnd + s * endStep. Milliseconds. */
export let firstEnd: f64 = 0;
export let endStep: f64 = 0;
export let range: f64 = 0;
export let steps: u32 = 0;
/** Evaluation times, for predict_linear. */
export let evalStart: f64 = 0;
export let evalStep: f64 = 0;

/** Compensated sum: total and compensation. */
export let kahanTotal: f64 = 0;
export let kahanRest: f64 = 0;

export function setWindows(
  stepCount: u32,
  firstEndMs: f64,
  endStepMs: f64,
  rangeMs: f64,
  evalStartMs: f64,
  evalStepMs: f64,
): void {
  steps = stepCount;
  firstEnd = firstEndMs;
  endStep = endStepMs;
  range = rangeMs;
  evalStart = evalStartMs;
  evalStep = evalStepMs;
}

/** Step `s` has this value; the others have none. Gives 1, so that the steps with a value can be counted. */
// @ts-ignore: decorator
@inline
export function putStep(out: usize, presence: usize, s: u32, value: f64): u32 {
  store<f64>(out + (<usize>s << 3), value);
  store<u8>(presence + s, 1);
  return 1;
}

/** Starts a compensated sum, or goes on with one. */
// @ts-ignore: decorator
@inline
export function setKahan(total: f64, rest: f64): void {
  kahanTotal = total;
  kahanRest = rest;
}

// @ts-ignore: decorator
@inline
export function timeAt(base: usize, i: u32): f64 {
  return load<f64>(base + (<usize>i << 3));
}

// @ts-ignore: decorator
@inline
export function finite(x: f64): bool {
  return x - x == 0;
}

// @ts-ignore: decorator
@inline
export function infinite(x: f64): bool {
  return abs(x) == Infinity;
}

/** Neumaier's sum, as Prometheus has it. */
// @ts-ignore: decorator
@inline
export function kahanAdd(value: f64): void {
  const total = kahanTotal + value;
  if (infinite(total)) kahanRest = 0;
  else kahanRest += roundingError(kahanTotal, value, total);
  kahanTotal = total;
}

/** What `sum`, which is `a + b`, lacks of the exact result. */
// @ts-ignore: decorator
@inline
export function roundingError(a: f64, b: f64, sum: f64): f64 {
  if (abs(a) >= abs(b)) return a - sum + b;
  return b - sum + a;
}

/** The first index in [from, to) whose time is after `time`, or `to`. */
// @ts-ignore: decorator
@inline
export function firstAfter(times: usize, from: u32, to: u32, time: f64): u32 {
  while (from + 8 <= to && timeAt(times, from + 7) <= time) from += 8;
  while (from < to && timeAt(times, from) <= time) from++;
  return from;
}

/** The index of the first sample after the beginning of the first window. A chunk often begins long before a short range. */
export function firstInWindows(times: usize, count: u32): u32 {
  const begin = firstEnd - range;
  let low: u32 = 0;
  let high = count;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (timeAt(times, middle) <= begin) low = middle + 1;
    else high = middle;
  }
  return low;
}
