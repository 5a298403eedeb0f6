/**
 * What makes up most of an OTLP/JSON body, in the spelling that senders use: keys, string attributes, 64-bit integers in quotes and
 * short decimals. Each `write…` function writes the field and returns the position behind it, or returns -1 and writes nothing.
 * `json` must have SHORTCUT_BYTES from `start` on, which saves checking bounds.
 */

import { copyShort } from "../../base/data-view.ts";
import type { JsonField, JsonMessage } from "./json-schema.ts";
import { BYTES, FIXED64 } from "./proto-reader.ts";
import type { ProtoWriter } from "./proto-writer.ts";

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const POINT = 0x2e;
const COMMA = 0x2c;
const CLOSE_OBJECT = 0x7d;
/** Of key and value together, so that every length takes one byte. */
const TEXT_BYTES_MAX = 120;
export const SHORTCUT_BYTES = TEXT_BYTES_MAX + 40;
/** So many digits, and the powers of ten up to here, are exact as doubles. */
const DIGITS_MAX = 15;

/** Four ASCII characters as a little-endian word. */
function word(text: string): number {
  return Buffer.from(text).readInt32LE();
}

const [KEY_0, KEY_1] = [word('{"ke'), word('y":"')];
const [VALUE_0, VALUE_1, VALUE_2] = [word('","v'), word("alue"), word('":{"')];
const [STRING_0, STRING_1, STRING_2, STRING_3] = [
  word("stri"),
  word("ngVa"),
  word('lue"'),
  word('e":"'),
];

/** The field whose key, with its colon, begins at `start`. */
export function fieldAt(
  message: JsonMessage,
  json: DataView,
  start: number,
): JsonField | undefined {
  for (const field of message) {
    const { key } = field;
    const last = field.keyBytes - 4;
    let at = 0;
    while (at < last && key.getInt32(at, true) === json.getInt32(start + at, true)) at += 4;
    if (at >= last && key.getInt32(last, true) === json.getInt32(start + last, true)) return field;
  }
  return undefined;
}

/** `{"key":"…","value":{"stringValue":"…"}}` without escapes. */
export function writeStringAttribute(
  out: ProtoWriter,
  field: number,
  json: DataView,
  start: number,
): number {
  if (json.getInt32(start, true) !== KEY_0 || json.getInt32(start + 4, true) !== KEY_1) return -1;
  const keyStart = start + 8;
  const keyEnd = plainEnd(json, keyStart, keyStart + TEXT_BYTES_MAX);
  const isString =
    json.getInt32(keyEnd, true) === VALUE_0 &&
    json.getInt32(keyEnd + 4, true) === VALUE_1 &&
    json.getInt32(keyEnd + 8, true) === VALUE_2 &&
    json.getInt32(keyEnd + 12, true) === STRING_0 &&
    json.getInt32(keyEnd + 16, true) === STRING_1 &&
    json.getInt32(keyEnd + 20, true) === STRING_2 &&
    json.getInt32(keyEnd + 22, true) === STRING_3;
  if (!isString) return -1;
  const keyBytes = keyEnd - keyStart;
  const valueStart = keyEnd + 26;
  const valueEnd = plainEnd(json, valueStart, valueStart + TEXT_BYTES_MAX - keyBytes);
  if (json.getUint8(valueEnd) !== QUOTE || json.getUint16(valueEnd + 1) !== 0x7d7d) return -1;
  const valueBytes = valueEnd - valueStart;
  let at = out.advance(8 + keyBytes + valueBytes);
  const { view } = out;
  view.setInt32(
    at,
    (field << 3) | BYTES | ((6 + keyBytes + valueBytes) << 8) | (0x0a << 16) | (keyBytes << 24),
    true,
  );
  at = copyShort(view, at + 4, json, keyStart, keyEnd);
  view.setInt32(at, 0x12 | ((2 + valueBytes) << 8) | (0x0a << 16) | (valueBytes << 24), true);
  copyShort(view, at + 4, json, valueStart, valueEnd);
  return valueEnd + 3;
}

/** The first quote, backslash or control character, or `limit`. */
function plainEnd(json: DataView, start: number, limit: number): number {
  let at = start;
  for (; at + 4 <= limit; at += 4) {
    const bytes = json.getInt32(at, true);
    // Subtracting sets the top bit of an ASCII byte that is less than the subtrahend.
    const quotes = ((bytes ^ 0x22222222) - 0x01010101) | 0;
    const backslashes = ((bytes ^ 0x5c5c5c5c) - 0x01010101) | 0;
    const controls = (bytes - 0x20202020) | 0;
    if (((quotes | backslashes | controls) & ~bytes & 0x80808080) !== 0) break;
  }
  for (; at < limit; at++) {
    const byte = json.getUint8(at);
    if (byte === QUOTE || byte === BACKSLASH || byte < 0x20) break;
  }
  return at;
}

/** Up to 19 digits in quotes, which always fit 64 bits. */
export function writeQuotedFixed64(
  out: ProtoWriter,
  field: number,
  json: DataView,
  start: number,
): number {
  // value = upper * 2^16 + lower. One number would round beyond 15 digits.
  let lower = 0;
  let upper = 0;
  let at = start + 1;
  for (; at < start + 20; at++) {
    const digit = json.getUint8(at) - 0x30;
    if (digit < 0 || digit > 9) break;
    lower = lower * 10 + digit;
    upper = upper * 10 + (lower >>> 16);
    lower &= 0xffff;
  }
  if (at === start + 1 || json.getUint8(at) !== QUOTE) return -1;
  const to = out.advance(9);
  const { view } = out;
  view.setUint8(to, (field << 3) | FIXED64);
  view.setUint16(to + 1, lower, true);
  view.setUint16(to + 3, upper % 0x10000, true);
  view.setUint32(to + 5, Math.floor(upper / 0x10000), true);
  return at + 1;
}

/** Up to DIGITS_MAX digits, with a point or without, before a comma or a brace. One division of exact numbers rounds correctly. */
export function writeShortDecimal(
  out: ProtoWriter,
  field: number,
  json: DataView,
  start: number,
): number {
  let digits = 0;
  let divisor = 1;
  let point = -1;
  let at = start;
  for (; at < start + DIGITS_MAX; at++) {
    const digit = json.getUint8(at) - 0x30;
    if (digit === POINT - 0x30 && point < 0) point = at;
    else if (digit < 0 || digit > 9) break;
    else {
      digits = digits * 10 + digit;
      if (point >= 0) divisor *= 10;
    }
  }
  const next = json.getUint8(at);
  const wholeDigits = (point < 0 ? at : point) - start;
  if ((next !== COMMA && next !== CLOSE_OBJECT) || wholeDigits === 0 || point === at - 1) return -1;
  if (wholeDigits > 1 && json.getUint8(start) === 0x30) return -1;
  out.varint((field << 3) | FIXED64);
  out.double(digits / divisor);
  return at;
}
