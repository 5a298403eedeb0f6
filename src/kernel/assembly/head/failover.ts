/**
 * After an HA failover, the new replica may send times that the old one has covered already. The two scrape at different
 * moments, so their samples interleaved look like counter resets. Each series is judged by its own samples, because the old
 * replica may have sent some series further than others.
 */
import { bufferAddress, bufferLength, newBuffer, putBytes, putF64, putU32, resetBuffer } from "../base/buffer";
import { CHUNK_FLAGS, CLOSED_BYTES, MAX_TIME, maxClosedTime, OUT_OF_ORDER_CHUNK } from "./closed-chunks";
import { lastRecord, sampleCount } from "../chunk/histogram-state";
import * as H from "../histogram/record";
import { lateHistogram } from "./out-of-order-histograms";
import { endsInHistogram, findOpenHistogram, openHistograms } from "./open-histograms";
import { hasLateHistograms, lateCount, lateSamples, newestLate, OOO_SAMPLE } from "./out-of-order";
import * as S from "./series";
import { findInOpenChunk, NEIGHBOURS } from "../chunk/xor-append";

/** Replicas can read a counter in the opposite order of their timestamps only within the duration of a scrape. */
const SKEW_MAX_MS: i64 = 10_000;
/** For a series whose interval is not known. */
const SKEW_DEFAULT_MS: i64 = 1000;
/** Samples that are further apart have a gap between them, whatever the series' interval seems to be. */
const SPACING_MAX_MS: i64 = 150_000;
/** With fewer in the open chunk, a gap could pass for the interval. */
const INTERVAL_SAMPLES_MIN: i64 = 8;

export const IN_GAP: u32 = 0;
export const COVERED: u32 = 1;
/** Not next to the open chunk: its neighbours may be on disk, so the host looks (src/ingester/failover). */
const UNCHECKED: u32 = 2;

/** SeriesId · f64 time · u32 series index · u32 1 for a histogram */
let unchecked: usize = 0;

export function resetUnchecked(): void {
  if (unchecked != 0) resetBuffer(unchecked, 1 << 12);
}

export function uncheckedAddress(): usize {
  return bufferAddress(unchecked);
}

export function uncheckedLength(): usize {
  return unchecked == 0 ? 0 : bufferLength(unchecked);
}

function listUnchecked(record: usize, seriesIndex: u32, time: i64, histograms: u32): u32 {
  if (unchecked == 0) unchecked = newBuffer();
  putBytes(unchecked, record, 16);
  putF64(unchecked, <f64>time);
  putU32(unchecked, seriesIndex);
  putU32(unchecked, histograms);
  return UNCHECKED;
}

/** Whether the sample cannot continue the series: it is not after the last one, or just after it with a lower value or count. */
export function isBehind(record: usize, time: i64, value: u64, histogram: usize): bool {
  const last = load<i64>(record, S.LAST_TIME);
  const late = newestLate(record);
  if (late != 0) return isBehindLate(record, late, time, value, histogram);
  if (time <= maxClosedTime(record, last)) return true;
  if (last == i64.MIN_VALUE) return false;
  const state = openHistograms(record);
  const isLower =
    histogram != 0
      ? state != 0 && hasLowerCount(histogram, lastRecord(state))
      : !endsInHistogram(record) && reinterpret<f64>(value) < load<f64>(record, S.LAST_VALUE);
  return isLower && <u64>(time - last) < <u64>skewMs(intervalMs(record));
}

function isBehindLate(record: usize, late: usize, time: i64, value: u64, histogram: usize): bool {
  if (time <= load<i64>(late)) return true;
  if (<u64>(time - load<i64>(late)) >= <u64>SKEW_DEFAULT_MS || hasLateHistograms(record) != (histogram != 0)) return false;
  if (histogram == 0) return reinterpret<f64>(value) < load<f64>(late, 8);
  return hasLowerCount(histogram, lateHistogram(lateSamples(record), lateCount(record) - 1));
}

/** Of a sample that is behind: whether the series has samples around its time. If not, dropping it would lose data. */
export function coverage(record: usize, seriesIndex: u32, time: i64, histograms: u32): u32 {
  const last = load<i64>(record, S.LAST_TIME);
  const late = newestLate(record);
  const newest = late != 0 ? load<i64>(late) : maxClosedTime(record, last);
  if (time >= newest || time == last || hasLateSample(record, time)) return COVERED;
  if (time > last || openSamples(record) < INTERVAL_SAMPLES_MIN) return listUnchecked(record, seriesIndex, time, histograms);
  const interval = intervalMs(record);
  let before = i64.MIN_VALUE;
  let after = last;
  if (load<u32>(record, S.OPEN_CHUNK) != 0) after = load<i64>(record, S.OPEN_MIN_TIME);
  if (time > after) {
    if (endsInHistogram(record)) findOpenHistogram(record, time);
    else findInOpenChunk(record, time, 0);
    return isBetween(load<i64>(NEIGHBOURS), time, load<i64>(NEIGHBOURS, 8), interval) ? COVERED : IN_GAP;
  }
  for (let i: u32 = 0; i < load<u32>(record, S.CLOSED_COUNT); i++) {
    const closed = <usize>load<u32>(record, S.CLOSED) + <usize>i * CLOSED_BYTES;
    if (load<u8>(closed, CHUNK_FLAGS) & OUT_OF_ORDER_CHUNK) continue;
    const from = load<i64>(closed);
    const to = load<i64>(closed, MAX_TIME);
    if (to < time) before = max<i64>(before, to);
    else if (from >= time) after = min<i64>(after, from);
    else return listUnchecked(record, seriesIndex, time, histograms);
  }
  if (isBetween(before, time, after, interval)) return COVERED;
  return before == i64.MIN_VALUE ? listUnchecked(record, seriesIndex, time, histograms) : IN_GAP;
}

/** `before` and `after` are consecutive samples; the first may be i64.MIN. */
function isBetween(before: i64, time: i64, after: i64, interval: i64): bool {
  const skew = <u64>skewMs(interval);
  if (<u64>(after - time) <= skew || <u64>(time - before) <= skew) return true;
  const spacing = interval == 0 ? SPACING_MAX_MS : min<i64>(SPACING_MAX_MS, interval + interval / 2);
  // The series may have appeared between two scrapes of the old replica.
  if (before == i64.MIN_VALUE) return <u64>(after - time) < <u64>min<i64>(interval, spacing);
  return <u64>(after - before) <= <u64>spacing;
}

function hasLateSample(record: usize, time: i64): bool {
  for (let i: u32 = 0; i < lateCount(record); i++) {
    if (load<i64>(lateSamples(record) + <usize>i * OOO_SAMPLE) == time) return true;
  }
  return false;
}

function hasLowerCount(histogram: usize, stored: usize): bool {
  if (H.isStaleRecord(histogram) || <u32>load<u8>(histogram, H.HINT) == H.HINT_GAUGE) return false;
  return !H.isStaleRecord(stored) && countOf(histogram) < countOf(stored);
}

function countOf(histogram: usize): f64 {
  return H.isFloat(histogram) ? load<f64>(histogram, H.COUNT) : <f64>load<u64>(histogram, H.COUNT);
}

function openSamples(record: usize): i64 {
  if (load<u32>(record, S.OPEN_CHUNK) == 0) return 0;
  const state = openHistograms(record);
  return <i64>(state != 0 ? sampleCount(state) : <u32>load<u8>(record, S.OPEN_SAMPLES));
}

/** The mean interval of the open chunk; 0 if it is not known. */
function intervalMs(record: usize): i64 {
  const samples = openSamples(record);
  if (samples < 2) return 0;
  return (load<i64>(record, S.LAST_TIME) - load<i64>(record, S.OPEN_MIN_TIME)) / (samples - 1);
}

/** Half the interval, so that the next regular sample is never dropped. */
function skewMs(interval: i64): i64 {
  return interval == 0 ? SKEW_DEFAULT_MS : min<i64>(SKEW_MAX_MS, interval / 2);
}
