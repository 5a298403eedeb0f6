import type { TimeRange } from "../../base/time-range.ts";
import { inSteps, perform } from "../../base/work.ts";
import type { BlockHeader } from "./block-header.ts";
import { type EntryColumns, grown } from "./columns.ts";
import { readFrames } from "./read-frames.ts";
import type { ReadContext } from "./read-ranges.ts";
import { readRepairedLabels, readWrappedChunks, withSortedChunks } from "./repair-entries.ts";
import { SectionReader } from "./section-reader.ts";
import type { OpenIndex } from "./select-series.ts";
import { joinedRanges, remainingRanges, type Tombstones } from "./tombstones.ts";

/** Few entries are longer than the guess. A million chunks need less than the limit. */
const FRAME_SIZES = { guessBytes: 512, limitBytes: 16 * 1024 * 1024 };
const SERIES_AT_ONCE = 8192;
const STEP_SERIES = 128;

export const CLIPPED_START = 1;
const CLIPPED_END = 2;

const [UNKNOWN_NAME, WANTED_NAME, UNWANTED_NAME] = [0, 1, 2];

export interface SeriesEntries extends EntryColumns {
  readonly edges: ChunkEdges;
  /** Some labels may be here against `labelsWanted`, because the header did not know their names yet. */
  readonly hasUnknownNames: boolean;
  /** So series may be out of order, and two may have the same labels. */
  readonly hasRepairedLabels: boolean;
}

/** Decides which chunks overlap a time range, and remembers how far its ends can move before that changes. */
export class ChunkEdges {
  readonly #minTimeMs: number;
  readonly #maxTimeMs: number;
  #lastEndBefore = Number.NEGATIVE_INFINITY;
  #firstEndWithin = Number.POSITIVE_INFINITY;
  #lastStartWithin = Number.NEGATIVE_INFINITY;
  #firstStartAfter = Number.POSITIVE_INFINITY;

  constructor({ minTimeMs, maxTimeMs }: TimeRange) {
    this.#minTimeMs = minTimeMs;
    this.#maxTimeMs = maxTimeMs;
  }

  overlaps(startMs: number, endMs: number): boolean {
    if (startMs > this.#maxTimeMs) {
      if (startMs < this.#firstStartAfter) this.#firstStartAfter = startMs;
      return false;
    }
    if (endMs < this.#minTimeMs) {
      if (endMs > this.#lastEndBefore) this.#lastEndBefore = endMs;
      return false;
    }
    if (endMs < this.#firstEndWithin) this.#firstEndWithin = endMs;
    if (startMs > this.#lastStartWithin) this.#lastStartWithin = startMs;
    return true;
  }

  /** Whether `overlaps` would have given the same answers for this range. */
  holdFor({ minTimeMs, maxTimeMs }: TimeRange): boolean {
    return (
      minTimeMs > this.#lastEndBefore &&
      minTimeMs <= this.#firstEndWithin &&
      maxTimeMs >= this.#lastStartWithin &&
      maxTimeMs < this.#firstStartAfter
    );
  }
}

/** Which series and chunks are wanted of the entries that are read. */
export interface EntryFilter extends TimeRange {
  /** Repairs the flaws of other programs (repair-entries.ts). A chunk that was still open ends at `openEndMs`. */
  readonly repair?: { readonly openEndMs: number } | undefined;
  /** Series without chunks in the range are kept. */
  readonly keepsEmpty?: boolean;
  /** Samples that were deleted. */
  readonly tombstones?: Tombstones | undefined;
  /** Times that count as deleted in every series. They ascend and do not touch. */
  readonly without?: readonly TimeRange[] | undefined;
  /** Of a downsampled block. */
  readonly resolutionMs?: number | undefined;
  /** Other labels are left out, as far as the header knows their names. Absent: all. */
  readonly labelsWanted?: readonly string[] | undefined;
  /** Only the first so many series; absent or 0: all. */
  readonly limit?: number | undefined;
  /** Called after each batch; may throw where it has become too much, or give false where it is enough. */
  readonly goOn?: (found: { readonly series: number; readonly chunks: number }) => boolean;
}

/** Series of `refs` (ascending) that have chunks in the range, with these chunks only. */
export async function readSeriesEntries(
  { index, header }: OpenIndex,
  refs: Uint32Array,
  filter: EntryFilter,
  context: ReadContext = {},
): Promise<SeriesEntries> {
  const decoder = new EntryDecoder(header, filter, refs.length);
  for (let from = 0; from < refs.length; from += SERIES_AT_ONCE) {
    const batch = refs.subarray(from, from + SERIES_AT_ONCE);
    const sizeBefore = decoder.sizeBytes;
    await readBatch({ index, header }, batch, decoder, context);
    // The columns double, and labels are copied once more with their own symbols.
    await context.budget?.reserve(2 * (decoder.sizeBytes - sizeBefore));
    if (filter.goOn?.(decoder.found) === false || decoder.isFull) break;
  }
  return decoder.hasUnsortedChunks ? withSortedChunks(decoder.finish()) : decoder.finish();
}

async function readBatch(
  { index, header: { toc, refBytes } }: OpenIndex,
  refs: Uint32Array,
  decoder: EntryDecoder,
  context: ReadContext,
): Promise<void> {
  const begins = new Float64Array(refs.length);
  for (let i = 0; i < refs.length; i++) begins[i] = (refs[i] as number) * refBytes;
  const first = begins[0] ?? toc.series;
  if (first < toc.series || (begins.at(-1) ?? first) >= toc.labelIndices) {
    new SectionReader(new Uint8Array(0), index.name, toc.postings).fail(
      "postings refer to a series that does not exist",
    );
  }
  // Requests may be answered in any order, series have to stay in theirs.
  const readers: SectionReader[] = [];
  const places = new Uint32Array(refs.length);
  const ends = new Uint32Array(refs.length);
  await readFrames(
    index,
    { begins, end: toc.labelIndices, what: "a series", uncountedBytes: 0, ...FRAME_SIZES },
    (i, reader, end) => {
      ends[i] = end;
      readers[i] = reader;
      places[i] = reader.at;
    },
    context,
  );
  const decoding = inSteps(refs.length, STEP_SERIES, (from, to) => {
    for (let i = from; i < to; i++) {
      const reader = readers[i] as SectionReader;
      reader.at = places[i] as number;
      decoder.add(refs[i] as number, reader, ends[i] as number);
    }
  });
  await perform(decoding, context.budget);
}

class EntryDecoder {
  readonly #header: BlockHeader;
  /** A label with this value is dropped. -1: none. */
  readonly #emptySymbol: number;
  #hasRepairedLabels = false;
  hasUnsortedChunks = false;
  readonly #symbolCount: number;
  readonly #filter: EntryFilter;
  #seriesCount = 0;
  readonly #edges: ChunkEdges;
  /** By symbol. Undefined: all labels are wanted. */
  readonly #nameStates: Uint8Array | undefined;
  #hasUnknownNames = false;
  #refs: Uint32Array<ArrayBuffer>;
  #labelOffsets: Uint32Array<ArrayBuffer>;
  #chunkOffsets: Uint32Array<ArrayBuffer>;
  #labels = new Uint32Array(1024);
  #chunkCount = 0;
  #minTimes = new Float64Array(256);
  #maxTimes = new Float64Array(256);
  #chunkRefs = new Float64Array(256);
  #clipped = new Uint8Array(256);

  constructor(header: BlockHeader, filter: EntryFilter, refCount: number) {
    this.#header = header;
    this.#emptySymbol = filter.repair ? header.emptySymbol : -1;
    this.#symbolCount = header.symbolCount;
    this.#filter = filter;
    this.#edges = new ChunkEdges(filter);
    const capacity = Math.min(refCount, SERIES_AT_ONCE);
    this.#refs = new Uint32Array(capacity);
    this.#labelOffsets = new Uint32Array(capacity + 1);
    this.#chunkOffsets = new Uint32Array(capacity + 1);
    if (filter.labelsWanted === undefined) return;
    const wanted = new Set(filter.labelsWanted);
    this.#nameStates = new Uint8Array(header.symbolCount);
    for (const [symbol, name] of header.knownLabelNames) {
      this.#nameStates[symbol] = wanted.has(name) ? WANTED_NAME : UNWANTED_NAME;
    }
  }

  /** The reader stands at the entry's content, which ends at `end`. */
  add(ref: number, reader: SectionReader, end: number): void {
    if (this.isFull) return;
    const begin = reader.at;
    const series = this.#seriesCount;
    const labelsEnd = this.#addLabels(reader, this.#labelOffsets[series] as number);
    this.#addChunks(reader, this.#deletedOf(ref));
    if (reader.at !== end) reader.fail("the length of a series is wrong", begin);
    if (this.#chunkCount === this.#chunkOffsets[series] && !this.#filter.keepsEmpty) return;
    if (series === this.#refs.length) {
      this.#refs = grown(this.#refs, series + 1);
      this.#labelOffsets = grown(this.#labelOffsets, this.#refs.length + 1);
      this.#chunkOffsets = grown(this.#chunkOffsets, this.#refs.length + 1);
    }
    this.#refs[series] = ref;
    this.#labelOffsets[series + 1] = labelsEnd;
    this.#chunkOffsets[series + 1] = this.#chunkCount;
    this.#seriesCount = series + 1;
  }

  #deletedOf(ref: number): readonly TimeRange[] | undefined {
    const { tombstones, without } = this.#filter;
    const own = tombstones?.get(ref);
    return own && without ? joinedRanges(own.concat(without)) : (own ?? without);
  }

  /** From label `first` of the column on; where they end. */
  #addLabels(reader: SectionReader, first: number): number {
    const count = reader.uvarint();
    if (2 * count > reader.left) reader.fail(`a series cannot have ${count} labels here`);
    const end = first + count;
    if (2 * end > this.#labels.length) this.#labels = grown(this.#labels, 2 * end);
    if (this.#header.version === 1) return this.#addRepairedLabels(reader, first, count);
    const begin = reader.at;
    const emptySymbol = this.#emptySymbol;
    const labels = this.#labels;
    const symbolCount = this.#symbolCount;
    const nameStates = this.#nameStates;
    let lastName = -1;
    let at = 2 * first;
    for (let i = 0; i < count; i++) {
      const name = reader.uvarint();
      const value = reader.uvarint();
      if (name >= symbolCount || value >= symbolCount) {
        reader.fail("a label refers to a symbol that does not exist");
      }
      if (name <= lastName || value === emptySymbol) {
        if (!this.#filter.repair) reader.fail("labels of a series are not in order");
        reader.at = begin;
        return this.#addRepairedLabels(reader, first, count);
      }
      lastName = name;
      if (nameStates !== undefined) {
        if (nameStates[name] === UNWANTED_NAME) continue;
        if (nameStates[name] === UNKNOWN_NAME) this.#hasUnknownNames = true;
      }
      labels[at++] = name;
      labels[at++] = value;
    }
    return at / 2;
  }

  #addRepairedLabels(reader: SectionReader, first: number, count: number): number {
    const { symbols, isChanged } = readRepairedLabels(reader, count, this.#header);
    this.#labels.set(symbols, 2 * first);
    this.#hasRepairedLabels ||= isChanged;
    this.#hasUnknownNames ||= this.#nameStates !== undefined;
    return first + symbols.length / 2;
  }

  #addChunks(reader: SectionReader, deleted: readonly TimeRange[] | undefined): void {
    const chunkCount = reader.uvarint();
    const [begin, first] = [reader.at, this.#chunkCount];
    let time = 0;
    let chunkRef = 0;
    for (let i = 0; i < chunkCount; i++) {
      const minTime = i === 0 ? reader.varint() : time + reader.shortUvarint();
      time = minTime + reader.shortUvarint();
      if (Number.isNaN(time)) {
        reader.at = begin;
        this.#chunkCount = first;
        return this.#addWrappedChunks(reader, chunkCount, deleted);
      }
      chunkRef = i === 0 ? reader.uvarint() : chunkRef + reader.varint();
      if (!this.#edges.overlaps(minTime, time)) continue;
      if (deleted === undefined) this.#addChunk(minTime, time, chunkRef, 0);
      else this.#addRemaining(minTime, time, chunkRef, deleted);
    }
  }

  #addWrappedChunks(
    reader: SectionReader,
    count: number,
    deleted: readonly TimeRange[] = [],
  ): void {
    const { repair } = this.#filter;
    const chunks = readWrappedChunks(reader, count, repair?.openEndMs);
    if (chunks.some(({ minTimeMs }, i) => minTimeMs < (chunks[i - 1]?.maxTimeMs ?? -Infinity))) {
      if (!repair) reader.fail("the chunks of a series are not in order");
      this.hasUnsortedChunks = true;
    }
    for (const { minTimeMs, maxTimeMs, chunkRef } of chunks) {
      if (!this.#edges.overlaps(minTimeMs, maxTimeMs)) continue;
      this.#addRemaining(minTimeMs, maxTimeMs, chunkRef, deleted);
    }
  }

  /** A chunk of which samples were deleted is there once for each stretch between these. */
  #addRemaining(
    minTimeMs: number,
    maxTimeMs: number,
    chunkRef: number,
    deleted: readonly TimeRange[],
  ): void {
    // Thanos indexes a downsampled chunk by its first point, which sums up earlier samples.
    const { resolutionMs } = this.#filter;
    const windowMs = resolutionMs ? Math.floor(minTimeMs / resolutionMs) * resolutionMs : minTimeMs;
    const isStartCut = deleted.some(
      (one) => one.minTimeMs <= minTimeMs && one.maxTimeMs >= windowMs,
    );
    for (const range of remainingRanges({ minTimeMs, maxTimeMs }, deleted)) {
      if (!this.#edges.overlaps(range.minTimeMs, range.maxTimeMs)) continue;
      const start = isStartCut || range.minTimeMs > minTimeMs ? CLIPPED_START : 0;
      const end = range.maxTimeMs < maxTimeMs ? CLIPPED_END : 0;
      this.#addChunk(range.minTimeMs, range.maxTimeMs, chunkRef, start | end);
    }
  }

  #addChunk(minTimeMs: number, maxTimeMs: number, chunkRef: number, clipped: number): void {
    const chunk = this.#chunkCount++;
    if (chunk === this.#minTimes.length) {
      this.#minTimes = grown(this.#minTimes, chunk + 1);
      this.#maxTimes = grown(this.#maxTimes, chunk + 1);
      this.#chunkRefs = grown(this.#chunkRefs, chunk + 1);
      this.#clipped = grown(this.#clipped, chunk + 1);
    }
    this.#minTimes[chunk] = minTimeMs;
    this.#maxTimes[chunk] = maxTimeMs;
    this.#chunkRefs[chunk] = chunkRef;
    this.#clipped[chunk] = clipped;
  }

  get isFull(): boolean {
    const { limit = 0 } = this.#filter;
    return limit > 0 && this.#seriesCount >= limit;
  }

  get sizeBytes(): number {
    const labelCount = this.#labelOffsets[this.#seriesCount] as number;
    return 12 * this.#seriesCount + 8 * labelCount + 25 * this.#chunkCount;
  }

  get found(): { series: number; chunks: number } {
    return { series: this.#seriesCount, chunks: this.#chunkCount };
  }

  finish(): SeriesEntries {
    const series = this.#seriesCount;
    const chunks = this.#chunkCount;
    return {
      refs: this.#refs.subarray(0, series),
      labels: this.#labels.subarray(0, 2 * (this.#labelOffsets[series] as number)),
      labelOffsets: this.#labelOffsets.subarray(0, series + 1),
      chunkOffsets: this.#chunkOffsets.subarray(0, series + 1),
      chunkMinTimesMs: this.#minTimes.subarray(0, chunks),
      chunkMaxTimesMs: this.#maxTimes.subarray(0, chunks),
      chunkRefs: this.#chunkRefs.subarray(0, chunks),
      clipped: this.#clipped.subarray(0, chunks),
      edges: this.#edges,
      hasUnknownNames: this.#hasUnknownNames,
      hasRepairedLabels: this.#hasRepairedLabels,
    };
  }
}
