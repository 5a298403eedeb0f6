/**
 * The head of one tenant: takes samples, decides what becomes of each, and says what must go to the WAL.
 *
 *     input of appendBatch       ids 16*i, sample offsets u32 (count + 1), times i64, values f64 (see rpc/ingester.ts),
 *                                optionally start ages u32 (zero-samples.ts), canonical label bytes with offsets (none for a series: not sent),
 *                                and histogram messages with offsets (none for a sample: a float)
 *     rows buffer                WAL rows of the accepted samples (wal-rows.ts)
 *     entries buffer             WAL entries: new pairs, new series, removals (label-index.ts, entries below)
 *     frames buffer              closed chunks for the head-chunk file (closed-chunks.ts)
 *     unknown buffer             u32 indices of series whose id is not known
 *     report                     see layout/head-report.ts
 *
 * What becomes of a sample of a known series (as in Prometheus):
 *
 *     later than the series' last one, and not older than the in-order floor  ──► open chunk
 *     the last one's time: same value ──► silent duplicate; another value ──► refused
 *     else, within the out-of-order window below the newest time of the head ──► side buffer
 *     else, `target_info` not older than the in-order floor ──► side buffer
 *     else ──► refused: too old, or out of order where the window is off
 *
 * In-order floor: the newest time of the head less half the chunk range. Both it and the window count from the sender time
 * instead if that is earlier (tsdb/head/sender-time.ts).
 */
import { bufferAddress, bufferLength, newBuffer, putU32, resetBuffer } from "../base/buffer";
import { chunkRangeMs, earlier, leavesRange, setChunkRange } from "./chunk-range";
import { closeChunk, framesLength } from "./closed-chunks";
import { checkCovered, isBehind, isFailover, replicaHashOf, resetUnchecked } from "./failover";
import { appendHistogram, countMessages, messagesAreValid, parseMessage, recordOfSample, staleMarkerFor, warmHistograms } from "./histograms";
import { createFromLabels, labelsAreWhole } from "./series-lifecycle";
import { STALE_SUM, SUM } from "../histogram/record";
import { placeFirstPairPage, purgePostings } from "./label-index";
import { noteLate, resetLateNames } from "./late-names";
import { alloc, hasRoom, leaveGap } from "../base/memory";
import { limitReached, METRIC_LIMIT, NO_LIMIT } from "./series-limits";
import { oldestStoredTime } from "./oldest-time";
import { endsInHistogram, setHistogramFlags } from "./open-histograms";
import { CONFLICT, findInOrder, insertLate, insertLateHistogram, SAME } from "./out-of-order";
import { listRefusal, resetRefusalList } from "./refusal-list";
import { BLOCK, blockRecord, blockRow, initBlock, setBlockRecord, warmBlock } from "./row-block";
import * as S from "./series";
import { isTargetInfo } from "./target-info";
import { findByWalId, SERIES } from "./wal-ids";
import { beginRows, nextRow, openRows, putHistogramRow, putRow, rowRef, rowTime, rowValue } from "./wal-rows";
import { appendSample, openChunk } from "../chunk/xor-append";
import { appendEmptyHistogram, claimZero, holdsZero, isReplaceable, noteRepeatedRow, ZERO_ROWS } from "./zero-samples";
import {
  ACCEPTED, CREATED_SERIES, DUPLICATES, IS_FULL, NEWEST_ACCEPTED, NEWEST_LATE, NEWEST_TOLD, OLDEST_ACCEPTED, OLDEST_TOLD, OUT_OF_ORDER_STORED,
  REASON_DUPLICATE, REASON_METRIC_LIMIT, REASON_OUT_OF_ORDER, REASON_SERIES_LIMIT, REASON_TOO_OLD, REFUSALS, REFUSAL_BYTES,
  REFUSAL_SERIES, REFUSAL_TIME, REFUSED_HISTOGRAMS, REPORT_BYTES,
} from "../../layout/head-report";

export const ENTRY_REMOVE: u32 = 4;

const NO_TIME: i64 = i64.MIN_VALUE;
export const CHUNK_SAMPLES: u32 = 120;
/** A byte of a message can be a bucket, which takes 16 in an area up to twice as large, and more while it is written. */
const HISTOGRAM_MEMORY_FACTOR: u64 = 64;

let rows: usize = 0;
let entries: usize = 0;
let unknown: usize = 0;
let report: usize = 0;

let headMaxTime: i64 = NO_TIME;
let headMinTime: i64 = i64.MAX_VALUE;
let senderTime: i64 = i64.MAX_VALUE;
let inOrderFloor: i64 = NO_TIME;
let lateFloor: i64 = NO_TIME;
let lateWindow: i64 = 0;
/** Accepted samples before this are told in the report. */
let toldBefore: i64 = NO_TIME;
/** Accepted samples before this are late, and the report has their metric names. */
let lateBefore: i64 = NO_TIME;
/** Of the histogram that is being appended. */
let message: usize = 0;
let messageLength: usize = 0;

/** The small tables and buffers of a head with a few series. */
const SMALL_AREAS_BYTES: usize = 3584;

export function initHead(rangeMs: i64): void {
  // In this order, a few series touch two pages of the system: the first pairs share one with the static data, the first series the other.
  initBlock();
  placeFirstPairPage();
  leaveGap(SMALL_AREAS_BYTES);
  S.placeFirstSeriesPage();
  rows = newBuffer();
  entries = newBuffer();
  unknown = newBuffer();
  report = alloc(REPORT_BYTES);
  setChunkRange(rangeMs);
}

export function reportAddress(): usize {
  return report;
}
export function rowsAddress(): usize {
  return bufferAddress(rows);
}
export function rowsLength(): usize {
  return bufferLength(rows);
}
export function entriesBuffer(): usize {
  return entries;
}
export function entriesAddress(): usize {
  return bufferAddress(entries);
}
export function entriesLength(): usize {
  return bufferLength(entries);
}
export function unknownAddress(): usize {
  return bufferAddress(unknown);
}
export function unknownLength(): usize {
  return bufferLength(unknown);
}
/** i64.MIN while the head is empty. */
export function maxTime(): i64 {
  return headMaxTime;
}
/** Lower bound of what is stored; i64.MAX while the head is empty. */
export function minTime(): i64 {
  return headMinTime;
}

export function setSenderTime(time: i64): void {
  senderTime = time;
}

export function tellBefore(oldTime: i64, lateTime: i64): void {
  toldBefore = oldTime;
  lateBefore = lateTime;
}

function tell(time: i64): void {
  store<i64>(report, min<i64>(load<i64>(report, OLDEST_TOLD), time), OLDEST_TOLD);
  store<i64>(report, max<i64>(load<i64>(report, NEWEST_TOLD), time), NEWEST_TOLD);
}

/** Empties the output buffers; call when the host has copied them. */
export function resetOutput(): void {
  resetBuffer(rows, 1 << 18);
  resetBuffer(entries, 1 << 18);
  resetBuffer(unknown, 1 << 16);
  resetRefusalList();
  resetUnchecked();
}

/**
 * Appends a batch. `startAges`, `labels` with `labelOffsets`, and `messageOffsets` are 0 when the batch has no such column.
 * Returns 0, -1 if the label bytes are malformed or -2 if a message is (then nothing was appended).
 */
export function appendBatch(
  seriesCount: u32,
  ids: usize,
  offsets: usize,
  times: usize,
  values: usize,
  startAges: usize,
  labels: usize,
  labelOffsets: usize,
  messages: usize,
  messageOffsets: usize,
  seriesMax: u32,
  lateWindowMs: i64,
): i32 {
  if (labels != 0 && !labelsAreWhole(seriesCount, labels, labelOffsets)) return -1;
  if (messageOffsets != 0 && !messagesAreValid(load<u32>(offsets + (<usize>seriesCount << 2)), messages, messageOffsets)) return -2;
  memory.fill(report, 0, REPORT_BYTES);
  store<i64>(report, NO_TIME, NEWEST_ACCEPTED);
  store<i64>(report, i64.MAX_VALUE, OLDEST_TOLD);
  store<i64>(report, NO_TIME, NEWEST_TOLD);
  store<i64>(report, i64.MAX_VALUE, OLDEST_ACCEPTED);
  store<i64>(report, NO_TIME, NEWEST_LATE);
  resetLateNames();
  lateWindow = lateWindowMs;
  setFloors();
  beginRows();
  let newest = NO_TIME;
  let oldest = i64.MAX_VALUE;
  for (let first: u32 = 0; first < seriesCount; first += BLOCK) {
    if (!hasRoom(0)) count(IS_FULL, 1);
    if (load<u32>(report, IS_FULL) != 0) break;
    const end = min<u32>(first + BLOCK, seriesCount);
    S.warmSeries(ids + (<usize>first << 4), end - first);
    for (let i = first; i < end; i++) {
      const from = load<u32>(offsets + (<usize>i << 2));
      const h1 = load<u64>(ids + (<usize>i << 4));
      const h2 = load<u64>(ids + (<usize>i << 4), 8);
      let ref = S.findSeries(h1, h2);
      if (ref < 0 && labels == 0) {
        putU32(unknown, i);
      } else if (ref < 0) {
        const samples = load<u32>(offsets + (<usize>i << 2), 4) - from;
        const labelsAt = labels + load<u32>(labelOffsets + (<usize>i << 2));
        const labelsEnd = labels + load<u32>(labelOffsets + (<usize>i << 2), 4);
        const histograms = messageOffsets == 0 ? 0 : countMessages(messageOffsets + (<usize>from << 2), samples);
        ref = meetSeries(i, h1, h2, labelsAt, labelsEnd, seriesMax, samples, histograms, times + (<usize>from << 3));
      }
      setBlockRecord(i - first, ref < 0 ? 0 : S.recordOf(ref));
    }
    warmBlock(end - first);
    if (messageOffsets != 0) warmHistograms(end - first);
    for (let i = first; i < end; i++) {
      const record = blockRecord(i - first);
      if (record == 0) continue;
      const to = load<u32>(offsets + (<usize>i << 2), 4);
      for (let s = load<u32>(offsets + (<usize>i << 2)); s < to; s++) {
        const time = load<i64>(times + (<usize>s << 3));
        const startAge = startAges == 0 ? 0 : load<u32>(startAges + (<usize>s << 2));
        if (messageOffsets != 0 && takeMessage(messages, messageOffsets + (<usize>s << 2))) {
          if (!hasRoom(HISTOGRAM_MEMORY_FACTOR * <u64>messageLength + 2 * <u64>(framesLength() + rowsLength()))) {
            // The rest is left out too: after a later sample, the retry of this one would be out of order.
            count(IS_FULL, 1);
            i = end;
            break;
          }
          if (!appendMessage(record, i, time, recordOfSample(s, message, messageLength), startAge)) continue;
        } else if (!appendOne(record, i, time, load<u64>(values + (<usize>s << 3)), startAge)) continue;
        if (time >= load<i64>(record, S.LAST_TIME)) store<u16>(record, replicaHashOf(i), S.REPLICA_HASH);
        newest = max<i64>(newest, time);
        oldest = min<i64>(oldest, time);
        if (time < toldBefore) tell(time);
        if (time < lateBefore) noteLate(report, record, time);
      }
    }
  }
  headMaxTime = max<i64>(headMaxTime, newest);
  store<i64>(report, newest, NEWEST_ACCEPTED);
  store<i64>(report, min<i64>(load<i64>(report, OLDEST_ACCEPTED), oldest), OLDEST_ACCEPTED);
  return 0;
}

/** The ref of a series that the head does not know, made from its labels; -1 if it may not be or they were not sent. */
function meetSeries(
  index: u32,
  h1: u64,
  h2: u64,
  labels: usize,
  labelsEnd: usize,
  seriesMax: u32,
  samples: u32,
  histograms: u32,
  times: usize,
): i32 {
  // An earlier row that must be sent again may be of this series, and would then come late.
  if (labels == labelsEnd || unknownLength() != 0) {
    putU32(unknown, index);
    return -1;
  }
  if (samples == 0) return -1;
  if (!acceptsAny(times, samples)) {
    refuse(REASON_TOO_OLD, index, load<i64>(times), samples, histograms);
    return -1;
  }
  const limit = limitReached(labels, labelsEnd, seriesMax);
  if (limit != NO_LIMIT) {
    refuse(limit == METRIC_LIMIT ? REASON_METRIC_LIMIT : REASON_SERIES_LIMIT, index, load<i64>(times), samples, histograms);
    return -1;
  }
  const ref = createFromLabels(h1, h2, labels, labelsEnd, entries);
  count(ref < 0 ? IS_FULL : CREATED_SERIES, 1);
  return ref;
}

/** Whether a new series would store one of the samples. */
function acceptsAny(times: usize, samples: u32): bool {
  const floor = max<i64>(NO_TIME + 1, min<i64>(inOrderFloor, lateFloor));
  for (let i: u32 = 0; i < samples; i++) {
    if (load<i64>(times + (<usize>i << 3)) >= floor) return true;
  }
  return false;
}

function setFloors(): void {
  const newest = min<i64>(headMaxTime, senderTime);
  inOrderFloor = earlier(newest, chunkRangeMs() / 2);
  lateFloor = earlier(newest, lateWindow);
}

// @ts-ignore: decorator
@inline
function count(field: usize, by: u32): void {
  store<u32>(report + field, load<u32>(report + field) + by);
}

function refuse(reason: u32, seriesIndex: u32, time: i64, samples: u32, histograms: u32): void {
  count(REFUSED_HISTOGRAMS + (reason << 2), histograms);
  listRefusal(reason, seriesIndex, time);
  const at = report + REFUSALS + <usize>reason * REFUSAL_BYTES;
  // New series of a block are judged before the samples of known ones.
  if (load<u32>(at) == 0 || seriesIndex < load<u32>(at, REFUSAL_SERIES)) {
    store<u32>(at, seriesIndex, REFUSAL_SERIES);
    store<i64>(at, time, REFUSAL_TIME);
  }
  store<u32>(at, load<u32>(at) + samples);
}

/** Whether the sample was stored now. */
// @ts-ignore: decorator
@inline
function appendOne(record: usize, seriesIndex: u32, time: i64, value: u64, startAge: u32): bool {
  if (isFailover && isBehind(record, seriesIndex, time, value, 0)) return leaveOut(record, seriesIndex, time, 0);
  if (time > load<i64>(record, S.LAST_TIME) && time >= inOrderFloor) {
    if (startAge != 0) appendZero(record, time - startAge, time, value, 0);
    appendInOrder(record, time, value);
    putRow(rows, load<u64>(record, S.WAL_ID), time, value);
    count(ACCEPTED, 1);
    return true;
  }
  return appendLate(record, seriesIndex, time, value, 0);
}

/** A gap is not filled after a failover: other ingesters may have the old replica's samples there. */
function leaveOut(record: usize, seriesIndex: u32, time: i64, histograms: u32): bool {
  if (checkCovered(record, seriesIndex, time, histograms)) count(DUPLICATES, 1);
  return false;
}

/** False if the sample is a float. */
// @ts-ignore: decorator
@inline
function takeMessage(messages: usize, offset: usize): bool {
  message = messages + load<u32>(offset);
  messageLength = load<u32>(offset, 4) - load<u32>(offset);
  return messageLength != 0;
}

function appendMessage(record: usize, seriesIndex: u32, time: i64, histogram: usize, startAge: u32): bool {
  if (isFailover && isBehind(record, seriesIndex, time, 0, histogram)) return leaveOut(record, seriesIndex, time, 1);
  if (time <= load<i64>(record, S.LAST_TIME) || time < inOrderFloor) {
    return appendLate(record, seriesIndex, time, load<u64>(histogram, SUM), histogram);
  }
  if (startAge != 0) appendZero(record, time - startAge, time, load<u64>(histogram, SUM), histogram);
  headMinTime = min<i64>(headMinTime, time);
  appendHistogram(record, time, histogram);
  putHistogramRow(rows, load<u64>(record, S.WAL_ID), time, message, messageLength);
  count(ACCEPTED, 1);
  return true;
}

/** Before a sample that is about to be appended in order. */
function appendZero(record: usize, start: i64, time: i64, value: u64, histogram: usize): void {
  if (start < inOrderFloor || !claimZero(record, start, time, value, histogram)) return;
  headMinTime = min<i64>(headMinTime, start);
  if (histogram == 0) {
    appendInOrder(record, start, 0);
    for (let i = 0; i < ZERO_ROWS; i++) putRow(rows, load<u64>(record, S.WAL_ID), start, 0);
  } else appendEmptyHistogram(rows, record, start, histogram);
  count(ACCEPTED, 1);
  store<i64>(report, min<i64>(load<i64>(report, OLDEST_ACCEPTED), start), OLDEST_ACCEPTED);
  if (start < toldBefore) tell(start);
  if (start < lateBefore) noteLate(report, record, start);
}

function putLate(record: usize, time: i64, value: u64, histogram: usize): u32 {
  return histogram == 0 ? insertLate(record, time, value) : insertLateHistogram(record, time, histogram, message, messageLength);
}

function appendLate(record: usize, seriesIndex: u32, time: i64, value: u64, histogram: usize): bool {
  const found = findInOrder(record, time, value, histogram);
  if (found == SAME || (found == CONFLICT && !isReplaceable(record, time))) {
    if (found == SAME) count(DUPLICATES, 1);
    else refuse(REASON_DUPLICATE, seriesIndex, time, 1, histogram == 0 ? 0 : 1);
    return false;
  }
  if ((lateWindow == 0 || time < lateFloor) && (time < inOrderFloor || histogram != 0 || !isTargetInfo(record, value))) {
    const merelyLate = lateWindow == 0 && time >= inOrderFloor;
    refuse(merelyLate ? REASON_OUT_OF_ORDER : REASON_TOO_OLD, seriesIndex, time, 1, histogram == 0 ? 0 : 1);
    return false;
  }
  const outcome = putLate(record, time, value, histogram);
  if (outcome == SAME) count(DUPLICATES, 1);
  else if (outcome == CONFLICT) refuse(REASON_DUPLICATE, seriesIndex, time, 1, histogram == 0 ? 0 : 1);
  if (outcome != 0) return false;
  headMinTime = min<i64>(headMinTime, time);
  if (histogram == 0) putRow(rows, load<u64>(record, S.WAL_ID), time, value);
  else putHistogramRow(rows, load<u64>(record, S.WAL_ID), time, message, messageLength);
  count(ACCEPTED, 1);
  count(OUT_OF_ORDER_STORED, 1);
  return true;
}

// @ts-ignore: decorator
@inline
function appendInOrder(record: usize, time: i64, value: u64): void {
  if (load<u32>(record, S.OPEN_CHUNK) == 0 || <u32>load<u8>(record, S.OPEN_SAMPLES) >= CHUNK_SAMPLES || leavesRange(record, time)) {
    startFloats(record, time, value);
  } else {
    appendSample(record, time, value);
  }
  store<i64>(record, time, S.LAST_TIME);
  store<u64>(record, value, S.LAST_VALUE);
}

function startFloats(record: usize, time: i64, value: u64): void {
  headMinTime = min<i64>(headMinTime, time);
  if (value == STALE_SUM && endsInHistogram(record)) return appendHistogram(record, time, staleMarkerFor(record));
  if (load<u32>(record, S.OPEN_CHUNK) != 0) closeChunk(record, record, 0);
  setHistogramFlags(record, 0);
  openChunk(record, time, value);
}

// ------------------------------------------------------------------------------------------------- replay

/** Samples of refs that no entry has defined; they must turn out to be covered by a later state entry. */
let skippedRows: u32 = 0;

/** Rows of unknown refs since the last call. */
export function takeSkippedRows(): u32 {
  const skipped = skippedRows;
  skippedRows = 0;
  return skipped;
}

/** Appends the rows of one WAL record. Returns how many it held, or -1 if it is malformed. */
export function replayRows(at: usize, length: usize): i32 {
  openRows(at, length);
  // A record holds the rows of one batch: the same floors as then send each sample the same way.
  setFloors();
  let read: i32 = 0;
  let state: i32 = 1;
  while (state > 0) {
    let filled: u32 = 0;
    while (filled < BLOCK) {
      state = nextRow();
      if (state <= 0) break;
      const ref = rowRef < S.nextSeriesWalId() ? findByWalId(SERIES, rowRef) : -1;
      setBlockRecord(filled, ref < 0 ? 0 : S.recordOf(ref));
      store<u32>(blockRow(filled), state - 1, 4);
      store<i64>(blockRow(filled), rowTime, 8);
      store<u64>(blockRow(filled), rowValue, 16);
      filled++;
    }
    warmBlock(filled);
    if (!replayBlock(filled)) return -1;
    read += filled;
  }
  headMaxTime = max<i64>(headMaxTime, replayNewest);
  return state < 0 ? -1 : read;
}

/** Floors stay those of the record while its rows are appended; the newest time counts from the next one on. */
let replayNewest: i64 = NO_TIME;

/** False at an invalid message. */
function replayBlock(rowCount: u32): bool {
  for (let i: u32 = 0; i < rowCount; i++) {
    const record = blockRecord(i);
    const time = load<i64>(blockRow(i), 8);
    replayNewest = max<i64>(replayNewest, time);
    if (record == 0) skippedRows++;
    else if (load<u32>(blockRow(i), 4) == 0) replayOne(record, time, load<u64>(blockRow(i), 16));
    else if (!replayMessage(record, time, load<u32>(blockRow(i), 16), load<u32>(blockRow(i), 20))) return false;
  }
  return true;
}

function replayMessage(record: usize, time: i64, at: usize, length: usize): bool {
  const histogram = parseMessage((message = at), (messageLength = length));
  if (histogram == 0) return false;
  headMinTime = min<i64>(headMinTime, time);
  if (time > load<i64>(record, S.LAST_TIME) && time >= inOrderFloor) appendHistogram(record, time, histogram);
  else replayLate(record, time, load<u64>(histogram, SUM), histogram);
  return true;
}

function replayLate(record: usize, time: i64, value: u64, histogram: usize): void {
  const found = findInOrder(record, time, value, histogram);
  if (found == SAME) return noteRepeatedRow(record, time, value);
  if (found == CONFLICT && !holdsZero(record, time)) return;
  putLate(record, time, value, histogram);
  headMinTime = min<i64>(headMinTime, time);
}

// @ts-ignore: decorator
@inline
function replayOne(record: usize, time: i64, value: u64): void {
  if (time > load<i64>(record, S.LAST_TIME) && time >= inOrderFloor) appendInOrder(record, time, value);
  else replayLate(record, time, value, 0);
}

/** After replay: what only the samples tell. */
export function noteTimes(lastTime: i64, firstTime: i64): void {
  headMaxTime = max<i64>(headMaxTime, lastTime);
  headMinTime = min<i64>(headMinTime, firstTime);
}

// --------------------------------------------------------------------------------------------- truncation

/** Cleans the index after removals and finds the head's new minimum. Marks the head-chunk files still in use. */
export function finishTruncate(removed: bool, used: usize, firstFile: u32, files: u32): void {
  if (removed) purgePostings();
  headMinTime = oldestStoredTime(used, firstFile, files);
}
