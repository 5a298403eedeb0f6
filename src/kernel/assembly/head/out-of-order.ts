/**
 * Samples that came late: a sorted side buffer per series, which becomes chunks of its own when it is full or its time is cut into a block.
 *
 *     buffer   0 u8 samples   1 u8 log2 of the area   2 u8 they are histograms (out-of-order-histograms.ts)
 *              16 + 16*i: i64 time, u64 value bits; ascending, unique times
 *
 * A buffer holds one type: a sample of the other closes it.
 */
import { leavesRange } from "./chunk-range";
import { CHUNK_FLAGS, CLOSED_BYTES, closeChunk, MAX_TIME, maxClosedTime, OUT_OF_ORDER_CHUNK, putClosedHistograms } from "./closed-chunks";
import { HEAD_CHUNK_BYTES_MAX } from "../chunk/histogram-write";
import { fingerprint, isStaleRecord, STALE_SUM, SUM } from "../histogram/record";
import { encodeLate, keepMessage, lateChunk, lateHistogram, messageBytes, releaseMessages } from "./out-of-order-histograms";
import { alloc, allocArea, releaseArea } from "../base/memory";
import { endsInHistogram, findOpenHistogram, lastFingerprint } from "./open-histograms";
import * as S from "./series";
import { appendSample, findInOpenChunk, openChunk } from "../chunk/xor-append";

export const OOO_HEADER: usize = 16;
export const OOO_SAMPLE: usize = 16;
const FULL: u32 = 120;
/** Fewer, because every read encodes them. */
export const FULL_OF_HISTOGRAMS: u32 = 32;
const HOLDS_HISTOGRAMS: usize = 2;
/** `Histogram { sum: STALE_SUM }` */
const STALE_MESSAGE = memory.data<u8>([0x19, 2, 0, 0, 0, 0, 0, 0xf0, 0x7f]);
const FIRST_AREA_LOG2: u32 = 6;

export const STORED: u32 = 0;
export const SAME: u32 = 1;
export const CONFLICT: u32 = 2;

/** A series record without a series, for encoding a side buffer with the code that encodes open chunks. */
let scratch: usize = 0;

// @ts-ignore: decorator
@inline
export function lateCount(record: usize): u32 {
  const buffer = <usize>load<u32>(record, S.OUT_OF_ORDER);
  return buffer == 0 ? 0 : load<u8>(buffer);
}

// @ts-ignore: decorator
@inline
export function lateSamples(record: usize): usize {
  return <usize>load<u32>(record, S.OUT_OF_ORDER) + OOO_HEADER;
}

/** The buffer's last sample if it is the series' newest, as in a backlog that is too old for the open chunk; otherwise 0. */
export function newestLate(record: usize): usize {
  const count = lateCount(record);
  if (count == 0) return 0;
  const at = lateSamples(record) + <usize>(count - 1) * OOO_SAMPLE;
  return load<i64>(at) >= maxClosedTime(record, load<i64>(record, S.LAST_TIME)) && load<i64>(at) > load<i64>(record, S.LAST_TIME) ? at : 0;
}

/** Of all the series' samples in the head; i64.MIN_VALUE if it has none. */
export function newestTime(record: usize): i64 {
  const late = newestLate(record);
  return late != 0 ? load<i64>(late) : maxClosedTime(record, load<i64>(record, S.LAST_TIME));
}

export function hasLateHistograms(record: usize): bool {
  return lateCount(record) != 0 && load<u8>(load<u32>(record, S.OUT_OF_ORDER), HOLDS_HISTOGRAMS) != 0;
}

/** The index of the first sample that is not before `time`. */
function placeOf(record: usize, time: i64): u32 {
  const samples = lateSamples(record);
  let low: u32 = 0;
  let high = lateCount(record);
  while (low < high) {
    const middle = (low + high) >> 1;
    if (load<i64>(samples + <usize>middle * OOO_SAMPLE) < time) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** SAME or CONFLICT if the buffer has the time, or else STORED. `histogram` is 0 for a float; otherwise `value` is its sum. */
function compareLate(record: usize, time: i64, value: u64, histogram: usize): u32 {
  const place = placeOf(record, time);
  const at = lateSamples(record) + <usize>place * OOO_SAMPLE;
  if (place == lateCount(record) || load<i64>(at) != time) return STORED;
  if (!hasLateHistograms(record)) return load<u64>(at, 8) == value && (histogram == 0 || value == STALE_SUM) ? SAME : CONFLICT;
  return compareToHistogram(lateHistogram(lateSamples(record), place), value, histogram);
}

/** SAME or CONFLICT if the last sample or the open chunk has the time, or else 0. `histogram` is 0 for a float, or `value` is its sum. */
export function findInOrder(record: usize, time: i64, value: u64, histogram: usize): u32 {
  const last = load<i64>(record, S.LAST_TIME);
  if (time > last) return 0;
  if (!endsInHistogram(record)) {
    const found = time < last ? findInOpenChunk(record, time, value) : load<u64>(record, S.LAST_VALUE) == value ? SAME : CONFLICT;
    return found == SAME && histogram != 0 && value != STALE_SUM ? CONFLICT : found;
  }
  if (time < last) {
    const stored = findOpenHistogram(record, time);
    return stored == 0 ? 0 : compareToHistogram(stored, value, histogram);
  }
  if (load<u64>(record, S.LAST_VALUE) != value) return CONFLICT;
  return value == STALE_SUM || (histogram != 0 && fingerprint(histogram) == lastFingerprint(record)) ? SAME : CONFLICT;
}

/** SAME or CONFLICT. Staleness markers of all types are the same sample. */
function compareToHistogram(stored: usize, value: u64, histogram: usize): u32 {
  if (histogram == 0) return value == STALE_SUM && isStaleRecord(stored) ? SAME : CONFLICT;
  return fingerprint(stored) == fingerprint(histogram) ? SAME : CONFLICT;
}

/** STORED, SAME (time and value are there) or CONFLICT (the time is there with another value). */
export function insertLate(record: usize, time: i64, value: u64): u32 {
  if (lateCount(record) == FULL) closeEarliest(record, FULL);
  const outcome = compareLate(record, time, value, 0);
  if (outcome != STORED) return outcome;
  if (hasLateHistograms(record)) {
    if (value == STALE_SUM) return insertMessage(record, time, STALE_MESSAGE, 9);
    closeEarliest(record, lateCount(record));
  }
  insert(record, time, value);
  return STORED;
}

/** As `insertLate`; `histogram` is the record of the message. */
export function insertLateHistogram(record: usize, time: i64, histogram: usize, message: usize, length: usize): u32 {
  const outcome = compareLate(record, time, load<u64>(histogram, SUM), histogram);
  return outcome == STORED ? insertMessage(record, time, message, length) : outcome;
}

function insertMessage(record: usize, time: i64, message: usize, length: usize): u32 {
  const count = lateCount(record);
  const isFull =
    !hasLateHistograms(record) || count == FULL_OF_HISTOGRAMS || messageBytes(lateSamples(record), count) >= HEAD_CHUNK_BYTES_MAX;
  if (isFull) closeEarliest(record, count);
  addLateMessage(record, time, message, length);
  return STORED;
}

/** The buffer has room, no floats and not this time, and the message is valid. */
export function addLateMessage(record: usize, time: i64, message: usize, length: usize): void {
  insert(record, time, keepMessage(message, length));
  store<u8>(load<u32>(record, S.OUT_OF_ORDER), 1, HOLDS_HISTOGRAMS);
}

function insert(record: usize, time: i64, value: u64): void {
  const buffer = roomForOne(record);
  const count: u32 = load<u8>(buffer);
  const place = placeOf(record, time);
  const at = buffer + OOO_HEADER + <usize>place * OOO_SAMPLE;
  memory.copy(at + OOO_SAMPLE, at, <usize>(count - place) * OOO_SAMPLE);
  store<i64>(at, time);
  store<u64>(at, value, 8);
  store<u8>(buffer, <u8>(count + 1));
}

function roomForOne(record: usize): usize {
  const old = <usize>load<u32>(record, S.OUT_OF_ORDER);
  if (old == 0) {
    const area = allocArea(<usize>1 << FIRST_AREA_LOG2);
    memory.fill(area, 0, OOO_HEADER);
    store<u8>(area, <u8>FIRST_AREA_LOG2, 1);
    store<u32>(record, <u32>area, S.OUT_OF_ORDER);
    return area;
  }
  const count = <usize>load<u8>(old);
  const log2 = <usize>load<u8>(old, 1);
  if (OOO_HEADER + (count + 1) * OOO_SAMPLE <= <usize>1 << log2) return old;
  const area = allocArea(<usize>1 << (log2 + 1));
  memory.copy(area, old, OOO_HEADER + count * OOO_SAMPLE);
  store<u8>(area, <u8>(log2 + 1), 1);
  releaseArea(old, <usize>1 << log2);
  store<u32>(record, <u32>area, S.OUT_OF_ORDER);
  return area;
}

/** Encodes the samples before `before` as out-of-order chunks, one for each block range, and forgets them here. */
export function closeLateBefore(record: usize, before: i64): void {
  const count = lateCount(record);
  const samples = lateSamples(record);
  let early: u32 = 0;
  while (early < count && load<i64>(samples + <usize>early * OOO_SAMPLE) < before) early++;
  closeEarliest(record, early);
}

function closeEarliest(record: usize, count: u32): void {
  if (count == 0) return;
  if (hasLateHistograms(record)) closeHistograms(record, count);
  else closeFloats(record, count);
  dropEarliest(record, count);
}

function closeHistograms(record: usize, count: u32): void {
  const samples = lateSamples(record);
  for (let from: u32 = 0; from < count; ) {
    const start = load<i64>(samples + <usize>from * OOO_SAMPLE);
    from = encodeLate(samples, from, count);
    putClosedHistograms(record, lateChunk, start, OUT_OF_ORDER_CHUNK);
  }
}

function closeFloats(record: usize, count: u32): void {
  if (scratch == 0) scratch = alloc(S.RECORD_BYTES);
  const samples = lateSamples(record);
  for (let i: u32 = 0; i < count; i++) {
    const time = load<i64>(samples + <usize>i * OOO_SAMPLE);
    const value = load<u64>(samples + <usize>i * OOO_SAMPLE, 8);
    if (i != 0 && leavesRange(scratch, time)) closeChunk(record, scratch, OUT_OF_ORDER_CHUNK);
    if (i == 0 || load<u32>(scratch, S.OPEN_CHUNK) == 0) {
      memory.fill(scratch, 0, S.RECORD_BYTES);
      openChunk(scratch, time, value);
    } else {
      appendSample(scratch, time, value);
    }
    store<i64>(scratch, time, S.LAST_TIME);
    store<u64>(scratch, value, S.LAST_VALUE);
  }
  closeChunk(record, scratch, OUT_OF_ORDER_CHUNK);
}

function dropEarliest(record: usize, count: u32): void {
  const left = lateCount(record) - count;
  if (left == 0) return releaseLate(record);
  const samples = lateSamples(record);
  if (hasLateHistograms(record)) releaseMessages(samples, count);
  memory.copy(samples, samples + <usize>count * OOO_SAMPLE, <usize>left * OOO_SAMPLE);
  store<u8>(load<u32>(record, S.OUT_OF_ORDER), <u8>left);
}

export function releaseLate(record: usize): void {
  const buffer = <usize>load<u32>(record, S.OUT_OF_ORDER);
  if (hasLateHistograms(record)) releaseMessages(lateSamples(record), lateCount(record));
  if (buffer != 0) releaseArea(buffer, <usize>1 << load<u8>(buffer, 1));
  store<u32>(record, 0, S.OUT_OF_ORDER);
}

/** Whether exported samples are what a side buffer can hold. */
export function lateIsWhole(source: usize, count: u32): bool {
  if (count > FULL) return false;
  for (let i: u32 = 1; i < count; i++) {
    const at = source + <usize>i * OOO_SAMPLE;
    if (load<i64>(at - OOO_SAMPLE) >= load<i64>(at)) return false;
  }
  return true;
}

/** Takes over `count` samples as they were exported. */
export function restoreLate(record: usize, source: usize, count: u32): void {
  releaseLate(record);
  if (count == 0) return;
  let log2: u32 = FIRST_AREA_LOG2;
  while (<usize>1 << log2 < OOO_HEADER + <usize>count * OOO_SAMPLE) log2++;
  const area = allocArea(<usize>1 << log2);
  memory.fill(area, 0, OOO_HEADER);
  store<u8>(area, <u8>count);
  store<u8>(area, <u8>log2, 1);
  memory.copy(area + OOO_HEADER, source, <usize>count * OOO_SAMPLE);
  store<u32>(record, <u32>area, S.OUT_OF_ORDER);
}

/** The time of the last late sample before `time`, or -Infinity. A closed chunk that reaches `time` counts as having one just before. */
export function lateTimeBefore(record: usize, time: i64): f64 {
  const place = placeOf(record, time);
  let found: f64 = place == 0 ? -Infinity : <f64>load<i64>(lateSamples(record) + <usize>(place - 1) * OOO_SAMPLE);
  for (let i: u32 = 0; i < load<u32>(record, S.CLOSED_COUNT); i++) {
    const closed = <usize>load<u32>(record, S.CLOSED) + <usize>i * CLOSED_BYTES;
    if (!(load<u8>(closed, CHUNK_FLAGS) & OUT_OF_ORDER_CHUNK) || load<i64>(closed) >= time) continue;
    found = max<f64>(found, <f64>min<i64>(load<i64>(closed, MAX_TIME), time - 1));
  }
  return found;
}
