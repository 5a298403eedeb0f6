import type { QueryKernel, WindowRun, WindowView } from "../../kernel/host/query-kernel.ts";
import { METRIC_NAME } from "../../model/labels.ts";
import { CHUNK_ENCODING, type EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { refuseUnknownEncodings } from "../../storage/opaque-chunks.ts";
import { trimToLifetimes } from "../functions/spans/lifetimes.ts";
import { hasWindows, readSpans } from "../functions/spans/read-spans.ts";
import { labelOrder } from "./label-order.ts";
import { type LabelSet, LabelTable, METADATA_NAMES } from "./label-table.ts";
import { SetLabels } from "./set-labels.ts";

/** What of a series is loaded into the columns of the kernel. */
export interface LoadRange extends WindowView {
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  readonly keepStale: boolean;
  /** For functions of counters: only growth and resets matter, not the values themselves. */
  readonly isCounter?: boolean;
  /** Of an instant selector. */
  readonly lookbackMs?: number | undefined;
  /** The histogram records of the series loaded before stay valid. */
  readonly keepsRecords?: boolean;
  /** The series' downsampled chunks end by this time, and only what follows is loaded. */
  readonly rawAfterMs?: number;
  /** What will run over the series next, unless the reader has downsampled data. */
  readonly runs?: WindowRun | undefined;
}

/** The series that a selector has found. */
export interface SeriesReader {
  readonly set: EncodedSeriesSet;
  readonly seriesCount: number;
  /** Of the coarsest downsampled data; 0: there are raw samples only. */
  readonly resolutionMs: number;
  labels(series: number): LabelSet;
  /** As `dropMetadata` of `labels`, without interning the full set. */
  labelsWithoutMetadata(series: number): LabelSet;
  /** The series of the set that make up this one: its replicas, in order of preference. */
  members(series: number): readonly number[];
  /** Gives the number of samples. Some may lie outside of the range. */
  load(kernel: QueryKernel, series: number, range: LoadRange): number;
}

/** Reads the series of an EncodedSeriesSet; their labels go into `table`. */
export class SetReader implements SeriesReader {
  readonly set: EncodedSeriesSet;
  readonly resolutionMs: number;
  readonly table: LabelTable;
  readonly #labelsWanted: readonly string[] | undefined;
  #labels: SetLabels | undefined;
  #withoutMetadata: SetLabels | undefined;
  /** Annotations about histograms name the metric, so their series get it back where it was left out. */
  readonly #omittedName: string | undefined;

  /** With `labelsWanted`, other labels are left out even if the set has them. Only samples in `times` will be loaded. */
  constructor(
    set: EncodedSeriesSet,
    labelsWanted: readonly string[] | undefined,
    times: TimeBounds,
    metricName?: string,
    table = new LabelTable(),
  ) {
    refuseUnknownEncodings(set, times);
    this.set = set;
    this.resolutionMs = coarsestOf(set, times);
    this.table = table;
    this.#labelsWanted = labelsWanted;
    const { histogram, floatHistogram } = CHUNK_ENCODING;
    const isOmitted =
      labelsWanted?.includes(METRIC_NAME) === false &&
      (set.chunkEncodings.includes(histogram) || set.chunkEncodings.includes(floatHistogram));
    this.#omittedName = isOmitted ? metricName : undefined;
  }

  get seriesCount(): number {
    return this.set.seriesCount;
  }

  load(kernel: QueryKernel, series: number, range: LoadRange): number {
    const { lookbackMs } = range;
    if (lookbackMs === undefined || this.resolutionMs === 0 || !hasWindows(this.set, series)) {
      return this.#load(kernel, series, range);
    }
    const spans = readSpans(kernel, this.set, series, {
      ...range,
      needsGrowth: false,
      endOf: () => Infinity,
    });
    const count = this.#load(kernel, series, range);
    if (spans === undefined) return count;
    const { times, values } = trimToLifetimes(kernel.columns(), spans, lookbackMs);
    kernel.loadColumns(times, values, times.length);
    return times.length;
  }

  members(series: number): readonly number[] {
    return [series];
  }

  #load(kernel: QueryKernel, series: number, range: LoadRange): number {
    const { chunkOffsets } = this.set;
    const { minTimeMs, rawAfterMs } = range;
    const part =
      rawAfterMs === undefined
        ? range
        : { ...range, minTimeMs: Math.max(minTimeMs, rawAfterMs + 1) };
    return kernel.loadChunks(this.set, chunkOffsets[series]!, chunkOffsets[series + 1]!, part);
  }

  labels(series: number): LabelSet {
    this.#labels ??= new SetLabels(this.table, this.set, this.#labelsWanted);
    const labels = this.#labels.of(series);
    const name = this.#omittedName;
    return name === undefined ? labels : this.table.with(labels, METRIC_NAME, name);
  }

  labelsWithoutMetadata(series: number): LabelSet {
    this.#withoutMetadata ??= new SetLabels(
      this.table,
      this.set,
      this.#labelsWanted,
      METADATA_NAMES,
    );
    return this.#withoutMetadata.of(series);
  }

  /** Series indexes in the order of their labels, so that ties are broken the same way on every run. */
  sorted(): Int32Array {
    const all = Array.from({ length: this.set.seriesCount }, (_, series) => this.labels(series));
    return labelOrder(this.table, all);
  }
}

interface TimeBounds {
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
}

/** Chunks of windows begin with their resolution. */
function coarsestOf(set: EncodedSeriesSet, { minTimeMs, maxTimeMs }: TimeBounds): number {
  const { chunkEncodings, chunkByteOffsets, chunkMinTimesMs, chunkMaxTimesMs, data } = set;
  let coarsest = 0;
  let chunk = chunkEncodings.indexOf(CHUNK_ENCODING.windows);
  if (chunk < 0) return 0;
  const view = new DataView(data.buffer, data.byteOffset, data.length);
  for (; chunk < chunkEncodings.length; chunk++) {
    const at = chunkByteOffsets[chunk]!;
    if (chunkEncodings[chunk] !== CHUNK_ENCODING.windows || at + 4 > data.length) continue;
    if (chunkMinTimesMs[chunk]! > maxTimeMs || chunkMaxTimesMs[chunk]! < minTimeMs) continue;
    coarsest = Math.max(coarsest, view.getUint32(at, true));
  }
  return coarsest;
}
