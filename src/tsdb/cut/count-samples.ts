import type { ChunkKernel } from "../../kernel/host/chunk-kernel.ts";
import { decodeHistogramChunk } from "../../kernel/host/histogram-chunks.ts";
import { type EncodedSeriesSet, isHistogramEncoding } from "../../storage/encoded-series.ts";
import { chunkSampleCount } from "../block/chunk-writer.ts";

/**
 * How many distinct timestamps the head chunks of a series have; they are sorted by start time. This checks the merge of
 * out-of-order chunks, so it does not use it.
 */
export function countSamples(set: EncodedSeriesSet, series: number, kernel: ChunkKernel): number {
  const end = set.chunkOffsets[series + 1] as number;
  let count = 0;
  for (let from = set.chunkOffsets[series] as number; from < end;) {
    let to = from + 1;
    let endMs = set.chunkMaxTimesMs[from] as number;
    for (; to < end && (set.chunkMinTimesMs[to] as number) <= endMs; to++) {
      endMs = Math.max(endMs, set.chunkMaxTimesMs[to] as number);
    }
    count += to === from + 1 ? chunkSampleCount(set, from) : countDecoded(set, from, to, kernel);
    from = to;
  }
  return count;
}

function countDecoded(
  set: EncodedSeriesSet,
  from: number,
  to: number,
  kernel: ChunkKernel,
): number {
  let total = 0;
  for (let chunk = from; chunk < to; chunk++) total += chunkSampleCount(set, chunk);
  const all = new Float64Array(total);
  for (let chunk = from, at = 0; chunk < to; chunk++) {
    const offset = set.chunkByteOffsets[chunk] as number;
    const bytes = set.data.subarray(offset, offset + (set.chunkByteLengths[chunk] as number));
    const encoding = set.chunkEncodings[chunk] as number;
    const times = isHistogramEncoding(encoding)
      ? Float64Array.from(decodeHistogramChunk(encoding, bytes).timestampsMs, Number)
      : kernel.decodePoints(bytes).times;
    all.set(times, at);
    at += times.length;
  }
  return all.sort().reduce((count, timeMs, i) => count + (timeMs === all[i - 1] ? 0 : 1), 0);
}
