/**
 * Remote write 1.0.
 *
 *     WriteRequest { timeseries = 1 { labels = 1 { name = 1, value = 2 }, samples = 2, exemplars = 3, histograms = 4 }
 *                    metadata = 3 }
 *
 * A series is known by the hash of its label fields as they came. They normally lie together; if not they are gathered first.
 */
import { METRIC_NAME_MISSING, varint } from "./canonical";
import { fieldTag, payloadAt, readField } from "./fields";
import { addressOf, reserve } from "./guarded-buffer";
import { hashHigh, hashLow, murmur3 } from "./hash";
import { listMetadata } from "./intake-extras";
import { bump } from "./intake-report";
import {
  beginSeries,
  finishSeries,
  malformed,
  noteCreatedTime,
  noteExemplar,
  noteHistogram,
  rejectSeries,
  takeSample,
  tenantSeed,
  WRONG_VERSION,
} from "./intake-series";
import { PAUSED, stepEnd } from "./intake-steps";
import { gathered } from "./intake-symbols";

const LABEL_TAG: u32 = 10;
const SAMPLE_TAG: u32 = 18;
const EXEMPLAR_TAG: u32 = 26;
const HISTOGRAM_TAG: u32 = 34;
/** Field 6, as in 2.0. Only bodies that this process translated from another protocol may have it. */
const CREATED_TAG: u32 = 48;

let walkAt: usize = 0;
let isEmpty = true;
/** Bits 4 and 5: the symbols and the series of 2.0. */
let otherFields: u32 = 0;

export function beginRequestV1(start: usize): void {
  walkAt = start;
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
      const code = walkSeries(payloadAt, next, hasCreatedTimes);
      if (code < 0) return code;
      isEmpty = false;
    } else if (tag == 26) {
      bump(88);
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

function walkSeries(start: usize, end: usize, hasCreatedTimes: bool): i32 {
  beginSeries(start, end);
  let p = start;
  let labelsAt = start;
  let labelsEnd: usize = 0;
  let scattered = false;
  // Every sender writes the labels first, and few are longer than 127 bytes: tag and length in one read (it may
  // run into the slack). Whatever looks different is left to the loop below.
  while (p < end) {
    const head: u32 = load<u16>(p);
    const next = p + 2 + (head >> 8);
    if ((head & 0x80ff) != LABEL_TAG || next > end) break;
    p = next;
  }
  if (p != start) labelsEnd = p;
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
  if (scattered) {
    labelsLength = gatherLabels(start, end);
    labelsAt = addressOf(gathered);
  }
  murmur3(labelsAt, labelsLength, tenantSeed);
  return finishSeries(hashLow, hashHigh, labelsAt, labelsLength);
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
