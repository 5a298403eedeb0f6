/** The columns (columns.ts) as XOR chunks, for blocks. The encoder is that of the head (xor-append.ts), on a series record of its own. */
import { putBytes } from "../base/buffer";
import { columnCount, columnTimes, columnValues } from "./columns";
import { encodedBuffer, endChunk, resetEncoded } from "./encoded";
import { alloc } from "../base/memory";
import * as S from "../head/series";
import { appendSample, openChunk, openChunkBytes, releaseOpenChunk, sealOpenChunk } from "./xor-append";

let record: usize = 0;

/** Chunks of `samplesMax` samples (at most 255), the last one of what is left. Gives their number. */
export function encodeColumns(samplesMax: u32): u32 {
  if (record == 0) record = alloc(S.RECORD_BYTES);
  resetEncoded();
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
  putBytes(encodedBuffer(), chunk, openChunkBytes(record));
  endChunk(load<f64>(columnTimes() + (<usize>from << 3)), load<f64>(columnTimes() + (<usize>(to - 1) << 3)));
  releaseOpenChunk(record);
}
