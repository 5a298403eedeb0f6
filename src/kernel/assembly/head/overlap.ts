/**
 * The one rule for whether a series already has samples around a time (docs/internals/formats/ha-replica.md). The head applies it to an
 * open chunk, and the host to samples that it has read from disk.
 *
 *     times     `count` f64 milliseconds, ascending
 */
import { SKEW_MAX_MS } from "../../layout/writers";

/** For a series whose interval is not known. */
const SKEW_DEFAULT_MS: f64 = 1000;
/** Samples that are further apart have a gap between them, whatever the series' interval seems to be. */
const SPACING_MAX_MS: f64 = 150_000;
/** The interval is taken from this many of the nearest samples. */
const NEAREST: u32 = 16;

const sorted = memory.data(<i32>NEAREST * 8, 8);

export function overlapSkewMaxMs(): f64 {
  return SKEW_MAX_MS;
}

export function isCoveredAmong(times: usize, count: u32, time: f64): bool {
  let next: u32 = 0;
  for (let end = count; next < end; ) {
    const middle = (next + end) >> 1;
    if (timeAt(times, middle) < time) next = middle + 1;
    else end = middle;
  }
  const before = next == 0 ? -Infinity : timeAt(times, next - 1);
  const after = next == count ? Infinity : timeAt(times, next);
  const distance = min<f64>(time - before, after - time);
  const interval = intervalNear(times, count, next);
  if (distance <= skewMs(interval)) return true;
  // The series may have appeared between two scrapes of the old replica.
  if (next == 0) return distance < min<f64>(SPACING_MAX_MS, interval);
  return after - before <= min<f64>(SPACING_MAX_MS, 1.5 * interval);
}

/** The median interval around the sample at `index`, which a gap does not distort; 0 if it is not known. */
export function intervalNear(times: usize, count: u32, index: u32): f64 {
  if (count < 2) return 0;
  const end = min<u32>(count, max<u32>(index + NEAREST / 2, NEAREST));
  const first = end - min<u32>(end, NEAREST);
  const intervals = end - first - 1;
  for (let i: u32 = 0; i < intervals; i++) {
    const interval = timeAt(times, first + i + 1) - timeAt(times, first + i);
    let at = i;
    for (; at > 0 && timeAt(sorted, at - 1) > interval; at--) store<f64>(sorted + <usize>at * 8, timeAt(sorted, at - 1));
    store<f64>(sorted + <usize>at * 8, interval);
  }
  return timeAt(sorted, (intervals - 1) >> 1);
}

/** Half the interval, so that the next regular sample is never dropped. */
export function skewMs(interval: f64): f64 {
  return interval == 0 ? SKEW_DEFAULT_MS : min<f64>(SKEW_MAX_MS, interval / 2);
}

function timeAt(times: usize, index: u32): f64 {
  return load<f64>(times + <usize>index * 8);
}
