import { assert } from "../../base/assert.ts";
import { ByteWriter } from "../../base/byte-writer.ts";
import { blockTooLarge } from "./block-limits.ts";
import { grown } from "./columns.ts";
import { hashBytes } from "./hash.ts";

/**
 * The texts of a block, in byte order, as they stand in its index (length and bytes of each), with a hash table over them.
 * A text is named by its place in the order, so that names compare as the texts do.
 */
export class SymbolTable {
  readonly #entries = new ByteWriter();
  /** Where the text of a symbol begins and ends in the entries. */
  #begins = new Uint32Array(1024);
  #ends = new Uint32Array(1024);
  /** Open addressing: symbol + 1, 0 = empty. Made when the first symbol is looked up. */
  #slots = new Uint32Array(0);
  count = 0;

  /** Behind all others, in byte order. */
  add(text: Uint8Array): void {
    const { count } = this;
    if (count === this.#begins.length) {
      this.#begins = grown(this.#begins);
      this.#ends = grown(this.#ends);
    }
    this.#entries.uvarint(text.length);
    this.#begins[count] = this.#entries.length;
    this.#entries.append(text);
    this.#ends[count] = this.#entries.length;
    // The section's 32-bit length includes its count.
    if (this.#entries.length + 4 >= 2 ** 32) throw blockTooLarge("its symbols take over 4 GiB");
    assert(count === 0 || this.#isBefore(count - 1, count), "symbols come in byte order");
    this.count = count + 1;
  }

  /** As in the index: uvarint length, bytes, and so on. */
  get entries(): Uint8Array {
    return this.#entries.written;
  }

  text(symbol: number): Uint8Array {
    return this.entries.subarray(this.#begins[symbol], this.#ends[symbol]);
  }

  /** The text with its length before it. */
  entry(symbol: number): Uint8Array {
    return this.entries.subarray(symbol === 0 ? 0 : this.#ends[symbol - 1], this.#ends[symbol]);
  }

  /** undefined: there is no such text. */
  find(bytes: Uint8Array, begin: number, end: number): number | undefined {
    if (this.#slots.length === 0) this.#makeSlots();
    const mask = this.#slots.length - 1;
    for (let slot = hashBytes(bytes, begin, end) & mask; ; slot = (slot + 1) & mask) {
      const found = this.#slots[slot] as number;
      if (found === 0) return undefined;
      if (this.#equals(found - 1, bytes, begin, end)) return found - 1;
    }
  }

  #makeSlots(): void {
    const slots = new Uint32Array(2 ** Math.ceil(Math.log2(2 * this.count + 2)));
    const mask = slots.length - 1;
    const entries = this.#entries.buffer;
    for (let symbol = 0; symbol < this.count; symbol++) {
      const begin = this.#begins[symbol] as number;
      let slot = hashBytes(entries, begin, this.#ends[symbol] as number) & mask;
      while (slots[slot] !== 0) slot = (slot + 1) & mask;
      slots[slot] = symbol + 1;
    }
    this.#slots = slots;
  }

  #equals(symbol: number, bytes: Uint8Array, begin: number, end: number): boolean {
    const entries = this.#entries.buffer;
    let at = this.#begins[symbol] as number;
    if ((this.#ends[symbol] as number) - at !== end - begin) return false;
    for (let i = begin; i < end; i++, at++) if (entries[at] !== bytes[i]) return false;
    return true;
  }

  #isBefore(left: number, right: number): boolean {
    const entries = this.#entries.buffer;
    const leftEnd = this.#ends[left] as number;
    const rightEnd = this.#ends[right] as number;
    let a = this.#begins[left] as number;
    let b = this.#begins[right] as number;
    while (a < leftEnd && b < rightEnd && entries[a] === entries[b]) {
      a++;
      b++;
    }
    if (b === rightEnd) return false;
    return a === leftEnd || (entries[a] as number) < (entries[b] as number);
  }
}
