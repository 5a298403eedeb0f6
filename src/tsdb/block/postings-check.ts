import type { SeriesLabels } from "../../storage/encoded-series.ts";
import { grown } from "./columns.ts";
import { hashBytes, mix32 } from "./hash.ts";
import { numberEnd } from "./postings-table.ts";
import { readParts } from "./read-ranges.ts";
import { SectionReader } from "./section-reader.ts";
import { scanSection, textEnd } from "./section-scan.ts";
import { type OpenIndex, selectSeries } from "./select-series.ts";
import { readSeriesEntries } from "./series-entries.ts";

const EMPTY_TEXT = hashBytes(new Uint8Array(0), 0, 0);
const READ_BYTES_MAX = 2 ** 20;
const SERIES_PER_BATCH = 1024;

/**
 * The whole check for a block of another program, whose scan joins and drops series. Resolves with the number of series and chunks
 * in the index.
 */
export async function checkForeignPostings(
  block: OpenIndex,
  signal?: AbortSignal,
): Promise<{ readonly numSeries: number; readonly numChunks: number }> {
  const hashes = new Int32Array(block.header.symbolCount);
  let symbol = 0;
  for await (const texts of block.header.textBatches()) {
    for (const text of texts) hashes[symbol++] = hashBytes(text, 0, text.length);
  }
  const check = new PostingsCheck(block, "repaired");
  const refs = await selectSeries(block, [], { signal });
  const all = { minTimeMs: -Infinity, maxTimeMs: Infinity };
  const filter = { ...all, repair: { openEndMs: -Infinity }, keepsEmpty: true };
  let numChunks = 0;
  for (let from = 0; from < refs.length; from += SERIES_PER_BATCH) {
    const batch = refs.subarray(from, from + SERIES_PER_BATCH);
    const entries = await readSeriesEntries(block, batch, filter, { signal });
    check.addHashed(entries, entries.refs, hashes);
    numChunks += entries.chunkRefs.length;
  }
  await check.finish();
  return { numSeries: refs.length, numChunks };
}

/**
 * Checks that an index's postings agree with its series entries. Both are sets of (name, value, series ref): the hash of each
 * triple is added for the entries and subtracted for the postings, which must leave zero.
 */
export class PostingsCheck {
  readonly #block: OpenIndex;
  #symbols: { readonly offsets: Uint32Array; readonly hashes: Int32Array } | undefined;
  readonly #balance = new Int32Array(3);

  /** The series have lost their repeated labels and empty values, and the postings have not. */
  readonly #isRepaired: boolean;

  constructor(block: OpenIndex, labels: "stored" | "repaired" = "stored") {
    this.#isRepaired = labels === "repaired";
    this.#block = block;
  }

  addSeries(set: SeriesLabels, refs: Uint32Array): void {
    this.addHashed(set, refs, this.#hashesOf(set));
  }

  /** `hashes`: `hashBytes` of each symbol's text. */
  addHashed(
    { labels, labelOffsets }: Pick<SeriesLabels, "labels" | "labelOffsets">,
    refs: Uint32Array,
    hashes: Int32Array,
  ): void {
    for (let series = 0; series < refs.length; series++) {
      const ref = refs[series] as number;
      // The empty pair lists all series.
      this.#count(hashPair(EMPTY_TEXT, EMPTY_TEXT), ref, 1);
      const end = 2 * (labelOffsets[series + 1] as number);
      for (let at = 2 * (labelOffsets[series] as number); at < end; at += 2) {
        const name = hashes[labels[at] as number] as number;
        this.#count(hashPair(name, hashes[labels[at + 1] as number] as number), ref, 1);
      }
    }
  }

  #hashesOf(set: SeriesLabels): Int32Array {
    if (this.#symbols?.offsets !== set.symbolOffsets)
      this.#symbols = { offsets: set.symbolOffsets, hashes: hashSymbols(set) };
    return this.#symbols.hashes;
  }

  /** Call once, after all series. Throws a CorruptionError if they disagree. */
  async finish(): Promise<void> {
    const { index, header } = this.#block;
    const { pairs, offsets, count, valueless } = await readOffsetTable(this.#block);
    const ranges = { begins: offsets, ends: offsets.subarray(1), count };
    await readParts(
      index,
      ranges,
      ({ bytes, begin, from, to }) => {
        const reader = new SectionReader(bytes, index.name, begin);
        for (let i = from; i < to; i++) {
          if (this.#isRepaired && valueless.has(offsets[i] as number)) continue;
          reader.at = (offsets[i] as number) - begin;
          this.#subtractList(reader, pairs[i] as number);
        }
      },
      { readBytesMax: READ_BYTES_MAX },
    );
    if (this.#balance.some((word) => word !== 0)) {
      new SectionReader(new Uint8Array(0), index.name, header.toc.postings).fail(
        "the postings do not agree with the labels of the series",
      );
    }
  }

  #subtractList(reader: SectionReader, pair: number): void {
    const length = reader.uint32();
    const begin = reader.at;
    const count = reader.uint32();
    if (length !== 4 + 4 * count) reader.fail("the number of postings is wrong", begin);
    let last = -1;
    for (let i = 0; i < count; i++) {
      const ref = reader.uint32();
      if (ref === last && this.#isRepaired) continue;
      if (ref <= last) reader.fail("postings do not ascend");
      last = ref;
      this.#count(pair, ref, -1);
    }
    reader.checksum(begin, "postings");
  }

  #count(pair: number, ref: number, sign: 1 | -1): void {
    const balance = this.#balance;
    const hash = mix32(pair ^ mix32(ref));
    balance[0] = (balance[0] as number) + sign;
    balance[1] = (balance[1] as number) + sign * hash;
    balance[2] = (balance[2] as number) + sign * mix32(hash ^ ref);
  }
}

/** The hash of each label pair and the offset of its postings, in the order of the file, with one more offset for the end. */
async function readOffsetTable({ header: { toc, postings } }: OpenIndex) {
  const { source: index, sectionAt, endMax, moved } = postings.stored;
  const valueless = new Set<number>();
  let pairs = new Uint32Array(1024);
  let offsets = new Float64Array(1024);
  let count = 0;
  let last: readonly [name: Uint8Array, value: Uint8Array] | undefined;
  await scanSection(
    index,
    { sectionAt, endMax, what: "the postings offset table" },
    (piece, at, pieceAt) => {
      const nameEnd = textEnd(piece, at + 1);
      const valueEnd = nameEnd < 0 ? -1 : textEnd(piece, nameEnd);
      if (valueEnd < 0 || numberEnd(piece, valueEnd) < 0) return -1;
      const reader = new SectionReader(piece, index.name, pieceAt);
      reader.at = at + 1;
      const name = reader.take(reader.uvarint());
      const value = reader.take(reader.uvarint());
      // Queries find a pair by binary search.
      if (last !== undefined && (compare(last[0], name) || compare(last[1], value)) >= 0) {
        reader.fail("label pairs are not in order", at);
      }
      last = [name, value];
      if (count + 1 === pairs.length) {
        pairs = grown(pairs);
        offsets = grown(offsets);
      }
      pairs[count] = hashPair(hashBytes(name, 0, name.length), hashBytes(value, 0, value.length));
      const stored = reader.uvarint();
      const offset = moved?.get(stored) ?? stored;
      if (name.length > 0 && value.length === 0) valueless.add(offset);
      offsets[count++] = offset;
      return reader.at;
    },
  );
  if (moved !== undefined) {
    const order = Uint32Array.from({ length: count }, (_, i) => i);
    pairs = order.sort((a, b) => offsets[a]! - offsets[b]!).map((i) => pairs[i]!);
    offsets.subarray(0, count).sort();
  }
  offsets[count] = toc.labelOffsets;
  return { pairs, offsets, count, valueless };
}

function compare(left: Uint8Array, right: Uint8Array): number {
  const length = Math.min(left.length, right.length);
  for (let i = 0; i < length; i++) {
    if (left[i] !== right[i]) return (left[i] as number) - (right[i] as number);
  }
  return left.length - right.length;
}

function hashSymbols({ symbolBytes, symbolOffsets }: SeriesLabels): Int32Array {
  const hashes = new Int32Array(symbolOffsets.length - 1);
  for (let i = 0; i < hashes.length; i++) {
    hashes[i] = hashBytes(symbolBytes, symbolOffsets[i] as number, symbolOffsets[i + 1] as number);
  }
  return hashes;
}

function hashPair(name: number, value: number): number {
  return mix32(mix32(name) ^ value);
}
