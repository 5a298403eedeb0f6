/** The value of each step, from the samples that were found at its edges. `low` and `high` are lists of Found from `fromStep` on. */
import { bufferAddress, bufferLength } from "../base/buffer";
import { isStale, outputPresence, outputValues } from "../chunk/columns";
import { instantRate, ofValues } from "../query/window";
import { extrapolate } from "../query/window-rate";
import { endStep, firstEnd, putStep, range } from "../query/window-state";
import { FOUND_BYTES, foundAt } from "./segment";
import * as Q from "../../layout/query";

/** An entry of the list of resets: the i32 index of a sample below its predecessor, and that one's value. The list ends with i32.MAX_VALUE. */
export const RESET_BYTES: usize = 12;
export const RESET_VALUE: usize = 4;

let fromStep: u32 = 0;
let toStep: u32 = 0;

/** Only the steps [from, to) can have a value. Series that come and go live for few of a query's steps. */
export function limitSteps(from: u32, to: u32): void {
  fromStep = from;
  toStep = to;
}

export function finishRates(low: usize, high: usize, resets: usize, isCounter: bool, isRate: bool): u32 {
  const out = outputValues();
  const presence = outputPresence();
  const stepCount = toStep;
  const stepMs = endStep;
  const rangeMs = range;
  const perSeconds = isRate ? rangeMs / 1000 : 1;
  let end = firstEnd + stepMs * <f64>fromStep;
  let present: u32 = 0;
  for (let s = fromStep; s < stepCount; s++, end += stepMs, low += FOUND_BYTES, high += FOUND_BYTES) {
    const first = foundAt(low);
    const last = foundAt(high);
    const intervals = last.index - first.index;
    if (intervals < 1) continue;
    let result = last.value - first.value;
    for (let at = resets; load<i32>(at) <= last.index; at += RESET_BYTES) {
      if (load<i32>(at) <= first.index) resets += RESET_BYTES;
      else result += load<f64>(at, RESET_VALUE);
    }
    const toStart = first.time - (end - rangeMs);
    const sampled = last.time - first.time;
    const value = extrapolate(result, first.value, toStart, end - last.time, sampled, <f64>intervals, isCounter, perSeconds);
    present += putStep(out, presence, s, value);
  }
  return present;
}

export function finishResets(low: usize, high: usize, resets: usize): u32 {
  let until = resets;
  let present: u32 = 0;
  for (let s = fromStep; s < toStep; s++, low += FOUND_BYTES, high += FOUND_BYTES) {
    if (foundAt(high).index < foundAt(low).index) continue;
    while (load<i32>(resets) <= foundAt(low).index) resets += RESET_BYTES;
    while (load<i32>(until) <= foundAt(high).index) until += RESET_BYTES;
    present += putStep(outputValues(), outputPresence(), s, <f64>((until - resets) / RESET_BYTES));
  }
  return present;
}

/** irate and idelta. `low` has the samples before the last ones. */
export function finishInstantRates(low: usize, high: usize, isRate: bool): u32 {
  let begin = firstEnd + endStep * <f64>fromStep - range;
  let present: u32 = 0;
  for (let s = fromStep; s < toStep; s++, begin += endStep, low += FOUND_BYTES, high += FOUND_BYTES) {
    const before = foundAt(low);
    if (before.index < 0 || before.time <= begin) continue;
    const value = instantRate(before.value, foundAt(high).value, foundAt(high).time - before.time, isRate);
    present += putStep(outputValues(), outputPresence(), s, value);
  }
  return present;
}

/** Functions of a window's last sample. The buffer `markers` has the times of the stale markers that are in no column. */
export function finishLatest(fn: u32, high: usize, markers: usize): u32 {
  const out = outputValues();
  const presence = outputPresence();
  const stepCount = toStep;
  const stepMs = endStep;
  const rangeMs = range;
  const wantsTime = fn == Q.FN_INSTANT_TIME || fn == Q.FN_TIME_OF_LAST;
  const hasValues = fn != Q.FN_PRESENT && fn != Q.FN_TIME_OF_LAST;
  let marker = bufferAddress(markers);
  const markersEnd = marker + bufferLength(markers);
  let staleSince: f64 = -Infinity;
  let end = firstEnd + stepMs * <f64>fromStep;
  let present: u32 = 0;
  for (let s = fromStep; s < stepCount; s++, end += stepMs, high += FOUND_BYTES) {
    const last = foundAt(high);
    for (; marker < markersEnd && load<f64>(marker) <= end; marker += 8) staleSince = load<f64>(marker);
    if (last.index < 0 || last.time <= end - rangeMs || last.time < staleSince) continue;
    if (hasValues && isStale(reinterpret<u64>(last.value))) continue;
    present += putStep(out, presence, s, wantsTime ? last.time / 1000 : hasValues ? last.value : 1);
  }
  return present;
}

/** The other functions. `values`: all of the series, for those that need them. */
export function finishWindows(fn: u32, low: usize, high: usize, values: usize): u32 {
  const out = outputValues();
  const presence = outputPresence();
  let present: u32 = 0;
  for (let s = fromStep; s < toStep; s++, low += FOUND_BYTES, high += FOUND_BYTES) {
    const first = foundAt(low);
    const until = foundAt(high).index + 1;
    if (until <= first.index) continue;
    let value = first.value;
    if (fn == Q.FN_TIME_OF_FIRST) value = first.time / 1000;
    else if (fn != Q.FN_FIRST) value = ofValues(fn, values, first.index, until);
    present += putStep(out, presence, s, value);
  }
  return present;
}
