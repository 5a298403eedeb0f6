/**
 * After an HA failover, the new replica may send times that the old one has covered already. The two scrape at different
 * moments, so their samples interleaved look like counter resets. Each series is judged by its own last sample, because the old
 * replica may have sent some series further than others.
 */
import { lastRecord, sampleCount } from "./histogram-chunk-state";
import * as H from "./histogram-record";
import { endsInHistogram, openHistograms } from "./open-histograms";
import * as S from "./series";

/** Replicas can read a counter in the opposite order of their timestamps only within the duration of a scrape. */
const SKEW_MAX_MS: i64 = 10_000;
/** For a series whose interval is not known. */
const SKEW_DEFAULT_MS: i64 = 1000;

/** Whether the series has this time covered: it is not after the last sample, or just after it with a lower value or count. */
export function isCovered(record: usize, time: i64, value: u64, histogram: usize): bool {
  const last = load<i64>(record, S.LAST_TIME);
  if (last == i64.MIN_VALUE) return false;
  if (time <= last) return true;
  const isLower =
    histogram != 0
      ? hasLowerCount(openHistograms(record), histogram)
      : !endsInHistogram(record) && reinterpret<f64>(value) < load<f64>(record, S.LAST_VALUE);
  return isLower && <u64>(time - last) < <u64>skewMs(record, last);
}

function hasLowerCount(state: usize, histogram: usize): bool {
  if (state == 0 || H.isStaleRecord(histogram) || <u32>load<u8>(histogram, H.HINT) == H.HINT_GAUGE) return false;
  return !H.isStaleRecord(lastRecord(state)) && countOf(histogram) < countOf(lastRecord(state));
}

function countOf(histogram: usize): f64 {
  return H.isFloat(histogram) ? load<f64>(histogram, H.COUNT) : <f64>load<u64>(histogram, H.COUNT);
}

/** Half the mean interval of the open chunk, so that the next regular sample is never dropped. */
function skewMs(record: usize, last: i64): i64 {
  const state = openHistograms(record);
  const samples = <i64>(state != 0 ? sampleCount(state) : <u32>load<u8>(record, S.OPEN_SAMPLES));
  if (load<u32>(record, S.OPEN_CHUNK) == 0 || samples < 2) return SKEW_DEFAULT_MS;
  return min<i64>(SKEW_MAX_MS, (last - load<i64>(record, S.OPEN_MIN_TIME)) / (samples - 1) / 2);
}
