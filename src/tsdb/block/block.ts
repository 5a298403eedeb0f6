import type { ByteSource } from "../../base/byte-source.ts";
import { STRING_BYTES } from "../../base/text-column.ts";
import type { TimeRange } from "../../base/time-range.ts";
import { finish, perform } from "../../base/work.ts";
import { compileSetsInSteps, type PatternCache } from "../../model/compiled-matcher.ts";
import { MatcherTests } from "../../model/matcher-tests.ts";
import type { Matcher } from "../../model/matchers.ts";
import { chunkBytesOf } from "../../storage/chunk-bytes.ts";
import {
  type EncodedSeriesSet,
  type SeriesLabels,
  sizeBytesOf,
  withoutChunks,
} from "../../storage/encoded-series.ts";
import type { LabelsRequest, SelectRequest, SeriesRequest } from "../../storage/queryable.ts";
import { checkSelectLimits } from "../../storage/select-limits.ts";
import { QUERY_SHARDS_MAX, shardOfSeries } from "../../storage/series-shard.ts";
import { queryWindows } from "../downsample/query-windows.ts";
import { overlap } from "../head/postings.ts";
import { RefSet } from "../head/ref-set.ts";
import { BlockHeader, type Texts } from "./block-header.ts";
import { type BlockMeta, isForeign } from "./block-meta.ts";
import { type Repair, type ScanBatch, SERIES_PER_BATCH, scanBlock } from "./block-scan.ts";
import { type HashedSeries, refsOfShard } from "./hashed-series.ts";
import { daysOfCopy, isLossless, windowMsOf } from "./lossless.ts";
import { ChunkMerger } from "./merge-chunks.ts";
import { readChunks } from "./read-chunks.ts";
import type { ReadContext } from "./read-ranges.ts";
import { repairChunks } from "./repair-chunks.ts";
import { inOrder } from "./repair-entries.ts";
import { PostingsRanges, readPostings, refEndOf, selectSeries } from "./select-series.ts";
import { copyOfSet, type Selection, type SelectionCache } from "./selection-cache.ts";
import { type EntryFilter, readSeriesEntries, type SeriesEntries } from "./series-entries.ts";
import type { SeriesSource } from "./series-source.ts";
import { nameSymbols, readLabelTexts, valueTexts } from "./series-texts.ts";
import { type ClippedSet, withoutTombstonedWindows } from "./tombstoned-windows.ts";
import { joinedRanges, type Tombstones } from "./tombstones.ts";

export interface BlockFiles {
  readonly meta: BlockMeta;
  readonly index: ByteSource;
  /** chunks/000001 and so on. */
  readonly segments: readonly ByteSource[];
  readonly tombstones?: Tombstones | undefined;
}

export interface BlockOptions {
  /** Opened before, on the index or on a copy of its parts; else `open` reads it from the index. */
  readonly header?: BlockHeader;
  readonly patterns?: PatternCache;
  /** The header must then be used with one set of tombstones only. */
  readonly selections?: SelectionCache;
  readonly signal?: AbortSignal;
  /** If its symbols take more, a scan leaves them on the disk, which costs a read for each. */
  readonly symbolBytesMax?: number | undefined;
  /** False: a flaw is corruption, as in a block that this program has just written. Absent: by who wrote it. */
  readonly repair?: Repair | false;
}

const ALL_TIME = { minTimeMs: Number.NEGATIVE_INFINITY, maxTimeMs: Number.POSITIVE_INFINITY };
/** Of downsampled data, for whoever does not say what is needed. */
const MEAN = ["count", "sum"] as const;
/** What an entry of a series takes in an index, about. */
const ENTRY_BYTES = 100;

/**
 * A block, wherever its files lie. Everything is read by ranges when it is asked for; in memory is the header alone. What was read is
 * checked: damage rejects with a CorruptionError that names file and place.
 */
export class Block implements SeriesSource {
  readonly meta: BlockMeta;
  readonly header: BlockHeader;
  readonly index: ByteSource;
  readonly segments: readonly ByteSource[];
  /** Undefined: flaws are not repaired. */
  readonly repair: Repair | undefined;
  readonly #tombstones: Tombstones | undefined;
  /** A scan has found nothing to repair, so the next ones need not look. */
  isFlawless = false;
  #without: readonly TimeRange[] | undefined;
  readonly #patterns: PatternCache | undefined;
  readonly #selections: SelectionCache | undefined;

  private constructor(
    files: BlockFiles,
    header: BlockHeader,
    { patterns, selections, repair = isForeign(files.meta) && {} }: BlockOptions,
  ) {
    this.repair = repair || undefined;
    this.meta = files.meta;
    this.index = files.index;
    this.header = header;
    this.segments = files.segments;
    this.#tombstones = files.tombstones;
    this.#patterns = patterns;
    this.#selections = selections;
  }

  static async open(files: BlockFiles, options: BlockOptions = {}): Promise<Block> {
    const header =
      options.header ??
      (await BlockHeader.open(files.index, options.signal, options.symbolBytesMax));
    return new Block(files, header, options);
  }

  /** The block as its index and meta.json describe it. */
  withoutTombstones(): Block {
    const { meta, index, segments } = this;
    return new Block({ meta, index, segments }, this.header, this.#viewOptions);
  }

  get #viewOptions(): BlockOptions {
    return { ...(this.#patterns && { patterns: this.#patterns }), repair: this.repair ?? false };
  }

  /** The block as if tombstones covered these times in every series. Chunks within them are not read. */
  without(ranges: readonly TimeRange[]): Block {
    if (ranges.length === 0) return this;
    const { meta, index, segments } = this;
    const files = { meta, index, segments, tombstones: this.#tombstones };
    const block = new Block(files, this.header, this.#viewOptions);
    block.#without = joinedRanges(ranges.concat(this.#without ?? []));
    return block;
  }

  /** Series that satisfy all matchers, by the refs under which tombstones name them. */
  async refs(matchers: readonly Matcher[], signal?: AbortSignal): Promise<Uint32Array> {
    return await this.#selectRefs([matchers], { signal });
  }

  /** Those of `refs`, which ascend, that have chunks in the range. */
  async labelsOfRefs(
    refs: Uint32Array,
    range: TimeRange,
  ): Promise<{ readonly refs: Uint32Array; readonly labels: SeriesLabels }> {
    const entries = await this.#entries(refs, range);
    return { refs: entries.refs, labels: await readLabelTexts(this.header, entries) };
  }

  /** The same with their chunks. */
  async selectRefs(
    refs: Uint32Array,
    range: TimeRange,
    wanted: "with-labels" | "without-labels" = "with-labels",
  ): Promise<{ readonly refs: Uint32Array; readonly set: EncodedSeriesSet }> {
    const entries = await this.#entries(refs, range);
    const labels =
      wanted === "with-labels"
        ? await readLabelTexts(this.header, entries)
        : noLabels(entries.refs.length);
    return { refs: entries.refs, set: (await this.#withChunks(entries, labels)).set };
  }

  /** As a head answers it: series in the order of their labels. */
  async select(request: SelectRequest): Promise<EncodedSeriesSet> {
    const { budget, hints } = request;
    const resolutionMs = windowMsOf(this.meta);
    const set = await this.#cachedSelection(request, withWholeWindows(request, resolutionMs));
    return resolutionMs === 0
      ? set
      : await perform(queryWindows(set, resolutionMs, hints?.aggregates ?? MEAN), budget);
  }

  async #cachedSelection(request: SelectRequest, range: TimeRange): Promise<EncodedSeriesSet> {
    const cache = this.#selections;
    if (cache === undefined) return (await this.#readSelection(request, range)).set;
    const { limits, budget } = request;
    const key = cache.keyOf(this.header, request);
    const known = cache.find(key, range);
    if (known === undefined) {
      const selection = await this.#readSelection(request, range);
      await perform(cache.offer(key, range, selection), budget);
      return selection.set;
    }
    const bytes = await perform(chunkBytesOf(known), budget);
    const chunks = known.chunkByteLengths.length;
    checkSelectLimits({ series: known.seriesCount, chunks, bytes }, limits);
    await budget?.reserve(sizeBytesOf(known));
    if (request.onLent === undefined) return await perform(copyOfSet(known), budget);
    request.onLent(known);
    return known;
  }

  async #readSelection(request: SelectRequest, range: TimeRange): Promise<Selection> {
    const { limits, signal, budget, labelsWanted } = request;
    const context = { signal, budget };
    const found = await this.#selectRefs([request.matchers], context);
    const { shard } = request;
    const refs =
      shard === undefined
        ? found
        : refsOfShard(await this.header.hashedSeries.of(found, () => this.#hashed(found)), shard);
    const entries = await this.#distinctEntries(
      refs,
      { ...range, labelsWanted },
      context,
      ({ series, chunks }) => {
        checkSelectLimits({ series, chunks }, limits);
        return true;
      },
    );
    const labels = await readLabelTexts(this.header, entries, labelsWanted, context);
    const { set } = await this.#withChunks(entries, labels, {
      ...context,
      onBytes: (bytes) => checkSelectLimits({ series: 0, bytes }, limits),
    });
    return { set, edges: entries.edges };
  }

  /** As in Prometheus, times play no part in names and values of labels. */
  async labelNames(request: LabelsRequest): Promise<string[]> {
    const { limit, signal, budget } = request;
    const context = { signal, budget };
    const names = this.header.postings.names();
    const refs = await this.#selectListed(request, context);
    if (refs === undefined) return cut(names, limit);
    const { labels } = await this.#entries(refs, ALL_TIME, context);
    const symbols = await perform(nameSymbols(labels), budget);
    const texts = await this.header.labelNames(symbols, context);
    const used = new Set([...symbols].map((symbol) => texts.get(symbol)));
    return cut(
      names.filter((name) => used.has(name)),
      limit,
    );
  }

  async labelValues(name: string, request: LabelsRequest): Promise<string[]> {
    const { limit, signal, budget } = request;
    const context = { signal, budget };
    const refs = await this.#selectListed(request, context);
    const { postings } = this.header;
    if (refs !== undefined && refs.length * ENTRY_BYTES < postings.sizeBytes(name)) {
      return cut(await this.#valuesOf(name, refs, context), limit);
    }
    const values: string[] = [];
    for await (const places of postings.values(name, context)) {
      const isUsed = new Uint8Array(places.length).fill(1);
      if (refs !== undefined) {
        const mark = (i: number, list: Uint32Array): void => {
          if (!overlap(list, refs)) isUsed[i] = 0;
        };
        await readPostings(this.index, new PostingsRanges(places), mark, context);
      }
      let sizeBytes = 0;
      places.forEach(({ value }, i) => {
        if (isUsed[i] === 0 || value === "") return;
        values.push(value);
        sizeBytes += STRING_BYTES + value.length;
      });
      if (limit > 0 && values.length >= limit) break;
      await budget?.reserve(sizeBytes);
    }
    return cut(values, limit);
  }

  async series(request: SeriesRequest): Promise<EncodedSeriesSet> {
    const { seriesMax, limit = 0, signal, budget } = request;
    const context = { signal, budget };
    const refs = await this.#selectRefs(request.matcherSets, context);
    // Entries are in the order of labels.
    const wanted = { minTimeMs: request.minTimeMs, maxTimeMs: request.maxTimeMs, limit };
    const entries = await this.#distinctEntries(refs, wanted, context, ({ series }) => {
      checkSelectLimits({ series }, { seriesMax, chunksMax: 0, chunkBytesMax: 0 });
      return true;
    });
    return withoutChunks(await readLabelTexts(this.header, entries, undefined, context));
  }

  symbols(): AsyncGenerator<Uint8Array[]> {
    return this.header.textBatches();
  }

  /** Deleted samples are not in them, and chunks of samples do not overlap. */
  async *batches(): AsyncGenerator<EncodedSeriesSet> {
    const mayOverlap = windowMsOf(this.meta) === 0 ? this.repair : undefined;
    const merger = (this.#tombstones ?? this.#without ?? mayOverlap) && new ChunkMerger();
    for await (const { set, clipped } of this.scan()) {
      yield merger?.merge(set, { clipped }) ?? set;
    }
  }

  /**
   * As `batches`, with chunks of samples as stored: a tombstone only narrows their time range. With "per-batch", the block's symbol
   * table is not loaded, and given texts stand in for it. `batchShare`, at most 1, scales the size of batches.
   */
  async *scan(
    symbols: "shared" | "per-batch" | Texts = "shared",
    only?: { readonly refs: Uint32Array; readonly range: TimeRange },
    batchShare = 1,
  ): AsyncGenerator<ScanBatch> {
    const { meta, index, header } = this;
    const repair = this.isFlawless ? undefined : this.repair;
    let texts = typeof symbols === "string" ? undefined : symbols;
    if (symbols === "shared" && !header.hasExactPlaces) texts = await header.allTexts();
    const refs = only?.refs ?? (await selectSeries(this, []));
    const decodes = repair !== undefined && !repair.skipsChunks && windowMsOf(meta) === 0;
    // Tombstones have been applied by the times in the index.
    const mayWiden = !repair?.keepsChunkTimes && !this.#tombstones && !this.#without;
    const seen = { isIntact: true };
    const isWhole = yield* scanBlock(
      {
        ...{ meta, index, header, repair },
        entries: (some, { minTimeMs, maxTimeMs }) => this.#entries(some, { minTimeMs, maxTimeMs }),
        withChunks: async (entries, labels) => {
          const batch = await this.#withChunks(entries, labels);
          const repaired = decodes ? finish(repairChunks(batch, mayWiden)) : batch;
          seen.isIntact &&= repaired === batch;
          return repaired;
        },
      },
      { refs, range: only?.range ?? ALL_TIME, texts, batchShare },
    );
    if (only === undefined) this.isFlawless = isWhole && seen.isIntact;
  }

  async #withChunks(
    entries: SeriesEntries,
    labels: Pick<EncodedSeriesSet, "symbolBytes" | "symbolOffsets" | "labels" | "labelOffsets">,
    options: ReadContext & { onBytes?: (bytes: number) => void } = {},
  ): Promise<ClippedSet> {
    const chunkBytesMax = this.meta.thanos?.indexStats?.chunkMaxBytes;
    const chunks = await readChunks(this.segments, entries.chunkRefs, {
      ...options,
      ...(chunkBytesMax && { chunkBytesMax }),
      hasDayChunks: isLossless(this.meta),
    });
    const { chunkOffsets, chunkMinTimesMs, chunkMaxTimesMs } = entries;
    const set = {
      seriesCount: entries.refs.length,
      ...labels,
      chunkOffsets,
      chunkMinTimesMs,
      chunkMaxTimesMs,
      ...chunks,
    };
    const resolutionMs = windowMsOf(this.meta);
    return withoutTombstonedWindows({ set, clipped: entries.clipped }, resolutionMs);
  }

  async #entries(
    refs: Uint32Array,
    { minTimeMs, maxTimeMs, limit, labelsWanted }: Omit<EntryFilter, "tombstones" | "goOn">,
    context?: ReadContext,
    goOn?: EntryFilter["goOn"],
  ): Promise<SeriesEntries> {
    const filter = {
      minTimeMs,
      maxTimeMs,
      limit,
      labelsWanted,
      repair: this.repair && { openEndMs: this.meta.maxTimeMs },
      tombstones: this.#tombstones,
      without: this.#without,
      resolutionMs: windowMsOf(this.meta),
      ...(goOn && { goOn }),
    };
    return await readSeriesEntries(this, refs, filter, context);
  }

  /** As `#entries`, but series whose repaired labels are equal become one. */
  async #distinctEntries(
    refs: Uint32Array,
    filter: Omit<EntryFilter, "tombstones" | "goOn">,
    context: ReadContext,
    goOn: EntryFilter["goOn"],
  ): Promise<SeriesEntries> {
    const entries = await this.#entries(refs, filter, context, goOn);
    if (!entries.hasRepairedLabels) return entries;
    if (filter.labelsWanted === undefined) return inOrder(entries);
    const whole = await this.#entries(refs, { ...filter, labelsWanted: undefined }, context, goOn);
    return { ...inOrder(whole), hasUnknownNames: true };
  }

  /** Values that the series have, found in the series themselves. */
  async #valuesOf(name: string, refs: Uint32Array, context: ReadContext): Promise<string[]> {
    const entries = await this.#entries(refs, { ...ALL_TIME, labelsWanted: [name] }, context);
    const found = await readLabelTexts(this.header, entries, [name], context);
    return await perform(valueTexts(found), context.budget);
  }

  /** Series that satisfy one of the sets; all for none. */
  async #selectRefs(
    sets: readonly (readonly Matcher[])[],
    context: ReadContext,
  ): Promise<Uint32Array> {
    return (await this.#selectSome(sets, context)) ?? (await selectSeries(this, [], context));
  }

  /** The series whose labels are listed. Those of a merged copy's other days are not, as if each day were still a block. */
  async #selectListed(
    request: LabelsRequest,
    context: ReadContext,
  ): Promise<Uint32Array | undefined> {
    const some = await this.#selectSurviving(request.matcherSets, context);
    const days = daysOfCopy(this.meta, request);
    if (days === undefined) return some;
    const refs = some ?? (await selectSeries(this, [], context));
    const kept = new Uint32Array(refs.length);
    let count = 0;
    for (let from = 0; from < refs.length; from += SERIES_PER_BATCH) {
      const batch = refs.subarray(from, from + SERIES_PER_BATCH);
      // Without the share, which would count every batch until the request ends.
      const found = await this.#entries(
        batch,
        { ...days, labelsWanted: [] },
        { signal: context.signal },
      );
      kept.set(found.refs, count);
      count += found.refs.length;
    }
    return kept.subarray(0, count);
  }

  /** As `#selectSome`, without the series that tombstones leave no sample. */
  async #selectSurviving(
    sets: readonly (readonly Matcher[])[],
    context: ReadContext,
  ): Promise<Uint32Array | undefined> {
    const tombstones = this.#tombstones;
    const some = await this.#selectSome(sets, context);
    if (tombstones === undefined || tombstones.size === 0) return some;
    const refs = some ?? (await selectSeries(this, [], context));
    const cutRefs = refs.filter((ref) => tombstones.has(ref));
    const left = (await this.#entries(cutRefs, { ...ALL_TIME, labelsWanted: [] }, context)).refs;
    if (left.length === cutRefs.length) return some;
    const surviving = await perform(RefSet.of(left), context.budget);
    return refs.filter((ref) => !tombstones.has(ref) || surviving.has(ref));
  }

  /** Undefined: the sets exclude nothing. */
  async #selectSome(
    sets: readonly (readonly Matcher[])[],
    context: ReadContext,
  ): Promise<Uint32Array | undefined> {
    const compiled = await perform(compileSetsInSteps(sets, this.#patterns), context.budget);
    const selectsAll = compiled.some((matchers) => matchers.every(({ matchesAll }) => matchesAll));
    if (selectsAll || sets.length === 0) return undefined;
    if (compiled.length === 1) return await selectSeries(this, compiled.flat(), context);
    const all = new RefSet(refEndOf(this.header));
    const tests = new MatcherTests();
    for (const matchers of compiled) all.add(await selectSeries(this, matchers, context, tests));
    return await perform(all.toRefs(), context.budget);
  }

  /** With the hash that says which shard they are in. */
  async #hashed(refs: Uint32Array): Promise<HashedSeries> {
    const hashed = new Uint8Array(refs.length);
    const kept = new Uint32Array(refs.length);
    let count = 0;
    for (let from = 0; from < refs.length; from += SERIES_PER_BATCH) {
      const entries = await this.#entries(refs.subarray(from, from + SERIES_PER_BATCH), ALL_TIME);
      const labels = await readLabelTexts(this.header, entries);
      kept.set(entries.refs, count);
      for (let i = 0; i < entries.refs.length; i++) {
        hashed[count++] = shardOfSeries(labels, i, QUERY_SHARDS_MAX);
      }
    }
    return { refs: kept.slice(0, count), hashes: hashed.slice(0, count) };
  }
}

/** A window stands in the index with its end. */
function withWholeWindows(
  { minTimeMs, maxTimeMs }: { readonly minTimeMs: number; readonly maxTimeMs: number },
  resolutionMs: number,
): { readonly minTimeMs: number; readonly maxTimeMs: number } {
  if (resolutionMs === 0) return { minTimeMs, maxTimeMs };
  const windowMs = Math.floor(maxTimeMs / resolutionMs) * resolutionMs;
  return { minTimeMs, maxTimeMs: windowMs + resolutionMs - 1 };
}

function cut<Item>(items: Item[], limit: number): Item[] {
  return limit > 0 && items.length > limit ? items.slice(0, limit) : items;
}

function noLabels(seriesCount: number): SeriesLabels {
  return {
    symbolBytes: new Uint8Array(0),
    symbolOffsets: new Uint32Array(1),
    labelOffsets: new Uint32Array(seriesCount + 1),
    labels: new Uint32Array(0),
  };
}
