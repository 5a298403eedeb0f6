/**
 * `anchored` and `smoothed` selectors, for floats and histograms in one pass. They take the values at the two edges of a window
 * instead of extrapolating:
 *
 *              start               end
 *     ──●────────┼──●─────●─────●───┼───●──
 *       first                   last                anchored: the last sample at or before each edge
 *       first                           last        smoothed: interpolated between the samples around each edge
 *
 * Samples count as far as the lookback before the start and, if smoothed, after the end. There must be no staleness markers.
 */
import { columnCount, columnTimes, columnValues, outputPresence, outputValues, scratchArea } from "../chunk/columns";
import { HINT_GAUGE, isCustom, isGauge, recordIn, setRegister } from "./float-histogram";
import { addTo, compact, divide, isReset, multiply, takeMathNotes } from "./float-histogram-math";
import { beginRow, putRecord } from "./float-histogram-rows";
import { countTransitions, sampleAt, sampleCount, sampleTime, transitionsBetween } from "./float-histogram-samples";
import { isTransition } from "./window";
import { putStep, timeAt } from "./window-state";
import { HINT } from "../../layout/float-histogram";
import {
  FN_CHANGES,
  FN_DELTA,
  FN_INSTANT,
  FN_RATE,
  FN_RESETS,
  NOTE_MIXED_SCHEMAS,
  NOTE_MIXED_TYPES,
  NOTE_NOT_COUNTER,
  NOTE_NOT_GAUGE,
} from "../../layout/query";

const LEFT_EDGE = memory.data(8, 8);
const RESULT = memory.data(8, 8);

/** The current window. */
let step: u32 = 0;
let start: f64 = 0;
let end: f64 = 0;
let isSmoothed = false;
/** Otherwise the histogram samples are those of an earlier series. */
let hasHistograms = false;
let notes: u32 = 0;

/** The floats that differ from (changes), or are less than, the one before: u32 indexes, ascending. */
let transitions: usize = 0;
let transitionCount: u32 = 0;

/** Writes values, presence and the row of histograms. FN_INSTANT: a smoothed instant selector, whose `range` is 0. Gives NOTE bits. */
export function runEdgeWindow(
  fn: u32,
  smoothed: bool,
  withHistograms: bool,
  steps: u32,
  firstEnd: f64,
  endStep: f64,
  range: f64,
  lookback: f64,
): u32 {
  isSmoothed = smoothed;
  hasHistograms = withHistograms;
  notes = 0;
  beginRow(steps);
  if (fn != FN_INSTANT && fn != FN_DELTA) {
    listTransitions(fn != FN_CHANGES);
    if (hasHistograms) countTransitions(fn != FN_CHANGES);
  }
  memory.fill(outputPresence(), 0, steps);
  for (step = 0; step < steps; step++) {
    end = firstEnd + endStep * <f64>step;
    start = end - range;
    const until = smoothed ? end + lookback : end;
    const floatLow = countUpTo(false, start - lookback);
    const floatHigh = countUpTo(false, until);
    const low = countUpTo(true, start - lookback);
    const high = countUpTo(true, until);
    if (fn == FN_CHANGES || fn == FN_RESETS) countFromAnchor(fn == FN_RESETS, floatLow, floatHigh, low, high);
    else if (low < high && floatLow < floatHigh) notes |= NOTE_MIXED_TYPES;
    else if (low < high) evaluate(fn, true, low, high);
    else if (floatLow < floatHigh) evaluate(fn, false, floatLow, floatHigh);
  }
  return notes | takeMathNotes();
}

function timeOf(isHistogram: bool, i: u32): f64 {
  return isHistogram ? sampleTime(i) : timeAt(columnTimes(), i);
}

function valueOf(i: u32): f64 {
  return timeAt(columnValues(), i);
}

/** How many samples of a type lie at or before `time`. */
function countUpTo(isHistogram: bool, time: f64): u32 {
  let low: u32 = 0;
  let high = isHistogram ? (hasHistograms ? sampleCount() : 0) : columnCount();
  while (low < high) {
    const middle = (low + high) >> 1;
    if (timeOf(isHistogram, middle) <= time) low = middle + 1;
    else high = middle;
  }
  return low;
}

function listTransitions(resetsOnly: bool): void {
  const count = columnCount();
  transitions = scratchArea(<usize>count << 2);
  transitionCount = 0;
  for (let i: u32 = 1; i < count; i++) {
    if (isTransition(columnValues(), i, resetsOnly) != 0) store<u32>(transitions + (<usize>(transitionCount++) << 2), i);
  }
}

function transitionAt(k: u32): u32 {
  return load<u32>(transitions + (<usize>k << 2));
}

/** How many of the listed floats have an index of at most `i`. */
function transitionsUpTo(i: u32): u32 {
  let low: u32 = 0;
  let high = transitionCount;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (transitionAt(middle) <= i) low = middle + 1;
    else high = middle;
  }
  return low;
}

function putFloat(value: f64): void {
  putStep(outputValues(), outputPresence(), step, value);
}

function putHistogram(h: usize): void {
  putFloat(0);
  putRecord(step, h);
}

/** changes and resets, from the last sample of either type at or before the start. A change of type counts as both. */
function countFromAnchor(resetsOnly: bool, floatLow: u32, floatHigh: u32, low: u32, high: u32): void {
  let f = countUpTo(false, start);
  let i = countUpTo(true, start);
  if (f == floatHigh && i == high) return;
  if (f > floatLow && (i == low || timeOf(false, f - 1) >= sampleTime(i - 1))) f--;
  else if (i > low) i--;
  if (i == high) return putFloat(<f64>(transitionsUpTo(floatHigh - 1) - transitionsUpTo(f)));
  if (f == floatHigh) return putFloat(<f64>transitionsBetween(i, high - 1));
  let total: u32 = 0;
  for (let isFirst = true, wasFloat = false; i < high || f < floatHigh; isFirst = false) {
    const isFloat = i == high || (f < floatHigh && timeOf(false, f) < sampleTime(i));
    if (!isFirst) {
      if (isFloat != wasFloat) total++;
      else total += isFloat ? isTransition(columnValues(), f, resetsOnly) : transitionsBetween(i - 1, i);
    }
    wasFloat = isFloat;
    if (isFloat) f++;
    else i++;
  }
  putFloat(<f64>total);
}

/** The window and its lookback have the samples [low, high), all of one type. */
function evaluate(fn: u32, isHistogram: bool, low: u32, high: u32): void {
  const inside = countUpTo(isHistogram, start);
  if (fn == FN_INSTANT) {
    if (inside > low) smoothedPoint(isHistogram, inside - 1, inside < high);
    return;
  }
  if (inside == high) return;
  const first = inside > low ? inside - 1 : low;
  // Times are whole milliseconds.
  const last = isSmoothed ? min(high - 1, countUpTo(isHistogram, end - 1)) : high - 1;
  if (timeOf(isHistogram, first) > end || timeOf(isHistogram, last) <= start) return;
  if (isHistogram) histogramDifference(fn, first, last);
  else floatDifference(fn, first, inside, last);
}

/** `before` is the last sample at or before the time. Without a next one its value lasts. */
function smoothedPoint(isHistogram: bool, before: u32, hasNext: bool): void {
  const isBetween = hasNext && timeOf(isHistogram, before) < end;
  if (!isHistogram) return putFloat(isBetween ? floatAt(before, end, false) : valueOf(before));
  const h = sampleAt(before);
  if (!isBetween) return putHistogram(h);
  const next = sampleAt(before + 1);
  if (isCustom(h) != isCustom(next)) notes |= NOTE_MIXED_SCHEMAS;
  else if (histogramAt(RESULT, before, end, !(isGauge(h) && isGauge(next)))) putHistogram(recordIn(RESULT));
}

/** On the line from float `i` to the next. A counter that was reset between them has grown from 0. */
function floatAt(i: u32, time: f64, isCounter: bool): f64 {
  const to = valueOf(i + 1);
  const from = isCounter && to < valueOf(i) ? 0 : valueOf(i);
  const fromTime = timeOf(false, i);
  return from + ((to - from) * (time - fromTime)) / (timeOf(false, i + 1) - fromTime);
}

/** `inside`: the first sample after the start. */
function floatDifference(fn: u32, first: u32, inside: u32, last: u32): void {
  const isCounter = fn != FN_DELTA;
  const left = isSmoothed && timeOf(false, first) < start ? floatAt(first, start, isCounter) : valueOf(first);
  const right = timeOf(false, last) > end ? floatAt(last - 1, end, isCounter) : valueOf(last);
  let result = right - left;
  if (isCounter) {
    const insideEnd = timeOf(false, last) >= end ? last : last + 1;
    let correction: f64 = 0;
    let previous = left;
    if (inside < insideEnd) {
      if (valueOf(inside) < left) correction += left;
      for (let k = transitionsUpTo(inside); k < transitionCount && transitionAt(k) < insideEnd; k++) {
        correction += valueOf(transitionAt(k) - 1);
      }
      previous = valueOf(insideEnd - 1);
    }
    if (right < previous) correction += previous;
    result += correction;
  }
  putFloat(fn == FN_RATE ? result / ((end - start) / 1000) : result);
}

/** False if the two are incompatible. */
function add(register: usize, h: usize, sign: f64): bool {
  const conflict = addTo(register, h, sign);
  notes |= conflict;
  return conflict == 0;
}

/** As `floatAt`, into a register. */
function histogramAt(register: usize, i: u32, time: f64, isCounter: bool): bool {
  const share = (time - sampleTime(i)) / (sampleTime(i + 1) - sampleTime(i));
  const wasReset = isCounter && isReset(sampleAt(i), sampleAt(i + 1));
  setRegister(register, sampleAt(i + 1));
  if (!wasReset && !add(register, sampleAt(i), -1)) return false;
  multiply(recordIn(register), share);
  return wasReset || add(register, sampleAt(i), 1);
}

function histogramDifference(fn: u32, first: u32, last: u32): void {
  const isCounter = fn != FN_DELTA;
  for (let i = first; i <= last; i++) {
    if (isCustom(sampleAt(i)) != isCustom(sampleAt(first))) {
      notes |= NOTE_MIXED_SCHEMAS;
      return;
    }
    if (isCounter && isGauge(sampleAt(i))) notes |= NOTE_NOT_COUNTER;
  }
  const isLeftBetween = isSmoothed && sampleTime(first) < start;
  if (!isLeftBetween) setRegister(LEFT_EDGE, sampleAt(first));
  else if (!histogramAt(LEFT_EDGE, first, start, isCounter)) return;
  if (sampleTime(last) <= end) setRegister(RESULT, sampleAt(last));
  else if (!histogramAt(RESULT, last - 1, end, isCounter)) return;
  if (!isCounter && !(isGauge(recordIn(LEFT_EDGE)) && isGauge(recordIn(RESULT)))) notes |= NOTE_NOT_GAUGE;
  if (!add(RESULT, recordIn(LEFT_EDGE), -1)) return;
  // An interpolated left edge already lies after a reset between its two samples.
  for (let i = isLeftBetween ? first + 1 : first; isCounter && i < last; i++) {
    if (transitionsBetween(i, i + 1) != 0 && !add(RESULT, sampleAt(i), 1)) return;
  }
  const h = recordIn(RESULT);
  if (fn == FN_RATE) divide(h, (end - start) / 1000);
  store<u32>(h, HINT_GAUGE, HINT);
  compact(h);
  putHistogram(h);
}
