/**
 * Histogram chunks to and from columns of messages, for host/histogram-chunks.ts.
 *
 *     input    a chunk; or n times i64, n + 1 offsets u32, messages
 *     table    an entry per decoded sample or encoded chunk (layout/chunks.ts)
 */
import { bufferLength, newBuffer, putBytes, reserve, resetBuffer, setBufferLength } from "../base/buffer";
import { headerAfterCut, refusedHeader, tryAppend } from "./histogram-append";
import { histogramRecord, histogramTime, newHistogramIterator, nextHistogram, openHistogramChunk } from "./histogram-read";
import { lastRecord, lastTime, newState, sampleCount } from "./histogram-state";
import { chunkAddress, chunkLength, releaseChunk, startChunk } from "./histogram-write";
import { parseHistogram, writeHistogram } from "../histogram/message";
import { encodingOf, SUM } from "../histogram/record";
import {
  ERROR_HISTOGRAM_LAYOUT,
  ERROR_ORDER,
  ERROR_TOO_LARGE,
  OUT_BYTES,
  OUT_LAST,
  OUT_POSITION,
  OUT_SECOND,
} from "../../layout/chunks";

/** Every message repeats the layout, so a small chunk can decode to gigabytes. */
const DECODED_BYTES_MAX: usize = 1 << 28;
const CHUNK_BYTES_TARGET: u32 = 1 << 20;
const KEPT_BYTES: usize = 1 << 20;

let input: usize = 0;
let table: usize = 0;
let output: usize = 0;
let parsed: usize = 0;
let iterator: usize = 0;
let appender: usize = 0;

/** Starts a call: room for its input. */
export function histogramInput(bytes: usize): usize {
  if (input == 0) {
    input = newBuffer();
    table = newBuffer();
    output = newBuffer();
    parsed = newBuffer();
    iterator = newHistogramIterator();
    appender = newState();
  }
  resetBuffer(table, KEPT_BYTES);
  resetBuffer(output, KEPT_BYTES);
  return reserve(input, bytes + 8);
}

export function histogramTable(): usize {
  return table;
}

export function histogramOutput(): usize {
  return output;
}

function putEntry(first: i64, second: i64, encoding: u32): void {
  const at = reserve(table, OUT_BYTES);
  store<i64>(at, first);
  store<i64>(at, second, OUT_SECOND);
  store<u32>(at, bufferLength(output), OUT_POSITION);
  store<u32>(at, encoding, OUT_LAST);
  setBufferLength(table, bufferLength(table) + OUT_BYTES);
}

/** Returns 0 or an error code. */
export function decodeHistograms(encoding: u32, at: usize, length: u32): i32 {
  openHistogramChunk(iterator, encoding, at, length);
  let status = nextHistogram(iterator);
  for (; status > 0; status = nextHistogram(iterator)) {
    if (bufferLength(output) > DECODED_BYTES_MAX) return ERROR_TOO_LARGE;
    const record = histogramRecord(iterator);
    writeHistogram(record, output);
    putEntry(histogramTime(iterator), load<i64>(record, SUM), 0);
  }
  return status;
}

function takeChunk(firstTime: i64): void {
  if (sampleCount(appender) == 0) return;
  putBytes(output, chunkAddress(appender), chunkLength(appender));
  putEntry(firstTime, lastTime(appender), encodingOf(lastRecord(appender)));
}

/** Returns 0 or an error code. */
export function encodeHistograms(times: usize, count: u32, samplesMax: u32): i32 {
  const offsets = times + (count << 3);
  const messages = offsets + ((count + 1) << 2);
  releaseChunk(appender);
  let firstTime: i64 = 0;
  for (let i: u32 = 0; i < count; i++) {
    const time = load<i64>(times + (i << 3));
    if (i != 0 && time <= lastTime(appender)) return ERROR_ORDER;
    const from = load<u32>(offsets + (i << 2));
    const to = load<u32>(offsets + (i << 2), 4);
    setBufferLength(parsed, 0);
    const record = from < to ? parseHistogram(messages + from, messages + to, parsed) : 0;
    if (record == 0) return ERROR_HISTOGRAM_LAYOUT;
    const isFull = sampleCount(appender) >= samplesMax || chunkLength(appender) >= CHUNK_BYTES_TARGET;
    if (!isFull && tryAppend(appender, time, record)) continue;
    takeChunk(firstTime);
    startChunk(appender, time, record, isFull ? headerAfterCut(appender, record) : refusedHeader);
    firstTime = time;
  }
  takeChunk(firstTime);
  return 0;
}
