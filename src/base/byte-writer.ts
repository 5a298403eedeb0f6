const LOW_BITS = 2 ** 32;
/** Beyond this, doubling a number would lose bits. */
const ZIGZAG_EXACT_MAX = 2 ** 52;

/** A growing buffer with big-endian words and Go's varints. Emptied by `length = 0`. */
export class ByteWriter {
  #bytes: Uint8Array;
  length = 0;

  constructor(capacityBytes = 256) {
    this.#bytes = new Uint8Array(capacityBytes);
  }

  /** A view, good until more is written. */
  get written(): Uint8Array {
    return this.#bytes.subarray(0, this.length);
  }

  /** What is written and the room behind it; another one after each growth. */
  get buffer(): Uint8Array {
    return this.#bytes;
  }

  byte(value: number): void {
    this.#reserve(1);
    this.#bytes[this.length++] = value;
  }

  uint16(value: number): void {
    this.byte(value >>> 8);
    this.byte(value);
  }

  uint32(value: number): void {
    this.#reserve(4);
    const at = this.length;
    this.#bytes[at] = value >>> 24;
    this.#bytes[at + 1] = value >>> 16;
    this.#bytes[at + 2] = value >>> 8;
    this.#bytes[at + 3] = value;
    this.length = at + 4;
  }

  /** Values [from, to) of a column. */
  uint32s(column: Uint32Array, from: number, to: number): void {
    this.#reserve(4 * (to - from));
    const bytes = this.#bytes;
    let at = this.length;
    for (let i = from; i < to; i++, at += 4) {
      const value = column[i] as number;
      bytes[at] = value >>> 24;
      bytes[at + 1] = value >>> 16;
      bytes[at + 2] = value >>> 8;
      bytes[at + 3] = value;
    }
    this.length = at;
  }

  /** Up to 2^53. */
  uint64(value: number): void {
    this.uint32(Math.floor(value / LOW_BITS));
    this.uint32(value % LOW_BITS);
  }

  /** Up to 2^53. */
  uvarint(value: number): void {
    this.#reserve(10);
    let rest = value;
    while (rest >= LOW_BITS) {
      this.#bytes[this.length++] = (rest % 128) | 128;
      rest = Math.floor(rest / 128);
    }
    rest >>>= 0;
    while (rest >= 128) {
      this.#bytes[this.length++] = (rest & 127) | 128;
      rest >>>= 7;
    }
    this.#bytes[this.length++] = rest;
  }

  /** Signed, in zigzag order. */
  varint(value: number): void {
    if (Math.abs(value) <= ZIGZAG_EXACT_MAX) {
      this.uvarint(value >= 0 ? 2 * value : -2 * value - 1);
      return;
    }
    // 2^63 is what a number makes of the largest 64-bit integer.
    let rest = value >= 2 ** 63 ? 2n ** 63n - 1n : BigInt(value);
    rest = BigInt.asUintN(64, (rest << 1n) ^ (rest >> 63n));
    for (; rest >= 128n; rest >>= 7n) this.byte(Number(rest & 127n) | 128);
    this.byte(Number(rest));
  }

  append(source: Uint8Array): void {
    this.#reserve(source.length);
    this.#bytes.set(source, this.length);
    this.length += source.length;
  }

  /** For short pieces, where making a view of `source` would cost more than the copy. */
  appendPart(source: Uint8Array, begin: number, end: number): void {
    if (end - begin > 64) {
      this.append(source.subarray(begin, end));
      return;
    }
    this.#reserve(end - begin);
    const bytes = this.#bytes;
    let to = this.length;
    for (let from = begin; from < end; from++) bytes[to++] = source[from] as number;
    this.length = to;
  }

  zeros(count: number): void {
    this.#reserve(count);
    this.#bytes.fill(0, this.length, this.length + count);
    this.length += count;
  }

  /** What was written since `begin` moves behind its own length, as a uvarint. */
  insertLength(begin: number): void {
    const end = this.length;
    this.uvarint(end - begin);
    const lengthBytes = this.length - end;
    const header = this.#bytes.slice(end, this.length);
    this.#bytes.copyWithin(begin + lengthBytes, begin, end);
    this.#bytes.set(header, begin);
  }

  #reserve(count: number): void {
    const needed = this.length + count;
    if (needed <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(needed, 2 * this.#bytes.length));
    grown.set(this.#bytes.subarray(0, this.length));
    this.#bytes = grown;
  }
}
