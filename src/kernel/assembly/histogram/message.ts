/** The protobuf message `Histogram` of remote write 1.0 and 2.0, to and from a record (record.ts). */
import { bufferAddress, bufferLength, reserve, setBufferLength } from "../base/buffer";
import { FAST_BYTES_MAX, fastTime, parseFast } from "./message-fast";
import * as H from "./record";

const FIELD_NEGATIVE_SPANS: u32 = 8;
const FIELD_POSITIVE_SPANS: u32 = 11;
/** A side's deltas and counts are the two fields after its spans. */
const DELTAS: u32 = 1;
const COUNTS: u32 = 2;
const FIELD_BOUNDS: u32 = 16;

const VARINT: u32 = 0;
const FIXED64: u32 = 1;
const BYTES: u32 = 2;
const FIXED32: u32 = 5;

/** The timestamp of the message parsed last. */
export let messageTime: i64 = 0;

/** Whether that message was well-formed but had an invalid layout. Its record then lies after the buffer's end. */
export let hadInvalidLayout = false;

let varint: u64 = 0;

/** The address after the varint, or 0. */
// @ts-ignore: decorator
@inline
function takeVarint(p: usize, end: usize): usize {
  if (p < end && load<i8>(p) >= 0) {
    varint = load<u8>(p);
    return p + 1;
  }
  return takeLongVarint(p, end);
}

function takeLongVarint(p: usize, end: usize): usize {
  let value: u64 = 0;
  for (let shift: u64 = 0; shift < 70 && p < end; shift += 7) {
    const byte = <u64>load<u8>(p++);
    value |= (byte & 127) << shift;
    if (byte < 128) {
      varint = value;
      return p;
    }
  }
  return 0;
}

let tag: u32 = 0;
let payload: usize = 0;

/** Reads a field: its `tag`, and its value from `payload` to the returned address, in `varint` too if it is one. 0 if malformed. */
// @ts-ignore: decorator
@inline
function takeField(p: usize, end: usize): usize {
  p = takeVarint(p, end);
  if (p == 0 || varint > 0xffffffff || varint < 8) return 0;
  tag = <u32>varint;
  payload = p;
  const type = tag & 7;
  if (type == VARINT) return takeVarint(p, end);
  if (type == FIXED64) return end - p < 8 ? 0 : p + 8;
  if (type == FIXED32) return end - p < 4 ? 0 : p + 4;
  if (type != BYTES) return 0;
  payload = takeVarint(p, end);
  return payload == 0 || varint > <u64>(end - payload) ? 0 : payload + <usize>varint;
}

function unzigzag32(value: u32): i32 {
  return <i32>(value >> 1) ^ -(<i32>(value & 1));
}

function countVarints(p: usize, end: usize): u32 {
  let count: u32 = 0;
  for (; p < end; p++) count += load<i8>(p) >= 0 ? 1 : 0;
  return count;
}

/** Elements of each repeated field, by field number. */
const elements = memory.data(4 * (FIELD_BOUNDS + 1), 4);

function elementsOf(field: u32): u32 {
  return load<u32>(elements + (field << 2));
}

/** The first pass: scalars go to `record`, and repeated fields are counted. */
function readScalars(p: usize, end: usize, record: usize): bool {
  for (let at: usize = 0; at < H.HEADER_BYTES; at += 16) v128.store(record + at, i64x2.splat(0));
  for (let field = FIELD_NEGATIVE_SPANS; field <= FIELD_BOUNDS; field++) store<u32>(elements + (field << 2), 0);
  messageTime = 0;
  let zeroCountIsFloat = false;
  while (p < end) {
    p = takeField(p, end);
    if (p == 0) return false;
    const field = tag >> 3;
    const type = tag & 7;
    if (field > FIELD_BOUNDS) continue;
    if (field >= FIELD_NEGATIVE_SPANS && field != 14 && field != 15) {
      let count: u32 = 1;
      if (field == FIELD_NEGATIVE_SPANS || field == FIELD_POSITIVE_SPANS) {
        if (type != BYTES) return false;
      } else if (field == FIELD_NEGATIVE_SPANS + DELTAS || field == FIELD_POSITIVE_SPANS + DELTAS) {
        if (type != VARINT && type != BYTES) return false;
        if (p != payload && load<i8>(p - 1) < 0) return false;
        count = countVarints(payload, p);
      } else {
        if ((type != FIXED64 && type != BYTES) || ((p - payload) & 7) != 0) return false;
        count = <u32>(p - payload) >> 3;
      }
      store<u32>(elements + (field << 2), elementsOf(field) + count);
      continue;
    }
    const isDouble = field == 2 || field == 3 || field == 5 || field == 7;
    if (type != (isDouble ? FIXED64 : VARINT)) return false;
    const value = isDouble ? load<u64>(payload) : varint;
    if (field <= 2) {
      store<u64>(record, value, H.COUNT);
      store<u8>(record, isDouble ? 1 : 0, H.IS_FLOAT);
    } else if (field == 3) store<u64>(record, value, H.SUM);
    else if (field == 4) store<i32>(record, unzigzag32(<u32>value), H.SCHEMA);
    else if (field == 5) store<u64>(record, value, H.ZERO_THRESHOLD);
    else if (field <= 7) {
      store<u64>(record, value, H.ZERO_COUNT);
      zeroCountIsFloat = isDouble;
    } else if (field == 14) store<u8>(record, <u32>value > H.HINT_GAUGE ? 0 : <u8>value, H.HINT);
    else messageTime = <i64>value;
  }
  // The type of the count decides which of the other fields apply.
  if (zeroCountIsFloat != H.isFloat(record)) store<u64>(record, 0, H.ZERO_COUNT);
  return true;
}

function readSpan(p: usize, end: usize, span: usize): bool {
  store<u64>(span, 0);
  while (p < end) {
    p = takeField(p, end);
    if (p == 0) return false;
    if (tag == 8) store<i32>(span, unzigzag32(<u32>varint));
    else if (tag == 16) store<u32>(span, <u32>varint, 4);
    else if (tag >> 3 <= 2) return false;
  }
  return true;
}

/** Appends absolute counts at `to`, in the array that starts at `first`. Returns the address after them, or 0. */
function readDeltas(p: usize, end: usize, first: usize, to: usize): usize {
  let count: u64 = to == first ? 0 : load<u64>(to - 8);
  for (; p < end; to += 8) {
    p = takeVarint(p, end);
    if (p == 0) return 0;
    count += (varint >> 1) ^ (0 - (varint & 1));
    store<u64>(to, count);
  }
  return to;
}

/** Where the next element of each repeated field goes, by field number; 0 for a field that does not apply. */
const targets = memory.data(4 * (FIELD_BOUNDS + 1), 4);

function readRepeated(p: usize, end: usize, record: usize): bool {
  const float = H.isFloat(record);
  for (let side: u32 = 0; side < 2; side++) {
    const slot = targets + (spansField(side) << 2);
    store<u32>(slot, H.spansOf(record, side));
    store<u32>(slot, float ? <usize>0 : H.bucketsOf(record, side), DELTAS << 2);
    store<u32>(slot, float ? H.bucketsOf(record, side) : 0, COUNTS << 2);
  }
  store<u32>(targets, H.boundsOf(record), FIELD_BOUNDS << 2);
  while (p < end) {
    p = takeField(p, end);
    const field = tag >> 3;
    if (field > FIELD_BOUNDS) continue;
    let to = <usize>load<u32>(targets + (field << 2));
    if (to == 0) continue;
    if (field == FIELD_NEGATIVE_SPANS || field == FIELD_POSITIVE_SPANS) {
      if (!readSpan(payload, p, to)) return false;
      to += 8;
    } else if (float || field == FIELD_BOUNDS) {
      memory.copy(to, payload, p - payload);
      to += p - payload;
    } else {
      to = readDeltas(payload, p, H.bucketsOf(record, field > FIELD_POSITIVE_SPANS ? H.POSITIVE : H.NEGATIVE), to);
      if (to == 0) return false;
    }
    store<u32>(targets + (field << 2), to);
  }
  return true;
}

function spansField(side: u32): u32 {
  return side == H.POSITIVE ? FIELD_POSITIVE_SPANS : FIELD_NEGATIVE_SPANS;
}

/**
 * Parses the message in [p, end) and appends its record to `buffer` (base/buffer.ts). Returns the record's address, or 0 if the message
 * is malformed or its layout is invalid (`hasValidLayout`). The counts are not validated.
 */
export function parseHistogram(p: usize, end: usize, buffer: usize): usize {
  hadInvalidLayout = false;
  const start = bufferLength(buffer);
  if (end - p <= FAST_BYTES_MAX) {
    const record = reserve(buffer, H.HEADER_BYTES + ((end - p) << 3));
    const recordEnd = parseFast(p, end, record);
    if (recordEnd != 0 && H.hasValidLayout(record)) {
      messageTime = fastTime;
      setBufferLength(buffer, start + (recordEnd - record));
      return record;
    }
  }
  let record = reserve(buffer, H.HEADER_BYTES);
  if (!readScalars(p, end, record)) return 0;
  setBufferLength(buffer, start + H.HEADER_BYTES);
  if (H.isStaleRecord(record)) return H.makeStale(record, H.isFloat(record), load<u8>(record, H.HINT));
  let items = elementsOf(FIELD_BOUNDS);
  store<u32>(record, items, H.BOUND_COUNT);
  for (let side: u32 = 0; side < 2; side++) {
    const spans = elementsOf(spansField(side));
    const buckets = elementsOf(spansField(side) + (H.isFloat(record) ? COUNTS : DELTAS));
    store<u32>(record + (side << 2), spans, H.SPAN_COUNTS);
    store<u32>(record + (side << 2), buckets, H.BUCKET_COUNTS);
    items += spans + buckets;
  }
  let isValid = items <= H.ITEMS_MAX;
  if (isValid) {
    record = reserve(buffer, items << 3) - H.HEADER_BYTES;
    isValid = readRepeated(p, end, record);
    hadInvalidLayout = isValid && !H.hasValidLayout(record);
    if (hadInvalidLayout) isValid = false;
  }
  setBufferLength(buffer, isValid ? start + H.HEADER_BYTES + (items << 3) : start);
  return isValid ? record : 0;
}

// @ts-ignore: decorator
@inline
function putVarint(at: usize, value: u64): usize {
  for (; value >= 0x80; value >>= 7) store<u8>(at++, <u8>(value | 0x80));
  store<u8>(at, <u8>value);
  return at + 1;
}

function putNumber(at: usize, field: u32, type: u32, value: u64): usize {
  store<u8>(at++, <u8>((field << 3) | type));
  if (type == VARINT) return putVarint(at, value);
  store<u64>(at, value);
  return at + 8;
}

// @ts-ignore: decorator
@inline
function zigzag(value: i64): u64 {
  return <u64>((value << 1) ^ (value >> 63));
}

function putDoubles(at: usize, field: u32, source: usize, count: u32): usize {
  if (count == 0) return at;
  at = putVarint(putVarint(at, (field << 3) | BYTES), count << 3);
  memory.copy(at, source, count << 3);
  return at + (count << 3);
}

function putSide(at: usize, record: usize, side: u32): usize {
  const field = spansField(side);
  const spans = H.spansOf(record, side);
  for (let i: u32 = 0, n = H.spanCount(record, side); i < n; i++) {
    const offset = load<i32>(spans + (i << 3));
    const length = load<u32>(spans + (i << 3), 4);
    let end = at + 2;
    if (offset != 0) end = putNumber(end, 1, VARINT, zigzag(offset));
    if (length != 0) end = putNumber(end, 2, VARINT, length);
    store<u8>(at, <u8>((field << 3) | BYTES));
    store<u8>(at, <u8>(end - at - 2), 1);
    at = end;
  }
  const buckets = H.bucketsOf(record, side);
  const count = H.bucketCount(record, side);
  if (H.isFloat(record)) return putDoubles(at, field + COUNTS, buckets, count);
  if (count == 0) return at;
  // The length comes first but is known last: leave room for the longest, and move the deltas back.
  const deltas = at + 6;
  let end = deltas;
  let previous: i64 = 0;
  for (let i: u32 = 0; i < count; i++) {
    const value = load<i64>(buckets + (i << 3));
    end = putVarint(end, zigzag(value - previous));
    previous = value;
  }
  store<u8>(at, <u8>(((field + DELTAS) << 3) | BYTES));
  at = putVarint(at + 1, end - deltas);
  memory.copy(at, deltas, end - deltas);
  return at + (end - deltas);
}

/** Appends the record's message, without a timestamp and never empty, to `buffer`. The record must not lie in that buffer. */
export function writeHistogram(record: usize, buffer: usize): void {
  let at = reserve(buffer, H.recordBytes(record) << 1);
  const float: u32 = H.isFloat(record) ? 1 : 0;
  const countType = float ? FIXED64 : VARINT;
  at = putNumber(at, 1 + float, countType, load<u64>(record, H.COUNT));
  if (load<u64>(record, H.SUM) != 0) at = putNumber(at, 3, FIXED64, load<u64>(record, H.SUM));
  if (load<i32>(record, H.SCHEMA) != 0) at = putNumber(at, 4, VARINT, zigzag(load<i32>(record, H.SCHEMA)));
  if (load<u64>(record, H.ZERO_THRESHOLD) != 0) at = putNumber(at, 5, FIXED64, load<u64>(record, H.ZERO_THRESHOLD));
  at = putNumber(at, 6 + float, countType, load<u64>(record, H.ZERO_COUNT));
  at = putSide(putSide(at, record, H.NEGATIVE), record, H.POSITIVE);
  if (load<u8>(record, H.HINT) != 0) at = putNumber(at, 14, VARINT, load<u8>(record, H.HINT));
  at = putDoubles(at, FIELD_BOUNDS, H.boundsOf(record), load<u32>(record, H.BOUND_COUNT));
  setBufferLength(buffer, at - bufferAddress(buffer));
}
