/** The columns (columns.ts) as packed chunks (docs/internals/formats/packed-chunk.md). */
import { ERROR_ORDER } from "../../layout/chunks";
import { bufferAddress, bufferLength, newBuffer, putBytes, putF64, putU32, putU8, putVarint, setBufferLength } from "../base/buffer";
import { columnCount, columnTimes, columnValues, isStale, reserveColumns } from "./columns";
import { encodedBuffer, endChunk, resetEncoded } from "./encoded";
import { exactExponent, scaled } from "./packed-decimals";
import { zigzag } from "./packed-fit";
import * as F from "./packed-format";
import { PackedChunk } from "./packed-header";
import { putPages } from "./packed-page-write";
import { summarize } from "./packed-summary";

const SUMMARY: usize = memory.data(offsetof<PackedChunk>(), 8);

let section: usize = 0;
let staleTimes: usize = 0;

/** Uses the columns up. Returns the number of chunks, or ERROR_ORDER unless the times are ascending 64-bit integers. */
export function packColumns(): i32 {
  if (section == 0) {
    section = newBuffer();
    staleTimes = newBuffer();
  }
  resetEncoded();
  const count = columnCount();
  reserveColumns(count + 1);
  const times = columnTimes();
  const end = times + (<usize>count << 3);
  if (!areValidTimes(times, end)) return ERROR_ORDER;
  let chunks = 0;
  for (let from = times; from < end; chunks++) {
    const minTime = load<f64>(from);
    let to = from + min<usize>(end - from, abs<f64>(minTime) > F.TIME_MAX ? 8 : F.SAMPLES_MAX << 3);
    if (load<f64>(to - 8) - minTime > F.SPAN_MAX) for (to = from; load<f64>(to) - minTime <= F.SPAN_MAX; ) to += 8;
    const maxTime = load<f64>(to - 8);
    putChunk(from, columnValues() + (from - times), <i32>((to - from) >> 3));
    endChunk(minTime, maxTime);
    from = to;
  }
  return chunks;
}

function areValidTimes(times: usize, end: usize): bool {
  let previous: f64 = -Infinity;
  for (let at = times; at < end; at += 8) {
    const time = load<f64>(at);
    if (!(time > previous) || floor<f64>(time) != time) return false;
    previous = time;
  }
  return times == end || (load<f64>(times) >= <f64>i64.MIN_VALUE && previous <= <f64>i64.MAX_VALUE);
}

function putChunk(times: usize, values: usize, samples: i32): void {
  const out = encodedBuffer();
  const count = takeStaleMarkers(times, values, samples);
  putU8(out, samples >> 8);
  putU8(out, samples);
  writeTimes(times, count, samples - count);
  putVarint(out, bufferLength(section));
  putBytes(out, bufferAddress(section), bufferLength(section));
  if (count == 0) return;
  const summary = changetype<PackedChunk>(SUMMARY);
  summarize(summary, values, count);
  putU8(out, summary.flags);
  putNumber(out, summary.first);
  if (summary.flags & F.PACKED_CONSTANT) return;
  putNumber(out, summary.last);
  if (summary.flags & F.PACKED_EXTREMES) {
    putNumber(out, summary.min);
    putNumber(out, summary.max);
  }
  putPages(out, values, count);
}

/** Moves the markers' times to `staleTimes` and closes the gaps. Returns the number of values left. */
function takeStaleMarkers(times: usize, values: usize, samples: i32): i32 {
  setBufferLength(staleTimes, 0);
  const bytes = <usize>samples << 3;
  let kept: usize = 0;
  while (kept < bytes && !isStale(load<u64>(values + kept))) kept += 8;
  for (let at = kept; at < bytes; at += 8) {
    if (isStale(load<u64>(values + at))) {
      putF64(staleTimes, load<f64>(times + at));
      continue;
    }
    store<u64>(times + kept, load<u64>(times + at));
    store<u64>(values + kept, load<u64>(values + at));
    kept += 8;
  }
  return <i32>(kept >> 3);
}

/** Fills `section`, and leaves the times relative to the first. */
function writeTimes(times: usize, count: i32, staleCount: i32): void {
  const end = times + (<usize>count << 3);
  const firstTime = load<f64>(times);
  const interval = load<f64>(times, 8) - firstTime;
  let irregular: u32 = 0;
  let expected: f64 = 0;
  store<f64>(times, 0);
  for (let at = times + 8; at < end; at += 8) {
    const offset = load<f64>(at) - firstTime;
    store<f64>(at, offset);
    irregular |= <u32>(offset != (expected += interval));
  }
  setBufferLength(section, 0);
  putVarint(section, staleCount);
  putVarint(section, zigzag(<i64>firstTime));
  putVarint(section, count == 0 ? 0 : <u64>load<f64>(end - 8));
  for (let k = 0; k < staleCount; k++) putU32(section, <i32>(load<f64>(bufferAddress(staleTimes) + (<usize>k << 3)) - firstTime));
  if (irregular != 0) putPages(section, times, count);
}

function putNumber(out: usize, value: f64): void {
  const exponent = exactExponent(value);
  putU8(out, exponent);
  if (exponent == F.EXPONENT_BITS) putF64(out, value);
  else putVarint(out, zigzag(<i64>scaled(value, F.powerOfTen(exponent))));
}
