/** The series of a load as a block is written from them: what a head or a merge would give, made beforehand. */
import { ChunkKernel, type NewChunk } from "../../src/kernel/host/chunk-kernel.ts";
import type { EncodedSeriesSet } from "../../src/storage/encoded-series.ts";
import { CHUNK_ENCODING } from "../../src/storage/encoded-series.ts";
import type { SeriesSource } from "../../src/tsdb/block/series-source.ts";
import { hash2 } from "./hash.ts";
import { type LoadSeries, seriesOf } from "./profile.ts";
import { valueAt } from "./value.ts";

const SEED = 1;
const SERIES_PER_BATCH = 4096;
const SCRAPE_OFFSET_MAX_MS = 14_000;
const INTERVAL_MS = 15_000;

export interface BlockLoad {
  readonly profile: string;
  readonly rounds: number;
  readonly startMs: number;
}

/** In the order of the load. */
export function sampleTimeMs(series: LoadSeries, round: number, { startMs }: BlockLoad): number {
  return startMs + round * INTERVAL_MS + (hash2(series.target, 99, SEED) % SCRAPE_OFFSET_MAX_MS);
}

export function sampleValue(series: LoadSeries, round: number): number {
  return valueAt(series, round, SEED);
}

export function loadSeries({ profile }: BlockLoad): LoadSeries[] {
  return [...seriesOf(profile, SEED)].map((series) => ({
    ...series,
    labels: [...series.labels].sort(([a], [b]) => (a < b ? -1 : 1)),
  }));
}

/** All batches are in memory before anything is measured. */
export function blockSource(load: BlockLoad): SeriesSource {
  const kernel = new ChunkKernel();
  const { symbols, batches } = blockContent(inBlockOrder(loadSeries(load)), (one) =>
    encoded(kernel, one, load),
  );
  return sourceOf(symbols, [...batches]);
}

/** For a block that is too large for memory: batches are made as they are read, once. The series must be `inBlockOrder`. */
export function streamedSource(series: readonly LoadSeries[], chunksOf: ChunksOf): SeriesSource {
  const { symbols, batches } = blockContent(series, chunksOf);
  return sourceOf(symbols, batches);
}

/** Labels are ASCII, so that texts compare as their bytes do. */
export function inBlockOrder(series: readonly LoadSeries[]): LoadSeries[] {
  return series
    .map((one) => ({ one, key: one.labels.flat().join("\u0000") }))
    .sort((a, b) => (a.key < b.key ? -1 : 1))
    .map(({ one }) => one);
}

/** XOR chunks with bytes of their own. */
type ChunksOf = (series: LoadSeries) => NewChunk[];

function blockContent(series: readonly LoadSeries[], chunksOf: ChunksOf) {
  const texts = [...new Set(series.flatMap(({ labels }) => labels.flat()))].sort();
  const symbols = texts.map((text) => new Uint8Array(Buffer.from(text)));
  const symbolOf = new Map(texts.map((text, i) => [text, i]));
  const table = {
    symbolBytes: new Uint8Array(Buffer.concat(symbols)),
    symbolOffsets: Uint32Array.from(offsetsOf(symbols)),
  };
  function* batches(): Generator<EncodedSeriesSet> {
    for (let from = 0; from < series.length; from += SERIES_PER_BATCH) {
      const part = series.slice(from, from + SERIES_PER_BATCH);
      const chunks = part.map(chunksOf);
      const all = chunks.flat();
      yield {
        ...table,
        seriesCount: part.length,
        labels: Uint32Array.from(
          part.flatMap(({ labels }) => labels.flat().map((text) => symbolOf.get(text) as number)),
        ),
        labelOffsets: Uint32Array.from(offsetsOf(part.map(({ labels }) => labels))),
        chunkOffsets: Uint32Array.from(offsetsOf(chunks)),
        chunkMinTimesMs: Float64Array.from(all, ({ minTimeMs }) => minTimeMs),
        chunkMaxTimesMs: Float64Array.from(all, ({ maxTimeMs }) => maxTimeMs),
        chunkEncodings: new Uint8Array(all.length).fill(CHUNK_ENCODING.xor),
        chunkByteOffsets: Uint32Array.from(offsetsOf(all.map(({ bytes }) => bytes)).slice(0, -1)),
        chunkByteLengths: Uint32Array.from(all, ({ bytes }) => bytes.length),
        data: new Uint8Array(Buffer.concat(all.map(({ bytes }) => bytes))),
      };
    }
  }
  return { symbols, batches: batches() };
}

function sourceOf(
  symbols: readonly Uint8Array[],
  batches: Iterable<EncodedSeriesSet>,
): SeriesSource {
  return {
    async *symbols() {
      yield symbols;
    },
    async *batches() {
      yield* batches;
    },
  };
}

function encoded(kernel: ChunkKernel, series: LoadSeries, load: BlockLoad) {
  const rounds = Array.from({ length: load.rounds }, (_, round) => round);
  const chunks = kernel.encodeSamples({
    times: Float64Array.from(rounds, (round) => sampleTimeMs(series, round, load)),
    values: Float64Array.from(rounds, (round) => sampleValue(series, round)),
  });
  return chunks.map((chunk) => ({ ...chunk, bytes: chunk.bytes.slice() }));
}

function offsetsOf(parts: readonly { readonly length: number }[]): number[] {
  const offsets = [0];
  for (const part of parts) offsets.push((offsets.at(-1) as number) + part.length);
  return offsets;
}
