import { ChunkKernel, type Columns } from "../../kernel/host/chunk-kernel.ts";
import { decodeHistogramChunk } from "../../kernel/host/histogram-chunks.ts";
import {
  CHUNK_ENCODING,
  type EncodedSeriesSet,
  isFloatEncoding,
  isHistogramEncoding,
} from "../../storage/encoded-series.ts";
import { chunkBytes, opaqueEncoding } from "../../storage/opaque-chunks.ts";
import { readAggregates } from "../downsample/aggregate-chunk.ts";
import { chunkSampleCount } from "./chunk-writer.ts";

let kernel: ChunkKernel | undefined;

export type SamplesOf = (set: EncodedSeriesSet, chunk: number) => number;

/** How many raw samples a whole chunk counts as in a block's digest. */
export function representedSamples(set: EncodedSeriesSet, chunk: number): number {
  // A future encoding need not begin with its sample count, but losing the chunk must still show.
  if (opaqueEncoding(set, chunk) !== undefined) return Math.max(1, chunkSampleCount(set, chunk));
  if (set.chunkEncodings[chunk] !== CHUNK_ENCODING.aggregates) return chunkSampleCount(set, chunk);
  return windowCounts(set, chunk).values.reduce((sum, count) => sum + count, 0);
}

/** The count that downsampling preserves: aggregates leave out NaNs and staleness markers, histograms are copied. */
export function samplesWithoutNaN(set: EncodedSeriesSet, chunk: number): number {
  if (!isFloatEncoding(set.chunkEncodings[chunk])) return representedSamples(set, chunk);
  const { values } = decodeWholeChunk(set, chunk);
  let count = 0;
  for (let i = 0; i < values.length; i++) if (!Number.isNaN(values[i])) count++;
  return count;
}

/** All its samples, whatever time range the set gives it; the value of a histogram is its sum. Valid until the next call. */
export function decodeWholeChunk(set: EncodedSeriesSet, chunk: number): Columns {
  const encoding = set.chunkEncodings[chunk] as number;
  if (isHistogramEncoding(encoding)) {
    const { timestampsMs, values } = decodeHistogramChunk(encoding, chunkBytes(set, chunk));
    return { times: Float64Array.from(timestampsMs, Number), values };
  }
  kernel ??= new ChunkKernel();
  return kernel.decodePoints(chunkBytes(set, chunk), encoding);
}

/** The `count` aggregate of a downsampled chunk. Valid until the next call. */
export function windowCounts(set: EncodedSeriesSet, chunk: number): Columns {
  const { count } = readAggregates(chunkBytes(set, chunk));
  kernel ??= new ChunkKernel();
  return count === undefined ? kernel.decode([]) : kernel.decodePoints(count);
}
