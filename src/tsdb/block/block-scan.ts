/** Reads all series of a block in batches of bounded size, in the order of their labels. */
import { CorruptionError, OpError } from "../../base/errors.ts";
import type { TimeRange } from "../../base/time-range.ts";
import { formatSeries } from "../../storage/opaque-chunks.ts";
import { BYTES_PER_BATCH, chunksPerBatch, seriesWithin, seriesWithinTexts } from "./batch-size.ts";
import type { Texts } from "./block-header.ts";
import type { BlockMeta } from "./block-meta.ts";
import { compareSymbols, inOrder, symbolsOf } from "./repair-entries.ts";
import type { OpenIndex } from "./select-series.ts";
import type { SeriesEntries } from "./series-entries.ts";
import { type LabelColumns, readLabelTexts } from "./series-texts.ts";
import type { ClippedSet } from "./tombstoned-windows.ts";

export const SERIES_PER_BATCH = 4096;
/** Each symbol that is looked up holds tens of kilobytes of its neighbours until the batch is read. */
const SERIES_PER_SYMBOL_LOOKUP = 128;

/** How a block of another program is read (docs/internals/formats/foreign-blocks.md). */
export interface Repair {
  /** Chunks are not decoded, so flaws inside them stay. */
  readonly skipsChunks?: boolean;
  /** Refuses samples outside the times that the index gives their chunk, which queries of the stored block would miss. */
  readonly keepsChunkTimes?: boolean;
  /** A scan leaves out a series that cannot be read, and goes on. Absent: it throws. */
  readonly onUnreadable?: (series: string, reason: string) => void;
}

export interface ScanSource extends OpenIndex {
  readonly meta: BlockMeta;
  readonly repair: Repair | undefined;
  entries(refs: Uint32Array, range: TimeRange): Promise<SeriesEntries>;
  withChunks(entries: SeriesEntries, labels: LabelColumns): Promise<ClippedSet>;
}

export interface ScanRequest {
  /** Ascending. */
  readonly refs: Uint32Array;
  readonly range: TimeRange;
  /** Absent: they are read for each batch. */
  readonly texts: Texts | undefined;
  readonly batchShare: number;
}

export interface ScanBatch extends ClippedSet {
  readonly refs: Uint32Array;
}

interface Order {
  readonly refs: Uint32Array;
  /** By place: 1 if the series has the labels of the one before. Absent: the index is in order. */
  readonly repeats?: Uint8Array;
}

/** Returns whether the series were in order, and none was left out. */
export async function* scanBlock(
  source: ScanSource,
  request: ScanRequest,
): AsyncGenerator<ScanBatch, boolean> {
  const { meta, header, repair } = source;
  const { texts, range, batchShare } = request;
  const { numChunks, numSeries } = meta.stats;
  // Others may not say how many there are.
  const chunksPerSeries = Math.max(1, numChunks / Math.max(1, numSeries));
  const seriesMax = texts || header.hasExactPlaces ? SERIES_PER_BATCH : SERIES_PER_SYMBOL_LOOKUP;
  const batchSize = Math.ceil(
    batchShare * Math.min(seriesMax, chunksPerBatch(meta) / chunksPerSeries),
  );
  const { refs, repeats }: Order = repair ? await orderOf(source, request) : request;
  const entriesOf = async (slice: Uint32Array): Promise<SeriesEntries> =>
    repeats
      ? inOrder(await source.entries(slice.toSorted(), range))
      : await source.entries(slice, range);
  let yielded = 0;
  for (let from = 0, size = batchSize; from < refs.length;) {
    let to = from + size;
    while (repeats?.[to] === 1) to++;
    let slice = refs.subarray(from, to);
    let entries = await entriesOf(slice);
    const bytesMax = batchShare * BYTES_PER_BATCH;
    const byTexts = header.hasExactPlaces ? seriesWithinTexts(entries, header, bytesMax / 8) : size;
    const firstLeftOut = entries.refs[Math.min(byTexts, seriesWithin(entries, bytesMax))];
    if (firstLeftOut !== undefined) {
      slice = slice.subarray(0, slice.indexOf(firstLeftOut));
      entries = await entriesOf(slice);
    }
    const { labels, labelOffsets } = entries;
    const columns =
      texts === undefined
        ? await readLabelTexts(header, entries)
        : { symbolBytes: texts.bytes, symbolOffsets: texts.offsets, labels, labelOffsets };
    let batch: ClippedSet | undefined;
    try {
      batch = await source.withChunks(entries, columns);
    } catch (error) {
      if (repair === undefined || !isCorruption(error)) throw error;
      if (entries.refs.length > 1) {
        size = entries.refs.length >> 1;
        continue;
      }
      giveUp(source, formatSeries(await readLabelTexts(header, entries), 0), error);
    }
    from += slice.length;
    size = Math.min(batchSize, 2 * slice.length);
    if (batch === undefined) continue;
    yielded += entries.refs.length;
    yield { ...batch, refs: entries.refs };
  }
  return repeats === undefined && yielded === request.refs.length;
}

/** The series whose entries can be read. All labels are held only if the index turns out not to be in order. */
async function orderOf(source: ScanSource, request: ScanRequest): Promise<Order> {
  const readable = new Uint32Array(request.refs.length);
  let [count, isInOrder] = [0, true];
  let before: Uint32Array | undefined;
  for await (const entries of readableEntries(source, request.refs, request.range)) {
    readable.set(entries.refs, count);
    count += entries.refs.length;
    for (let i = 0; i < entries.refs.length && isInOrder; i++) {
      const own = symbolsOf(entries, i);
      isInOrder = before === undefined || compareSymbols(before, own) < 0;
      before = own;
    }
  }
  const refs = readable.subarray(0, count);
  if (isInOrder) return { refs };
  const all: { readonly ref: number; readonly own: Uint32Array }[] = [];
  for await (const entries of readableEntries(source, refs, request.range)) {
    for (const [i, ref] of entries.refs.entries()) all.push({ ref, own: symbolsOf(entries, i) });
  }
  all.sort((a, b) => compareSymbols(a.own, b.own));
  return {
    refs: Uint32Array.from(all, ({ ref }) => ref),
    repeats: Uint8Array.from(all, ({ own }, i) =>
      Number(i > 0 && compareSymbols(all[i - 1]!.own, own) === 0),
    ),
  };
}

async function* readableEntries(
  source: ScanSource,
  refs: Uint32Array,
  range: TimeRange,
): AsyncGenerator<SeriesEntries> {
  for (let from = 0, size = SERIES_PER_BATCH / 4; from < refs.length;) {
    const slice = refs.subarray(from, from + size);
    let entries: SeriesEntries | undefined;
    try {
      entries = await source.entries(slice, range);
    } catch (error) {
      if (!isCorruption(error)) throw error;
      size = slice.length >> 1;
      if (size > 0) continue;
      giveUp(source, `number ${slice[0]} of the index`, error);
    }
    from += slice.length;
    size = Math.min(SERIES_PER_BATCH / 4, 2 * slice.length);
    if (entries !== undefined) yield entries;
  }
}

function isCorruption(error: unknown): error is OpError {
  return error instanceof OpError && error.code === "corruption";
}

function giveUp({ repair, index }: ScanSource, series: string, cause: OpError): void {
  if (repair?.onUnreadable !== undefined) return repair.onUnreadable(series, cause.message);
  const error =
    cause instanceof CorruptionError
      ? cause
      : new CorruptionError(cause.message, { file: index.name, offsetBytes: 0 });
  error.message += `, in series ${series}`;
  throw error;
}
