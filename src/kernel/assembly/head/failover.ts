/**
 * After an HA failover, the new replica may send times that the old one has covered already. The two scrape at different
 * moments, so their samples interleaved look like counter resets. Each series is judged by its own samples, because the old
 * replica may have sent some series further than others.
 */
import { bufferAddress, bufferLength, newBuffer, putBytes, putF64, putU32, reserve, resetBuffer } from "../base/buffer";
import { maxClosedTime } from "./closed-chunks";
import { lastRecord, sampleCount } from "../chunk/histogram-state";
import * as H from "../histogram/record";
import { lateHistogram } from "./out-of-order-histograms";
import { endsInHistogram, findOpenHistogram, openHistograms } from "./open-histograms";
import { hasLateHistograms, lateCount, lateSamples, newestLate, newestTime, OOO_SAMPLE } from "./out-of-order";
import { intervalNear, isCoveredAmong, skewMs } from "./overlap";
import { INTERVAL_SAMPLES_MIN } from "../../layout/head-reads";
import { SKEW_MAX_MS, WRITER_UNFLAGGED } from "../../layout/writers";
import * as S from "./series";
import { findInOpenChunk, OPEN_TIMES, OPEN_TIMES_MAX } from "../chunk/xor-append";

/** Of the next append: see SeriesBatch. */
export let isFailover: bool = false;
/** u16 replica hashes, then u16 intervals. Each column has all rows or none. */
let columns: usize = 0;
let hashCount: u32 = 0;
let intervalCount: u32 = 0;

/** Returns where the host writes the columns. */
export function setFailover(on: bool, hashes: u32, intervals: u32): usize {
  isFailover = on;
  hashCount = hashes;
  intervalCount = intervals;
  if (hashes + intervals == 0) return 0;
  if (columns == 0) columns = newBuffer();
  resetBuffer(columns, 1 << 12);
  return reserve(columns, <usize>(hashes + intervals) * 2);
}

// @ts-ignore: decorator
@inline
export function replicaHashOf(row: u32): u16 {
  if (!isFailover) return WRITER_UNFLAGGED;
  return row < hashCount ? load<u16>(bufferAddress(columns) + <usize>row * 2) : 0;
}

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

function listUnchecked(record: usize, seriesIndex: u32, time: i64, histograms: u32): void {
  if (unchecked == 0) unchecked = newBuffer();
  putBytes(unchecked, record, 16);
  putF64(unchecked, <f64>time);
  putU32(unchecked, seriesIndex);
  putU32(unchecked, histograms);
}

/** Whether the sample cannot continue the series: it is not after the last one, or just after it with a lower value or count. */
export function isBehind(record: usize, row: u32, time: i64, value: u64, histogram: usize): bool {
  const last = load<i64>(record, S.LAST_TIME);
  const late = newestLate(record);
  if (late != 0) return isBehindLate(record, row, late, time, value, histogram);
  const newest = maxClosedTime(record, last);
  if (time <= newest) return true;
  const state = openHistograms(record);
  // The newest value is in a closed chunk and cannot be compared. So close to it, the sample is the same scrape.
  if (newest > last || (state == 0 && endsInHistogram(record))) return isSameScrape(record, row, time - newest);
  if (last == i64.MIN_VALUE) return false;
  const isLower =
    histogram != 0
      ? state != 0 && hasLowerCount(histogram, lastRecord(state))
      : !endsInHistogram(record) && reinterpret<f64>(value) < load<f64>(record, S.LAST_VALUE);
  return isLower && isSameScrape(record, row, time - last);
}

/** Only another replica can have made the same scrape. */
function isSameScrape(record: usize, row: u32, distance: u64): bool {
  const replicaHash = replicaHashOf(row);
  if (<f64>distance >= SKEW_MAX_MS || (replicaHash != 0 && load<u16>(record, S.REPLICA_HASH) == replicaHash)) return false;
  const given: f64 = row < intervalCount ? load<u16>(bufferAddress(columns) + <usize>(hashCount + row) * 2) : 0;
  return <f64>distance < skewMs(given != 0 ? given : abs<f64>(openInterval(record)));
}

/** That of the open chunk. Negative or 0 if the series' other samples may show another. */
export function openInterval(record: usize): f64 {
  const count = listOpenTimes(record);
  const interval = intervalNear(OPEN_TIMES, count, count);
  return count >= INTERVAL_SAMPLES_MIN && newestTime(record) == load<i64>(record, S.LAST_TIME) ? interval : -interval;
}

function isBehindLate(record: usize, row: u32, late: usize, time: i64, value: u64, histogram: usize): bool {
  if (time <= load<i64>(late)) return true;
  if (!isSameScrape(record, row, time - load<i64>(late)) || hasLateHistograms(record) != (histogram != 0)) return false;
  if (histogram == 0) return reinterpret<f64>(value) < load<f64>(late, 8);
  return hasLowerCount(histogram, lateHistogram(lateSamples(record), lateCount(record) - 1));
}

/**
 * Of a sample that is behind: whether the series has samples around its time. What the open chunk cannot confirm is listed for the
 * host, which reads the series' other samples too (src/ingester/failover) and reports a gap.
 */
export function checkCovered(record: usize, seriesIndex: u32, time: i64, histograms: u32): bool {
  const last = load<i64>(record, S.LAST_TIME);
  if (time >= newestTime(record) || time == last || hasLateSample(record, time)) return true;
  const count = time < last ? listOpenTimes(record) : 0;
  if (count >= INTERVAL_SAMPLES_MIN && isCoveredAmong(OPEN_TIMES, count, <f64>time)) {
    if (time >= load<i64>(record, S.OPEN_MIN_TIME) || load<u32>(record, S.CLOSED_COUNT) == 0) return true;
  }
  listUnchecked(record, seriesIndex, time, histograms);
  return false;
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

/** Fills OPEN_TIMES with the first times of the open chunk, and returns their number. */
export function listOpenTimes(record: usize): u32 {
  if (load<u32>(record, S.OPEN_CHUNK) == 0) return 0;
  const state = openHistograms(record);
  if (state != 0) findOpenHistogram(record, i64.MAX_VALUE);
  else findInOpenChunk(record, i64.MAX_VALUE, 0);
  return min<u32>(OPEN_TIMES_MAX, state != 0 ? sampleCount(state) : <u32>load<u8>(record, S.OPEN_SAMPLES));
}
