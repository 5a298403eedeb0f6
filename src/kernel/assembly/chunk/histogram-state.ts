/**
 * Prometheus' histogram chunks (encodings 2 and 3; tsdb/docs/format/chunks.md there), and the state that reading and appending share.
 *
 *     chunk      u16 big-endian sample count | u8 counter reset header | bit stream: layout, samples
 *
 * Encodings 5 and 6 are only read. They have the counter reset header in the two high bits of the count, and in its place XOR2's
 * start byte (xor2-decode.ts), which says which samples are followed by a start time.
 *
 *     state       0  u32 chunk address               32  u64 history of the count     48  u64 window of the sum
 *                 4  u32 chunk length or capacity    40  u64 that of the zero count   56  u32 address of the record
 *                 8  u32 bits used, header included  16  i64 last time                60  u32 capacity of the record's area
 *                12  u16 samples so far              24  i64 last time delta
 *                14  u8 counter reset header, or an iterator's encoding   15  u8 is float
 *
 * The record (histogram/record.ts) is the last sample in the chunk's layout. It is followed by a u64 of history per bucket: the
 * last difference in an integer chunk, the XOR window in a float chunk. A window is 0, or leading zeros << 8 | significant bits.
 */
import * as H from "../histogram/record";
import { allocArea, releaseArea } from "../base/memory";

export const CHUNK: usize = 0;
export const CHUNK_BYTES: usize = 4;
export const BITS: usize = 8;
export const SAMPLES: usize = 12;
export const HEADER: usize = 14;
export const ENCODING: usize = 14;
export const IS_FLOAT: usize = 15;
export const TIME: usize = 16;
export const TIME_DELTA: usize = 24;
export const COUNT_HISTORY: usize = 32;
export const ZERO_HISTORY: usize = 40;
export const SUM_WINDOW: usize = 48;
export const RECORD: usize = 56;
export const RECORD_CAPACITY: usize = 60;
export const STATE_BYTES: usize = 64;

export const CHUNK_HEADER_BYTES: u32 = 3;

export const HEADER_UNKNOWN: u32 = 0;
export const HEADER_NO_RESET: u32 = 0x40;
export const HEADER_RESET: u32 = 0x80;
export const HEADER_GAUGE: u32 = 0xc0;

/** Widths of a varbit number by the count of its leading one bits, a byte each, for 1 to 8. */
export const VARBIT_WIDTHS: u64 = 0x403819120c090603;

export function newState(): usize {
  const state = allocArea(STATE_BYTES);
  memory.fill(state, 0, STATE_BYTES);
  return state;
}

export function lastRecord(state: usize): usize {
  return load<u32>(state, RECORD);
}

export function lastTime(state: usize): i64 {
  return load<i64>(state, TIME);
}

export function sampleCount(state: usize): u32 {
  return load<u16>(state, SAMPLES);
}

/** Starts a chunk whose layout is that of `record`, which is copied. */
export function resetState(state: usize, record: usize): usize {
  const bytes = H.recordBytes(record);
  const historyBytes = <usize>H.totalBuckets(record) << 3;
  const needed = <u32>(bytes + historyBytes);
  const capacity = load<u32>(state, RECORD_CAPACITY);
  if (needed > capacity || needed <= capacity >> 2) {
    releaseRecord(state);
    store<u32>(state, allocArea(needed), RECORD);
    store<u32>(state, 1 << (32 - clz<u32>(needed - 1)), RECORD_CAPACITY);
  }
  const copy = lastRecord(state);
  memory.copy(copy, record, bytes);
  memory.fill(copy + bytes, 0, historyBytes);
  memory.fill(state + TIME, 0, RECORD - TIME);
  store<u8>(state, load<u8>(record, H.IS_FLOAT), IS_FLOAT);
  return copy;
}

export function releaseRecord(state: usize): void {
  if (lastRecord(state) != 0) releaseArea(lastRecord(state), load<u32>(state, RECORD_CAPACITY));
  store<u64>(state, 0, RECORD);
}
