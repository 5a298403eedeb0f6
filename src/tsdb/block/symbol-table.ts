import { hash } from "node:crypto";
import { assert } from "../../base/assert.ts";
import { ByteWriter } from "../../base/byte-writer.ts";
import { grown } from "./columns.ts";
import { hashBytes } from "./hash.ts";

/** Of a text of this length or more, only the SHA-256 is kept. The length of a shorter one takes one byte in an index. */
const LONG = 128;

/**
 * Finds the symbol of a text, which is its place in the byte order of a block's texts, so that symbols compare as the texts do.
 * A symbol takes at most 150 bytes, however long its text.
 */
export class SymbolTable {
  /** For each symbol the length and bytes of its text, or `LONG` and its digest. */
  readonly #keys = new ByteWriter();
  #begins = new Uint32Array(1024);
  readonly #last = new ByteWriter();
  /** Open addressing: symbol + 1, 0 = empty. Made when the first symbol is looked up. */
  #slots = new Uint32Array(0);
  count = 0;

  /** Behind all others, in byte order. */
  add(text: Uint8Array): void {
    assert(this.count === 0 || this.#isAfterLast(text), "symbols come in byte order");
    this.#last.length = 0;
    this.#last.appendPart(text, 0, text.length);
    const key = text.length < LONG ? text : digestOf(text);
    this.#keys.byte(Math.min(text.length, LONG));
    this.#keys.appendPart(key, 0, key.length);
    if (++this.count === this.#begins.length) this.#begins = grown(this.#begins);
    this.#begins[this.count] = this.#keys.length;
  }

  /** The text with its length before it, as in an index. Undefined: it is long. */
  entry(symbol: number): Uint8Array | undefined {
    const [keys, begin] = [this.#keys.buffer, this.#begins[symbol] as number];
    return keys[begin] === LONG ? undefined : keys.subarray(begin, this.#begins[symbol + 1]);
  }

  /** undefined: there is no such text. */
  find(bytes: Uint8Array, begin: number, end: number): number | undefined {
    if (this.#slots.length === 0) this.#makeSlots();
    if (end - begin < LONG) return this.#findKey(end - begin, bytes, begin, end);
    const digest = digestOf(bytes.subarray(begin, end));
    return this.#findKey(LONG, digest, 0, digest.length);
  }

  #findKey(tag: number, bytes: Uint8Array, begin: number, end: number): number | undefined {
    const keys = this.#keys.buffer;
    const mask = this.#slots.length - 1;
    for (let slot = hashBytes(bytes, begin, end) & mask; ; slot = (slot + 1) & mask) {
      const found = this.#slots[slot] as number;
      if (found === 0) return undefined;
      let at = this.#begins[found - 1] as number;
      if (keys[at++] !== tag) continue;
      let i = begin;
      while (i < end && keys[at++] === bytes[i]) i++;
      if (i === end) return found - 1;
    }
  }

  #makeSlots(): void {
    const slots = new Uint32Array(2 ** Math.ceil(Math.log2(2 * this.count + 2)));
    const mask = slots.length - 1;
    const keys = this.#keys.buffer;
    for (let symbol = 0; symbol < this.count; symbol++) {
      const begin = (this.#begins[symbol] as number) + 1;
      let slot = hashBytes(keys, begin, this.#begins[symbol + 1] as number) & mask;
      while (slots[slot] !== 0) slot = (slot + 1) & mask;
      slots[slot] = symbol + 1;
    }
    this.#slots = slots;
  }

  #isAfterLast(text: Uint8Array): boolean {
    const { buffer: last, length } = this.#last;
    let at = 0;
    while (at < length && at < text.length && last[at] === text[at]) at++;
    if (at === text.length) return false;
    return at === length || (last[at] as number) < (text[at] as number);
  }
}

function digestOf(text: Uint8Array): Uint8Array {
  return hash("sha256", text, "buffer");
}
