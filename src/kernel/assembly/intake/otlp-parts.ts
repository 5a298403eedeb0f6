/**
 * A body that was translated from OTLP may label its series with `__otlp__`. Each sample of a "-starts" series repeats a point of its
 * sibling, so such a series is neither counted nor reported.
 *
 *     startRows   u8/row, 1 for such a series, written only for these bodies
 */
import { addressOf, guardIntact, newBuffer, reserve } from "../base/guarded-buffer";

export let hasOtlpParts: bool = false;
let startRows: usize = 0;

/** This holds for the next request. */
export function setOtlpParts(on: bool): void {
  hasOtlpParts = on;
}

export function putStartRow(row: u32, isStarts: bool): void {
  if (startRows == 0) startRows = newBuffer();
  store<u8>(reserve(startRows, row, row + 1) + row, isStarts ? 1 : 0);
}

export function startRowsAddress(): usize {
  return startRows == 0 ? 0 : addressOf(startRows);
}

export function startRowsIntact(): bool {
  return startRows == 0 || guardIntact(startRows);
}
