import { instantiateKernel } from "./module.ts";

interface HashExports {
  inputArea(sizeBytes: number): number;
  murmur3To(target: number, at: number, length: number, seed: bigint): void;
}

const ID_BYTES = 16;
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

  /** The id of the texts since the last call, as four little-endian words. Valid until the next call. */
  take(): Uint32Array {
    this.#kernel.murmur3To(this.#id.byteOffset, this.#input.byteOffset, this.#length, 0n);
    this.#length = 0;
    return this.#id;
  }

  #grow(sizeBytes: number): void {
    const pending = this.#input.slice(0, this.#length);
    const at = this.#kernel.inputArea(ID_BYTES + sizeBytes);
    const { buffer } = this.#kernel.memory;
    this.#id = new Uint32Array(buffer, at, 4);
    this.#input = new Uint8Array(buffer, at + ID_BYTES, sizeBytes);
    this.#input.set(pending);
  }
}
