import { blockTooLarge } from "./block-limits.ts";
import { grown } from "./columns.ts";

/**
 * The (name, value) pairs of a block and which series have them, gathered while series are written and read once at the end.
 * Twelve labels take about 50 bytes a series.
 */
export class LabelPairs {
  /** By pair: symbols of name and value, and how many series have it. */
  #names = new Uint32Array(1024);
  #values = new Uint32Array(1024);
  #counts = new Uint32Array(1024);
  /** Open addressing over names and values: pair + 1, 0 = empty; at most half full. */
  #slots = new Uint32Array(4096);
  #count = 0;
  readonly #batches: SeriesPairs[] = [];

  get count(): number {
    return this.#count;
  }

  /** The pair of two symbols, made if it is new. */
  intern(name: number, value: number): number {
    const slot = this.#slotOf(name, value);
    const found = this.#slots[slot] as number;
    if (found !== 0) return found - 1;
    const pair = this.#count++;
    if (pair === this.#names.length) this.#growPairs();
    this.#names[pair] = name;
    this.#values[pair] = value;
    this.#slots[slot] = pair + 1;
    if (2 * this.#count > this.#slots.length) this.#growSlots();
    return pair;
  }

  addSeries(batch: SeriesPairs): void {
    for (let i = 0; i < batch.pairs.length; i++) {
      const pair = batch.pairs[i] as number;
      this.#counts[pair] = (this.#counts[pair] as number) + 1;
    }
    this.#batches.push(batch);
  }

  /** Refs of all series, in batches. */
  *allRefs(): Generator<Uint32Array> {
    for (const { refs } of this.#batches) yield refs;
  }

  /** In the order of their symbols: name, then value. */
  sorted(): SortedPairs {
    // One little-endian 64-bit key per pair sorts without a comparison function.
    const keys = new BigUint64Array(this.#count);
    const words = new Uint32Array(keys.buffer);
    for (let pair = 0; pair < this.#count; pair++) {
      words[2 * pair] = this.#values[pair] as number;
      words[2 * pair + 1] = this.#names[pair] as number;
    }
    keys.sort();
    const sorted = {
      pairs: new Uint32Array(this.#count),
      names: new Uint32Array(this.#count),
      values: new Uint32Array(this.#count),
      counts: new Uint32Array(this.#count),
    };
    for (let i = 0; i < keys.length; i++) {
      const value = words[2 * i] as number;
      const name = words[2 * i + 1] as number;
      const pair = (this.#slots[this.#slotOf(name, value)] as number) - 1;
      sorted.pairs[i] = pair;
      sorted.names[i] = name;
      sorted.values[i] = value;
      sorted.counts[i] = this.#counts[pair] as number;
    }
    return sorted;
  }

  /** Series refs of the sorted pairs [from, to), one list behind the other, each ascending. */
  postings(sorted: SortedPairs, from: number, to: number): Uint32Array {
    // Where the next ref of a pair goes, plus one; 0: not among the wanted.
    const next = new Uint32Array(this.#count);
    let total = 0;
    for (let i = from; i < to; i++) {
      next[sorted.pairs[i] as number] = total + 1;
      total += sorted.counts[i] as number;
    }
    const postings = new Uint32Array(total);
    for (const { refs, pairs, pairEnds } of this.#batches) {
      let at = 0;
      for (let series = 0; series < refs.length; series++) {
        const ref = refs[series] as number;
        for (const end = pairEnds[series] as number; at < end; at++) {
          const pair = pairs[at] as number;
          const place = next[pair] as number;
          if (place === 0) continue;
          postings[place - 1] = ref;
          next[pair] = place + 1;
        }
      }
    }
    return postings;
  }

  #slotOf(name: number, value: number): number {
    const mask = this.#slots.length - 1;
    const mixed = Math.imul(Math.imul(name, 0x9e3779b1) ^ value, 0x85ebca6b);
    for (let slot = (mixed ^ (mixed >>> 15)) & mask; ; slot = (slot + 1) & mask) {
      const found = this.#slots[slot] as number;
      if (found === 0) return slot;
      if (this.#names[found - 1] === name && this.#values[found - 1] === value) return slot;
    }
  }

  #growPairs(): void {
    this.#names = grown(this.#names);
    this.#values = grown(this.#values);
    this.#counts = grown(this.#counts);
  }

  #growSlots(): void {
    // The slot mask must stay a positive 32-bit integer.
    if (this.#slots.length >= 2 ** 30) throw blockTooLarge("it has over 2^29 label pairs");
    this.#slots = new Uint32Array(4 * this.#slots.length);
    for (let pair = 0; pair < this.#count; pair++) {
      const slot = this.#slotOf(this.#names[pair] as number, this.#values[pair] as number);
      this.#slots[slot] = pair + 1;
    }
  }
}

/** Series of a batch: series i has the pairs pairEnds[i - 1] .. pairEnds[i]. */
export interface SeriesPairs {
  readonly refs: Uint32Array;
  readonly pairEnds: Uint32Array;
  readonly pairs: Uint32Array;
}

export interface SortedPairs {
  readonly pairs: Uint32Array;
  /** Symbols. */
  readonly names: Uint32Array;
  readonly values: Uint32Array;
  /** Series that have the pair. */
  readonly counts: Uint32Array;
}
