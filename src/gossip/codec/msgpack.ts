/**
 * The part of MessagePack that memberlist uses: maps with text keys (Go structs), unsigned numbers, booleans, nil,
 * text and bytes. Go's codec writes the old format, in which text and bytes are the same "raw" family and neither
 * str8 nor bin nor ext exist:
 *
 *   80..8f            map, up to 15 pairs          c0        nil (an absent value)
 *   a0..bf            raw, up to 31 bytes          c2 c3     false, true
 *   da u16, db u32    raw, longer                  00..7f, cc u8, cd u16, ce u32, cf u64, d0..d3   numbers
 *
 * We write the same, and read the newer forms (d9, c4..c6) too. As Go does, a reader passes over fields that it does
 * not know, takes nil and absence as the zero value, and lets the last of two equal keys win.
 */

import type { ByteWriter } from "../../base/byte-writer.ts";
import { encodeText } from "../../base/short-text.ts";
import type { PacketReader } from "./packet-reader.ts";
import { ProtocolError } from "./protocol-error.ts";

/** Unknown fields may nest; deeper than this nobody does. */
const DEPTH_MAX = 16;
/** No struct of the protocol has more than eight fields. */
const FIELDS_MAX = 64;

/** Field name → reads its value. */
export type FieldReaders = Readonly<Record<string, (reader: PacketReader) => void>>;

export function readStruct(reader: PacketReader, fields: FieldReaders): void {
  const count = readMapHeader(reader);
  if (count > FIELDS_MAX) throw malformed(`a struct of ${count} fields`);
  for (let index = 0; index < count; index++) {
    const name = readText(reader);
    // A name from outside may be "__proto__": only own properties are fields.
    const field = Object.hasOwn(fields, name) ? fields[name] : undefined;
    if (field === undefined) skipValue(reader, 0);
    else field(reader);
  }
}

function readMapHeader(reader: PacketReader): number {
  const tag = reader.byte();
  if (tag >= 0x80 && tag <= 0x8f) return tag & 0x0f;
  if (tag === 0xde) return reader.uint16();
  if (tag === 0xdf) return reader.uint32();
  if (tag === 0xc0) return 0;
  throw malformed(`a struct begins with ${hex(tag)}`);
}

export function readText(reader: PacketReader): string {
  const tag = reader.byte();
  return tag === 0xc0 ? "" : reader.text(rawLength(reader, tag));
}

/** A copy: what is read may outlive the packet's buffer. */
export function readBytes(reader: PacketReader): Uint8Array {
  return readBytesView(reader).slice();
}

export function readBytesView(reader: PacketReader): Uint8Array {
  const tag = reader.byte();
  return reader.take(tag === 0xc0 ? 0 : rawLength(reader, tag));
}

function rawLength(reader: PacketReader, tag: number): number {
  if (tag >= 0xa0 && tag <= 0xbf) return tag & 0x1f;
  switch (tag) {
    case 0xc4:
    case 0xd9:
      return reader.byte();
    case 0xc5:
    case 0xda:
      return reader.uint16();
    case 0xc6:
    case 0xdb:
      return reader.uint32();
    default:
      throw malformed(`text or bytes begin with ${hex(tag)}`);
  }
}

export function readBoolean(reader: PacketReader): boolean {
  const tag = reader.byte();
  if (tag === 0xc2 || tag === 0xc0) return false;
  if (tag === 0xc3) return true;
  throw malformed(`a boolean begins with ${hex(tag)}`);
}

export function readUnsigned(reader: PacketReader, max: number): number {
  const value = readNumber(reader);
  if (value < 0 || value > max) throw malformed(`${value} is not within 0 and ${max}`);
  return value;
}

function readNumber(reader: PacketReader): number {
  const tag = reader.byte();
  if (tag <= 0x7f) return tag;
  if (tag >= 0xe0) return tag - 256;
  switch (tag) {
    case 0xc0:
      return 0;
    case 0xcc:
      return reader.byte();
    case 0xcd:
      return reader.uint16();
    case 0xce:
      return reader.uint32();
    case 0xcf:
      return Number(reader.bigUint64());
    case 0xd0:
      return (reader.byte() << 24) >> 24;
    case 0xd1:
      return (reader.uint16() << 16) >> 16;
    case 0xd2:
      return reader.uint32() | 0;
    case 0xd3:
      return Number(BigInt.asIntN(64, reader.bigUint64()));
    default:
      throw malformed(`a number begins with ${hex(tag)}`);
  }
}

/** Bytes after the tag of values of one size. */
const FIXED_BYTES: Readonly<Record<number, number>> = {
  0xc0: 0,
  0xc2: 0,
  0xc3: 0,
  0xca: 4,
  0xcb: 8,
  0xcc: 1,
  0xcd: 2,
  0xce: 4,
  0xcf: 8,
  0xd0: 1,
  0xd1: 2,
  0xd2: 4,
  0xd3: 8,
  0xd4: 2,
  0xd5: 3,
  0xd6: 5,
  0xd7: 9,
  0xd8: 17,
};

function skipValue(reader: PacketReader, depth: number): void {
  if (depth > DEPTH_MAX) throw malformed("values nest too deep");
  const tag = reader.byte();
  if (tag <= 0x7f || tag >= 0xe0) return;
  const fixedBytes = FIXED_BYTES[tag];
  if (fixedBytes !== undefined) reader.take(fixedBytes);
  else if (tag <= 0x8f) skipValues(reader, 2 * (tag & 0x0f), depth);
  else if (tag <= 0x9f) skipValues(reader, tag & 0x0f, depth);
  else if (tag === 0xdc) skipValues(reader, reader.uint16(), depth);
  else if (tag === 0xdd) skipValues(reader, reader.uint32(), depth);
  else if (tag === 0xde) skipValues(reader, 2 * reader.uint16(), depth);
  else if (tag === 0xdf) skipValues(reader, 2 * reader.uint32(), depth);
  else if (tag === 0xc7) reader.take(reader.byte() + 1);
  else if (tag === 0xc8) reader.take(reader.uint16() + 1);
  else if (tag === 0xc9) reader.take(reader.uint32() + 1);
  else reader.take(rawLength(reader, tag));
}

/** Each value takes a byte at least, so a count that lies ends at the end of the input. */
function skipValues(reader: PacketReader, count: number, depth: number): void {
  if (count > reader.left) throw new ProtocolError("incomplete", `${count} values are announced`);
  for (let index = 0; index < count; index++) skipValue(reader, depth + 1);
}

export type FieldValue = number | boolean | string | Uint8Array | null;

/** Fields in the order in which they are written: Go sorts them by name. */
export function writeStruct(
  writer: ByteWriter,
  fields: readonly (readonly [name: string, value: FieldValue])[],
): void {
  writer.byte(0x80 | fields.length);
  for (const [name, value] of fields) {
    writeRaw(writer, fieldName(name));
    writeValue(writer, value);
  }
}

/** There are some twenty names in the protocol, and none comes from outside. */
const fieldNames = new Map<string, Uint8Array>();

function fieldName(name: string): Uint8Array {
  const known = fieldNames.get(name) ?? encodeText(name);
  fieldNames.set(name, known);
  return known;
}

function writeValue(writer: ByteWriter, value: FieldValue): void {
  if (value === null) writer.byte(0xc0);
  else if (typeof value === "boolean") writer.byte(value ? 0xc3 : 0xc2);
  else if (typeof value === "number") writeUnsigned(writer, value);
  else writeRaw(writer, typeof value === "string" ? encodeText(value) : value);
}

function writeUnsigned(writer: ByteWriter, value: number): void {
  if (value <= 0x7f) return writer.byte(value);
  if (value <= 0xff) {
    writer.byte(0xcc);
    return writer.byte(value);
  }
  if (value <= 0xffff) {
    writer.byte(0xcd);
    return writer.uint16(value);
  }
  writer.byte(0xce);
  writer.uint32(value);
}

function writeRaw(writer: ByteWriter, bytes: Uint8Array): void {
  if (bytes.length <= 31) writer.byte(0xa0 | bytes.length);
  else if (bytes.length <= 0xffff) {
    writer.byte(0xda);
    writer.uint16(bytes.length);
  } else {
    writer.byte(0xdb);
    writer.uint32(bytes.length);
  }
  writer.append(bytes);
}

function malformed(what: string): ProtocolError {
  return new ProtocolError("malformed", `MessagePack: ${what}`);
}

function hex(tag: number): string {
  return `0x${tag.toString(16).padStart(2, "0")}`;
}
