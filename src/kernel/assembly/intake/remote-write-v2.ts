/**
 * Remote write 2.0.
 *
 *     Request { symbols = 4
 *               timeseries = 5 { labels_refs = 1, samples = 2, histograms = 3, exemplars = 4,
 *                                metadata = 5 { type = 1, help_ref = 3, unit_ref = 4 }, created_timestamp = 6 } }
 */
import { varint } from "./canonical";
import { fieldTag, payloadAt, readField } from "./fields";
import { listSeriesMetadata } from "./exemplars-metadata";
import { bump, control, explained } from "./report";
import {
  beginSeries,
  finishSeries,
  isSeriesValid,
  malformed,
  noteCreatedTime,
  noteExemplar,
  noteHistogram,
  noteMetricType,
  rejectSeries,
  takeSample,
  tenantSeed,
} from "./series";
import { stepEnd } from "./steps";
import {
  addSymbol,
  badRef,
  clearRefs,
  clearSymbols,
  hashRefs,
  readRefs,
  refCount,
  refsHigh,
  refsLow,
  refsTextBytes,
  symbolCount,
} from "./symbols";
import { DECODED_BYTES_MAX, LABEL_BYTES, REQUEST_METADATA, SYMBOL_COUNT } from "../../layout/intake-control";
import {
  FIRST_SYMBOL_NOT_EMPTY,
  LABELS_TOO_LARGE,
  METRIC_NAME_MISSING,
  PAUSED,
  SYMBOL_REFERENCE_INVALID,
  TOO_MANY_SYMBOLS,
  WRONG_VERSION,
} from "../../layout/intake-codes";

/** Bytes that the labels of all series so far stand for. A few references can name a long symbol many times. */
let labelTextBytes: u64 = 0;

/** Of the series being read. */
let metricType: u32 = 0;
let helpRef: u32 = 0;
let unitRef: u32 = 0;

/** The next field of the pass over symbols, and of the pass over series. */
let symbolsAt: usize = 0;
let seriesAt: usize = 0;

export function beginRequestV2(start: usize, end: usize): void {
  clearSymbols();
  labelTextBytes = 0;
  symbolsAt = start;
  seriesAt = end;
}

export function walkRequestV2(start: usize, end: usize): i32 {
  // A symbol that is used takes more than 6 bytes with its reference, unless it is one of the few short ones.
  const symbolsMax = max<u32>(<u32>(end - start) / 6, 65536);
  // Symbols may follow the series that use them.
  let p = symbolsAt;
  for (const stop = stepEnd(p, end); p < stop; ) {
    const next = readField(p, end);
    if (next == 0) return malformed(p);
    const tag = fieldTag;
    if (tag == 34) {
      if (symbolCount == 0 && next != payloadAt) return FIRST_SYMBOL_NOT_EMPTY;
      if (symbolCount >= symbolsMax) return TOO_MANY_SYMBOLS;
      addSymbol(payloadAt, <u32>(next - payloadAt), tenantSeed);
    } else if (tag == 42) seriesAt = min<usize>(seriesAt, p);
    else if (tag == 10 || tag == 26) return WRONG_VERSION;
    else if (tag >> 3 == 4 || tag >> 3 == 5) return malformed(p);
    p = next;
  }
  symbolsAt = p;
  if (p < end) return PAUSED;
  store<u32>(control + SYMBOL_COUNT, symbolCount);
  p = seriesAt;
  for (const stop = stepEnd(p, end); p < stop; ) {
    const next = readField(p, end);
    if (fieldTag == 42) {
      const code = walkSeries(payloadAt, next);
      if (code < 0) return code;
    }
    p = next;
  }
  seriesAt = p;
  if (p < end) return PAUSED;
  store<u32>(control + LABEL_BYTES, <u32>labelTextBytes);
  return 0;
}

function walkSeries(start: usize, end: usize): i32 {
  beginSeries(start, end);
  clearRefs();
  metricType = 0;
  helpRef = 0;
  unitRef = 0;
  for (let p = start; p < end; ) {
    const next = readField(p, end);
    if (next == 0) return malformed(p);
    const tag = fieldTag;
    if (tag == 18) {
      const code = takeSample(p, payloadAt, next);
      if (code < 0) return code;
    } else if (tag == 10 || tag == 8) {
      // Packed or not, the payload is varints.
      if (!readRefs(payloadAt, next)) return malformed(p);
    } else if (tag == 42) {
      if (!readMetadata(payloadAt, next)) return malformed(p);
    } else if (tag == 26) noteHistogram(p);
    else if (tag == 34) noteExemplar();
    else if (tag == 48) noteCreatedTime(<i64>varint);
    else if (tag >> 3 <= 6) return malformed(p);
    p = next;
  }
  if ((refCount & 1) != 0) return rejectSeries(explained(SYMBOL_REFERENCE_INVALID, -1, refCount));
  if (!hashRefs()) return rejectSeries(explained(SYMBOL_REFERENCE_INVALID, badRef, symbolCount));
  if (refCount == 0) return rejectSeries(METRIC_NAME_MISSING);
  const lastRef = max<u32>(helpRef, unitRef);
  if (lastRef >= symbolCount) return rejectSeries(explained(SYMBOL_REFERENCE_INVALID, lastRef, symbolCount));
  labelTextBytes += refsTextBytes + (refsTextBytes >> 7) + refCount;
  if (labelTextBytes > <u64>load<u32>(control, DECODED_BYTES_MAX)) return LABELS_TOO_LARGE;
  noteMetricType(metricType);
  const code = finishSeries(refsLow, refsHigh, 0, 0, 0);
  if ((metricType | lastRef) != 0) {
    bump(REQUEST_METADATA);
    if (isSeriesValid) listSeriesMetadata(metricType, helpRef, unitRef);
  }
  return code;
}

function readMetadata(p: usize, end: usize): bool {
  while (p < end) {
    let tag: u32 = load<u8>(p);
    let value: u32 = load<u8>(p, 1);
    if ((tag == 8 || tag == 24 || tag == 32) && (value & <u32>load<u8>(p, 2)) < 128) {
      // A varint of one or two bytes. Reads into the slack.
      const more = value >> 7;
      value = (value & 0x7f) | ((<u32>load<u8>(p, 2) << 7) & (0 - more));
      p += 2 + more;
    } else {
      p = readField(p, end);
      if (p == 0) return false;
      tag = fieldTag;
      value = <u32>min<u64>(varint, u32.MAX_VALUE);
    }
    if (tag == 8) metricType = value;
    else if (tag == 24) helpRef = value;
    else if (tag == 32) unitRef = value;
    else if (tag >> 3 == 1 || tag >> 3 == 3 || tag >> 3 == 4) return false;
  }
  return p == end;
}
