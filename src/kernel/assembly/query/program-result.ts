/** Writes the top matrix of a program: as the items of a JSON list, or for a rule as an f64 row and an f64 value for each sample. */
import { bufferAddress, bufferLength, newBuffer, putF64, reserve, setBufferLength } from "../base/buffer";
import { POINT_BYTES_MAX, writeHeads, writePoint } from "./points-json";
import { flagsOf, intAt, next, REPORT, rowsOf, skip, startMs, stepMs, steps, top, valuesOf } from "./program-state";
import { REPORT_OUTPUT, REPORT_OUTPUT_BYTES } from "../../layout/program";
import { RANKED_BYTES, RANKED_ROW } from "../../layout/rows";

let output: usize = 0;

/** Unless `ranked` is 0, its entries are the rows of the result in their order. */
export function writeResult(isTyped: bool, ranked: usize, rankedCount: usize): void {
  if (output == 0) output = newBuffer();
  setBufferLength(output, 0);
  const order = skip(rowsOf(top));
  const offsets = skip(rowsOf(top) + 1);
  const count = ranked == 0 ? rowsOf(top) : rankedCount;
  for (let i: usize = 0; i < count; i++) {
    const row = ranked == 0 ? intAt(order, i) : <usize>load<u32>(ranked + i * RANKED_BYTES, RANKED_ROW);
    let first: usize = 0;
    while (first < steps && load<u8>(flagsOf(top, row) + first) == 0) first++;
    if (first == steps) continue;
    if (isTyped) {
      putF64(output, <f64>row);
      putF64(output, load<f64>(valuesOf(top, row)));
    } else writeSeries(row, first, next + intAt(offsets, row), intAt(offsets, row + 1) - intAt(offsets, row));
  }
  store<f64>(REPORT, <f64>bufferAddress(output), REPORT_OUTPUT * 8);
  store<f64>(REPORT, <f64>bufferLength(output), REPORT_OUTPUT_BYTES * 8);
}

/** `text` is all that stands before the first point. */
function writeSeries(row: usize, first: usize, text: usize, textBytes: usize): void {
  const isFirst = bufferLength(output) == 0;
  if (isFirst) writeHeads(startMs, stepMs, steps);
  let at = reserve(output, 1 + textBytes + (steps - first) * POINT_BYTES_MAX);
  if (!isFirst) store<u8>(at++, 0x2c);
  memory.copy(at, text, textBytes);
  at += textBytes;
  const values = valuesOf(top, row);
  const flags = flagsOf(top, row);
  for (let s = first; s < steps; s++) {
    if (load<u8>(flags + s) != 0) at = writePoint(s, load<f64>(values + (s << 3)), at);
  }
  at--;
  if (stepMs != 0) store<u8>(at++, 0x5d);
  store<u8>(at++, 0x7d);
  setBufferLength(output, at - bufferAddress(output));
}
