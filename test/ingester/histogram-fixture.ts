/** Pushes and reads series of floats and histograms. */
import { decodeHistogramChunk } from "../../src/kernel/host/histogram-chunks.ts";
import type { Histogram } from "../../src/model/histogram.ts";
import type { SeriesBatch } from "../../src/rpc/ingester.ts";
import { type EncodedSeriesSet, isHistogramEncoding } from "../../src/storage/encoded-series.ts";
import { type MixedSample, meaningOf, sampleColumns, samplesOf } from "../testkit/histograms.ts";
import { seriesBatch } from "../testkit/series-batch.ts";
import { decodeXor } from "../testkit/xor.ts";
import { FOREVER, type IngesterFixture } from "./ingester-fixture.ts";

/** By metric name. The float NaN stands for the staleness marker. */
export type MixedSeries = Readonly<Record<string, readonly MixedSample[]>>;

export function mixedBatch(series: MixedSeries): SeriesBatch {
  const rows = Object.entries(series).map(([__name__, samples]) => ({
    labels: { __name__ },
    samples: samples.map(([timeMs]) => [timeMs, 0] as const),
  }));
  const samples = Object.values(series).flat();
  const columns = sampleColumns(samples);
  const bits = new BigUint64Array(columns.values.buffer);
  for (const [i, [, value]] of samples.entries())
    if (Number.isNaN(value)) bits[i] = 0x7ff0000000000002n;
  const hasHistograms = columns.histograms.bytes.length > 0;
  return {
    ...seriesBatch(rows, true),
    ...columns,
    histograms: hasHistograms ? columns.histograms : undefined,
  };
}

/** Returns what was refused, as "reason count". */
export async function pushMixed(
  fixture: IngesterFixture,
  series: MixedSeries,
  isFailover = false,
): Promise<string[]> {
  const { rejected } = await fixture.ingester.push("t", { ...mixedBatch(series), isFailover });
  return rejected.map(({ reason, count }) => `${reason} ${count}`);
}

export interface StoredChunk {
  readonly encoding: number;
  readonly bytes: Uint8Array;
}

/** By metric name. */
export async function readChunks(
  fixture: IngesterFixture,
  range = FOREVER,
  newestOnly?: true,
): Promise<Record<string, StoredChunk[]>> {
  const set = await fixture.ingester.select("t", {
    matchers: [{ type: "=~", name: "__name__", value: ".+" }],
    ...range,
    hints: { newestOnly, resolutionMaxMs: 0, aggregates: [] },
    limits: { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 },
  });
  return chunksByName(set);
}

export function chunksByName(set: EncodedSeriesSet): Record<string, StoredChunk[]> {
  const series: Record<string, StoredChunk[]> = {};
  for (let i = 0; i < set.seriesCount; i++) {
    const symbol = set.labels[2 * set.labelOffsets[i]! + 1]!;
    const name = set.symbolBytes.subarray(set.symbolOffsets[symbol], set.symbolOffsets[symbol + 1]);
    const chunks = (series[Buffer.from(name).toString()] ??= []);
    for (let c = set.chunkOffsets[i]!; c < set.chunkOffsets[i + 1]!; c++)
      chunks.push(chunkOf(set, c));
  }
  return series;
}

function chunkOf(set: EncodedSeriesSet, chunk: number): StoredChunk {
  const from = set.chunkByteOffsets[chunk]!;
  return {
    encoding: set.chunkEncodings[chunk]!,
    bytes: new Uint8Array(set.data.subarray(from, from + set.chunkByteLengths[chunk]!)),
  };
}

export function decodeStored({ encoding, bytes }: StoredChunk): MixedSample[] {
  if (isHistogramEncoding(encoding)) return samplesOf(decodeHistogramChunk(encoding, bytes));
  if (encoding === 1) return samplesOf(decodeXor(bytes));
  const [times, values] = [new BigInt64Array(bytes.buffer), new Float64Array(bytes.buffer)];
  return Array.from({ length: times.length / 2 }, (_, i) => [
    Number(times[2 * i]),
    values[2 * i + 1]!,
  ]);
}

/** Comparable: by time, each sample once. Copies of a sample that differ are all listed. */
export function meanings(series: MixedSeries): Record<string, string[]> {
  const text = (value: number | Histogram): string =>
    JSON.stringify(
      typeof value !== "number" ? meaningOf(value) : Number.isNaN(value) ? "stale" : value,
    );
  const lines = (samples: readonly MixedSample[]): string[] => [
    ...new Set(
      samples.toSorted(([a], [b]) => a - b).map(([timeMs, value]) => `${timeMs} ${text(value)}`),
    ),
  ];
  return Object.fromEntries(
    Object.entries(series).map(([name, samples]) => [name, lines(samples)]),
  );
}

export async function readMixed(fixture: IngesterFixture): Promise<Record<string, string[]>> {
  const stored = Object.entries(await readChunks(fixture));
  return meanings(
    Object.fromEntries(stored.map(([name, chunks]) => [name, chunks.flatMap(decodeStored)])),
  );
}
