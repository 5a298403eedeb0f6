/**
 * The samples of an out-of-order buffer (out-of-order.ts) that holds histograms. Each keeps its message, because a late sample
 * changes which counter resets the others show, and chunks are made only when they are read or closed.
 *
 *     sample   i64 time, u32 address of the message, u32 its length
 */
import { newBuffer, setBufferLength } from "../base/buffer";
import { rangeEndOf } from "./chunk-range";
import { headerAfterCut, tryAppend } from "../chunk/histogram-append";
import { newState } from "../chunk/histogram-state";
import { chunkLength, HEAD_CHUNK_BYTES_MAX, releaseChunk, startChunk } from "../chunk/histogram-write";
import { parseHistogram } from "../histogram/message";
import { allocArea, releaseArea } from "../base/memory";

const SAMPLE_BYTES: usize = 16;

let parsed: usize = 0;
/** The state whose chunk `encodeLate` wrote. */
export let lateChunk: usize = 0;

/** Copies a message; the result is a sample's second half. */
export function keepMessage(message: usize, length: usize): u64 {
  const copy = allocArea(length);
  memory.copy(copy, message, length);
  return (<u64>length << 32) | <u64>copy;
}

export function messageAt(samples: usize, index: u32): usize {
  return load<u32>(samples + <usize>index * SAMPLE_BYTES, 8);
}

export function messageLength(samples: usize, index: u32): usize {
  return load<u32>(samples + <usize>index * SAMPLE_BYTES, 12);
}

export function releaseMessages(samples: usize, count: u32): void {
  for (let i: u32 = 0; i < count; i++) releaseArea(messageAt(samples, i), messageLength(samples, i));
}

export function messageBytes(samples: usize, count: u32): usize {
  let bytes: usize = 0;
  for (let i: u32 = 0; i < count; i++) bytes += messageLength(samples, i);
  return bytes;
}

/** Good until the next call. */
export function lateHistogram(samples: usize, index: u32): usize {
  if (parsed == 0) parsed = newBuffer();
  setBufferLength(parsed, 0);
  return parseHistogram(messageAt(samples, index), messageAt(samples, index) + messageLength(samples, index), parsed);
}

/** Writes as many samples of [from, to) as one chunk takes to `lateChunk`. Returns the index after them. */
export function encodeLate(samples: usize, from: u32, to: u32): u32 {
  if (lateChunk == 0) lateChunk = newState();
  releaseChunk(lateChunk);
  const start = load<i64>(samples + <usize>from * SAMPLE_BYTES);
  const first = lateHistogram(samples, from);
  startChunk(lateChunk, start, first, headerAfterCut(lateChunk, first));
  const end = rangeEndOf(start);
  for (from++; from < to && chunkLength(lateChunk) < HEAD_CHUNK_BYTES_MAX; from++) {
    const time = load<i64>(samples + <usize>from * SAMPLE_BYTES);
    if (time >= end || !tryAppend(lateChunk, time, lateHistogram(samples, from))) break;
  }
  return from;
}
