/** Between refs and SeriesIds, many at a time. */
import { bufferAddress, bufferLength, reserve, setBufferLength } from "../base/buffer";
import { HEADER, HEADER_GAUGE, lastRecord } from "../chunk/histogram-state";
import { OPEN_TIMES } from "../chunk/xor-append";
import { maxClosedTime } from "./closed-chunks";
import { listOpenTimes, openInterval } from "./failover";
import { writeHistogram } from "../histogram/message";
import * as H from "../histogram/record";
import { lateHistogram } from "./out-of-order-histograms";
import { hasRoom } from "../base/memory";
import { endsInHistogram, openHistograms } from "./open-histograms";
import { hasLateHistograms, lateCount, lateSamples, lateTimeBefore, newestLate, newestTime } from "./out-of-order";
import { findSeries, ID_HIGH, LAST_TIME, LAST_VALUE, REPLICA_HASH, recordOf, tryRecord } from "./series";
import { ID_AND_REF_BYTES } from "../../layout/head-reads";

/** Writes 20 bytes for each live series in [fromRef, toRef): its id, then its ref. Returns how many. */
export function listIds(fromRef: u32, toRef: u32, out: usize): u32 {
  let count: u32 = 0;
  for (let ref = fromRef; ref < toRef; ref++) {
    const record = tryRecord(ref);
    if (record == 0) continue;
    const at = out + <usize>count * ID_AND_REF_BYTES;
    store<u64>(at, load<u64>(record));
    store<u64>(at, load<u64>(record, ID_HIGH), 8);
    store<u32>(at, ref, 16);
    count++;
  }
  return count;
}

/** Replaces `count` ids of 16 bytes by as many i32: the ref of each, or -1. */
export function findRefs(ids: usize, count: u32): void {
  for (let i: usize = 0; i < <usize>count; i++) {
    const id = ids + (i << 4);
    store<i32>(ids + (i << 2), findSeries(load<u64>(id), load<u64>(id, 8)));
  }
}

/** Replaces each of `count` ids by two f64: see `HeadReader.openIntervals`. */
export function findOpenIntervals(ids: usize, count: u32): void {
  for (let i: usize = 0; i < <usize>count; i++) {
    const ref = findSeries(load<u64>(ids + (i << 4)), load<u64>(ids + (i << 4), 8));
    store<f64>(ids + (i << 4), ref < 0 ? 0 : openInterval(recordOf(ref)));
    store<f64>(ids + (i << 4), ref < 0 ? 0 : <f64>load<u16>(recordOf(ref), REPLICA_HASH), 8);
  }
}

/** Replaces each of `count` f64 times by that of the last sample before it of the id's series: see `HeadReader.timesBefore`. */
export function findTimesBefore(ids: usize, times: usize, count: u32): void {
  for (let i: usize = 0; i < <usize>count; i++) {
    const ref = findSeries(load<u64>(ids + (i << 4)), load<u64>(ids + (i << 4), 8));
    const at = times + (i << 3);
    store<f64>(at, ref < 0 ? -Infinity : timeBefore(recordOf(ref), load<f64>(at)));
  }
}

function timeBefore(record: usize, time: f64): f64 {
  const newest = newestTime(record);
  if (newest == i64.MIN_VALUE) return -Infinity;
  if (<f64>newest < time) return <f64>newest;
  const count = lateCount(record) == 0 ? listOpenTimes(record) : 0;
  const closed = maxClosedTime(record, i64.MIN_VALUE);
  let before: f64 = closed == i64.MIN_VALUE ? -Infinity : <f64>closed;
  for (let i: usize = 0; i < <usize>count && before < time; i++) {
    const open = load<f64>(OPEN_TIMES + (i << 3));
    if (open >= time) return before;
    before = max<f64>(before, open);
  }
  return NaN;
}

/** False if the newest sample came late, whether or not its buffer has been closed since. */
function endsInOrder(record: usize): bool {
  return newestTime(record) == load<i64>(record, LAST_TIME);
}

/**
 * Replaces each of `count` ids by the time and value of its last sample. The time is i64.MIN_VALUE if there is none, or it is a
 * histogram or in a closed chunk.
 */
export function findLastSamples(ids: usize, count: u32): void {
  for (let i: usize = 0; i < <usize>count; i++) {
    const id = ids + (i << 4);
    const ref = findSeries(load<u64>(id), load<u64>(id, 8));
    const late: usize = ref < 0 ? 0 : newestLate(recordOf(ref));
    if (late != 0 && !hasLateHistograms(recordOf(ref))) {
      memory.copy(id, late, 16);
      continue;
    }
    const isFloat = ref >= 0 && endsInOrder(recordOf(ref)) && !endsInHistogram(recordOf(ref));
    store<i64>(id, !isFloat ? i64.MIN_VALUE : load<i64>(recordOf(ref), LAST_TIME));
    store<u64>(id, !isFloat ? 0 : load<u64>(recordOf(ref), LAST_VALUE), 8);
  }
}

const LAST_HISTOGRAMS_BYTES_MAX: usize = 16 << 20;
const marker = memory.data(<i32>H.HEADER_BYTES, 16);

/**
 * Appends to `out`, for each id whose series ends in a histogram that is in memory, and while there is room: its index counted from
 * `firstIndex`, the last time, the sum and the message's length, 8 bytes each, then the message, padded to a multiple of 8.
 */
export function putLastHistograms(ids: usize, count: u32, firstIndex: u32, out: usize): void {
  for (let i: u32 = 0; i < count; i++) {
    const ref = findSeries(load<u64>(ids + (<usize>i << 4)), load<u64>(ids + (<usize>i << 4), 8));
    if (ref < 0) continue;
    const record = recordOf(ref);
    const late = newestLate(record);
    const state = openHistograms(record);
    if (late != 0 ? !hasLateHistograms(record) : state == 0 || !endsInOrder(record)) continue;
    const start = bufferLength(out);
    if (start >= LAST_HISTOGRAMS_BYTES_MAX || !hasRoom(2 * <u64>start)) return;
    const last = late != 0 ? lateHistogram(lateSamples(record), lateCount(record) - 1) : lastOfChunk(state);
    reserve(out, 32);
    setBufferLength(out, start + 32);
    writeHistogram(last, out);
    store<u64>(reserve(out, 8), 0);
    const at = bufferAddress(out) + start;
    store<u64>(at, firstIndex + i);
    store<i64>(at, late != 0 ? load<i64>(late) : load<i64>(record, LAST_TIME), 8);
    store<u64>(at, load<u64>(last, H.SUM), 16);
    store<u64>(at, bufferLength(out) - start - 32, 24);
    setBufferLength(out, (bufferLength(out) + 7) & ~7);
  }
}

function lastOfChunk(state: usize): usize {
  let last = lastRecord(state);
  if (H.isStaleRecord(last)) last = H.makeStale(marker, H.isFloat(last), H.HINT_UNKNOWN);
  // The state keeps the hint of the chunk's first sample.
  store<u8>(last, <u8>(<u32>load<u8>(state, HEADER) == HEADER_GAUGE ? H.HINT_GAUGE : H.HINT_UNKNOWN), H.HINT);
  return last;
}

/** Replaces each of `count` f64 times: see `HeadReader.lateTimesBefore`. */
export function findLateTimesBefore(ids: usize, times: usize, count: u32): void {
  for (let i: usize = 0; i < <usize>count; i++) {
    const ref = findSeries(load<u64>(ids + (i << 4)), load<u64>(ids + (i << 4), 8));
    const at = times + (i << 3);
    const time = <i64>load<f64>(at);
    store<f64>(at, ref < 0 || newestTime(recordOf(ref)) <= time ? NaN : lateTimeBefore(recordOf(ref), time));
  }
}
