/** What a prepared query reads: a row for each of its refs, also for a series that is gone or has no sample in the range. */
import { newBuffer, putU32, reserve, resetBuffer } from "../base/buffer";
import { beginCollect, column, columnAddress, columnLength, endCollect, isPieceFull, overlaps, putLabels, putSamples } from "./collect";
import * as S from "./series";
import { ENCODING_RAW, ENCODING_XOR, TABLE_ENCODING, TABLE_ENTRY_BYTES, TABLE_LENGTH, TABLE_MAX_TIME, TABLE_MIN_TIME } from "../../layout/chunks";
import * as H from "../../layout/head-reads";
import * as P from "../../layout/program";

let block: usize = 0;

/** `wanted` and the result are those of `collect`. A series that is gone has no labels. */
export function collectRowLabels(refs: usize, count: u32, wanted: usize): i32 {
  for (let i: u32 = 0; i < count; i++) {
    const record = S.tryRecord(load<u32>(refs + (<usize>i << 2)));
    if (record != 0) putLabels(record, wanted);
    else putU32(column(H.COLUMN_LABEL_OFFSETS), <u32>(columnLength(H.COLUMN_LABELS) >> 3));
    if (isPieceFull()) return <i32>(i + 1);
  }
  return <i32>count;
}

/** Returns a block (layout/program.ts) of the first refs, which is valid until the next call, or 0 if they have histograms. */
export function collectRows(refs: usize, count: usize, fromMs: f64, toMs: f64, newestOnly: u32): usize {
  beginCollect();
  let rows: usize = 0;
  let series: u32 = 0;
  let chunks: usize = 0;
  for (; rows < count && !isPieceFull(); rows++) {
    const record = S.tryRecord(load<u32>(refs + (rows << 2)));
    if (record != 0) putSamples(record, <i64>fromMs, <i64>toMs, newestOnly);
    if (columnLength(H.COLUMN_ENCODINGS) > chunks) series++;
    chunks = columnLength(H.COLUMN_ENCODINGS);
    putU32(column(H.COLUMN_CHUNK_OFFSETS), <u32>chunks);
  }
  const table = (P.BLOCK_FIRST_CHUNKS + ((rows + 1) << 2) + 7) & ~7;
  const data = table + chunks * TABLE_ENTRY_BYTES;
  const size = (data + columnLength(H.COLUMN_DATA) + 7) & ~7;
  if (block == 0) block = newBuffer();
  resetBuffer(block, 1 << 16);
  const at = reserve(block, size);
  store<u32>(at, <u32>size, P.BLOCK_BYTES);
  store<u32>(at, <u32>rows, P.BLOCK_ROWS);
  store<u32>(at, series, P.BLOCK_SERIES);
  store<u32>(at, <u32>chunks, P.BLOCK_CHUNKS);
  store<u32>(at, <u32>table, P.BLOCK_TABLE);
  memory.copy(at + P.BLOCK_FIRST_CHUNKS, columnAddress(H.COLUMN_CHUNK_OFFSETS), (rows + 1) << 2);
  memory.copy(at + data, columnAddress(H.COLUMN_DATA), columnLength(H.COLUMN_DATA));
  const areFloats = putTable(at, at + table, chunks, <u32>data);
  endCollect();
  return areFloats ? at : 0;
}

function putTable(at: usize, table: usize, chunks: usize, data: u32): bool {
  let chunkBytes: u32 = 0;
  let closed: u32 = 0;
  for (let c: usize = 0; c < chunks; c++) {
    const entry = table + c * TABLE_ENTRY_BYTES;
    const encoding = <u32>load<u8>(columnAddress(H.COLUMN_ENCODINGS) + c);
    if (encoding != ENCODING_XOR && encoding != ENCODING_RAW) return false;
    const file = load<u32>(columnAddress(H.COLUMN_FILES) + (c << 2));
    const length = load<u32>(columnAddress(H.COLUMN_BYTE_LENGTHS) + (c << 2));
    store<u32>(entry, load<u32>(columnAddress(H.COLUMN_BYTE_OFFSETS) + (c << 2)) + (file == 0 ? data : 0));
    store<u32>(entry, length, TABLE_LENGTH);
    store<u32>(entry, encoding, TABLE_ENCODING);
    store<u32>(entry, file, P.TABLE_FILE);
    store<f64>(entry, load<f64>(columnAddress(H.COLUMN_MIN_TIMES) + (c << 3)), TABLE_MIN_TIME);
    store<f64>(entry, load<f64>(columnAddress(H.COLUMN_MAX_TIMES) + (c << 3)), TABLE_MAX_TIME);
    chunkBytes += length;
    if (file != 0) closed++;
  }
  store<u32>(at, chunkBytes, P.BLOCK_CHUNK_BYTES);
  store<u32>(at, closed, P.BLOCK_CLOSED_CHUNKS);
  return true;
}

/** Sets a byte at `marks` for each ref, to 1 if its series has samples in the range. */
export function markOverlapping(refs: usize, count: usize, fromMs: f64, toMs: f64, marks: usize): void {
  for (let i: usize = 0; i < count; i++) {
    const record = S.tryRecord(load<u32>(refs + (i << 2)));
    store<u8>(marks + i, record != 0 && overlaps(record, <i64>fromMs, <i64>toMs) ? 1 : 0);
  }
}
