import { BugError } from "../../base/assert.ts";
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
const CHECKSUM_BYTES = 4;
/** Records at most this far apart, as by a length and padding, are copied together. */
const JOINED_GAP_BYTES = 24;
const ALL_ONES = 0xffff_ffff;

/** Record i is bytes[begins[i] .. ends[i]]: its content, then the CRC-32C of that, by default big-endian. */
export interface Records {
  readonly bytes: Uint8Array;
  readonly begins: Uint32Array;
  readonly ends: Uint32Array;
  readonly count: number;
  readonly isLittleEndian?: boolean;
}

class Crc32cKernel {
  readonly #kernel = instantiateKernel<Crc32cExports>();
  readonly #scratchAt: number;
  readonly #scratch: Uint8Array;
  readonly #words: DataView;

  /** Whose bytes the scratch block holds (0: nobody's), and which of them. */
  #owner = 0;
  #windowBegin = 0;
  #windowEnd = 0;

  constructor() {
    this.#scratchAt = this.#kernel.alloc(SCRATCH_BYTES);
    // The first call takes all memory there is to take; nothing grows it after that, so the view stays valid.
    this.#kernel.crc32c(this.#scratchAt, 0, 0);
    this.#scratch = new Uint8Array(this.#kernel.memory.buffer, this.#scratchAt, SCRATCH_BYTES);
    this.#words = new DataView(this.#kernel.memory.buffer, this.#scratchAt, SCRATCH_BYTES);
  }

  /**
   * Long inputs cost a fifth per byte, so the records are checked as one. With its first four bytes inverted, and its CRC inverted and
   * little-endian, an intact record is a multiple of the polynomial. So is a row of such records with zeros between them.
   */
  areIntact({ bytes, begins, ends, count, isLittleEndian = false }: Records): boolean {
    this.#owner = 0;
    let filled = 0;
    for (let from = 0, to = 1; from < count; from = to++) {
      const begin = begins[from] as number;
      let end = ends[from] as number;
      if (filled + end - begin > SCRATCH_BYTES) {
        if (!this.#isMultiple(filled)) return false;
        filled = 0;
      }
      // The scratch block is free now, which this needs.
      if (end - begin > SCRATCH_BYTES) {
        if (!isIntact(bytes, begin, end, isLittleEndian)) return false;
        continue;
      }
      for (; to < count; end = ends[to++] as number) {
        const gap = (begins[to] as number) - end;
        const fits = filled + (ends[to] as number) - begin <= SCRATCH_BYTES;
        if (gap < 0 || gap > JOINED_GAP_BYTES || !fits) break;
      }
      this.#scratch.set(bytes.subarray(begin, end), filled);
      const shift = filled - begin;
      for (let i = from; i < to; i++) {
        const recordEnd = (ends[i] as number) + shift;
        this.#makeMultiple(filled, (begins[i] as number) + shift, recordEnd, isLittleEndian);
        filled = recordEnd;
      }
    }
    return this.#isMultiple(filled);
  }

  #makeMultiple(gapBegin: number, begin: number, end: number, isLittleEndian: boolean): void {
    const words = this.#words;
    for (let at = gapBegin; at < begin; at++) words.setUint8(at, 0);
    words.setInt32(
      end - CHECKSUM_BYTES,
      ~words.getInt32(end - CHECKSUM_BYTES, isLittleEndian),
      true,
    );
    words.setInt32(begin, ~words.getInt32(begin, true), true);
  }

  /** The seed and the result are inverted: this is from remainder 0 to remainder 0. */
  #isMultiple(length: number): boolean {
    return this.#kernel.crc32c(this.#scratchAt, length, ALL_ONES) >>> 0 === ALL_ONES;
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

/**
 * The indices of the records whose checksum is wrong. Damage to one record is found exactly when its own checksum shows it;
 * damage to several is missed once in 2^32 times, as with one checksum over all.
 */
export function damagedRecords(records: Records): number[] {
  kernel ??= new Crc32cKernel();
  if (kernel.areIntact(records)) return [];
  const { bytes, begins, ends, count, isLittleEndian = false } = records;
  const damaged: number[] = [];
  for (let i = 0; i < count; i++) {
    if (!isIntact(bytes, begins[i] as number, ends[i] as number, isLittleEndian)) damaged.push(i);
  }
  if (damaged.length > 0) return damaged;
  throw new BugError("records that fail their checksums together pass them one by one");
}

/** -1: none. */
export function firstDamaged(records: Records): number {
  return damagedRecords(records)[0] ?? -1;
}

function isIntact(bytes: Uint8Array, begin: number, end: number, isLittleEndian: boolean): boolean {
  const stored = new DataView(bytes.buffer, bytes.byteOffset).getUint32(
    end - CHECKSUM_BYTES,
    isLittleEndian,
  );
  return crc32c(bytes.subarray(begin, end - CHECKSUM_BYTES)) === stored;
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
