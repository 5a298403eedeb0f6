/**
 * The series of a head that are parts of another. Revisions and starts are "uncounted". The values of a series have three forms: plain,
 * deltas and shared. Only the first form in the head is counted.
 */
import { bufferAddress, bufferLength, newBuffer, putBytes, putVarint, setBufferLength } from "../base/buffer";
import { hashHigh, hashLow, murmur3 } from "../base/hash";
import { isAfterOtlpLabel, isHiddenLabel, isOtlpLabel, isRevisionLabel, isStartsPart, putValuesLabel } from "../base/hidden-labels";
import * as R from "../base/reader";
import { nameRecord, PAIR_NAME, PAIR_VALUE, PAIR_VALUE_LENGTH, pairRecord } from "./label-index";
import * as S from "./series";
import { NAME_LENGTH } from "../../layout/head-reads";

/** What `kindOfLabels` returns. */
export const COUNTED: u32 = 0;
export const REVISION: u32 = 1;
export const STARTS: u32 = 2;

const PLAIN: u32 = 0;
const DELTAS: u32 = 1;
const FORMS: u32 = 3;

let uncounted: u32 = 0;
/** These series have deltas or shared values. While there are none, creating a series looks for no other form. */
let otlpValues: u32 = 0;
/** These are the uncounted series that are a second or third form. */
let laterForms: u32 = 0;
/** `text` holds canonical labels without hidden ones, and `__otlp__` belongs at its offset `otlpAt`. */
let text: usize = 0;
let otlpAt: usize = 0;
let formText: usize = 0;

export function seriesUncounted(): u32 {
  return uncounted;
}

/** This is called once the new series has its pairs. */
export function noteCreated(ref: u32, record: usize): void {
  if (hasHiddenLabel(record)) {
    markAsPart(record);
    if (hasUncountedLabel(record)) {
      uncounted++;
      return;
    }
    otlpValues++;
  }
  if (otlpValues == 0 || !hasOtherForm(ref, u32.MAX_VALUE, i64.MIN_VALUE)) return;
  markAsPart(record);
  const plain = findForm(PLAIN);
  if (plain >= 0) markAsPart(S.recordOf(plain));
  uncounted++;
  laterForms++;
}

export function noteDropped(ref: u32, record: usize): void {
  if (!isPart(record)) return;
  if (hasUncountedLabel(record)) {
    uncounted--;
    return;
  }
  if (hasHiddenLabel(record)) otlpValues--;
  if (laterForms == 0 || !hasOtherForm(ref, u32.MAX_VALUE, i64.MIN_VALUE)) return;
  uncounted--;
  laterForms--;
}

// @ts-ignore: decorator
@inline
export function isPart(record: usize): bool {
  return (load<u8>(record, S.FLAGS) & S.FLAG_IS_PART) != 0;
}

/** An earlier form takes the place of this one only if its last sample is not older than `since`. */
// @ts-ignore: decorator
@inline
export function isUncounted(ref: u32, record: usize, since: i64 = i64.MIN_VALUE): bool {
  return isPart(record) && (hasUncountedLabel(record) || (laterForms != 0 && hasOtherForm(ref, ref, since)));
}

function markAsPart(record: usize): void {
  store<u8>(record, <u8>(load<u8>(record, S.FLAGS) | S.FLAG_IS_PART), S.FLAGS);
}

function hasHiddenLabel(record: usize): bool {
  for (let i: u32 = 0, n = <u32>load<u16>(record, S.PAIR_COUNT); i < n; i++) {
    const name = nameRecord(load<u32>(pairOf(record, i), PAIR_NAME));
    if (isHiddenLabel(load<u32>(name), load<u32>(name, NAME_LENGTH))) return true;
  }
  return false;
}

/** It looks only at refs below `refEnd`. */
function hasOtherForm(ref: u32, refEnd: u32, since: i64): bool {
  readVisibleLabels(S.recordOf(ref));
  for (let form: u32 = 0; form < FORMS; form++) {
    // As a u32, -1 is below no end.
    const other = <u32>findForm(form);
    if (other != ref && other < refEnd && load<i64>(S.recordOf(other), S.LAST_TIME) >= since) return true;
  }
  return false;
}

function hasUncountedLabel(record: usize): bool {
  for (let i: u32 = 0, n = <u32>load<u16>(record, S.PAIR_COUNT); i < n; i++) {
    const pair = pairOf(record, i);
    const name = nameRecord(load<u32>(pair, PAIR_NAME));
    const value = load<u32>(pair, PAIR_VALUE);
    if (kindOf(load<u32>(name), load<u32>(name, NAME_LENGTH), value, load<u32>(pair, PAIR_VALUE_LENGTH)) != COUNTED) return true;
  }
  return false;
}

// @ts-ignore: decorator
@inline
function pairOf(record: usize, index: u32): usize {
  return pairRecord(load<u32>(<usize>load<u32>(record, S.PAIRS) + (<usize>index << 2)));
}

function kindOf(name: usize, nameLength: u32, value: usize, valueLength: u32): u32 {
  if (isRevisionLabel(name, nameLength)) return REVISION;
  return isOtlpLabel(name, nameLength) && isStartsPart(value, valueLength) ? STARTS : COUNTED;
}

/** The labels are canonical bytes. */
export function kindOfLabels(at: usize, end: usize): u32 {
  const reader = R.open(at, end);
  while (!R.atEnd(reader)) {
    const nameLength = <u32>R.readSlice(reader);
    const name = R.sliceAddress;
    const valueLength = <u32>R.readSlice(reader);
    const kind = kindOf(name, nameLength, R.sliceAddress, valueLength);
    if (kind != COUNTED) return kind;
  }
  return COUNTED;
}

/** Tells whether the head has values, in any form, of the series that has these canonical labels. */
export function hasValuesOf(at: usize, end: usize): bool {
  beginText();
  const reader = R.open(at, end);
  while (!R.atEnd(reader)) {
    const nameLength = <u32>R.readSlice(reader);
    const name = R.sliceAddress;
    const valueLength = <u32>R.readSlice(reader);
    addVisibleLabel(name, nameLength, R.sliceAddress, valueLength);
  }
  for (let form: u32 = 0; form < (otlpValues == 0 ? 1 : FORMS); form++) if (findForm(form) >= 0) return true;
  return false;
}

/** Leaves in `hashLow` and `hashHigh` the id that the series would have without its hidden labels. */
export function hashVisibleLabels(record: usize): void {
  readVisibleLabels(record);
  hashOf(text);
}

/** Returns the ref of a form of the series in `text`, or -1. */
function findForm(form: u32): i32 {
  if (form != PLAIN) {
    if (formText == 0) formText = newBuffer();
    setBufferLength(formText, 0);
    putBytes(formText, bufferAddress(text), otlpAt);
    putValuesLabel(formText, form == DELTAS);
    putBytes(formText, bufferAddress(text) + otlpAt, bufferLength(text) - otlpAt);
  }
  hashOf(form == PLAIN ? text : formText);
  return S.findSeries(hashLow, hashHigh);
}

function readVisibleLabels(record: usize): void {
  beginText();
  for (let i: u32 = 0, n = <u32>load<u16>(record, S.PAIR_COUNT); i < n; i++) {
    const pair = pairOf(record, i);
    const name = nameRecord(load<u32>(pair, PAIR_NAME));
    addVisibleLabel(load<u32>(name), load<u32>(name, NAME_LENGTH), load<u32>(pair, PAIR_VALUE), load<u32>(pair, PAIR_VALUE_LENGTH));
  }
}

function beginText(): void {
  if (text == 0) text = newBuffer();
  setBufferLength(text, 0);
  otlpAt = 0;
}

function addVisibleLabel(name: usize, nameLength: u32, value: usize, valueLength: u32): void {
  if (isHiddenLabel(name, nameLength)) return;
  putVarint(text, nameLength);
  putBytes(text, name, nameLength);
  putVarint(text, valueLength);
  putBytes(text, value, valueLength);
  if (!isAfterOtlpLabel(name, nameLength)) otlpAt = bufferLength(text);
}

function hashOf(buffer: usize): void {
  murmur3(bufferAddress(buffer), <u32>bufferLength(buffer), 0);
}
