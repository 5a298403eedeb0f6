import { CHUNK_ENCODING, type EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { chunkBytes, opaqueEncoding } from "../../storage/opaque-chunks.ts";
import { WindowCutter } from "../downsample/cut-windows.ts";
import { ChunkList } from "./merge-chunks.ts";
import { CLIPPED_START } from "./series-entries.ts";

export interface ClippedSet {
  readonly set: EncodedSeriesSet;
  /** By chunk: not 0 where it still holds deleted samples outside its time range. */
  readonly clipped: Uint8Array;
}

/** A narrower time range cannot hide part of an aggregate, so every window that a tombstone touches is removed. */
export function withoutTombstonedWindows(
  { set, clipped }: ClippedSet,
  resolutionMs: number,
): ClippedSet {
  if (resolutionMs === 0 || clipped.every((flags) => flags === 0)) return { set, clipped };
  const cutter = new WindowCutter(resolutionMs);
  // The cutter must know that such a chunk begins before the range that is kept.
  const stored = {
    ...set,
    chunkMinTimesMs: set.chunkMinTimesMs.map((timeMs, chunk) =>
      (clipped[chunk] as number) & CLIPPED_START ? -Infinity : timeMs,
    ),
  };
  const output = new ChunkList();
  const stillClipped: number[] = [];
  const keep = (from: EncodedSeriesSet, chunk: number, flags: number): void => {
    const { minTimeMs, maxTimeMs } = rangeOf(from, chunk);
    output.add(minTimeMs, maxTimeMs, from.chunkEncodings[chunk] as number, chunkBytes(from, chunk));
    stillClipped.push(flags);
  };
  let chunk = 0;
  const chunkOffsets = set.chunkOffsets.map((end) => {
    for (; chunk < end; chunk++) {
      const hasWindows =
        set.chunkEncodings[chunk] === CHUNK_ENCODING.aggregates &&
        opaqueEncoding(set, chunk) === undefined;
      if (clipped[chunk] === 0 || !hasWindows) keep(set, chunk, clipped[chunk] as number);
      else for (const piece of cutter.cutAll(stored, chunk, rangeOf(set, chunk))) keep(piece, 0, 0);
    }
    return output.count;
  });
  return {
    set: { ...set, chunkOffsets, ...output.columns() },
    clipped: Uint8Array.from(stillClipped),
  };
}

function rangeOf(set: EncodedSeriesSet, chunk: number) {
  return {
    minTimeMs: set.chunkMinTimesMs[chunk] as number,
    maxTimeMs: set.chunkMaxTimesMs[chunk] as number,
  };
}
