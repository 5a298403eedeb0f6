/**
 * The open chunk of a series whose last in-order sample is a histogram (FLAG_HISTOGRAM). In its record (series.ts):
 *
 *     OPEN_CHUNK     the chunk's state (chunk/histogram-state.ts)
 *     OPEN_SAMPLES   255, so that a float finds the chunk full without a check of its own
 *     LAST_VALUE     the last sum
 *     LAST_DELTA     the time planned for the chunk's end; without an open chunk, the last sample's fingerprint
 */
import { histogramRecord, histogramTime, newHistogramIterator, nextHistogram, openHistogramChunk } from "../chunk/histogram-read";
import * as C from "../chunk/histogram-state";
import { chunkAddress, chunkLength, releaseChunk, SLACK_BYTES } from "../chunk/histogram-write";
import * as H from "../histogram/record";
import { allocArea, releaseArea } from "../base/memory";
import * as S from "./series";
import { OPEN_TIMES, OPEN_TIMES_MAX, releaseOpenChunk } from "../chunk/xor-append";
import { ENCODING_FLOAT_HISTOGRAM, ENCODING_HISTOGRAM } from "../../layout/chunks";

let iterator: usize = 0;

// @ts-ignore: decorator
@inline
export function endsInHistogram(record: usize): bool {
  return (load<u8>(record, S.FLAGS) & S.FLAG_HISTOGRAM) != 0;
}

/** The state of the open chunk if that is one of histograms, or 0. */
export function openHistograms(record: usize): usize {
  return endsInHistogram(record) ? <usize>load<u32>(record, S.OPEN_CHUNK) : 0;
}

export function setHistogramFlags(record: usize, flags: u32): void {
  store<u8>(record, <u8>((load<u8>(record, S.FLAGS) & ~S.HISTOGRAM_FLAGS) | flags), S.FLAGS);
}

/** An empty state as the open chunk of a series that has none. */
export function attachState(record: usize): usize {
  const state = C.newState();
  store<u32>(record, state, S.OPEN_CHUNK);
  store<u8>(record, 255, S.OPEN_SAMPLES);
  return state;
}

/** Of the last in-order sample, which is a histogram. */
export function lastFingerprint(record: usize): u64 {
  const state = openHistograms(record);
  return state == 0 ? load<u64>(record, S.LAST_DELTA) : H.fingerprint(C.lastRecord(state));
}

/** Frees the open chunk, whatever its type, if there is one. */
export function releaseOpen(record: usize): void {
  const state = <usize>load<u32>(record, S.OPEN_CHUNK);
  if (state == 0) return;
  if (!endsInHistogram(record)) return releaseOpenChunk(record);
  releaseChunk(state);
  C.releaseRecord(state);
  releaseArea(state, C.STATE_BYTES);
  store<u32>(record, 0, S.OPEN_CHUNK);
  store<u8>(record, 0, S.OPEN_SAMPLES);
}

/** The open chunk's histogram at `time`, or 0. Good until the next call. */
export function findOpenHistogram(record: usize, time: i64): usize {
  const state = openHistograms(record);
  if (state == 0 || time < load<i64>(record, S.OPEN_MIN_TIME)) return 0;
  if (iterator == 0) iterator = newHistogramIterator();
  openHistogramChunk(iterator, H.encodingOf(C.lastRecord(state)), chunkAddress(state), chunkLength(state));
  for (let i: u32 = 0; nextHistogram(iterator) > 0; i++) {
    if (i < OPEN_TIMES_MAX) store<f64>(OPEN_TIMES + <usize>i * 8, <f64>histogramTime(iterator));
    if (histogramTime(iterator) >= time) return histogramTime(iterator) == time ? histogramRecord(iterator) : 0;
  }
  return 0;
}

/** Makes exported bytes the open chunk of a series that has its flags and last sample. False if they do not end in that sample. */
export function restoreOpenHistograms(record: usize, bytes: usize, length: u32): bool {
  const state = attachState(record);
  const chunk = allocArea(length + SLACK_BYTES);
  memory.copy(chunk, bytes, length);
  const isFloat = (load<u8>(record, S.FLAGS) & S.FLAG_FLOAT_HISTOGRAM) != 0;
  // Having read a chunk to its end, an iterator has the state of its appender.
  openHistogramChunk(state, isFloat ? ENCODING_FLOAT_HISTOGRAM : ENCODING_HISTOGRAM, chunk, length);
  let status = nextHistogram(state);
  store<i64>(record, C.lastTime(state), S.OPEN_MIN_TIME);
  while (status > 0) status = nextHistogram(state);
  store<u32>(state, 1 << (32 - clz<u32>(length + SLACK_BYTES - 1)), C.CHUNK_BYTES);
  store<u8>(state, <u8>(load<u8>(chunk, 2) & C.HEADER_GAUGE), C.HEADER);
  const isWhole =
    status == 0 &&
    C.sampleCount(state) != 0 &&
    chunkLength(state) == length &&
    C.lastTime(state) == load<i64>(record, S.LAST_TIME) &&
    load<u64>(C.lastRecord(state), H.SUM) == load<u64>(record, S.LAST_VALUE);
  if (!isWhole) releaseOpen(record);
  return isWhole;
}
