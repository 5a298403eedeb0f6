/**
 * Points as JSON, `[1435781430.781,"1.5"],…`. The heads, up to the quote, are the same for every series, so they are written once.
 *
 *     heads     32 bytes for each step, of which the last is the length of the text
 *     points    f64[n] values | u32[n] steps | text
 */
import { bufferAddress, newBuffer, reserve } from "../base/buffer";
import { digitCount, NUMBER_BYTES_MAX, writeDigits, writeNumber } from "./number-text";

const HEAD_BYTES: usize = 32;
const HEAD_LENGTH: usize = 31;

/** `writePoint` needs this much room. */
export const POINT_BYTES_MAX: usize = HEAD_BYTES + NUMBER_BYTES_MAX;

let heads: usize = 0;
let points: usize = 0;

/** Times are seconds with no or exactly three decimals. */
export function writeHeads(startMs: f64, stepMs: f64, steps: usize): void {
  if (heads == 0) heads = newBuffer();
  const first = reserve(heads, steps * HEAD_BYTES);
  for (let s: usize = 0; s < steps; s++) {
    const head = first + s * HEAD_BYTES;
    const timeMs = startMs + <f64>s * stepMs;
    const absolute = <u64>abs(timeMs);
    const seconds = absolute / 1000;
    store<u16>(head, 0x2d5b); // [-
    let at = head + (timeMs < 0 ? 2 : 1);
    const digits = digitCount(seconds);
    writeDigits(seconds, at, digits);
    at += digits;
    if (absolute != seconds * 1000) {
      store<u8>(at, 0x2e);
      writeDigits(absolute - seconds * 1000, at + 1, 3);
      at += 4;
    }
    store<u16>(at, 0x222c); // ,"
    store<u8>(head, <u8>(at + 2 - head), HEAD_LENGTH);
  }
}

/** Returns the end of the text, which is a comma. */
// @ts-ignore: decorator
@inline
export function writePoint(step: usize, value: f64, at: usize): usize {
  const head = bufferAddress(heads) + step * HEAD_BYTES;
  v128.store(at, v128.load(head));
  v128.store(at, v128.load(head, 16), 16);
  const end = writeNumber(value, at + <usize>load<u8>(head, HEAD_LENGTH));
  store<u32>(end, 0x2c5d22); // "],
  return end + 3;
}

export function pointsArea(count: usize): usize {
  if (points == 0) points = newBuffer();
  return reserve(points, count * (12 + POINT_BYTES_MAX));
}

/** Reads the points and writes their text behind them. Returns its length. */
export function writePoints(count: usize): usize {
  const values = bufferAddress(points);
  const steps = values + (count << 3);
  const text = steps + (count << 2);
  let at = text;
  for (let i: usize = 0; i < count; i++) at = writePoint(load<u32>(steps + (i << 2)), load<f64>(values + (i << 3)), at);
  return at - text;
}
