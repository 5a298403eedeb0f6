/** Appends in-order histograms to a series, and cuts its chunks where Prometheus' head does. */
import { bufferAddress, bufferLength, newBuffer, reserve, setBufferLength } from "../base/buffer";
import { leavesRange, rangeEndOf } from "./chunk-range";
import { closeChunk, putClosedHistograms } from "./closed-chunks";
import { headerAfterCut, refusedHeader, tryAppend } from "../chunk/histogram-append";
import * as C from "../chunk/histogram-state";
import { chunkAddress, chunkLength, HEAD_CHUNK_BYTES_MAX, startChunk } from "../chunk/histogram-write";
import { parseHistogram } from "../histogram/message";
import * as H from "../histogram/record";
import { hasRoom } from "../base/memory";
import { attachState, openHistograms, setHistogramFlags } from "./open-histograms";
import { blockRecord } from "./row-block";
import * as S from "./series";

const TARGET_BYTES: u32 = 1024;
/** A chunk's first sample is its largest, so even a large chunk takes a few more. */
const SAMPLES_MIN: u32 = 10;

/** Enough for a usual request. */
const KEPT_SAMPLES_MAX: u32 = 8192;
const KEPT_BYTES_MAX: usize = 896 << 10;
/** The processor's prefetcher takes over from there. */
const WARMED_BYTES: u32 = 640;

let kept: usize = 0;
let keptOffsets: usize = 0;
let keptSamples: u32 = 0;
/** Keeps the touching loads from being optimised away. */
let touched: u32 = 0;
let parsed: usize = 0;
const marker = memory.data(<i32>H.HEADER_BYTES, 16);

/** The record of a pushed or logged message, good until the next call; 0 if it is invalid. */
export function parseMessage(at: usize, length: usize): usize {
  if (parsed == 0) parsed = newBuffer();
  setBufferLength(parsed, 0);
  return parseHistogram(at, at + length, parsed);
}

/** Checks the messages of a batch, and keeps the first records so that `recordOfSample` need not parse them again. */
export function messagesAreValid(sampleCount: u32, messages: usize, offsets: usize): bool {
  if (kept == 0) {
    kept = newBuffer();
    keptOffsets = newBuffer();
  }
  setBufferLength(kept, 0);
  keptSamples = 0;
  const places = reserve(keptOffsets, min<u32>(sampleCount, KEPT_SAMPLES_MAX) << 2);
  for (let i: u32 = 0; i < sampleCount; i++) {
    const at = messages + load<u32>(offsets + (i << 2));
    const end = messages + load<u32>(offsets + (i << 2), 4);
    const keeps = i == keptSamples && i < KEPT_SAMPLES_MAX && bufferLength(kept) < KEPT_BYTES_MAX && hasRoom(4 * KEPT_BYTES_MAX);
    if (keeps) store<u32>(places + (keptSamples++ << 2), bufferLength(kept));
    if (at != end && (keeps ? parseHistogram(at, end, kept) : parseMessage(at, end - at)) == 0) return false;
  }
  return true;
}

/** Of sample `index` of the batch that was checked last. */
export function recordOfSample(index: u32, message: usize, length: usize): usize {
  if (index >= keptSamples) return parseMessage(message, length);
  return bufferAddress(kept) + load<u32>(bufferAddress(keptOffsets) + (index << 2));
}

/** Touches what appending to a block of series will read, so that the cache misses overlap (see row-block.ts). */
export function warmHistograms(rowCount: u32): void {
  let sum: u32 = 0;
  for (let i: u32 = 0; i < rowCount; i++) {
    const state: usize = blockRecord(i) == 0 ? 0 : openHistograms(blockRecord(i));
    if (state == 0) continue;
    sum += load<u8>(chunkAddress(state) + chunkLength(state));
    const end = min<u32>(load<u32>(state, C.RECORD_CAPACITY), WARMED_BYTES);
    for (let at: u32 = 0; at < end; at += 64) sum += load<u8>(C.lastRecord(state) + at);
  }
  touched = sum;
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

/** Histograms among `samples` samples, whose message offsets begin at `offsets`. */
export function countMessages(offsets: usize, samples: u32): u32 {
  let count: u32 = 0;
  for (let at = offsets; at < offsets + (<usize>samples << 2); at += 4) count += load<u32>(at) == load<u32>(at, 4) ? 0 : 1;
  return count;
}
