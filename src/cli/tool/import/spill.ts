/** Sorts more bytes than fit in memory into numbered groups, through one temporary file. */
import { ByteWriter } from "../../../base/byte-writer.ts";
import type { FileHandle, FileSystem } from "../../../base/file-system.ts";
import { discardFile } from "../../../tsdb/data-remover.ts";

const BUFFERED_BYTES_MAX = 8 << 20;
const LINK_BYTES = 16;

export interface Scratch {
  readonly files: FileSystem;
  /** An unused path in the work directory. */
  newPath(): string;
  /** To be called between steps. Left to itself, V8 keeps several times the memory that is in use. */
  collectGarbage(): void;
}

interface Group {
  /** Offset and length of its last extent in the file. Each extent follows those two numbers of the one before. */
  link: Float64Array;
  storedBytes: number;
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
      group = { link: new Float64Array(2), storedBytes: 0, tail: new ByteWriter() };
      this.#groups.set(key, group);
    }
    group.tail.appendPart(entry.buffer, 0, entry.length);
    this.#bufferedBytes += entry.length;
  }

  async flush(): Promise<void> {
    const file = (this.#file ??= await this.#create());
    const offset = this.#fileBytes;
    const buffers: Uint8Array[] = [];
    for (const group of this.#groups.values()) {
      const { link, tail } = group;
      if (tail.length === 0) continue;
      buffers.push(new Uint8Array(link.buffer), tail.written);
      group.link = Float64Array.of(this.#fileBytes, tail.length);
      group.storedBytes += tail.length;
      group.tail = new ByteWriter();
      this.#fileBytes += LINK_BYTES + tail.length;
    }
    this.#bufferedBytes = 0;
    await file.write(buffers, offset);
  }

  /** A group's entries in the order of their arrival. */
  async read(key: number): Promise<Uint8Array> {
    const { link, storedBytes, tail } = this.#groups.get(key) as Group;
    const bytes = new Uint8Array(LINK_BYTES + storedBytes + tail.length);
    bytes.set(tail.written, LINK_BYTES + storedBytes);
    // Backwards, so that each extent overwrites the link that led to it.
    for (let end = storedBytes, [offset = 0, length = 0] = link; end > 0;) {
      end -= length;
      await this.#file?.read(bytes.subarray(end, end + LINK_BYTES + length), offset);
      [offset = 0, length = 0] = new Float64Array(bytes.slice(end, end + LINK_BYTES).buffer);
    }
    return bytes.subarray(LINK_BYTES);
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
