/**
 * A push frame (layout/push-frame.ts) into a head. The frame lies in the memory as it came: ids, values, start ages and label bytes are used
 * where they are; the columns of varints are decoded into
 *
 *     sampleOffsets u32/series + 1 · times i64/sample · labelOffsets u32/series + 1 · messageOffsets u32/sample + 1
 *
 * The bytes may come from anybody: everything is checked before the first sample is appended.
 */
import { crc32c } from "../base/crc32c";
import { addressOf, guardIntact, newBuffer, releaseLarge, reserve } from "../base/guarded-buffer";
import { appendBatch } from "./head";
import { CRC_BYTES, FLAG_FIRST_ROWS, FLAG_INTERVALS, FLAG_JOINED, FLAG_ONE_SAMPLE, FLAG_REPLICA, FLAG_STARTS, FLAGS_KNOWN, HEADER_BYTES, JOINED_SERIES_MAX, MAGIC, VERSION, VERSION_HISTOGRAMS } from "../../layout/push-frame";
import { listRefusals } from "./refusal-list";
import { findSeries, LAST_TIME, recordOf } from "./series";

const KEEP_BYTES: u32 = 1 << 18;

let sampleOffsets: usize = 0;
let times: usize = 0;
let labelOffsets: usize = 0;
let messageOffsets: usize = 0;

/** Of the frame that `decode` has read. */
let series: u32 = 0;
let samples: u32 = 0;
let labelBytes: u32 = 0;
let hasStarts = false;
let labels: usize = 0;
/** 0 in a frame of version 1. */
let messages: usize = 0;

/**
 * Appends the rows of the frame of `length` bytes at `at`. Eight readable bytes follow it.
 * Returns 0, -1 if it is malformed or -2 if a histogram in it is (then nothing was appended).
 */
export function appendFrame(at: usize, length: u32, seriesMax: u32, lateWindowMs: i64): i32 {
  if (!decode(at, length)) return -1;
  const ids = at + HEADER_BYTES;
  const values = ids + ((<usize>series) << 4);
  listRefusals((load<u16>(at, 6) & FLAG_JOINED) != 0);
  const result = appendBatch(
    series,
    ids,
    addressOf(sampleOffsets),
    addressOf(times),
    values,
    hasStarts ? values + ((<usize>samples) << 3) : 0,
    labelBytes == 0 ? 0 : labels,
    labelBytes == 0 ? 0 : addressOf(labelOffsets),
    messages,
    messages == 0 ? 0 : addressOf(messageOffsets),
    seriesMax,
    lateWindowMs,
  );
  listRefusals(false);
  releaseLarge(sampleOffsets, KEEP_BYTES);
  releaseLarge(times, KEEP_BYTES);
  releaseLarge(labelOffsets, KEEP_BYTES);
  releaseLarge(messageOffsets, KEEP_BYTES);
  return result;
}

/** 0 if appending the frame now would store no zero at a start timestamp. Appends nothing. */
export function mayFrameGetZero(at: usize, length: u32): u32 {
  if (!decode(at, length) || !hasStarts) return 0;
  const ids = at + HEADER_BYTES;
  const ages = ids + ((<usize>series) << 4) + ((<usize>samples) << 3);
  for (let row: usize = 0; row < <usize>series; row++) {
    const offsets = addressOf(sampleOffsets) + (row << 2);
    for (let s = <usize>load<u32>(offsets); s < <usize>load<u32>(offsets, 4); s++) {
      const age = load<u32>(ages + (s << 2));
      if (age == 0) continue;
      const ref = findSeries(load<u64>(ids + (row << 4)), load<u64>(ids + (row << 4), 8));
      const start = load<i64>(addressOf(times) + (s << 3)) - <i64>age;
      if (ref < 0 ? labelBytes != 0 : start > load<i64>(recordOf(ref), LAST_TIME)) return 1;
    }
  }
  return 0;
}

/** 1 when no guard around the buffers was written. */
export function appendFrameGuardsIntact(): u32 {
  if (sampleOffsets == 0) return 1;
  return guardIntact(sampleOffsets) && guardIntact(times) && guardIntact(labelOffsets) && guardIntact(messageOffsets) ? 1 : 0;
}

function decode(at: usize, length: u32): bool {
  if (sampleOffsets == 0) {
    sampleOffsets = newBuffer();
    times = newBuffer();
    labelOffsets = newBuffer();
    messageOffsets = newBuffer();
  }
  if (length < HEADER_BYTES + CRC_BYTES) return false;
  const flags: u32 = load<u16>(at, 6);
  const version: u32 = load<u16>(at, 4);
  if (load<u32>(at) != MAGIC || (version != VERSION && version != VERSION_HISTOGRAMS) || (flags & ~FLAGS_KNOWN) != 0) return false;
  series = load<u32>(at, 8);
  samples = load<u32>(at, 12);
  labelBytes = load<u32>(at, 16);
  hasStarts = (flags & FLAG_STARTS) != 0;
  const oneSampleEach = (flags & FLAG_ONE_SAMPLE) != 0;
  if (oneSampleEach && series != samples) return false;
  if ((flags & FLAG_JOINED) != 0 && (!oneSampleEach || version != VERSION || series > JOINED_SERIES_MAX)) return false;
  // The host reads these.
  const hashBytes: u64 = (flags & FLAG_REPLICA) != 0 ? 2 * <u64>series : 0;
  const trailerBytes = hashBytes + ((flags & FLAG_FIRST_ROWS) != 0 ? (<u64>series + 7) >> 3 : 0);
  const intervalBytes: u64 = (flags & FLAG_INTERVALS) != 0 ? 2 * <u64>series : 0;
  if (bytesMin(oneSampleEach) + intervalBytes + trailerBytes > <u64>length) return false;
  const end = at + <usize>(length - CRC_BYTES - <u32>trailerBytes);
  if (load<u32>(end + <usize>trailerBytes) != crc32c(at, length - CRC_BYTES, 0)) return false;

  let p = at + HEADER_BYTES + ((<usize>series) << 4) + <usize>samples * (hasStarts ? 12 : 8) + <usize>intervalBytes;
  const offsetsAt = reserve(sampleOffsets, 0, (series + 1) << 2);
  if (oneSampleEach) countUp(offsetsAt);
  else p = readOffsets(p, end, offsetsAt, samples);
  if (p == 0) return false;
  p = readTimes(p, end, reserve(times, 0, samples << 3));
  if (p == 0) return false;
  if (labelBytes != 0) {
    p = readOffsets(p, end, reserve(labelOffsets, 0, (series + 1) << 2), labelBytes);
    if (p == 0) return false;
  }
  labels = p;
  messages = 0;
  if (version == VERSION) return <u32>(end - p) == labelBytes;
  return <u32>(end - p) >= labelBytes && readMessages(p + labelBytes, end);
}

/** The length of each sample's message, then the messages up to `end`. */
function readMessages(p: usize, end: usize): bool {
  const offsetsAt = reserve(messageOffsets, 0, (samples + 1) << 2);
  let sum: u64 = 0;
  store<u32>(offsetsAt, 0);
  for (let i: u32 = 1; i <= samples; i++) {
    p = readVarint(p, end);
    if (p == 0 || varint > <u64>(end - p)) return false;
    sum += varint;
    store<u32>(offsetsAt + ((<usize>i) << 2), <u32>sum);
  }
  messages = p;
  return sum == <u64>(end - p);
}

/** No frame with this header is shorter: what a header claims cannot make us take more memory than its frame did. */
function bytesMin(oneSampleEach: bool): u64 {
  const perSeries: u64 = 16 + (oneSampleEach ? 0 : 1) + (labelBytes == 0 ? 0 : 1);
  return HEADER_BYTES + perSeries * series + <u64>samples * (hasStarts ? 13 : 9) + labelBytes + CRC_BYTES;
}

function countUp(offsetsAt: usize): void {
  for (let i: u32 = 0; i <= series; i++) store<u32>(offsetsAt + ((<usize>i) << 2), i);
}

/** Counts, one a series, as offsets into a column of `total`. The address behind them, or 0. */
function readOffsets(p: usize, end: usize, offsetsAt: usize, total: u32): usize {
  let sum: u32 = 0;
  store<u32>(offsetsAt, 0);
  for (let i: u32 = 1; i <= series; i++) {
    p = readVarint(p, end);
    if (p == 0 || varint > <u64>(total - sum)) return 0;
    sum += <u32>varint;
    store<u32>(offsetsAt + ((<usize>i) << 2), sum);
  }
  return sum == total ? p : 0;
}

/** The address behind the times, or 0. Ordinarily they are all the same, or near each other: one byte each. */
function readTimes(p: usize, end: usize, timesAt: usize): usize {
  let time: i64 = 0;
  let i: u32 = 0;
  while (i < samples) {
    if (samples - i >= 8 && end - p >= 8 && load<u64>(p) == 0) {
      const same = i64x2.splat(time);
      const at = timesAt + ((<usize>i) << 3);
      v128.store(at, same);
      v128.store(at, same, 16);
      v128.store(at, same, 32);
      v128.store(at, same, 48);
      p += 8;
      i += 8;
      continue;
    }
    // Past the zeros, if there are some: another eight are looked for when these are through.
    const stop = min<u32>(i + 8, samples);
    for (; i < stop; i++) {
      p = readVarint(p, end);
      if (p == 0) return 0;
      time += <i64>(varint >> 1) ^ -(<i64>(varint & 1));
      store<i64>(timesAt + ((<usize>i) << 3), time);
    }
  }
  return p;
}

let varint: u64 = 0;

/** Address behind the varint at `p`, or 0 when it is cut off or takes more than 64 bits. */
// @ts-ignore: decorator
@inline
function readVarint(p: usize, end: usize): usize {
  if (p < end) {
    const byte = load<u8>(p);
    if (byte < 0x80) {
      varint = byte;
      return p + 1;
    }
  }
  return readLongVarint(p, end);
}

function readLongVarint(p: usize, end: usize): usize {
  let value: u64 = 0;
  for (let shift: u64 = 0; shift < 64; shift += 7) {
    if (p >= end) return 0;
    const byte = <u64>load<u8>(p++);
    if (shift == 63 && byte > 1) return 0;
    value |= (byte & 0x7f) << shift;
    if (byte < 0x80) {
      varint = value;
      return p;
    }
  }
  return 0;
}
