/** Chunks never span two block ranges, so that a block can be cut from whole chunks. */
import * as S from "./series";

let chunkRange: i64 = 7200000;
/** The range that the last append fell into: saves a division a sample. */
let rangeStart: i64 = 0;
let rangeEnd: i64 = 0;

export function setChunkRange(milliseconds: i64): void {
  chunkRange = milliseconds;
  rangeStart = 0;
  rangeEnd = 0;
}

// @ts-ignore: decorator
@inline
export function chunkRangeMs(): i64 {
  return chunkRange;
}

/** Whether `time` belongs to a later range than the open chunk of `record`. */
// @ts-ignore: decorator
@inline
export function leavesRange(record: usize, time: i64): bool {
  const start = load<i64>(record, S.OPEN_MIN_TIME);
  if (start >= rangeStart && time < rangeEnd) return false;
  return crossesRange(start, time);
}

function crossesRange(start: i64, time: i64): bool {
  let index = start / chunkRange;
  if (start < 0 && index * chunkRange != start) index--;
  rangeStart = index * chunkRange;
  rangeEnd = rangeStart + chunkRange;
  return time >= rangeEnd;
}

/** The first time after the range that `time` is in. */
export function rangeEndOf(time: i64): i64 {
  if (time < rangeStart || time >= rangeEnd) crossesRange(time, time);
  return rangeEnd;
}

/** time - span, where that is a time. */
export function earlier(time: i64, span: i64): i64 {
  return time < i64.MIN_VALUE + span ? i64.MIN_VALUE : time - span;
}
