/**
 * The columns (columns.ts) as XOR chunks, for blocks. The encoder is that of the head (xor-append.ts), on a series record of its own.
 *
 *     encoded    bytes of the chunks, one behind the other
 *     table      an entry per chunk (layout/chunks.ts)
 */
import { bufferLength, newBuffer, putBytes, putF64, putU32, resetBuffer } from "../base/buffer";
import { columnCount, columnTimes, columnValues } from "./columns";
import { alloc } from "../base/memory";
import * as S from "../head/series";
import { appendSample, openChunk, openChunkBytes, releaseOpenChunk, sealOpenChunk } from "./xor-append";

const KEPT_BYTES: usize = 1 << 20;

let record: usize = 0;
let encoded: usize = 0;
let table: usize = 0;

export function encodedBuffer(): usize {
  return encoded;
}

export function encodedTable(): usize {
  return table;
}

/** Chunks of `samplesMax` samples (at most 255), the last one of what is left. Gives their number. */
export function encodeColumns(samplesMax: u32): u32 {
  if (record == 0) {
    record = alloc(S.RECORD_BYTES);
    encoded = newBuffer();
    table = newBuffer();
  }
  resetBuffer(encoded, KEPT_BYTES);
  resetBuffer(table, KEPT_BYTES);
  const count = columnCount();
  let chunks: u32 = 0;
  for (let from: u32 = 0; from < count; from += samplesMax) {
    encodeChunk(from, min<u32>(count, from + samplesMax));
    chunks++;
  }
  return chunks;
}

function encodeChunk(from: u32, to: u32): void {
  for (let i = from; i < to; i++) {
    const time = <i64>load<f64>(columnTimes() + (<usize>i << 3));
    const value = load<u64>(columnValues() + (<usize>i << 3));
    if (i == from) openChunk(record, time, value);
    else appendSample(record, time, value);
    store<i64>(record, time, S.LAST_TIME);
    store<u64>(record, value, S.LAST_VALUE);
  }
  const chunk = sealOpenChunk(record);
  const length = openChunkBytes(record);
  putF64(table, load<f64>(columnTimes() + (<usize>from << 3)));
  putF64(table, load<f64>(columnTimes() + (<usize>(to - 1) << 3)));
  putU32(table, <u32>bufferLength(encoded));
  putU32(table, <u32>length);
  putBytes(encoded, chunk, length);
  releaseOpenChunk(record);
}
