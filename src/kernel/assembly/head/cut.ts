/**
 * Cutting old samples out of a head into a block, while samples keep coming:
 *
 *     cutSlice     closes and marks every chunk that ends before a time, and logs that it did
 *     collectCut   says where the marked chunks lie, for the thread that writes the block
 *     trimSlice    forgets the marked chunks, when the block is durable
 *
 * A chunk is in the block if and only if it has the mark, so a sample that comes late, when its time was cut already, is
 * in a chunk without one and stays. A replay of the log marks and forgets the same samples at the same places.
 */
import { newBuffer, putBytes, putF64, putU32, putU8, putVarint, reserve, resetBuffer, setBufferLength, bufferLength } from "../base/buffer";
import {
  closeChunk,
  CHUNK_FLAGS,
  CLOSED_BYTES,
  closedLength,
  CUT_CHUNK,
  DATA_OFFSET,
  dropCut,
  FILE,
  markCut,
  OUT_OF_ORDER_CHUNK,
} from "./closed-chunks";
import { entriesBuffer, ENTRY_REMOVE } from "./head";
import { dropSeries } from "./series-lifecycle";
import { chunkLength } from "../chunk/histogram-write";
import { messageBytes } from "./out-of-order-histograms";
import { alloc } from "../base/memory";
import { openHistograms } from "./open-histograms";
import { closeLateBefore, hasLateHistograms, lateCount, lateSamples } from "./out-of-order";
import * as S from "./series";
import { findByWalId, SERIES } from "./wal-ids";
import {
  CUT_BYTE_LENGTHS,
  CUT_BYTE_OFFSETS,
  CUT_CHUNK_OFFSETS,
  CUT_COLUMNS,
  CUT_FILES,
  CUT_IDS,
  CUT_IS_LATE,
  CUT_MIN_TIMES,
  CUT_PAIR_IDS,
  CUT_PAIR_OFFSETS,
} from "../../layout/head-reads";

export const ENTRY_CUT: u32 = 5;
export const ENTRY_TRIM: u32 = 6;
const SLICE_BYTES: usize = 4 << 20;

/** Marks what is older than `before` in series [fromRef, toRef). Returns how many chunks have the mark. */
export function cutSlice(before: i64, fromRef: u32, toRef: u32): u32 {
  let marked: u32 = 0;
  // One entry per run of consecutive WAL ids.
  let from: u64 = 0;
  let to: u64 = 0;
  const end = min<u32>(toRef, S.seriesEnd());
  for (let ref = S.nextLive(fromRef, end); ref < end; ref = S.nextLive(ref + 1, end)) {
    const walId = S.seriesWalId(ref);
    if (walId != to) {
      logCut(before, from, to);
      from = walId;
    }
    to = walId + 1;
    marked += closeBefore(S.recordOf(ref), before);
  }
  logCut(before, from, to);
  return marked;
}

function logCut(before: i64, from: u64, to: u64): void {
  if (from == to) return;
  const entries = entriesBuffer();
  putU8(entries, ENTRY_CUT);
  store<i64>(reserve(entries, 8), before);
  setBufferLength(entries, bufferLength(entries) + 8);
  putVarint(entries, from);
  putVarint(entries, to);
}

/** Applies a cut entry to the series with WAL ids in [from, to). */
export function replayCut(before: i64, from: u64, to: u64): void {
  const end = S.seriesEnd();
  if (to - from < <u64>end) {
    for (let walId = from; walId < to; walId++) {
      const ref = findByWalId(SERIES, walId);
      if (ref >= 0) closeBefore(S.recordOf(ref), before);
    }
    return;
  }
  for (let ref = S.nextLive(0, end); ref < end; ref = S.nextLive(ref + 1, end)) {
    const walId = S.seriesWalId(ref);
    if (walId >= from && walId < to) closeBefore(S.recordOf(ref), before);
  }
}

function closeBefore(record: usize, before: i64): u32 {
  if (load<u32>(record, S.OPEN_CHUNK) != 0 && load<i64>(record, S.LAST_TIME) < before) closeChunk(record, record, 0);
  closeLateBefore(record, before);
  return markCut(record, before);
}

let columns: usize = 0;

export function cutColumn(index: u32): usize {
  return load<u32>(columns + (<usize>index << 2));
}

/** Fills the columns with the series of [fromRef, toRef) that have marked chunks. Returns how many. */
export function collectCut(fromRef: u32, toRef: u32): u32 {
  if (columns == 0) {
    columns = alloc(CUT_COLUMNS << 2);
    for (let i: usize = 0; i < CUT_COLUMNS; i++) store<u32>(columns + (i << 2), <u32>newBuffer());
  }
  let series: u32 = 0;
  let pairs: u32 = 0;
  let chunks: u32 = 0;
  putU32(cutColumn(CUT_PAIR_OFFSETS), 0);
  putU32(cutColumn(CUT_CHUNK_OFFSETS), 0);
  const end = min<u32>(toRef, S.seriesEnd());
  for (let ref = S.nextLive(fromRef, end); ref < end; ref = S.nextLive(ref + 1, end)) {
    const record = S.recordOf(ref);
    const found = putMarked(record);
    if (found == 0) continue;
    series++;
    chunks += found;
    const pairCount: u32 = load<u16>(record, S.PAIR_COUNT);
    pairs += pairCount;
    putBytes(cutColumn(CUT_PAIR_IDS), load<u32>(record, S.PAIRS), <usize>pairCount << 2);
    putU32(cutColumn(CUT_PAIR_OFFSETS), pairs);
    putU32(cutColumn(CUT_CHUNK_OFFSETS), chunks);
    putBytes(cutColumn(CUT_IDS), record, 16);
  }
  return series;
}

function putMarked(record: usize): u32 {
  const count: u32 = load<u32>(record, S.CLOSED_COUNT);
  const at = <usize>load<u32>(record, S.CLOSED);
  let found: u32 = 0;
  for (let i: u32 = 0; i < count; i++) {
    const closed = at + <usize>i * CLOSED_BYTES;
    if (!(load<u8>(closed, CHUNK_FLAGS) & CUT_CHUNK)) continue;
    putF64(cutColumn(CUT_MIN_TIMES), <f64>load<i64>(closed));
    putU32(cutColumn(CUT_FILES), load<u32>(closed, FILE));
    putU32(cutColumn(CUT_BYTE_OFFSETS), load<u32>(closed, DATA_OFFSET));
    putU32(cutColumn(CUT_BYTE_LENGTHS), closedLength(closed));
    putU8(cutColumn(CUT_IS_LATE), load<u8>(closed, CHUNK_FLAGS) & OUT_OF_ORDER_CHUNK);
    found++;
  }
  return found;
}

/** Empties the columns. */
export function endCut(): void {
  for (let i: u32 = 0; i < <u32>CUT_COLUMNS; i++) resetBuffer(cutColumn(i), 1 << 16);
}

/**
 * Forgets the marked chunks of series [fromRef, toRef); series with nothing left are removed and logged in the entries
 * buffer, unless their last sample is later than `keepSince`. Work in slices, then call `finishTruncate`. Returns how many series went.
 */
export function trimSlice(fromRef: u32, toRef: u32, keepSince: i64): u32 {
  const entries = entriesBuffer();
  let removed: u32 = 0;
  const end = min<u32>(toRef, S.seriesEnd());
  for (let ref = S.nextLive(fromRef, end); ref < end; ref = S.nextLive(ref + 1, end)) {
    const record = S.recordOf(ref);
    dropCut(record);
    if (load<u32>(record, S.OPEN_CHUNK) != 0 || load<u32>(record, S.CLOSED_COUNT) != 0 || lateCount(record) != 0) continue;
    if (load<i64>(record, S.LAST_TIME) > keepSince) continue;
    putU8(entries, ENTRY_REMOVE);
    putVarint(entries, load<u64>(record, S.WAL_ID));
    dropSeries(record, ref);
    removed++;
  }
  return removed;
}

/** For a replay: the removals of series that have nothing left follow in the log. */
export function trimAll(): bool {
  const end = S.seriesEnd();
  for (let ref = S.nextLive(0, end); ref < end; ref = S.nextLive(ref + 1, end)) dropCut(S.recordOf(ref));
  return true;
}

/**
 * Closes the open chunks of series [fromRef, toRef) whose last sample is older than `before`: their bytes leave as
 * frames, and the series goes on with a new chunk. Nothing of it is logged: a replay builds the open chunk again, and
 * a state entry says what is closed. Returns how many there were.
 */
export function closeIdleSlice(before: i64, fromRef: u32, toRef: u32): u32 {
  let closed: u32 = 0;
  const end = min<u32>(toRef, S.seriesEnd());
  for (let ref = S.nextLive(fromRef, end); ref < end; ref = S.nextLive(ref + 1, end)) {
    const record = S.recordOf(ref);
    if (load<u32>(record, S.OPEN_CHUNK) == 0 || load<i64>(record, S.LAST_TIME) >= before) continue;
    closeChunk(record, record, 0);
    closed++;
  }
  return closed;
}

/** Where a slice from `fromRef` on must end so that closing its histograms makes no more than a few MiB of frames. */
export function closingSliceEnd(fromRef: u32, toRef: u32): u32 {
  let bytes: usize = 0;
  const end = min<u32>(toRef, S.seriesEnd());
  for (let ref = S.nextLive(fromRef, end); ref < end; ref = S.nextLive(ref + 1, end)) {
    const record = S.recordOf(ref);
    if (openHistograms(record) != 0) bytes += chunkLength(openHistograms(record));
    if (hasLateHistograms(record)) bytes += messageBytes(lateSamples(record), lateCount(record));
    if (bytes >= SLICE_BYTES) return ref + 1;
  }
  return toRef;
}
