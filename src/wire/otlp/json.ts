/**
 * Rewrites OTLP/JSON as OTLP/protobuf, so that one decoder serves both.
 *
 * JSON.parse would block for seconds on a large body, need many times its size, and round 64-bit integers.
 */

import { viewOf } from "../../base/data-view.ts";
import { OpError } from "../../base/errors.ts";
import {
  EXPORT_REQUEST,
  type JsonField,
  type JsonMessage,
  KEY_VALUE,
  type ScalarType,
} from "./json-schema.ts";
import {
  fieldAt,
  SHORTCUT_BYTES,
  writeQuotedFixed64,
  writeShortDecimal,
  writeStringAttribute,
} from "./json-shortcuts.ts";
import { FIXED64, VARINT } from "./proto-reader.ts";
import type { ProtoWriter } from "./proto-writer.ts";

export const DEPTH_MAX = 200;
const [QUOTE, BACKSLASH, COMMA, COLON] = [0x22, 0x5c, 0x2c, 0x3a];
const [OPEN_OBJECT, CLOSE_OBJECT, OPEN_ARRAY, CLOSE_ARRAY] = [0x7b, 0x7d, 0x5b, 0x5d];
const UNKNOWN_MESSAGE: JsonMessage = [];

const NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/;
const INTEGER = /^-?\d{1,20}$/;
const NOT_FINITE = /^(?:NaN|-?Infinity)$/;
const TEMPORALITIES = ["UNSPECIFIED", "DELTA", "CUMULATIVE"].map(
  (name) => `AGGREGATION_TEMPORALITY_${name}`,
);

type IntegerType = Exclude<ScalarType, "string" | "bool" | "double" | "base64" | "hex">;

const RANGES: Readonly<Record<IntegerType, readonly [min: bigint, end: bigint]>> = {
  int64: [-(2n ** 63n), 2n ** 63n],
  sfixed64: [-(2n ** 63n), 2n ** 63n],
  uint64: [0n, 2n ** 64n],
  fixed64: [0n, 2n ** 64n],
  uint32: [0n, 2n ** 32n],
  sint32: [-(2n ** 31n), 2n ** 31n],
  temporality: [-(2n ** 31n), 2n ** 31n],
};

/** An object or array that has begun. */
interface Frame {
  /** Undefined for an array. */
  readonly message: JsonMessage | undefined;
  /** Whose value it is; undefined for the request and for what is skipped. */
  readonly field: JsonField | undefined;
  /** From `ProtoWriter.open`, or -1. */
  readonly opened: number;
  isEmpty: boolean;
}

/** Yields after every `sliceBytes` of input. Throws `otlp-malformed`. */
export function* jsonToProtobuf(
  json: Buffer,
  out: ProtoWriter,
  sliceBytes: number,
): Generator<void, void> {
  const transcoder = new Transcoder(json, out);
  while (!transcoder.advance(sliceBytes)) yield;
}

class Transcoder {
  readonly #json: Buffer;
  readonly #view: DataView;
  readonly #out: ProtoWriter;
  /** From here on the general path reads everything. */
  readonly #shortcutsEnd: number;
  readonly #stack: Frame[] = [
    { message: EXPORT_REQUEST, field: undefined, opened: -1, isEmpty: true },
  ];
  #position = 0;
  /** The content of the last string. */
  #text: Buffer;
  #textStart = 0;
  #textEnd = 0;

  constructor(json: Buffer, out: ProtoWriter) {
    this.#json = json;
    this.#view = viewOf(json);
    this.#shortcutsEnd = json.length - SHORTCUT_BYTES;
    this.#text = json;
    this.#out = out;
    this.#expect(OPEN_OBJECT);
  }

  /** True at the end of the input. */
  advance(bytes: number): boolean {
    const stack = this.#stack;
    for (const until = this.#position + bytes; stack.length > 0;) {
      if (this.#position >= until) return false;
      const frame = stack[stack.length - 1] as Frame;
      const { message } = frame;
      if (this.#peek() === (message === undefined ? CLOSE_ARRAY : CLOSE_OBJECT)) {
        this.#position++;
        if (frame.opened >= 0) this.#out.close(frame.opened);
        stack.pop();
        continue;
      }
      if (!frame.isEmpty) this.#expect(COMMA);
      frame.isEmpty = false;
      if (message === undefined) this.#value(frame.field, false);
      else {
        const field = this.#key(message);
        this.#value(field, field?.isRepeated ?? false);
      }
    }
    if (this.#peek() >= 0) throw this.#malformed("expected the end");
    return true;
  }

  #key(message: JsonMessage): JsonField | undefined {
    const position = this.#position;
    const known =
      position < this.#shortcutsEnd ? fieldAt(message, this.#view, position) : undefined;
    if (known !== undefined) {
      this.#position += known.keyBytes;
      return known;
    }
    this.#string();
    this.#expect(COLON);
    const text = this.#text;
    const start = this.#textStart;
    const length = this.#textEnd - start;
    for (const field of message) {
      const name = field.nameBytes;
      if (name.length !== length) continue;
      let at = 0;
      while (at < length && name[at] === text[start + at]) at++;
      if (at === length) return field;
    }
    return undefined;
  }

  #value(field: JsonField | undefined, isList: boolean): void {
    const first = this.#peek();
    if (field !== undefined && !isList && this.#shortcut(field, first)) return;
    if (first === OPEN_ARRAY) {
      if (field !== undefined && !isList) throw this.#wrongType(field);
      this.#begin(undefined, field, -1);
    } else if (first === OPEN_OBJECT) {
      if (field === undefined) this.#begin(UNKNOWN_MESSAGE, undefined, -1);
      else if (isList || typeof field.type === "string") throw this.#wrongType(field);
      else this.#begin(field.type, field, this.#out.open(field.number));
    } else {
      const literal = first === QUOTE ? undefined : this.#literal();
      if (literal === undefined) this.#string();
      if (field === undefined || literal === "null") return;
      if (
        isList ||
        typeof field.type !== "string" ||
        !this.#scalar(field.number, field.type, literal)
      ) {
        throw this.#wrongType(field);
      }
    }
  }

  #shortcut({ type, number }: JsonField, first: number): boolean {
    if (this.#position >= this.#shortcutsEnd) return false;
    let end = -1;
    if (type === KEY_VALUE)
      end = writeStringAttribute(this.#out, number, this.#view, this.#position);
    else if (first === QUOTE && type === "fixed64")
      end = writeQuotedFixed64(this.#out, number, this.#view, this.#position);
    else if (type === "double")
      end = writeShortDecimal(this.#out, number, this.#view, this.#position);
    if (end >= 0) this.#position = end;
    return end >= 0;
  }

  #begin(message: JsonMessage | undefined, field: JsonField | undefined, opened: number): void {
    if (this.#stack.length >= DEPTH_MAX)
      throw this.#malformed(`nested more than ${DEPTH_MAX} deep`);
    this.#position++;
    this.#stack.push({ message, field, opened, isEmpty: true });
  }

  /** Writes a literal, or else the last string. False if it is no value of the type. */
  #scalar(number: number, type: ScalarType, literal: string | undefined): boolean {
    const out = this.#out;
    if (type === "string") {
      out.field(number, this.#text, this.#textStart, this.#textEnd);
      return literal === undefined;
    }
    const text = literal ?? this.#text.toString("latin1", this.#textStart, this.#textEnd);
    switch (type) {
      case "bool":
        out.varint((number << 3) | VARINT);
        out.byte(text === "true" ? 1 : 0);
        return literal === "true" || literal === "false";
      case "double":
        out.varint((number << 3) | FIXED64);
        out.double(Number(text));
        return NUMBER.test(text) || NOT_FINITE.test(text);
      case "hex": {
        const bytes = Buffer.from(text, "hex");
        out.field(number, bytes);
        return literal === undefined && 2 * bytes.length === text.length;
      }
      case "base64":
        out.field(number, Buffer.from(text, "base64"));
        return literal === undefined && !/[^\w+/=-]/.test(text);
      default:
        return this.#integer(number, type, text);
    }
  }

  #integer(number: number, type: IntegerType, text: string): boolean {
    let value: bigint;
    if (INTEGER.test(text)) value = BigInt(text);
    else if (NUMBER.test(text) && Number.isInteger(Number(text))) value = BigInt(Number(text));
    else if (type === "temporality" && TEMPORALITIES.includes(text)) {
      value = BigInt(TEMPORALITIES.indexOf(text));
    } else return false;
    const range = RANGES[type];
    if (value < range[0] || value >= range[1]) return false;
    const out = this.#out;
    const isFixed = type === "fixed64" || type === "sfixed64";
    out.varint((number << 3) | (isFixed ? FIXED64 : VARINT));
    if (isFixed) out.fixed64(value);
    else if (type === "sint32") out.sint64(Number(value));
    else out.bigVarint(value);
    return true;
  }

  /** A number, true, false or null. */
  #literal(): string {
    const json = this.#json;
    const start = this.#position;
    let end = start;
    for (; end < json.length; end++) {
      const byte = json[end] as number;
      if (byte <= 0x20 || byte === COMMA || byte === CLOSE_OBJECT || byte === CLOSE_ARRAY) break;
    }
    const text = json.toString("latin1", start, end);
    if (!NUMBER.test(text) && text !== "true" && text !== "false" && text !== "null") {
      throw this.#malformed("expected a value");
    }
    this.#position = end;
    return text;
  }

  #string(): void {
    this.#expect(QUOTE);
    const json = this.#json;
    const start = this.#position;
    let hasEscapes = false;
    let end = start;
    for (; ; end++) {
      const byte = end < json.length ? (json[end] as number) : 0;
      if (byte === QUOTE) break;
      if (byte < 0x20) throw this.#malformed("a string does not end on its line");
      if (byte === BACKSLASH) {
        hasEscapes = true;
        end++;
      }
    }
    this.#text = hasEscapes ? this.#unescaped(start - 1, end + 1) : json;
    this.#textStart = hasEscapes ? 0 : start;
    this.#textEnd = hasEscapes ? this.#text.length : end;
    this.#position = end + 1;
  }

  #unescaped(start: number, end: number): Buffer {
    try {
      return Buffer.from(JSON.parse(this.#json.toString("utf8", start, end)) as string);
    } catch {
      throw this.#malformed("a string has an invalid escape");
    }
  }

  /** The next byte that is not white space, or -1. */
  #peek(): number {
    const json = this.#json;
    for (; this.#position < json.length; this.#position++) {
      const byte = json[this.#position] as number;
      if (byte !== 0x20 && byte !== 0x0a && byte !== 0x0d && byte !== 0x09) return byte;
    }
    return -1;
  }

  #expect(byte: number): void {
    if (this.#peek() !== byte) throw this.#malformed(`expected '${String.fromCharCode(byte)}'`);
    this.#position++;
  }

  #wrongType({ name, type, isRepeated }: JsonField): OpError {
    const one = typeof type === "string" ? type : "object";
    return this.#malformed(`"${name}" must be of type ${isRepeated ? `array of ${one}` : one}`);
  }

  #malformed(what: string): OpError {
    return new OpError(
      "otlp-malformed",
      `the body is not an OTLP ExportMetricsServiceRequest in JSON: ${what} at byte ${this.#position}`,
    );
  }
}
