/**
 * Reads a histogram chunk sample by sample, whatever its bytes are:
 *
 *     const iterator = newHistogramIterator();              // once; any number may be in use together
 *     openHistogramChunk(iterator, encoding, at, length);   // 8 bytes after the chunk must be addressable
 *     while ((status = nextHistogram(iterator)) > 0) use(histogramTime(iterator), histogramRecord(iterator));
 */
import { newBuffer, reserve } from "../base/buffer";
import * as C from "./histogram-state";
import * as H from "../histogram/record";
import { alloc } from "../base/memory";
import {
  ENCODING_FLOAT_HISTOGRAM,
  ENCODING_FLOAT_HISTOGRAM_ST,
  ENCODING_HISTOGRAM_ST,
  ERROR_BITS,
  ERROR_HISTOGRAM_LAYOUT,
  ERROR_ORDER,
  ERROR_TRUNCATED,
  HISTOGRAM_ENCODINGS,
  ST_COUNT_MASK,
} from "../../layout/chunks";

const CHUNK_BYTES_MAX: u32 = 1 << 27;

let base: usize = 0;
let length: u32 = 0;
let bit: u32 = 0;
let hasBadWindow = false;
let layoutBuffer: usize = 0;

/** An iterator is a state and room for a staleness marker. It is never freed. */
export function newHistogramIterator(): usize {
  if (layoutBuffer == 0) layoutBuffer = newBuffer();
  return alloc(C.STATE_BYTES + H.HEADER_BYTES);
}

// @ts-ignore: decorator
@inline
export function isHistogramEncoding(encoding: u32): bool {
  return encoding < 32 && ((HISTOGRAM_ENCODINGS >> encoding) & 1) != 0;
}

export function openHistogramChunk(iterator: usize, encoding: u32, at: usize, bytes: u32): void {
  store<u32>(iterator, at, C.CHUNK);
  store<u32>(iterator, bytes, C.CHUNK_BYTES);
  store<u32>(iterator, C.CHUNK_HEADER_BYTES << 3, C.BITS);
  store<u16>(iterator, 0, C.SAMPLES);
  store<u8>(iterator, <u8>encoding, C.ENCODING);
  store<u8>(iterator, encoding == ENCODING_FLOAT_HISTOGRAM || encoding == ENCODING_FLOAT_HISTOGRAM_ST ? 1 : 0, C.IS_FLOAT);
}

export function histogramTime(iterator: usize): i64 {
  return C.lastTime(iterator);
}

/** The current sample, with the hint that Prometheus gives it. Read-only, and good until the iterator moves. */
export function histogramRecord(iterator: usize): usize {
  const record = C.lastRecord(iterator);
  return H.isStaleRecord(record) ? H.makeStale(iterator + C.STATE_BYTES, H.isFloat(record), H.HINT_UNKNOWN) : record;
}

/** 1: there is a sample. 0: the chunk has ended. Negative: it is corrupt, and must be opened again before another call. */
export function nextHistogram(iterator: usize): i32 {
  base = load<u32>(iterator, C.CHUNK);
  length = load<u32>(iterator, C.CHUNK_BYTES);
  if (length < C.CHUNK_HEADER_BYTES || length > CHUNK_BYTES_MAX) return ERROR_TRUNCATED;
  const read = C.sampleCount(iterator);
  const hasStarts = <u32>load<u8>(iterator, C.ENCODING) >= ENCODING_HISTOGRAM_ST;
  if (read == (<u32>bswap<u16>(load<u16>(base)) & (hasStarts ? ST_COUNT_MASK : 0xffff))) return 0;
  bit = load<u32>(iterator, C.BITS);
  hasBadWindow = false;
  const status = read == 0 ? readFirst(iterator) : readLater(iterator);
  if (hasStarts) skipStartTime(read);
  if (bit > length << 3) return ERROR_TRUNCATED;
  if (hasBadWindow) return ERROR_BITS;
  if (status < 0) return status;
  // The header's "reset" and "no reset" are not passed on: the chunk before this one may not be the one that they refer to.
  const isGauge = (<u32>load<u8>(base + (hasStarts ? 0 : 2)) & C.HEADER_GAUGE) == C.HEADER_GAUGE;
  store<u8>(C.lastRecord(iterator), <u8>(isGauge ? H.HINT_GAUGE : read == 0 ? H.HINT_UNKNOWN : H.HINT_NO_RESET), H.HINT);
  store<u32>(iterator, bit, C.BITS);
  store<u16>(iterator, <u16>(read + 1), C.SAMPLES);
  return 1;
}

/** At least 57 bits from `position` on. Past the end they mean nothing, and `nextHistogram` notices. */
// @ts-ignore: decorator
@inline
function peek(position: u32): u64 {
  return bswap<u64>(load<u64>(base + min<u32>(position >> 3, length))) << (position & 7);
}

/** 1 to 64 bits. */
function take(count: u32): u64 {
  const at = bit;
  bit += count;
  if (count <= 56) return peek(at) >> (64 - count);
  return ((peek(at) & 0xffffffff00000000) | (peek(at + 32) >> 32)) >> (64 - count);
}

function takeVarbit(isSigned: bool): i64 {
  const ones = min<u32>(<u32>clz<u64>(~peek(bit)), 8);
  bit += min<u32>(ones + 1, 8);
  if (ones == 0) return 0;
  const width = <u32>(C.VARBIT_WIDTHS >> ((ones - 1) << 3)) & 0xff;
  const raw = <i64>take(width);
  // Signed ranges are (-half, half].
  return isSigned && width < 64 && raw > <i64>1 << (width - 1) ? raw - (<i64>1 << width) : raw;
}

/** The first sample's start time is a varint, and the others are varbit numbers. */
function skipStartTime(sample: u32): void {
  const startByte = <u32>load<u8>(base, 2);
  const from = startByte & 127;
  if (sample == 0) {
    if (startByte >= 128) while (take(8) >= 128 && bit <= length << 3);
  } else if (from != 0 && sample >= from) takeVarbit(true);
}

function takeXor(value: usize, windowAt: usize): void {
  const bits = peek(bit);
  if (<i64>bits >= 0) {
    bit++;
    return;
  }
  let window = load<u32>(windowAt);
  if (bits >> 62 == 3) {
    const significant = <u32>(bits >> 51) & 63;
    window = ((<u32>(bits >> 57) & 31) << 8) | (significant == 0 ? 64 : significant);
    store<u32>(windowAt, window);
    bit += 11;
  }
  bit += 2;
  // Prometheus reads a window that was never set as all 64 bits, and writes one so after reopening a chunk.
  const width: u32 = window == 0 ? 64 : window & 0xff;
  if ((window >> 8) + width > 64) hasBadWindow = true;
  store<u64>(value, load<u64>(value) ^ (take(width) << (64 - (window >> 8) - width)));
}

/** Whether `count` more items, of a bit or more each, can be in the chunk and in a record that has `items`. */
function canHold(count: u64, items: u32): bool {
  return bit <= length << 3 && count <= <u64>((length << 3) - bit) && count <= <u64>(H.ITEMS_MAX - items);
}

/** A record with the chunk's layout and room for its buckets, or 0. */
function readLayout(): usize {
  let record = reserve(layoutBuffer, H.HEADER_BYTES);
  const start = bit;
  // Twice: first to learn the size.
  for (let pass = 0; pass < 2; pass++) {
    bit = start;
    memory.fill(record, 0, H.HEADER_BYTES);
    const code = take(8);
    // Codes 1 to 254 are the powers of two from 2^-243 on.
    store<u64>(record, code == 0 ? 0 : code == 255 ? take(64) : (code + 1023 - 244) << 52, H.ZERO_THRESHOLD);
    const schema = takeVarbit(true);
    if (schema != <i64>(<i32>schema)) return 0;
    store<i32>(record, <i32>schema, H.SCHEMA);
    let items: u32 = 0;
    let buckets: u64 = 0;
    for (let side: u32 = 0; side < 2; side++) {
      const spans = <u64>takeVarbit(false);
      if (!canHold(spans, items)) return 0;
      const before = buckets;
      for (let i: u32 = 0; i < <u32>spans; i++, items++) {
        const spanLength = <u64>takeVarbit(false);
        const offset = takeVarbit(true);
        if (spanLength > H.ITEMS_MAX || offset != <i64>(<i32>offset)) return 0;
        buckets += spanLength;
        if (pass == 1) store<u64>(record + (items << 3), (spanLength << 32) | <u64>(<u32>offset), H.HEADER_BYTES);
      }
      store<u32>(record + (side << 2), <u32>spans, H.SPAN_COUNTS);
      store<u32>(record + (side << 2), <u32>(buckets - before), H.BUCKET_COUNTS);
    }
    const bounds: u64 = schema == H.CUSTOM_SCHEMA ? takeVarbit(false) : 0;
    if (!canHold(bounds, items)) return 0;
    store<u32>(record, <u32>bounds, H.BOUND_COUNT);
    for (let i: u32 = 0; i < <u32>bounds; i++, items++) {
      const thousandths = <u64>takeVarbit(false);
      const bound = thousandths == 0 ? take(64) : reinterpret<u64>(<f64>(thousandths - 1) / 1000);
      if (pass == 1) store<u64>(record + (items << 3), bound, H.HEADER_BYTES);
    }
    if (!canHold(buckets, items)) return 0;
    if (pass == 0) record = reserve(layoutBuffer, H.HEADER_BYTES + ((items + <u32>buckets) << 3));
  }
  return H.hasValidLayout(record) ? record : 0;
}

function readFirst(iterator: usize): i32 {
  const layout = readLayout();
  if (layout == 0) return ERROR_HISTOGRAM_LAYOUT;
  const float = load<u8>(iterator, C.IS_FLOAT) != 0;
  store<u8>(layout, float ? 1 : 0, H.IS_FLOAT);
  const record = C.resetState(iterator, layout);
  store<i64>(iterator, takeVarbit(true), C.TIME);
  store<u64>(record, float ? take(64) : <u64>takeVarbit(false), H.COUNT);
  store<u64>(record, float ? take(64) : <u64>takeVarbit(false), H.ZERO_COUNT);
  store<u64>(record, take(64), H.SUM);
  for (let side: u32 = 0; side < 2; side++) {
    const buckets = H.bucketsOf(record, side);
    let count: u64 = 0;
    for (let i: u32 = 0, n = H.bucketCount(record, side); i < n; i++) {
      count = float ? take(64) : count + <u64>takeVarbit(true);
      store<u64>(buckets + (i << 3), count);
    }
  }
  return 0;
}

function takeDeltaOfDelta(value: usize, history: usize): void {
  const delta = load<i64>(history) + takeVarbit(true);
  store<i64>(history, delta);
  store<i64>(value, load<i64>(value) + delta);
}

function readLater(iterator: usize): i32 {
  const record = C.lastRecord(iterator);
  const float = H.isFloat(record);
  const before = C.lastTime(iterator);
  takeDeltaOfDelta(iterator + C.TIME, iterator + C.TIME_DELTA);
  if (C.lastTime(iterator) <= before) return ERROR_ORDER;
  if (float) {
    takeXor(record + H.COUNT, iterator + C.COUNT_HISTORY);
    takeXor(record + H.ZERO_COUNT, iterator + C.ZERO_HISTORY);
  } else {
    takeDeltaOfDelta(record + H.COUNT, iterator + C.COUNT_HISTORY);
    takeDeltaOfDelta(record + H.ZERO_COUNT, iterator + C.ZERO_HISTORY);
  }
  takeXor(record + H.SUM, iterator + C.SUM_WINDOW);
  if (H.isStaleRecord(record)) return 0;
  const toHistory = <usize>H.totalBuckets(record) << 3;
  for (let side: u32 = 0; side < 2; side++) {
    const first = H.bucketsOf(record, side);
    const end = first + (H.bucketCount(record, side) << 3);
    if (float) for (let at = first; at < end; at += 8) takeXor(at, at + toHistory);
    else readIntegerBuckets(first, end, toHistory);
  }
  return 0;
}

/** The chunk has second differences over time of the differences between neighbours; summing them gives those of the counts. */
function readIntegerBuckets(at: usize, end: usize, toHistory: usize): void {
  let position = bit;
  let bits: u64 = 0;
  let left: u32 = 0;
  let change: i64 = 0;
  for (; at < end; at += 8) {
    if (left < 32) {
      bits = peek(position);
      left = 57;
    }
    const ones = <u32>clz<u64>(~bits);
    if (ones > 6) {
      bit = position;
      change += takeVarbit(true);
      position = bit;
      left = 0;
    } else {
      // Without branches, which noisy counts would mispredict. No leading one gives the width 0 and the value 0.
      const width = ((C.VARBIT_WIDTHS << 8) >> (ones << 3)) & 0xff;
      const raw = <i64>(((bits << (ones + 1)) >> 1) >> (63 - width));
      const range = <i64>1 << width;
      change += raw - select<i64>(range, 0, raw > range >> 1);
      const used = ones + 1 + <u32>width;
      bits <<= used;
      left -= used;
      position += used;
    }
    const delta = load<i64>(at + toHistory) + change;
    store<i64>(at + toHistory, delta);
    store<i64>(at, load<i64>(at) + delta);
  }
  bit = position;
}
