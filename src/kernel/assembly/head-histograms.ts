/** Appends in-order histograms to a series, and cuts its chunks where Prometheus' head does. */
import { newBuffer, setBufferLength } from "./buffer";
import { leavesRange, rangeEndOf } from "./chunk-range";
import { closeChunk, putClosedHistograms } from "./closed-chunks";
import { headerAfterCut, refusedHeader, tryAppend } from "./histogram-chunk-append";
import * as C from "./histogram-chunk-state";
import { chunkLength, HEAD_CHUNK_BYTES_MAX, startChunk } from "./histogram-chunk-write";
import { parseHistogram } from "./histogram-message";
import * as H from "./histogram-record";
import { attachState, openHistograms, setHistogramFlags } from "./open-histograms";
import * as S from "./series";

const TARGET_BYTES: u32 = 1024;
/** A chunk's first sample is its largest, so even a large chunk takes a few more. */
const SAMPLES_MIN: u32 = 10;

let parsed: usize = 0;
const marker = memory.data(<i32>H.HEADER_BYTES, 16);

/** The record of a pushed or logged message, good until the next call; 0 if it is invalid. */
export function parseMessage(at: usize, length: usize): usize {
  if (parsed == 0) parsed = newBuffer();
  setBufferLength(parsed, 0);
  return parseHistogram(at, at + length, parsed);
}

export function messagesAreValid(sampleCount: u32, messages: usize, offsets: usize): bool {
  for (let i: u32 = 0; i < sampleCount; i++) {
    const from = load<u32>(offsets + (i << 2));
    const length = load<u32>(offsets + (i << 2), 4) - from;
    if (length != 0 && parseMessage(messages + from, length) == 0) return false;
  }
  return true;
}

/** Senders mark a histogram series stale with a float. The series keeps its type, as in Prometheus. */
export function staleMarkerFor(record: usize): usize {
  return H.makeStale(marker, (load<u8>(record, S.FLAGS) & S.FLAG_FLOAT_HISTOGRAM) != 0, H.HINT_UNKNOWN);
}

/** `time` is later than the series' last one. */
export function appendHistogram(record: usize, time: i64, histogram: usize): void {
  let state = openHistograms(record);
  if (state == 0) {
    if (load<u32>(record, S.OPEN_CHUNK) != 0) closeChunk(record, record, 0);
    state = attachState(record);
  }
  const isCut = C.sampleCount(state) == 0 || H.isFloat(C.lastRecord(state)) != H.isFloat(histogram) || isFull(record, state, time);
  if (isCut || !tryAppend(state, time, histogram)) {
    if (C.sampleCount(state) != 0) putClosedHistograms(record, state, load<i64>(record, S.OPEN_MIN_TIME), 0);
    startChunk(state, time, histogram, isCut ? headerAfterCut(state, histogram) : refusedHeader);
    store<i64>(record, time, S.OPEN_MIN_TIME);
    store<i64>(record, rangeEndOf(time), S.LAST_DELTA);
    if (isCut) setHistogramFlags(record, S.FLAG_HISTOGRAM | (H.isFloat(histogram) ? S.FLAG_FLOAT_HISTOGRAM : 0));
  }
  store<i64>(record, time, S.LAST_TIME);
  store<u64>(record, load<u64>(histogram, H.SUM), S.LAST_VALUE);
}

function isFull(record: usize, state: usize, time: i64): bool {
  const bytes = chunkLength(state);
  if (bytes >= HEAD_CHUNK_BYTES_MAX || leavesRange(record, time)) return true;
  if (bytes >= TARGET_BYTES / 4 && (load<u8>(record, S.FLAGS) & S.FLAG_END_PLANNED) == 0) planEnd(record, bytes);
  return C.sampleCount(state) >= SAMPLES_MIN && (time >= load<i64>(record, S.LAST_DELTA) || bytes >= 2 * TARGET_BYTES);
}

/** Divides the rest of the block range evenly into chunks of about the target size. */
function planEnd(record: usize, bytes: u32): void {
  store<u8>(record, <u8>(load<u8>(record, S.FLAGS) | S.FLAG_END_PLANNED), S.FLAGS);
  const start = load<i64>(record, S.OPEN_MIN_TIME);
  const left = <f64>(load<i64>(record, S.LAST_DELTA) - start);
  const chunks = left / (<f64>(load<i64>(record, S.LAST_TIME) - start + 1) * (<f64>TARGET_BYTES / <f64>bytes));
  if (chunks > 1) store<i64>(record, <i64>(<f64>start + left / floor<f64>(chunks)), S.LAST_DELTA);
}
