/** Pages of many indexes, in memory. A select reads several, and each read of the disk costs more than its lookup. */

import { LRUCache } from "lru-cache";
import type { ByteSource } from "../../base/byte-source.ts";
import type { ProcessMemory } from "../../base/process-memory.ts";

export const PAGE_BYTES = 4096;
/** Longer reads are scans, which would only evict the pages of lookups. */
const CACHED_READ_BYTES_MAX = 16 * PAGE_BYTES;
/** The objects of a cached page. */
const ENTRY_BYTES = 256;

export class IndexPages {
  readonly #pages: LRUCache<string, Uint8Array> | undefined;
  readonly #ids = new WeakMap<object, number>();
  #idCount = 0;

  constructor(sizeMaxBytes: number, memory?: ProcessMemory) {
    if (sizeMaxBytes === 0) return;
    const sizeCalculation = ({ length }: Uint8Array): number => length + ENTRY_BYTES;
    this.#pages = new LRUCache({ maxSize: sizeMaxBytes, sizeCalculation });
    memory?.watchCache(this.#pages);
  }

  newId(): number {
    return ++this.#idCount;
  }

  /** Short reads of `source`, whose content is the same as long as `owner` is. `isRenewed`: cached pages may be corrupt, and are replaced. */
  over(source: ByteSource, owner: object, isRenewed: boolean): ByteSource {
    const { name, sizeBytes } = source;
    const read: ByteSource["read"] = async (offset, length, signal) => {
      const isShort = length <= CACHED_READ_BYTES_MAX - 2 * PAGE_BYTES;
      if (!isShort || offset + length > sizeBytes) return await source.read(offset, length, signal);
      const id = this.#ids.get(owner) ?? this.newId();
      this.#ids.set(owner, id);
      const cached = isRenewed ? undefined : this.read(id, offset, length);
      if (cached !== undefined) return cached;
      const from = offset - (offset % PAGE_BYTES);
      const to = Math.min(sizeBytes, Math.ceil((offset + length) / PAGE_BYTES) * PAGE_BYTES);
      const bytes = await source.read(from, to - from, signal);
      this.add(id, from / PAGE_BYTES, bytes);
      return bytes.subarray(offset - from, offset - from + length);
    };
    return { name, sizeBytes, read };
  }

  /** `offset` counts from the first page. Undefined unless all pages are there. */
  read(id: number, offset: number, length: number): Uint8Array | undefined {
    if (this.#pages === undefined || length > CACHED_READ_BYTES_MAX) return undefined;
    const bytes = new Uint8Array(length);
    for (let done = 0; done < length;) {
      const page = this.#pages.get(`${id} ${Math.floor((offset + done) / PAGE_BYTES)}`);
      if (page === undefined) return undefined;
      const from = (offset + done) % PAGE_BYTES;
      const part = page.subarray(from, from + length - done);
      bytes.set(part, done);
      done += part.length;
    }
    return bytes;
  }

  add(id: number, firstPage: number, bytes: Uint8Array): void {
    if (bytes.length > CACHED_READ_BYTES_MAX) return;
    for (let at = 0, page = firstPage; at < bytes.length; at += PAGE_BYTES)
      this.#pages?.set(`${id} ${page++}`, bytes.slice(at, at + PAGE_BYTES));
  }
}
