/** The quantile of a classic histogram, as Prometheus calculates it. A bucket is an f64 upper bound and an f64 count. */
import * as R from "../../layout/rows";

const BUCKET_BYTES: usize = 16;
const COUNT: usize = 8;
/** Relative differences of neighbouring buckets below this are taken for rounding errors. */
const SMALL_DELTA: f64 = 1e-12;
const SMALLEST_NORMAL: f64 = 2.2250738585072014e-308;

/** The bounds must ascend. Counts that fall are raised, which is added to `repairs` under the given time. */
export function bucketQuantile(q: f64, first: usize, bucketCount: usize, timeMs: f64, repairs: usize): f64 {
  if (isNaN(q)) return NaN;
  if (q < 0) return -Infinity;
  if (q > 1) return Infinity;
  const last = first + (bucketCount - 1) * BUCKET_BYTES;
  if (bucketCount < 2 || load<f64>(last) != Infinity) return NaN;
  let isRaised = false;
  let minBound: f64 = 0;
  let maxBound: f64 = 0;
  let difference: f64 = 0;
  let previous = load<f64>(first, COUNT);
  for (let at = first + BUCKET_BYTES; at <= last; at += BUCKET_BYTES) {
    const count = load<f64>(at, COUNT);
    if (count == previous) continue;
    if (almostEqual(previous, count)) store<f64>(at, previous, COUNT);
    else if (count < previous) {
      store<f64>(at, previous, COUNT);
      maxBound = load<f64>(at);
      if (!isRaised) minBound = maxBound;
      isRaised = true;
      difference = max(difference, previous - count);
    } else previous = count;
  }
  const observations = load<f64>(last, COUNT);
  if (observations == 0) return NaN;
  if (isRaised) addRepair(repairs, minBound, maxBound, difference, timeMs);
  return interpolated(q * observations, first, last);
}

function interpolated(rank: f64, first: usize, last: usize): f64 {
  let at = first;
  while (at < last && !(load<f64>(at, COUNT) >= rank)) at += BUCKET_BYTES;
  if (at == last) return load<f64>(last - BUCKET_BYTES);
  const end = load<f64>(at);
  if (at == first && end <= 0) return end;
  let start: f64 = 0;
  let count = load<f64>(at, COUNT);
  if (at > first) {
    const below = load<f64>(at - BUCKET_BYTES, COUNT);
    start = load<f64>(at - BUCKET_BYTES);
    count -= below;
    rank -= below;
  }
  return start + (end - start) * (rank / count);
}

function addRepair(repairs: usize, minBound: f64, maxBound: f64, difference: f64, timeMs: f64): void {
  const isFirst = load<f64>(repairs) == 0;
  store<f64>(repairs, load<f64>(repairs) + 1);
  keepExtreme(repairs + (R.REPAIRS_MIN_BOUND << 3), minBound, isFirst, false);
  keepExtreme(repairs + (R.REPAIRS_MAX_BOUND << 3), maxBound, isFirst, true);
  keepExtreme(repairs + (R.REPAIRS_MAX_DIFFERENCE << 3), difference, isFirst, true);
  keepExtreme(repairs + (R.REPAIRS_FROM << 3), timeMs, isFirst, false);
  keepExtreme(repairs + (R.REPAIRS_TO << 3), timeMs, isFirst, true);
}

function keepExtreme(at: usize, value: f64, isFirst: bool, isMax: bool): void {
  store<f64>(at, isFirst ? value : isMax ? max(load<f64>(at), value) : min(load<f64>(at), value));
}

function almostEqual(a: f64, b: f64): bool {
  if (isNaN(a) && isNaN(b)) return true;
  const sum = abs(a) + abs(b);
  const difference = abs(a - b);
  if (a == 0 || b == 0 || sum < SMALLEST_NORMAL) return difference < SMALL_DELTA * SMALLEST_NORMAL;
  return difference / min(sum, f64.MAX_VALUE) < SMALL_DELTA;
}
