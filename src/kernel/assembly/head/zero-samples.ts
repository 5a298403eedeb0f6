/**
 * Zeros at start timestamps (docs/send/prometheus.md#created-timestamps). A start travels with its sample, and the head stores the zero
 * only in the step that appends that sample in order, and only after everything the series has. So a zero makes nothing late that
 * its sample does not, and a sample that is dropped or refused leaves nothing behind.
 *
 * A real sample may still have the zero's time: one that comes late, or that only another replica or a block has. Both are then
 * stored, and merging chunks prefers the one that is not a zero (chunk/columns.ts, query/float-histogram-decode.ts, tsdb/block/sample-codec.ts).
 */
import { bufferAddress, bufferLength, newBuffer, reserve, setBufferLength } from "../base/buffer";
import { appendHistogram } from "./histograms";
import { writeHistogram } from "../histogram/message";
import * as H from "../histogram/record";
import { endsInHistogram, findOpenHistogram, openHistograms } from "./open-histograms";
import { newestTime, SAME } from "./out-of-order";
import * as S from "./series";
import { putHistogramRow } from "./wal-rows";
import { lastRecord } from "../chunk/histogram-state";
import { findInOpenChunk } from "../chunk/xor-append";

/** The WAL has each zero twice, and no other sample: replay can tell them apart, and older releases skip the repeat. */
export const ZERO_ROWS = 2;

let empty: usize = 0;
let message: usize = 0;
let earliestStart: i64 = i64.MIN_VALUE;

/** The head cannot see what a series has in blocks, and a zero among those samples would look like a counter reset. */
export function allowZerosFrom(time: i64): void {
  earliestStart = time;
}

/** Whether the sample at `time` gets a zero at `start`, which the caller then appends. `value` is the sum of a histogram. */
export function claimZero(record: usize, start: i64, time: i64, value: u64, histogram: usize): bool {
  const last = load<i64>(record, S.LAST_TIME);
  if (start <= last || start < earliestStart || start >= time || value == H.STALE_SUM) return false;
  if (histogram != 0 && <u32>load<u8>(histogram, H.HINT) == H.HINT_GAUGE) return false;
  const newest = newestTime(record);
  if (start <= newest) return false;
  if (newest != i64.MIN_VALUE && (newest != last || !hasFallen(record, value, histogram))) return false;
  noteZeros(record);
  return true;
}

/** A new start alone proves no reset: a collector that restarts gives its own start to a total that goes on. */
function hasFallen(record: usize, value: u64, histogram: usize): bool {
  if (endsInHistogram(record) != (histogram != 0)) return false;
  if (histogram == 0) return reinterpret<f64>(value) < load<f64>(record, S.LAST_VALUE);
  const state = openHistograms(record);
  return state != 0 && countOf(histogram) < countOf(lastRecord(state));
}

function countOf(histogram: usize): f64 {
  return H.isFloat(histogram) ? load<f64>(histogram, H.COUNT) : <f64>load<u64>(histogram, H.COUNT);
}

export function noteZeros(record: usize): void {
  store<u8>(record, <u8>(load<u8>(record, S.FLAGS) | S.FLAG_HAS_ZEROS), S.FLAGS);
}

export function hasZeros(record: usize): bool {
  return (load<u8>(record, S.FLAGS) & S.FLAG_HAS_ZEROS) != 0;
}

/** Replay found this sample stored already. */
export function noteRepeatedRow(record: usize, time: i64, value: u64): void {
  if (value == 0 && time == load<i64>(record, S.LAST_TIME)) noteZeros(record);
}

/** It has the type, schema and bounds of `next`, so that `rate` loses no resolution. `rows` are those for the WAL. */
export function appendEmptyHistogram(rows: usize, record: usize, time: i64, next: usize): void {
  if (empty == 0) {
    empty = newBuffer();
    message = newBuffer();
  }
  const bounds = load<u32>(next, H.BOUND_COUNT);
  const zero = reserve(empty, H.HEADER_BYTES + (bounds << 3));
  memory.fill(zero, 0, H.HEADER_BYTES);
  store<u64>(zero, load<u64>(next, H.ZERO_THRESHOLD), H.ZERO_THRESHOLD);
  store<i32>(zero, load<i32>(next, H.SCHEMA), H.SCHEMA);
  store<u8>(zero, load<u8>(next, H.IS_FLOAT), H.IS_FLOAT);
  store<u8>(zero, <u8>H.HINT_RESET, H.HINT);
  store<u32>(zero, bounds, H.BOUND_COUNT);
  memory.copy(H.boundsOf(zero), H.boundsOf(next), bounds << 3);
  setBufferLength(message, 0);
  writeHistogram(zero, message);
  appendHistogram(record, time, zero);
  for (let i = 0; i < ZERO_ROWS; i++) {
    putHistogramRow(rows, load<u64>(record, S.WAL_ID), time, bufferAddress(message), bufferLength(message));
  }
}

/** Whether the open chunk has a zero at `time`, with a sample after it. */
export function holdsZero(record: usize, time: i64): bool {
  if (time >= load<i64>(record, S.LAST_TIME)) return false;
  if (!endsInHistogram(record)) return findInOpenChunk(record, time, 0) == SAME;
  const stored = findOpenHistogram(record, time);
  return stored != 0 && H.isZeroRecord(stored);
}

/** Whether a late sample may take the place of the one at `time`. Chunks do not say which zeros were made here, so the series does. */
export function isReplaceable(record: usize, time: i64): bool {
  return hasZeros(record) && holdsZero(record, time);
}
