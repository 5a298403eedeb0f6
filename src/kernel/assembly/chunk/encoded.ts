/**
 * What the encoders of blocks' float chunks hand to the host.
 *
 *     encoded    bytes of the chunks, one behind the other
 *     table      an entry per chunk (layout/chunks.ts)
 */
import { bufferLength, newBuffer, putF64, putU32, resetBuffer } from "../base/buffer";

const KEPT_BYTES: usize = 1 << 20;

let encoded: usize = 0;
let table: usize = 0;
let chunkBegin: usize = 0;

export function encodedBuffer(): usize {
  return encoded;
}

export function encodedTable(): usize {
  return table;
}

export function resetEncoded(): void {
  if (encoded == 0) {
    encoded = newBuffer();
    table = newBuffer();
  }
  resetBuffer(encoded, KEPT_BYTES);
  resetBuffer(table, KEPT_BYTES);
  chunkBegin = 0;
}

/** Lists the bytes added since the last chunk as the next one. */
export function endChunk(minTime: f64, maxTime: f64): void {
  putF64(table, minTime);
  putF64(table, maxTime);
  putU32(table, <u32>chunkBegin);
  putU32(table, <u32>(bufferLength(encoded) - chunkBegin));
  chunkBegin = bufferLength(encoded);
}
