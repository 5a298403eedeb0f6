import { HashIndex, mixHash, withRoom } from "./hash-index.ts";

/** Interns lists of integers: equal lists get the same id, counted from 0. A new list is written at the end of `items`, then interned. */
export class IntLists {
  /** List i is items[offsets[i] .. offsets[i + 1]]. Both arrays are replaced when they grow. */
  items = new Int32Array(16);
  offsets = new Int32Array(16);
  readonly #index = new HashIndex();
  readonly #hashMask: number;

  constructor(hashMask: number) {
    this.#hashMask = hashMask;
  }

  get size(): number {
    return this.#index.size;
  }

  get sizeBytes(): number {
    return 4 * (this.items.length + this.offsets.length + this.#index.slots.length);
  }

  /** Makes room for a list of at most `length` items, and gives the position at which to write it. */
  begin(length: number): number {
    const from = this.offsets[this.#index.size]!;
    if (from + length > this.items.length) this.items = withRoom(this.items, from + length);
    return from;
  }

  /** The id of the list that was written up to `end`. */
  intern(end: number): number {
    const index = this.#index;
    const { items, offsets } = this;
    const from = offsets[index.size]!;
    let hash = end - from;
    for (let at = from; at < end; at++) hash = mixHash(hash + 0x7f4a7c15, items[at]!);
    hash &= this.#hashMask;
    const { slots } = index;
    let slot = index.first(hash);
    for (; slots[slot + 1] !== 0; slot = index.next(slot)) {
      if (slots[slot] !== hash) continue;
      const id = slots[slot + 1]! - 1;
      let known = offsets[id]!;
      if (offsets[id + 1]! - known !== end - from) continue;
      let at = from;
      while (at < end && items[at] === items[known++]) at++;
      if (at === end) return id;
    }
    const id = index.add(slot, hash);
    if (id + 2 > offsets.length) this.offsets = withRoom(offsets, id + 2);
    this.offsets[id + 1] = end;
    return id;
  }
}
