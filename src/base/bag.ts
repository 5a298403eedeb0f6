interface Entry<Item> {
  /** Cleared on removal, since V8 may have allocated the entry in its old generation. */
  item: Item | undefined;
  index: number;
}

/**
 * An unordered collection for short-lived objects, such as requests in flight. A Set would keep them alive until a major GC: each
 * table that it discards still holds its items and points to the next one, and a minor GC takes an old table for live.
 */
export class Bag<Item> {
  readonly #entries: Entry<Item>[] = [];

  get size(): number {
    return this.#entries.length;
  }

  /** Returns the function that removes it again. */
  add(item: Item): () => void {
    const entries = this.#entries;
    const entry: Entry<Item> = { item, index: entries.length };
    entries.push(entry);
    return () => {
      if (entries[entry.index] !== entry) return;
      entry.item = undefined;
      const last = entries.pop() as Entry<Item>;
      if (last === entry) return;
      last.index = entry.index;
      entries[entry.index] = last;
    };
  }

  items(): Item[] {
    return this.#entries.map(({ item }) => item as Item);
  }
}
