/** Records and segments of Prometheus' WAL. */
import { ByteWriter } from "../../../../src/base/byte-writer.ts";
import { crc32c } from "../../../../src/kernel/host/crc32c.ts";
import { HOUR_MS, NOW_MS } from "./fixture.ts";

const PAGE_BYTES = 32 << 10;
/** 06:00. */
export const START_MS = NOW_MS - 6 * HOUR_MS;

export function record(type: number, fill: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter();
  writer.byte(type);
  fill(writer);
  return writer.written;
}

export function double(value: number | bigint): Uint8Array {
  const bytes = Buffer.alloc(8);
  if (typeof value === "bigint") bytes.writeBigUInt64BE(value);
  else bytes.writeDoubleBE(value);
  return bytes;
}

export function series(ref: number, name: string): Uint8Array {
  return record(1, (writer) => {
    writer.uint64(ref);
    writer.uvarint(1);
    for (const text of ["__name__", name]) {
      writer.uvarint(text.length);
      writer.append(Buffer.from(text));
    }
  });
}

export function floats(ref: number, samples: readonly (readonly [number, number])[]): Uint8Array {
  return record(2, (writer) => {
    writer.uint64(1000);
    writer.uint64(START_MS);
    for (const [timeMs, value] of samples) {
      writer.varint(ref - 1000);
      writer.varint(timeMs - START_MS);
      writer.append(double(value));
    }
  });
}

export function tombstone(ref: number, minTimeMs: number, maxTimeMs: number): Uint8Array {
  return record(3, (writer) => {
    writer.uint64(ref);
    writer.varint(minTimeMs);
    writer.varint(maxTimeMs);
  });
}

export function segment(...records: readonly Uint8Array[]): Uint8Array {
  const writer = new ByteWriter();
  for (const bytes of records) {
    for (let at = 0; at < bytes.length;) {
      const room = PAGE_BYTES - (writer.length % PAGE_BYTES);
      if (room <= 7) {
        writer.zeros(room);
        continue;
      }
      const part = bytes.subarray(at, at + room - 7);
      const isLast = at + part.length === bytes.length;
      writer.byte(at === 0 ? (isLast ? 1 : 2) : isLast ? 4 : 3);
      writer.uint16(part.length);
      writer.uint32(crc32c(part));
      writer.append(part);
      at += part.length;
    }
  }
  return writer.written;
}

export const at = (hours: number, value = hours): [number, number] => [
  START_MS + hours * HOUR_MS,
  value,
];
