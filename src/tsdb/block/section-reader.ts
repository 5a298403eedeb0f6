import { ByteReader } from "../../base/byte-reader.ts";
import type { ByteWriter } from "../../base/byte-writer.ts";
import { CorruptionError } from "../../base/errors.ts";
import { crc32c, RangeChecksums } from "../../kernel/host/crc32c.ts";

const SHORT_END = 2 ** 49;

/** Reads a part of a file. Its errors are CorruptionErrors with the file and the offset. */
export class SectionReader extends ByteReader {
  readonly #file: string;
  /** Of the first of `bytes` in the file. */
  readonly #offsetBytes: number;
  #checksums: RangeChecksums | undefined;

  constructor(bytes: Uint8Array, file: string, offsetBytes: number) {
    super(bytes);
    this.#file = file;
    this.#offsetBytes = offsetBytes;
  }

  fail(message: string, at = this.at): never {
    throw new CorruptionError(message, { file: this.#file, offsetBytes: this.#offsetBytes + at });
  }

  /** A reader of some of the bytes. */
  part(at: number, lengthBytes: number): SectionReader {
    const bytes = this.bytes.subarray(at, at + lengthBytes);
    return new SectionReader(bytes, this.#file, this.#offsetBytes + at);
  }

  /** As `uvarint` up to 2^49. NaN for a longer number, which is not read to its end. */
  shortUvarint(): number {
    const { bytes } = this;
    let value = 0;
    for (let at = this.at, scale = 1; scale < SHORT_END; scale *= 128) {
      const byte = bytes[at++] ?? 128;
      value += (byte & 127) * scale;
      if (byte >= 128) continue;
      this.at = at;
      return value;
    }
    return Number.NaN;
  }

  bigUvarint(): bigint {
    let value = 0n;
    for (let shift = 0n; shift < 70n; shift += 7n) {
      const byte = this.byte();
      value |= BigInt(byte & 127) << shift;
      if (byte < 128) return BigInt.asUintN(64, value);
    }
    this.fail("a number is longer than 10 bytes");
  }

  /** Reads a CRC-32C and compares it with that of the bytes since `begin`. */
  checksum(begin: number, what: string): void {
    this.#checksums ??= new RangeChecksums(this.bytes);
    const computed = this.#checksums.of(begin, this.at);
    if (this.uint32() !== computed) this.fail(`the checksum of ${what} is wrong`, begin);
  }
}

/** Appends the CRC-32C of what was written since `begin`. */
export function writeChecksum(writer: ByteWriter, begin: number): void {
  writer.uint32(crc32c(writer.buffer.subarray(begin, writer.length)));
}
