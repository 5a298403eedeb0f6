/**
 * Operators on rows of histograms. A row has a record (float-histogram.ts) at some of its steps:
 *
 *     u32 offset of each step's record from the start of the row (0: none), padded to 8 bytes | records
 *
 * The host copies the operands in and the result out. An operator works at the steps where the mask is not 0.
 */
import { bufferAddress, bufferLength, reserve, setBufferLength } from "../base/buffer";
import {
  HINT_UNKNOWN,
  isGauge,
  makeGauge,
  makeRoom,
  recordIn,
  REGISTER_BYTES,
  setRegister,
  sizeOf,
} from "./float-histogram";
import { fractionOf, histogramVariance, quantileOf, takeEstimateNotes } from "./float-histogram-buckets";
import { addTo, areEqual, compact, divide, multiply, takeMathNotes } from "./float-histogram-math";
import { addToTotal, finishTotal, releaseTotal, sumRemainder, sumRest, TOTAL_BYTES, weightOf } from "./float-histogram-total";
import { trim } from "./float-histogram-trim";
import { allocArea, releaseArea } from "../base/memory";
import { timeAt } from "./window-state";
import {
  FIRST,
  LEFT,
  MASK,
  OP_ADD,
  OP_AVG,
  OP_COUNT,
  OP_DIVIDE,
  OP_EQUAL,
  OP_KEEP_ABOVE,
  OP_KEEP_BELOW,
  OP_MULTIPLY,
  OP_NEGATE,
  OP_QUANTILE,
  OP_STDDEV,
  OP_STDVAR,
  OP_SUM,
  RIGHT,
  SECOND,
  THIRD,
} from "../../layout/query";
import { COUNT, HINT, SUM } from "../../layout/float-histogram";

const OPERANDS = memory.data(48, 8);
const RESULT = memory.data(12, 4);
const WORK = memory.data(8, 8);

let bytesMax: usize = usize.MAX_VALUE;
let isFull = false;

/** Limits a result row and the samples of a series, each. */
export function limitHistogramBytes(size: usize): void {
  bytesMax = size;
  isFull = false;
}

/** A record was left out because of that limit. */
export function areHistogramsFull(): bool {
  return isFull;
}

/** Copies a record to the end of a buffer. Gives its offset, or 0 if the limit is reached. */
export function appendRecord(buffer: usize, h: usize): u32 {
  const offset = bufferLength(buffer);
  const size = sizeOf(h);
  if (offset + size > bytesMax) {
    isFull = true;
    return 0;
  }
  memory.copy(reserve(buffer, size), h, size);
  setBufferLength(buffer, offset + size);
  return <u32>offset;
}

export function operandArea(which: u32, size: usize): usize {
  return makeRoom(OPERANDS + which * REGISTER_BYTES, size);
}

export function operand(which: u32): usize {
  return recordIn(OPERANDS + which * REGISTER_BYTES);
}

export function resultRow(): usize {
  return bufferAddress(RESULT);
}

export function resultRowBytes(): usize {
  return bufferLength(RESULT);
}

export function beginRow(steps: u32): void {
  const size = (<usize>steps * 4 + 7) & ~7;
  setBufferLength(RESULT, 0);
  memory.fill(reserve(RESULT, size), 0, size);
  setBufferLength(RESULT, size);
}

/** Gives the record's offset. A hint about the previous sample means nothing in a row. */
export function putRecord(step: u32, h: usize): u32 {
  const offset = appendRecord(RESULT, h);
  if (offset != 0 && !isGauge(h)) store<u32>(resultRow() + offset, HINT_UNKNOWN, HINT);
  putOffset(step, offset);
  return offset;
}

export function putOffset(step: u32, offset: u32): void {
  store<u32>(resultRow() + (<usize>step << 2), offset);
}

function recordAt(which: u32, step: u32): usize {
  const row = operand(which);
  const offset = load<u32>(row + (<usize>step << 2));
  return offset == 0 ? 0 : row + offset;
}

/**
 * Gives NOTE bits. Operators up to OP_NEGATE make a row, of LEFT and RIGHT or of LEFT and the numbers of FIRST. The others replace
 * the numbers of FIRST.
 */
export function runRowOperator(op: u32, steps: u32): u32 {
  let notes: u32 = 0;
  beginRow(steps);
  for (let s: u32 = 0; s < steps; s++) {
    if (load<u8>(operand(MASK) + s) == 0) continue;
    const h = recordAt(LEFT, s);
    if (h == 0) continue;
    if (op > OP_NEGATE) store<f64>(operand(FIRST) + (<usize>s << 3), measure(op, h, s));
    else notes |= calculate(op, h, s);
  }
  return notes | takeEstimateNotes() | takeMathNotes();
}

function calculate(op: u32, h: usize, step: u32): u32 {
  const copy = setRegister(WORK, h);
  if (op == OP_KEEP_BELOW || op == OP_KEEP_ABOVE) {
    trim(copy, timeAt(operand(FIRST), step), op == OP_KEEP_BELOW);
    putRecord(step, copy);
    return 0;
  }
  if (op == OP_NEGATE) multiply(copy, -1);
  else if (op == OP_MULTIPLY) multiply(copy, timeAt(operand(FIRST), step));
  else if (op == OP_DIVIDE) divide(copy, timeAt(operand(FIRST), step));
  else {
    const conflict = addTo(WORK, recordAt(RIGHT, step), op == OP_ADD ? 1 : -1);
    if (conflict != 0) return conflict;
    if (op != OP_ADD) makeGauge(recordIn(WORK));
  }
  if (op != OP_NEGATE) compact(recordIn(WORK));
  putRecord(step, recordIn(WORK));
  return 0;
}

function measure(op: u32, h: usize, step: u32): f64 {
  switch (op) {
    case OP_EQUAL:
      return areEqual(h, recordAt(RIGHT, step)) ? 1 : 0;
    case OP_COUNT:
      return load<f64>(h, COUNT);
    case OP_SUM:
      return load<f64>(h, SUM);
    case OP_AVG:
      return load<f64>(h, SUM) / load<f64>(h, COUNT);
    case OP_STDDEV:
      return sqrt(histogramVariance(h));
    case OP_STDVAR:
      return histogramVariance(h);
    case OP_QUANTILE:
      return quantileOf(h, timeAt(operand(FIRST), step));
    default:
      return fractionOf(h, timeAt(operand(FIRST), step), timeAt(operand(SECOND), step));
  }
}

/** A total (float-histogram-total.ts) for each step. They stay in the kernel while series are added, because they can be much wider than each series. */
export function newSums(steps: u32): usize {
  const sums = allocArea(steps * TOTAL_BYTES);
  memory.fill(sums, 0, steps * TOTAL_BYTES);
  return sums;
}

export function releaseSums(sums: usize, steps: u32): void {
  for (let s: u32 = 0; s < steps; s++) releaseTotal(sums + s * TOTAL_BYTES);
  releaseArea(sums, steps * TOTAL_BYTES);
}

/** Adds LEFT. If `isPartial`, its records come from `sumsToRow`, with the FIRST (of means only), SECOND and THIRD of that. Gives NOTE bits. */
export function addToSums(sums: usize, steps: u32, isMean: bool, isPartial: bool): u32 {
  let notes: u32 = 0;
  for (let s: u32 = 0; s < steps; s++) {
    const h = recordAt(LEFT, s);
    if (h == 0 || load<u8>(operand(MASK) + s) == 0) continue;
    const weight = isPartial && isMean ? timeAt(operand(FIRST), s) : 1;
    const rest = isPartial ? timeAt(operand(SECOND), s) : 0;
    const remainder = isPartial && isMean ? timeAt(operand(THIRD), s) : 0;
    notes |= addToTotal(sums + s * TOTAL_BYTES, h, isMean, weight, remainder, rest);
  }
  return notes | takeMathNotes();
}

/** Makes the row of the sums or means. Writes the numbers of histograms to FIRST, each `sumRest` to SECOND and each `sumRemainder` to THIRD. */
export function sumsToRow(sums: usize, steps: u32, isMean: bool, isCompact: bool): void {
  beginRow(steps);
  for (let s: u32 = 0; s < steps; s++) {
    const total = sums + s * TOTAL_BYTES;
    const count = weightOf(total);
    store<f64>(operand(FIRST) + (<usize>s << 3), count);
    store<f64>(operand(SECOND) + (<usize>s << 3), 0);
    store<f64>(operand(THIRD) + (<usize>s << 3), 0);
    if (!(count > 0)) continue;
    const h = finishTotal(total, isMean);
    store<f64>(operand(SECOND) + (<usize>s << 3), sumRest);
    store<f64>(operand(THIRD) + (<usize>s << 3), sumRemainder);
    if (isCompact) compact(h);
    putRecord(s, h);
  }
}
