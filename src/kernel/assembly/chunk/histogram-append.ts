/**
 * Appends histograms to a chunk with Prometheus' decisions. A chunk has one layout and no counter reset: a sample with new buckets
 * makes it be written again with them, and one that cannot join starts the next chunk.
 *
 *     if (!tryAppend(state, time, record)) { take the chunk, if any; startChunk(state, time, record, refusedHeader); }
 */
import { newBuffer, reserve } from "../base/buffer";
import { histogramRecord, histogramTime, newHistogramIterator, nextHistogram, openHistogramChunk } from "./histogram-read";
import * as C from "./histogram-state";
import { chunkAddress, chunkLength, startChunk, writeSample } from "./histogram-write";
import * as H from "../histogram/record";
import { releaseArea } from "../base/memory";

/** Bits of `compareSide`, two places higher for the negative side. */
const HAS_NEW: u32 = 1;
const HAS_MISSING: u32 = 2;
const ANY_NEW: u32 = HAS_NEW | (HAS_NEW << 2);
const ANY_MISSING: u32 = HAS_MISSING | (HAS_MISSING << 2);
/** Why a sample cannot join. */
const RESET: u32 = 16;
const INCOMPATIBLE: u32 = 32;
const AFTER_GAUGE: u32 = 64;

/** Beyond this, the gap between two buckets may not fit a span's offset. */
const INDEX_MAX: i64 = (1 << 30) - 1;
/** Samples times buckets of a chunk that is written again; bounds the time and memory of one append. */
const RECODED_COUNTS_MAX: u64 = 1 << 18;

/** The counter reset header for the chunk of the sample that `tryAppend` refused. */
export let refusedHeader: u32 = 0;

let iterator: usize = 0;
let layoutBuffer: usize = 0;
let widenedBuffer: usize = 0;

// @ts-ignore: decorator
@inline
function isLess(a: u64, b: u64, float: bool): bool {
  return float ? reinterpret<f64>(a) < reinterpret<f64>(b) : a < b;
}

function sameSpans(a: usize, b: usize, side: u32): bool {
  const count = H.spanCount(a, side);
  if (count != H.spanCount(b, side)) return false;
  const ours = H.spansOf(a, side);
  const theirs = H.spansOf(b, side);
  for (let i: u32 = 0; i < count; i++) {
    if (load<u64>(ours + (i << 3)) != load<u64>(theirs + (i << 3))) return false;
  }
  return true;
}

function compareSide(last: usize, next: usize, side: u32, isCounter: bool): u32 {
  const float = H.isFloat(last);
  const before = H.bucketsOf(last, side);
  const after = H.bucketsOf(next, side);
  if (sameSpans(last, next, side)) {
    for (let at: u32 = 0, end = isCounter ? H.bucketCount(last, side) << 3 : 0; at < end; at += 8) {
      if (isLess(load<u64>(after + at), load<u64>(before + at), float)) return RESET;
    }
    return 0;
  }
  const ours = H.bucketIndexes(last, side, 0);
  const theirs = H.bucketIndexes(next, side, 1);
  let found: u32 = 0;
  for (let i: usize = 0, j: usize = 0; ; ) {
    const a = load<i64>(ours + i);
    const b = load<i64>(theirs + j);
    if (min<i64>(a, b) == i64.MAX_VALUE) break;
    if (abs<i64>(min<i64>(a, b)) > INDEX_MAX) return INCOMPATIBLE;
    if (a > b) found |= HAS_NEW;
    else if (a < b) {
      if (isCounter && !H.isEmptyCount(load<u64>(before + i), float)) return RESET;
      found |= HAS_MISSING;
    } else if (isCounter && isLess(load<u64>(after + j), load<u64>(before + i), float)) return RESET;
    if (a <= b) i += 8;
    if (a >= b) j += 8;
  }
  return found << (side << 1);
}

/** How `next` relates to the chunk's last sample, which is of the same type. The order of the checks decides the header. */
function compare(state: usize, next: usize): u32 {
  const last = C.lastRecord(state);
  const hint = <u32>load<u8>(next, H.HINT);
  const isCounter = hint != H.HINT_GAUGE;
  if (isCounter == (<u32>load<u8>(state, C.HEADER) == C.HEADER_GAUGE)) return AFTER_GAUGE;
  if (hint == H.HINT_RESET) return RESET;
  if (H.isStaleRecord(next)) return 0;
  if (H.isStaleRecord(last)) return INCOMPATIBLE;
  const float = H.isFloat(last);
  if (isCounter && isLess(load<u64>(next, H.COUNT), load<u64>(last, H.COUNT), float)) return RESET;
  if (load<i32>(next, H.SCHEMA) != load<i32>(last, H.SCHEMA)) return INCOMPATIBLE;
  if (load<f64>(next, H.ZERO_THRESHOLD) != load<f64>(last, H.ZERO_THRESHOLD)) return INCOMPATIBLE;
  if (!H.sameBounds(last, next)) return RESET;
  if (isCounter && isLess(load<u64>(next, H.ZERO_COUNT), load<u64>(last, H.ZERO_COUNT), float)) return RESET;
  return compareSide(last, next, H.POSITIVE, isCounter) | compareSide(last, next, H.NEGATIVE, isCounter);
}

function continues(state: usize, record: usize): bool {
  return C.sampleCount(state) != 0 && load<u8>(state, C.IS_FLOAT) == load<u8>(record, H.IS_FLOAT);
}

/** The header of a chunk that starts with `record` because the state's chunk, if it has one, is full. */
export function headerAfterCut(state: usize, record: usize): u32 {
  const hint = <u32>load<u8>(record, H.HINT);
  if (hint == H.HINT_GAUGE) return C.HEADER_GAUGE;
  if (hint == H.HINT_RESET) return C.HEADER_RESET;
  if (!continues(state, record)) return C.HEADER_UNKNOWN;
  const found = compare(state, record);
  if (found & RESET) return C.HEADER_RESET;
  return found & INCOMPATIBLE && !H.isFloat(record) ? C.HEADER_UNKNOWN : C.HEADER_NO_RESET;
}

/** Appends a sample later than the last, unless it needs a new chunk. The caller keeps a chunk below 65,535 samples. */
export function tryAppend(state: usize, time: i64, record: usize): bool {
  if (!continues(state, record)) {
    refusedHeader = headerAfterCut(state, record);
    return false;
  }
  const found = compare(state, record);
  if (found == 0) {
    writeSample(state, time, record);
    return true;
  }
  const last = C.lastRecord(state);
  const items = <u64>(H.recordBytes(last) + H.recordBytes(record)) >> 3;
  if (found >= RESET || ((found & ANY_NEW) != 0 && items * C.sampleCount(state) > RECODED_COUNTS_MAX)) {
    if (<u32>load<u8>(record, H.HINT) == H.HINT_GAUGE) refusedHeader = C.HEADER_GAUGE;
    else if (found & RESET) refusedHeader = C.HEADER_RESET;
    else refusedHeader = found == AFTER_GAUGE && !H.isFloat(record) ? C.HEADER_NO_RESET : C.HEADER_UNKNOWN;
    return false;
  }
  if (iterator == 0) {
    iterator = newHistogramIterator();
    layoutBuffer = newBuffer();
    widenedBuffer = newBuffer();
  }
  if (found & ANY_NEW) recode(state, unitedLayout(last, record, found));
  writeSample(state, time, found & ANY_MISSING ? widened(record, C.lastRecord(state)) : record);
  return true;
}

/** A record without counts that has the buckets of both. The new sample's spans are kept where Prometheus keeps them. */
function unitedLayout(last: usize, next: usize, found: u32): usize {
  if ((found & ANY_MISSING) == 0) return next;
  const layout = reserve(layoutBuffer, (H.recordBytes(last) + H.recordBytes(next)) << 1);
  memory.copy(layout, next, H.HEADER_BYTES);
  for (let side: u32 = 0; side < 2; side++) {
    const spans = H.spansOf(layout, side);
    if ((found & (HAS_MISSING << (side << 1))) == 0 && (<u32>load<u8>(next, H.HINT) != H.HINT_GAUGE || isFar(next, side))) {
      memory.copy(spans, H.spansOf(next, side), H.spanCount(next, side) << 3);
      continue;
    }
    const ours = H.bucketIndexes(last, side, 0);
    const theirs = H.bucketIndexes(next, side, 1);
    let span = spans - 8;
    let buckets: u32 = 0;
    let expected: i64 = 0;
    for (let i: usize = 0, j: usize = 0; ; buckets++) {
      const index = min<i64>(load<i64>(ours + i), load<i64>(theirs + j));
      if (index == i64.MAX_VALUE) break;
      if (buckets == 0 || index != expected) store<u64>((span += 8), <u64>(<u32>(index - expected)));
      store<u32>(span, load<u32>(span, 4) + 1, 4);
      expected = index + 1;
      if (load<i64>(ours + i) == index) i += 8;
      if (load<i64>(theirs + j) == index) j += 8;
    }
    store<u32>(layout + (side << 2), <u32>(span + 8 - spans) >> 3, H.SPAN_COUNTS);
    store<u32>(layout + (side << 2), buckets, H.BUCKET_COUNTS);
  }
  memory.copy(H.boundsOf(layout), H.boundsOf(next), load<u32>(next, H.BOUND_COUNT) << 3);
  return layout;
}

function isFar(record: usize, side: u32): bool {
  const count = H.bucketCount(record, side);
  const indexes = H.bucketIndexes(record, side, 0);
  return count != 0 && (load<i64>(indexes) < -INDEX_MAX || load<i64>(indexes + ((count - 1) << 3)) > INDEX_MAX);
}

/** `record` with the spans of `layout`, which has all its buckets. */
function widened(record: usize, layout: usize): usize {
  const result = reserve(widenedBuffer, H.recordBytes(layout));
  memory.copy(result, layout, H.bucketsOf(layout, H.POSITIVE) - layout);
  memory.copy(result, record, H.SPAN_COUNTS);
  for (let side: u32 = 0; side < 2; side++) {
    const have = H.bucketIndexes(record, side, 0);
    const wanted = H.bucketIndexes(layout, side, 1);
    const from = H.bucketsOf(record, side);
    const to = H.bucketsOf(result, side);
    for (let i: u32 = 0, j: u32 = 0, end = H.bucketCount(layout, side) << 3; j < end; j += 8) {
      const isPresent = load<i64>(have + i) == load<i64>(wanted + j);
      store<u64>(to + j, isPresent ? load<u64>(from + i) : 0);
      if (isPresent) i += 8;
    }
  }
  return result;
}

function recode(state: usize, layout: usize): void {
  const old = chunkAddress(state);
  const capacity = load<u32>(state, C.CHUNK_BYTES);
  openHistogramChunk(iterator, H.encodingOf(layout), old, chunkLength(state));
  // Detached, so that `startChunk` does not free it.
  store<u32>(state, 0, C.CHUNK);
  for (let isFirst = true; nextHistogram(iterator) > 0; isFirst = false) {
    const sample = widened(histogramRecord(iterator), layout);
    if (isFirst) startChunk(state, histogramTime(iterator), sample, load<u8>(state, C.HEADER));
    else writeSample(state, histogramTime(iterator), sample);
  }
  releaseArea(old, capacity);
}
