/** Reads the pages of a packed chunk (docs/internals/formats/packed-chunk.md). Integer arithmetic wraps at 64 bits. */
import { cursor, moveTo, nextByte, nextSection, nextSigned, nextVarint, nextWord } from "./packed-cursor";
import * as F from "./packed-format";
import { Page } from "./packed-format";
import { isNarrow, unpackNarrow } from "./packed-narrow";

export { Page, PAGE_SHIFT, PAGE_VALUES } from "./packed-format";

/** Returns the next page, or 0 if this one does not fit before `end`. */
// @ts-ignore: decorator
@inline
export function skipPage(at: usize, end: usize): usize {
  moveTo(at);
  return nextSection(end);
}

/** Reads the head of a page of `count` values. Returns the next page, or 0 if this one is malformed. */
export function readPage(page: Page, at: usize, end: usize, count: i32): usize {
  const next = skipPage(at, end);
  if (next == 0) return 0;
  const head = nextByte();
  page.base = nextSigned();
  page.divisor = head & F.HEAD_DIVISOR ? <i64>nextVarint() : 1;
  page.step = nextSigned();
  const width = nextByte();
  const exponent = head & F.HEAD_EXPONENT;
  if (width > F.WIDTH_MAX && width != 64) return 0;
  if (exponent > F.EXPONENT_MAX && exponent != F.EXPONENT_BITS) return 0;
  const patches = cursor + <usize>((<u32>(head & F.HEAD_LINE ? count : count - 1) * width + 7) >> 3);
  if (patches < cursor || (head & F.HEAD_PATCHED ? patches >= next : patches != next)) return 0;
  page.mask = F.fieldMask(width);
  page.scale = exponent == F.EXPONENT_BITS ? 0 : F.powerOfTen(exponent);
  page.head = head;
  page.width = width;
  page.count = count;
  page.fields = cursor;
  page.patches = patches;
  page.end = next;
  return next;
}

/** Whether `valueAt` works. */
// @ts-ignore: decorator
@inline
export function isDirect(page: Page): bool {
  return (page.head & (F.HEAD_LINE | F.HEAD_PATCHED)) == F.HEAD_LINE;
}

// @ts-ignore: decorator
@inline
export function valueAt(page: Page, index: i32): f64 {
  const line = (page.step * <i64>index) >> F.SLOPE_SHIFT;
  const integer = page.base + page.divisor * (line + field(page.fields, <u32>index * page.width, page.mask));
  return page.scale == 0 ? reinterpret<f64>(integer) : <f64>integer / page.scale;
}

// @ts-ignore: decorator
@inline
function field(fields: usize, bit: u32, mask: u64): i64 {
  return <i64>((load<u64>(fields + (bit >> 3)) >> <u64>(bit & 7)) & mask);
}

/**
 * Writes the page's values to `out`, which has room for one more. False if its patches are malformed. A caller that needs few of them
 * may offer to do their divisions: see `unpackedScale`.
 */
export function unpackPage(page: Page, out: usize, mayDivideLater: bool = false): bool {
  const isPatched = (page.head & F.HEAD_PATCHED) != 0;
  const end = out + (<usize>page.count << 3);
  moveTo(page.patches);
  const outliers = isPatched ? nextVarint() : 0;
  if (isNarrow(page)) {
    unpackNarrow(page, out);
    if (!addOutliers(page, out, end, outliers)) return false;
  } else {
    const isRead = page.head & F.HEAD_LINE ? unpackLine(page, out, end, outliers) : unpackDeltas(page, out, end, outliers);
    if (!isRead) return false;
    if (page.scale != 0) toFloats(out, end);
  }
  const corrections = isPatched ? nextVarint() : 0;
  page.unpackedScale = 1;
  if (page.scale > 1) {
    if (mayDivideLater && corrections == 0) page.unpackedScale = page.scale;
    else divide(out, end, page.scale);
  }
  return !isPatched || correct(page, out, end, corrections);
}

/** To floats. An outlier among deltas moves all values from there on. */
// @ts-ignore: decorator
@inline
function addOutliers(page: Page, out: usize, end: usize, outliers: u64): bool {
  const isLine = (page.head & F.HEAD_LINE) != 0;
  let sum: i64 = 0;
  for (let from = isLine ? out : out + 8; ; outliers--) {
    const stop = outliers == 0 ? end : patchedPlace(page, from, end, nextVarint());
    if (stop == 0) return false;
    if (sum != 0) for (let at = from, shift = <f64>sum; at < stop; at += 8) store<f64>(at, load<f64>(at) + shift);
    if (outliers == 0) break;
    sum += page.divisor * nextSigned();
    store<f64>(stop, load<f64>(stop) + <f64>sum);
    if (isLine) sum = 0;
    from = stop + 8;
  }
  return true;
}

/** Returns the place `gap` values after `from`, or 0 if that or the cursor is out of bounds. */
// @ts-ignore: decorator
@inline
function patchedPlace(page: Page, from: usize, end: usize, gap: u64): usize {
  return cursor > page.end || gap >= <u64>((end - from) >> 3) ? 0 : from + (<usize>gap << 3);
}

// @ts-ignore: decorator
@inline
function unpackLine(page: Page, out: usize, end: usize, outliers: u64): bool {
  const fields = page.fields;
  const width = page.width;
  const mask = page.mask;
  const base = page.base;
  const divisor = page.divisor;
  const slope = page.step;
  let line: i64 = 0;
  if (width == 0) {
    for (let at = out; at < end; at += 8, line += slope) store<i64>(at, base + divisor * (line >> F.SLOPE_SHIFT));
  } else {
    for (let at = out, bit: u32 = 0; at < end; at += 8, line += slope, bit += width) {
      store<i64>(at, base + divisor * ((line >> F.SLOPE_SHIFT) + field(fields, bit, mask)));
    }
  }
  for (let at = out; outliers > 0; outliers--, at += 8) {
    at = patchedPlace(page, at, end, nextVarint());
    if (at == 0) return false;
    store<i64>(at, load<i64>(at) + divisor * nextSigned());
  }
  return true;
}

// @ts-ignore: decorator
@inline
function unpackDeltas(page: Page, out: usize, end: usize, outliers: u64): bool {
  const fields = page.fields;
  const width = page.width;
  const mask = page.mask;
  const divisor = page.divisor;
  const step = page.step * divisor;
  let sum = page.base;
  let bit: u32 = 0;
  store<i64>(out, sum);
  let at = out + 8;
  for (let from = at; ; outliers--) {
    const stop = outliers == 0 ? end : patchedPlace(page, from, end, nextVarint());
    if (stop == 0) return false;
    for (; at < stop; at += 8, bit += width) {
      sum += step + divisor * field(fields, bit, mask);
      store<i64>(at, sum);
    }
    if (outliers == 0) break;
    sum += divisor * nextSigned();
    from = stop + 8;
  }
  return true;
}

// @ts-ignore: decorator
@inline
function toFloats(out: usize, end: usize): void {
  const rounder = f64x2.splat(F.ROUNDER);
  for (let at = out; at < end; at += 16) v128.store(at, f64x2.sub(i64x2.add(v128.load(at), rounder), rounder));
}

// @ts-ignore: decorator
@inline
function divide(out: usize, end: usize, scale: f64): void {
  const scales = f64x2.splat(scale);
  for (let at = out; at < end; at += 16) v128.store(at, f64x2.div(v128.load(at), scales));
}

function correct(page: Page, out: usize, end: usize, corrections: u64): bool {
  for (let at = out, left = corrections; left > 0; left--, at += 8) {
    if (cursor > page.end) return false;
    const code = nextVarint();
    at = patchedPlace(page, at, end, code >> 2);
    if (at == 0) return false;
    const kind = <u32>code & 3;
    if (kind == F.FIX_BYTES) store<u64>(at, nextWord());
    else store<i64>(at, load<i64>(at) + (kind == F.FIX_UP ? 1 : kind == F.FIX_DOWN ? -1 : nextSigned()));
  }
  return cursor == page.end;
}
