import { ChunkKernel, type Columns } from "../../kernel/host/chunk-kernel.ts";
import {
  CHUNK_ENCODING,
  type EncodedSeriesSet,
  isFloatEncoding,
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

/** The count that downsampling preserves: aggregates leave out NaNs and staleness markers. */
export function samplesWithoutNaN(set: EncodedSeriesSet, chunk: number): number {
  if (!isFloatEncoding(set.chunkEncodings[chunk])) return representedSamples(set, chunk);
  const { values } = decodeXorChunk(set, chunk);
  let count = 0;
  for (let i = 0; i < values.length; i++) if (!Number.isNaN(values[i])) count++;
  return count;
}

/** All its samples, whatever time range the set gives it. Valid until the next call. */
export function decodeXorChunk(set: EncodedSeriesSet, chunk: number): Columns {
  kernel ??= new ChunkKernel();
  return kernel.decodePoints(chunkBytes(set, chunk), set.chunkEncodings[chunk]);
}

/** The `count` aggregate of a downsampled chunk. Valid until the next call. */
export function windowCounts(set: EncodedSeriesSet, chunk: number): Columns {
  const { count } = readAggregates(chunkBytes(set, chunk));
  kernel ??= new ChunkKernel();
  return count === undefined ? kernel.decode([]) : kernel.decodePoints(count);
}
