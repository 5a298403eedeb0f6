/**
 * Parses a `Histogram` message in the form that senders write: fields in the order of their numbers, and packed. Parsing is the
 * largest cost of ingesting a histogram, and this takes one pass. Everything else, errors included, is for message.ts.
 */
import * as H from "./record";
import { decodeShortVarints, OVERRUN_BYTES } from "../base/short-varints";

/** The caller makes room for a bucket per byte. */
export const FAST_BYTES_MAX: usize = 1 << 14;

export let fastTime: i64 = 0;

let varint: u64 = 0;

/** May read up to ten bytes past the message's end; the position then shows it. usize.MAX_VALUE for an overlong varint. */
// @ts-ignore: decorator
@inline
function takeVarint(p: usize): usize {
  let byte: u64 = load<u8>(p++);
  let value = byte & 127;
  for (let shift: u64 = 7; byte >= 128 && shift < 70; shift += 7) {
    byte = load<u8>(p++);
    value |= (byte & 127) << shift;
  }
  varint = value;
  return byte < 128 ? p : usize.MAX_VALUE;
}

// @ts-ignore: decorator
@inline
function isAt(p: usize, end: usize, tag: u32): bool {
  return p < end && <u32>load<u8>(p) == tag;
}

/** The position after the spans that start at `p`. */
// @ts-ignore: decorator
@inline
function skipSpans(p: usize, end: usize, tag: u32): usize {
  while (isAt(p, end, tag) && load<i8>(p, 1) >= 0) p += 2 + <usize>load<u8>(p, 1);
  return p;
}

/** The position after the field whose length is at `p`; the length is in `varint`. */
// @ts-ignore: decorator
@inline
function skipPacked(p: usize): usize {
  p = takeVarint(p);
  return p == usize.MAX_VALUE || varint > FAST_BYTES_MAX ? usize.MAX_VALUE : p + <usize>varint;
}

/** Returns the address after what it wrote at `to`, or 0. */
function putSpans(p: usize, end: usize, to: usize): usize {
  for (; p < end; to += 8) {
    const after = p + 2 + <usize>load<u8>(p, 1);
    p += 2;
    store<u64>(to, 0);
    if (isAt(p, after, 1 << 3)) {
      p = takeVarint(p + 1);
      store<i32>(to, <i32>(<u32>varint >> 1) ^ -(<i32>varint & 1));
    }
    if (isAt(p, after, 2 << 3)) {
      p = takeVarint(p + 1);
      store<u32>(to, <u32>varint, 4);
    }
    if (p != after) return 0;
  }
  return to;
}

const SHORT_BYTES_MAX: u32 = 512;
const SHORT_DELTAS: usize = memory.data(4 * SHORT_BYTES_MAX + OVERRUN_BYTES, 16);

/** As `putSpans`. */
function putDeltas(p: usize, end: usize, to: usize): usize {
  if (p == end) return to;
  const deltasEnd: usize = end - p > SHORT_BYTES_MAX ? 0 : decodeShortVarints(p, end, SHORT_DELTAS, true);
  if (deltasEnd == 0) return putLongDeltas(p, end, to);
  let count: i64 = 0;
  for (let at = SHORT_DELTAS; at < deltasEnd; at += 4, to += 8) {
    count += <i64>load<i32>(at);
    store<i64>(to, count);
  }
  return to;
}

/** The ends of the varints are found 32 bytes at a time, so that no branch depends on their lengths. */
function putLongDeltas(p: usize, end: usize, to: usize): usize {
  let count: u64 = 0;
  for (let block = p; block < end; block += 32) {
    let ends = ~<u32>(i8x16.bitmask(v128.load(block)) | (i8x16.bitmask(v128.load(block, 16)) << 16));
    if (end - block < 32) ends &= (<u32>1 << <u32>(end - block)) - 1;
    for (; ends != 0; ends &= ends - 1, to += 8) {
      const last = block + <usize>ctz<u32>(ends);
      const word = load<u32>(p) & (u32.MAX_VALUE >> (24 - (<u32>(last - p) << 3)));
      let raw = <u64>((word & 0x7f) | ((word >> 1) & 0x3f80) | ((word >> 2) & 0x1fc000) | ((word >> 3) & 0xfe00000));
      if (last - p > 3) {
        if (takeVarint(p) == usize.MAX_VALUE) return 0;
        raw = varint;
      }
      count += (raw >> 1) ^ (0 - (raw & 1));
      store<u64>(to, count);
      p = last + 1;
    }
  }
  return p == end ? to : 0;
}

function putDoubles(p: usize, end: usize, to: usize): usize {
  if (((end - p) & 7) != 0) return 0;
  for (; p < end; p += 8, to += 8) store<u64>(to, load<u64>(p));
  return to;
}

/** Returns the record's end, or 0 if the message has another form. The layout is not validated. */
export function parseFast(p: usize, end: usize, record: usize): usize {
  if (<u64>end + 64 > <u64>memory.size() << 16) return 0;
  for (let at: usize = 0; at < H.HEADER_BYTES; at += 16) v128.store(record + at, i64x2.splat(0));
  const float = isAt(p, end, (2 << 3) | 1);
  store<u8>(record, float ? 1 : 0, H.IS_FLOAT);
  if (float) {
    store<u64>(record, load<u64>(p, 1), H.COUNT);
    p += 9;
  } else if (isAt(p, end, 1 << 3)) {
    p = takeVarint(p + 1);
    store<u64>(record, varint, H.COUNT);
  }
  if (isAt(p, end, (3 << 3) | 1)) {
    store<u64>(record, load<u64>(p, 1), H.SUM);
    p += 9;
  }
  if (isAt(p, end, 4 << 3)) {
    p = takeVarint(p + 1);
    store<i32>(record, <i32>(<u32>varint >> 1) ^ -(<i32>varint & 1), H.SCHEMA);
  }
  if (isAt(p, end, (5 << 3) | 1)) {
    store<u64>(record, load<u64>(p, 1), H.ZERO_THRESHOLD);
    p += 9;
  }
  if (float && isAt(p, end, (7 << 3) | 1)) {
    store<u64>(record, load<u64>(p, 1), H.ZERO_COUNT);
    p += 9;
  } else if (!float && isAt(p, end, 6 << 3)) {
    p = takeVarint(p + 1);
    store<u64>(record, varint, H.ZERO_COUNT);
  }
  const negativeSpans = p;
  const negativeSpansEnd = (p = skipSpans(p, end, (8 << 3) | 2));
  varint = 0;
  if (isAt(p, end, ((float ? 10 : 9) << 3) | 2)) p = skipPacked(p + 1);
  const negatives = p - <usize>varint;
  const positiveSpans = p;
  const positiveSpansEnd = (p = skipSpans(p, end, (11 << 3) | 2));
  varint = 0;
  if (isAt(p, end, ((float ? 13 : 12) << 3) | 2)) p = skipPacked(p + 1);
  const positives = p - <usize>varint;
  const positivesEnd = p;
  if (isAt(p, end, 14 << 3) && <u32>load<u8>(p, 1) <= H.HINT_GAUGE) {
    store<u8>(record, load<u8>(p, 1), H.HINT);
    p += 2;
  }
  varint = 0;
  if (isAt(p, end, 15 << 3)) p = takeVarint(p + 1);
  fastTime = <i64>varint;
  varint = 0;
  // Field 16 has a tag of two bytes.
  if (p < end && load<u16>(p) == 0x0182) p = skipPacked(p + 2);
  if (p != end || H.isStaleRecord(record)) return 0;
  const bounds = end - <usize>varint;

  let at = record + H.HEADER_BYTES;
  at = counted(record + H.SPAN_COUNTS, at, putSpans(positiveSpans, positiveSpansEnd, at));
  if (at != 0 && negativeSpans != negativeSpansEnd) {
    at = counted(record + H.SPAN_COUNTS + 4, at, putSpans(negativeSpans, negativeSpansEnd, at));
  }
  if (at != 0 && bounds != end) at = counted(record + H.BOUND_COUNT, at, putDoubles(bounds, end, at));
  if (at != 0) at = counted(record + H.BUCKET_COUNTS, at, putBuckets(positives, positivesEnd, at, float));
  if (at != 0 && negatives != positiveSpans) {
    at = counted(record + H.BUCKET_COUNTS + 4, at, putBuckets(negatives, positiveSpans, at, float));
  }
  return at;
}

// @ts-ignore: decorator
@inline
function putBuckets(p: usize, end: usize, to: usize, float: bool): usize {
  return float ? putDoubles(p, end, to) : putDeltas(p, end, to);
}

/** Stores the number of items in [start, end) at `field`, and returns `end`. */
// @ts-ignore: decorator
@inline
function counted(field: usize, start: usize, end: usize): usize {
  store<u32>(field, <u32>(end - start) >> 3);
  return end;
}
