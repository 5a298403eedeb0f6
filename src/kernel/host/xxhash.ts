import { instantiateKernel } from "./module.ts";

interface XxhashExports {
  allocArea(sizeBytes: number): number;
  releaseArea(at: number, sizeBytes: number): void;
  xxhash64Modulo(at: number, length: number, modulus: number): number;
}

/** xxHash64 of bytes that are given in pieces. */
export class Xxhash {
  readonly #kernel = instantiateKernel<XxhashExports>();
  #capacityBytes = 4096;
  #at = this.#kernel.allocArea(this.#capacityBytes);
  #input = this.#view();
  #length = 0;

  byte(value: number): void {
    if (this.#length === this.#capacityBytes) this.#grow(this.#length + 1);
    this.#input[this.#length++] = value;
  }

  bytes(source: Uint8Array, begin: number, end: number): void {
    const needed = this.#length + end - begin;
    if (needed > this.#capacityBytes) this.#grow(needed);
    // Pieces are short: a loop is quicker than a view of them.
    let to = this.#length;
    for (let from = begin; from < end; from++) this.#input[to++] = source[from] as number;
    this.#length = needed;
  }

  /** Hash modulo `modulus` (1 to 2^32 - 1) of all pieces since the last call. */
  takeModulo(modulus: number): number {
    const length = this.#length;
    this.#length = 0;
    return this.#kernel.xxhash64Modulo(this.#at, length, modulus);
  }

  #grow(needed: number): void {
    const old = this.#input.slice(0, this.#length);
    this.#kernel.releaseArea(this.#at, this.#capacityBytes);
    while (this.#capacityBytes < needed) this.#capacityBytes *= 2;
    this.#at = this.#kernel.allocArea(this.#capacityBytes);
    this.#input = this.#view();
    this.#input.set(old);
  }

  #view(): Uint8Array {
    return new Uint8Array(this.#kernel.memory.buffer, this.#at, this.#capacityBytes);
  }
}
