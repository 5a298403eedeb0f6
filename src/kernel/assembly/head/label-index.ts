/**
 * Label index of one tenant's head: every (name, value) pair is stored once, a series is a list of pair ids,
 * and each pair has its postings: the refs of its series, ascending because refs only grow.
 *
 *     name record (24 bytes)                    pair record (40 bytes, in pages of 1024)
 *      0  u32 bytes address                      0  u32 name id
 *      4  u32 length                             4  u32 value address (0 = pair removed)
 *      8  u32 first pair + 1 (0 = none)          8  u32 value length
 *     12  u32 live pairs                        12  postings.ts: u32 address
 *     16  u32 hash                              16  u32 count
 *     20  u32 symbol of the current collect     20  u32 next pair of the name + 1 (0 = last)
 *                                               24  u32 hash
 *                                               28  u32 symbol of the current collect + 1
 *                                               32  u64 WAL id (wal-ids.ts)
 *
 *     name table: u32 name id + 1 by hash        pair table: u32 hash, u32 pair id + 1 by hash
 *
 * A pair is found by the hash of its bytes, so a known pair costs no string. The hash is seeded per head:
 * who sends labels cannot choose collisions. Ids of pairs and names are not reused within a kernel instance;
 * a rebuild of the head renumbers them.
 */
import { alloc, allocArea, releaseArea } from "../base/memory";
import { putBytes, putU8, putVarint } from "../base/buffer";
import * as T from "../base/next-table";
import { addRef, dropRemoved } from "./postings";
import { grownWords, NO_WAL_ID, seriesEnd, seriesLive } from "./series";
import { NAME_LENGTH, POSTINGS, POSTINGS_COUNT } from "../../layout/head-reads";

const NAME_BYTES: usize = 24;
const PAIR_BYTES: usize = 40;
const PAGE_LOG2: u32 = 10;
const PAGE_PAIRS: u32 = 1024;

export const PAIR_NAME: usize = 0;
export const PAIR_VALUE: usize = 4;
export const PAIR_VALUE_LENGTH: usize = 8;
export const NEXT_PAIR: usize = 20;
const PAIR_HASH: usize = 24;
export const PAIR_SYMBOL: usize = 28;
export const PAIR_WAL_ID: usize = 32;

export const FIRST_PAIR: usize = 8;
const LIVE_PAIRS: usize = 12;
export const NAME_HASH: usize = 16;
export const NAME_SYMBOL: usize = 20;

export const ENTRY_PAIR: u32 = 1;
export const ENTRY_SERIES: u32 = 2;

let seed: u64 = 0;
let names: usize = 0;
let namesCapacity: u32 = 0;
let namesCount: u32 = 0;
let nameTable: usize = 0;
let nameTableCapacity: u32 = 0;

let pairDirectory: usize = 0;
let pairDirectoryCapacity: u32 = 0;
let pairsEnd: u32 = 0;
let nextWalId: u64 = 0;
let pairsLive: u32 = 0;
let pairTable: usize = 0;
let pairTableCapacity: u32 = 0;
const nextPairTable = memory.data(T.NEXT_TABLE_BYTES, 4);
/** Bytes of names and values, for cortex_ingester_tsdb_symbol_table_size_bytes. */
let symbolBytes: usize = 0;

export function setIndexSeed(value: u64): void {
  seed = value;
}

export function nameCount(): u32 {
  return namesCount;
}

export function pairEnd(): u32 {
  return pairsEnd;
}

export function pairLive(): u32 {
  return pairsLive;
}

export function symbolTableBytes(): usize {
  return symbolBytes;
}

// @ts-ignore: decorator
@inline
export function nameRecord(nameId: u32): usize {
  return names + <usize>nameId * NAME_BYTES;
}

// @ts-ignore: decorator
@inline
export function pairRecord(pairId: u32): usize {
  return (
    <usize>load<u32>(pairDirectory + (<usize>(pairId >> PAGE_LOG2) << 2)) +
    <usize>(pairId & (PAGE_PAIRS - 1)) * PAIR_BYTES
  );
}

const M1: u64 = 0x9e3779b185ebca87;
const M2: u64 = 0xc2b2ae3d27d4eb4f;

function hashBytes(at: usize, length: usize, start: u64): u64 {
  let hash = start ^ (<u64>length * M1);
  const end = at + length;
  while (at + 8 <= end) {
    hash = rotl<u64>((hash ^ load<u64>(at)) * M2, 29) * M1;
    at += 8;
  }
  let tail: u64 = 0;
  let shift: u64 = 0;
  while (at < end) {
    tail |= <u64>load<u8>(at++) << shift;
    shift += 8;
  }
  hash = (hash ^ tail) * M2;
  hash ^= hash >> 32;
  hash *= M1;
  return hash ^ (hash >> 29);
}

function sameBytes(a: usize, b: usize, length: usize): bool {
  let i: usize = 0;
  while (i + 8 <= length) {
    if (load<u64>(a + i) != load<u64>(b + i)) return false;
    i += 8;
  }
  while (i < length) {
    if (load<u8>(a + i) != load<u8>(b + i)) return false;
    i++;
  }
  return true;
}

function findNameHashed(at: usize, length: usize, hash: u32): i32 {
  if (nameTableCapacity == 0) return -1;
  const mask = nameTableCapacity - 1;
  let slot = hash & mask;
  while (true) {
    const idPlusOne = load<u32>(nameTable + (<usize>slot << 2));
    if (idPlusOne == 0) return -1;
    const record = nameRecord(idPlusOne - 1);
    if (
      load<u32>(record, NAME_HASH) == hash &&
      <usize>load<u32>(record, NAME_LENGTH) == length &&
      sameBytes(load<u32>(record), at, length)
    ) {
      return <i32>(idPlusOne - 1);
    }
    slot = (slot + 1) & mask;
  }
}

/** Id of a label name, or -1. */
export function findName(at: usize, length: usize): i32 {
  return findNameHashed(at, length, <u32>hashBytes(at, length, seed));
}

export function findPairHashed(nameId: u32, at: usize, length: usize, hash: u32): i32 {
  if (pairTableCapacity == 0) return -1;
  const mask = pairTableCapacity - 1;
  let slot = hash & mask;
  while (true) {
    const entry = pairTable + (<usize>slot << 3);
    const idPlusOne = load<u32>(entry, 4);
    if (idPlusOne == 0) return -1;
    if (load<u32>(entry) == hash) {
      const record = pairRecord(idPlusOne - 1);
      if (
        load<u32>(record, PAIR_NAME) == nameId &&
        <usize>load<u32>(record, PAIR_VALUE_LENGTH) == length &&
        sameBytes(load<u32>(record, PAIR_VALUE), at, length)
      ) {
        return <i32>(idPlusOne - 1);
      }
    }
    slot = (slot + 1) & mask;
  }
}

// @ts-ignore: decorator
@inline
export function pairHash(nameHash: u32, at: usize, length: usize): u32 {
  return <u32>hashBytes(at, length, seed ^ (<u64>nameHash * M1));
}

/** Id of the pair (nameId, value), or -1. */
export function findPair(nameId: u32, at: usize, length: usize): i32 {
  return findPairHashed(nameId, at, length, pairHash(load<u32>(nameRecord(nameId), NAME_HASH), at, length));
}

/**
 * The pair of a name and a value, made if it is new; a new one is also written to `log`.
 * Entry: u8 ENTRY_PAIR, varint id, varint length, name, varint length, value.
 */
export function internPair(
  nameAt: usize,
  nameLength: usize,
  valueAt: usize,
  valueLength: usize,
  log: usize,
): u32 {
  const nameHash = <u32>hashBytes(nameAt, nameLength, seed);
  const nameFound = findNameHashed(nameAt, nameLength, nameHash);
  const nameId = nameFound >= 0 ? <u32>nameFound : addName(nameAt, nameLength, nameHash);
  const hash = pairHash(nameHash, valueAt, valueLength);
  const pairFound = findPairHashed(nameId, valueAt, valueLength, hash);
  if (pairFound >= 0) {
    // A replay may have dropped a pair that never got a series.
    if (load<u32>(pairRecord(pairFound), POSTINGS_COUNT) == 0) logPair(log, pairFound, pairWalId(pairFound));
    return <u32>pairFound;
  }
  const walId = nextWalId;
  const pairId = addPair(walId, nameId, valueAt, valueLength, hash);
  logPair(log, pairId, walId);
  return pairId;
}

export function internName(at: usize, length: usize): u32 {
  const hash = <u32>hashBytes(at, length, seed);
  const found = findNameHashed(at, length, hash);
  return found >= 0 ? <u32>found : addName(at, length, hash);
}

/** At most how many bytes the tables grow by for `count` new names and pairs. */
export function indexGrowth(count: u32): u64 {
  const ofPairs = T.successorGrowth(nextPairTable, pairsLive + count, pairTableCapacity);
  // Per name 32 bytes of the records' area and two table slots, doubled.
  return ofPairs + (namesCount + count > namesCapacity ? <u64>namesCapacity * 80 : 0);
}

// @ts-ignore: decorator
@inline
export function pairExists(pairId: u32): bool {
  return pairId < pairsEnd && load<u32>(pairRecord(pairId), PAIR_VALUE) != 0;
}

// @ts-ignore: decorator
@inline
export function pairWalId(pairId: u32): u64 {
  return pairExists(pairId) ? load<u64>(pairRecord(pairId), PAIR_WAL_ID) : NO_WAL_ID;
}

export function nextPairWalId(): u64 {
  return nextWalId;
}

export function skipPairWalIds(next: u64): void {
  nextWalId = max<u64>(nextWalId, next);
}

/** Writes the entry of a pair under the id `loggedId`. */
export function logPair(log: usize, pairId: u32, loggedId: u64): void {
  const pair = pairRecord(pairId);
  const name = nameRecord(load<u32>(pair, PAIR_NAME));
  putU8(log, ENTRY_PAIR);
  putVarint(log, loggedId);
  putVarint(log, load<u32>(name, NAME_LENGTH));
  putBytes(log, load<u32>(name), load<u32>(name, NAME_LENGTH));
  putVarint(log, load<u32>(pair, PAIR_VALUE_LENGTH));
  putBytes(log, load<u32>(pair, PAIR_VALUE), load<u32>(pair, PAIR_VALUE_LENGTH));
}

function addName(at: usize, length: usize, hash: u32): u32 {
  if (namesCount == namesCapacity) growNames();
  const nameId = namesCount++;
  const bytes = alloc(length + 1);
  memory.copy(bytes, at, length);
  symbolBytes += length;
  const record = nameRecord(nameId);
  memory.fill(record, 0, NAME_BYTES);
  store<u32>(record, <u32>bytes);
  store<u32>(record, <u32>length, NAME_LENGTH);
  store<u32>(record, hash, NAME_HASH);
  putNameSlot(nameId, hash);
  return nameId;
}

function growNames(): void {
  const capacity: u32 = namesCapacity == 0 ? 16 : namesCapacity << 1;
  const area = allocArea(<usize>capacity * NAME_BYTES);
  if (namesCapacity != 0) {
    memory.copy(area, names, <usize>namesCount * NAME_BYTES);
    releaseArea(names, <usize>namesCapacity * NAME_BYTES);
    releaseArea(nameTable, <usize>nameTableCapacity << 2);
  }
  names = area;
  namesCapacity = capacity;
  nameTableCapacity = capacity << 1;
  nameTable = allocArea(<usize>nameTableCapacity << 2);
  memory.fill(nameTable, 0, <usize>nameTableCapacity << 2);
  for (let i: u32 = 0; i < namesCount; i++) putNameSlot(i, load<u32>(nameRecord(i), NAME_HASH));
}

function putNameSlot(nameId: u32, hash: u32): void {
  const mask = nameTableCapacity - 1;
  let slot = hash & mask;
  while (load<u32>(nameTable + (<usize>slot << 2)) != 0) slot = (slot + 1) & mask;
  store<u32>(nameTable + (<usize>slot << 2), nameId + 1);
}

export function addPair(walId: u64, nameId: u32, valueAt: usize, valueLength: usize, hash: u32): u32 {
  const pairId = pairsEnd++;
  putPair(pairId, nameId, valueAt, valueLength, hash);
  store<u64>(pairRecord(pairId), walId, PAIR_WAL_ID);
  skipPairWalIds(walId + 1);
  if (pairTableCapacity == 0) {
    pairTable = T.firstTable();
    pairTableCapacity = T.FIRST_CAPACITY;
  }
  T.putSlot(pairTable, pairTableCapacity, hash, hash, pairId);
  if (T.isOverloaded(pairsLive, pairTableCapacity) && T.clearStep(nextPairTable, pairTableCapacity)) copyStep();
  return pairId;
}

let firstPage: usize = 0;

export function placeFirstPairPage(): void {
  firstPage = alloc(<usize>PAGE_PAIRS * PAIR_BYTES);
}

function newPage(): usize {
  const page = firstPage != 0 ? firstPage : alloc(<usize>PAGE_PAIRS * PAIR_BYTES);
  firstPage = 0;
  return page;
}

/** The pair's record and its place in the name's list. */
function putPair(pairId: u32, nameId: u32, valueAt: usize, valueLength: usize, hash: u32): void {
  const pageIndex = pairId >> PAGE_LOG2;
  if (pageIndex >= pairDirectoryCapacity) {
    let capacity: u32 = pairDirectoryCapacity == 0 ? 16 : pairDirectoryCapacity;
    while (capacity <= pageIndex) capacity <<= 1;
    pairDirectory = grownWords(pairDirectory, pairDirectoryCapacity, capacity);
    pairDirectoryCapacity = capacity;
  }
  const slot = pairDirectory + (<usize>pageIndex << 2);
  if (load<u32>(slot) == 0) store<u32>(slot, <u32>newPage());
  const bytes = allocArea(valueLength + 1);
  memory.copy(bytes, valueAt, valueLength);
  symbolBytes += valueLength;
  const name = nameRecord(nameId);
  const record = pairRecord(pairId);
  store<u32>(record, nameId, PAIR_NAME);
  store<u32>(record, <u32>bytes, PAIR_VALUE);
  store<u32>(record, <u32>valueLength, PAIR_VALUE_LENGTH);
  store<u32>(record, 0, POSTINGS);
  store<u32>(record, 0, POSTINGS_COUNT);
  store<u32>(record, load<u32>(name, FIRST_PAIR), NEXT_PAIR);
  store<u32>(record, hash, PAIR_HASH);
  store<u32>(record, 0, PAIR_SYMBOL);
  store<u32>(name, pairId + 1, FIRST_PAIR);
  store<u32>(name, load<u32>(name, LIVE_PAIRS) + 1, LIVE_PAIRS);
  pairsLive++;
}

function copyStep(): void {
  const from = load<u32>(nextPairTable, T.COPIED);
  const end = copyPairs(load<u32>(nextPairTable), pairTableCapacity << 1, from, T.COPIES_PER_INSERT);
  store<u32>(nextPairTable, end, T.COPIED);
  if (end == pairsEnd) adoptSuccessor();
}

function adoptSuccessor(): void {
  releaseArea(pairTable, <usize>pairTableCapacity << 3);
  pairTable = T.takeSuccessor(nextPairTable);
  pairTableCapacity <<= 1;
}

function rebuildPairTable(): void {
  // A successor may hold removed pairs too.
  if (load<u32>(nextPairTable) != 0) adoptSuccessor();
  memory.fill(pairTable, 0, <usize>pairTableCapacity << 3);
  copyPairs(pairTable, pairTableCapacity, 0, u32.MAX_VALUE);
}

/** Puts up to `count` pairs into a table, from the id `id` on. Returns where to go on. */
function copyPairs(table: usize, capacity: u32, id: u32, count: u32): u32 {
  for (; count > 0 && id < pairsEnd; id++) {
    if (!pairExists(id)) continue;
    const hash = load<u32>(pairRecord(id), PAIR_HASH);
    T.putSlot(table, capacity, hash, hash, id);
    count--;
  }
  return id;
}

export function addPosting(pairId: u32, ref: u32): void {
  addRef(pairRecord(pairId) + POSTINGS, ref);
}

/** How many series had been removed when all postings were last cleaned, and when the running pass of `purgeSlice` began. */
let purgedRemovals: u32 = 0;
let passRemovals: u32 = 0;

/**
 * The long part of `purgePostings`, done ahead of it: cleans about `refsMax` refs in the postings of pairs from `from` on. Returns where
 * to go on, or 0 at the end.
 */
export function purgeSlice(from: u32, refsMax: u32): u32 {
  if (from == 0) passRemovals = seriesEnd() - seriesLive();
  for (let refs: u32 = 0; from < pairsEnd; from++) {
    if (refs >= refsMax) return from;
    if (!pairExists(from)) continue;
    // A pair costs a cache miss or two, however short its list.
    refs += 4 + load<u32>(pairRecord(from), POSTINGS_COUNT);
    dropRemoved(pairRecord(from) + POSTINGS);
  }
  purgedRemovals = passRemovals;
  return 0;
}

/** Drops refs of removed series from all postings, and pairs and names' lists of what is left without any. */
export function purgePostings(): void {
  if (purgedRemovals != seriesEnd() - seriesLive()) purgeSlice(0, u32.MAX_VALUE);
  let removed = false;
  for (let nameId: u32 = 0; nameId < namesCount; nameId++) {
    const name = nameRecord(nameId);
    let link = name + FIRST_PAIR;
    let idPlusOne = load<u32>(link);
    while (idPlusOne != 0) {
      const pair = pairRecord(idPlusOne - 1);
      const next = load<u32>(pair, NEXT_PAIR);
      if (load<u32>(pair, POSTINGS_COUNT) == 0) {
        store<u32>(link, next);
        dropPair(name, pair);
        removed = true;
      } else {
        link = pair + NEXT_PAIR;
      }
      idPlusOne = next;
    }
  }
  if (removed) rebuildPairTable();
}

function dropPair(name: usize, pair: usize): void {
  const length = <usize>load<u32>(pair, PAIR_VALUE_LENGTH);
  releaseArea(load<u32>(pair, PAIR_VALUE), length + 1);
  symbolBytes -= length;
  store<u32>(pair, 0, PAIR_VALUE);
  store<u32>(name, load<u32>(name, LIVE_PAIRS) - 1, LIVE_PAIRS);
  pairsLive--;
}
