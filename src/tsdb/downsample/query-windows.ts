import { ByteWriter } from "../../base/byte-writer.ts";
import { type Work } from "../../base/work.ts";
import { CHUNK_ENCODING, type EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { opaqueEncoding } from "../../storage/opaque-chunks.ts";
import type { Aggregate } from "../../storage/queryable.ts";
import { writeWindowHeader } from "../../storage/window-chunk.ts";
import { type AggregateParts, readAggregates, writeAggregates } from "./aggregate-chunk.ts";

const STEP_CHUNKS = 128;

/**
 * What was selected from a downsampled block as a query reads it (encoding "windows"): only the aggregates that it asked for, often a fifth
 * of the bytes, with their resolution. The times of a chunk begin with its samples. Throws OpError "corruption".
 */
export function* queryWindows(
  set: EncodedSeriesSet,
  resolutionMs: number,
  aggregates: readonly Aggregate[],
): Work<EncodedSeriesSet> {
  const output = new ByteWriter();
  const chunkMinTimesMs = set.chunkMinTimesMs.slice();
  const chunkEncodings = set.chunkEncodings.slice();
  const chunkByteOffsets = new Uint32Array(chunkEncodings.length);
  const chunkByteLengths = new Uint32Array(chunkEncodings.length);
  for (let series = 0; series < set.seriesCount; series++) {
    let beforeMs = -Infinity;
    const end = set.chunkOffsets[series + 1] as number;
    for (let chunk = set.chunkOffsets[series] as number; chunk < end; chunk++) {
      const offset = set.chunkByteOffsets[chunk] as number;
      const bytes = set.data.subarray(offset, offset + (set.chunkByteLengths[chunk] as number));
      const begin = output.length;
      chunkByteOffsets[chunk] = begin;
      const isAggregates = chunkEncodings[chunk] === CHUNK_ENCODING.aggregates;
      if (isAggregates && opaqueEncoding(set, chunk) === undefined) {
        const parts = readAggregates(bytes);
        const pointMs =
          firstTimeMs(parts.count ?? parts.sum ?? parts.min ?? parts.max) ??
          (set.chunkMinTimesMs[chunk] as number);
        let beginMs = set.chunkMinTimesMs[chunk] as number;
        if (beginMs >= pointMs) {
          // Thanos indexes the first point. The counter starts at the first sample; without one, only the window is known.
          const windowMs = Math.floor(pointMs / resolutionMs) * resolutionMs;
          beginMs = Math.max(firstTimeMs(parts.counter) ?? windowMs, beforeMs + 1);
        }
        chunkEncodings[chunk] = CHUNK_ENCODING.windows;
        chunkMinTimesMs[chunk] = beginMs;
        const leadMs = Math.max(0, Math.min(resolutionMs, pointMs - beginMs));
        writeWindowHeader(output, { resolutionMs, leadMs });
        writeAggregates(output, wantedParts(parts, aggregates));
      } else {
        output.append(bytes);
      }
      chunkByteLengths[chunk] = output.length - begin;
      beforeMs = set.chunkMaxTimesMs[chunk] as number;
      if ((chunk + 1) % STEP_CHUNKS === 0) yield;
    }
  }
  return {
    ...set,
    chunkMinTimesMs,
    chunkEncodings,
    chunkByteOffsets,
    chunkByteLengths,
    data: output.written.slice(),
  };
}

function wantedParts(parts: AggregateParts, aggregates: readonly Aggregate[]): AggregateParts {
  const names = new Set<keyof AggregateParts>(aggregates).add("timing");
  // Where copies overlap, the counts decide between them.
  if (aggregates.some((name) => name !== "counter")) names.add("count");
  if (names.has("counter")) {
    // Where spans are not stored, the query estimates them from the counter and the counts.
    names.add(parts.growth === undefined ? "count" : "growth");
  }
  return Object.fromEntries([...names].map((name) => [name, parts[name]]));
}

/** The time that a chunk of samples begins with: a zigzag varint behind the count. */
function firstTimeMs(part: Uint8Array | undefined): number | undefined {
  if (part === undefined) return undefined;
  let zigzag = 0;
  let scale = 1;
  for (let at = 2; at < Math.min(part.length, 12); at++) {
    const byte = part[at] as number;
    zigzag += (byte & 127) * scale;
    scale *= 128;
    if (byte < 128) return zigzag % 2 === 0 ? zigzag / 2 : -(zigzag + 1) / 2;
  }
  return undefined;
}
