import type { TimeRange } from "../../base/time-range.ts";
import type { EncodedChunk } from "../../kernel/host/chunk-kernel.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";

/** Adds the chunks of a series, narrowed to a span, to `chunks` and returns these. */
export function chunksOf(
  set: EncodedSeriesSet,
  series: number,
  span: TimeRange,
  chunks: EncodedChunk[] = [],
): EncodedChunk[] {
  const end = set.chunkOffsets[series + 1] as number;
  for (let chunk = set.chunkOffsets[series] as number; chunk < end; chunk++) {
    const minTimeMs = Math.max(span.minTimeMs, set.chunkMinTimesMs[chunk] as number);
    const maxTimeMs = Math.min(span.maxTimeMs, set.chunkMaxTimesMs[chunk] as number);
    if (minTimeMs > maxTimeMs) continue;
    chunks.push({
      minTimeMs,
      maxTimeMs,
      encoding: set.chunkEncodings[chunk] as number,
      data: set.data,
      offset: set.chunkByteOffsets[chunk] as number,
      length: set.chunkByteLengths[chunk] as number,
    });
  }
  return chunks;
}
