/**
 * The successor of a hash table with 8-byte slots. Rehashing a million entries at once would hold the thread for 0.1 s, so the
 * inserts that follow the load limit each do a part: they clear the successor, then copy entries in the order of their ids. Lookups
 * use the old table until the successor has them all, by which time the old one is about 82 % full.
 *
 *     u32 address (0 = none) | u32 bytes cleared | u32 first id that is not copied
 */
import { allocArea } from "./memory";

export const NEXT_TABLE_BYTES: i32 = 12;
export const COPIES_PER_INSERT: u32 = 16;
const CLEARED_PER_INSERT: usize = 1024;

const CLEARED: usize = 4;
export const COPIED: usize = 8;

// @ts-ignore: decorator
@inline
export function isOverloaded(entries: u32, capacity: u32): bool {
  return entries * 4 > capacity * 3;
}

/** Bytes that `clearStep` allocates if the table gets so many entries. */
export function successorGrowth(next: usize, entries: u32, capacity: u32): u64 {
  return load<u32>(next) == 0 && isOverloaded(entries, capacity) ? <u64>capacity << 4 : 0;
}

/** Whether the successor of a table of `capacity` slots is ready for copies. */
export function clearStep(next: usize, capacity: u32): bool {
  const bytes = <usize>capacity << 4;
  if (load<u32>(next) == 0) store<u32>(next, <u32>allocArea(bytes));
  const cleared = <usize>load<u32>(next, CLEARED);
  if (cleared == bytes) return true;
  memory.fill(<usize>load<u32>(next) + cleared, 0, CLEARED_PER_INSERT);
  store<u32>(next, <u32>(cleared + CLEARED_PER_INSERT), CLEARED);
  return false;
}

export function takeSuccessor(next: usize): usize {
  const address = <usize>load<u32>(next);
  memory.fill(next, 0, NEXT_TABLE_BYTES);
  return address;
}

/** A first table, whose successors are multiples of CLEARED_PER_INSERT. */
export const FIRST_CAPACITY: u32 = 64;

export function firstTable(): usize {
  const table = allocArea(<usize>FIRST_CAPACITY << 3);
  memory.fill(table, 0, <usize>FIRST_CAPACITY << 3);
  return table;
}

/** Linear probing from `position`. */
export function putSlot(table: usize, capacity: u32, position: u32, fingerprint: u32, id: u32): void {
  const mask = capacity - 1;
  let slot = position & mask;
  while (load<u32>(table + (<usize>slot << 3), 4) != 0) slot = (slot + 1) & mask;
  const at = table + (<usize>slot << 3);
  store<u32>(at, fingerprint);
  store<u32>(at, id + 1, 4);
}
