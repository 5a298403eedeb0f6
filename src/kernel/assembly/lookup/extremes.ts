/**
 * min_over_time and max_over_time. Of the samples between two neighbouring edges of windows only the extreme counts, so each such stretch
 * becomes one sample, and the ordinary function runs over those.
 */
import { bufferAddress, bufferLength, reserve, setBufferLength } from "../base/buffer";
import { columnTimes, columnValues, reserveColumns, setColumnCount } from "../chunk/columns";
import { PACKED_CONSTANT } from "../chunk/packed-header";
import { extremeOf, extremes } from "../query/window-order";
import { Edge } from "./edges";
import { FOUND_BYTES, foundAt, Segment, valuesOf } from "./segment";

/** Appends a time and a value for each stretch. Both edges have found the last sample up to them. */
export function listExtremes(segment: Segment, low: Edge, high: Edge, isMax: bool, list: usize): void {
  let begin = low.inside;
  let end = high.inside;
  const start = reserve(list, ((low.end - begin + high.end - end) / FOUND_BYTES + 1) << 4);
  let out = start;
  for (let from = segment.from; from < segment.to; ) {
    let to = segment.to;
    let time = segment.toTime;
    if (begin < low.end) {
      to = foundAt(begin).index - segment.base + 1;
      time = foundAt(begin).time;
    }
    if (end < high.end && foundAt(end).index - segment.base + 1 < to) {
      to = foundAt(end).index - segment.base + 1;
      time = foundAt(end).time;
    }
    // The stretch is in a window if more of them have begun than ended.
    if (begin - low.list > end - high.list) {
      store<f64>(out, time);
      store<f64>(out, extremeIn(segment, from, to, isMax), 8);
      out += 16;
    }
    while (begin < low.end && foundAt(begin).index - segment.base < to) begin += FOUND_BYTES;
    while (end < high.end && foundAt(end).index - segment.base < to) end += FOUND_BYTES;
    from = to;
  }
  setBufferLength(list, bufferLength(list) + out - start);
}

// @ts-ignore: decorator
@inline
function extremeIn(segment: Segment, from: i32, to: i32, isMax: bool): f64 {
  const hasSummary = segment.values == 0 && ((segment.flags & PACKED_CONSTANT) != 0 || to - from == segment.count);
  if (hasSummary) return isMax ? segment.max : segment.min;
  return extremeOf(valuesOf(segment), from, to, isMax);
}

export function finishExtremes(list: usize, isMax: bool): u32 {
  const count = <u32>(bufferLength(list) >> 4);
  setColumnCount(0);
  reserveColumns(count);
  setColumnCount(count);
  const times = columnTimes();
  const values = columnValues();
  for (let at = bufferAddress(list), i: usize = 0; i < <usize>count << 3; i += 8, at += 16) {
    store<f64>(times + i, load<f64>(at));
    store<f64>(values + i, load<f64>(at, 8));
  }
  return extremes(isMax);
}
