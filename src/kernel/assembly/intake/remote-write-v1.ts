/**
 * Remote write 1.0.
 *
 *     WriteRequest { timeseries = 1 { labels = 1 { name = 1, value = 2 }, samples = 2, exemplars = 3, histograms = 4 }
 *                    metadata = 3 }
 *
 * A series is known by the hash of its label fields as they came. They normally lie together; if not they are gathered first.
 */
import { varint } from "./canonical";
import { fieldTag, payloadAt, readField } from "./fields";
import { addressOf, reserve } from "../base/guarded-buffer";
import { hashHigh, hashLow, murmur3 } from "../base/hash";
import { listMetadata } from "./exemplars-metadata";
import { bump } from "./report";
import {
  beginSeries,
  finishSeries,
  lookUpSeries,
  malformed,
  noteCreatedTime,
  noteExemplar,
  noteHistogram,
  rejectSeries,
  takeSample,
  tenantSeed,
} from "./series";
import { stepEnd } from "./steps";
import { gathered } from "./symbols";
import { warmKnownSeries } from "./known-series";
import { REQUEST_METADATA } from "../../layout/intake-control";
import { METRIC_NAME_MISSING, PAUSED, WRONG_VERSION } from "../../layout/intake-codes";

const LABEL_TAG: u32 = 10;
const SAMPLE_TAG: u32 = 18;
const EXEMPLAR_TAG: u32 = 26;
const HISTOGRAM_TAG: u32 = 34;
/** Field 6, as in 2.0. Only bodies that this process translated from another protocol may have it. */
const CREATED_TAG: u32 = 48;

const AHEAD_SERIES: u32 = 32;
/** Per series: 0 hash of its leading labels, 16 u32 its start, 20 u32 the end of those labels, 24 u32 its end, 28 u32 its table entry or 0. */
const AHEAD_BYTES: u32 = 32;
const AHEAD: usize = memory.data(AHEAD_SERIES * AHEAD_BYTES, 16);
let aheadCount: u32 = 0;
/** Until a guess of `guessLabelsEnd` is wrong in this request. */
let mayGuess = true;

let walkAt: usize = 0;
let isEmpty = true;
/** Bits 4 and 5: the symbols and the series of 2.0. */
let otherFields: u32 = 0;

export function beginRequestV1(start: usize): void {
  walkAt = start;
  mayGuess = true;
  isEmpty = true;
  otherFields = 0;
}

export function walkRequestV1(end: usize, hasCreatedTimes: bool): i32 {
  let p = walkAt;
  for (const stop = stepEnd(p, end); p < stop; ) {
    const next = readField(p, end);
    if (next == 0) return malformed(p);
    const tag = fieldTag;
    if (tag == 10) {
      p = lookAhead(p, stop, end);
      for (let i: u32 = 0; i < aheadCount; i++) {
        const code = walkSeries(AHEAD + i * AHEAD_BYTES, hasCreatedTimes);
        if (code < 0) return code;
      }
      isEmpty = false;
      continue;
    }
    if (tag == 26) {
      bump(REQUEST_METADATA);
      listMetadata(<u32>payloadAt, <u32>(next - payloadAt));
      isEmpty = false;
    } else if (tag >> 3 == 1 || tag >> 3 == 3) return malformed(p);
    else if (tag == 34 || tag == 42) otherFields |= 1 << (tag >> 3);
    p = next;
  }
  walkAt = p;
  if (p < end) return PAUSED;
  return isEmpty && otherFields == 0x30 ? WRONG_VERSION : 0;
}

/**
 * Hashes the leading labels of the next series, and touches their places in the table. With shuffled series each lookup is two
 * cache misses, which overlap only if they are close together. Returns the field behind the last series taken.
 */
function lookAhead(p: usize, stop: usize, end: usize): usize {
  let count: u32 = 0;
  for (; count < AHEAD_SERIES && p < stop; count++) {
    const next = readField(p, end);
    if (next == 0 || fieldTag != 10) break;
    const start = payloadAt;
    const ahead = AHEAD + count * AHEAD_BYTES;
    store<u32>(ahead, start, 16);
    store<u32>(ahead, next, 24);
    hashLabels(ahead, start, guessLabelsEnd(start, next));
    p = next;
  }
  aheadCount = count;
  warmKnownSeries(AHEAD, AHEAD_BYTES, count);
  for (let i: u32 = 0; i < count; i++) confirmGuess(AHEAD + i * AHEAD_BYTES);
  return p;
}

// @ts-ignore: decorator
@inline
function hashLabels(ahead: usize, start: usize, labelsEnd: usize): void {
  murmur3(start, <u32>(labelsEnd - start), tenantSeed);
  store<u64>(ahead, hashLow);
  store<u64>(ahead, hashHigh, 8);
  store<u32>(ahead, labelsEnd, 20);
}

/**
 * Walking the labels is a chain of dependent loads. Most series end in their only sample, with a 6-byte time: a field of 18 bytes, or of
 * 9 if the value is zero.
 */
// @ts-ignore: decorator
@inline
function guessLabelsEnd(start: usize, end: usize): usize {
  if (mayGuess && end - start > 18) {
    const fieldBytes = select<u32>(18, 9, <u32>load<u16>(end - 18) == (SAMPLE_TAG | (16 << 8)));
    if (<u32>load<u16>(end - fieldBytes) == (SAMPLE_TAG | ((fieldBytes - 2) << 8))) return end - fieldBytes;
  }
  return skipShortLabels(start, end);
}

/** The table's keys are hashes of whole label fields, so a hit proves the guess. Otherwise the labels are walked. */
// @ts-ignore: decorator
@inline
function confirmGuess(ahead: usize): void {
  const entry = lookUpSeries(load<u64>(ahead), load<u64>(ahead, 8));
  store<u32>(ahead, entry, 28);
  if (entry != 0) return;
  const start = <usize>load<u32>(ahead, 16);
  const labelsEnd = skipShortLabels(start, load<u32>(ahead, 24));
  if (labelsEnd == load<u32>(ahead, 20)) return;
  mayGuess = false;
  hashLabels(ahead, start, labelsEnd);
}

/** Every sender writes the labels first, and few are longer than 127 bytes: tag and length in one read, which may run into the slack. */
// @ts-ignore: decorator
@inline
function skipShortLabels(p: usize, end: usize): usize {
  while (p < end) {
    const length: u32 = load<u8>(p, 1);
    const next = p + 2 + length;
    if ((load<u16>(p) & 0x80ff) != LABEL_TAG || next > end) break;
    p = next;
  }
  return p;
}

function walkSeries(ahead: usize, hasCreatedTimes: bool): i32 {
  const start = <usize>load<u32>(ahead, 16);
  const hashedEnd = <usize>load<u32>(ahead, 20);
  const end = <usize>load<u32>(ahead, 24);
  beginSeries(start, end);
  let p = hashedEnd;
  let labelsAt = start;
  let labelsEnd: usize = p == start ? 0 : p;
  let scattered = false;
  while (p < end) {
    const next = readField(p, end);
    if (next == 0) return malformed(p);
    const tag = fieldTag;
    if (tag == SAMPLE_TAG) {
      const code = takeSample(p, payloadAt, next);
      if (code < 0) return code;
    } else if (tag == LABEL_TAG) {
      if (labelsEnd == 0) labelsAt = p;
      else if (labelsEnd != p) scattered = true;
      labelsEnd = next;
    } else if (tag == HISTOGRAM_TAG) noteHistogram(p);
    else if (tag == EXEMPLAR_TAG) noteExemplar();
    else if (tag >> 3 <= 4) return malformed(p);
    else if (tag == CREATED_TAG && hasCreatedTimes) noteCreatedTime(<i64>varint);
    p = next;
  }
  if (labelsEnd == 0) return rejectSeries(METRIC_NAME_MISSING);
  let labelsLength = <u32>(labelsEnd - labelsAt);
  if (labelsEnd == hashedEnd) {
    return finishSeries(load<u64>(ahead), load<u64>(ahead, 8), load<u32>(ahead, 28), labelsAt, labelsLength);
  }
  if (scattered) {
    labelsLength = gatherLabels(start, end);
    labelsAt = addressOf(gathered);
  }
  murmur3(labelsAt, labelsLength, tenantSeed);
  return finishSeries(hashLow, hashHigh, 0, labelsAt, labelsLength);
}

/** Copies the label fields of a (well-formed) series together; returns their length. */
function gatherLabels(start: usize, end: usize): u32 {
  const target = reserve(gathered, 0, <u32>(end - start));
  let out = target;
  for (let p = start; p < end; ) {
    const next = readField(p, end);
    if (fieldTag == LABEL_TAG) {
      memory.copy(out, p, next - p);
      out += next - p;
    }
    p = next;
  }
  return <u32>(out - target);
}
