/** All chunks of one series into the columns (chunk/columns.ts), whatever their encodings. */
import { setBufferLength } from "../base/buffer";
import { countRawSamples, decodeAggregates, dropCoveredWindows, levelCounters, resetAggregates, showsCounters } from "./aggregates";
import { dropThinnerWindows, forgetRawWindows } from "./fuller-windows";
import {
  clipTail,
  columnCount,
  columnTimes,
  columnValues,
  dropStaleMarkers,
  emptyColumns,
  isStale,
  mergeTail,
  noteStale,
  reserveColumns,
  setColumnCount,
  tableBase,
} from "../chunk/columns";
import { isHistogramEncoding } from "../chunk/histogram-read";
import { decodeFingerprints } from "../chunk/histogram-fingerprints";
import { decodePacked } from "../chunk/packed-decode";
import { decodeXor } from "../chunk/xor-decode";
import { decodeXor2 } from "../chunk/xor2-decode";
import {
  ENCODING_PACKED,
  ENCODING_RAW,
  ENCODING_WINDOWS,
  ENCODING_XOR,
  ENCODING_XOR2,
  ERROR_ENCODING,
  ERROR_ORDER,
  ERROR_TRUNCATED,
  TABLE_ENCODING,
  TABLE_ENTRY_BYTES,
  TABLE_LENGTH,
  TABLE_MAX_TIME,
  TABLE_MIN_TIME,
} from "../../layout/chunks";

const CACHE_LINE: u64 = 64;

/**
 * Decodes the `chunkCount` chunks that the table describes (sorted by minimum time) into the columns, from empty.
 * `keepStale` 0 drops staleness markers. Gives the number of samples, or an error code.
 */
export function decodeSeries(input: usize, inputLength: u32, chunkCount: u32, keepStale: u32): i32 {
  return decodeEntries(input, inputLength, tableBase(), tableEnd(chunkCount), keepStale);
}

/** As `decodeSeries`, for the table's entries from the address `first` up to `end`. */
export function decodeEntries(input: usize, inputLength: u32, first: usize, end: usize, keepStale: u32): i32 {
  return decode(input, inputLength, first, end, keepStale, 0);
}

export function tableEnd(chunkCount: u32): usize {
  return tableBase() + <usize>chunkCount * TABLE_ENTRY_BYTES;
}

/** As `decodeSeries`, with histograms as fingerprints and packed chunks' summaries checked. The buffer `conflicts` gets the times at which chunks differ. */
export function compareSeries(input: usize, inputLength: u32, chunkCount: u32, conflicts: usize): i32 {
  setBufferLength(conflicts, 0);
  return decode(input, inputLength, tableBase(), tableEnd(chunkCount), 1, conflicts);
}

function decode(input: usize, inputLength: u32, first: usize, end: usize, keepStale: u32, conflicts: usize): i32 {
  emptyColumns();
  resetAggregates();
  forgetRawWindows();
  touchChunks(input, inputLength, first, end);
  let windowsEnd: f64 = -Infinity;
  let resolution: f64 = 0;
  let next = first;
  // The raw chunks before this entry have been decoded.
  let ahead = next;
  while (next < end) {
    let entry = next;
    if (load<u32>(entry, TABLE_ENCODING) == ENCODING_WINDOWS && !showsCounters()) {
      // Raw chunks that overlap it go first, so that each of its windows is compared with all of their samples.
      const until = load<f64>(entry, TABLE_MAX_TIME);
      ahead = max<usize>(ahead, entry);
      while (entry == next && ahead < end && load<f64>(ahead, TABLE_MIN_TIME) <= until) {
        if (load<u32>(ahead, TABLE_ENCODING) != ENCODING_WINDOWS) entry = ahead;
        ahead += TABLE_ENTRY_BYTES;
      }
      if (entry == next) next += TABLE_ENTRY_BYTES;
    } else {
      next += TABLE_ENTRY_BYTES;
      if (entry < ahead) continue;
    }
    const offset = load<u32>(entry);
    const length = load<u32>(entry, TABLE_LENGTH);
    const encoding = load<u32>(entry, TABLE_ENCODING);
    const minTime = load<f64>(entry, TABLE_MIN_TIME);
    const maxTime = load<f64>(entry, TABLE_MAX_TIME);
    if (offset > inputLength || length > inputLength - offset) return ERROR_TRUNCATED;
    let before = columnCount();
    let result: i32;
    if (encoding == ENCODING_XOR) result = decodeXor(input + offset, length);
    else if (encoding == ENCODING_PACKED) result = decodePacked(input + offset, length, conflicts != 0);
    else if (encoding == ENCODING_XOR2) result = decodeXor2(input + offset, length);
    else if (encoding == ENCODING_RAW) result = decodeRaw(input + offset, length);
    else if (encoding == ENCODING_WINDOWS) result = decodeAggregates(input + offset, length);
    else if (!isHistogramEncoding(encoding)) return ERROR_ENCODING;
    else if (conflicts != 0) result = decodeFingerprints(encoding, input + offset, length);
    // Left to float-histogram-decode.ts.
    else continue;
    if (result < 0) return result;
    if (result == 0) continue;
    setColumnCount(before + <u32>result);
    if (encoding != ENCODING_WINDOWS) countRawSamples(before);
    clipTail(before, minTime, maxTime);
    if (encoding == ENCODING_WINDOWS) {
      resolution = max<f64>(minTime <= windowsEnd ? resolution : 0, <f64>load<u32>(input + offset));
      windowsEnd = max<f64>(windowsEnd, maxTime);
    }
    if (minTime <= windowsEnd && tailOverlaps(before)) {
      if (encoding == ENCODING_WINDOWS) before = dropThinnerWindows(before, input, first, entry);
      dropCoveredWindows(before, resolution);
    }
    // The zero of a window is an aggregate of real samples.
    if (tailOverlaps(before)) mergeTail(before, minTime > windowsEnd, conflicts);
  }
  if (keepStale == 0) dropStaleMarkers();
  levelCounters();
  return <i32>columnCount();
}

// @ts-ignore: decorator
@inline
function tailOverlaps(before: u32): bool {
  const times = columnTimes() + (<usize>before << 3);
  return before != 0 && columnCount() > before && load<f64>(times) <= load<f64>(times - 8);
}

/** Keeps the touching loads from being optimised away. */
let touched: u32 = 0;

/**
 * Chunks of a series lie apart, one in each file that was written. Touched one after the other, before any is decoded, their cache misses
 * overlap.
 */
function touchChunks(input: usize, inputLength: u32, first: usize, entriesEnd: usize): void {
  let sum: u32 = 0;
  for (let entry = first; entry < entriesEnd; entry += TABLE_ENTRY_BYTES) {
    const offset = load<u32>(entry);
    const end = min<u64>(inputLength, <u64>offset + load<u32>(entry, TABLE_LENGTH));
    for (let at = <u64>offset; at < end; at += CACHE_LINE) sum += load<u8>(input + <usize>at);
  }
  touched = sum;
}

function decodeRaw(base: usize, length: u32): i32 {
  if ((length & 15) != 0) return ERROR_TRUNCATED;
  const samples = length >> 4;
  const before = columnCount();
  reserveColumns(before + samples);
  const times = columnTimes() + (<usize>before << 3);
  const values = columnValues() + (<usize>before << 3);
  let previous: i64 = i64.MIN_VALUE;
  for (let i: u32 = 0; i < samples; i++) {
    const at = base + (<usize>i << 4);
    const time = load<i64>(at);
    if (i != 0 && time <= previous) return ERROR_ORDER;
    previous = time;
    const bits = load<u64>(at, 8);
    if (isStale(bits)) noteStale();
    store<f64>(times + (<usize>i << 3), <f64>time);
    store<u64>(values + (<usize>i << 3), bits);
  }
  return <i32>samples;
}
