/**
 * Series of one tenant's head: records in pages, found by SeriesId through an open-addressing table.
 *
 *     ref  ──► page directory[ref >> 10] ──► page + (ref & 1023) * 88
 *     id   ──► table slot (u32 fingerprint = low half of h1, u32 ref + 1; 0 = empty)
 *
 *     series record (88 bytes, little-endian)
 *      0  u64 SeriesId h1            40  u32 open chunk address (0 = none)
 *      8  u64 SeriesId h2            44  u16 bits written in the open chunk, beyond its 2-byte header
 *     16  i64 last in-order time     46  u8  samples in the open chunk
 *     24  u64 last value (bits)      47  u8  leading zeros of the last XOR window (0xff = none)
 *     32  i64 last time delta        48  u8  trailing zeros of it
 *                                    49  u8  log2 of the open chunk's area
 *                                    50  u8  flags (bit 0 = live, bit 1 = has in-order samples, bit 2 = its shard is known,
 *                                            bits 3-5 = HISTOGRAM_FLAGS, bit 6 = has a zero at a start timestamp, bit 7 = is a part)
 *                                    51  u8  low byte of the hash by which series are sharded
 *                                    52  u32 label pair ids address
 *     56  i64 open chunk min time    64  u16 label count
 *                                    66  u16 writer of the newest sample (layout/writers.ts; 0 = not known)
 *                                    68  u32 closed chunk records address
 *                                    72  u32 out-of-order buffer address (0 = none)
 *     80  u64 WAL id (wal-ids.ts)    76  u32 closed chunk count
 *
 * Refs are not reused within a kernel instance (a rebuild of the head renumbers them); a page whose series are all gone is given back.
 */
import { alloc, allocArea, releaseArea } from "../base/memory";
import * as T from "../base/next-table";

export const RECORD_BYTES: usize = 88;
const PAGE_SERIES_LOG2: u32 = 10;
const PAGE_SERIES: u32 = 1024;
const PAGE_BYTES: usize = 90112;

export const ID_HIGH: usize = 8;
export const LAST_TIME: usize = 16;
export const LAST_VALUE: usize = 24;
export const LAST_DELTA: usize = 32;
export const OPEN_CHUNK: usize = 40;
export const OPEN_BITS: usize = 44;
export const OPEN_SAMPLES: usize = 46;
export const LEADING: usize = 47;
export const TRAILING: usize = 48;
export const OPEN_AREA_LOG2: usize = 49;
export const FLAGS: usize = 50;
export const SHARD_HASH: usize = 51;
export const PAIRS: usize = 52;
export const OPEN_MIN_TIME: usize = 56;
export const PAIR_COUNT: usize = 64;
export const REPLICA_HASH: usize = 66;
export const CLOSED: usize = 68;
export const OUT_OF_ORDER: usize = 72;
export const CLOSED_COUNT: usize = 76;
export const WAL_ID: usize = 80;

export const NO_WAL_ID: u64 = u64.MAX_VALUE;

export const FLAG_LIVE: u32 = 1;
export const FLAG_HAS_SAMPLES: u32 = 2;
export const FLAG_HAS_SHARD: u32 = 4;
/** The last in-order sample is a histogram, which changes the meaning of some fields: see open-histograms.ts. */
export const FLAG_HISTOGRAM: u32 = 8;
export const FLAG_FLOAT_HISTOGRAM: u32 = 16;
export const FLAG_END_PLANNED: u32 = 32;
export const FLAG_HAS_ZEROS: u32 = 64;
/** The series has a hidden label, or has had another form with one (hidden-parts.ts). */
export const FLAG_IS_PART: u32 = 128;
export const HISTOGRAM_FLAGS: u32 = FLAG_HISTOGRAM | FLAG_FLOAT_HISTOGRAM | FLAG_END_PLANNED;

let directory: usize = 0;
let directoryCapacity: u32 = 0;
/** Per page: live series in it. */
let pageLive: usize = 0;
let nextRef: u32 = 0;
let nextWalId: u64 = 0;
let liveCount: u32 = 0;

let table: usize = 0;
let tableCapacity: u32 = 0;
const nextTable = memory.data(T.NEXT_TABLE_BYTES, 4);

export function seriesEnd(): u32 {
  return nextRef;
}

export function seriesLive(): u32 {
  return liveCount;
}

/** The record of `ref`, or 0 where there is none (never created, removed). */
export function tryRecord(ref: u32): usize {
  if (ref >= nextRef) return 0;
  const page = <usize>load<u32>(directory + (<usize>(ref >> PAGE_SERIES_LOG2) << 2));
  if (page == 0) return 0;
  const record = page + <usize>(ref & (PAGE_SERIES - 1)) * RECORD_BYTES;
  return load<u8>(record, FLAGS) & FLAG_LIVE ? record : 0;
}

// @ts-ignore: decorator
@inline
export function seriesWalId(ref: u32): u64 {
  const record = tryRecord(ref);
  return record == 0 ? NO_WAL_ID : load<u64>(record, WAL_ID);
}

export function nextSeriesWalId(): u64 {
  return nextWalId;
}

export function skipSeriesWalIds(next: u64): void {
  nextWalId = max<u64>(nextWalId, next);
}

/** The least live ref from `ref` on, or `end`: pages that are gone cost one step each. */
export function nextLive(ref: u32, end: u32): u32 {
  while (ref < end) {
    const page = <usize>load<u32>(directory + (<usize>(ref >> PAGE_SERIES_LOG2) << 2));
    if (page == 0) {
      ref = ((ref >> PAGE_SERIES_LOG2) + 1) << PAGE_SERIES_LOG2;
      continue;
    }
    if (load<u8>(page + <usize>(ref & (PAGE_SERIES - 1)) * RECORD_BYTES, FLAGS) & FLAG_LIVE) return ref;
    ref++;
  }
  return end;
}

/** As tryRecord, for refs that are known to live. */
// @ts-ignore: decorator
@inline
export function recordOf(ref: u32): usize {
  return (
    <usize>load<u32>(directory + (<usize>(ref >> PAGE_SERIES_LOG2) << 2)) +
    <usize>(ref & (PAGE_SERIES - 1)) * RECORD_BYTES
  );
}

/** Guess for the next lookup: the ref after the one found last. */
let nextGuess: u32 = 0;
/** Wrong guesses until guessing pauses, since each is a cache miss. It resumes when one would have been right. */
let guessCredit: u32 = 0;
const GUESS_CREDIT: u32 = 2;

/**
 * The ref of a SeriesId, or -1. Senders repeat their series in the order in which they came first, so the record
 * behind the one found last is tried before the table: as a rule a lookup reads memory in sequence.
 */
// @ts-ignore: decorator
@inline
export function findSeries(h1: u64, h2: u64): i32 {
  if (guessCredit != 0) {
    const guessed = tryRecord(nextGuess);
    if (guessed != 0 && load<u64>(guessed) == h1 && load<u64>(guessed, ID_HIGH) == h2) {
      guessCredit = GUESS_CREDIT;
      return <i32>(nextGuess++);
    }
    guessCredit--;
  }
  const ref = findInTable(h1, h2);
  if (<u32>ref == nextGuess) guessCredit = GUESS_CREDIT;
  nextGuess = ref + 1;
  return ref;
}

/** Keeps the touching loads from being optimised away. */
let touched: u32 = 0;

/** Brings the slots and records of `count` SeriesIds into the CPU cache, so that the misses overlap. */
export function warmSeries(ids: usize, count: u32): void {
  if (tableCapacity == 0) return;
  const end = ids + (<usize>count << 4);
  const lastGuessed = tryRecord(nextGuess + count - 1);
  // In the order of last time, no slot is needed.
  if (lastGuessed != 0 && load<u64>(lastGuessed) == load<u64>(end - 16)) return;
  const mask = tableCapacity - 1;
  let sum: u32 = 0;
  for (let id = ids; id < end; id += 16) sum += load<u32>(table + (<usize>(load<u32>(id, 4) & mask) << 3));
  for (let id = ids; id < end; id += 16) {
    let position = load<u32>(id, 4);
    let slot = load<u64>(table + (<usize>(position & mask) << 3));
    while (slot != 0 && <u32>slot != load<u32>(id)) slot = load<u64>(table + (<usize>(++position & mask) << 3));
    if (slot >> 32 == 0) continue;
    const record = recordOf(<u32>(slot >> 32) - 1);
    sum += load<u32>(record) + load<u32>(record, OPEN_CHUNK) + load<u32>(record, WAL_ID);
  }
  touched = sum;
}

function findInTable(h1: u64, h2: u64): i32 {
  if (tableCapacity == 0) return -1;
  const mask = tableCapacity - 1;
  const fingerprint = <u32>h1;
  let slot = <u32>(h1 >> 32) & mask;
  while (true) {
    const at = table + (<usize>slot << 3);
    const refPlusOne = load<u32>(at, 4);
    if (refPlusOne == 0) return -1;
    if (load<u32>(at) == fingerprint) {
      const record = recordOf(refPlusOne - 1);
      if (load<u64>(record) == h1 && load<u64>(record, ID_HIGH) == h2) return <i32>(refPlusOne - 1);
    }
    slot = (slot + 1) & mask;
  }
}

/** A new series under the next ref. The caller has checked that the id is not there. */
export function createSeries(walId: u64, h1: u64, h2: u64): u32 {
  const ref = nextRef;
  const pageIndex = ref >> PAGE_SERIES_LOG2;
  if (pageIndex >= directoryCapacity) growDirectory(pageIndex + 1);
  const slot = directory + (<usize>pageIndex << 2);
  let page = <usize>load<u32>(slot);
  if (page == 0) {
    page = newPage();
    store<u32>(slot, <u32>page);
  }
  const live = pageLive + (<usize>pageIndex << 2);
  store<u32>(live, load<u32>(live) + 1);
  const record = page + <usize>(ref & (PAGE_SERIES - 1)) * RECORD_BYTES;
  memory.fill(record, 0, RECORD_BYTES);
  store<u64>(record, h1);
  store<u64>(record, h2, ID_HIGH);
  store<i64>(record, i64.MIN_VALUE, LAST_TIME);
  store<u8>(record, <u8>FLAG_LIVE, FLAGS);
  store<u64>(record, walId, WAL_ID);
  skipSeriesWalIds(walId + 1);
  nextRef++;
  liveCount++;
  insertId(h1, ref);
  return ref;
}

let freePages: usize = 0;
let firstPage: usize = 0;

export function placeFirstSeriesPage(): void {
  firstPage = alloc(PAGE_BYTES);
}

function newPage(): usize {
  if (firstPage != 0) {
    const first = firstPage;
    firstPage = 0;
    return first;
  }
  // New memory is zero already; left untouched, it costs a small tenant nothing.
  if (freePages == 0) return alloc(PAGE_BYTES);
  const page = freePages;
  freePages = load<u32>(page);
  memory.fill(page, 0, PAGE_BYTES);
  return page;
}

function growDirectory(needed: u32): void {
  let capacity: u32 = directoryCapacity == 0 ? 16 : directoryCapacity;
  while (capacity < needed) capacity <<= 1;
  directory = grownWords(directory, directoryCapacity, capacity);
  pageLive = grownWords(pageLive, directoryCapacity, capacity);
  directoryCapacity = capacity;
}

/** A word array moved to a larger area, the new part zeroed. */
export function grownWords(old: usize, oldCapacity: u32, capacity: u32): usize {
  const area = allocArea(<usize>capacity << 2);
  const oldBytes = <usize>oldCapacity << 2;
  memory.fill(area + oldBytes, 0, (<usize>capacity << 2) - oldBytes);
  if (oldCapacity != 0) {
    memory.copy(area, old, oldBytes);
    releaseArea(old, oldBytes);
  }
  return area;
}

/** Bytes by which the next series grows the id table. */
export function tableGrowth(): u64 {
  return T.successorGrowth(nextTable, liveCount + 1, tableCapacity);
}

function insertId(h1: u64, ref: u32): void {
  if (tableCapacity == 0) {
    table = T.firstTable();
    tableCapacity = T.FIRST_CAPACITY;
  }
  T.putSlot(table, tableCapacity, <u32>(h1 >> 32), <u32>h1, ref);
  if (T.isOverloaded(liveCount, tableCapacity) && T.clearStep(nextTable, tableCapacity)) copyStep();
}

function copyStep(): void {
  let ref = nextLive(load<u32>(nextTable, T.COPIED), nextRef);
  for (let left = T.COPIES_PER_INSERT; left > 0 && ref < nextRef; left--) {
    const h1 = load<u64>(recordOf(ref));
    T.putSlot(load<u32>(nextTable), tableCapacity << 1, <u32>(h1 >> 32), <u32>h1, ref);
    ref = nextLive(ref + 1, nextRef);
  }
  store<u32>(nextTable, ref, T.COPIED);
  if (ref < nextRef) return;
  releaseArea(table, <usize>tableCapacity << 3);
  table = T.takeSuccessor(nextTable);
  tableCapacity <<= 1;
}

/** Takes a series out of the table and of its page. Its chunk areas and labels are the caller's to release. */
export function removeSeries(ref: u32): void {
  const record = recordOf(ref);
  removeSlot(table, tableCapacity - 1, load<u64>(record), ref);
  if (ref < load<u32>(nextTable, T.COPIED)) removeSlot(load<u32>(nextTable), 2 * tableCapacity - 1, load<u64>(record), ref);
  store<u8>(record, 0, FLAGS);
  liveCount--;
  const pageIndex = ref >> PAGE_SERIES_LOG2;
  const live = pageLive + (<usize>pageIndex << 2);
  const left = load<u32>(live) - 1;
  store<u32>(live, left);
  // The page that still takes new refs stays.
  if (left == 0 && pageIndex < nextRef >> PAGE_SERIES_LOG2) {
    const slot = directory + (<usize>pageIndex << 2);
    const page = <usize>load<u32>(slot);
    store<u32>(page, <u32>freePages);
    freePages = page;
    store<u32>(slot, 0);
  }
}

/** Backward-shift deletion keeps probe sequences whole without tombstones. */
function removeSlot(table: usize, mask: u32, h1: u64, ref: u32): void {
  let slot = <u32>(h1 >> 32) & mask;
  while (load<u32>(table + (<usize>slot << 3), 4) != ref + 1) slot = (slot + 1) & mask;
  let hole = slot;
  let next = (slot + 1) & mask;
  while (true) {
    const at = table + (<usize>next << 3);
    const refPlusOne = load<u32>(at, 4);
    if (refPlusOne == 0) break;
    const home = <u32>(load<u64>(recordOf(refPlusOne - 1)) >> 32) & mask;
    // Movable if its home does not lie cyclically in (hole, next].
    if (((next - home) & mask) >= ((next - hole) & mask)) {
      store<u64>(table + (<usize>hole << 3), load<u64>(at));
      hole = next;
    }
    next = (next + 1) & mask;
  }
  store<u64>(table + (<usize>hole << 3), 0);
}
