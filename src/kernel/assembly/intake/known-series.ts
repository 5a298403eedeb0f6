/**
 * Series that were valid when they were last seen, by the hash of their label bytes as they came.
 *
 *     slots      power of two × u64, open addressing, linear probing:
 *                low half  entry number + 1 (0 = free) · high half  upper 32 bits of the raw hash's h1 ("mark");
 *                the home of a slot is mark & mask, so deleting never looks at other entries
 *     entries    in segments of 16,384 × 48 bytes, addressed through a directory (they never move):
 *                0 raw h1 u64 · 8 raw h2 u64 · 16 id h1 u64 · 24 id h2 u64 · 32 ring token u32
 *                36 tenant u32 (0 = free) · 40 touched u8 · 41 origin u24 (origins.ts)
 *                44 HA pair u32 (ha-pairs.ts; 0 = none), or DROPPED
 *                in a free entry: 16 next free entry + 1 u32
 *
 * Entries lie in order of insertion, and senders repeat their series in the same order, so the entry after the
 * one found last is tried before the slots: in the ordinary case a lookup is one sequential read.
 *
 * The raw hash is seeded with the tenant, so tenants share nothing; the tenant number is compared as well.
 */
import { alloc, releaseArea } from "../base/memory";
import * as T from "../base/next-table";

/** In place of an HA pair: relabelling drops the series. */
export const DROPPED: u32 = 0xfffffffe;

const ENTRY_BYTES: usize = 48;
const SEGMENT_SHIFT: u32 = 14;
const SEGMENT_ENTRIES: u32 = 1 << SEGMENT_SHIFT;
const SEGMENTS_MAX: u32 = 4096;

let directory: usize = 0;
let slots: usize = 0;
let slotCount: u32 = 0;
const nextSlots = memory.data(T.NEXT_TABLE_BYTES, 4);
/** Entries ever handed out: numbers below it are used or in the free list. */
let entryEnd: u32 = 0;
let segmentCount: u32 = 0;
let freeEntry: u32 = 0;
let liveCount: u32 = 0;
let entriesMax: u32 = SEGMENTS_MAX * SEGMENT_ENTRIES;
/** Guess for the next lookup: the entry after the last one found. */
let nextGuess: u32 = 0;
/** Wrong guesses until guessing pauses, since each is a cache miss. It resumes when one would have been right. */
let guessCredit: u32 = 0;
const GUESS_CREDIT: u32 = 2;

export function knownSeriesLimit(max: u32): void {
  entriesMax = min<u32>(max, SEGMENTS_MAX * SEGMENT_ENTRIES);
}

export function knownSeriesCount(): u32 {
  return liveCount;
}

// @ts-ignore: decorator
@inline
function entryAt(entry: u32): usize {
  return (
    <usize>load<u32>(directory + ((<usize>(entry >> SEGMENT_SHIFT)) << 2)) +
    (<usize>(entry & (SEGMENT_ENTRIES - 1))) * ENTRY_BYTES
  );
}

// @ts-ignore: decorator
@inline
function isEntry(at: usize, low: u64, high: u64, tenant: u32): bool {
  return load<u64>(at) == low && load<u64>(at, 8) == high && load<u32>(at, 36) == tenant;
}

/** Address of the entry (id at +16, token at +32, HA pair at +44), or 0. */
export function findSeries(low: u64, high: u64, tenant: u32): usize {
  if (guessCredit != 0 && nextGuess < entryEnd) {
    guessCredit--;
    const at = entryAt(nextGuess);
    if (isEntry(at, low, high, tenant)) {
      nextGuess++;
      guessCredit = GUESS_CREDIT;
      store<u8>(at, 1, 40);
      return at;
    }
  }
  if (slotCount == 0) return 0;
  const mark = <u32>(low >> 32);
  const mask = slotCount - 1;
  let position = mark & mask;
  while (true) {
    const slot = load<u64>(slots + ((<usize>position) << 3));
    if (slot == 0) return 0;
    if (<u32>(slot >> 32) == mark) {
      const entry = <u32>slot - 1;
      const at = entryAt(entry);
      if (isEntry(at, low, high, tenant)) {
        if (entry == nextGuess) guessCredit = GUESS_CREDIT;
        nextGuess = entry + 1;
        store<u8>(at, 1, 40);
        return at;
      }
    }
    position = (position + 1) & mask;
  }
}

/** Keeps the touching loads from being optimised away. */
let touched: u32 = 0;

/** Brings the slots and entries of `count` raw hashes, `stride` bytes apart, into the CPU cache. */
export function warmKnownSeries(hashes: usize, stride: u32, count: u32): void {
  if (slotCount == 0) return;
  const end = hashes + count * stride;
  const lastGuess = nextGuess + count - 1;
  // In the order of last time, no slot is needed.
  if (lastGuess < entryEnd && load<u64>(entryAt(lastGuess)) == load<u64>(end - stride)) return;
  const mask = slotCount - 1;
  let sum: u32 = 0;
  for (let at = hashes; at < end; at += stride) sum += load<u32>(slots + ((load<u32>(at, 4) & mask) << 3));
  for (let at = hashes; at < end; at += stride) {
    const mark = load<u32>(at, 4);
    let slot = load<u64>(slots + ((mark & mask) << 3));
    for (let position = mark + 1; slot != 0 && <u32>(slot >> 32) != mark; position++) {
      slot = load<u64>(slots + ((position & mask) << 3));
    }
    if (slot == 0) continue;
    const entry = entryAt(<u32>slot - 1);
    sum += load<u32>(entry) + load<u32>(entry, 44);
  }
  touched = sum;
}

/** Remembers a series that `findSeries` did not find. Returns its entry, or 0 when the table is full. */
export function insertSeries(
  low: u64,
  high: u64,
  tenant: u32,
  idLow: u64,
  idHigh: u64,
  token: u32,
  haPair: u32,
  origin: u32 = 0,
): usize {
  if (liveCount >= entriesMax) return 0;
  if (slotCount == 0) {
    slots = T.firstTable();
    slotCount = T.FIRST_CAPACITY;
  }
  const entry = takeEntry();
  const at = entryAt(entry);
  store<u64>(at, low);
  store<u64>(at, high, 8);
  store<u64>(at, idLow, 16);
  store<u64>(at, idHigh, 24);
  store<u32>(at, token, 32);
  store<u32>(at, tenant, 36);
  store<u32>(at, 1 | (origin << 8), 40);
  store<u32>(at, haPair, 44);
  placeSlot(slots, slotCount - 1, entry);
  // Entries are reused, so the copying may have passed this one.
  if (entry < load<u32>(nextSlots, T.COPIED)) placeSlot(load<u32>(nextSlots), 2 * slotCount - 1, entry);
  liveCount++;
  if (T.isOverloaded(liveCount, slotCount) && T.clearStep(nextSlots, slotCount)) copyStep();
  nextGuess = entry + 1;
  return at;
}

function takeEntry(): u32 {
  if (freeEntry != 0) {
    const entry = freeEntry - 1;
    freeEntry = load<u32>(entryAt(entry), 16);
    return entry;
  }
  if (entryEnd >> SEGMENT_SHIFT >= segmentCount) {
    if (directory == 0) directory = alloc(SEGMENTS_MAX * 4);
    store<u32>(
      directory + ((<usize>segmentCount) << 2),
      <u32>alloc((<usize>SEGMENT_ENTRIES) * ENTRY_BYTES),
    );
    segmentCount++;
  }
  return entryEnd++;
}

function placeSlot(slots: usize, mask: u32, entry: u32): void {
  const mark = load<u32>(entryAt(entry), 4);
  let position = mark & mask;
  while (load<u64>(slots + ((<usize>position) << 3)) != 0) position = (position + 1) & mask;
  store<u64>(slots + ((<usize>position) << 3), (<u64>mark << 32) | (entry + 1));
}

function copyStep(): void {
  let entry = load<u32>(nextSlots, T.COPIED);
  for (let left = T.COPIES_PER_INSERT; left > 0 && entry < entryEnd; entry++) {
    if (load<u32>(entryAt(entry), 36) == 0) continue;
    placeSlot(load<u32>(nextSlots), 2 * slotCount - 1, entry);
    left--;
  }
  store<u32>(nextSlots, entry, T.COPIED);
  if (entry < entryEnd) return;
  releaseArea(slots, (<usize>slotCount) << 3);
  slots = T.takeSuccessor(nextSlots);
  slotCount <<= 1;
}

/**
 * Looks at the entries of part number `part` of `parts`: one that nothing touched since it was looked at before is
 * dropped. Done in many small parts, one after the other, no call stops the writes for long. Entries that are
 * added in between shift the parts upwards: some may be left out of a turn, none comes twice. Returns how many
 * were dropped.
 */
export function sweepKnownSeries(part: u32, parts: u32): u32 {
  let dropped: u32 = 0;
  const end = <u32>((<u64>entryEnd * (part + 1)) / parts);
  for (let entry = <u32>((<u64>entryEnd * part) / parts); entry < end; entry++) {
    const at = entryAt(entry);
    if (load<u32>(at, 36) == 0) continue;
    if (load<u8>(at, 40) != 0) {
      store<u8>(at, 0, 40);
      continue;
    }
    removeSlot(slots, slotCount - 1, entry);
    if (entry < load<u32>(nextSlots, T.COPIED)) removeSlot(load<u32>(nextSlots), 2 * slotCount - 1, entry);
    store<u32>(at, 0, 36);
    store<u32>(at, freeEntry, 16);
    freeEntry = entry + 1;
    liveCount--;
    dropped++;
  }
  return dropped;
}

/** Deletion by moving back (Knuth 6.4 R): no tombstones, so probe chains stay short however much churns. */
function removeSlot(slots: usize, mask: u32, entry: u32): void {
  let hole = load<u32>(entryAt(entry), 4) & mask;
  while (<u32>load<u64>(slots + ((<usize>hole) << 3)) != entry + 1) hole = (hole + 1) & mask;
  let position = hole;
  while (true) {
    position = (position + 1) & mask;
    const slot = load<u64>(slots + ((<usize>position) << 3));
    if (slot == 0) break;
    const home = <u32>(slot >> 32) & mask;
    // It may move into the hole unless its home lies cyclically after the hole.
    if (((position - home) & mask) >= ((position - hole) & mask)) {
      store<u64>(slots + ((<usize>hole) << 3), slot);
      hole = position;
    }
  }
  store<u64>(slots + ((<usize>hole) << 3), 0);
}
