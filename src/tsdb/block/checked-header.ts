/**
 * The symbols and the postings table have one checksum each, which only opening a header verifies. A header that stays open
 * reads parts of them for hours, so each page gets a checksum in memory.
 */
import type { ByteSource } from "../../base/byte-source.ts";
import { CorruptionError } from "../../base/errors.ts";
import { crc32c } from "../../kernel/host/crc32c.ts";
import { BlockHeader, headerRanges } from "./block-header.ts";
import { IndexPages, PAGE_BYTES } from "./index-pages.ts";
import { readToc } from "./index-toc.ts";

const READ_BYTES = 256 * PAGE_BYTES;

/** Opening the header again shows whether the file is still corrupt. */
export class ChangedHeaderError extends CorruptionError {}

interface Pages {
  /** Unique in its cache. */
  readonly id: number;
  readonly begin: number;
  readonly end: number;
  readonly checksums: Uint32Array;
}

const NO_CACHE = new IndexPages(0);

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
  cache: IndexPages,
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
