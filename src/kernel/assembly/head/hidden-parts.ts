/** The series of a head that have a hidden label. Revisions and starts are "uncounted": they belong to another series. */
import { bufferAddress, bufferLength, newBuffer, putBytes, putVarint, setBufferLength } from "../base/buffer";
import { hashHigh, hashLow, murmur3 } from "../base/hash";
import { isHiddenLabel, isOtlpLabel, isRevisionLabel, isStartsPart } from "../base/hidden-labels";
import * as R from "../base/reader";
import { nameRecord, PAIR_NAME, PAIR_VALUE, PAIR_VALUE_LENGTH, pairRecord } from "./label-index";
import * as S from "./series";
import { NAME_LENGTH } from "../../layout/head-reads";

/** What `kindOfLabels` returns. */
export const COUNTED: u32 = 0;
export const REVISION: u32 = 1;
export const STARTS: u32 = 2;

let uncounted: u32 = 0;
let text: usize = 0;

export function seriesUncounted(): u32 {
  return uncounted;
}

/** This is called once the new series has its pairs. */
export function noteCreated(record: usize): void {
  for (let i: u32 = 0, n = <u32>load<u16>(record, S.PAIR_COUNT); i < n; i++) {
    const name = nameRecord(load<u32>(pairOf(record, i), PAIR_NAME));
    if (!isHiddenLabel(load<u32>(name), load<u32>(name, NAME_LENGTH))) continue;
    store<u8>(record, <u8>(load<u8>(record, S.FLAGS) | S.FLAG_HAS_HIDDEN_LABEL), S.FLAGS);
  }
  if (isUncounted(record)) uncounted++;
}

export function noteDropped(record: usize): void {
  if (isUncounted(record)) uncounted--;
}

// @ts-ignore: decorator
@inline
export function isUncounted(record: usize): bool {
  return (load<u8>(record, S.FLAGS) & S.FLAG_HAS_HIDDEN_LABEL) != 0 && hasUncountedLabel(record);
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

/** Tells whether the head has the series whose starts these canonical labels name. */
export function hasValuesOf(at: usize, end: usize): bool {
  beginText();
  const reader = R.open(at, end);
  while (!R.atEnd(reader)) {
    const nameLength = <u32>R.readSlice(reader);
    const name = R.sliceAddress;
    putText(name, nameLength);
    const valueLength = <u32>R.readSlice(reader);
    if (!isOtlpLabel(name, nameLength)) putText(R.sliceAddress, valueLength);
    else {
      // "shared-starts" becomes "shared", and "delta-starts" becomes "deltas".
      putVarint(text, 6);
      putBytes(text, R.sliceAddress, 5);
      putVarint(text, valueLength == 12 ? 0x73 : 0x64);
    }
  }
  hashText();
  return S.findSeries(hashLow, hashHigh) >= 0;
}

/** Leaves in `hashLow` and `hashHigh` the id that the series would have without its hidden labels. */
export function hashVisibleLabels(record: usize): void {
  beginText();
  for (let i: u32 = 0, n = <u32>load<u16>(record, S.PAIR_COUNT); i < n; i++) {
    const pair = pairOf(record, i);
    const name = nameRecord(load<u32>(pair, PAIR_NAME));
    if (isHiddenLabel(load<u32>(name), load<u32>(name, NAME_LENGTH))) continue;
    putText(load<u32>(name), load<u32>(name, NAME_LENGTH));
    putText(load<u32>(pair, PAIR_VALUE), load<u32>(pair, PAIR_VALUE_LENGTH));
  }
  hashText();
}

function beginText(): void {
  if (text == 0) text = newBuffer();
  setBufferLength(text, 0);
}

function putText(at: usize, length: u32): void {
  putVarint(text, length);
  putBytes(text, at, length);
}

function hashText(): void {
  murmur3(bufferAddress(text), <u32>bufferLength(text), 0);
}
