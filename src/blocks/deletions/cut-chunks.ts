import { ByteWriter } from "../../base/byte-writer.ts";
import type { Work } from "../../base/work.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { readWindowChunk, writeWindowHeader } from "../../storage/window-chunk.ts";
import { writeAggregates } from "../../tsdb/downsample/aggregate-chunk.ts";
import { keepWindows } from "../../tsdb/downsample/keep-windows.ts";
import { wholeWindows } from "./time-spans.ts";

/**
 * Encodes these downsampled chunks again with only the windows of their time range. A narrower range alone would leave
 * the growth of deleted samples in every later window, and keep queries from using the series' spans.
 */
export function* withCutChunks(
  set: EncodedSeriesSet,
  chunks: readonly number[],
): Work<EncodedSeriesSet> {
  if (chunks.length === 0) return set;
  const added = new ByteWriter();
  const chunkByteOffsets = set.chunkByteOffsets.slice();
  const chunkByteLengths = set.chunkByteLengths.slice();
  for (const chunk of chunks) {
    yield;
    const { parts, resolutionMs } = readWindowChunk(set, chunk);
    const { minTimeMs, maxTimeMs } = wholeWindows(
      { minTimeMs: set.chunkMinTimesMs[chunk]!, maxTimeMs: set.chunkMaxTimesMs[chunk]! },
      resolutionMs,
    );
    const kept = keepWindows(parts, resolutionMs, (ms) => ms >= minTimeMs && ms <= maxTimeMs);
    if (kept === undefined) continue;
    const begin = added.length;
    writeWindowHeader(added, { resolutionMs, leadMs: kept.leadMs });
    writeAggregates(added, kept.parts);
    chunkByteOffsets[chunk] = set.data.length + begin;
    chunkByteLengths[chunk] = added.length - begin;
  }
  if (added.length === 0) return set;
  const data = new Uint8Array(set.data.length + added.length);
  data.set(set.data);
  data.set(added.written, set.data.length);
  return { ...set, chunkByteOffsets, chunkByteLengths, data };
}
