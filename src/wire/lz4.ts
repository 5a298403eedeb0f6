/**
 * Decodes LZ4 frames. Our own, because the JavaScript libraries cannot bound their output or pause.
 * https://github.com/lz4/lz4/blob/dev/doc/lz4_Frame_format.md and lz4_Block_format.md
 *
 *     frame      magic | flags | block size | [content size] | checksum byte | blocks | 0 | [content checksum]
 *     block      length, top bit set if stored | sequences or stored bytes | [checksum]
 *     sequence   token | literals | match offset | more of the match length    (a block's last one has only literals)
 */
import type { XXHashAPI } from "xxhash-wasm";

const MAGIC = 0x184d2204;
/** With any value in the last four bits. */
const SKIPPABLE_MAGIC = 0x184d2a50;
const FLAGS = { independent: 32, blockChecksum: 16, contentSize: 8, checksum: 4 } as const;
const MATCH_BYTES_MIN = 4;
/** Up to here a loop copies faster than a call. */
const SHORT_BYTES = 32;
/** The hash copies its input into a memory that never shrinks. */
const HASH_BYTES = 2 ** 18;

export class Lz4Error extends Error {}

export interface Lz4Options {
  readonly bytesMax: number;
  /** It yields between blocks, after this many bytes read and written. */
  readonly sliceBytes: number;
  readonly hashes: Pick<XXHashAPI, "create32">;
}

/** Undefined: more than `bytesMax`, which a first pass finds before anything is allocated. Throws Lz4Error. */
export function* decodeLz4(
  input: Buffer,
  options: Lz4Options,
): Generator<void, Buffer | undefined> {
  const sizeBytes = yield* new Pass(input, undefined, options).run();
  if (sizeBytes > options.bytesMax) return undefined;
  const output = Buffer.allocUnsafeSlow(sizeBytes);
  yield* new Pass(input, output, options).run();
  return output;
}

/** Without an output, it only checks the structure and counts. */
class Pass {
  readonly #input: Buffer;
  readonly #output: Buffer | undefined;
  readonly #options: Lz4Options;
  #at = 0;
  #length = 0;
  #pausedAtBytes = 0;

  constructor(input: Buffer, output: Buffer | undefined, options: Lz4Options) {
    this.#input = input;
    this.#output = output;
    this.#options = options;
  }

  *run(): Generator<void, number> {
    do {
      const magic = this.#uint32();
      if (magic === MAGIC) yield* this.#frame();
      else if (magic >>> 4 === SKIPPABLE_MAGIC >>> 4) this.#skip(this.#uint32());
      else throw this.#fault("expected the magic number of a frame", this.#at - 4);
      if (this.#isSliceOver()) yield;
    } while (this.#at < this.#input.length && this.#length <= this.#options.bytesMax);
    return this.#length;
  }

  *#frame(): Generator<void, void> {
    const { flags, blockBytesMax, statedBytes } = this.#header();
    const first = this.#length;
    const hash =
      this.#output && flags & FLAGS.checksum ? this.#options.hashes.create32() : undefined;
    for (let word = this.#uint32(); word !== 0; word = this.#uint32()) {
      const sizeBytes = word & 0x7fffffff;
      if (sizeBytes > blockBytesMax) throw this.#fault("a block is larger than its frame allows");
      const from = this.#skip(sizeBytes);
      const start = this.#length;
      if (word === sizeBytes) {
        const earliest = flags & FLAGS.independent ? start : first;
        this.#sequences(from, earliest, start + blockBytesMax);
      } else this.#literals(from, sizeBytes);
      if (this.#length > this.#options.bytesMax) return;
      if (flags & FLAGS.blockChecksum) this.#expect(this.#hashOf(from), this.#uint32());
      if (hash && this.#output) addTo(hash, this.#output.subarray(start, this.#length));
      if (this.#isSliceOver()) yield;
    }
    if (flags & FLAGS.checksum) this.#expect(hash?.digest(), this.#uint32());
    if (statedBytes !== undefined && statedBytes !== this.#length - first) {
      throw this.#fault("a frame does not have the size that it states");
    }
  }

  #header(): { flags: number; blockBytesMax: number; statedBytes: number | undefined } {
    const from = this.#skip(2);
    const [flags, sizes] = [this.#input[from] as number, this.#input[from + 1] as number];
    // Version 1, no reserved bit, no dictionary; blocks of 64 KiB to 4 MiB.
    if ((flags & 0xc3) !== 0x40 || (sizes & 0xcf) !== 0x40) {
      throw this.#fault(
        "a frame has an unknown version or block size, or needs a dictionary",
        from,
      );
    }
    const statedBytes =
      flags & FLAGS.contentSize ? this.#uint32() + 2 ** 32 * this.#uint32() : undefined;
    const hash = this.#hashOf(from);
    this.#expect(hash && (hash >>> 8) & 0xff, this.#input[this.#skip(1)] as number);
    return { flags, blockBytesMax: 4 ** (4 + (sizes >>> 4)), statedBytes };
  }

  /** The block from `from` to the current position. Matches reach back to `earliest`. */
  #sequences(from: number, earliest: number, lengthMax: number): void {
    const [input, end] = [this.#input, this.#at];
    let at = from;
    const byte = (): number => {
      if (at >= end) throw this.#fault("a block ends early", at);
      return input[at++] as number;
    };
    const countOf = (nibble: number): number => {
      let count = nibble;
      for (let more = nibble === 15 ? 255 : 0; more === 255; count += more) more = byte();
      return count;
    };
    for (;;) {
      const token = byte();
      const literals = countOf(token >>> 4);
      if (at + literals > end) throw this.#fault("a block ends early", end);
      this.#literals(at, literals);
      at += literals;
      if (at === end) break;
      const offset = byte() | (byte() << 8);
      if (offset === 0 || offset > this.#length - earliest) {
        throw this.#fault("a match starts outside the data", at - 2);
      }
      this.#match(offset, MATCH_BYTES_MIN + countOf(token & 15));
    }
    if (this.#length > lengthMax) throw this.#fault("a block is larger than its frame allows");
  }

  #literals(from: number, count: number): void {
    const [input, output, to] = [this.#input, this.#output, this.#length];
    this.#length += count;
    if (output === undefined) return;
    if (count > SHORT_BYTES) input.copy(output, to, from, from + count);
    else for (let i = 0; i < count; i++) output[to + i] = input[from + i] as number;
  }

  /** A match may overlap what it writes, and then repeats. */
  #match(offset: number, count: number): void {
    const [output, to] = [this.#output, this.#length];
    this.#length += count;
    if (output === undefined) return;
    if (count > SHORT_BYTES) output.fill(output.subarray(to - offset, to), to, to + count);
    else for (let i = to; i < to + count; i++) output[i] = output[i - offset] as number;
  }

  /** Of the input from `from` to the current position; undefined in the first pass. */
  #hashOf(from: number): number | undefined {
    if (this.#output === undefined) return undefined;
    const hash = this.#options.hashes.create32();
    addTo(hash, this.#input.subarray(from, this.#at));
    return hash.digest();
  }

  #expect(hash: number | undefined, stated: number): void {
    if (hash !== undefined && hash !== stated) throw this.#fault("wrong checksum");
  }

  #isSliceOver(): boolean {
    const doneBytes = this.#at + this.#length;
    if (doneBytes - this.#pausedAtBytes < this.#options.sliceBytes) return false;
    this.#pausedAtBytes = doneBytes;
    return true;
  }

  #uint32(): number {
    return this.#input.readUInt32LE(this.#skip(4));
  }

  /** Returns where the skipped bytes begin. */
  #skip(count: number): number {
    if (this.#at + count > this.#input.length) throw this.#fault("a frame ends early");
    this.#at += count;
    return this.#at - count;
  }

  #fault(reason: string, at = this.#at): Lz4Error {
    return new Lz4Error(`${reason} at byte ${at}`);
  }
}

function addTo(hash: ReturnType<XXHashAPI["create32"]>, bytes: Buffer): void {
  for (let at = 0; at < bytes.length; at += HASH_BYTES) {
    hash.update(bytes.subarray(at, at + HASH_BYTES));
  }
}
