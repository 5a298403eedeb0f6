import { Buffer } from "node:buffer";
import type { ByteSource } from "../../base/byte-source.ts";
import { copyText } from "../../base/text-column.ts";
import { inSteps, perform, type Work } from "../../base/work.ts";
import { INDEX_MAGIC, SERIES_ALIGNMENT } from "./block-files.ts";
import { HashedSeriesCache } from "./hashed-series.ts";
import { type IndexToc, readToc } from "./index-toc.ts";
import { openOffsetTable } from "./offset-tables.ts";
import { PostingsTable } from "./postings-table.ts";
import { type ReadContext, readRanges } from "./read-ranges.ts";
import { SectionReader } from "./section-reader.ts";
import { scanSection, textEnd } from "./section-scan.ts";

/** Every so many symbols, the place of one is kept. */
const SYMBOLS_SAMPLED = 32;
const STEP_SYMBOLS = 4096;
/** Symbols are read from a disk, where a request costs less than this many bytes. */
const GAP_BYTES_MAX = 32 * 1024;
/** A scan looks up thousands of symbols at once, and holds the gaps too. */
const EXACT_GAP_BYTES_MAX = 1024;
const BATCH_BYTES = 256 * 1024;
const VERSION_MAX = 4;

/**
 * What has to be known of an index before anything can be looked up in it: where its sections are, its symbols, and which postings each
 * label pair has. Of the last two only samples are in memory, about a byte a symbol and a pair; the rest is read when it is needed.
 *
 * All of it comes from the first and the last part of the index file (`headerRanges`). Who keeps blocks in object storage copies these to
 * a local file, at the same places and with a hole between, and opens the header on that.
 */
export class BlockHeader {
  readonly toc: IndexToc;
  readonly version: number;
  /** A series' ref times this is its place in the file. */
  readonly refBytes: number;
  readonly symbolCount: number;
  /** That of the empty text, or -1. */
  readonly emptySymbol: number;
  readonly postings: PostingsTable;
  readonly hashedSeries = new HashedSeriesCache();
  /** It knows the place of every symbol, so a scan reads texts batch by batch instead of holding all. */
  readonly hasExactPlaces: boolean;
  readonly #sampled: number;
  readonly #source: ByteSource;
  /** Where symbols 0, 32, 64 … stand in the file, and where the last one ends. */
  readonly #symbolPlaces: Float64Array;
  /** Names of labels by their symbols, as far as they were asked for. */
  readonly #labelNames = new Map<number, string>();

  private constructor(parts: {
    source: ByteSource;
    toc: IndexToc;
    version: number;
    emptySymbol: number;
    symbolCount: number;
    sampled: number;
    symbolPlaces: Float64Array;
    postings: PostingsTable;
  }) {
    this.#source = parts.source;
    this.#sampled = parts.sampled;
    this.hasExactPlaces = parts.sampled === 1;
    this.toc = parts.toc;
    this.version = parts.version;
    this.refBytes = parts.version === 1 ? 1 : SERIES_ALIGNMENT;
    this.emptySymbol = parts.emptySymbol;
    this.symbolCount = parts.symbolCount;
    this.#symbolPlaces = parts.symbolPlaces;
    this.postings = parts.postings;
  }

  /** Reads all of the header once and checks it. Throws a CorruptionError that names the index. `symbolBytesMax`: more must not be in memory at once. */
  static async open(
    index: ByteSource,
    signal?: AbortSignal,
    symbolBytesMax = Infinity,
  ): Promise<BlockHeader> {
    const toc = await readToc(index, signal);
    const magic = new SectionReader(await index.read(0, 5, signal), index.name, 0);
    if (magic.uint32() !== INDEX_MAGIC) magic.fail("this is not the index of a block", 0);
    const version = magic.byte();
    if (version < 1 || version > VERSION_MAX) {
      magic.fail(`index version ${version} is not supported, only 1 to ${VERSION_MAX} are`, 4);
    }
    // Version 1 refers to a symbol by its place.
    const isExact = version === 1 || toc.series - toc.symbols > symbolBytesMax;
    const sampled = isExact ? 1 : SYMBOLS_SAMPLED;
    // Version 4 has 8 bytes for the length. If the high half is used, the checksum fails.
    const sectionAt = toc.symbols + (version === 4 ? 4 : 0);
    let emptySymbol = -1;
    const places: number[] = [];
    let symbol = 0;
    const section = await scanSection(
      index,
      { sectionAt, endMax: toc.series, what: "the symbols" },
      (piece, at, pieceAt) => {
        const end = textEnd(piece, at);
        if (symbol === 0 && piece[at] === 0) emptySymbol = 0;
        if (end >= 0 && symbol++ % sampled === 0) places.push(pieceAt + at);
        return end;
      },
      signal,
    );
    places.push(section.end);
    return new BlockHeader({
      source: index,
      toc,
      version,
      emptySymbol,
      symbolCount: section.count,
      sampled,
      symbolPlaces: Float64Array.from(places),
      postings: await PostingsTable.open(
        await openOffsetTable(index, toc, version, signal),
        toc,
        signal,
      ),
    });
  }

  get memoryBytes(): number {
    return this.#symbolPlaces.byteLength + this.postings.memoryBytes;
  }

  /** The symbol that a series entry means by this number, if there is one. */
  symbolAt(stored: number): number | undefined {
    if (this.version !== 1) return stored < this.symbolCount ? stored : undefined;
    let [low, high] = [0, this.symbolCount];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#symbolPlaces[middle] as number) < stored) low = middle + 1;
      else high = middle;
    }
    return low < this.symbolCount && this.#symbolPlaces[low] === stored ? low : undefined;
  }

  /** Texts of `symbols`, which ascend, one behind the other. */
  async texts(symbols: Uint32Array, { signal, budget }: ReadContext = {}): Promise<Texts> {
    const groups = await perform(this.#groupsOf(symbols), budget);
    let sizeBytes = 0;
    const offsets = new Uint32Array(symbols.length + 1);
    // A view per symbol would exhaust the heap at some ten million symbols.
    const begins = new Uint32Array(symbols.length);
    const groupBytes: Uint8Array[] = [];
    await readRanges(
      this.#source,
      groups,
      (index, bytes) => {
        const reader = new SectionReader(bytes, this.#source.name, groups.begins[index] as number);
        const first = (groups.groups[index] as number) * this.#sampled;
        let at = groups.firsts[index] as number;
        groupBytes[index] = bytes;
        for (let symbol = first; ; symbol++) {
          const length = reader.uvarint();
          reader.skip(length);
          if (symbol !== symbols[at]) continue;
          begins[at] = reader.at - length;
          offsets[at + 1] = length;
          sizeBytes += length;
          if (++at === symbols.length || (symbols[at] as number) >= first + this.#sampled) break;
        }
      },
      { gapBytesMax: this.hasExactPlaces ? EXACT_GAP_BYTES_MAX : GAP_BYTES_MAX, signal, budget },
    );
    await budget?.reserve(2 * sizeBytes + 8 * symbols.length);
    const bytes = new Uint8Array(sizeBytes);
    let [group, to] = [-1, 0];
    const copying = inSteps(symbols.length, STEP_SYMBOLS, (first, last) => {
      for (let i = first; i < last; i++) {
        if (i === groups.firsts[group + 1]) group++;
        const length = offsets[i + 1] as number;
        copyText(groupBytes[group] as Uint8Array, begins[i] as number, length, bytes, to);
        to += length;
        offsets[i + 1] = to;
      }
    });
    await perform(copying, budget);
    return { bytes, offsets };
  }

  /** Those that `labelNames` has read so far. */
  get knownLabelNames(): ReadonlyMap<number, string> {
    return this.#labelNames;
  }

  /** Names for the symbols that labels have as their names: there are few of them, and each is read once. */
  async labelNames(
    symbols: Iterable<number>,
    context?: ReadContext,
  ): Promise<ReadonlyMap<number, string>> {
    const unknown = Uint32Array.from(symbols)
      .filter((symbol) => !this.#labelNames.has(symbol))
      .sort();
    if (unknown.length > 0) {
      const { bytes, offsets } = await this.texts(unknown, context);
      const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
      unknown.forEach((symbol, i) => {
        this.#labelNames.set(symbol, text.toString("utf8", offsets[i], offsets[i + 1]));
      });
    }
    return this.#labelNames;
  }

  /** With its length. Only if it `hasExactPlaces`. */
  textBytes(symbol: number): number {
    return (this.#symbolPlaces[symbol + 1] as number) - (this.#symbolPlaces[symbol] as number);
  }

  /** All symbols, a few at a time. */
  async *textBatches(): AsyncGenerator<Uint8Array[]> {
    const places = this.#symbolPlaces;
    for (let from = 0, to = 0; from + 1 < places.length; from = to) {
      const begin = places[from] as number;
      const toMax = Math.min(places.length - 1, from + STEP_SYMBOLS / this.#sampled);
      while (to < toMax && (places[to] as number) - begin < BATCH_BYTES) to++;
      const bytes = await this.#source.read(begin, (places[to] as number) - begin);
      const reader = new SectionReader(bytes, this.#source.name, begin);
      const texts: Uint8Array[] = [];
      while (reader.left > 0) texts.push(reader.take(reader.uvarint()));
      yield texts;
    }
  }

  /** All symbols, for who reads the whole block. */
  async allTexts(signal?: AbortSignal): Promise<Texts> {
    const begin = this.#symbolPlaces[0] as number;
    const end = this.#symbolPlaces.at(-1) as number;
    const bytes = await this.#source.read(begin, end - begin, signal);
    const reader = new SectionReader(bytes, this.#source.name, begin);
    const offsets = new Uint32Array(this.symbolCount + 1);
    // Closes the gaps where the lengths stood.
    let to = 0;
    for (let symbol = 0; symbol < this.symbolCount; symbol++) {
      const length = reader.uvarint();
      if (length > reader.left) reader.fail("a symbol is truncated");
      bytes.copyWithin(to, reader.at, reader.at + length);
      reader.at += length;
      to += length;
      offsets[symbol + 1] = to;
    }
    return { bytes: bytes.subarray(0, to), offsets };
  }

  *#groupsOf(symbols: Uint32Array): Work<SymbolGroups> {
    const groups: number[] = [];
    const firsts: number[] = [];
    yield* inSteps(symbols.length, 8 * STEP_SYMBOLS, (from, to) => {
      for (let i = from; i < to; i++) {
        const group = Math.floor((symbols[i] as number) / this.#sampled);
        if (group === groups.at(-1)) continue;
        groups.push(group);
        firsts.push(i);
      }
    });
    return {
      groups,
      firsts,
      count: groups.length,
      begins: groups.map((group) => this.#symbolPlaces[group] as number),
      ends: groups.map((group) => this.#symbolPlaces[group + 1] as number),
    };
  }
}

/** Text i: bytes[offsets[i] .. offsets[i + 1]]. */
export interface Texts {
  readonly bytes: Uint8Array;
  readonly offsets: Uint32Array;
}

/** Groups of neighbouring symbols that hold those wanted; `firsts`: the first of these. */
interface SymbolGroups {
  readonly groups: readonly number[];
  readonly firsts: readonly number[];
  readonly begins: readonly number[];
  readonly ends: readonly number[];
  readonly count: number;
}

/** The parts of an index file that `BlockHeader` reads. */
export function headerRanges(
  toc: IndexToc,
  sizeBytes: number,
): readonly { offsetBytes: number; lengthBytes: number }[] {
  return [
    { offsetBytes: 0, lengthBytes: toc.series },
    { offsetBytes: toc.postingsOffsets, lengthBytes: sizeBytes - toc.postingsOffsets },
  ];
}
