/**
 * Validates the histograms of a series as Prometheus and Mimir do, and applies the tenant's bucket limit. A valid message goes
 * into the row as it came.
 *
 *     messages   u64 for each sample of the series, 0 for a float: address << 32 | length, or with REWRITTEN the offset in
 *                `rewritten` in place of the address
 */
import * as B from "../base/buffer";
import { varint } from "./canonical";
import { fieldTag, readField } from "./fields";
import { addressOf, guardIntact, newBuffer, reserve } from "../base/guarded-buffer";
import { hadInvalidLayout, messageTime, parseHistogram, writeHistogram } from "../histogram/message";
import * as H from "../histogram/record";
import { reduceResolution, SCHEMA_MAX } from "./resolution";
import { bump, explained, setting } from "./report";
import { appendMessage, sampleCount, startAges, times, values } from "./rows";
import { BUCKETS_MAX, REDUCED_HISTOGRAMS, REDUCES_BUCKETS, ROW_HISTOGRAMS } from "../../layout/intake-control";
import {
  BOUNDS_INFINITE,
  BOUNDS_MISMATCH,
  BOUNDS_UNORDERED,
  COUNT_MISMATCH,
  COUNT_TOO_SMALL,
  CUSTOM_NOT_REDUCIBLE,
  INVALID,
  INVALID_SCHEMA,
  NEGATIVE_BUCKET,
  NEGATIVE_OFFSET,
  NOT_REDUCIBLE,
  SPANS_MISMATCH,
  TOO_MANY_BUCKETS,
} from "../../layout/intake-codes";

/** Far beyond the buckets of any float64, and small enough that the gap between two fits a span. */
const INDEX_MAX: i64 = 1 << 29;
/** Prometheus reserves the schemas up to this one, and reduces those above SCHEMA_MAX. */
const SCHEMA_RESERVED_MAX: i32 = 52;
const REWRITTEN: u64 = 0x80000000;
const START_TIME_TAG: u32 = 17 << 3;

export let messages: usize = 0;
let merged: usize = 0;
let parsed: usize = 0;
let reduced: usize = 0;
let rewritten: usize = 0;

/** Of the histogram checked last. */
export let histogramTime: i64 = 0;
export let histogramSum: u64 = 0;
let message: u64 = 0;

export function prepareHistograms(): void {
  messages = newBuffer();
  merged = newBuffer();
  parsed = B.newBuffer();
  reduced = B.newBuffer();
  rewritten = B.newBuffer();
}

export function histogramsIntact(): bool {
  return guardIntact(messages) && guardIntact(merged);
}

export function beginMessages(floats: u32): void {
  B.setBufferLength(rewritten, 0);
  if (floats != 0) memory.fill(reserve(messages, 0, floats << 3), 0, floats << 3);
}

/** The histogram checked last is sample number `index` of its series. */
export function keepMessage(index: u32): void {
  store<u64>(reserve(messages, index << 3, (index + 1) << 3) + (index << 3), message);
}

/** Before `appendRow`, for the samples of [sampleCount, count). */
export function appendMessages(count: u32): void {
  for (let sample = sampleCount; sample < count; sample++) {
    const one = load<u64>(addressOf(messages) + ((sample - sampleCount) << 3));
    if (one == 0) continue;
    const base = (one & REWRITTEN) != 0 ? B.bufferAddress(rewritten) : 0;
    appendMessage(sample, base + <usize>(one >> 32), <u32>(one & (REWRITTEN - 1)));
    bump(ROW_HISTOGRAMS);
  }
}

/** Merges the series' floats, which come first, and its histograms by time. Each kind keeps its order. */
export function mergeByTime(floats: u32, samples: u32): void {
  const timesAt = addressOf(times) + (sampleCount << 3);
  const valuesAt = addressOf(values) + (sampleCount << 3);
  const agesAt = addressOf(startAges) + (sampleCount << 2);
  const messagesAt = addressOf(messages);
  const bytes = floats << 3;
  const end = samples << 3;
  const copy = reserve(merged, 0, (bytes << 1) + (bytes >> 1));
  const agesCopy = copy + (bytes << 1);
  memory.copy(copy, timesAt, bytes);
  memory.copy(copy + bytes, valuesAt, bytes);
  memory.copy(agesCopy, agesAt, bytes >> 1);
  for (let float: u32 = 0, other = bytes, to: u32 = 0; float < bytes; to += 8) {
    const takesFloat = other == end || load<i64>(copy + float) <= load<i64>(timesAt + other);
    store<u64>(timesAt + to, load<u64>(takesFloat ? copy + float : timesAt + other));
    store<u64>(valuesAt + to, load<u64>(takesFloat ? copy + bytes + float : valuesAt + other));
    store<u64>(messagesAt + to, takesFloat ? 0 : load<u64>(messagesAt + other));
    store<u32>(agesAt + (to >> 1), load<u32>(takesFloat ? agesCopy + (float >> 1) : agesAt + (other >> 1)));
    if (takesFloat) float += 8;
    else other += 8;
  }
}

/** `start_timestamp` of a well-formed message, or 0. */
export function startTimeOf(p: usize, end: usize): i64 {
  let time: i64 = 0;
  while (p != 0 && p < end) {
    p = readField(p, end);
    if (fieldTag == START_TIME_TAG) time = <i64>varint;
  }
  return time;
}

/** The Histogram message in [p, end): 0 if it may be stored, otherwise its code. */
export function checkHistogram(p: usize, end: usize): i32 {
  B.setBufferLength(parsed, 0);
  let record = parseHistogram(p, end, parsed);
  histogramTime = messageTime;
  if (record == 0) {
    if (!hadInvalidLayout) return invalid(0);
    record = B.bufferAddress(parsed);
    if (!isOnlyTooFine(record)) return layoutFault(record);
  }
  histogramSum = load<u64>(record, H.SUM);
  const isCustom = load<i32>(record, H.SCHEMA) == H.CUSTOM_SCHEMA;
  let code = isCustom ? checkBounds(record) : checkIndexes(record);
  if (code == 0) code = checkCounts(record);
  if (code != 0) return code;
  const isTooFine = load<i32>(record, H.SCHEMA) > SCHEMA_MAX;
  if (isTooFine) record = reduceResolution(record, u32.MAX_VALUE, reduced);
  const limit = setting(BUCKETS_MAX);
  const buckets = H.totalBuckets(record);
  if (buckets > limit) {
    if (isCustom) return explained(CUSTOM_NOT_REDUCIBLE, buckets, limit);
    if (setting(REDUCES_BUCKETS) == 0) return explained(TOO_MANY_BUCKETS, buckets, limit);
    record = reduceResolution(record, limit, isTooFine ? parsed : reduced);
    if (record == 0) return explained(NOT_REDUCIBLE, buckets, limit);
    bump(REDUCED_HISTOGRAMS);
  } else if (p != end && !isTooFine) {
    message = ((<u64>p) << 32) | (end - p);
    return 0;
  }
  // Also an empty message, which in a row would stand for a float.
  const offset = B.bufferLength(rewritten);
  writeHistogram(record, rewritten);
  message = ((<u64>offset) << 32) | REWRITTEN | (B.bufferLength(rewritten) - offset);
  return 0;
}

function invalid(cause: u32): i32 {
  return explained(INVALID, cause, 0);
}

/** Whether the layout would be valid with a lower schema. */
function isOnlyTooFine(record: usize): bool {
  const schema = load<i32>(record, H.SCHEMA);
  if (schema <= SCHEMA_MAX || schema > SCHEMA_RESERVED_MAX) return false;
  store<i32>(record, SCHEMA_MAX, H.SCHEMA);
  const isValid = H.hasValidLayout(record);
  store<i32>(record, schema, H.SCHEMA);
  return isValid;
}

/** Why `hasValidLayout` is false. */
function layoutFault(record: usize): i32 {
  const schema = load<i32>(record, H.SCHEMA);
  const isCustom = schema == H.CUSTOM_SCHEMA;
  const bounds = load<u32>(record, H.BOUND_COUNT);
  if (!isCustom && (schema < -4 || schema > SCHEMA_RESERVED_MAX)) return explained(INVALID_SCHEMA, schema, 0);
  if (!isCustom && bounds != 0) return invalid(1);
  if (isCustom && (H.spanCount(record, H.NEGATIVE) | H.bucketCount(record, H.NEGATIVE)) != 0) return invalid(2);
  let covered: i64 = 0;
  for (let side: u32 = 0; side < 2; side++) {
    const spans = H.spansOf(record, side);
    let buckets: i64 = 0;
    for (let i: u32 = 0, n = H.spanCount(record, side); i < n; i++) {
      const offset = load<i32>(spans + (i << 3));
      if (offset < 0 && (i != 0 || isCustom)) return explained(NEGATIVE_OFFSET, i + 1, offset);
      covered += offset;
      buckets += <i64>load<u32>(spans + (i << 3), 4);
    }
    const present = H.bucketCount(record, side);
    if (buckets != <i64>present) return explained(SPANS_MISMATCH, <f64>buckets, present);
    covered += buckets;
  }
  return explained(BOUNDS_MISMATCH, bounds, <f64>covered);
}

function checkBounds(record: usize): i32 {
  const isZeroEmpty = H.isEmptyCount(load<u64>(record, H.ZERO_COUNT), H.isFloat(record));
  if (!isZeroEmpty || load<f64>(record, H.ZERO_THRESHOLD) != 0) return invalid(3);
  const bounds = H.boundsOf(record);
  let previous: f64 = -Infinity;
  for (let i: u32 = 0, n = load<u32>(record, H.BOUND_COUNT); i < n; i++) {
    const bound = load<f64>(bounds + (i << 3));
    // Written so that NaN fails. The first bound may be -Inf.
    if (!(i == 0 ? bound >= previous : bound > previous)) return explained(BOUNDS_UNORDERED, previous, bound);
    previous = bound;
  }
  return previous == Infinity ? BOUNDS_INFINITE : 0;
}

function checkIndexes(record: usize): i32 {
  // The limit is for the schema that is stored.
  const indexMax = INDEX_MAX << <i64>min<i32>(max<i32>(load<i32>(record, H.SCHEMA) - SCHEMA_MAX, 0), 32);
  for (let side: u32 = 0; side < 2; side++) {
    const spans = H.spansOf(record, side);
    let index: i64 = 0;
    for (let i: u32 = 0, n = H.spanCount(record, side); i < n; i++) {
      index += <i64>load<i32>(spans + (i << 3)) + <i64>load<u32>(spans + (i << 3), 4);
      if (index > indexMax || index < -indexMax) return invalid(4);
    }
  }
  return 0;
}

function checkCounts(record: usize): i32 {
  const start = H.bucketsOf(record, H.POSITIVE);
  const end = start + (H.totalBuckets(record) << 3);
  if (H.isFloat(record)) {
    // Sums of floats are not exact, so the count is not compared.
    for (let at = start; at < end; at += 8) {
      if (load<f64>(at) < 0) return explained(NEGATIVE_BUCKET, load<f64>(at), 0);
    }
    return 0;
  }
  let total = load<u64>(record, H.ZERO_COUNT);
  for (let at = start; at < end; at += 8) {
    const bucket = load<i64>(at);
    if (bucket < 0) return explained(NEGATIVE_BUCKET, <f64>bucket, 0);
    total += <u64>bucket;
    if (total < <u64>bucket) return invalid(5);
  }
  const count = load<u64>(record, H.COUNT);
  if (total == count) return 0;
  // Observations of NaN are in the count but in no bucket.
  if (!isNaN<f64>(load<f64>(record, H.SUM))) return explained(COUNT_MISMATCH, <f64>total, <f64>count);
  return total > count ? explained(COUNT_TOO_SMALL, <f64>total, <f64>count) : 0;
}
