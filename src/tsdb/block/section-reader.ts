import { ByteReader } from "../../base/byte-reader.ts";
import type { ByteWriter } from "../../base/byte-writer.ts";
import { CorruptionError } from "../../base/errors.ts";
import { crc32c, RangeChecksums } from "../../kernel/host/crc32c.ts";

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
