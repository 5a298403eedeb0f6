/**
 * One series of a request, of either protocol version: its samples are collected while its fields are walked, then it is looked
 * up and becomes a row.
 *
 * A series whose raw hash the table knows (known-series.ts) is valid and has its id at hand; any other goes through canonical.ts.
 * A series that breaks a rule, or one of whose floats does, is left out as a whole and recorded; an invalid histogram is left out
 * alone. The rest goes on.
 */
import { areStarts, blamedSlot, canonical, canonicalise, canonicalLength, haClusterLength, restoreOtlpPart } from "./canonical";
import { extraBytes, seededWithExtraLabels } from "./extra-labels";
import { putOrigin, seriesOrigin } from "./origins";
import { hasOtlpParts, putStartRow } from "./otlp-parts";
import { relabels } from "./relabel";
import { fieldTag, payloadAt, readField } from "./fields";
import { addressOf, newBuffer } from "../base/guarded-buffer";
import { internHaPair, UNTRACKED } from "./ha-pairs";
import { hashHigh, hashLow, murmur3 } from "../base/hash";
import { listExemplars } from "./exemplars-metadata";
import {
  appendMessages,
  beginMessages,
  checkHistogram,
  histogramSum,
  histogramTime,
  keepMessage,
  mergeByTime,
  messages,
  startTimeOf,
} from "./histograms";
import { add, blame, bump, control, countDropped, setting } from "./report";
import {
  appendHaPair,
  clearHaPairs,
  appendLabels,
  appendRow,
  dropDuplicates,
  firstDuplicate,
  growSamples,
  rowCount,
  sampleCapacity,
  sampleCount,
  startAges,
  times,
  values,
} from "./rows";
import { expandRefs, gathered, hasQuantileLabel } from "./symbols";
import { DROPPED, findSeries, insertSeries } from "./known-series";
import { tokenOf } from "./ring-token";
import { readSample, sampleStartTime, sampleTime, sampleValue } from "./sample";
import {
  DECODED_BYTES_MAX,
  DROPPED_EXEMPLARS,
  HA_CLUSTER_BYTES,
  HA_PAIRS,
  HISTOGRAMS_IGNORED,
  HISTOGRAM_MODE,
  IGNORED_HISTOGRAMS,
  INFO_LABELS_MAX,
  IS_FIRST_PASS,
  IS_RESEND,
  LABELS_MAX,
  MALFORMED_AT,
  NAME_BYTES_MAX,
  REQUEST_EXEMPLARS,
  REQUEST_HISTOGRAMS,
  REQUEST_SAMPLES,
  REQUEST_SERIES,
  SERIES_WITH_DUPLICATES,
  START_TIMES,
  START_AGE_MAX_MS,
  TENANT_NAME_BYTES,
  TENANT_NUMBER,
  TIME_MAX,
  TIME_MIN,
  UNKNOWN_SERIES,
  UTF8_NAMES,
  VALUE_BYTES_MAX,
  WANTED_ROWS,
  WANTS_ZEROS,
} from "../../layout/intake-control";
import {
  DUPLICATE_TIMESTAMPS,
  LABELS_TOO_LARGE,
  MALFORMED,
  METRIC_NAME_MISSING,
  SERIES_DROPPED,
  TOO_FAR_IN_FUTURE,
  TOO_FAR_IN_PAST,
  TOO_MANY_SAMPLES,
} from "../../layout/intake-codes";
import { HA_PAIR_REFUSED } from "../../layout/intake-buffers";

/** Metric types of 2.0. The others are kinds of gauges. */
const TYPE_UNKNOWN: u32 = 0;
const TYPE_COUNTER: u32 = 1;
const TYPE_HISTOGRAM: u32 = 3;
const TYPE_SUMMARY: u32 = 5;

export let tenantName: usize = 0;
export let wanted: usize = 0;
let hashSeed: u64 = 0;

// Of the request.
export let tenantSeed: u64 = 0;
export let latestTime: i64 = 0;
let decodedAt: usize = 0;
let isVersion2: bool = false;
/** Rows passed, written or not: in the resend pass the numbers of the first pass. */
let rowNumber: u32 = 0;
let wantedIndex: u32 = 0;
let timeMax: i64 = 0;
let timeMin: i64 = 0;
let tenant: u32 = 0;
let resend: bool = false;
/** Rows have a column of pairs only from the tenant's first pair on. */
let hasPairs: bool = false;
let capacity: u32 = 0;
let hasOrigins: bool = false;

// Of the series. Its samples are [sampleCount, count): kept, or forgotten by leaving sampleCount as it is.
let seriesAt: usize = 0;
let seriesEnd: usize = 0;
let count: u32 = 0;
let rising: bool = true;
let latest: i64 = 0;
let badSample: i32 = 0;
let badTime: i64 = 0;
let histograms: u32 = 0;
let firstHistogramAt: usize = 0;
let hasExemplars: bool = false;
let createdTime: i64 = 0;
let hasSampleStarts: bool = false;
let metricType: u32 = 0;
let isStarts: bool = false;
/** `validate` sets these. */
let validLow: u64 = 0;
let validHigh: u64 = 0;
let validToken: u32 = 0;
/** After `finishSeries`: the labels are valid and relabelling keeps the series. */
export let isSeriesValid: bool = false;

export function prepareSeries(seed: u64): void {
  hashSeed = seed;
  tenantName = newBuffer();
  wanted = newBuffer();
}

/** After `beginRows`. */
export function beginRequest(start: usize, version2: bool): void {
  decodedAt = start;
  isVersion2 = version2;
  rowNumber = 0;
  wantedIndex = 0;
  latestTime = i64.MIN_VALUE;
  timeMax = <i64>load<f64>(control, TIME_MAX);
  timeMin = <i64>load<f64>(control, TIME_MIN);
  tenant = load<u32>(control, TENANT_NUMBER);
  // A sender must not find a series in the table that only the translation of OTLP may write.
  tenantSeed = seededWithExtraLabels((hasOtlpParts ? ~hashSeed : hashSeed) ^ (<u64>tenant * 0x9e3779b97f4a7c15));
  hasOrigins = relabels || extraBytes != 0;
  resend = load<u32>(control, IS_RESEND) != 0;
  hasPairs = load<u16>(control, HA_CLUSTER_BYTES) != 0 && load<u16>(control, HA_PAIRS) != 0;
  capacity = sampleCapacity();
}

export function malformed(at: usize): i32 {
  store<u32>(control, <u32>(at - decodedAt), MALFORMED_AT);
  return MALFORMED;
}

// @ts-ignore: decorator
@inline
export function beginSeries(start: usize, end: usize): void {
  seriesAt = start;
  seriesEnd = end;
  count = sampleCount;
  rising = true;
  latest = i64.MIN_VALUE;
  badSample = 0;
  histograms = 0;
  hasExemplars = false;
  createdTime = 0;
  hasSampleStarts = false;
  metricType = TYPE_UNKNOWN;
  isStarts = false;
  bump(REQUEST_SERIES);
}

/** Histograms are read once the series is known to be valid. */
export function noteHistogram(fieldAt: usize): void {
  if (histograms++ == 0) firstHistogramAt = fieldAt;
  bump(REQUEST_HISTOGRAMS);
}

export function noteExemplar(): void {
  hasExemplars = true;
  bump(REQUEST_EXEMPLARS);
}

export function noteCreatedTime(time: i64): void {
  createdTime = time;
}

export function noteMetricType(type: u32): void {
  metricType = type;
}

/** The Sample in [p, end). 0, or a negative code. */
// @ts-ignore: decorator
@inline
export function takeSample(fieldAt: usize, p: usize, end: usize): i32 {
  let time: i64 = 0;
  let value: u64 = 0;
  let startAge: u32 = 0;
  let packed: u64 = 0;
  let last: u64 = 0;
  // Senders leave a value of 0 out.
  const hasValue = load<u8>(p) == 9;
  const timeAt = hasValue ? p + 9 : p;
  // 09 value 10 timestamp of up to 8 bytes, as every sender writes it. Reads at most into the slack.
  if (load<u8>(timeAt) == 16) {
    packed = load<u64>(timeAt, 1);
    last = ~packed & 0x8080808080808080;
  }
  if (last != 0 && timeAt + 1 + <usize>((ctz<u64>(last) + 1) >> 3) == end) {
    value = hasValue ? load<u64>(p, 1) : 0;
    packed &= (last ^ (last - 1)) & 0x7f7f7f7f7f7f7f7f;
    packed = (packed & 0x007f007f007f007f) | ((packed & 0x7f007f007f007f00) >> 1);
    packed = (packed & 0x00003fff00003fff) | ((packed & 0x3fff00003fff0000) >> 2);
    time = <i64>((packed & 0x0fffffff) | ((packed & 0x0fffffff00000000) >> 4));
  } else {
    if (!readSample(p, end)) return malformed(fieldAt);
    time = sampleTime;
    value = sampleValue;
    startAge = sampleStartAge(sampleStartTime, time);
  }
  if ((time > timeMax || time < timeMin) && badSample == 0) {
    badSample = time > timeMax ? TOO_FAR_IN_FUTURE : TOO_FAR_IN_PAST;
    badTime = time;
  }
  return putSample(time, value, startAge);
}

/** 0 if the start is not set, not before the sample, or too old for a zero. */
function startAgeOf(start: i64, time: i64): u32 {
  return start == 0 || start >= time || start < timeMin || <u64>(time - start) > <u64>START_AGE_MAX_MS ? 0 : <u32>(time - start);
}

/** Later revisions of 2.0 have a start timestamp in each sample, in place of the series' created timestamp. */
function sampleStartAge(start: i64, time: i64): u32 {
  const age = isVersion2 ? startAgeOf(start, time) : 0;
  if (age != 0) hasSampleStarts = true;
  return age;
}

/** Gives samples without a start of their own the series' created timestamp, or clears all if the series does not start at zero. */
function finishStartAges(): void {
  const timesAt = addressOf(times);
  const agesAt = addressOf(startAges);
  let found: u32 = 0;
  for (let i = <usize>sampleCount; i < <usize>count; i++) {
    let age = load<u32>(agesAt + (i << 2));
    if (age == 0) age = startAgeOf(createdTime, load<i64>(timesAt + (i << 3)));
    store<u32>(agesAt + (i << 2), age);
    if (age != 0) found++;
  }
  if (found == 0) return;
  if (setting(WANTS_ZEROS) != 0 && startsAtZero()) add(START_TIMES, found);
  else memory.fill(agesAt + ((<usize>sampleCount) << 2), 0, (<usize>(count - sampleCount)) << 2);
}

function startsAtZero(): bool {
  // A summary's quantiles have the type and the start of its sum and count.
  if (metricType == TYPE_SUMMARY || metricType == TYPE_UNKNOWN) return !isVersion2 || !hasQuantileLabel();
  return metricType == TYPE_COUNTER || metricType == TYPE_HISTOGRAM;
}

// @ts-ignore: decorator
@inline
function putSample(time: i64, value: u64, startAge: u32): i32 {
  const at = count;
  if (at >= capacity) {
    if (!growSamples(at)) return TOO_MANY_SAMPLES;
    capacity = sampleCapacity();
  }
  store<i64>(addressOf(times) + ((<usize>at) << 3), time);
  store<u64>(addressOf(values) + ((<usize>at) << 3), value);
  store<u32>(addressOf(startAges) + ((<usize>at) << 2), startAge);
  count = at + 1;
  // Equal first timestamps at i64.MIN are out of range anyway.
  if (time <= latest) rising = false;
  else latest = time;
  return 0;
}

function blameSeries(code: i32, samples: u32, time: i64, slot: usize): i32 {
  if (!isStarts) blame(code, <u32>(seriesAt - decodedAt), <u32>(seriesEnd - seriesAt), samples, time, slot);
  return 0;
}

/** In place of `finishSeries`. */
export function rejectSeries(code: i32): i32 {
  add(REQUEST_SAMPLES, count - sampleCount);
  return blameSeries(code, count - sampleCount + histograms, 0, 0);
}

export function lookUpSeries(rawLow: u64, rawHigh: u64): usize {
  return findSeries(rawLow, rawHigh, tenant);
}

/**
 * `rawLow/High`: the series' key in the table; `found`: its entry, or 0 to look it up. The label fields are those of 1.0; in 2.0 they
 * are made when needed.
 */
export function finishSeries(rawLow: u64, rawHigh: u64, found: usize, labelsAt: usize, labelsLength: u32): i32 {
  const floats = count - sampleCount;
  isStarts = hasOtlpParts && areStarts(labelsAt, labelsLength);
  if (!isStarts) add(REQUEST_SAMPLES, floats);
  isSeriesValid = false;
  if (hasOrigins && <u64>extraBytes * setting(REQUEST_SERIES) > <u64>setting(DECODED_BYTES_MAX)) return LABELS_TOO_LARGE;
  const entry = found != 0 ? found : lookUpSeries(rawLow, rawHigh);
  // Whether `canonical` has this series' labels.
  let hasLabels = entry == 0;
  let idLow: u64 = 0;
  let idHigh: u64 = 0;
  let token: u32 = 0;
  let haPair: u32 = 0;
  if (entry != 0) {
    idLow = load<u64>(entry, 16);
    idHigh = load<u64>(entry, 24);
    token = load<u32>(entry, 32);
    haPair = load<u32>(entry, 44);
    if (haPair == DROPPED) return dropSeries(floats);
  } else {
    bump(UNKNOWN_SERIES);
    let code = validate(labelsAt, labelsLength, false);
    if (code == 0 && haClusterLength != 0) {
      haPair = internHaPair(tenant);
      if (haPair == UNTRACKED) code = validate(labelsAt, labelsLength, true);
      else if (!hasPairs) clearHaPairs();
      hasPairs = hasPairs || haPair != UNTRACKED;
    }
    if (code < 0) return malformed(seriesAt);
    if (code == SERIES_DROPPED) {
      if (!resend) insertSeries(rawLow, rawHigh, tenant, 0, 0, 0, DROPPED);
      return dropSeries(floats);
    }
    if (code > 0) return blameSeries(code, floats + histograms, 0, code == METRIC_NAME_MISSING ? 0 : blamedSlot);
    idLow = validLow;
    idHigh = validHigh;
    token = validToken;
    // The resend pass works by the limits of the first one, which may be others by now: it teaches the table nothing.
    if (!resend && haPair != HA_PAIR_REFUSED) {
      insertSeries(rawLow, rawHigh, tenant, idLow, idHigh, token, haPair, seriesOrigin());
    }
  }
  const keepsReplica = haPair == UNTRACKED;
  if (keepsReplica) haPair = 0;
  if (badSample != 0) return blameSeries(badSample, floats + histograms, badTime, 0);
  isSeriesValid = true;
  // A series new to this table is likely new to the ingester: its labels go along, which spares a second pass.
  let sendsLabels = hasLabels;
  if (hasExemplars && setting(IS_FIRST_PASS) != 0) {
    if (!hasLabels && validate(labelsAt, labelsLength, keepsReplica) != 0) return malformed(seriesAt);
    hasLabels = true;
    listExemplars(seriesAt, seriesEnd, isVersion2 ? 34 : 26, idLow, idHigh, token, haPair);
  }
  if (histograms != 0 && !takeHistograms()) return TOO_MANY_SAMPLES;
  if (count == sampleCount) return 0;
  const hasHistograms = count - sampleCount > floats;
  if (!rising) orderSamples(floats, hasHistograms);
  const number = rowNumber++;
  if (resend) {
    if (wantedIndex >= load<u32>(control, WANTED_ROWS)) return 0;
    if (load<u32>(addressOf(wanted) + ((<usize>wantedIndex) << 2)) != number) return 0;
    wantedIndex++;
    sendsLabels = true;
  }
  if (createdTime != 0 || hasSampleStarts) finishStartAges();
  if (sendsLabels && !hasLabels) {
    if (validate(labelsAt, labelsLength, keepsReplica) != 0) return malformed(seriesAt);
    // For the same reason: an id must be that of the labels it goes with.
    idLow = validLow;
    idHigh = validHigh;
    token = validToken;
  }
  appendLabels(sendsLabels);
  if (hasPairs) appendHaPair(haPair);
  if (hasOrigins) {
    const origin = entry != 0 ? load<u32>(entry, 40) >> 8 : seriesOrigin();
    putOrigin(rowCount, origin);
  }
  if (hasOtlpParts) putStartRow(rowCount, isStarts);
  if (hasHistograms) appendMessages(count);
  appendRow(idLow, idHigh, token, count);
  latestTime = max<i64>(latestTime, latest);
  return 0;
}

function dropSeries(floats: u32): i32 {
  if (hasExemplars) {
    const tag: u32 = isVersion2 ? 34 : 26;
    for (let p = seriesAt; p < seriesEnd; ) {
      p = readField(p, seriesEnd);
      if (fieldTag == tag) bump(DROPPED_EXEMPLARS);
    }
  }
  return isStarts ? 0 : countDropped(floats, histograms);
}

/** Appends the valid histograms to the floats. False when the request has more samples than it may. */
function takeHistograms(): bool {
  const mode = setting(HISTOGRAM_MODE);
  if (mode != 0) {
    if (mode == HISTOGRAMS_IGNORED) add(IGNORED_HISTOGRAMS, histograms);
    else blameSeries(<i32>mode, histograms, 0, 0);
    return true;
  }
  beginMessages(count - sampleCount);
  const tag: u32 = isVersion2 ? 26 : 34;
  for (let p = firstHistogramAt; p < seriesEnd; ) {
    p = readField(p, seriesEnd);
    if (fieldTag != tag) continue;
    const messageAt = payloadAt;
    let code = checkHistogram(messageAt, p);
    const time = histogramTime;
    if (code == 0 && time > timeMax) code = TOO_FAR_IN_FUTURE;
    if (code == 0 && time < timeMin) code = TOO_FAR_IN_PAST;
    if (code != 0) {
      blameSeries(code, 1, time, 0);
      continue;
    }
    const startAge = isVersion2 ? sampleStartAge(startTimeOf(messageAt, p), time) : 0;
    keepMessage(count - sampleCount);
    if (putSample(time, histogramSum, startAge) < 0) return false;
  }
  return true;
}

function orderSamples(floats: u32, hasHistograms: bool): void {
  // The two kinds come in separate fields, so only their times tell how a series changed its type.
  if (hasHistograms && floats != 0) mergeByTime(floats, count - sampleCount);
  const kept = dropDuplicates(count, hasHistograms ? addressOf(messages) : 0);
  if (kept == count) return;
  bump(SERIES_WITH_DUPLICATES);
  blameSeries(DUPLICATE_TIMESTAMPS, count - kept, firstDuplicate, 0);
  count = kept;
}

function validate(labelsAt: usize, labelsLength: u32, keepsReplica: bool): i32 {
  if (isVersion2) {
    labelsLength = expandRefs();
    labelsAt = addressOf(gathered);
  }
  const code = canonicalise(
    labelsAt,
    labelsLength,
    load<u32>(control, UTF8_NAMES) != 0,
    load<u32>(control, LABELS_MAX),
    load<u32>(control, INFO_LABELS_MAX),
    load<u32>(control, NAME_BYTES_MAX),
    load<u32>(control, VALUE_BYTES_MAX),
    keepsReplica,
  );
  if (code != 0) return code;
  hashCanonical();
  validToken = tokenOf(addressOf(tenantName), load<u32>(control, TENANT_NAME_BYTES), validLow, validHigh);
  if (restoreOtlpPart()) hashCanonical();
  return 0;
}

function hashCanonical(): void {
  murmur3(addressOf(canonical), canonicalLength, 0);
  validLow = hashLow;
  validHigh = hashHigh;
}
