/**
 * Points of a range query as JSON, `[1435781430.781,"1.5"],…`. The beginnings up to the quote are the same for every series, so the host
 * gives them once.
 *
 *     heads     u32[steps + 1] where the beginning of each step begins, counted from `heads` | the beginnings
 *     points    f64[n] values | u32[n] steps | text
 */
import { allocArea, releaseArea } from "../base/memory";
import { NUMBER_BYTES_MAX, writeNumber } from "./number-text";

/** Beginnings are copied in blocks of 16 bytes, which may reach beyond their ends. */
const SLACK_BYTES: usize = 16;

let headsAt: usize = 0;
let headsBytes: usize = 0;
let pointsAt: usize = 0;
let pointsBytes: usize = 0;

export function headsArea(size: usize): usize {
  const wanted = size + SLACK_BYTES;
  if (wanted > headsBytes) {
    if (headsBytes != 0) releaseArea(headsAt, headsBytes);
    headsAt = allocArea(wanted);
    headsBytes = wanted;
  }
  return headsAt;
}

/** For `points` points whose beginnings have at most `headBytesMax` bytes. */
export function pointsArea(points: u32, headBytesMax: u32): usize {
  const wanted = <usize>points * (12 + <usize>headBytesMax + NUMBER_BYTES_MAX) + SLACK_BYTES;
  if (wanted > pointsBytes) {
    if (pointsBytes != 0) releaseArea(pointsAt, pointsBytes);
    pointsAt = allocArea(wanted);
    pointsBytes = wanted;
  }
  return pointsAt;
}

/** Reads the points and writes their text behind them, with a comma after each. Gives its length. */
export function writePoints(points: u32): usize {
  const steps = pointsAt + (<usize>points << 3);
  const text = steps + (<usize>points << 2);
  let at = text;
  for (let i: usize = 0; i < <usize>points; i++) {
    const entry = headsAt + (<usize>load<u32>(steps + (i << 2)) << 2);
    const end = headsAt + load<u32>(entry, 4);
    let head = headsAt + load<u32>(entry);
    const next = at + (end - head);
    for (; head < end; head += 16, at += 16) v128.store(at, v128.load(head));
    at = writeNumber(load<f64>(pointsAt + (i << 3)), next);
    store<u32>(at, 0x2c5d22);
    at += 3;
  }
  return at - text;
}
