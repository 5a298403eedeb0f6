/** Holds differences until they are written as a block. */

import { ByteWriter } from "../../base/byte-writer.ts";
import { compareText } from "../../base/text-order.ts";
import { compareLabels, type Labels } from "../../model/labels.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { SampleCodec, type Samples, type TypedChunk } from "../../tsdb/block/sample-codec.ts";
import type { SeriesSource } from "../../tsdb/block/series-source.ts";
import { encodeHistogram, STALE_BITS } from "../../wire/histogram.ts";
import { offsetsOf } from "../../write/series.ts";
import { labelsKey } from "../eval/label-sets.ts";
import { ITEMS_PER_STEP, type Pace } from "../eval/pace.ts";
import type { Point } from "../eval/rule-io.ts";
import { type Difference, withRevision } from "./compare.ts";

export interface BufferedSeries {
  readonly labels: Labels;
  readonly timesMs: number[];
  readonly values: number[];
  /** By index: what is not a float. A histogram is its message. */
  others?: Map<number, Uint8Array | "stale">;
}

/** Estimates of heap use, with the slack of growing arrays. */
const SERIES_BYTES = 500;
const SAMPLE_BYTES = 24;
const HISTOGRAM_BYTES = 150;
/** Encoded without giving up the thread. */
const BATCH_SAMPLES_MAX = 20_000;
const BATCH_SERIES_MAX = 500;

const UTF8 = new TextEncoder();

export class SampleBuffer implements SeriesSource {
  readonly #series = new Map<string, BufferedSeries>();
  readonly #texts = new Set<string>();
  sizeBytes = 0;
  /** Without stale markers. */
  sampleCount = 0;
  minTimeMs = Infinity;
  maxTimeMs = -Infinity;

  get isEmpty(): boolean {
    return this.#series.size === 0;
  }

  get labelSets(): Iterable<Labels> {
    return this.#series.values().map(({ labels }) => labels);
  }

  /** The differences must be later than those added before. `revisionOf` gives the number under which each is stored. */
  async addAll(
    differences: readonly Difference[],
    revisionOf: (revision: number) => number,
    pace: Pace,
  ): Promise<void> {
    // Several rules may have differences of one series, so they go in time by time.
    const byTime = [...Map.groupBy(differences, ({ timeMs }) => timeMs)];
    let count = 0;
    for (const [timeMs, some] of byTime.sort(([left], [right]) => left - right)) {
      for (const { labels, value, revision } of some) {
        this.#add({ labels: withRevision(labels, revisionOf(revision)), value }, timeMs);
        if (++count % ITEMS_PER_STEP === 0) await pace();
      }
    }
  }

  #add({ labels, value }: Point, timeMs: number): void {
    const key = labelsKey(labels);
    let series = this.#series.get(key);
    if (series === undefined) {
      series = { labels, timesMs: [], values: [] };
      this.#series.set(key, series);
      for (const label of labels) this.#texts.add(label.name).add(label.value);
      this.sizeBytes += SERIES_BYTES + 3 * key.length;
    }
    // Rules that record the same series agree on its value.
    if (series.timesMs.at(-1) === timeMs) return;
    if (typeof value !== "number") {
      const other = value === "stale" ? value : Uint8Array.from(encodeHistogram(value));
      (series.others ??= new Map()).set(series.timesMs.length, other);
      this.sizeBytes += HISTOGRAM_BYTES + other.length;
    }
    series.timesMs.push(timeMs);
    series.values.push(typeof value === "number" ? value : 0);
    this.sizeBytes += SAMPLE_BYTES;
    if (value !== "stale") this.sampleCount++;
    this.minTimeMs = Math.min(this.minTimeMs, timeMs);
    this.maxTimeMs = timeMs;
  }

  async *symbols(): AsyncGenerator<readonly Uint8Array[]> {
    yield [...this.#texts].sort(compareText).map((text) => UTF8.encode(text));
  }

  async *batches(): AsyncGenerator<EncodedSeriesSet> {
    const codec = new SampleCodec();
    const all = [...this.#series.values()].sort((a, b) => compareLabels(a.labels, b.labels));
    let batch: BufferedSeries[] = [];
    let samples = 0;
    for (const series of all) {
      batch.push(series);
      samples += series.timesMs.length;
      if (samples < BATCH_SAMPLES_MAX && batch.length < BATCH_SERIES_MAX) continue;
      yield encodeSeries(batch, codec);
      batch = [];
      samples = 0;
    }
    if (batch.length > 0) yield encodeSeries(batch, codec);
  }
}

export function encodeSeries(
  batch: readonly BufferedSeries[],
  codec: SampleCodec,
): EncodedSeriesSet {
  const texts = batch.flatMap(({ labels }) => labels.flatMap(({ name, value }) => [name, value]));
  const symbols = new Map([...new Set(texts)].map((text, at) => [text, at]));
  const symbolBytes = Array.from(symbols.keys(), (text) => UTF8.encode(text));
  const bySeries = batch.map((series) => codec.encode(columnsOf(series)).map(copied));
  const chunks = bySeries.flat();
  const chunkBytes = chunks.map(({ bytes }) => bytes);
  return {
    seriesCount: batch.length,
    symbolBytes: Buffer.concat(symbolBytes),
    symbolOffsets: offsetsOf(symbolBytes),
    labelOffsets: offsetsOf(batch.map(({ labels }) => labels)),
    labels: Uint32Array.from(texts, (text) => symbols.get(text) as number),
    chunkOffsets: offsetsOf(bySeries),
    chunkMinTimesMs: Float64Array.from(chunks, ({ minTimeMs }) => minTimeMs),
    chunkMaxTimesMs: Float64Array.from(chunks, ({ maxTimeMs }) => maxTimeMs),
    chunkEncodings: Uint8Array.from(chunks, ({ encoding }) => encoding),
    chunkByteOffsets: offsetsOf(chunkBytes).slice(0, -1),
    chunkByteLengths: Uint32Array.from(chunkBytes, ({ length }) => length),
    data: Buffer.concat(chunkBytes),
  };
}

/** The codec reuses its memory. */
function copied(chunk: TypedChunk): TypedChunk {
  return { ...chunk, bytes: chunk.bytes.slice() };
}

function columnsOf({ timesMs, values, others }: BufferedSeries): Samples {
  const floats = { times: Float64Array.from(timesMs), values: Float64Array.from(values) };
  if (others === undefined) return floats;
  const bits = new BigUint64Array(floats.values.buffer);
  const offsets = new Uint32Array(timesMs.length + 1);
  const messages = new ByteWriter();
  for (let at = 0; at < timesMs.length; at++) {
    const other = others.get(at);
    if (other === "stale") bits[at] = STALE_BITS;
    else if (other !== undefined) messages.append(other);
    offsets[at + 1] = messages.length;
  }
  return { ...floats, histograms: { offsets, bytes: messages.written } };
}
