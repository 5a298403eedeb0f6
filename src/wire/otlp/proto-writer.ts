import { viewOf } from "../../base/data-view.ts";
import { BYTES } from "./proto-reader.ts";

const TWO_32 = 2 ** 32;
const LARGE_BYTES = 4 * 2 ** 20;
const GROWTH_BYTES_MAX = 2 ** 30;

export function varintSize(value: number): number {
  let size = 1;
  for (let limit = 128; value >= limit; limit *= 128) size++;
  return size;
}

/** Writes protobuf into a buffer that grows up to a limit. */
export class ProtoWriter {
  length = 0;
  #bytes: Buffer;
  #view: DataView;
  readonly #bytesMax: number;
  readonly #tooLarge: () => Error;

  /** A write beyond `bytesMax` throws `tooLarge()`. */
  constructor(capacityBytes: number, bytesMax: number, tooLarge: () => Error) {
    this.#bytes = Buffer.allocUnsafe(Math.min(capacityBytes, bytesMax));
    this.#view = viewOf(this.#bytes);
    this.#bytesMax = bytesMax;
    this.#tooLarge = tooLarge;
  }

  /** A view, valid until the next write. */
  get written(): Buffer {
    return this.#bytes.subarray(0, this.length);
  }

  /** Another one after each growth. */
  get view(): DataView {
    return this.#view;
  }

  byte(value: number): void {
    const at = this.advance(1);
    this.#bytes[at] = value;
  }

  /** From 0 to 2^64, as far as a number holds it. Tags are written with it. */
  varint(value: number): void {
    if (value < 128) {
      this.byte(value);
      return;
    }
    const size = varintSize(value);
    this.#putVarint(this.advance(size), size, value);
  }

  /** Exact for safe integers. */
  sint64(value: number): void {
    if (Math.abs(value) <= 2 ** 52) this.varint(value >= 0 ? 2 * value : -2 * value - 1);
    else this.bigVarint((BigInt(value) << 1n) ^ (BigInt(value) >> 63n));
  }

  bigVarint(value: bigint): void {
    let rest = BigInt.asUintN(64, value);
    for (; rest >= 128n; rest >>= 7n) this.byte(Number(rest & 127n) | 128);
    this.byte(Number(rest));
  }

  fixed64(value: bigint): void {
    const at = this.advance(8);
    this.#view.setBigUint64(at, value, true);
  }

  double(value: number): void {
    const at = this.advance(8);
    this.#view.setFloat64(at, value, true);
  }

  /** Prometheus' staleness marker, in place of a double. */
  staleMarker(): void {
    this.fixed64(0x7ff0_0000_0000_0002n);
  }

  raw(source: Uint8Array, start = 0, end = source.length): void {
    const at = this.advance(end - start);
    this.#bytes.set(end - start === source.length ? source : source.subarray(start, end), at);
  }

  /** Writes a part of the output again. */
  repeat(start: number, end: number): void {
    const at = this.advance(end - start);
    this.#bytes.copyWithin(at, start, end);
  }

  /** A length-delimited field. */
  field(number: number, source: Uint8Array, start = 0, end = source.length): void {
    this.varint((number << 3) | BYTES);
    this.varint(end - start);
    this.raw(source, start, end);
  }

  /** Starts a length-delimited field, with `lengthBytes` of room for its length. `close` takes the result. */
  open(number: number, lengthBytes = 1): number {
    this.varint((number << 3) | BYTES);
    return this.advance(lengthBytes);
  }

  /** A length that needs less room is padded, and the content moves for one that needs more. */
  close(opened: number, lengthBytes = 1): void {
    const start = opened + lengthBytes;
    const length = this.length - start;
    const size = Math.max(lengthBytes, varintSize(length));
    if (size > lengthBytes) {
      this.advance(size - lengthBytes);
      this.#bytes.copyWithin(opened + size, start, start + length);
    }
    this.#putVarint(opened, size, length);
  }

  #putVarint(start: number, size: number, value: number): void {
    const bytes = this.#bytes;
    let low = value >>> 0;
    let high = (value / TWO_32) >>> 0;
    const last = start + size - 1;
    for (let at = start; at < last; at++) {
      bytes[at] = low | 128;
      low = (low >>> 7) | (high << 25);
      high >>>= 7;
    }
    bytes[last] = low;
  }

  /** Adds room for the caller to fill through `view`, and gives its position. */
  advance(count: number): number {
    const at = this.length;
    if (at + count > this.#bytes.length) this.#grow(at + count);
    this.length = at + count;
    return at;
  }

  #grow(neededBytes: number): void {
    if (neededBytes > this.#bytesMax) throw this.#tooLarge();
    // Copying a large buffer would stall the thread, and pages that are never written take no memory.
    const growth = neededBytes < LARGE_BYTES ? 2 : 32;
    const grown = Buffer.allocUnsafe(
      Math.min(growth * neededBytes, neededBytes + GROWTH_BYTES_MAX, this.#bytesMax),
    );
    this.#bytes.copy(grown, 0, 0, this.length);
    this.#bytes = grown;
    this.#view = viewOf(grown);
  }
}
