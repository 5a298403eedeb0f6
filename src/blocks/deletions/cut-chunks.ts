import { ByteWriter } from "../../base/byte-writer.ts";
import type { Work } from "../../base/work.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { chunkBytes } from "../../storage/opaque-chunks.ts";
import { decodeSpans } from "../../storage/span-codec.ts";
import { readAggregates, writeAggregates } from "../../tsdb/downsample/aggregate-chunk.ts";
import { keepWindows } from "../../tsdb/downsample/keep-windows.ts";
import { type TimeSpan, wholeWindows } from "./time-spans.ts";

/** Resolution and lead: docs/formats/downsampled-chunk.md. */
const HEADER_BYTES = 8;

/** False if the spans of a downsampled chunk show that it has no sample in this time. */
export function mayHaveSamples(
  set: EncodedSeriesSet,
  chunk: number,
  { minTimeMs, maxTimeMs }: TimeSpan,
): boolean {
  const { timing } = readAggregates(chunkBytes(set, chunk).subarray(HEADER_BYTES));
  if (timing === undefined) return true;
  return decodeSpans(timing, undefined).some(
    ({ firstMs, lastMs }) => firstMs <= maxTimeMs && lastMs >= minTimeMs,
  );
}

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
    const bytes = chunkBytes(set, chunk);
    const header = Uint8Array.from(bytes.subarray(0, HEADER_BYTES));
    const fields = new DataView(header.buffer);
    const resolutionMs = fields.getUint32(0, true);
    const { minTimeMs, maxTimeMs } = wholeWindows(
      { minTimeMs: set.chunkMinTimesMs[chunk]!, maxTimeMs: set.chunkMaxTimesMs[chunk]! },
      resolutionMs,
    );
    const parts = readAggregates(bytes.subarray(HEADER_BYTES));
    const kept = keepWindows(parts, resolutionMs, (ms) => ms >= minTimeMs && ms <= maxTimeMs);
    if (kept === undefined) continue;
    fields.setUint32(4, kept.leadMs, true);
    const begin = added.length;
    added.append(header);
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
