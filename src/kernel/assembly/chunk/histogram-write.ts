/** Writes the bits of samples that have their chunk's layout. histogram-append.ts decides which chunk that is. */
import { newBuffer, reserve } from "../base/buffer";
import * as C from "./histogram-state";
import * as H from "../histogram/record";
import { allocArea, releaseArea } from "../base/memory";

/** What a reader may load after the chunk's end. */
export const SLACK_BYTES: u32 = 8;
const FIRST_AREA_BYTES_MAX: u32 = 1024;
/** A head adds no sample to a chunk of this size, however few it has. */
export const HEAD_CHUNK_BYTES_MAX: u32 = 1 << 18;

/** A sample is written here first, as u32 words, so that a chunk's area grows by the real size and not by the worst case. */
let scratch: usize = 0;
let start: usize = 0;
let out: usize = 0;
let pending: u64 = 0;
let pendingBits: u32 = 0;

export function chunkAddress(state: usize): usize {
  return load<u32>(state, C.CHUNK);
}

export function chunkLength(state: usize): u32 {
  return (load<u32>(state, C.BITS) + 7) >> 3;
}

export function releaseChunk(state: usize): void {
  if (chunkAddress(state) != 0) releaseArea(chunkAddress(state), load<u32>(state, C.CHUNK_BYTES));
  store<u64>(state, 0, C.CHUNK);
  store<u32>(state, 0, C.BITS);
  store<u16>(state, 0, C.SAMPLES);
}

function begin(state: usize, record: usize): void {
  if (scratch == 0) {
    scratch = newBuffer();
    fillForms();
  }
  start = out = reserve(scratch, (H.recordBytes(record) << 1) + 32);
  const bits = load<u32>(state, C.BITS);
  pendingBits = bits & 7;
  pending = pendingBits == 0 ? 0 : <u64>load<u8>(chunkAddress(state) + (bits >> 3)) >> (8 - pendingBits);
}

function finish(state: usize): void {
  store<u32>(out, <u32>(pending << (32 - pendingBits)));
  const kept = load<u32>(state, C.BITS) >> 3;
  const bits = (<u32>(out - start) << 3) + pendingBits;
  const needed = kept + ((bits + 7) >> 3) + SLACK_BYTES;
  let chunk = chunkAddress(state);
  if (needed > load<u32>(state, C.CHUNK_BYTES)) {
    // Series grow in step, so nothing would reuse the areas of a chunk that started small.
    const capacity = chunk == 0 ? max<u32>(needed, min<u32>(16 * needed, FIRST_AREA_BYTES_MAX)) : needed;
    const grown = allocArea(capacity);
    memory.copy(grown, chunk, kept);
    if (chunk != 0) releaseArea(chunk, load<u32>(state, C.CHUNK_BYTES));
    store<u32>(state, (chunk = grown), C.CHUNK);
    store<u32>(state, 1 << (32 - clz<u32>(capacity - 1)), C.CHUNK_BYTES);
  }
  for (let at: u32 = 0; at << 3 < bits; at += 4) store<u32>(chunk + kept + at, bswap<u32>(load<u32>(start + at)));
  store<u32>(state, (kept << 3) + bits, C.BITS);
  const samples = <u16>(C.sampleCount(state) + 1);
  store<u16>(state, samples, C.SAMPLES);
  store<u16>(chunk, bswap<u16>(samples));
}

/** Up to 32 bits; `value` has no others. */
// @ts-ignore: decorator
@inline
function put(value: u64, count: u32): void {
  const bits = (pending << count) | value;
  const total = pendingBits + count;
  pending = bits;
  pendingBits = total & 31;
  // Stored always and kept only when whole, which saves a branch that cannot be predicted.
  store<u32>(out, <u32>(bits >> (total & 31)));
  out += (total >> 5) << 2;
}

/** The low 1 to 64 bits of `value`. */
function putWide(value: u64, count: u32): void {
  value &= u64.MAX_VALUE >> (64 - count);
  if (count > 32) put(value >> 32, count - 32);
  put(value & 0xffffffff, min<u32>(count, 32));
}

const SHORT_BITS_MAX: u32 = 25;
/** By the bits that a varbit number needs, 16 bytes each: u32 prefix in its place, u32 mask of the number, u32 length of both. */
const FORMS = memory.data(16 * (SHORT_BITS_MAX + 1), 16);

function fillForms(): void {
  for (let needed: u32 = 0, ones: u32 = 0, width: u32 = 0; needed <= SHORT_BITS_MAX; needed++) {
    if (needed > width) width = <u32>(C.VARBIT_WIDTHS >> (ones++ << 3)) & 0xff;
    const form = FORMS + (<usize>needed << 4);
    store<u32>(form, ((2 << ones) - 2) << width);
    store<u32>(form, (1 << width) - 1, 4);
    store<u32>(form, ones + 1 + width, 8);
  }
}

function putVarbit(value: u64, neededBits: u32): void {
  if (neededBits > SHORT_BITS_MAX) {
    putWide(neededBits > 56 ? 0xff : 0xfe, 8);
    putWide(value, neededBits > 56 ? 64 : 56);
    return;
  }
  const form = FORMS + (<usize>neededBits << 4);
  put(load<u32>(form) | (<u32>value & load<u32>(form, 4)), load<u32>(form, 8));
}

function putUnsigned(value: u64): void {
  putVarbit(value, 64 - <u32>clz<u64>(value));
}

/** n bits hold (-2^(n-1), 2^(n-1)]. */
// @ts-ignore: decorator
@inline
function signedBits(value: i64): u32 {
  const below = value - 1;
  return select<u32>(0, 65 - <u32>clz<i64>(below ^ (below >> 63)), value == 0);
}

function putSigned(value: i64): void {
  putVarbit(<u64>value, signedBits(value));
}

function putDeltaOfDelta(value: i64, last: usize, history: usize): void {
  const delta = value - load<i64>(last);
  putSigned(delta - load<i64>(history));
  store<i64>(history, delta);
  store<i64>(last, value);
}

function putXor(value: u64, last: usize, windowAt: usize): void {
  const xor = value ^ load<u64>(last);
  store<u64>(last, value);
  if (xor == 0) {
    put(0, 1);
    return;
  }
  const leading = min<u32>(<u32>clz<u64>(xor), 31);
  const trailing = <u32>ctz<u64>(xor);
  let window = load<u32>(windowAt);
  if (window != 0 && leading >= window >> 8 && trailing >= 64 - (window >> 8) - (window & 0xff)) {
    put(2, 2);
  } else {
    window = (leading << 8) | (64 - leading - trailing);
    store<u32>(windowAt, window);
    put((3 << 11) | (leading << 6) | (window & 63), 13);
  }
  putWide(xor >> (64 - (window >> 8) - (window & 0xff)), window & 0xff);
}

function putLayout(record: usize): void {
  const threshold = load<u64>(record, H.ZERO_THRESHOLD);
  const code = <i64>(threshold >> 52) - 1023 + 244;
  if (threshold << 1 == 0) putWide(0, 8);
  else if (threshold << 12 == 0 && code >= 1 && code <= 254) putWide(code, 8);
  else {
    putWide(255, 8);
    putWide(threshold, 64);
  }
  putSigned(load<i32>(record, H.SCHEMA));
  for (let side: u32 = 0; side < 2; side++) {
    const spans = H.spansOf(record, side);
    putUnsigned(H.spanCount(record, side));
    for (let i: u32 = 0; i < H.spanCount(record, side); i++) {
      putUnsigned(load<u32>(spans + (i << 3), 4));
      putSigned(load<i32>(spans + (i << 3)));
    }
  }
  if (load<i32>(record, H.SCHEMA) != H.CUSTOM_SCHEMA) return;
  putUnsigned(load<u32>(record, H.BOUND_COUNT));
  for (let at = H.boundsOf(record); at < H.bucketsOf(record, H.POSITIVE); at += 8) {
    const bound = load<f64>(at);
    const scaled = bound * 1000;
    if (scaled >= 0 && scaled <= 33554430 && nearest<f64>(scaled) / 1000 == bound) {
      putUnsigned(<u64>nearest<f64>(scaled) + 1);
    } else {
      putUnsigned(0);
      putWide(load<u64>(at), 64);
    }
  }
}

/** Replaces the state's chunk with one of this sample. `record` must not be the state's own. */
export function startChunk(state: usize, time: i64, record: usize, header: u32): void {
  releaseChunk(state);
  C.resetState(state, record);
  store<i64>(state, time, C.TIME);
  store<u8>(state, <u8>header, C.HEADER);
  begin(state, record);
  putWide(header, C.CHUNK_HEADER_BYTES << 3);
  putLayout(record);
  putSigned(time);
  const float = H.isFloat(record);
  for (let field = H.COUNT; field <= H.SUM; field += 8) {
    if (float || field == H.SUM) putWide(load<u64>(record + field), 64);
    else putUnsigned(load<u64>(record + field));
  }
  for (let side: u32 = 0; side < 2; side++) {
    const buckets = H.bucketsOf(record, side);
    let previous: u64 = 0;
    for (let i: u32 = 0, n = H.bucketCount(record, side); i < n; i++) {
      const count = load<u64>(buckets + (i << 3));
      if (float) putWide(count, 64);
      else putSigned(<i64>(count - previous));
      previous = count;
    }
  }
  finish(state);
}

/** A further sample: a staleness marker, or one with the chunk's buckets. */
export function writeSample(state: usize, time: i64, record: usize): void {
  const last = C.lastRecord(state);
  const float = H.isFloat(last);
  const isStale = H.isStaleRecord(record);
  begin(state, record);
  putDeltaOfDelta(time, state + C.TIME, state + C.TIME_DELTA);
  if (float) {
    putXor(load<u64>(record, H.COUNT), last + H.COUNT, state + C.COUNT_HISTORY);
    putXor(load<u64>(record, H.ZERO_COUNT), last + H.ZERO_COUNT, state + C.ZERO_HISTORY);
  } else if (isStale) {
    putWide(0, 2);
  } else {
    putDeltaOfDelta(load<i64>(record, H.COUNT), last + H.COUNT, state + C.COUNT_HISTORY);
    putDeltaOfDelta(load<i64>(record, H.ZERO_COUNT), last + H.ZERO_COUNT, state + C.ZERO_HISTORY);
  }
  putXor(load<u64>(record, H.SUM), last + H.SUM, state + C.SUM_WINDOW);
  const toHistory = <usize>H.totalBuckets(last) << 3;
  for (let side: u32 = 0; side < 2 && !isStale; side++) {
    let from = H.bucketsOf(record, side);
    let at = H.bucketsOf(last, side);
    const end = at + (H.bucketCount(last, side) << 3);
    if (float) for (; at < end; at += 8, from += 8) putXor(load<u64>(from), at, at + toHistory);
    else putIntegerBuckets(from, at, end, toHistory);
  }
  finish(state);
}

/** `put` and `putVarbit` once more, with the writer's state in locals: this loop is most of an append. */
function putIntegerBuckets(from: usize, at: usize, end: usize, toHistory: usize): void {
  let bits = pending;
  let count = pendingBits;
  let to = out;
  for (let previous: i64 = 0; at < end; at += 8, from += 8) {
    const bucket = load<i64>(from);
    const delta = bucket - load<i64>(at);
    const change = delta - load<i64>(at + toHistory);
    store<i64>(at, bucket);
    store<i64>(at + toHistory, delta);
    const value = change - previous;
    previous = change;
    const needed = signedBits(value);
    if (needed > SHORT_BITS_MAX) {
      pending = bits;
      pendingBits = count;
      out = to;
      putSigned(value);
      bits = pending;
      count = pendingBits;
      to = out;
      continue;
    }
    const form = FORMS + (<usize>needed << 4);
    const length = load<u32>(form, 8);
    bits = (bits << length) | <u64>(load<u32>(form) | (<u32>value & load<u32>(form, 4)));
    count += length;
    store<u32>(to, <u32>(bits >> (count & 31)));
    to += (count >> 5) << 2;
    count &= 31;
  }
  pending = bits;
  pendingBits = count;
  out = to;
}
