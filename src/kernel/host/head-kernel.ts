import * as Report from "../layout/head-report.ts";
import { type AcceptedTimes, acceptedTimes } from "./accepted-times.ts";
import { type CutSeries, copyCutSeries } from "./cut-columns.ts";
import type { HeadExports, HeadKernelOptions, WalIds } from "./head-exports.ts";
import { type FailoverOptions, setFailover } from "./head-failover.ts";
import {
  type AreaExports,
  asBytes,
  HeadMemory,
  INT64_MAX,
  INT64_MIN,
  KEEP_BYTES,
  offsetsAscend,
  toInt64,
  toUint32,
} from "./head-memory.ts";
import { HeadReader } from "./head-reader.ts";
import type { ReaderExports } from "./head-reader-exports.ts";
import { HeadInstance } from "./module.ts";
import { listedRefusals } from "./refusal-list.ts";
import { type UncheckedSample, uncheckedSamples } from "./unchecked-samples.ts";

/** The shape of rpc/ingester.ts' SeriesBatch. */
export interface HeadBatch {
  readonly seriesCount: number;
  readonly ids: Uint8Array;
  readonly sampleOffsets: Uint32Array;
  readonly timestampsMs: BigInt64Array;
  readonly values: Float64Array;
  readonly startAgesMs?: Uint32Array | undefined;
  readonly histograms?: { readonly bytes: Uint8Array; readonly offsets: Uint32Array } | undefined;
  readonly labels?: { readonly bytes: Uint8Array; readonly offsets: Uint32Array } | undefined;
}

/** Where the next head-chunk frame will lie. */
export interface FramePlace {
  readonly frameFile: number;
  readonly frameOffsetBytes: number;
}

export interface AppendOptions extends FramePlace, FailoverOptions {
  /** 0 = unlimited. New revisions and starts may exceed it, but not `fittingMax`. */
  readonly seriesMax: number;
  readonly fittingMax?: number;
  /** Series of one metric name, and the names that this does not apply to. Absent: unlimited. */
  readonly perMetric?:
    | { readonly seriesMax: number; readonly exempt: readonly string[] }
    | undefined;
  /** 0 = late samples are refused. */
  readonly outOfOrderWindowMs: number;
  /** Accepted samples before this are told apart as `old`. Absent: none are. */
  readonly oldBeforeMs?: number;
  /** Accepted samples before this are reported as `late`. */
  readonly lateBeforeMs?: number;
  /** Start timestamps before this get no zero. */
  readonly zerosFromMs?: number;
}

/** Series [fromRef, toRef). */
export interface RefSlice {
  readonly fromRef: number;
  readonly toRef: number;
}

interface CutSlice {
  readonly chunkCount: number;
  readonly entries: Uint8Array;
  readonly frames: Uint8Array;
}

const REASONS = {
  [Report.REASON_OUT_OF_ORDER]: "sample-out-of-order",
  [Report.REASON_TOO_OLD]: "sample-timestamp-too-old",
  [Report.REASON_DUPLICATE]: "sample-duplicate-timestamp",
  [Report.REASON_SERIES_LIMIT]: "max-series-per-user",
  [Report.REASON_METRIC_LIMIT]: "max-series-per-metric",
} as const;

/** Indexed by the kernel's reason number. */
export const REFUSALS = Object.values(REASONS);

export interface AppendReport extends AcceptedTimes {
  readonly acceptedSamples: number;
  readonly duplicateSamples: number;
  readonly outOfOrderSamples: number;
  readonly createdSeries: number;
  /** Memory ran short and part of the batch was left out: log the rest, then fail the push. */
  readonly isFull: boolean;
  readonly refused: readonly Refusal[];
  /** Counted neither as duplicates nor as refused. */
  readonly unchecked: readonly UncheckedSample[] | undefined;
  readonly unknownSeries: Uint32Array;
  /** WAL payloads; empty if there is nothing to log. Entries go to the log before rows. */
  readonly entries: Uint8Array;
  readonly rows: Uint8Array;
  /** Frames for the head-chunk files. */
  readonly frames: Uint8Array;
}

export interface Refusal {
  readonly reason: (typeof REFUSALS)[number];
  readonly count: number;
  /** How many of them are histograms; absent: none. */
  readonly histograms?: number;
  readonly seriesIndex: number;
  readonly timestampMs: number;
}

const IDS_AT_ONCE = 4096;
const EMPTY = new Uint32Array(0);

/**
 * One tenant's head in a kernel memory of its own (src/kernel/assembly/head/head.ts). What
 * queries ask is for `reader`. Views that a method returns are good until the next call of any method of the same instance.
 */
export class HeadKernel {
  readonly reader: HeadReader;
  /** Floors count from this time if it is before the newest sample. */
  senderTimeMs = Infinity;
  readonly #kernel = HeadInstance.create<HeadExports & ReaderExports & AreaExports>();
  readonly #memory = new HeadMemory(this.#kernel);
  readonly #log: number;

  constructor(options: HeadKernelOptions) {
    this.#kernel.setSoftLimit(toUint32(options.memoryBytesMax ?? Infinity));
    this.#kernel.initHead(BigInt(options.chunkRangeMs));
    this.#kernel.setIndexSeed(options.seed);
    if (options.walIds) this.continueWalIds(options.walIds);
    this.#log = this.#kernel.newBuffer();
    this.reader = new HeadReader(this.#kernel, this.#memory);
  }

  get memoryBytes(): number {
    return this.#kernel.memory.buffer.byteLength;
  }

  /** Allocated so far; `memoryBytes` grows ahead of it. */
  get usedBytes(): number {
    return this.#kernel.memoryUsed();
  }

  /** Takes over the times of the head that this one replaces: they decide which samples are late. */
  inheritMaxTime(source: HeadKernel): void {
    this.#kernel.noteTimes(source.#kernel.maxTime(), INT64_MAX);
    this.senderTimeMs = source.senderTimeMs;
  }

  continueWalIds({ series, pairs }: WalIds): void {
    this.#kernel.skipSeriesWalIds(series);
    this.#kernel.skipPairWalIds(pairs);
  }

  /** False after a write outside of a buffer: a bug. For the fuzzer. */
  get guardsIntact(): boolean {
    return this.#kernel.appendFrameGuardsIntact() === 1;
  }

  get seriesCount(): number {
    return this.#kernel.seriesLive();
  }

  /** One more than the greatest ref there ever was. */
  get refEnd(): number {
    return this.#kernel.seriesEnd();
  }

  /** As `refEnd`, for pair ids. */
  get pairEnd(): number {
    return this.#kernel.pairEnd();
  }

  get labelPairCount(): number {
    return this.#kernel.pairLive();
  }

  get symbolTableBytes(): number {
    return this.#kernel.symbolTableBytes();
  }

  /** Newest sample time, undefined while nothing was stored. */
  get maxTimeMs(): number | undefined {
    const time = this.#kernel.maxTime();
    return time === INT64_MIN ? undefined : Number(time);
  }

  /** A lower bound of the sample times stored. */
  get minTimeMs(): number | undefined {
    const time = this.#kernel.minTime();
    return time === INT64_MAX ? undefined : Number(time);
  }

  /** What follows the reader's `lastSamples` in an answer, as a view: see src/rpc/last-samples.ts. */
  lastHistograms(ids: Uint8Array): Uint8Array {
    this.#kernel.resetBuffer(this.#log, KEEP_BYTES);
    for (let from = 0; 16 * from < ids.length; from += IDS_AT_ONCE) {
      const slice = ids.subarray(16 * from, 16 * (from + IDS_AT_ONCE));
      this.#kernel.putLastHistograms(this.#memory.put(slice), slice.length / 16, from, this.#log);
    }
    return this.#exported(undefined).entries;
  }

  /** undefined: the batch's label bytes, histograms or offsets are malformed and nothing was appended. */
  append(batch: HeadBatch, options: AppendOptions): AppendReport | undefined {
    const kernel = this.#kernel;
    const count = batch.seriesCount;
    const samples = batch.sampleOffsets[count] ?? 0;
    if (batch.ids.length < count * 16 || batch.values.length < samples) return undefined;
    if (!offsetsAscend(batch.sampleOffsets, count, batch.timestampsMs.length)) return undefined;
    const labels = batch.labels;
    if (labels && !offsetsAscend(labels.offsets, count, labels.bytes.length)) return undefined;
    const { histograms, startAgesMs } = batch;
    if (startAgesMs && startAgesMs.length < samples) return undefined;
    if (histograms && !offsetsAscend(histograms.offsets, samples, histograms.bytes.length))
      return undefined;
    const messages = histograms?.bytes.subarray(0, histograms.offsets[samples]);
    const histogramBytes = messages ? (samples + 1) * 4 + messages.length : 0;
    const idsAt = this.#memory.input(
      count * 16 +
        samples * (startAgesMs ? 20 : 16) +
        (count + 1) * 8 +
        histogramBytes +
        (labels?.bytes.length ?? 0),
    );
    const memory = this.#memory.bytes;
    const timesAt = idsAt + count * 16;
    const valuesAt = timesAt + samples * 8;
    const startAgesAt = valuesAt + samples * 8;
    const offsetsAt = startAgesAt + (startAgesMs ? samples * 4 : 0);
    const labelOffsetsAt = offsetsAt + (count + 1) * 4;
    const messageOffsetsAt = labelOffsetsAt + (count + 1) * 4;
    const messagesAt = messageOffsetsAt + (samples + 1) * 4;
    const labelsAt = messageOffsetsAt + histogramBytes;
    memory.set(batch.ids.subarray(0, count * 16), idsAt);
    memory.set(asBytes(batch.timestampsMs, samples * 8), timesAt);
    memory.set(asBytes(batch.values, samples * 8), valuesAt);
    memory.set(asBytes(batch.sampleOffsets, (count + 1) * 4), offsetsAt);
    if (startAgesMs) memory.set(asBytes(startAgesMs, samples * 4), startAgesAt);
    if (labels) {
      memory.set(asBytes(labels.offsets, (count + 1) * 4), labelOffsetsAt);
      memory.set(labels.bytes, labelsAt);
    }
    if (histograms && messages) {
      memory.set(asBytes(histograms.offsets, (samples + 1) * 4), messageOffsetsAt);
      memory.set(messages, messagesAt);
    }
    this.#beginAppend(options);
    const result = kernel.appendBatch(
      count,
      idsAt,
      offsetsAt,
      timesAt,
      valuesAt,
      startAgesMs ? startAgesAt : 0,
      labels ? labelsAt : 0,
      labels ? labelOffsetsAt : 0,
      messagesAt,
      histograms ? messageOffsetsAt : 0,
      toUint32(options.seriesMax),
      BigInt(options.outOfOrderWindowMs),
    );
    return result < 0 ? undefined : this.#report();
  }

  /**
   * As `append`, from a push frame (docs/internals/formats/push-frame.md), which may come from anybody.
   * undefined: it is malformed and nothing was appended.
   */
  appendFrame(frame: Uint8Array, options: AppendOptions): AppendReport | undefined {
    const at = this.#memory.put(frame);
    this.#beginAppend(options);
    const { seriesMax, outOfOrderWindowMs } = options;
    const lateWindowMs = BigInt(outOfOrderWindowMs);
    const result = this.#kernel.appendFrame(at, frame.length, toUint32(seriesMax), lateWindowMs);
    return result < 0 ? undefined : this.#report();
  }

  mayFrameGetZero(frame: Uint8Array): boolean {
    return this.#kernel.mayFrameGetZero(this.#memory.put(frame), frame.length) !== 0;
  }

  #beginAppend(options: AppendOptions): void {
    const {
      oldBeforeMs = -Infinity,
      lateBeforeMs = -Infinity,
      zerosFromMs = -Infinity,
      perMetric,
    } = options;
    setFailover(this.#kernel, this.#memory, options);
    const exempt = perMetric?.exempt.length ? Buffer.from(`${perMetric.exempt.join()},`) : EMPTY;
    const at = this.#kernel.limitSeriesPerMetric(
      toUint32(perMetric?.seriesMax ?? 0),
      exempt.length,
    );
    if (exempt.length > 0) this.#memory.bytes.set(exempt, at);
    this.#kernel.limitAllSeries(toUint32(options.fittingMax ?? 0));
    this.#kernel.resetOutput();
    this.#kernel.setSenderTime(toInt64(this.senderTimeMs));
    this.#kernel.tellBefore(toInt64(oldBeforeMs), toInt64(lateBeforeMs));
    this.#kernel.allowZerosFrom(zerosFromMs === -Infinity ? INT64_MIN : BigInt(zerosFromMs));
    this.#beginFrames(options);
  }

  #beginFrames({ frameFile, frameOffsetBytes }: FramePlace): void {
    this.#kernel.resetFrames();
    this.#kernel.setFramePosition(frameFile, frameOffsetBytes);
  }

  #report(): AppendReport {
    const kernel = this.#kernel;
    const view = this.#memory.view;
    const at = kernel.reportAddress();
    const unknown = kernel.unknownLength();
    return {
      acceptedSamples: view.getUint32(at + Report.ACCEPTED, true),
      duplicateSamples: view.getUint32(at + Report.DUPLICATES, true),
      outOfOrderSamples: view.getUint32(at + Report.OUT_OF_ORDER_STORED, true),
      createdSeries: view.getUint32(at + Report.CREATED_SERIES, true),
      isFull: view.getUint32(at + Report.IS_FULL, true) !== 0,
      ...acceptedTimes(view, at),
      refused: listedRefusals(kernel, view, REFUSALS) ?? this.#refusals(view, at),
      unchecked: uncheckedSamples(kernel, this.#memory),
      unknownSeries:
        unknown === 0 ? EMPTY : this.#memory.words(kernel.unknownAddress(), unknown / 4).slice(),
      entries: this.#entries(),
      rows: this.#memory.slice(kernel.rowsAddress(), kernel.rowsLength()),
      frames: this.#memory.slice(kernel.framesAddress(), kernel.framesLength()),
    };
  }

  #refusals(view: DataView, at: number): Refusal[] {
    const refusals: Refusal[] = [];
    for (const [index, reason] of REFUSALS.entries()) {
      const refusal = at + Report.REFUSALS + index * Report.REFUSAL_BYTES;
      const count = view.getUint32(refusal, true);
      if (count === 0) continue;
      const seriesIndex = view.getUint32(refusal + Report.REFUSAL_SERIES, true);
      const timestampMs = Number(view.getBigInt64(refusal + Report.REFUSAL_TIME, true));
      const histograms = view.getUint32(at + Report.REFUSED_HISTOGRAMS + index * 4, true);
      refusals.push({
        reason,
        count,
        seriesIndex,
        timestampMs,
        ...(histograms > 0 && { histograms }),
      });
    }
    return refusals;
  }

  /**
   * Appends the rows of a WAL record; undefined if it is malformed. Chunks that close are in `frames`.
   * @returns how many rows there were
   */
  replayRows(payload: Uint8Array, place: FramePlace): number | undefined {
    this.#beginFrames(place);
    const at = this.#memory.put(payload);
    this.#kernel.setSenderTime(toInt64(this.senderTimeMs));
    const rows = this.#kernel.replayRows(at, payload.length);
    return rows < 0 ? undefined : rows;
  }

  /** Applies the entries of a WAL record; undefined if they are malformed. Chunks that a cut closes are in `frames`. */
  replayEntries(payload: Uint8Array, place: FramePlace): number | undefined {
    this.#beginFrames(place);
    const entries = this.#kernel.replayEntries(this.#memory.put(payload), payload.length);
    return entries < 0 ? undefined : entries;
  }

  /** Frames that the last call made. */
  get frames(): Uint8Array {
    return this.#memory.slice(this.#kernel.framesAddress(), this.#kernel.framesLength());
  }

  /** Rows that replay could not place because no entry had named their series yet, since the last call. */
  takeSkippedRows(): number {
    return this.#kernel.takeSkippedRows();
  }

  // ------------------------------------------------------------------------------------------- cut

  /**
   * Closes and marks the chunks of series [fromRef, toRef) that end before the time, for a block that is to be written.
   * `entries` and `frames` are views: the first goes to the log, the second to the chunk files, in this tick.
   */
  cutSlice(beforeMs: number, slice: RefSlice, place: FramePlace): CutSlice {
    this.#kernel.resetOutput();
    this.#beginFrames(place);
    const { fromRef, toRef } = slice;
    const chunkCount = this.#kernel.cutSlice(toInt64(beforeMs), fromRef, toRef);
    return { chunkCount, entries: this.#entries(), frames: this.frames };
  }

  /** At most `seriesMax` series from `fromRef` on; fewer if closing their histogram chunks would take much memory. */
  closingSlice(fromRef: number, seriesMax: number): RefSlice {
    return { fromRef, toRef: this.#kernel.closingSliceEnd(fromRef, fromRef + seriesMax) };
  }

  /** The series of [fromRef, toRef) that have marked chunks, and where these lie. */
  collectCut({ fromRef, toRef }: RefSlice): CutSeries {
    const seriesCount = this.#kernel.collectCut(fromRef, toRef);
    const series = copyCutSeries(seriesCount, (index) => {
      const buffer = this.#kernel.cutColumn(index);
      return this.#memory.slice(
        this.#kernel.bufferAddress(buffer),
        this.#kernel.bufferLength(buffer),
      );
    });
    this.#kernel.endCut();
    return series;
  }

  /** Forgets the marked chunks of series [fromRef, toRef). The entries to log are a view. */
  trimSlice(
    { fromRef, toRef }: RefSlice,
    keepSinceMs = Infinity,
  ): { removedSeries: number; entries: Uint8Array } {
    this.#kernel.resetOutput();
    const removedSeries = this.#kernel.trimSlice(fromRef, toRef, toInt64(keepSinceMs));
    return { removedSeries, entries: this.#entries() };
  }

  #entries(): Uint8Array {
    return this.#memory.slice(this.#kernel.entriesAddress(), this.#kernel.entriesLength());
  }

  /** Takes removed series out of postings, so that `finishTruncate` need not. Returns the next pair, or 0 at the end. */
  purgeSlice(fromPair: number, refsMax: number): number {
    return this.#kernel.purgeSlice(fromPair, refsMax);
  }

  /** Cleans up after trimSlice. Says for each head-chunk file from `firstFile` on whether a series refers to it. */
  finishTruncate(removed: boolean, firstFile: number, files: number): Uint8Array {
    const used = this.#memory.input(files);
    this.#memory.bytes.fill(0, used, used + files);
    this.#kernel.finishTruncate(removed ? 1 : 0, used, firstFile, files);
    return this.#memory.bytes.slice(used, used + files);
  }

  /** Chunks that a checkpoint places in this file or a later one are missing. */
  setMissingFromFile(file: number): void {
    this.#kernel.setMissingFromFile(file);
  }

  /** Forgets the chunks that are not in the files from `firstFile` on, which have these sizes; how many. */
  dropMissingChunks(firstFile: number, sizes: Uint32Array): number {
    const at = this.#memory.put(new Uint8Array(sizes.buffer));
    return this.#kernel.dropMissingChunks(at, firstFile, sizes.length);
  }

  /** Closes open chunks of series [fromRef, toRef) without a sample since the time; how many. They are in `frames`. */
  closeIdleSlice(beforeMs: number, slice: RefSlice, place: FramePlace): number {
    this.#beginFrames(place);
    const before = BigInt(Math.trunc(beforeMs));
    return this.#kernel.closeIdleSlice(before, slice.fromRef, slice.toRef);
  }

  /**
   * State entries of label pairs from `from` on, about `bytesMax` of them; `next` is undefined at the end. "dense" ids are those
   * of `collectCut`.
   */
  exportPairs(
    from: number,
    bytesMax: number,
    ids: "wal" | "dense" = "wal",
  ): { entries: Uint8Array; next: number | undefined } {
    this.#kernel.resetBuffer(this.#log, KEEP_BYTES);
    const next = this.#kernel.exportPairs(this.#log, from, bytesMax, ids === "dense" ? 1 : 0);
    return this.#exported(next >= this.#kernel.pairEnd() ? undefined : next);
  }

  /** As exportPairs, for series. */
  exportSeries(from: number, bytesMax: number): { entries: Uint8Array; next: number | undefined } {
    this.#kernel.resetBuffer(this.#log, KEEP_BYTES);
    const next = this.#kernel.exportSeries(this.#log, from, bytesMax);
    return this.#exported(next >= this.refEnd ? undefined : next);
  }

  #exported(next: number | undefined): { entries: Uint8Array; next: number | undefined } {
    const log = this.#log;
    return {
      entries: this.#memory.slice(this.#kernel.bufferAddress(log), this.#kernel.bufferLength(log)),
      next,
    };
  }
}
