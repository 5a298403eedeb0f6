/** Decodes the histogram chunks of a series into its histogram samples, after `decodeSeries` has decoded its floats. */
import { bufferLength, putF64, putU32 } from "../base/buffer";
import {
  columnCount,
  columnTimes,
  columnValues,
  floatRank,
  RANK_OTHER,
  RANK_STALE,
  RANK_ZERO,
  scratchArea,
  setColumnCount,
  tableBase,
} from "../chunk/columns";
import * as F from "./float-histogram";
import { appendRecord } from "./float-histogram-rows";
import {
  ENTRIES,
  entryOf,
  RECORDS,
  recordAtOffset,
  sampleCount,
  sampleEntries,
  sampleOffset,
  sampleRecords,
  sampleTime,
} from "./float-histogram-samples";
import {
  histogramRecord,
  histogramTime,
  isHistogramEncoding,
  newHistogramIterator,
  nextHistogram,
  openHistogramChunk,
} from "../chunk/histogram-read";
import * as H from "../histogram/record";
import { timeAt } from "./window-state";
import {
  ENCODING_WINDOWS,
  TABLE_ENCODING,
  TABLE_ENTRY_BYTES,
  TABLE_LENGTH,
  TABLE_MAX_TIME,
  TABLE_MIN_TIME,
} from "../../layout/chunks";
import { ENTRY_BYTES, ENTRY_OFFSET } from "../../layout/float-histogram";
import * as L from "../../layout/float-histogram";

const SAMPLE = memory.data(8, 8);

let iterator: usize = 0;

/**
 * Gives the number of histogram samples, or an error code. With `keepsRecords`, the offsets of earlier calls stay valid. Where chunks
 * have the same timestamp the higher rank wins (chunk/columns.ts), or else the earlier one, also against a float.
 */
export function decodeHistogramSamples(input: usize, chunkCount: u32, keepStale: bool, keepsRecords: bool): i32 {
  if (iterator == 0) iterator = newHistogramIterator();
  sampleEntries(0);
  if (!keepsRecords || bufferLength(RECORDS) == 0) sampleRecords(8);
  for (let i: u32 = 0; i < chunkCount; i++) {
    const chunk = tableBase() + i * TABLE_ENTRY_BYTES;
    if (!isHistogramChunk(chunk)) continue;
    const before = sampleCount();
    const status = decodeChunk(input, chunk);
    if (status < 0) return status;
    if (before != 0 && sampleCount() > before && sampleTime(before) < sampleTime(before - 1)) mergeFrom(before);
  }
  dropReplacedFloats();
  if (!keepStale) dropMarkers();
  return <i32>sampleCount();
}

function isHistogramChunk(chunk: usize): bool {
  return isHistogramEncoding(load<u32>(chunk, TABLE_ENCODING));
}

function decodeChunk(input: usize, chunk: usize): i32 {
  openHistogramChunk(iterator, load<u32>(chunk, TABLE_ENCODING), input + load<u32>(chunk), load<u32>(chunk, TABLE_LENGTH));
  const before = sampleCount();
  let known = before;
  while (known > 0 && sampleTime(known - 1) >= load<f64>(chunk, TABLE_MIN_TIME)) known--;
  let hasLayout = false;
  let isConsecutive = false;
  let status: i32;
  while ((status = nextHistogram(iterator)) > 0) {
    const time = <f64>histogramTime(iterator);
    if (time > load<f64>(chunk, TABLE_MAX_TIME)) return 0;
    while (known < before && sampleTime(known) < time) known++;
    const stored = histogramRecord(iterator);
    const isKnown = known < before && sampleTime(known) == time;
    const rank = H.isStaleRecord(stored) ? RANK_STALE : H.isZeroRecord(stored) ? RANK_ZERO : RANK_OTHER;
    if (time < load<f64>(chunk, TABLE_MIN_TIME) || (isKnown ? rank <= sampleRank(known) : losesToFloat(chunk, time, rank))) {
      isConsecutive = false;
      continue;
    }
    let offset: u32 = 0;
    if (rank != RANK_STALE) {
      if (!hasLayout) copyLayout(stored);
      hasLayout = true;
      offset = appendRecord(RECORDS, withCounts(stored));
      // The host sees that the limit is reached.
      if (offset == 0) return 0;
      if (!isConsecutive || isKnown) forgetHint(offset);
    }
    if (isKnown) {
      store<u32>(entryOf(known), offset, ENTRY_OFFSET);
      if (known + 1 < before) forgetHint(sampleOffset(known + 1));
      isConsecutive = false;
      continue;
    }
    isConsecutive = offset != 0;
    putF64(ENTRIES, time);
    putU32(ENTRIES, offset);
    putU32(ENTRIES, 0);
  }
  return status;
}

/** All samples of a chunk have the same layout. */
function copyLayout(stored: usize): void {
  const bounds = load<u32>(stored, H.BOUND_COUNT);
  const buckets = H.totalBuckets(stored);
  const h = F.makeRoom(SAMPLE, F.recordBytes(buckets, bounds));
  memory.fill(h, 0, L.COUNTS);
  store<i32>(h, load<i32>(stored, H.SCHEMA), L.SCHEMA);
  store<u32>(h, bounds, L.CUSTOMS);
  store<f64>(h, load<f64>(stored, H.ZERO_THRESHOLD), L.THRESHOLD);
  const indexes = F.countAddress(h, buckets);
  let at = indexes;
  for (let side: u32 = 0; side < 2; side++) {
    const listed = H.bucketIndexes(stored, side, 0);
    for (let i: u32 = 0, count = H.bucketCount(stored, side); i < count; i++, at += 4) {
      store<i32>(at, <i32>load<i64>(listed + (i << 3)));
    }
  }
  F.closeRecord(h, H.bucketCount(stored, H.POSITIVE), buckets, indexes, H.boundsOf(stored));
}

function withCounts(stored: usize): usize {
  const h = F.recordIn(SAMPLE);
  const isFloat = H.isFloat(stored);
  store<u32>(h, load<u8>(stored, H.HINT), L.HINT);
  store<f64>(h, isFloat ? load<f64>(stored, H.COUNT) : <f64>load<u64>(stored, H.COUNT), L.COUNT);
  store<f64>(h, isFloat ? load<f64>(stored, H.ZERO_COUNT) : <f64>load<u64>(stored, H.ZERO_COUNT), L.ZERO_COUNT);
  store<u64>(h, load<u64>(stored, H.SUM), L.SUM);
  const counts = H.bucketsOf(stored, H.POSITIVE);
  const size = <usize>H.totalBuckets(stored) << 3;
  if (isFloat) memory.copy(h + L.COUNTS, counts, size);
  else for (let at: usize = 0; at < size; at += 8) store<f64>(h + at, <f64>load<i64>(counts + at), L.COUNTS);
  return h;
}

/** For a sample that does not follow its predecessor in the chunk. */
function forgetHint(offset: u32): void {
  const h = recordAtOffset(offset);
  if (offset != 0 && !F.isGauge(h)) store<u32>(h, F.HINT_UNKNOWN, L.HINT);
}

function sampleRank(i: u32): u32 {
  if (sampleOffset(i) == 0) return RANK_STALE;
  const h = recordAtOffset(sampleOffset(i));
  return (load<u64>(h, L.COUNT) | load<u64>(h, L.SUM)) == 0 ? RANK_ZERO : RANK_OTHER;
}

function losesToFloat(chunk: usize, time: f64, rank: u32): bool {
  let low: u32 = 0;
  let high = columnCount();
  while (low < high) {
    const middle = (low + high) >> 1;
    if (timeAt(columnTimes(), middle) < time) low = middle + 1;
    else high = middle;
  }
  if (low == columnCount() || timeAt(columnTimes(), low) != time) return false;
  if (rank != floatRank(low)) return rank < floatRank(low);
  for (let earlier = tableBase(); earlier < chunk; earlier += TABLE_ENTRY_BYTES) {
    const isRaw = !isHistogramChunk(earlier) && load<u32>(earlier, TABLE_ENCODING) != ENCODING_WINDOWS;
    if (isRaw && load<f64>(earlier, TABLE_MIN_TIME) <= time && time <= load<f64>(earlier, TABLE_MAX_TIME)) return true;
  }
  return false;
}

/** Sorts the entries from `from` on, which are those of one chunk, into the earlier ones. */
function mergeFrom(from: u32): void {
  const count = sampleCount();
  let start = from;
  while (start > 0 && sampleTime(start - 1) > sampleTime(from)) start--;
  const merged = scratchArea((count - start) * ENTRY_BYTES);
  let last: u32 = count;
  for (let old = start, fresh = from, at = merged; old < from || fresh < count; at += ENTRY_BYTES) {
    const isOld = fresh == count || (old < from && sampleTime(old) < sampleTime(fresh));
    const taken = isOld ? old++ : fresh++;
    if (taken != last + 1) forgetHint(sampleOffset(taken));
    last = taken;
    v128.store(at, v128.load(entryOf(taken)));
  }
  memory.copy(entryOf(start), merged, (count - start) * ENTRY_BYTES);
}

function dropReplacedFloats(): void {
  const count = sampleCount();
  let kept: u32 = 0;
  for (let i: u32 = 0, next: u32 = 0; i < columnCount(); i++) {
    const time = timeAt(columnTimes(), i);
    while (next < count && sampleTime(next) < time) next++;
    if (next < count && sampleTime(next) == time) continue;
    store<f64>(columnTimes() + (<usize>kept << 3), time);
    store<u64>(columnValues() + (<usize>(kept++) << 3), load<u64>(columnValues() + (<usize>i << 3)));
  }
  setColumnCount(kept);
}

function dropMarkers(): void {
  let kept: u32 = 0;
  for (let i: u32 = 0, count = sampleCount(); i < count; i++) {
    if (sampleOffset(i) != 0) v128.store(entryOf(kept++), v128.load(entryOf(i)));
  }
  sampleEntries(kept);
}
