/** Writes the intake's results, other than the rows, to the control block (layout/intake-control.ts). */
import { labelCount } from "./canonical";
import { alloc } from "../base/memory";
import {
  CONTROL_BYTES,
  DROPPED_HISTOGRAMS,
  DROPPED_SAMPLES,
  FORMAT,
  PROBLEMS,
  PROBLEMS_MAX,
  PROBLEM_BYTES,
  PROBLEM_CODE,
  PROBLEM_COUNT,
  PROBLEM_FIRST_DETAIL,
  PROBLEM_LABEL_COUNT,
  PROBLEM_NAME,
  PROBLEM_NAME_BYTES,
  PROBLEM_SECOND_DETAIL,
  PROBLEM_SERIES_AT,
  PROBLEM_SERIES_BYTES,
  PROBLEM_SERIES_INDEX,
  PROBLEM_TEXT_BYTES,
  PROBLEM_TIME,
  PROBLEM_VALUE,
  PROBLEM_VALUE_BYTES,
  REJECTED_SAMPLES,
  REJECTIONS,
  REJECTION_BYTES,
  REQUEST_SERIES,
  ROWS,
} from "../../layout/intake-control";
import { LABEL_DUPLICATE } from "../../layout/intake-codes";

const CODES: usize = 32;

export let control: usize = 0;
/** By code, the number + 1 of the last series counted: several histograms of one series may be rejected. */
let lastBlamed: usize = 0;
let firstDetail: f64 = 0;
let secondDetail: f64 = 0;

export function newControl(): void {
  control = alloc(CONTROL_BYTES);
  lastBlamed = alloc(CODES * 4);
}

/** Before each request. The records need no clearing: their count says how many there are. */
export function clearReport(): void {
  memory.fill(control + ROWS, 0, FORMAT - ROWS);
  memory.fill(lastBlamed, 0, CODES * 4);
}

// @ts-ignore: decorator
@inline
export function setting(offset: usize): u32 {
  return load<u32>(control + offset);
}

// @ts-ignore: decorator
@inline
export function add(offset: usize, count: u32): void {
  store<u32>(control + offset, load<u32>(control + offset) + count);
}

/** Sets the two numbers of the next record and returns `code`. */
export function explained(code: i32, first: f64, second: f64): i32 {
  firstDetail = first;
  secondDetail = second;
  return code;
}

// @ts-ignore: decorator
@inline
export function bump(offset: usize): void {
  store<u32>(control + offset, load<u32>(control + offset) + 1);
}

/** Returns 0: the request goes on. */
export function countDropped(floats: u32, histograms: u32): i32 {
  add(DROPPED_SAMPLES, floats + histograms);
  add(DROPPED_HISTOGRAMS, histograms);
  return 0;
}

/** Counts the series under its code and, if it is one of the first, records it for the message. */
export function blame(
  code: i32,
  seriesOffset: u32,
  seriesLength: u32,
  samples: u32,
  time: i64,
  slot: usize,
): void {
  const counter = control + REJECTIONS + <usize>code * REJECTION_BYTES;
  store<u32>(counter, load<u32>(counter, REJECTED_SAMPLES) + samples, REJECTED_SAMPLES);
  const last = lastBlamed + ((<usize>code) << 2);
  if (load<u32>(last) == load<u32>(control, REQUEST_SERIES)) return;
  store<u32>(last, load<u32>(control, REQUEST_SERIES));
  store<u32>(counter, load<u32>(counter) + 1);
  const records = load<u32>(control, PROBLEM_COUNT);
  if (records >= <u32>PROBLEMS_MAX) return;
  store<u32>(control, records + 1, PROBLEM_COUNT);
  const record = control + PROBLEMS + (<usize>records) * PROBLEM_BYTES;
  store<u32>(record, code, PROBLEM_CODE);
  store<u32>(record, load<u32>(control, REQUEST_SERIES) - 1, PROBLEM_SERIES_INDEX);
  store<u32>(record, seriesOffset, PROBLEM_SERIES_AT);
  store<u32>(record, seriesLength, PROBLEM_SERIES_BYTES);
  store<u32>(record, code <= LABEL_DUPLICATE ? labelCount : 0, PROBLEM_LABEL_COUNT);
  const nameLength = slot == 0 ? 0 : load<u32>(slot, 4);
  const valueLength = slot == 0 ? 0 : load<u32>(slot, 12);
  store<u32>(record, nameLength, PROBLEM_NAME_BYTES);
  store<u32>(record, valueLength, PROBLEM_VALUE_BYTES);
  store<i64>(record, time, PROBLEM_TIME);
  store<f64>(record, firstDetail, PROBLEM_FIRST_DETAIL);
  store<f64>(record, secondDetail, PROBLEM_SECOND_DETAIL);
  if (nameLength > 0) {
    memory.copy(record + PROBLEM_NAME, load<u32>(slot), min<u32>(nameLength, PROBLEM_TEXT_BYTES));
  }
  if (valueLength > 0) {
    memory.copy(record + PROBLEM_VALUE, load<u32>(slot, 8), min<u32>(valueLength, PROBLEM_TEXT_BYTES));
  }
}
