/** Joins the push frames of several small pushes into one (docs/internals/formats/push-frame.md#the-joined-flag). */
import { crc32c } from "../kernel/host/crc32c.ts";
import {
  CRC_BYTES,
  FLAG_JOINED,
  FLAG_ONE_SAMPLE,
  FLAG_RULE_RESULTS,
  HEADER_BYTES,
  VERSION,
} from "../kernel/layout/push-frame.ts";

/** A frame of version 1 without labels, with one float per series. Its only other flag may be that of rule results. */
export interface JoinableFrame {
  readonly bytes: Uint8Array;
  readonly seriesCount: number;
  readonly firstMs: number;
  readonly lastMs: number;
  /** Offset of the times after the first. They are differences, so they can be copied as they are. */
  readonly laterTimesAt: number;
}

const ID_BYTES = 16;
const VALUE_BYTES = 8;
/** Times up to this, and their zigzag differences, are exact as numbers. */
const TIME_MS_MAX = 2 ** 49;
const TIME_BYTES_MAX = 8;

/** `bytes` is a well-formed frame. Undefined if it must be sent alone. */
export function asJoinable(bytes: Uint8Array): JoinableFrame | undefined {
  const header = new DataView(bytes.buffer, bytes.byteOffset, HEADER_BYTES);
  const flags = header.getUint16(6, true) & ~FLAG_RULE_RESULTS;
  const isPlain = bytes[4] === VERSION && flags === FLAG_ONE_SAMPLE && header.getUint32(16) === 0;
  const seriesCount = header.getUint32(8, true);
  if (!isPlain || seriesCount === 0) return undefined;
  let at = HEADER_BYTES + (ID_BYTES + VALUE_BYTES) * seriesCount;
  let firstMs = 0;
  let lastMs = 0;
  let laterTimesAt = 0;
  for (let row = 0; row < seriesCount; row++) {
    let byte = bytes[at++] ?? 0;
    const isNegative = (byte & 1) === 1;
    let size = (byte & 0x7f) >> 1;
    for (let unit = 64; byte >= 0x80; unit *= 128) {
      byte = bytes[at++] ?? 0;
      size += (byte & 0x7f) * unit;
    }
    lastMs += isNegative ? -size - 1 : size;
    if (Math.abs(lastMs) > TIME_MS_MAX) return undefined;
    if (row > 0) continue;
    firstMs = lastMs;
    laterTimesAt = at;
  }
  return { bytes, seriesCount, firstMs, lastMs, laterTimesAt };
}

/** One frame with the rows of all, in order. They must have the same flags. */
export function joinFrames(frames: readonly JoinableFrame[]): Uint8Array {
  let seriesCount = 0;
  let sizeBytesMax = HEADER_BYTES + CRC_BYTES;
  for (const frame of frames) {
    seriesCount += frame.seriesCount;
    sizeBytesMax += frame.bytes.length + TIME_BYTES_MAX;
  }
  const joined = Buffer.allocUnsafe(sizeBytesMax);
  let idsAt = HEADER_BYTES;
  let valuesAt = idsAt + ID_BYTES * seriesCount;
  let timesAt = valuesAt + VALUE_BYTES * seriesCount;
  let previousMs = 0;
  const copy = (
    { buffer, byteOffset }: Uint8Array,
    from: number,
    to: number,
    at: number,
  ): number => {
    joined.set(new Uint8Array(buffer, byteOffset + from, to - from), at);
    return at + to - from;
  };
  for (const { bytes, seriesCount: rows, firstMs, lastMs, laterTimesAt } of frames) {
    const idsEnd = HEADER_BYTES + ID_BYTES * rows;
    if (idsAt === HEADER_BYTES) copy(bytes, 0, HEADER_BYTES, 0);
    idsAt = copy(bytes, HEADER_BYTES, idsEnd, idsAt);
    valuesAt = copy(bytes, idsEnd, idsEnd + VALUE_BYTES * rows, valuesAt);
    timesAt = putZigzag(joined, timesAt, firstMs - previousMs);
    timesAt = copy(bytes, laterTimesAt, bytes.length - CRC_BYTES, timesAt);
    previousMs = lastMs;
  }
  joined.writeUInt16LE(joined.readUInt16LE(6) | FLAG_JOINED, 6);
  joined.writeUInt32LE(seriesCount, 8);
  joined.writeUInt32LE(seriesCount, 12);
  return joined.subarray(0, joined.writeUInt32LE(crc32c(joined.subarray(0, timesAt)), timesAt));
}

function putZigzag(bytes: Uint8Array, start: number, value: number): number {
  let at = start;
  let rest = value < 0 ? -2 * value - 1 : 2 * value;
  for (; rest >= 0x80; rest = Math.floor(rest / 128)) bytes[at++] = (rest & 0x7f) | 0x80;
  bytes[at] = rest;
  return at + 1;
}
