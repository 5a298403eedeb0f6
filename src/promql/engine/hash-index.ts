/** What the tables of labels share: a hash index over entries that are numbered from 0, and columns that grow. */
import { newColumn } from "./job-columns.ts";

/** Open addressing with linear probing. The owner of the entries walks the slots and compares; the index only knows hashes. */
export class HashIndex {
  /** Two numbers per slot: the hash, and the entry plus 1 (0: the slot is free). */
  slots = new Int32Array(2 * 8);
  size = 0;

  /** The first slot to try. */
  first(hash: number): number {
    return (hash << 1) & (this.slots.length - 1);
  }

  next(slot: number): number {
    return (slot + 2) & (this.slots.length - 1);
  }

  /** Takes the free slot at which a search ended, and gives the number of the new entry. */
  add(slot: number, hash: number, entry = this.size): number {
    const { slots } = this;
    slots[slot] = hash;
    slots[slot + 1] = entry + 1;
    // Most of the cost of a small index is in moving its entries.
    if (4 * ++this.size > slots.length) this.#move(slots.length * (slots.length < 1 << 17 ? 4 : 2));
    return entry;
  }

  /** Removes the entries whose `isLive` is 0. From then on, the owner numbers new entries. */
  retain(isLive: Uint8Array): void {
    const { slots } = this;
    for (let slot = 1; slot < slots.length; slot += 2) {
      if (slots[slot] === 0 || isLive[slots[slot]! - 1] === 1) continue;
      slots[slot] = 0;
      this.size--;
    }
    this.#move(slots.length);
  }

  #move(length: number): void {
    const old = this.slots;
    const slots = newColumn(length);
    this.slots = slots;
    for (let from = 0; from < old.length; from += 2) {
      if (old[from + 1] === 0) continue;
      let slot = this.first(old[from]!);
      while (slots[slot + 1] !== 0) slot = this.next(slot);
      slots[slot] = old[from]!;
      slots[slot + 1] = old[from + 1]!;
    }
  }
}

export function mixHash(hash: number, item: number): number {
  const mixed = Math.imul(hash ^ item, 0x9e3779b1);
  return mixed ^ (mixed >>> 15);
}

/** The column itself if it has room for `length` items, otherwise a longer copy. */
export function withRoom(column: Int32Array<ArrayBuffer>, length: number): Int32Array<ArrayBuffer> {
  if (length <= column.length) return column;
  const longer = newColumn(Math.max(length, 2 * column.length));
  longer.set(column);
  return longer;
}

/** Numbers distinct ids from 0, in the order of their first arrival. */
export class IdIndex {
  // The hash of one integer is a bijection, so equal hashes are equal ids.
  readonly #index = new HashIndex();

  get size(): number {
    return this.#index.size;
  }

  /** -1 if the id was never added. */
  find(id: number): number {
    return this.#index.slots[this.#slotOf(mixHash(0, id)) + 1]! - 1;
  }

  /** A new id gets the number that `size` had before. */
  add(id: number): number {
    const hash = mixHash(0, id);
    const slot = this.#slotOf(hash);
    const known = this.#index.slots[slot + 1]!;
    return known === 0 ? this.#index.add(slot, hash) : known - 1;
  }

  #slotOf(hash: number): number {
    const index = this.#index;
    const { slots } = index;
    let slot = index.first(hash);
    while (slots[slot + 1] !== 0 && slots[slot] !== hash) slot = index.next(slot);
    return slot;
  }
}

/** Calls `compute` once for each distinct id. */
export function oncePerId<Id extends number, Result>(
  compute: (id: Id) => Result,
): (id: Id) => Result {
  const index = new IdIndex();
  const results: Result[] = [];
  return (id) => {
    const number = index.add(id);
    if (number === results.length) results.push(compute(id));
    return results[number]!;
  };
}
