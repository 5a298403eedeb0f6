/** Checks names for a tenant that does not allow UTF-8 in them. */
import { newBuffer, reserve } from "../base/guarded-buffer";

let characterClasses: usize = 0;
const CLASS_NAME_START: u8 = 1;
const CLASS_NAME: u8 = 2;
const CLASS_METRIC_START: u8 = 4;
const CLASS_METRIC: u8 = 8;

export function prepareLegacyNames(): void {
  const at = reserve(newBuffer(), 0, 256);
  memory.fill(at, 0, 256);
  for (let c: u32 = 0; c < 256; c++) {
    const letter = ((c | 32) >= 97 && (c | 32) <= 122) || c == 95;
    const digit = c >= 48 && c <= 57;
    let bits: u8 = 0;
    if (letter) bits = CLASS_NAME_START | CLASS_NAME | CLASS_METRIC_START | CLASS_METRIC;
    if (digit) bits = CLASS_NAME | CLASS_METRIC;
    if (c == 58) bits = CLASS_METRIC_START | CLASS_METRIC;
    store<u8>(at + c, bits);
  }
  characterClasses = at;
}

function isName(at: usize, length: u32, start: u8, rest: u8): bool {
  if (length == 0) return false;
  const classes = characterClasses;
  if ((load<u8>(classes + load<u8>(at)) & start) == 0) return false;
  for (let i: u32 = 1; i < length; i++) {
    if ((load<u8>(classes + load<u8>(at + i)) & rest) == 0) return false;
  }
  return true;
}

export function isLegacyMetricName(at: usize, length: u32): bool {
  return isName(at, length, CLASS_METRIC_START, CLASS_METRIC);
}

export function isLegacyLabelName(at: usize, length: u32): bool {
  return isName(at, length, CLASS_NAME_START, CLASS_NAME);
}
