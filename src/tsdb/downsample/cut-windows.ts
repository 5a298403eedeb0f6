import { ByteWriter } from "../../base/byte-writer.ts";
import type { TimeRange } from "../../base/time-range.ts";
import { ChunkKernel, type Columns } from "../../kernel/host/chunk-kernel.ts";
import { CHUNK_ENCODING, type EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { chunkBytes, opaqueEncoding } from "../../storage/opaque-chunks.ts";
import { AGGREGATES } from "../../storage/queryable.ts";
import { windowStart } from "../../storage/window-chunk.ts";
import { windowCounts } from "../block/sample-counts.ts";
import { type AggregateParts, readAggregates, writeAggregates } from "./aggregate-chunk.ts";
import { type KeptWindows, keepWindows } from "./keep-windows.ts";
import { removedWindows, windowExtents } from "./window-extents.ts";

/** The encoder takes 255 points a chunk, and a counter has two more points than windows. */
const WINDOWS_MAX = 253;

/** Takes time out of chunks of aggregates: by whole windows, since nobody knows what a part of one has. */
export class WindowCutter {
  readonly #resolutionMs: number;
  readonly #kernel = new ChunkKernel();

  constructor(resolutionMs: number) {
    this.#resolutionMs = resolutionMs;
  }

  /** What these cuts take from a chunk of any encoding. */
  cutsIn(set: EncodedSeriesSet, chunk: number, cuts: readonly TimeRange[]): readonly TimeRange[] {
    const hasWindows =
      cuts.length > 0 &&
      this.#resolutionMs > 0 &&
      set.chunkEncodings[chunk] === CHUNK_ENCODING.aggregates &&
      opaqueEncoding(set, chunk) === undefined;
    if (!hasWindows) return cuts;
    return removedWindows(readAggregates(chunkBytes(set, chunk)), this.#resolutionMs, cuts);
  }

  /** As `cut`, for chunks of any length: Thanos writes longer ones than the encoder can, and those are split. */
  *cutAll(set: EncodedSeriesSet, chunk: number, span: TimeRange): Generator<EncodedSeriesSet> {
    const { times } = windowCounts(set, chunk);
    const splits = times.filter((_, i) => i > 0 && i % WINDOWS_MAX === 0);
    let { minTimeMs } = span;
    for (const timeMs of [...splits, Infinity]) {
      const maxTimeMs = Math.min(span.maxTimeMs, this.#windowOf(timeMs) - 1);
      const left = this.cut(set, chunk, { minTimeMs, maxTimeMs });
      if (left !== undefined) yield left;
      minTimeMs = Math.max(minTimeMs, maxTimeMs + 1);
    }
  }

  /**
   * The chunk with the windows whose samples all lie in this time (inclusive), as the only chunk of a set with the same symbols. Undefined:
   * none does. Throws OpError "corruption".
   */
  cut(
    set: EncodedSeriesSet,
    chunk: number,
    { minTimeMs, maxTimeMs }: TimeRange,
  ): EncodedSeriesSet | undefined {
    const parts = readAggregates(chunkBytes(set, chunk));
    const beginMs = set.chunkMinTimesMs[chunk] as number;
    const kept = new Set(
      windowExtents(parts, this.#resolutionMs)
        .filter((extent) => extent.maxTimeMs <= maxTimeMs)
        // Without spans, the first window's extent can begin before the chunk.
        .filter((extent) => minTimeMs <= beginMs || extent.minTimeMs >= minTimeMs)
        .map((extent) => this.#windowOf(extent.minTimeMs)),
    );
    const isInside = (timeMs: number): boolean => kept.has(this.#windowOf(timeMs));
    const left = keepWindows(parts, this.#resolutionMs, isInside) ?? this.#slice(parts, isInside);
    if (left === undefined) return undefined;
    const output = new ByteWriter();
    writeAggregates(output, left.parts);
    return {
      ...set,
      chunkMinTimesMs: Float64Array.of(Math.max(beginMs, left.minTimeMs)),
      chunkMaxTimesMs: Float64Array.of(left.maxTimeMs),
      chunkEncodings: Uint8Array.of(CHUNK_ENCODING.aggregates),
      chunkByteOffsets: Uint32Array.of(0),
      chunkByteLengths: Uint32Array.of(output.length),
      data: output.written.slice(),
    };
  }

  /** For a chunk without spans, whose counter cannot be computed again. */
  #slice(
    parts: AggregateParts,
    isInside: (timeMs: number) => boolean,
  ): Omit<KeptWindows, "leadMs"> | undefined {
    const left: AggregateParts = {};
    let times: readonly number[] = [];
    for (const name of AGGREGATES) {
      const part = parts[name];
      if (part === undefined) continue;
      const points = this.#kernel.decodePoints(part);
      const kept = pointsWhere(points, isInside, name === "counter");
      if (kept.times.length === 0) continue;
      if (name !== "counter") times = [...kept.times];
      left[name] = this.#kernel.encodeSamples(kept, 255)[0]?.bytes.slice() ?? new Uint8Array(0);
    }
    const [firstMs, lastMs] = [times[0], times.at(-1)];
    if (firstMs === undefined || lastMs === undefined) return undefined;
    return { parts: left, minTimeMs: this.#windowOf(firstMs), maxTimeMs: lastMs };
  }

  #windowOf(timeMs: number): number {
    return windowStart(timeMs, this.#resolutionMs);
  }
}

/** A counter gives its last time twice. */
function pointsWhere(
  { times, values }: Columns,
  isKept: (timeMs: number) => boolean,
  isCounter: boolean,
): Columns {
  const places = Array.from(times.keys()).filter((i) => isKept(times[i] as number));
  const last = places.at(-1);
  if (isCounter && last !== undefined && times[last] !== times[last - 1]) places.push(last);
  return {
    times: Float64Array.from(places, (i) => times[i] as number),
    values: Float64Array.from(places, (i) => values[i] as number),
  };
}
