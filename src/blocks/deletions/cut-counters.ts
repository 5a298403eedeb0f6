import { ByteWriter } from "../../base/byte-writer.ts";
import type { Work } from "../../base/work.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { chunkBytes } from "../../storage/opaque-chunks.ts";
import { readAggregates, writeAggregates } from "../../tsdb/downsample/aggregate-chunk.ts";
import { keepWindows } from "../../tsdb/downsample/keep-windows.ts";
import { wholeWindows } from "./time-spans.ts";

/** Resolution and lead: docs/formats/downsampled-chunk.md. */
const HEADER_BYTES = 8;

/**
 * Encodes these downsampled chunks again with only the windows of their time range, if they hold counters. A narrower
 * range alone would leave the growth of deleted samples in every later window.
 */
export function* withCutCounters(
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
    // A read with error bounds has no counter. It must see that the chunk is cut, and ask for finer data.
    if (parts.counter === undefined) continue;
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
