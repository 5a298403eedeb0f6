/** Writes the beginning of an index, with its symbols. They go to the file as they come, and long ones are read back from there. */
import { ByteWriter } from "../../base/byte-writer.ts";
import type { FileHandle, FileSystem } from "../../base/file-system.ts";
import { crc32c } from "../../kernel/host/crc32c.ts";
import { INDEX_MAGIC, INDEX_VERSION } from "./block-files.ts";
import { blockTooLarge } from "./block-limits.ts";
import { grown } from "./columns.ts";
import type { OutputFile } from "./output-file.ts";
import { SymbolTable } from "./symbol-table.ts";

/** Of the section, behind the magic number and the version. Its length and count come first. */
export const SYMBOLS_AT = 5;
const ENTRIES_AT = SYMBOLS_AT + 8;
const WINDOW_BYTES = 64 * 1024;
const ZEROS = new Uint8Array(WINDOW_BYTES);

export class SymbolSection {
  readonly table = new SymbolTable();
  readonly #fileSystem: FileSystem;
  readonly #path: string;
  readonly #file: OutputFile;
  #pending = new ByteWriter();
  /** Where each entry begins, from the first one on. */
  #places = new Uint32Array(1024);
  /** Of the entries behind a count of 0. */
  #crc = crc32c(ZEROS.subarray(0, 4));
  #reader: FileHandle | undefined;
  #window = { begin: 0, bytes: new Uint8Array(0) };

  /** `file` is empty, and lies at `path`. */
  constructor(fileSystem: FileSystem, path: string, file: OutputFile) {
    this.#fileSystem = fileSystem;
    this.#path = path;
    this.#file = file;
  }

  add(text: Uint8Array): void {
    const [pending, { length }] = [this.#pending, this.#pending];
    pending.uvarint(text.length);
    pending.appendPart(text, 0, text.length);
    const end = (this.#places[this.table.count] as number) + pending.length - length;
    // The section's 32-bit length includes its count.
    if (end + 4 >= 2 ** 32) throw blockTooLarge("its symbols take over 4 GiB");
    this.table.add(text);
    if (this.table.count === this.#places.length) this.#places = grown(this.#places);
    this.#places[this.table.count] = end;
  }

  async flush(): Promise<void> {
    if (this.#file.sizeBytes === 0) await this.#file.append(ZEROS.subarray(0, ENTRIES_AT));
    this.#crc = crc32c(this.#pending.written, this.#crc);
    await this.#file.take(this.#pending);
  }

  /** Returns the checksum, which must follow in the file. */
  async finish(): Promise<number> {
    await this.flush();
    this.#pending = new ByteWriter();
    const { count } = this.table;
    const sizeBytes = this.#places[count] as number;
    const head = new ByteWriter();
    head.uint32(INDEX_MAGIC);
    head.byte(INDEX_VERSION);
    head.uint32(sizeBytes + 4);
    head.uint32(count);
    await this.#file.overwrite(head.written, 0);
    // A CRC is affine: the count changes it by as much as if the entries were zeros.
    const withZeros = (countBytes: Uint8Array): number => {
      let crc = crc32c(countBytes);
      for (let at = 0; at < sizeBytes; at += ZEROS.length)
        crc = crc32c(ZEROS.subarray(0, sizeBytes - at), crc);
      return crc;
    };
    const change = withZeros(head.written.subarray(-4)) ^ withZeros(ZEROS.subarray(0, 4));
    return (this.#crc ^ change) >>> 0;
  }

  /** As `table.entry`, from the file, after `finish`. Ascending symbols take the fewest reads. */
  async readEntry(symbol: number): Promise<Uint8Array> {
    const [begin, end] = [this.#places[symbol] as number, this.#places[symbol + 1] as number];
    if (begin < this.#window.begin || end > this.#window.begin + this.#window.bytes.length) {
      this.#reader ??= await this.#fileSystem.open(this.#path, "read");
      const bytes = new Uint8Array(Math.max(WINDOW_BYTES, end - begin));
      await this.#reader.read(bytes, ENTRIES_AT + begin);
      this.#window = { begin, bytes };
    }
    return this.#window.bytes.subarray(begin - this.#window.begin, end - this.#window.begin);
  }

  async close(): Promise<void> {
    const reader = this.#reader;
    this.#reader = undefined;
    await reader?.close();
  }
}
