/**
 * The symbols and the postings table have one checksum each, which only opening a header verifies. A header that stays open
 * reads parts of them for hours, so each page gets a checksum in memory.
 */
import { LRUCache } from "lru-cache";
import type { ByteSource } from "../../base/byte-source.ts";
import { CorruptionError } from "../../base/errors.ts";
import { crc32c } from "../../kernel/host/crc32c.ts";
import { BlockHeader, headerRanges } from "./block-header.ts";
import { readToc } from "./index-toc.ts";

const PAGE_BYTES = 4096;
const READ_BYTES = 256 * PAGE_BYTES;
/** Longer reads are scans, which would only evict the pages of lookups. */
const CACHED_READ_BYTES_MAX = 16 * PAGE_BYTES;
/** The objects of a cached page. */
const ENTRY_BYTES = 256;

/** Opening the header again shows whether the file is still corrupt. */
export class ChangedHeaderError extends CorruptionError {}

interface Pages {
  /** Unique in its cache. */
  readonly id: number;
  readonly begin: number;
  readonly end: number;
  readonly checksums: Uint32Array;
}

/** Verified pages of many headers. A select reads several, and each read of the disk costs more than its lookup. */
export class HeaderPages {
  readonly #pages: LRUCache<string, Uint8Array> | undefined;
  #idCount = 0;

  constructor(sizeMaxBytes: number) {
    if (sizeMaxBytes === 0) return;
    const sizeCalculation = ({ length }: Uint8Array): number => length + ENTRY_BYTES;
    this.#pages = new LRUCache({ maxSize: sizeMaxBytes, sizeCalculation });
  }

  newId(): number {
    return ++this.#idCount;
  }

  /** `offset` counts from the first page. Undefined unless all pages are there. */
  read(id: number, offset: number, length: number): Uint8Array | undefined {
    if (this.#pages === undefined || length > CACHED_READ_BYTES_MAX) return undefined;
    const bytes = new Uint8Array(length);
    for (let done = 0; done < length; ) {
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

const NO_CACHE = new HeaderPages(0);

/** The pages are read first, so opening the header verifies the bytes that their checksums stand for. */
export async function openCheckedHeader(index: ByteSource, cache = NO_CACHE): Promise<BlockHeader> {
  const sections: Pages[] = [];
  for (const { offsetBytes, lengthBytes } of headerRanges(await readToc(index), index.sizeBytes)) {
    const pages = await pagesOf(index, offsetBytes, offsetBytes + lengthBytes);
    sections.push({ ...pages, id: cache.newId() });
  }
  return await BlockHeader.open({
    name: index.name,
    sizeBytes: index.sizeBytes,
    read: (offset, length, signal) => {
      const pages = sections.find(({ begin, end }) => offset >= begin && offset + length <= end);
      return pages === undefined
        ? index.read(offset, length, signal)
        : readChecked(index, pages, cache, { offset, length }, signal);
    },
  });
}

async function pagesOf(index: ByteSource, begin: number, end: number): Promise<Omit<Pages, "id">> {
  const checksums = new Uint32Array(Math.ceil((end - begin) / PAGE_BYTES));
  for (let from = begin, page = 0; from < end; from += READ_BYTES) {
    const bytes = await index.read(from, Math.min(READ_BYTES, end - from));
    for (let at = 0; at < bytes.length; at += PAGE_BYTES) {
      checksums[page++] = crc32c(bytes.subarray(at, at + PAGE_BYTES));
    }
  }
  return { begin, end, checksums };
}

async function readChecked(
  index: ByteSource,
  { id, begin, end, checksums }: Pages,
  cache: HeaderPages,
  { offset, length }: { readonly offset: number; readonly length: number },
  signal: AbortSignal | undefined,
): Promise<Uint8Array> {
  const cached = cache.read(id, offset - begin, length);
  if (cached !== undefined) return cached;
  const firstPage = Math.floor((offset - begin) / PAGE_BYTES);
  const from = begin + firstPage * PAGE_BYTES;
  const to = Math.min(end, from + Math.ceil((offset + length - from) / PAGE_BYTES) * PAGE_BYTES);
  const bytes = await index.read(from, to - from, signal);
  for (let at = 0, page = firstPage; at < bytes.length; at += PAGE_BYTES) {
    if (crc32c(bytes.subarray(at, at + PAGE_BYTES)) === checksums[page++]) continue;
    const where = { file: index.name, offsetBytes: from + at };
    throw new ChangedHeaderError(
      "the checksum of this page has changed since the index was opened",
      where,
    );
  }
  cache.add(id, firstPage, bytes);
  return bytes.slice(offset - from, offset - from + length);
}
