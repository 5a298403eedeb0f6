/**
 * Runs a window function over a series with packed chunks without decoding it into the columns (docs/internals/read-path.md#lookups).
 * The chunks are visited once, as segments that do not overlap. Each gives the samples at the edges of windows that fall into it.
 */
import { bufferAddress, newBuffer, putBytes, putF64, putU32, reserve, setBufferLength } from "../base/buffer";
import { columnTimes, columnValues, outputPresence, scratchArea, tableBase } from "../chunk/columns";
import { PACKED_DECREASES, PACKED_REGULAR, readPacked, staleTime } from "../chunk/packed-header";
import { decodeEntries, tableEnd } from "../query/series-decode";
import { isSliding } from "../query/window";
import { findResets } from "../query/window-rate";
import { endStep, firstEnd, range, setWindows, steps, timeAt } from "../query/window-state";
import { recall, remember, useMemoFor } from "./edge-memo";
import { clip, Edge, enter, locate, stepsBefore } from "./edges";
import { finishExtremes, listExtremes } from "./extremes";
import { finishInstantRates, finishLatest, finishRates, finishResets, finishWindows, limitSteps } from "./results";
import { beginSegments, FOUND_BYTES, fetchValues, foundAt, isDamaged, nextSegment, Segment, valueOf, valuesOf } from "./segment";
import * as C from "../../layout/chunks";
import * as Q from "../../layout/query";

// What a function needs besides the last sample of each window.
const FIRST: u32 = 1;
const SECOND_LAST: u32 = 2;
const EDGE_VALUES: u32 = 4;
const RESETS: u32 = 8;
const MARKERS: u32 = 16;
const EXTREMES: u32 = 32;
const ALL_VALUES: u32 = 64;
const COLUMNS: u32 = 128;

function needsOf(fn: u32): u32 {
  switch (fn) {
    case Q.FN_RATE:
    case Q.FN_INCREASE:
      return FIRST | EDGE_VALUES | RESETS;
    case Q.FN_DELTA:
    case Q.FN_FIRST:
      return FIRST | EDGE_VALUES;
    case Q.FN_RESETS:
      return FIRST | RESETS;
    case Q.FN_IRATE:
    case Q.FN_IDELTA:
      return SECOND_LAST | EDGE_VALUES;
    case Q.FN_COUNT:
    case Q.FN_TIME_OF_FIRST:
      return FIRST;
    case Q.FN_INSTANT:
    case Q.FN_INSTANT_TIME:
      return EDGE_VALUES | MARKERS;
    case Q.FN_LAST:
      return EDGE_VALUES;
    case Q.FN_PRESENT:
    case Q.FN_TIME_OF_LAST:
      return 0;
    case Q.FN_MIN:
    case Q.FN_MAX:
      return EXTREMES;
    case Q.FN_SUM:
    case Q.FN_AVG:
    case Q.FN_STDDEV:
    case Q.FN_STDVAR:
      return isSliding() ? COLUMNS : FIRST | ALL_VALUES;
    default:
      return COLUMNS;
  }
}

/** Differences of whole times below this are exact, and their quotients round to the right side of a whole number. */
const TIME_MAX: f64 = 1125899906842624;
/** Beyond this a series does not fit the columns either. */
const SAMPLES_MAX: i32 = 1 << 28;

const LOW: usize = memory.data(offsetof<Edge>(), 8);
const HIGH: usize = memory.data(offsetof<Edge>(), 8);

let fn: u32 = 0;
let needs: u32 = 0;
let edgeLists: usize = 0;
/** What `needs` asks for: resets, stale markers, extremes or all values. */
let collected: usize = 0;
/** The samples before the current segment, and the last two of them. */
let total: i32 = 0;
let lastTime: f64 = 0;
let lastValue: f64 = 0;
let secondLastTime: f64 = 0;
let secondLastValue: f64 = 0;
/** The size of the part of each edge's list that lies before the series. */
let skippedBytes: usize = 0;
let markerCount: i32 = 0;
let present: u32 = 0;

/**
 * Does the work of `decodeSeries` and `runWindow`, except that the columns are left undefined. Returns the number of samples, or -1 if
 * those two have to do it: they also report what is wrong with a damaged chunk. The chunks hold floats only.
 */
export function lookUp(
  input: usize,
  inputLength: u32,
  chunkCount: u32,
  keepStale: bool,
  windowFunction: u32,
  stepCount: u32,
  firstEndMs: f64,
  endStepMs: f64,
  rangeMs: f64,
): i32 {
  setWindows(stepCount, firstEndMs, endStepMs, rangeMs, 0, 0);
  fn = windowFunction;
  needs = needsOf(fn);
  const areExact = isExact(firstEnd) && isExact(range) && isExact(endStep) && isExact(endStep * <f64>steps);
  if (needs == COLUMNS || keepStale != ((needs & MARKERS) != 0) || !areExact || endStep < 0 || range < 0) return -1;
  beginSeries();
  const end = tableEnd(chunkCount);
  let until: f64 = -Infinity;
  for (let entry = tableBase(); entry < end; ) {
    const from = entry;
    const before = until;
    // Other encodings and chunks that overlap are decoded together, up to a packed chunk that stands alone.
    do {
      if (!(load<f64>(entry, C.TABLE_MIN_TIME) > before)) return -1;
      until = max(until, load<f64>(entry, C.TABLE_MAX_TIME));
      entry += C.TABLE_ENTRY_BYTES;
    } while (entry < end && (load<f64>(entry, C.TABLE_MIN_TIME) <= until || !(isPacked(from) || isPacked(entry))));
    const isAlone = entry == from + C.TABLE_ENTRY_BYTES && isPacked(from);
    const isRead = isAlone ? visitPacked(input, inputLength, from) : visitDecoded(input, inputLength, from, entry);
    if (!isRead || isDamaged || total > SAMPLES_MAX) return -1;
  }
  present = finish();
  return total + markerCount;
}

/** The number of steps to which the last `lookUp` gave a value. */
export function lookedUpSteps(): u32 {
  return present;
}

// @ts-ignore: decorator
@inline
function isExact(time: f64): bool {
  return abs(time) < TIME_MAX && floor(time) == time;
}

// @ts-ignore: decorator
@inline
function isPacked(entry: usize): bool {
  return load<u32>(entry, C.TABLE_ENCODING) == C.ENCODING_PACKED;
}

function beginSeries(): void {
  if (edgeLists == 0) {
    edgeLists = newBuffer();
    collected = newBuffer();
  }
  setBufferLength(collected, 0);
  total = 0;
  markerCount = 0;
  const low = changetype<Edge>(LOW);
  const high = changetype<Edge>(HIGH);
  const listBytes = <usize>steps * FOUND_BYTES;
  low.origin = needs & (FIRST | EXTREMES) ? firstEnd - range : needs & SECOND_LAST ? firstEnd : Infinity;
  low.offset = needs & EXTREMES ? -1 : needs & SECOND_LAST ? -2 : 0;
  low.next = low.list = reserve(edgeLists, 2 * listBytes);
  high.origin = firstEnd;
  high.offset = -1;
  high.next = high.list = low.list + listBytes;
  beginSegments();
  useMemoFor(low, high);
}

function visitPacked(input: usize, inputLength: u32, entry: usize): bool {
  const offset = load<u32>(entry);
  const length = load<u32>(entry, C.TABLE_LENGTH);
  const segment = nextSegment();
  if (offset > inputLength || length > inputLength - offset || !readPacked(segment, input + offset, length)) return false;
  const minTime = load<f64>(entry, C.TABLE_MIN_TIME);
  const maxTime = load<f64>(entry, C.TABLE_MAX_TIME);
  for (let i = 0; needs & MARKERS && i < segment.staleCount; i++) {
    const time = staleTime(segment, i);
    if (time < minTime || time > maxTime) continue;
    putF64(collected, time);
    markerCount++;
  }
  return segment.count == 0 || visit(segment, max(minTime, segment.firstTime), min(maxTime, segment.lastTime));
}

function visitDecoded(input: usize, inputLength: u32, from: usize, end: usize): bool {
  const count = decodeEntries(input, inputLength, from, end, needs & MARKERS);
  if (count <= 0) return count == 0;
  const segment = nextSegment();
  segment.count = count;
  segment.flags = PACKED_DECREASES;
  segment.times = columnTimes();
  segment.values = columnValues();
  segment.firstTime = timeAt(segment.times, 0);
  segment.lastTime = timeAt(segment.times, count - 1);
  return visit(segment, segment.firstTime, segment.lastTime);
}

function visit(segment: Segment, minTime: f64, maxTime: f64): bool {
  if (minTime > maxTime) return true;
  if (!isExact(segment.firstTime) || !isExact(segment.lastTime)) return false;
  const low = changetype<Edge>(LOW);
  const high = changetype<Edge>(HIGH);
  const hasTimePages = segment.times == 0 && !(segment.flags & PACKED_REGULAR);
  segment.base = total;
  if (!hasTimePages || !recall(segment, minTime, maxTime, low, high)) {
    if (!clip(segment, minTime, maxTime)) return false;
    if (segment.from >= segment.to) return true;
    segment.base -= segment.from;
    enter(low, segment);
    enter(high, segment);
    locate(low, segment);
    locate(high, segment);
    if (hasTimePages) remember(segment, minTime, maxTime, low, high);
  }
  const kept = segment.to - segment.from;
  if (needs & EXTREMES) listExtremes(segment, low, high, fn == Q.FN_MAX, collected);
  else collect(segment, low, high);
  total += kept;
  low.next = low.end;
  high.next = high.end;
  return true;
}

function collect(segment: Segment, low: Edge, high: Edge): void {
  const from = segment.from;
  const to = segment.to;
  if (total == 0) {
    skippedBytes = high.inside - high.list;
    low.next = min(low.inside, low.list + skippedBytes);
    high.next = high.inside;
  }
  const lows = fillFromEarlier(low, segment.fromTime);
  const highs = fillFromEarlier(high, segment.fromTime);
  if (needs & RESETS) listResets(segment);
  if (needs & ALL_VALUES) putBytes(collected, valuesOf(segment) + (<usize>from << 3), <usize>(to - from) << 3);
  if (needs & EDGE_VALUES) fetchValues(segment, lows, low.end, highs, high.end);
  if (needs & SECOND_LAST) {
    secondLastTime = to - from > 1 ? segment.secondLastTime : lastTime;
    secondLastValue = to - from > 1 ? valueOf(segment, to - 2) : lastValue;
  }
  lastTime = segment.toTime;
  if (needs & (EDGE_VALUES | RESETS)) lastValue = valueOf(segment, to - 1);
}

/** Completes the steps whose samples lie before the segment, which begins at `fromTime`. Returns the first of the others. */
function fillFromEarlier(edge: Edge, fromTime: f64): usize {
  const index = total + edge.offset;
  let at = edge.next;
  for (const inside = edge.inside; at < inside; at += FOUND_BYTES) {
    foundAt(at).index = index;
    foundAt(at).time = fromTime;
  }
  for (at = edge.next; at < edge.end && foundAt(at).index < total; at += FOUND_BYTES) {
    const isLast = foundAt(at).index == total - 1;
    foundAt(at).time = isLast ? lastTime : secondLastTime;
    foundAt(at).value = isLast ? lastValue : secondLastValue;
  }
  return at;
}

function listResets(segment: Segment): void {
  const values = segment.flags & PACKED_DECREASES ? valuesOf(segment) : 0;
  if (total > 0 && valueOf(segment, segment.from) < lastValue) {
    putU32(collected, total);
    putF64(collected, lastValue);
  }
  if (values == 0) return;
  const found = scratchArea(<usize>segment.to << 2);
  for (let i: u32 = 0, count = findResets(values, segment.from, segment.to, found); i < count; i++) {
    const index = load<i32>(found + (<usize>i << 2));
    putU32(collected, segment.base + index);
    putF64(collected, timeAt(values, index - 1));
  }
}

function finishEdge(edge: Edge, listBytes: usize): usize {
  if (edge.origin == Infinity) return 0;
  edge.end = edge.inside = edge.list + listBytes;
  fillFromEarlier(edge, Infinity);
  return edge.list + skippedBytes;
}

function finish(): u32 {
  memory.fill(outputPresence(), 0, steps);
  if (total == 0) return 0;
  if (needs & EXTREMES) return finishExtremes(collected, fn == Q.FN_MAX);
  const listBytes = stepsBefore(changetype<Edge>(HIGH), lastTime + range) - changetype<Edge>(HIGH).list;
  limitSteps(<u32>(skippedBytes / FOUND_BYTES), <u32>(listBytes / FOUND_BYTES));
  const low = finishEdge(changetype<Edge>(LOW), listBytes);
  const high = finishEdge(changetype<Edge>(HIGH), listBytes);
  if (needs & SECOND_LAST) return finishInstantRates(low, high, fn == Q.FN_IRATE);
  if (!(needs & FIRST)) return finishLatest(fn, high, collected);
  if (!(needs & RESETS) && fn != Q.FN_DELTA) return finishWindows(fn, low, high, bufferAddress(collected));
  putU32(collected, i32.MAX_VALUE);
  if (fn == Q.FN_RESETS) return finishResets(low, high, bufferAddress(collected));
  return finishRates(low, high, bufferAddress(collected), fn != Q.FN_DELTA, fn == Q.FN_RATE);
}
