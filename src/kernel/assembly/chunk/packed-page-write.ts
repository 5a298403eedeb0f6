/** Writes the pages of a packed chunk (docs/internals/formats/packed-chunk.md). Integer arithmetic wraps at 64 bits, as the reader's does. */
import { putBytes, putVarint } from "../base/buffer";
import { alloc } from "../base/memory";
import { distanceOf, exactExponent, likelyExponent, toIntegers } from "./packed-decimals";
import { bitLength, commonValue, Fit, fit, PROBES, probeIndex, varintBytes, zigzag } from "./packed-fit";
import * as F from "./packed-format";

const ROW_BYTES: usize = 8 * (F.PAGE_VALUES + 2);
/** Each value may have a field, an outlier and a correction. */
const PAGE_BYTES_MAX: usize = 64 + (8 + 12 + 12) * F.PAGE_VALUES;
const DELTA_FIT: usize = memory.data(offsetof<Fit>(), 8);
const LINE_FIT: usize = memory.data(offsetof<Fit>(), 8);

let integers: usize = 0;
let deltas: usize = 0;
/** Each integer's distance from the first in units of the divisor, and then from the line. */
let residuals: usize = 0;
let inexact: usize = 0;
let inexactCount: i32 = 0;
let best: usize = 0;
let bestBytes: usize = 0;
let draft: usize = 0;

/** Appends the pages of `count` floats to the buffer. Reads one value more. */
export function putPages(buffer: usize, values: usize, count: i32): void {
  if (integers == 0) {
    integers = alloc(ROW_BYTES);
    deltas = alloc(ROW_BYTES);
    residuals = alloc(ROW_BYTES);
    inexact = alloc(F.PAGE_VALUES);
    best = alloc(PAGE_BYTES_MAX);
    draft = alloc(PAGE_BYTES_MAX);
  }
  for (let from = 0; from < count; from += F.PAGE_VALUES) {
    choosePage(values + (<usize>from << 3), min<i32>(F.PAGE_VALUES, count - from));
    putVarint(buffer, bestBytes);
    putBytes(buffer, best, bestBytes);
  }
}

/** Whole numbers, such as times, always get the exponent 0. */
function choosePage(values: usize, count: i32): void {
  bestBytes = usize.MAX_VALUE;
  const exponent = likelyExponent(values, count);
  tryExponent(values, count, exponent);
  const corrected = inexactCount;
  if (corrected == 0) return;
  // The probes may have missed a few values with more digits.
  let finer = exponent;
  for (let k = 0; k < min<i32>(corrected, 4); k++) {
    const needed = exactExponent(load<f64>(values + (<usize>load<u8>(inexact + k) << 3)));
    if (needed > finer && needed <= exponent + 9 && needed != F.EXPONENT_BITS) finer = needed;
  }
  if (finer != exponent) tryExponent(values, count, finer);
  if (corrected > count >> 3) tryExponent(values, count, F.EXPONENT_BITS);
}

function tryExponent(values: usize, count: i32, exponent: u32): void {
  const isBits = exponent == F.EXPONENT_BITS;
  inexactCount = isBits ? 0 : toIntegers(values, count, exponent, integers, inexact);
  const bytes = writePage(values, isBits ? values : integers, count, exponent) - draft;
  if (bytes >= bestBytes) return;
  const spare = best;
  best = draft;
  bestBytes = bytes;
  draft = spare;
}

/** Writes the draft, and returns its end. */
function writePage(values: usize, source: usize, count: i32, exponent: u32): usize {
  const divisor = takeDeltas(source, count);
  const byDeltas = changetype<Fit>(DELTA_FIT);
  const byLine = changetype<Fit>(LINE_FIT);
  fit(byDeltas, deltas, count - 1);
  const slope = fitLine(byLine, count, byDeltas.bytes);
  // A line is worth a byte, because lookups need not unpack it.
  const isLine = byLine.bytes + varintBytes(zigzag(slope)) <= byDeltas.bytes + varintBytes(zigzag(byDeltas.reference)) + 2;
  const chosen = isLine ? byLine : byDeltas;
  const isPatched = chosen.outliers > 0 || inexactCount > 0;
  let at = draft;
  store<u8>(at++, exponent | (isLine ? F.HEAD_LINE : 0) | (divisor != 1 ? F.HEAD_DIVISOR : 0) | (isPatched ? F.HEAD_PATCHED : 0));
  at = writeVarint(at, zigzag(load<i64>(source) + (isLine ? divisor * chosen.reference : 0)));
  if (divisor != 1) at = writeVarint(at, divisor);
  at = writeVarint(at, zigzag(isLine ? slope : chosen.reference));
  store<u8>(at++, chosen.width);
  const row = isLine ? residuals : deltas;
  const fields = isLine ? count : count - 1;
  at = writeFields(at, row, fields, chosen);
  return isPatched ? writeCorrections(writeOutliers(at, row, fields, chosen), values, exponent) : at;
}

/** Fills `deltas` in units of their greatest common divisor, which it returns. Equal deltas need none. */
function takeDeltas(source: usize, count: i32): i64 {
  const bytes = <usize>(count - 1) << 3;
  const out = deltas;
  const first = load<i64>(source, 8) - load<i64>(source);
  let all: i64 = 0;
  let differing: i64 = 0;
  for (let at: usize = 0; at < bytes; at += 8) {
    const delta = load<i64>(source + at, 8) - load<i64>(source + at);
    store<i64>(out + at, delta);
    all |= delta;
    differing |= delta ^ first;
  }
  if (differing == 0) return 1;
  const twos = ctz<i64>(all);
  // The odd part. A multiple of it, times its inverse modulo 2^64, is the quotient, and any other number gives more than `limit`.
  let odd: u64 = 0;
  let inverse: u64 = 1;
  let limit: u64 = 0;
  for (let at: usize = 0; at < bytes && odd != 1; at += 8) {
    const size = <u64>abs<i64>(load<i64>(out + at));
    if (size * inverse <= limit) continue;
    odd = greatestDivisor(size >> ctz<u64>(size), odd);
    inverse = odd;
    for (let round = 0; round < 5; round++) inverse *= 2 - odd * inverse;
    limit = u64.MAX_VALUE / odd;
  }
  const divisor = <i64>odd << twos;
  if (divisor != 1) for (let at = out; at < out + bytes; at += 8) store<i64>(at, (load<i64>(at) >> twos) * <i64>inverse);
  return divisor;
}

function greatestDivisor(a: u64, b: u64): u64 {
  while (b != 0) {
    const rest = a % b;
    a = b;
    b = rest;
  }
  return a;
}

/** Fills `residuals` for the likeliest slope, which it returns. Gives up on a line that would be far larger than `rivalBytes`. */
function fitLine(result: Fit, count: i32, rivalBytes: i32): i64 {
  const out = residuals;
  const bytes = <usize>count << 3;
  let sum: i64 = 0;
  store<i64>(out, 0);
  for (let at: usize = 8, row = deltas - 8; at < bytes; at += 8) store<i64>(out + at, (sum += load<i64>(row + at)));
  const mean = count > 1 ? (sum << F.SLOPE_SHIFT) / <i64>(count - 1) : 0;
  let slope: i64 = 0;
  let spread = spreadAround(0, count);
  for (let choice = 0; choice < 3 && count > 1; choice++) {
    // Jitter and outliers at a page's ends distort the mean, so whole slopes come first.
    const candidate = choice == 0 ? commonValue(deltas, count - 1) << F.SLOPE_SHIFT : choice == 1 ? (mean + 128) & ~255 : mean;
    const bits = candidate == slope ? spread : spreadAround(candidate, count);
    if (bits >= spread) continue;
    slope = candidate;
    spread = bits;
  }
  result.bytes = i32.MAX_VALUE >> 1;
  if ((spread - 2 * PROBES) * count > 8 * PROBES * rivalBytes) return slope;
  let line: i64 = 0;
  for (let at = out; at < out + bytes; at += 8, line += slope) store<i64>(at, load<i64>(at) - (line >> F.SLOPE_SHIFT));
  fit(result, out, count);
  return slope;
}

/** The bits of the differences between distant probes' residuals. */
function spreadAround(slope: i64, count: i32): i32 {
  let bits = 0;
  for (let i = 0; i < PROBES; i++) {
    const a = probeIndex(i, count);
    const b = probeIndex((i + 7) & (PROBES - 1), count);
    const rise = ((slope * <i64>a) >> F.SLOPE_SHIFT) - ((slope * <i64>b) >> F.SLOPE_SHIFT);
    bits += bitLength(abs<i64>(load<i64>(residuals + (a << 3)) - load<i64>(residuals + (b << 3)) - rise));
  }
  return bits;
}

function writeVarint(at: usize, value: u64): usize {
  for (; value > 127; value >>= 7) store<u8>(at++, <u8>value | 128);
  store<u8>(at, <u8>value);
  return at + 1;
}

/** An outlier's field is 0. */
function writeFields(at: usize, row: usize, count: i32, chosen: Fit): usize {
  const width = <u64>chosen.width;
  if (width == 0) return at;
  const mask = F.fieldMask(chosen.width);
  const reference = chosen.reference;
  let pending: u64 = 0;
  let bits: u64 = 0;
  for (const end = row + (<usize>count << 3); row < end; row += 8) {
    const field = <u64>(load<i64>(row) - reference);
    pending |= select<u64>(field, 0, field <= mask) << bits;
    store<u64>(at, pending);
    bits += width;
    at += <usize>(bits >> 3);
    pending = width == 64 ? 0 : pending >> (bits & 56);
    bits &= 7;
  }
  return at + <usize>(bits != 0);
}

function writeOutliers(at: usize, row: usize, count: i32, chosen: Fit): usize {
  const mask = F.fieldMask(chosen.width);
  const reference = chosen.reference;
  // The fit's count is too high where a difference wraps.
  let outliers = 0;
  for (let i = 0; i < count; i++) outliers += <i32>(<u64>(load<i64>(row + (<usize>i << 3)) - reference) > mask);
  at = writeVarint(at, outliers);
  for (let i = 0, from = 0; outliers > 0; i++) {
    const excess = load<i64>(row + (<usize>i << 3)) - reference;
    if (<u64>excess <= mask) continue;
    at = writeVarint(writeVarint(at, i - from), zigzag(excess));
    from = i + 1;
    outliers--;
  }
  return at;
}

function writeCorrections(at: usize, values: usize, exponent: u32): usize {
  at = writeVarint(at, inexactCount);
  for (let k = 0, from = 0; k < inexactCount; k++) {
    const i = <i32>load<u8>(inexact + k);
    const value = values + (<usize>i << 3);
    const distance = distanceOf(load<f64>(value), F.powerOfTen(exponent));
    const kind = distance == i64.MIN_VALUE ? F.FIX_BYTES : distance == 1 ? F.FIX_UP : distance == -1 ? F.FIX_DOWN : F.FIX_DISTANCE;
    at = writeVarint(at, (<u32>(i - from) << 2) | kind);
    from = i + 1;
    if (kind == F.FIX_DISTANCE) at = writeVarint(at, zigzag(distance));
    if (kind != F.FIX_BYTES) continue;
    store<u64>(at, load<u64>(value));
    at += 8;
  }
  return at;
}
