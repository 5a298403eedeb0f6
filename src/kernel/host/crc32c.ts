import { instantiateKernel } from "./module.ts";

/**
 * CRC-32C of host bytes. Bytes are copied block by block into a small kernel instance of its own
 * (memory stays at the scratch block plus what crc32c.ts takes once, whatever the input).
 */
interface Crc32cExports {
  alloc(sizeBytes: number): number;
  crc32c(at: number, length: number, seed: number): number;
}

const SCRATCH_BYTES = 65536;
const WINDOW_BYTES = 8192;

class Crc32cKernel {
  readonly #kernel = instantiateKernel<Crc32cExports>();
  readonly #scratchAt: number;
  readonly #scratch: Uint8Array;

  /** Whose bytes the scratch block holds (0: nobody's), and which of them. */
  #owner = 0;
  #windowBegin = 0;
  #windowEnd = 0;

  constructor() {
    this.#scratchAt = this.#kernel.alloc(SCRATCH_BYTES);
    // The first call takes all memory there is to take; nothing grows it after that, so the view stays valid.
    this.#kernel.crc32c(this.#scratchAt, 0, 0);
    this.#scratch = new Uint8Array(this.#kernel.memory.buffer, this.#scratchAt, SCRATCH_BYTES);
  }

  computeRange(owner: number, bytes: Uint8Array, begin: number, end: number): number {
    if (end - begin > WINDOW_BYTES || end > bytes.length) {
      return this.compute(bytes.subarray(begin, end), 0);
    }
    if (owner !== this.#owner || begin < this.#windowBegin || end > this.#windowEnd) {
      this.#owner = owner;
      this.#windowBegin = begin;
      this.#windowEnd = Math.min(bytes.length, begin + WINDOW_BYTES);
      this.#scratch.set(bytes.subarray(begin, this.#windowEnd));
    }
    return this.#kernel.crc32c(this.#scratchAt + begin - this.#windowBegin, end - begin, 0);
  }

  compute(bytes: Uint8Array, seed: number): number {
    this.#owner = 0;
    if (bytes.length <= SCRATCH_BYTES) {
      this.#scratch.set(bytes);
      return this.#kernel.crc32c(this.#scratchAt, bytes.length, seed);
    }
    let crc = seed;
    for (let at = 0; at < bytes.length; at += SCRATCH_BYTES) {
      const block = bytes.subarray(at, at + SCRATCH_BYTES);
      this.#scratch.set(block);
      crc = this.#kernel.crc32c(this.#scratchAt, block.length, crc);
    }
    return crc;
  }
}

/** One a thread, made on first use. */
let kernel: Crc32cKernel | undefined;
let owners = 0;

/** Unsigned 32 bits. `seed` is the CRC of the bytes before these: crc(a ++ b) = crc32c(b, crc32c(a)). */
export function crc32c(bytes: Uint8Array, seed = 0): number {
  kernel ??= new Crc32cKernel();
  return kernel.compute(bytes, seed);
}

/** For many small neighbouring ranges of bytes that do not change: one copy into the kernel serves several. */
export class RangeChecksums {
  readonly #bytes: Uint8Array;
  readonly #owner = ++owners;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  of(begin: number, end: number): number {
    kernel ??= new Crc32cKernel();
    return kernel.computeRange(this.#owner, this.#bytes, begin, end);
  }
}
