import { assert } from "../../base/assert.ts";
import { ByteWriter } from "../../base/byte-writer.ts";
import type { FileSystem } from "../../base/file-system.ts";
import { crc32c } from "../../kernel/host/crc32c.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { SERIES_ALIGNMENT } from "./block-files.ts";
import { blockTooLarge } from "./block-limits.ts";
import { LabelPairs, type SortedPairs } from "./label-pairs.ts";
import { OutputFile } from "./output-file.ts";
import { writeChecksum } from "./section-reader.ts";
import { SYMBOLS_AT, SymbolSection } from "./symbol-section.ts";

/** The buffer goes to the file when it is this long. */
const FLUSH_BYTES = 1024 * 1024;
/** Lists of postings are made for so many series refs at a time. */
const POSTINGS_AT_ONCE = 1024 * 1024;
/** Each pass reads all series, so without a bound the work would be quadratic. */
const POSTINGS_PASSES_MAX = 8;
/** Length, count and checksum of a list of postings; its refs take 4 bytes each. */
const POSTINGS_FRAME_BYTES = 12;

/**
 * The index of a block, version 2: https://github.com/prometheus/prometheus/blob/main/tsdb/docs/format/index.md
 * Symbols come first, then series in the order of their labels; the rest is made from them.
 */
export class IndexWriter {
  readonly #file: OutputFile;
  readonly #buffer = new ByteWriter();
  readonly #symbols: SymbolSection;
  readonly #pairs = new LabelPairs();
  readonly #toc = {
    symbols: SYMBOLS_AT,
    series: 0,
    labelIndices: 0,
    labelOffsets: 0,
    postings: 0,
    postingsOffsets: 0,
  };
  #known: KnownSymbols | undefined;
  /** Symbols of the last series' labels, to check the order. */
  #lastLabels: number[] = [];
  #isFirstSeries = true;
  seriesCount = 0;
  /** Of the largest entry, with its length and checksum. */
  seriesBytesMax = 0;

  private constructor(file: OutputFile, symbols: SymbolSection) {
    this.#file = file;
    this.#symbols = symbols;
  }

  static async create(fileSystem: FileSystem, path: string): Promise<IndexWriter> {
    const file = await OutputFile.create(fileSystem, path);
    return new IndexWriter(file, new SymbolSection(fileSystem, path, file));
  }

  addSymbols(texts: readonly Uint8Array[]): void {
    assert(this.#toc.series === 0, "symbols come before series");
    for (const text of texts) this.#symbols.add(text);
  }

  async flushSymbols(): Promise<void> {
    await this.#symbols.flush();
  }

  /** `chunkRefs` by chunk of the set. Series without chunks are left out. */
  async addSeries(set: EncodedSeriesSet, chunkRefs: Float64Array): Promise<void> {
    if (this.#toc.series === 0) await this.#writeSymbols();
    this.#encodeSeries(set, chunkRefs);
    await this.#file.take(this.#buffer);
  }

  /** The size of the file. */
  async finish(): Promise<number> {
    if (this.#toc.series === 0) await this.#writeSymbols();
    const sorted = this.#pairs.sorted();
    const names = rangesOfNames(sorted);
    this.#align(4);
    const labelIndexOffsets = await this.#writeLabelIndices(sorted, names);
    this.#toc.postings = this.#offset;
    await this.#writePostings(sorted);
    this.#toc.labelOffsets = this.#offset;
    await this.#writeLabelOffsets(sorted, names, labelIndexOffsets);
    this.#toc.postingsOffsets = this.#offset;
    await this.#writePostingsOffsets(sorted, names);
    const { symbols, series, labelIndices, labelOffsets, postings, postingsOffsets } = this.#toc;
    const begin = this.#buffer.length;
    for (const at of [symbols, series, labelIndices, labelOffsets, postings, postingsOffsets]) {
      this.#buffer.uint64(at);
    }
    writeChecksum(this.#buffer, begin);
    await this.#file.take(this.#buffer);
    await this.#symbols.close();
    await this.#file.finish();
    return this.#file.sizeBytes;
  }

  async abandon(): Promise<void> {
    await Promise.all([this.#symbols.close(), this.#file.abandon()]);
  }

  /** Where the next byte stands in the file. */
  get #offset(): number {
    return this.#file.sizeBytes + this.#buffer.length;
  }

  #align(alignment: number): void {
    const over = this.#offset % alignment;
    if (over > 0) this.#buffer.zeros(alignment - over);
  }

  async #writeSymbols(): Promise<void> {
    this.#buffer.uint32(await this.#symbols.finish());
    this.#toc.series = this.#offset;
  }

  #encodeSeries(set: EncodedSeriesSet, chunkRefs: Float64Array): void {
    const { labelOffsets, chunkOffsets } = set;
    const symbolOf = this.#symbolsOf(set);
    const refs = new Uint32Array(set.seriesCount);
    const pairEnds = new Uint32Array(set.seriesCount);
    const pairs = new Uint32Array(labelOffsets[set.seriesCount] as number);
    const buffer = this.#buffer;
    let written = 0;
    let pairCount = 0;
    for (let series = 0; series < set.seriesCount; series++) {
      const firstChunk = chunkOffsets[series] as number;
      const chunksEnd = chunkOffsets[series + 1] as number;
      if (firstChunk === chunksEnd) continue;
      this.#align(SERIES_ALIGNMENT);
      const ref = this.#offset / SERIES_ALIGNMENT;
      if (ref >= 2 ** 32) throw blockTooLarge("its series take over 64 GiB of the index");
      const begin = buffer.length;
      const firstLabel = labelOffsets[series] as number;
      const labelsEnd = labelOffsets[series + 1] as number;
      pairCount = this.#encodeLabels(set, symbolOf, firstLabel, labelsEnd, pairs, pairCount);
      encodeChunks(buffer, set, chunkRefs, firstChunk, chunksEnd);
      const contentBytes = buffer.length - begin;
      const crc = crc32c(buffer.written.subarray(begin));
      buffer.insertLength(begin);
      buffer.uint32(crc);
      assert(contentBytes < 2 ** 32, "an entry of a series is less than 4 GiB");
      this.seriesBytesMax = Math.max(this.seriesBytesMax, buffer.length - begin);
      refs[written] = ref;
      pairEnds[written] = pairCount;
      written++;
    }
    this.seriesCount += written;
    if (written === 0) return;
    this.#pairs.addSeries({
      refs: written === refs.length ? refs : refs.slice(0, written),
      pairEnds,
      pairs: pairCount === pairs.length ? pairs : pairs.slice(0, pairCount),
    });
  }

  #encodeLabels(
    set: EncodedSeriesSet,
    symbolOf: Uint32Array,
    first: number,
    end: number,
    pairs: Uint32Array,
    pairCount: number,
  ): number {
    const buffer = this.#buffer;
    const last = this.#lastLabels;
    let isAfterLast = this.#isFirstSeries;
    this.#isFirstSeries = false;
    let next = pairCount;
    let previousName = -1;
    buffer.uvarint(end - first);
    for (let label = first, i = 0; label < end; label++, i += 2) {
      const name = symbolOf[set.labels[2 * label] as number] as number;
      const value = symbolOf[set.labels[2 * label + 1] as number] as number;
      assert(name > previousName, "labels of a series are sorted by name");
      previousName = name;
      if (!isAfterLast) {
        const order =
          i >= last.length ? 1 : name - (last[i] as number) || value - (last[i + 1] as number);
        assert(order >= 0, "series come in the order of their labels");
        isAfterLast = order > 0;
      }
      last[i] = name;
      last[i + 1] = value;
      buffer.uvarint(name);
      buffer.uvarint(value);
      pairs[next++] = this.#pairs.intern(name, value);
    }
    assert(isAfterLast, "series come in the order of their labels, each once");
    last.length = 2 * (end - first);
    return next;
  }

  /** Our symbol by symbol of the set. Sets that share a table are looked up once. */
  #symbolsOf({ symbolBytes, symbolOffsets }: EncodedSeriesSet): Uint32Array {
    if (this.#known?.offsets === symbolOffsets && this.#known.bytes === symbolBytes) {
      return this.#known.symbols;
    }
    const symbols = new Uint32Array(symbolOffsets.length - 1);
    for (let i = 0; i < symbols.length; i++) {
      const begin = symbolOffsets[i] as number;
      const found = this.#symbols.table.find(symbolBytes, begin, symbolOffsets[i + 1] as number);
      symbols[i] = found ?? NO_SYMBOL;
    }
    this.#known = { offsets: symbolOffsets, bytes: symbolBytes, symbols };
    return symbols;
  }

  /** A list of the values of each name. Nothing reads these any more, but the format has them, and old readers look. */
  async #writeLabelIndices(sorted: SortedPairs, names: readonly NameRange[]): Promise<number[]> {
    const buffer = this.#buffer;
    this.#toc.labelIndices = this.#offset;
    const offsets: number[] = [];
    for (const { from, to } of names) {
      offsets.push(this.#offset);
      buffer.uint32(8 + 4 * (to - from));
      const begin = buffer.length;
      buffer.uint32(1);
      buffer.uint32(to - from);
      for (let i = from; i < to; i++) buffer.uint32(sorted.values[i] as number);
      writeChecksum(buffer, begin);
      await this.#flushIfLong();
    }
    return offsets;
  }

  async #writePostings(sorted: SortedPairs): Promise<void> {
    // First all series, under the empty name and value.
    const all = new Uint32Array(this.seriesCount);
    let copied = 0;
    for (const refs of this.#pairs.allRefs()) {
      all.set(refs, copied);
      copied += refs.length;
    }
    this.#writeList(all, 0, all.length);
    await this.#flushIfLong();
    const refCount = sorted.counts.reduce((sum, count) => sum + count, 0);
    const atOnce = Math.max(POSTINGS_AT_ONCE, refCount / POSTINGS_PASSES_MAX);
    for (let from = 0; from < sorted.pairs.length;) {
      let to = from;
      let total = 0;
      while (to < sorted.pairs.length && (to === from || total < atOnce)) {
        total += sorted.counts[to++] as number;
      }
      const postings = this.#pairs.postings(sorted, from, to);
      for (let at = 0; from < to; from++) {
        const count = sorted.counts[from] as number;
        this.#writeList(postings, at, at + count);
        at += count;
        await this.#flushIfLong();
      }
    }
  }

  #writeList(postings: Uint32Array, from: number, to: number): void {
    const buffer = this.#buffer;
    if (4 + 4 * (to - from) >= 2 ** 32) throw blockTooLarge("it has 2^30 series or more");
    buffer.uint32(4 + 4 * (to - from));
    const begin = buffer.length;
    buffer.uint32(to - from);
    buffer.uint32s(postings, from, to);
    writeChecksum(buffer, begin);
  }

  async #writeLabelOffsets(
    sorted: SortedPairs,
    names: readonly NameRange[],
    offsets: readonly number[],
  ): Promise<void> {
    const [buffer, symbols] = [this.#buffer, this.#symbols];
    await this.#writeTable(names.length, async (flush) => {
      for (const [index, { from }] of names.entries()) {
        const name = sorted.names[from] as number;
        buffer.byte(1);
        buffer.append(symbols.table.entry(name) ?? (await symbols.readEntry(name)));
        buffer.uvarint(offsets[index] as number);
        if (buffer.length >= FLUSH_BYTES) await flush();
      }
    });
  }

  async #writePostingsOffsets(sorted: SortedPairs, names: readonly NameRange[]): Promise<void> {
    const [buffer, symbols] = [this.#buffer, this.#symbols];
    let offset = this.#toc.postings;
    await this.#writeTable(sorted.pairs.length + 1, async (flush) => {
      buffer.byte(2);
      buffer.uvarint(0);
      buffer.uvarint(0);
      buffer.uvarint(offset);
      offset += POSTINGS_FRAME_BYTES + 4 * this.seriesCount;
      for (const { from, to } of names) {
        const name = sorted.names[from] as number;
        const nameEntry = symbols.table.entry(name) ?? (await symbols.readEntry(name));
        for (let i = from; i < to; i++) {
          const value = sorted.values[i] as number;
          buffer.byte(2);
          buffer.append(nameEntry);
          buffer.append(symbols.table.entry(value) ?? (await symbols.readEntry(value)));
          buffer.uvarint(offset);
          offset += POSTINGS_FRAME_BYTES + 4 * (sorted.counts[i] as number);
          if (buffer.length >= FLUSH_BYTES) await flush();
        }
      }
    });
  }

  /** Length, count, entries, checksum. The length is known at the end, and is put in then. */
  async #writeTable(
    count: number,
    writeEntries: (flush: () => Promise<void>) => Promise<void>,
  ): Promise<void> {
    const buffer = this.#buffer;
    await this.#file.take(buffer);
    const lengthAt = this.#file.sizeBytes;
    buffer.uint32(0);
    await this.#file.take(buffer);
    const begin = this.#offset;
    let crc = 0;
    buffer.uint32(count);
    await writeEntries(async () => {
      crc = crc32c(buffer.written, crc);
      await this.#file.take(buffer);
    });
    crc = crc32c(buffer.written, crc);
    const length = this.#offset - begin;
    if (length >= 2 ** 32) throw blockTooLarge("its label pairs take over 4 GiB of the index");
    buffer.uint32(crc);
    await this.#file.take(buffer);
    buffer.uint32(length);
    await this.#file.overwrite(buffer.written, lengthAt);
    buffer.length = 0;
  }

  async #flushIfLong(): Promise<void> {
    if (this.#buffer.length >= FLUSH_BYTES) await this.#file.take(this.#buffer);
  }
}

/** Stands for texts of a set that the block does not have: no label may use one. */
const NO_SYMBOL = 0xffffffff;

interface KnownSymbols {
  readonly bytes: Uint8Array;
  readonly offsets: Uint32Array;
  readonly symbols: Uint32Array;
}

/** Sorted pairs [from, to) have the same name. */
interface NameRange {
  readonly from: number;
  readonly to: number;
}

function rangesOfNames({ names }: SortedPairs): NameRange[] {
  const ranges: NameRange[] = [];
  let from = 0;
  for (let to = 1; to <= names.length; to++) {
    if (to < names.length && names[to] === names[from]) continue;
    ranges.push({ from, to });
    from = to;
  }
  return ranges;
}

/** Times and refs of a series' chunks, each as the difference from what stands before it. */
function encodeChunks(
  buffer: ByteWriter,
  { chunkMinTimesMs, chunkMaxTimesMs }: EncodedSeriesSet,
  refs: Float64Array,
  first: number,
  end: number,
): void {
  buffer.uvarint(end - first);
  let lastMs = 0;
  let lastRef = 0;
  for (let chunk = first; chunk < end; chunk++) {
    const minMs = chunkMinTimesMs[chunk] as number;
    const maxMs = chunkMaxTimesMs[chunk] as number;
    const ref = refs[chunk] as number;
    if (chunk === first) {
      buffer.varint(minMs);
      buffer.uvarint(maxMs - minMs);
      buffer.uvarint(ref);
    } else {
      assert(minMs > lastMs, "chunks of a series ascend in time and do not overlap");
      buffer.uvarint(minMs - lastMs);
      buffer.uvarint(maxMs - minMs);
      buffer.varint(ref - lastRef);
    }
    lastMs = maxMs;
    lastRef = ref;
  }
}
