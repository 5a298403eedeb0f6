/** Reads protobuf in place. protobufjs would build the whole request as objects, in one step that cannot be paused. */
import { OpError } from "../../base/errors.ts";

/** The low three bits of a tag. */
export const VARINT = 0;
export const FIXED64 = 1;
export const BYTES = 2;
export const FIXED32 = 5;

const TWO_32 = 2 ** 32;

/** A part of the reader's bytes. */
export interface Span {
  readonly start: number;
  readonly end: number;
}

export const NO_BYTES: Span = { start: 0, end: 0 };

/** The set of field numbers below 32 that `skip` takes. */
export function fieldSet(...numbers: readonly number[]): number {
  return numbers.reduce((set, number) => set | (1 << number), 0);
}

/** Every read stays within the span last entered, or throws `otlp-malformed`. */
export class ProtoReader {
  readonly bytes: Buffer;
  readonly view: DataView;
  position = 0;
  end: number;
  /** The upper half of the last varint. */
  #high = 0;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
    this.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    this.end = bytes.length;
  }

  enter(span: Span): void {
    this.position = span.start;
    this.end = span.end;
  }

  get hasMore(): boolean {
    return this.position < this.end;
  }

  /** The low 32 bits of a varint, signed. Tags are read with it. */
  int32(): number {
    const first = this.bytes[this.#advance(1)] as number;
    this.#high = 0;
    return first < 128 ? first : this.#longVarint(first & 127);
  }

  #longVarint(first: number): number {
    let low = first;
    for (let shift = 7; shift < 70; shift += 7) {
      const byte = this.bytes[this.#advance(1)] as number;
      const bits = byte & 127;
      if (shift < 32) low |= bits << shift;
      if (shift >= 28) this.#high |= shift === 28 ? bits >> 4 : bits << (shift - 32);
      if (byte < 128) return low;
    }
    throw this.malformed("a varint is longer than 10 bytes");
  }

  sint32(): number {
    const zigzag = this.int32();
    return (zigzag >>> 1) ^ -(zigzag & 1);
  }

  /** Rounded beyond 2^53, like all 64-bit integers here but `int64`. */
  uint64(): number {
    const low = this.int32() >>> 0;
    return this.#high === 0 ? low : (this.#high >>> 0) * TWO_32 + low;
  }

  int64(): bigint {
    const low = this.int32() >>> 0;
    return (BigInt(this.#high) << 32n) | BigInt(low);
  }

  fixed64(): number {
    const at = this.#advance(8);
    return this.view.getUint32(at + 4, true) * TWO_32 + this.view.getUint32(at, true);
  }

  sfixed64(): number {
    const at = this.#advance(8);
    return this.view.getInt32(at + 4, true) * TWO_32 + this.view.getUint32(at, true);
  }

  double(): number {
    return this.view.getFloat64(this.#advance(8), true);
  }

  /** Whether the double just read was Prometheus' staleness marker, whose bits a number may not keep. */
  get wasStaleMarker(): boolean {
    const at = this.position - 8;
    return this.view.getUint32(at, true) === 2 && this.view.getUint32(at + 4, true) === 0x7ff00000;
  }

  /** A fixed64 of nanoseconds, rounded down to milliseconds. 2^32 = 4294 * 10^6 + 967296 keeps every step exact. */
  nanosAsMs(): number {
    const at = this.#advance(8);
    const high = this.view.getUint32(at + 4, true);
    return high * 4294 + Math.floor((high * 967_296 + this.view.getUint32(at, true)) / 1e6);
  }

  /** The content of a length-delimited field. */
  span(): Span {
    const start = this.#advance(this.uint64());
    return { start, end: this.position };
  }

  /** Reads the length of a field and restricts the reader to it. The caller restores `end` to the result. */
  descend(): number {
    const outerEnd = this.end;
    const start = this.#advance(this.uint64());
    this.end = this.position;
    this.position = start;
    return outerEnd;
  }

  /** Passes over a field. One of `known` comes here only with a wrong wire type, and skipping it would lose data. */
  skip(tag: number, known = 0): void {
    const field = tag >>> 3;
    const type = tag & 7;
    if (field === 0 || this.#high !== 0) throw this.malformed("invalid field number");
    if (field < 32 && ((known >>> field) & 1) === 1) {
      throw this.malformed(`field ${field} has the wrong wire type ${type}`);
    }
    if (type === VARINT) this.int32();
    else if (type === FIXED64) this.#advance(8);
    else if (type === BYTES) this.#advance(this.uint64());
    else if (type === FIXED32) this.#advance(4);
    else throw this.malformed(`unknown wire type ${type}`);
  }

  text(span: Span): string {
    return span.start === span.end ? "" : this.bytes.toString("utf8", span.start, span.end);
  }

  slice(span: Span): Buffer {
    return this.bytes.subarray(span.start, span.end);
  }

  malformed(what: string): OpError {
    return new OpError(
      "otlp-malformed",
      `the body is not an OTLP ExportMetricsServiceRequest: ${what} at byte ${this.position}`,
    );
  }

  #advance(count: number): number {
    const at = this.position;
    if (count > this.end - at) throw this.malformed("a field is cut off");
    this.position = at + count;
    return at;
  }
}
