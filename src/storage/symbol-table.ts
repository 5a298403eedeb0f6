/**
 * Numbers for texts, in the order in which they are first met. Bytes are hashed and compared where they lie: strings for a `Map` would cost ten
 * times as much, and replicas answer with hundreds of thousands of texts.
 */

import { Buffer } from "node:buffer";
import { checkAddressable } from "./select-limits.ts";

/**
 * What meets more others than this on its way to a free slot is kept in a `Map`, whose hash nobody outside can foresee: tenants choose labels, and
 * may choose them so that they collide.
 */
export const PROBES_MAX = 32;

export class SymbolTable {
  /** Number + 1; 0: free. */
  readonly #slots: Int32Array;
  readonly #hashes: Int32Array;
  readonly #offsets: Uint32Array;
  readonly #bytes: Uint8Array;
  /** By their bytes as a Latin-1 string: without a loss, also for what is not UTF-8. */
  readonly #others = new Map<string, number>();
  readonly #probesMax: number;
  #count = 0;

  /** Room for all that may come, with repeats. */
  constructor(textsMax: number, bytesMax: number, probesMax = PROBES_MAX) {
    this.#probesMax = probesMax;
    let slots = 16;
    while (slots < textsMax * 2) slots *= 2;
    this.#slots = new Int32Array(slots);
    this.#hashes = new Int32Array(textsMax);
    this.#offsets = new Uint32Array(textsMax + 1);
    this.#bytes = new Uint8Array(bytesMax);
  }

  /** The number of the text bytes[from..to]. */
  intern(bytes: Uint8Array, from: number, to: number): number {
    const hash = hashOf(bytes, from, to);
    const mask = this.#slots.length - 1;
    for (let probe = 0; probe < this.#probesMax; probe++) {
      const slot = (hash + probe) & mask;
      const found = (this.#slots[slot] as number) - 1;
      if (found < 0) {
        this.#slots[slot] = this.#count + 1;
        return this.#add(bytes, from, to, hash);
      }
      if (this.#hashes[found] === hash && this.#isEqual(found, bytes, from, to)) return found;
    }
    const key = Buffer.from(bytes.buffer, bytes.byteOffset + from, to - from).toString("latin1");
    const found = this.#others.get(key);
    if (found !== undefined) return found;
    this.#others.set(key, this.#count);
    return this.#add(bytes, from, to, hash);
  }

  /** Of a series set: text i is bytes[offsets[i]..offsets[i+1]]. */
  finish(): { readonly bytes: Uint8Array; readonly offsets: Uint32Array } {
    const sizeBytes = this.#offsets[this.#count] as number;
    return {
      bytes: this.#bytes.subarray(0, sizeBytes),
      offsets: this.#offsets.subarray(0, this.#count + 1),
    };
  }

  #add(bytes: Uint8Array, from: number, to: number, hash: number): number {
    const number = this.#count++;
    const start = this.#offsets[number] as number;
    checkAddressable(start + to - from, "labels");
    for (let i = from; i < to; i++) this.#bytes[start + i - from] = bytes[i] as number;
    this.#offsets[number + 1] = start + to - from;
    this.#hashes[number] = hash;
    return number;
  }

  #isEqual(number: number, bytes: Uint8Array, from: number, to: number): boolean {
    const start = this.#offsets[number] as number;
    if ((this.#offsets[number + 1] as number) - start !== to - from) return false;
    for (let i = from; i < to; i++) {
      if (this.#bytes[start + i - from] !== bytes[i]) return false;
    }
    return true;
  }
}

/** FNV-1a, with its bits mixed at the end: slots are chosen by the lowest ones. */
function hashOf(bytes: Uint8Array, from: number, to: number): number {
  let hash = 0x811c9dc5;
  for (let i = from; i < to; i++) hash = Math.imul(hash ^ (bytes[i] as number), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  return hash ^ (hash >>> 13);
}
