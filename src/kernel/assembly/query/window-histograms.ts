/**
 * The second pass of a window function, for a series with histogram samples (float-histogram-samples.ts). The first pass (window.ts)
 * has written what the floats alone come to. This one corrects the steps whose windows hold histograms, and makes the row of
 * histogram results.
 */
import { columnCount, columnTimes, columnValues, outputPresence, outputValues } from "../chunk/columns";
import { isCustom, isGauge, makeGauge, recordIn, schemaOf, setRegister } from "./float-histogram";
import { addTo, compact, divide, isReset, multiply, reconcile, reduceSchema, takeMathNotes } from "./float-histogram-math";
import { beginRow, putOffset, putRecord, resultRow } from "./float-histogram-rows";
import {
  countTransitions,
  sampleAt,
  sampleCount,
  sampleOffset,
  sampleTime,
  transitionsBetween,
} from "./float-histogram-samples";
import { addToTotal, finishTotal, restartTotal } from "./float-histogram-total";
import { isTransition } from "./window";
import { extrapolationFactor } from "./window-rate";
import { endStep, firstEnd, putStep, range, setWindows, steps, timeAt } from "./window-state";
import {
  FN_AVG,
  FN_CHANGES,
  FN_COUNT,
  FN_DELTA,
  FN_FIRST,
  FN_IDELTA,
  FN_INCREASE,
  FN_INSTANT,
  FN_INSTANT_TIME,
  FN_IRATE,
  FN_LAST,
  FN_PRESENT,
  FN_RATE,
  FN_RESETS,
  FN_SUM,
  FN_TIME_OF_FIRST,
  FN_TIME_OF_LAST,
  NOTE_IGNORED,
  NOTE_MIXED_SCHEMAS,
  NOTE_MIXED_TYPES,
  NOTE_NOT_COUNTER,
  NOTE_NOT_GAUGE,
  NOTE_RESET_CONFLICT,
} from "../../layout/query";
import { COUNT, ORIGIN_NO_RESET, ORIGIN_RESET, ORIGINS } from "../../layout/float-histogram";

const WORK = memory.data(8, 8);
const TOTAL = memory.data(32, 8);

/** The current window: its step, its end, histograms [low, high) and floats [floatLow, floatHigh). */
let step: u32 = 0;
let end: f64 = 0;
let low: u32 = 0;
let high: u32 = 0;
let floatLow: u32 = 0;
let floatHigh: u32 = 0;
/** One more than the last gauge histogram before `high`. */
let gaugesEnd: u32 = 0;

let notes: u32 = 0;

/** The sample that was last put into the row as it is, and its offset there. */
let repeated: u32 = 0;
let repeatedOffset: u32 = 0;

/** Gives NOTE bits. */
export function runHistogramWindow(fn: u32, stepCount: u32, firstEndMs: f64, endStepMs: f64, rangeMs: f64): u32 {
  setWindows(stepCount, firstEndMs, endStepMs, rangeMs, 0, 0);
  beginRow(steps);
  const isTotal = fn == FN_SUM || fn == FN_AVG;
  if (isTotal || fn == FN_RATE || fn == FN_INCREASE || fn == FN_RESETS || fn == FN_CHANGES) countTransitions(fn != FN_CHANGES);
  low = high = floatLow = floatHigh = gaugesEnd = notes = repeatedOffset = 0;
  const count = sampleCount();
  for (step = 0; step < steps; step++) {
    end = firstEnd + endStep * <f64>step;
    while (high < count && sampleTime(high) <= end) {
      if (sampleOffset(high) != 0 && isGauge(sampleAt(high))) gaugesEnd = high + 1;
      high++;
    }
    while (low < high && sampleTime(low) <= end - range) low++;
    if (low == high) continue;
    while (floatHigh < columnCount() && floatTime(floatHigh) <= end) floatHigh++;
    while (floatLow < floatHigh && floatTime(floatLow) <= end - range) floatLow++;
    evaluate(fn);
  }
  return notes | takeMathNotes();
}

function floatTime(i: u32): f64 {
  return timeAt(columnTimes(), i);
}

function putFloat(value: f64): void {
  putStep(outputValues(), outputPresence(), step, value);
}

function putNothing(): void {
  store<u8>(outputPresence() + step, 0);
}

/** Puts the histogram in WORK, unless there was a conflict. */
function putWork(conflict: u32): void {
  notes |= conflict;
  if (conflict != 0) return putNothing();
  putFloat(0);
  putRecord(step, recordIn(WORK));
}

function putSample(i: u32): void {
  putFloat(0);
  const origins = originOf(i);
  if (repeatedOffset != 0 && repeated == i && load<u32>(resultRow() + repeatedOffset, ORIGINS) == origins) {
    return putOffset(step, repeatedOffset);
  }
  repeated = i;
  repeatedOffset = putRecord(step, sampleAt(i));
  if (repeatedOffset != 0) store<u32>(resultRow() + repeatedOffset, origins, ORIGINS);
}

/** Only samples of the window count, so that it does not depend on where a query or its split begins. */
function originOf(i: u32): u32 {
  if (i == low || sampleOffset(i - 1) == 0 || isGauge(sampleAt(i))) return 0;
  return isReset(sampleAt(i - 1), sampleAt(i)) ? ORIGIN_RESET : ORIGIN_NO_RESET;
}

function evaluate(fn: u32): void {
  const hasFloats = floatLow < floatHigh;
  const isFirst = !hasFloats || sampleTime(low) < floatTime(floatLow);
  const isLast = !hasFloats || sampleTime(high - 1) > floatTime(floatHigh - 1);
  switch (fn) {
    case FN_RATE:
    case FN_INCREASE:
    case FN_DELTA:
      if (hasFloats) putWork(NOTE_MIXED_TYPES);
      else if (high - low > 1) putWork(extrapolate(fn));
      break;
    case FN_IRATE:
    case FN_IDELTA:
      compareLastTwo(fn == FN_IRATE, isLast);
      break;
    case FN_SUM:
    case FN_AVG:
      putWork(hasFloats ? NOTE_MIXED_TYPES : addUp(fn == FN_AVG));
      break;
    case FN_COUNT:
      // Downsampled floats stand for more than one sample each.
      putFloat((hasFloats ? timeAt(outputValues(), step) : 0) + <f64>(high - low));
      break;
    case FN_PRESENT:
      putFloat(1);
      break;
    case FN_CHANGES:
    case FN_RESETS:
      putFloat(<f64>(hasFloats ? mixedTransitions(fn == FN_RESETS) : transitionsBetween(low, high - 1)));
      break;
    case FN_FIRST:
      if (isFirst) putSample(low);
      break;
    case FN_TIME_OF_FIRST:
      if (isFirst) putFloat(sampleTime(low) / 1000);
      break;
    case FN_LAST:
    case FN_INSTANT:
    case FN_TIME_OF_LAST:
    case FN_INSTANT_TIME:
      if (!isLast) break;
      if (sampleOffset(high - 1) == 0) putNothing();
      else if (fn == FN_LAST || fn == FN_INSTANT) putSample(high - 1);
      else putFloat(sampleTime(high - 1) / 1000);
      break;
    default:
      if (hasFloats) notes |= NOTE_IGNORED;
  }
}

/** rate, increase and delta, into WORK. Gives 0 or a conflict. */
function extrapolate(fn: u32): u32 {
  const last = high - 1;
  const conflict = fn == FN_DELTA ? gaugeDifference(last) : counterGrowth(last);
  if (conflict != 0) return conflict;
  const toStart = sampleTime(low) - (end - range);
  const sampled = sampleTime(last) - sampleTime(low);
  // A counter is not extrapolated to before its count was zero.
  const first = fn == FN_DELTA ? -1 : load<f64>(sampleAt(low), COUNT);
  const growth = load<f64>(recordIn(WORK), COUNT);
  let factor = extrapolationFactor(toStart, end - sampleTime(last), sampled, <f64>(last - low), first, growth);
  if (fn == FN_RATE) factor /= range / 1000;
  multiply(finishDifference(), factor);
  return 0;
}

function finishDifference(): usize {
  const h = recordIn(WORK);
  makeGauge(h);
  compact(h);
  return h;
}

function gaugeDifference(last: u32): u32 {
  const h = setRegister(WORK, sampleAt(last));
  // Before the zero buckets are aligned, which depends on the width of the others.
  if (!isCustom(sampleAt(low))) reduceSchema(h, schemaOf(sampleAt(low)));
  const conflict = addTo(WORK, sampleAt(low), -1);
  if (conflict == 0 && !(isGauge(sampleAt(low)) && isGauge(sampleAt(last)))) notes |= NOTE_NOT_GAUGE;
  return conflict;
}

function counterGrowth(last: u32): u32 {
  const h = setRegister(WORK, sampleAt(last));
  let conflict: u32 = 0;
  if (transitionsBetween(low, last) == 0) conflict = addTo(WORK, sampleAt(low), -1);
  else {
    // A sample before a reset cancels out if it is the first, so its layout must not matter.
    const first = low + transitionsBetween(low, low + 1);
    if (isCustom(sampleAt(first)) != isCustom(h)) {
      if (isGauge(sampleAt(low)) || isGauge(h)) notes |= NOTE_NOT_COUNTER;
      return NOTE_MIXED_SCHEMAS;
    }
    let schema = schemaOf(h);
    for (let i = first; i < last; i++) {
      if (isCustom(sampleAt(i)) != isCustom(h)) return NOTE_MIXED_SCHEMAS;
      schema = min(schema, schemaOf(sampleAt(i)));
    }
    reduceSchema(h, schema);
    if (first == low) conflict = addTo(WORK, sampleAt(low), -1);
    else reconcile(h, sampleAt(first));
    for (let i = first; i < last && conflict == 0; i++) {
      if (transitionsBetween(i, i + 1) != 0) conflict = addTo(WORK, sampleAt(i), 1);
    }
  }
  if (conflict == 0 && gaugesEnd > low) notes |= NOTE_NOT_COUNTER;
  return conflict;
}

/** irate and idelta. `isLast`: the last sample of the window is a histogram. */
function compareLastTwo(isRate: bool, isLast: bool): void {
  const floats = floatHigh - floatLow;
  if (floats + high - low < 2) return;
  if (!isLast) {
    if (floats < 2 || floatTime(floatHigh - 2) < sampleTime(high - 1)) putWork(NOTE_MIXED_TYPES);
    return;
  }
  if (high - low < 2 || (floats > 0 && floatTime(floatHigh - 1) > sampleTime(high - 2))) {
    return putWork(NOTE_MIXED_TYPES);
  }
  const before = sampleAt(high - 2);
  const last = sampleAt(high - 1);
  if (isRate && (isGauge(before) || isGauge(last))) notes |= NOTE_NOT_COUNTER;
  if (!isRate && !(isGauge(before) && isGauge(last))) notes |= NOTE_NOT_GAUGE;
  setRegister(WORK, last);
  const conflict = isRate && isReset(before, last) ? 0 : addTo(WORK, before, -1);
  const h = finishDifference();
  if (isRate) divide(h, (sampleTime(high - 1) - sampleTime(high - 2)) / 1000);
  putWork(conflict);
}

function addUp(isMean: bool): u32 {
  restartTotal(TOTAL);
  let origins: u32 = 0;
  for (let i = low; i < high; i++) {
    const conflict = addToTotal(TOTAL, sampleAt(i), isMean, 1, 0, 0);
    if (conflict != 0) return conflict;
    if (!isGauge(sampleAt(i))) origins |= i > low && transitionsBetween(i - 1, i) != 0 ? ORIGIN_RESET : ORIGIN_NO_RESET;
  }
  if (origins == (ORIGIN_RESET | ORIGIN_NO_RESET)) notes |= NOTE_RESET_CONFLICT;
  store<u32>(setRegister(WORK, finishTotal(TOTAL, isMean)), origins, ORIGINS);
  return 0;
}

/** A change of type counts as a change and as a reset. */
function mixedTransitions(resetsOnly: bool): u32 {
  let total: u32 = 0;
  let wasFloat = false;
  for (let i = low, f = floatLow; i < high || f < floatHigh; ) {
    const isFloat = i == high || (f < floatHigh && floatTime(f) < sampleTime(i));
    if (i != low || f != floatLow) {
      if (isFloat != wasFloat) total++;
      else total += isFloat ? isTransition(columnValues(), f, resetsOnly) : transitionsBetween(i - 1, i);
    }
    wasFloat = isFloat;
    if (isFloat) f++;
    else i++;
  }
  return total;
}
