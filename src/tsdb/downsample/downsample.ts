import { ByteWriter } from "../../base/byte-writer.ts";
import { ChunkKernel, type Columns } from "../../kernel/host/chunk-kernel.ts";
import {
  CHUNK_ENCODING,
  type EncodedSeriesSet,
  isHistogramEncoding,
} from "../../storage/encoded-series.ts";
import { chunkBytes, opaqueEncoding } from "../../storage/opaque-chunks.ts";
import { ChunkList } from "../block/merge-chunks.ts";
import { dayOf } from "../block/pack-chunks.ts";
import type { SeriesSource } from "../block/series-source.ts";
import { type AggregateParts, readAggregates, writeAggregates } from "./aggregate-chunk.ts";
import { WindowSpans } from "./window-spans.ts";
import { WindowTable } from "./window-table.ts";

export interface DownsampleOptions {
  /** Resolution of the source; 0: samples as they were written. */
  readonly fromMs: number;
  /** Of the result: a multiple of `fromMs`. */
  readonly toMs: number;
  /** Of the source block. A chunk that only tells its first window must not begin earlier. */
  readonly minTimeMs?: number;
  /** Chunks end with each UTC day, so that the result does not depend on how many days were merged into the source. */
  readonly isByDay?: boolean;
  readonly keptSamples?: KeptSamples | undefined;
}

/** Returns the test for the chunks of a series whose samples are copied, or undefined if it has none. */
export type KeptSamples = (
  set: EncodedSeriesSet,
  series: number,
) => ((chunk: number) => boolean) | undefined;

/** As Prometheus and Thanos make theirs, about. */
const WINDOWS_PER_CHUNK = 120;
const SAMPLES_PER_CHUNK = 120;

/**
 * The same series with their samples summed up in windows of `toMs`, in chunks that Thanos reads: docs/internals/formats/downsampled-chunk.md. One series is
 * held at a time, and one batch. Series without samples lose all of their chunks. Batches reject with OpError "corruption" for chunks
 * that are malformed. Chunks that aggregates cannot represent (native histograms, NaN samples, unknown encodings) are copied.
 */
export function downsample(
  source: SeriesSource,
  options: DownsampleOptions,
  windowsPerChunk = WINDOWS_PER_CHUNK,
): SeriesSource {
  return {
    symbols: () => source.symbols(),
    async *batches() {
      const downsampler = new Downsampler(options, windowsPerChunk);
      for await (const set of source.batches()) yield downsampler.run(set);
    },
  };
}

class Downsampler {
  readonly #kernel = new ChunkKernel();
  readonly #fromMs: number;
  readonly #toMs: number;
  readonly #minTimeMs: number;
  readonly #isByDay: boolean;
  readonly #keptSamples: KeptSamples | undefined;
  readonly #windowsPerChunk: number;
  readonly #table: WindowTable;
  readonly #chunk = new ByteWriter();
  readonly #times: Float64Array;
  readonly #values: Float64Array;
  #spans: WindowSpans;
  /** The end of the last copied chunk, which the next chunk must not overlap. */
  #copiedUntilMs = -Infinity;

  constructor(
    { fromMs, toMs, minTimeMs = -Infinity, isByDay = false, keptSamples }: DownsampleOptions,
    windowsPerChunk: number,
  ) {
    this.#fromMs = fromMs;
    this.#toMs = toMs;
    this.#minTimeMs = minTimeMs;
    this.#isByDay = isByDay;
    this.#keptSamples = keptSamples;
    this.#spans = new WindowSpans(toMs);
    this.#windowsPerChunk = windowsPerChunk;
    this.#table = new WindowTable(toMs);
    // A counter has two points more than windows.
    this.#times = new Float64Array(windowsPerChunk + 2);
    this.#values = new Float64Array(windowsPerChunk + 2);
  }

  run(set: EncodedSeriesSet): EncodedSeriesSet {
    const output = new ChunkList();
    const chunkOffsets = new Uint32Array(set.seriesCount + 1);
    for (let series = 0; series < set.seriesCount; series++) {
      const end = set.chunkOffsets[series + 1] as number;
      const isKept = this.#keptSamples?.(set, series);
      for (let chunk = set.chunkOffsets[series] as number; chunk < end; chunk++) {
        this.#read(set, chunk, output, isKept?.(chunk) === true);
        if (chunk + 1 < end && !(this.#isByDay && endsDay(set, chunk))) continue;
        this.#flush(output);
        this.#copiedUntilMs = -Infinity;
      }
      chunkOffsets[series + 1] = output.count;
    }
    return { ...set, chunkOffsets, ...output.columns() };
  }

  #flush(output: ChunkList): void {
    for (let row = 0; row < this.#table.count; row += this.#windowsPerChunk) {
      this.#write(output, row, Math.min(this.#table.count, row + this.#windowsPerChunk));
    }
    this.#table.clear();
    this.#spans = new WindowSpans(this.#toMs);
  }

  #read(set: EncodedSeriesSet, chunk: number, output: ChunkList, isKept: boolean): void {
    const encoding = set.chunkEncodings[chunk] as number;
    const offset = set.chunkByteOffsets[chunk] as number;
    const length = set.chunkByteLengths[chunk] as number;
    const minTimeMs = set.chunkMinTimesMs[chunk] as number;
    const maxTimeMs = set.chunkMaxTimesMs[chunk] as number;
    if (isHistogramEncoding(encoding) || opaqueEncoding(set, chunk) !== undefined) {
      this.#flush(output);
      output.add(minTimeMs, maxTimeMs, encoding, chunkBytes(set, chunk));
      this.#copiedUntilMs = maxTimeMs;
    } else if (encoding === CHUNK_ENCODING.aggregates) {
      const parts = readAggregates(chunkBytes(set, chunk));
      this.#readPoints(parts, minTimeMs);
      this.#spans.addChunk(parts);
    } else {
      const encoded = { encoding, data: set.data, offset, length, minTimeMs, maxTimeMs };
      const samples = this.#kernel.decode([encoded]);
      if (isKept) this.#copySamples(samples, output);
      else if (encoding === CHUNK_ENCODING.packed) this.#readDay(samples, output);
      else this.#readSamples(samples, output);
    }
  }

  /** A NaN must not get a whole day copied, so such a day is read in pieces as long as raw chunks. */
  #readDay(day: Columns, output: ChunkList): void {
    if (!day.values.includes(Number.NaN)) {
      this.#readSamples(day, output);
      return;
    }
    // Flushing overwrites the kernel's columns.
    const [times, values] = [day.times.slice(), day.values.slice()];
    for (let from = 0; from < times.length; from += SAMPLES_PER_CHUNK) {
      const to = from + SAMPLES_PER_CHUNK;
      this.#readSamples(
        { times: times.subarray(from, to), values: values.subarray(from, to) },
        output,
      );
    }
  }

  #readSamples(samples: Columns, output: ChunkList): void {
    // Copied samples have no span to end them, so the marker that follows them is kept.
    const followsCopy = this.#table.count === 0 && this.#copiedUntilMs > -Infinity;
    const numbers =
      followsCopy && Number.isNaN(samples.values[0]) ? undefined : withoutMarkers(samples);
    if (numbers !== undefined) {
      this.#table.addSamples(numbers);
      this.#spans.addSamples(numbers);
    } else this.#copySamples(samples, output);
  }

  #copySamples(samples: Columns, output: ChunkList): void {
    // Flushing overwrites the kernel's columns.
    const copy = { times: samples.times.slice(), values: samples.values.slice() };
    this.#flush(output);
    for (const { minTimeMs, maxTimeMs, bytes } of this.#kernel.encodeSamples(copy)) {
      output.add(minTimeMs, maxTimeMs, CHUNK_ENCODING.xor, bytes);
      this.#copiedUntilMs = maxTimeMs;
    }
  }

  #readPoints({ count, sum, min, max, counter }: AggregateParts, minTimeMs: number): void {
    if (count === undefined || sum === undefined) return;
    const { times, values: counts } = this.#points(count);
    const [beginMs] = times;
    if (beginMs === undefined) return;
    const points = {
      times,
      counts,
      sums: this.#points(sum).values,
      minima: min === undefined ? counts.map(() => Number.NaN) : this.#points(min).values,
      maxima: max === undefined ? counts.map(() => Number.NaN) : this.#points(max).values,
      counter: counter === undefined ? NO_POINTS : this.#points(counter),
    };
    // Thanos gives the time of the first point where we give that of the first sample.
    const isKnown = minTimeMs < beginMs;
    const windowMs = Math.floor(beginMs / this.#fromMs) * this.#fromMs;
    this.#table.addPoints(points, isKnown ? minTimeMs : windowMs, this.#fromMs);
  }

  #points(part: Uint8Array): Columns {
    const { times, values } = this.#kernel.decodePoints(part);
    return { times: times.slice(), values: values.slice() };
  }

  /** Windows [from, to) as one chunk. */
  #write(output: ChunkList, from: number, to: number): void {
    const table = this.#table;
    const times = this.#times;
    const count = to - from;
    times.set(table.column("endMs").subarray(from, to));
    // The last one ends with its samples, as the next chunk may begin in the same window.
    const lastMs = Math.min(times[count - 1] as number, table.column("lastMs")[to - 1] as number);
    times[count - 1] = lastMs;
    const encode = (name: "count" | "sum" | "min" | "max"): Uint8Array => {
      const values = table.column(name).subarray(from, to);
      return this.#encode({ times: times.subarray(0, count), values });
    };
    const parts: AggregateParts = {
      count: encode("count"),
      sum: encode("sum"),
      min: encode("min"),
      max: encode("max"),
      ...this.#spans.take(lastMs),
    };
    if (this.#setCounter(from, to, lastMs)) {
      parts.counter = this.#encode({ times, values: this.#values }, count + 2);
    }
    this.#chunk.length = 0;
    writeAggregates(this.#chunk, parts);
    const beginMs = Math.max(
      table.column("beginMs")[from] as number,
      this.#copiedUntilMs + 1,
      this.#minTimeMs,
    );
    output.add(beginMs, lastMs, CHUNK_ENCODING.aggregates, this.#chunk.written);
  }

  /** The first sample, the counter at the end of each window, and once more the last time, with the last sample. */
  #setCounter(from: number, to: number, lastMs: number): boolean {
    const table = this.#table;
    const firstMs = table.column("firstMs");
    const topValue = table.column("topValue");
    const topLift = table.column("topLift");
    const lift = table.column("firstLift")[from] as number;
    this.#times[0] = firstMs[from] as number;
    this.#values[0] = table.column("firstValue")[from] as number;
    for (let row = from; row < to; row++) {
      if (Number.isNaN(firstMs[row])) return false;
      const at = row - from + 1;
      this.#times[at] = table.column("endMs")[row] as number;
      const value = (topValue[row] as number) + ((topLift[row] as number) - lift);
      // Readers would take a drop by rounding for a reset.
      this.#values[at] = Math.max(value, this.#values[at - 1] as number);
    }
    const last = to - from;
    this.#times[last] = lastMs;
    this.#times[last + 1] = lastMs;
    this.#values[last + 1] = table.column("lastValue")[to - 1] as number;
    return true;
  }

  #encode({ times, values }: Columns, count = times.length): Uint8Array {
    const columns = { times: times.subarray(0, count), values: values.subarray(0, count) };
    const [chunk] = this.#kernel.encodeSamples(columns, count);
    // The kernel's memory is written to by the next one.
    return (chunk?.bytes ?? new Uint8Array(0)).slice();
  }
}

/** The next chunk begins on a later day. */
function endsDay(set: EncodedSeriesSet, chunk: number): boolean {
  return (
    dayOf(set.chunkMinTimesMs[chunk + 1] as number) > dayOf(set.chunkMaxTimesMs[chunk] as number)
  );
}

const STALE_BITS = 0x7ff0000000000002n;

/** Undefined if some sample is a NaN other than a staleness marker. */
function withoutMarkers(samples: Columns): Columns | undefined {
  const { times, values } = samples;
  if (!values.includes(Number.NaN)) return samples;
  const bits = new BigUint64Array(values.buffer, values.byteOffset, values.length);
  const isSample = (_: number, i: number): boolean => bits[i] !== STALE_BITS;
  const kept = { times: times.filter(isSample), values: values.filter(isSample) };
  return kept.values.includes(Number.NaN) ? undefined : kept;
}

const NO_POINTS: Columns = { times: new Float64Array(0), values: new Float64Array(0) };
