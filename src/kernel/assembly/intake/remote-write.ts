/**
 * The intake's entry points: one remote write body in, rows by SeriesId out.
 *
 *     remote-write-v1.ts, remote-write-v2.ts   walk the message
 *     series.ts                                looks each series up, validates it and appends its row
 *     histograms.ts, exemplars-metadata.ts  histograms; exemplars and metadata
 *
 * Fields may come in any order; unknown fields are skipped; a known field of another wire type, a cut-off field
 * or a group is MALFORMED and refuses the whole request.
 *
 * Buffers (base/guarded-buffer.ts), all reused from request to request:
 *
 *     body      compressed bytes, written by the host          tenant   name of the tenant | 16 bytes for an id
 *     decoded   the message                                    haLabels name of the cluster label | of the replica label
 *     wanted    u32 row numbers, rising (resend pass)
 */
import { canonical, labelSlots, prepareCanonical, setHaLabels } from "./canonical";
import { addressOf, capacityOf, guardIntact, newBuffer, reserve, reserveAhead } from "../base/guarded-buffer";
import { beginHaPairs, newHaPairs, newHaPairsIntact, prepareHaPairs } from "./ha-pairs";
import { beginExemplarsAndMetadata, exemplarList, exemplarsAndMetadataIntact, metadataList, prepareExemplarsAndMetadata } from "./exemplars-metadata";
import { histogramsIntact, prepareHistograms } from "./histograms";
import { clearReport, control, newControl, setting } from "./report";
import {
  beginRows,
  endRows,
  haPairs,
  histogramBytes,
  histogramOffsets,
  ids,
  labelOffsets,
  labels,
  newRowBuffers,
  offsets,
  reserveRows,
  rowCount,
  rowGuardsIntact,
  sampleCount,
  startAges,
  times,
  tokens,
  values,
} from "./rows";
import { beginRequest, latestTime, prepareSeries, tenantName, wanted } from "./series";
import { gathered, prepareSymbols, symbols, symbolsIntact } from "./symbols";
import { isStepped, stepEnd } from "./steps";
import { extraLabelsIntact } from "./extra-labels";
import { originsAddress, originsIntact } from "./origins";
import { startRowsAddress, startRowsIntact } from "./otlp-parts";
import { relabelledIntact } from "./relabel";
import { beginRequestV1, walkRequestV1 } from "./remote-write-v1";
import { beginRequestV2, walkRequestV2 } from "./remote-write-v2";
import { beginSnappy, decodeElements, snappyAt, snappyDeclaredLength } from "../base/snappy";
import {
  DECODED_BYTES,
  DECODED_BYTES_MAX,
  FORMAT,
  FORMAT_V1_UNCOMPRESSED,
  FORMAT_V2,
  HA_CLUSTER_BYTES,
  HA_REPLICA_BYTES,
  LATEST_TIME,
  ROWS,
  ROW_SAMPLES,
} from "../../layout/intake-control";
import { BAD_SNAPPY, PAUSED, TOO_LARGE } from "../../layout/intake-codes";
import {
  INPUT_BODY,
  INPUT_HA_LABELS,
  INPUT_TENANT,
  INPUT_WANTED,
  OUTPUT_DECODED,
  OUTPUT_EXEMPLARS,
  OUTPUT_HA_PAIRS,
  OUTPUT_HISTOGRAM_BYTES,
  OUTPUT_HISTOGRAM_OFFSETS,
  OUTPUT_IDS,
  OUTPUT_LABELS,
  OUTPUT_LABEL_OFFSETS,
  OUTPUT_METADATA,
  OUTPUT_NEW_HA_PAIRS,
  OUTPUT_OFFSETS,
  OUTPUT_ORIGINS,
  OUTPUT_START_ROWS,
  OUTPUT_START_AGES,
  OUTPUT_TIMES,
  OUTPUT_TOKENS,
  OUTPUT_VALUES,
} from "../../layout/intake-buffers";

let body: usize = 0;
let decoded: usize = 0;
let haLabels: usize = 0;
/** Of the request being decoded: the end of its compressed bytes (0: they are done with), and its decoded length. */
let compressedEnd: usize = 0;
let decodedBytes: u32 = 0;

/** Must be called once, before anything else. `seedLow/High`: chance, so that nobody can aim at one slot. */
export function intakeStart(seedLow: u32, seedHigh: u32): usize {
  const hashSeed = ((<u64>seedHigh) << 32) | seedLow;
  newControl();
  body = newBuffer();
  decoded = newBuffer();
  haLabels = newBuffer();
  newRowBuffers();
  prepareCanonical();
  prepareHaPairs(hashSeed);
  prepareSeries(hashSeed);
  prepareSymbols();
  prepareHistograms();
  prepareExemplarsAndMetadata();
  return control;
}

/** The address of an INPUT buffer, with room for `length` bytes. */
export function intakeInput(which: u32, length: u32): usize {
  if (which == INPUT_BODY) return reserveWhole(body, length);
  if (which == INPUT_TENANT) return reserve(tenantName, 0, length + 16);
  if (which == INPUT_WANTED) return reserve(wanted, 0, length);
  if (which == INPUT_HA_LABELS) return reserve(haLabels, 0, length);
  return reserveWhole(decoded, length);
}

/** A large body counts with its size, not with the next power of two. */
function reserveWhole(buffer: usize, length: u32): usize {
  if (isStepped()) reserveAhead(buffer, length);
  return reserve(buffer, 0, length);
}

/** The address of an OUTPUT buffer. */
export function intakeOutput(which: u32): usize {
  if (which == OUTPUT_DECODED) return addressOf(decoded);
  if (which == OUTPUT_IDS) return addressOf(ids);
  if (which == OUTPUT_TOKENS) return addressOf(tokens);
  if (which == OUTPUT_OFFSETS) return addressOf(offsets);
  if (which == OUTPUT_TIMES) return addressOf(times);
  if (which == OUTPUT_VALUES) return addressOf(values);
  if (which == OUTPUT_LABELS) return addressOf(labels);
  if (which == OUTPUT_LABEL_OFFSETS) return addressOf(labelOffsets);
  if (which == OUTPUT_HA_PAIRS) return addressOf(haPairs);
  if (which == OUTPUT_NEW_HA_PAIRS) return addressOf(newHaPairs);
  if (which == OUTPUT_HISTOGRAM_BYTES) return addressOf(histogramBytes);
  if (which == OUTPUT_HISTOGRAM_OFFSETS) return addressOf(histogramOffsets);
  if (which == OUTPUT_EXEMPLARS) return addressOf(exemplarList);
  if (which == OUTPUT_METADATA) return addressOf(metadataList);
  if (which == OUTPUT_START_AGES) return addressOf(startAges);
  if (which == OUTPUT_ORIGINS) return originsAddress();
  if (which == OUTPUT_START_ROWS) return startRowsAddress();
  return addressOf(symbols);
}

/** Bytes of the largest buffer, to tell whether one request of unusual size has left much behind. */
export function intakeLargestBuffer(): u32 {
  let largest = max<u32>(capacityOf(body), capacityOf(decoded));
  largest = max<u32>(largest, max<u32>(capacityOf(times), capacityOf(labels)));
  largest = max<u32>(largest, max<u32>(capacityOf(symbols), capacityOf(exemplarList)));
  return max<u32>(largest, max<u32>(capacityOf(ids), capacityOf(gathered)));
}

/** 1 when no guard around any buffer was written. */
export function intakeGuardsIntact(): u32 {
  const intact =
    guardIntact(body) &&
    guardIntact(tenantName) &&
    guardIntact(decoded) &&
    guardIntact(wanted) &&
    guardIntact(haLabels) &&
    newHaPairsIntact() &&
    relabelledIntact() &&
    extraLabelsIntact() &&
    originsIntact() &&
    startRowsIntact() &&
    rowGuardsIntact() &&
    symbolsIntact() &&
    histogramsIntact() &&
    exemplarsAndMetadataIntact() &&
    guardIntact(canonical) &&
    guardIntact(labelSlots);
  return intact ? 1 : 0;
}

/** Decodes the body of `bodyLength` bytes that the host wrote. 0, PAUSED, or a negative code and nothing is to be kept. */
export function intake(bodyLength: u32): i32 {
  clearReport();
  const format = setting(FORMAT);
  const isPlain = format == FORMAT_V1_UNCOMPRESSED;
  const source = addressOf(body);
  const declared: i64 = isPlain ? <i64>bodyLength : snappyDeclaredLength(source, bodyLength);
  if (declared < 0) return BAD_SNAPPY;
  store<u32>(control, <u32>declared, DECODED_BYTES);
  if (declared > <i64>load<u32>(control, DECODED_BYTES_MAX)) return TOO_LARGE;
  // An element of at most 5 bytes makes at most 64: a declaration beyond that is a lie, and not worth memory.
  if (declared > <i64>bodyLength * 64) return BAD_SNAPPY;
  const start = reserveWhole(decoded, <u32>declared);
  decodedBytes = <u32>declared;
  compressedEnd = isPlain ? 0 : source + bodyLength;
  if (!isPlain) beginSnappy(source, start);
  const clusterLabelLength: u32 = load<u16>(control, HA_CLUSTER_BYTES);
  const labelsAt = addressOf(haLabels);
  setHaLabels(labelsAt, clusterLabelLength, labelsAt + clusterLabelLength, load<u16>(control, HA_REPLICA_BYTES));
  beginHaPairs();
  if (isStepped()) reserveRows(<u32>declared, format == FORMAT_V2);
  beginRows(<u32>declared);
  beginExemplarsAndMetadata();
  beginRequest(start, format == FORMAT_V2);
  if (format == FORMAT_V2) beginRequestV2(start, start + decodedBytes);
  else beginRequestV1(start);
  return resumeIntake();
}

/** As `intake`, after it or this has returned PAUSED. */
export function resumeIntake(): i32 {
  const format = setting(FORMAT);
  const start = addressOf(decoded);
  if (compressedEnd != 0) {
    if (decodeElements(stepEnd(snappyAt, compressedEnd), compressedEnd, start, decodedBytes) < 0) return BAD_SNAPPY;
    if (snappyAt < compressedEnd) return PAUSED;
    compressedEnd = 0;
  }
  const end = start + decodedBytes;
  const code = format == FORMAT_V2 ? walkRequestV2(start, end) : walkRequestV1(end, format == FORMAT_V1_UNCOMPRESSED);
  if (code != 0) return code;
  endRows();
  store<u32>(control, rowCount, ROWS);
  store<u32>(control, sampleCount, ROW_SAMPLES);
  store<i64>(control, latestTime, LATEST_TIME);
  return 0;
}
