/** Finds the samples at the edges of windows in a segment: by arithmetic if its times are regular, otherwise in its time column. */
import { PACKED_REGULAR } from "../chunk/packed-header";
import { endStep, steps, timeAt } from "../query/window-state";
import { FOUND_BYTES, foundAt, Segment, timesOf } from "./segment";

/** One edge of all windows: at step s it is the time `origin + s * endStep`. */
@unmanaged
export class Edge {
  /** Infinity if the function does not need this edge. */
  origin: f64;
  /** Which sample is wanted: 0 for the first after the edge, -1 for the last up to it, -2 for the one before that. */
  offset: i32;
  /** A Found for each step. */
  list: usize;
  /** Within the list: [next, inside) lie before the current segment's first sample, [inside, end) before its last. */
  next: usize;
  inside: usize;
  end: usize;
}

/** The end of the steps at which the edge lies before `time`. */
export function stepsBefore(edge: Edge, time: f64): usize {
  if (time <= edge.origin) return edge.list;
  return edge.list + <usize>min<f64>(<f64>steps, ceil((time - edge.origin) / endStep)) * FOUND_BYTES;
}

/** Sets the segment's range to its samples in [minTime, maxTime], which lie within its own times. False if they are malformed. */
export function clip(segment: Segment, minTime: f64, maxTime: f64): bool {
  if (!(segment.flags & PACKED_REGULAR) && timesOf(segment) == 0) return false;
  const from = minTime == segment.firstTime ? 0 : samplesUpTo(segment, ceil(minTime) - 1);
  const to = maxTime == segment.lastTime ? segment.count : samplesUpTo(segment, maxTime);
  segment.from = from;
  segment.to = to;
  if (from >= to) return true;
  segment.fromTime = timeOf(segment, from);
  segment.toTime = timeOf(segment, to - 1);
  segment.secondLastTime = timeOf(segment, max(from, to - 2));
  return true;
}

// @ts-ignore: decorator
@inline
function timeOf(segment: Segment, index: i32): f64 {
  return segment.times == 0 ? segment.firstTime + segment.interval * <f64>index : timeAt(segment.times, index);
}

function samplesUpTo(segment: Segment, time: f64): i32 {
  if (segment.times == 0) return <i32>((time - segment.firstTime) / segment.interval) + 1;
  let low = 0;
  let high = segment.count;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (timeAt(segment.times, middle) <= time) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Sets which steps of the edge belong to the clipped segment. */
export function enter(edge: Edge, segment: Segment): void {
  edge.inside = stepsBefore(edge, segment.fromTime);
  edge.end = stepsBefore(edge, segment.toTime);
}

/** Writes the index and time of the steps inside the segment. The time of a sample before the segment is left to the caller. */
export function locate(edge: Edge, segment: Segment): void {
  if (edge.inside == edge.end) return;
  const time = edge.origin + endStep * <f64>((edge.inside - edge.list) / FOUND_BYTES);
  if (segment.times == 0) locateRegular(edge, segment, time);
  else locateInColumn(edge, segment, time);
}

// @ts-ignore: decorator
@inline
function locateRegular(edge: Edge, segment: Segment, time: f64): void {
  const interval = segment.interval;
  const whole = floor((time - segment.firstTime) / interval);
  const stride = floor(endStep / interval);
  const strideMs = stride * interval;
  const strideRest = endStep - strideMs;
  // Only a step that is shorter than the segment is taken.
  const strideSamples = <i32>min<f64>(stride, <f64>segment.count);
  let rest = time - segment.firstTime - whole * interval;
  let index = segment.base + <i32>whole + 1 + edge.offset;
  let sampleTime = segment.firstTime + (whole + <f64>(1 + edge.offset)) * interval;
  for (let at = edge.inside, end = edge.end; at < end; at += FOUND_BYTES) {
    foundAt(at).index = index;
    foundAt(at).time = sampleTime;
    index += strideSamples;
    sampleTime += strideMs;
    if (strideRest == 0) continue;
    rest += strideRest;
    if (rest < interval) continue;
    rest -= interval;
    index++;
    sampleTime += interval;
  }
}

// @ts-ignore: decorator
@inline
function locateInColumn(edge: Edge, segment: Segment, time: f64): void {
  const times = segment.times;
  const base = segment.base;
  const offset = edge.offset;
  const step = endStep;
  const last = segment.count - 1;
  const stride = <i32>min<f64>(<f64>last, nearest((step * <f64>last) / (segment.lastTime - segment.firstTime)));
  // The first sample after `time`. Each is guessed from the one before; the column's ends stop the search.
  let after = samplesUpTo(segment, time);
  for (let at = edge.inside, end = edge.end; at < end; at += FOUND_BYTES, time += step) {
    while (timeAt(times, after) <= time) after++;
    while (timeAt(times, after - 1) > time) after--;
    foundAt(at).index = base + after + offset;
    foundAt(at).time = timeAt(times, max(0, after + offset));
    after = min(last, after + stride);
  }
}
