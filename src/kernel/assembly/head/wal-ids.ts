/**
 * The WAL names series and label pairs by sequence numbers that are never reused. In memory they have dense ids (refs, pair ids),
 * which change when the head is rebuilt. Each record holds its WAL id; replay needs the reverse lookup, which is here.
 *
 *     lookup (32 bytes, one per kind)
 *      0  i64 WAL id - id of the last hit     16  u32 slots used
 *      8  u32 page directory address          20  u32 ids below this are in the table
 *     12  u32 slots
 *
 * A slot is a u32 id + 1. The table is filled on demand, and paged so that growing it leaves no garbage.
 */
import { pairEnd, pairWalId } from "./label-index";
import { alloc } from "../base/memory";
import { grownWords, NO_WAL_ID, seriesEnd, seriesWalId } from "./series";

export const SERIES: u32 = 0;
export const PAIRS: u32 = 1;
/** Centuries at a million ids a second. Only corrupt entries exceed it. */
export const WAL_IDS_MAX: u64 = 1 << 53;

const DIRECTORY: usize = 8;
const SLOTS: usize = 12;
const USED: usize = 16;
const INDEXED: usize = 20;
const PAGE_LOG2: u32 = 10;
const PAGE_SLOTS: u32 = 1024;
const PAGE_BYTES: usize = 4096;
const LOOKUPS: usize = memory.data(64, 8);

// @ts-ignore: decorator
@inline
function lookupOf(kind: u32): usize {
  return LOOKUPS + (<usize>kind << 5);
}

// @ts-ignore: decorator
@inline
function walIdOf(kind: u32, id: u32): u64 {
  return kind == SERIES ? seriesWalId(id) : pairWalId(id);
}

/** The id of a live series or pair, or -1. Both kinds of id grow together, so the distance of the last hit is tried first. */
// @ts-ignore: decorator
@inline
export function findByWalId(kind: u32, walId: u64): i32 {
  if (walId == NO_WAL_ID) return -1;
  const guess = <u32>(walId - load<u64>(lookupOf(kind)));
  return walIdOf(kind, guess) == walId ? <i32>guess : search(kind, walId);
}

function search(kind: u32, walId: u64): i32 {
  const lookup = lookupOf(kind);
  catchUp(kind);
  for (let slot = homeSlot(walId); true; slot++) {
    const id = load<i32>(slotAddress(lookup, slot)) - 1;
    if (id < 0) return -1;
    if (walIdOf(kind, id) != walId) continue;
    store<u64>(lookup, walId - <u64>id);
    return id;
  }
}

/** Call when a record has been given another WAL id. */
export function reindex(kind: u32, id: u32): void {
  catchUp(kind);
  insert(kind, id);
}

/** Indexes the records created since the last call, and leaves room for one more. */
function catchUp(kind: u32): void {
  const lookup = lookupOf(kind);
  const end = kind == SERIES ? seriesEnd() : pairEnd();
  const needed = load<u32>(lookup, USED) + end - load<u32>(lookup, INDEXED) + 1;
  if (needed > (load<u32>(lookup, SLOTS) >> 2) * 3) resize(lookup, needed);
  for (let id = load<u32>(lookup, INDEXED); id < end; id++) insert(kind, id);
  store<u32>(lookup, end, INDEXED);
}

function insert(kind: u32, id: u32): void {
  const walId = walIdOf(kind, id);
  if (walId == NO_WAL_ID) return;
  const lookup = lookupOf(kind);
  let slot = homeSlot(walId);
  while (load<u32>(slotAddress(lookup, slot)) != 0) slot++;
  store<u32>(slotAddress(lookup, slot), id + 1);
  store<u32>(lookup, load<u32>(lookup, USED) + 1, USED);
}

// @ts-ignore: decorator
@inline
function homeSlot(walId: u64): u32 {
  const mixed = walId * 0x9e3779b97f4a7c15;
  return <u32>(((mixed ^ (mixed >> 32)) * 0x9e3779b97f4a7c15) >> 32);
}

// @ts-ignore: decorator
@inline
function slotAddress(lookup: usize, slot: u32): usize {
  slot &= load<u32>(lookup, SLOTS) - 1;
  const page = load<u32>(<usize>load<u32>(lookup, DIRECTORY) + (<usize>(slot >> PAGE_LOG2) << 2));
  return <usize>page + (<usize>(slot & (PAGE_SLOTS - 1)) << 2);
}

/** Grows and empties the table. */
function resize(lookup: usize, needed: u32): void {
  const oldPages = load<u32>(lookup, SLOTS) >> PAGE_LOG2;
  let pages = max<u32>(1, oldPages);
  while (needed > pages * (PAGE_SLOTS >> 2) * 3) pages <<= 1;
  const directory = grownWords(load<u32>(lookup, DIRECTORY), oldPages, pages);
  for (let page: u32 = 0; page < pages; page++) {
    const entry = directory + (<usize>page << 2);
    if (page >= oldPages) store<u32>(entry, <u32>alloc(PAGE_BYTES));
    else memory.fill(load<u32>(entry), 0, PAGE_BYTES);
  }
  store<u32>(lookup, <u32>directory, DIRECTORY);
  store<u32>(lookup, pages << PAGE_LOG2, SLOTS);
  store<u32>(lookup, 0, USED);
  store<u32>(lookup, 0, INDEXED);
}
