import { instantiateKernel } from "./module.ts";

interface HashExports {
  inputArea(sizeBytes: number): number;
  murmur3To(target: number, at: number, length: number, seed: bigint): void;
}

export const SERIES_ID_BYTES = 16;
const VARINT_BYTES_MAX = 5;

/** Computes SeriesIds: the MurmurHash3-128 of canonical label bytes, as the intake does. */
export class SeriesIdHasher {
  readonly #kernel = instantiateKernel<HashExports>();
  #id = new Uint32Array(0);
  #input = new Uint8Array(0);
  #length = 0;

  constructor() {
    this.#grow(4096);
  }

  /** The next label name or value. Labels must come sorted by name. */
  text(source: Uint8Array, begin: number, end: number): void {
    const needed = this.#length + VARINT_BYTES_MAX + end - begin;
    if (needed > this.#input.length) this.#grow(2 * needed);
    const input = this.#input;
    let to = this.#length;
    let rest = end - begin;
    for (; rest >= 128; rest >>>= 7) input[to++] = (rest & 127) | 128;
    input[to++] = rest;
    for (let from = begin; from < end; from++) input[to++] = source[from] as number;
    this.#length = to;
  }

  /** As `text`. Short ASCII, which most labels are, is copied without a buffer in between. */
  string(text: string): void {
    const input = this.#input;
    const from = this.#length + 1;
    let at = 0;
    if (text.length < 128 && from + text.length <= input.length) {
      for (; at < text.length && text.charCodeAt(at) < 128; at++) {
        input[from + at] = text.charCodeAt(at);
      }
      if (at === text.length) {
        input[from - 1] = at;
        this.#length = from + at;
        return;
      }
    }
    const bytes = Buffer.from(text);
    this.text(bytes, 0, bytes.length);
  }

  /** A copy of the canonical label bytes of the texts since the last `take`. */
  canonicalBytes(): Uint8Array {
    // From Node's pool: an ArrayBuffer for each series costs more than its hash.
    return Buffer.from(this.#input.subarray(0, this.#length));
  }

  /** The id of the texts since the last call, as four little-endian words. Valid until the next call. */
  take(): Uint32Array {
    this.#kernel.murmur3To(this.#id.byteOffset, this.#input.byteOffset, this.#length, 0n);
    this.#length = 0;
    return this.#id;
  }

  #grow(sizeBytes: number): void {
    const pending = this.#input.slice(0, this.#length);
    const at = this.#kernel.inputArea(SERIES_ID_BYTES + sizeBytes);
    const { buffer } = this.#kernel.memory;
    this.#id = new Uint32Array(buffer, at, 4);
    this.#input = new Uint8Array(buffer, at + SERIES_ID_BYTES, sizeBytes);
    this.#input.set(pending);
  }
}

/** Computes ring keys as the intake does: 32 bits of the hash of a tenant's name and a SeriesId. */
export class RingKeyHasher {
  readonly #kernel = instantiateKernel<HashExports>();

  /** The function takes an id as four words at an index. It is valid until the next call. */
  forTenant(tenant: string): (words: Uint32Array, at: number) => number {
    const name = new TextEncoder().encode(tenant);
    const hashAt = this.#kernel.inputArea(2 * SERIES_ID_BYTES + name.length);
    const nameAt = hashAt + SERIES_ID_BYTES;
    const { buffer } = this.#kernel.memory;
    new Uint8Array(buffer).set(name, nameAt);
    const view = new DataView(buffer);
    return (words, at) => {
      for (let word = 0; word < 4; word++) {
        view.setUint32(nameAt + name.length + 4 * word, words[at + word] as number, true);
      }
      this.#kernel.murmur3To(hashAt, nameAt, name.length + SERIES_ID_BYTES, 0n);
      return view.getUint32(hashAt, true);
    };
  }
}
