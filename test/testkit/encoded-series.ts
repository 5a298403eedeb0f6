import { ChunkKernel, type Columns } from "../../src/kernel/host/chunk-kernel.ts";
import { encodeHistogramChunks } from "../../src/kernel/host/histogram-chunks.ts";
import type { Histogram } from "../../src/model/histogram.ts";
import { CHUNK_ENCODING } from "../../src/storage/encoded-series.ts";
import { STALE_HISTOGRAM, sampleColumns } from "./histograms.ts";
import { type ChunkFixture, cutChunks, type SeriesFixture } from "./series-set.ts";
import { columnsOf } from "./xor.ts";

const kernel = new ChunkKernel();

/** A series as `cutChunks` makes it, encoded by the kernel: for more samples than its plain twin is fit for. */
export function encodedSeries(
  labels: Readonly<Record<string, string>>,
  columns: Columns,
): SeriesFixture {
  const chunks = kernel.encodeSamples(columns).map((chunk) => ({
    // Only its first and last time are looked at.
    columns: {
      timestampsMs: BigInt64Array.of(BigInt(chunk.minTimeMs), BigInt(chunk.maxTimeMs)),
      values: new Float64Array(2),
    },
    bytes: chunk.bytes.slice(),
  }));
  return { labels, chunks };
}

export type AnySample = readonly [timeMs: number, value: number | "stale" | Histogram];

/** Chunks of floats and of histograms, as a head cuts them. A staleness marker has the type of the sample before it. */
export function mixedChunks(samples: readonly AnySample[], samplesMax = 120): ChunkFixture[] {
  const runs: { isFloat: boolean; samples: AnySample[] }[] = [];
  for (const sample of samples) {
    const last = runs.at(-1);
    const isFloat = sample[1] === "stale" ? (last?.isFloat ?? true) : typeof sample[1] === "number";
    if (last?.isFloat === isFloat) last.samples.push(sample);
    else runs.push({ isFloat, samples: [sample] });
  }
  return runs.flatMap((run): ChunkFixture[] => {
    if (run.isFloat) {
      return cutChunks(columnsOf(run.samples as [number, number | "stale"][]), samplesMax);
    }
    const columns = sampleColumns(
      run.samples.map(([timeMs, value]) => [timeMs, value === "stale" ? STALE_HISTOGRAM : value]),
    );
    return encodeHistogramChunks(columns, samplesMax).map((chunk) => ({
      columns: {
        timestampsMs: BigInt64Array.of(BigInt(chunk.minTimeMs), BigInt(chunk.maxTimeMs)),
        values: new Float64Array(2),
      },
      encoding: chunk.encoding,
      bytes: chunk.bytes,
    }));
  });
}

/** As `mixedChunks`, with floats packed as in a lossless copy. */
export function packedChunks(samples: readonly AnySample[]): ChunkFixture[] {
  return mixedChunks(samples, 1000).flatMap((chunk): ChunkFixture[] => {
    if (chunk.encoding !== undefined) return [chunk];
    const { timestampsMs, values } = chunk.columns;
    return kernel
      .pack({ times: Float64Array.from(timestampsMs, Number), values })
      .map((packed) => ({
        columns: {
          timestampsMs: BigInt64Array.of(BigInt(packed.minTimeMs), BigInt(packed.maxTimeMs)),
          values: new Float64Array(2),
        },
        encoding: CHUNK_ENCODING.packed,
        bytes: packed.bytes.slice(),
      }));
  });
}
