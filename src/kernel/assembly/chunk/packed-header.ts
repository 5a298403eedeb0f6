/** The header of a packed chunk (docs/internals/formats/packed-chunk.md): all but its pages. */
import { cursor, moveTo, nextByte, nextSection, nextSigned, nextVarint, nextWord } from "./packed-cursor";
import * as F from "./packed-format";

export { PACKED_CONSTANT, PACKED_DECREASES, PACKED_NAN, PACKED_REGULAR } from "./packed-format";

/** Stale markers are in `stale` alone. If `count` is 0, nothing else has a meaning. */
@unmanaged
export class PackedChunk {
  firstTime: f64;
  lastTime: f64;
  /** With PACKED_REGULAR, a whole number of at least 1. */
  interval: f64;
  first: f64;
  last: f64;
  /** The first of equal values, and NaN only if all values are. */
  min: f64;
  max: f64;
  count: i32;
  flags: u32;
  staleCount: i32;
  stale: usize;
  timePages: usize;
  timePagesEnd: usize;
  pages: usize;
  end: usize;
}

/** False if the header is malformed. The summary and the flags are taken on trust. */
export function readPacked(chunk: PackedChunk, base: usize, length: u32): bool {
  const samples = (<u32>load<u8>(base) << 8) | <u32>load<u8>(base, 1);
  chunk.end = base + length;
  moveTo(base + 2);
  chunk.timePagesEnd = nextSection(chunk.end);
  return chunk.timePagesEnd != 0 && samples != 0 && readTimes(chunk, samples) && readSummary(chunk);
}

/** These times ascend. */
// @ts-ignore: decorator
@inline
export function staleTime(chunk: PackedChunk, index: i32): f64 {
  return chunk.firstTime + <f64>load<i32>(chunk.stale + (<usize>index << 2));
}

// @ts-ignore: decorator
@inline
function readTimes(chunk: PackedChunk, samples: u32): bool {
  const staleCount = nextVarint();
  const firstTime = <f64>nextSigned();
  const span = nextVarint();
  if (staleCount > <u64>samples || span > <u64>F.SPAN_MAX) return false;
  if (samples > 1 && abs<f64>(firstTime) > F.TIME_MAX + F.SPAN_MAX) return false;
  const stale = cursor;
  const pages = stale + (<usize>staleCount << 2);
  if (pages > chunk.timePagesEnd || pages < stale) return false;
  for (let at = stale + 4; at < pages; at += 4) if (load<i32>(at) <= load<i32>(at - 4)) return false;
  const count = <i32>samples - <i32>staleCount;
  const isRegular = pages == chunk.timePagesEnd;
  let interval: u32 = 1;
  if (count <= 1) {
    if (span != 0 || !isRegular) return false;
  } else if (<i32>span < count - 1) {
    return false;
  } else if (isRegular) {
    interval = <u32>span / <u32>(count - 1);
    if (interval * <u32>(count - 1) != <u32>span) return false;
  }
  chunk.firstTime = firstTime;
  chunk.lastTime = firstTime + <f64>(<i32>span);
  chunk.interval = <f64>interval;
  chunk.count = count;
  chunk.flags = isRegular ? F.PACKED_REGULAR : 0;
  chunk.staleCount = <i32>staleCount;
  chunk.stale = stale;
  chunk.timePages = pages;
  return true;
}

let hasBadNumber: bool = false;

// @ts-ignore: decorator
@inline
function readSummary(chunk: PackedChunk): bool {
  moveTo(chunk.timePagesEnd);
  chunk.pages = chunk.end;
  if (chunk.count == 0) return cursor == chunk.end;
  hasBadNumber = false;
  const flags = nextByte();
  const isConstant = (flags & F.PACKED_CONSTANT) != 0;
  const hasExtremes = (flags & F.PACKED_EXTREMES) != 0;
  chunk.flags |= flags;
  chunk.first = nextNumber();
  chunk.last = isConstant ? chunk.first : nextNumber();
  chunk.min = hasExtremes ? nextNumber() : chunk.first;
  chunk.max = hasExtremes ? nextNumber() : chunk.last;
  chunk.pages = cursor;
  return !hasBadNumber && flags < F.PACKED_REGULAR && (isConstant ? cursor == chunk.end : cursor < chunk.end);
}

function nextNumber(): f64 {
  const exponent = nextByte();
  if (exponent <= F.EXPONENT_MAX) return <f64>nextSigned() / F.powerOfTen(exponent);
  if (exponent != F.EXPONENT_BITS) hasBadNumber = true;
  return reinterpret<f64>(nextWord());
}
