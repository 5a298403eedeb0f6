/** Sorts more bytes than fit in memory into numbered groups, through one temporary file. */
import { ByteWriter } from "../../../base/byte-writer.ts";
import type { FileHandle, FileSystem } from "../../../base/file-system.ts";
import { discardFile } from "../../../tsdb/data-remover.ts";

const BUFFERED_BYTES_MAX = 8 << 20;

export interface Scratch {
  readonly files: FileSystem;
  /** An unused path in the work directory. */
  newPath(): string;
}

interface Group {
  /** Offset and length of each part in the file. */
  readonly extents: number[];
  tail: ByteWriter;
}

export class Spill {
  readonly #scratch: Scratch;
  readonly #groups = new Map<number, Group>();
  #file: FileHandle | undefined;
  #fileBytes = 0;
  #bufferedBytes = 0;

  constructor(scratch: Scratch) {
    this.#scratch = scratch;
  }

  get keys(): number[] {
    return [...this.#groups.keys()].sort((a, b) => a - b);
  }

  get needsFlush(): boolean {
    return this.#bufferedBytes >= BUFFERED_BYTES_MAX;
  }

  append(key: number, entry: ByteWriter): void {
    let group = this.#groups.get(key);
    if (group === undefined) {
      group = { extents: [], tail: new ByteWriter() };
      this.#groups.set(key, group);
    }
    group.tail.appendPart(entry.buffer, 0, entry.length);
    this.#bufferedBytes += entry.length;
  }

  async flush(): Promise<void> {
    const file = (this.#file ??= await this.#create());
    for (const group of this.#groups.values()) {
      if (group.tail.length === 0) continue;
      await file.write(group.tail.written, this.#fileBytes);
      group.extents.push(this.#fileBytes, group.tail.length);
      this.#fileBytes += group.tail.length;
      group.tail = new ByteWriter();
    }
    this.#bufferedBytes = 0;
  }

  /** A group's entries in the order of their arrival. */
  async read(key: number): Promise<Uint8Array> {
    const { extents, tail } = this.#groups.get(key) as Group;
    const storedBytes = extents.reduce((sum, value, i) => sum + (i % 2) * value, 0);
    const bytes = new Uint8Array(storedBytes + tail.length);
    for (let i = 0, at = 0; i < extents.length; i += 2) {
      const part = bytes.subarray(at, at + (extents[i + 1] as number));
      await this.#file?.read(part, extents[i] as number);
      at += part.length;
    }
    bytes.set(tail.written, storedBytes);
    return bytes;
  }

  /** Frees the disk space. The spill can be used again. */
  async clear(): Promise<void> {
    await this.#file?.close();
    this.#file = undefined;
    this.#groups.clear();
    this.#fileBytes = 0;
    this.#bufferedBytes = 0;
  }

  /** Unlinked at once, so that a killed import leaves nothing behind. */
  async #create(): Promise<FileHandle> {
    const { files } = this.#scratch;
    const path = this.#scratch.newPath();
    const file = await files.open(path, "write", { keepsDescriptor: true });
    await discardFile(files, path);
    return file;
  }
}
