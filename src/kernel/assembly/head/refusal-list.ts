/**
 * Each refusal of a joined push frame, so that the distributor can tell which of its pushes it belongs to.
 * The entries are described in layout/head-report.ts.
 */
import { bufferAddress, bufferLength, newBuffer, putU32, resetBuffer } from "../base/buffer";

let list: usize = 0;
let isListing = false;

/** For the next append. What was listed stays until `resetRefusalList`. */
export function listRefusals(on: bool): void {
  if (on && list == 0) list = newBuffer();
  isListing = on;
}

export function listRefusal(reason: u32, seriesIndex: u32, time: i64): void {
  if (!isListing) return;
  putU32(list, reason);
  putU32(list, seriesIndex);
  putU32(list, <u32>time);
  putU32(list, <u32>(time >> 32));
}

export function resetRefusalList(): void {
  if (list != 0) resetBuffer(list, 1 << 12);
}

export function refusalListAddress(): usize {
  return bufferAddress(list);
}

export function refusalListLength(): usize {
  return list == 0 ? 0 : bufferLength(list);
}
