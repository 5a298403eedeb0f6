/**
 * After an HA failover, the new replica may send times that the old one has covered already. The two scrape at different
 * moments, so their samples interleaved look like counter resets. Each series is judged by its own last sample, because the old
 * replica may have sent some series further than others.
 */
import * as S from "./series";

/** Replicas can read a counter in the opposite order of their timestamps only within the duration of a scrape. */
const SKEW_MAX_MS: i64 = 10_000;
/** For a series whose interval is not known. */
const SKEW_DEFAULT_MS: i64 = 1000;

/** Whether the series has this time covered: it is not after the last sample, or just after it with a lower value. */
export function isCovered(record: usize, time: i64, value: u64): bool {
  const last = load<i64>(record, S.LAST_TIME);
  if (last == i64.MIN_VALUE) return false;
  if (time <= last) return true;
  const isLower = reinterpret<f64>(value) < load<f64>(record, S.LAST_VALUE);
  return isLower && <u64>(time - last) < <u64>skewMs(record, last);
}

/** Half the mean interval of the open chunk, so that the next regular sample is never dropped. */
function skewMs(record: usize, last: i64): i64 {
  const samples = <i64>load<u8>(record, S.OPEN_SAMPLES);
  if (load<u32>(record, S.OPEN_CHUNK) == 0 || samples < 2) return SKEW_DEFAULT_MS;
  return min<i64>(SKEW_MAX_MS, (last - load<i64>(record, S.OPEN_MIN_TIME)) / (samples - 1) / 2);
}
