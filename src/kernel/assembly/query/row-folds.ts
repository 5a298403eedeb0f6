/** Aggregations of floats. Rows are added to the state of their group (layout/rows.ts) one at a time, with Prometheus' arithmetic. */
import * as R from "../../layout/rows";

/** Adds a row to the group whose steps begin at cell `at`, in a state of `cells` cells. */
export function foldRow(fold: u32, state: usize, cells: usize, at: usize, values: usize, present: usize, steps: usize): void {
  const own = state + (at << 3);
  const second = own + cells * R.GROUP_SECOND;
  const counts = own + cells * R.GROUP_COUNTS;
  const seen = state + cells * R.GROUP_PRESENT + at;
  if (fold == R.FOLD_SUM) {
    addSums(own, second, seen, values, present, steps);
    return;
  }
  for (let s: usize = 0; s < steps; s++) {
    if (load<u8>(present + s) == 0) continue;
    const cell = s << 3;
    const value = load<f64>(values + cell);
    const known = load<f64>(own + cell);
    const isFirst = load<u8>(seen + s) == 0;
    store<u8>(seen + s, 1);
    if (fold == R.FOLD_COUNT) store<f64>(own + cell, known + 1);
    else if (fold == R.FOLD_MIN) store<f64>(own + cell, isFirst || known > value || known != known ? value : known);
    else if (fold == R.FOLD_MAX) store<f64>(own + cell, isFirst || known < value || known != known ? value : known);
    else if (fold == R.FOLD_GROUP) store<f64>(own + cell, 1);
    else if (fold == R.FOLD_LAST) store<f64>(own + cell, value);
    else {
      const count: f64 = isFirst ? 1 : load<f64>(counts + cell) + 1;
      store<f64>(counts + cell, count);
      if (fold != R.FOLD_AVG) addToVariance(own + cell, second + cell, value, count);
      else if (isFirst) store<f64>(own + cell, value);
      else addToAverage(own + cell, second + cell, seen + cells + s, value, count);
    }
  }
}

/**
 * Kahan's sum as Neumaier improved it, two steps at a time. It begins with 0, which changes no sum but that of -0 alone, and the rest turns
 * that one into 0 anyway. After an odd number of steps, one more cell is read and written back unchanged.
 */
// @ts-ignore: decorator
@inline
function addSums(sums: usize, rests: usize, seen: usize, values: usize, present: usize, steps: usize): void {
  for (let s: usize = 0; s < steps; s += 2) {
    const pair: u32 = s + 1 < steps ? <u32>load<u16>(present + s) : <u32>load<u8>(present + s);
    if (pair == 0) continue;
    store<u16>(seen + s, <u16>(<u32>load<u16>(seen + s) | pair));
    const isAbsent = i8x16.eq(v128.swizzle(i32x4.splat(pair), i64x2(0, 0x0101010101010101)), i64x2(0, 0));
    const at = s << 3;
    const sum = v128.load(sums + at);
    const value = v128.load(values + at);
    const total = f64x2.add(sum, value);
    const swap = v128.and(v128.xor(sum, value), f64x2.lt(f64x2.abs(sum), f64x2.abs(value)));
    const lost = f64x2.add(f64x2.sub(v128.xor(sum, swap), total), v128.xor(value, swap));
    v128.store(sums + at, v128.bitselect(sum, total, isAbsent));
    const rest = v128.load(rests + at);
    v128.store(rests + at, v128.bitselect(rest, f64x2.add(rest, lost), isAbsent));
  }
}

// @ts-ignore: decorator
@inline
function lostIn(total: f64, sum: f64, value: f64): f64 {
  return abs(sum) >= abs(value) ? sum - total + value : value - total + sum;
}

/** The mean is a plain one, until a sample would overflow the sum. From then on it is incremental. */
// @ts-ignore: decorator
@inline
function addToAverage(sumAt: usize, restAt: usize, incrementalAt: usize, value: f64, count: f64): void {
  let sum = load<f64>(sumAt);
  let rest = load<f64>(restAt);
  if (load<u8>(incrementalAt) == 0) {
    const total = sum + value;
    if (abs(total) != Infinity) {
      store<f64>(restAt, rest + lostIn(total, sum, value));
      store<f64>(sumAt, total);
      return;
    }
    store<u8>(incrementalAt, 1);
    sum /= count - 1;
    rest /= count - 1;
  }
  const weight = (count - 1) / count;
  sum *= weight;
  const share = value / count;
  const mean = sum + share;
  store<f64>(restAt, abs(mean) == Infinity ? 0 : rest * weight + lostIn(mean, sum, share));
  store<f64>(sumAt, mean);
}

/** Welford's running variance sums the squared deviations beside the mean. */
// @ts-ignore: decorator
@inline
function addToVariance(squaresAt: usize, meanAt: usize, value: f64, count: f64): void {
  if (count == 1) {
    store<f64>(meanAt, value);
    store<f64>(squaresAt, isFinite(value) ? 0 : NaN);
    return;
  }
  const deviation = value - load<f64>(meanAt);
  const mean = load<f64>(meanAt) + deviation / count;
  store<f64>(meanAt, mean);
  store<f64>(squaresAt, load<f64>(squaresAt) + deviation * (value - mean));
}

/** Turns the first `count` cells of a state into results. */
export function finishFold(fold: u32, state: usize, cells: usize, count: usize): void {
  const seen = state + cells * R.GROUP_PRESENT;
  for (let cell: usize = 0; cell < count; cell++) {
    if (load<u8>(seen + cell) == 0) continue;
    const at = state + (cell << 3);
    const value = load<f64>(at);
    const second = load<f64>(at + cells * R.GROUP_SECOND);
    const samples = load<f64>(at + cells * R.GROUP_COUNTS);
    if (fold == R.FOLD_SUM) {
      // The rest of an infinite sum is worthless.
      if (abs(value) != Infinity) store<f64>(at, value + second);
    } else if (fold == R.FOLD_AVG) {
      const divisor: f64 = load<u8>(seen + cells + cell) != 0 ? 1 : samples;
      store<f64>(at, value / divisor + second / divisor);
    } else if (fold == R.FOLD_STDVAR) store<f64>(at, value / samples);
    else if (fold == R.FOLD_STDDEV) store<f64>(at, sqrt(value / samples));
  }
}
