/** The postings offset tables of index versions 1 and 4, rebuilt in memory as that of version 2, for which there is a reader. */
import { Buffer } from "node:buffer";
import { type ByteSource, memorySource } from "../../base/byte-source.ts";
import { ByteWriter } from "../../base/byte-writer.ts";
import { blockTooLarge } from "./block-limits.ts";
import type { IndexToc } from "./index-toc.ts";
import { SectionReader, writeChecksum } from "./section-reader.ts";

export const REBUILT_BYTES_MAX = 256 << 20;
const PAGED_MAGIC = "PPOT0002";

export interface OffsetTable {
  readonly source: ByteSource;
  readonly sectionAt: number;
  readonly endMax: number;
  /** Version 1 has its postings in any order. The table's offsets are as if they were sorted, and this gives the real ones. */
  readonly moved?: ReadonlyMap<number, number>;
  readonly memoryBytes: number;
}

interface Pair {
  readonly name: Uint8Array;
  readonly value: Uint8Array;
  readonly offset: number;
}

export async function openOffsetTable(
  index: ByteSource,
  toc: IndexToc,
  version: number,
  signal: AbortSignal | undefined,
): Promise<OffsetTable> {
  const { postingsOffsets: sectionAt, toc: endMax } = toc;
  if (version !== 1 && version !== 4) return { source: index, sectionAt, endMax, memoryBytes: 0 };
  checkSize(index, endMax - sectionAt);
  const bytes = await index.read(sectionAt, endMax - sectionAt, signal);
  const reader = new SectionReader(bytes, index.name, sectionAt);
  if (version === 4) return rebuilt(index, pagedPairs(reader, sectionAt));
  const { pairs, moved } = sortedPairs(reader, toc);
  const table = rebuilt(index, pairs);
  return { ...table, moved, memoryBytes: table.memoryBytes + 40 * moved.size };
}

function checkSize({ name }: ByteSource, sizeBytes: number): void {
  if (sizeBytes <= REBUILT_BYTES_MAX) return;
  throw blockTooLarge(`${name} is of version 1 or 4, and its label pairs take over 256 MiB`);
}

function rebuilt(index: ByteSource, pairs: Iterable<Pair>): OffsetTable {
  const entries = new ByteWriter();
  let count = 0;
  for (const { name, value, offset } of pairs) {
    entries.byte(2);
    for (const text of [name, value]) {
      entries.uvarint(text.length);
      entries.append(text);
    }
    entries.uvarint(offset);
    checkSize(index, entries.length);
    count++;
  }
  const table = new ByteWriter(entries.length + 12);
  table.uint32(4 + entries.length);
  table.uint32(count);
  table.append(entries.written);
  writeChecksum(table, 4);
  const source = memorySource(index.name, table.written);
  return { source, sectionAt: 0, endMax: table.length, memoryBytes: table.length };
}

function sortedPairs(
  reader: SectionReader,
  toc: IndexToc,
): { pairs: Pair[]; moved: Map<number, number> } {
  reader.skip(reader.uint32());
  reader.checksum(4, "the postings offset table");
  reader.at = 4;
  const stored: Pair[] = [];
  for (let left = reader.uint32(); left > 0; left--) {
    if (reader.byte() !== 2) reader.fail("an entry does not have exactly two strings");
    const [name, value] = [reader.take(reader.uvarint()), reader.take(reader.uvarint())];
    const offset = reader.uvarint();
    if (offset < toc.postings || offset >= toc.labelOffsets)
      reader.fail("a postings offset is out of range");
    stored.push({ name, value, offset });
  }
  const sized = stored
    .sort((a, b) => a.offset - b.offset)
    .map((pair, i) => ({ pair, size: (stored[i + 1]?.offset ?? toc.labelOffsets) - pair.offset }))
    .sort(
      ({ pair: a }, { pair: b }) =>
        Buffer.compare(a.name, b.name) || Buffer.compare(a.value, b.value),
    );
  const moved = new Map<number, number>();
  let next = stored[0]?.offset ?? 0;
  const pairs = sized.map(({ pair, size }) => {
    moved.set(next, pair.offset);
    next += size;
    return { ...pair, offset: next - size };
  });
  return { pairs, moved };
}

/** A header points to a directory of label names, each of which lists pages of values. */
function* pagedPairs(reader: SectionReader, sectionAt: number): Generator<Pair> {
  const partAt = (offset: number, sizeBytes: number, what: string): SectionReader => {
    if (offset < sectionAt || sizeBytes < 4 || offset - sectionAt + sizeBytes > reader.bytes.length)
      reader.fail(`${what} is out of range`);
    const part = reader.part(offset - sectionAt, sizeBytes);
    part.at = sizeBytes - 4;
    part.checksum(0, what);
    part.at = 0;
    return part;
  };
  const head = partAt(sectionAt, 28, "the header of the postings offset table");
  if (Buffer.from(head.take(8)).toString("latin1") !== PAGED_MAGIC)
    head.fail("the postings offset table has an unknown layout", 0);
  const directory = partAt(head.uint64(), head.uint64(), "the directory of postings offsets");
  for (let names = directory.uint32(); names > 0; names--) {
    const name = directory.take(directory.uvarint());
    // The common prefix, and below the last value of each page, only serve a search.
    directory.skip(directory.uvarint());
    for (let pages = directory.uint32(); pages > 0; pages--) {
      const page = partAt(directory.uint64(), directory.uint32(), "a page of postings offsets");
      directory.skip(12);
      directory.skip(directory.uvarint());
      yield* pairsOfPage(name, page);
    }
  }
}

function* pairsOfPage(name: Uint8Array, page: SectionReader): Generator<Pair> {
  const [count, valueBytes, first, width] = [
    page.uint32(),
    page.uint32(),
    page.uint64(),
    page.byte(),
  ];
  page.skip(3);
  const starts = page.part(page.at, 4 * (count + 1));
  page.skip(4 * (count + 1));
  const deltas = page.take(count * width);
  const values = page.take(valueBytes);
  for (let i = 0, begin = starts.uint32(); i < count; i++) {
    const end = starts.uint32();
    const delta = deltas
      .subarray(i * width, (i + 1) * width)
      .reduce((n, byte) => 256 * n + byte, 0);
    if (end < begin || end > valueBytes || !Number.isSafeInteger(first + delta))
      page.fail("an entry of a page of postings offsets is out of range", 0);
    yield { name, value: values.subarray(begin, end), offset: first + delta };
    begin = end;
  }
}
