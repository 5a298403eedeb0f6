/**
 * Blocks as a job's verification reads them. To catch bugs in the merge this shares none of its chunk deduplication, cutting, symbol
 * mapping or downsampling. It does share `eachSeries`, so it checks that grouping too, and the rule for which downsampled windows a
 * deletion removes.
 */

import { Buffer } from "node:buffer";
import { OpError } from "../../base/errors.ts";
import type { TimeRange } from "../../base/time-range.ts";
import { type EncodedSeriesSet, isSampleEncoding } from "../../storage/encoded-series.ts";
import { chunkBytes, opaqueEncoding } from "../../storage/opaque-chunks.ts";
import type { Block } from "../../tsdb/block/block.ts";
import { seriesIdOf } from "../../tsdb/block/block-digest.ts";
import type { SeriesSource } from "../../tsdb/block/series-source.ts";
import { joinedRanges, remainingRanges } from "../../tsdb/block/tombstones.ts";
import { readAggregates } from "../../tsdb/downsample/aggregate-chunk.ts";
import { removedWindows } from "../../tsdb/downsample/window-extents.ts";
import { eachSeries } from "./merge-series.ts";
import type { SeriesCursor } from "./series-cursor.ts";

/** A time range of a chunk that no deletion or tombstone covers. */
export interface ChunkPart extends TimeRange {
  readonly block: Block;
  readonly set: EncodedSeriesSet;
  readonly chunk: number;
  readonly cutBy: "tombstone" | "deletion request" | undefined;
}

type Batches = ReturnType<Block["scan"]>;

/** A block's series with their chunks as stored. */
export class StoredSeries implements SeriesSource {
  readonly #block: Block;
  readonly #batches: Batches;
  #tombstoned: Uint8Array = new Uint8Array(0);
  #untaken = 0;
  #isRead = false;

  constructor(block: Block, batches: Batches = block.scan()) {
    this.#block = block;
    this.#batches = batches;
  }

  get isDone(): boolean {
    return this.#isRead && this.#untaken === 0;
  }

  symbols(): AsyncIterable<readonly Uint8Array[]> {
    return this.#block.symbols();
  }

  async *batches(): AsyncGenerator<EncodedSeriesSet> {
    for await (const { set, clipped } of this.#batches) {
      this.#tombstoned = clipped;
      this.#untaken += set.seriesCount;
      yield set;
    }
    this.#isRead = true;
  }

  /** Appends what `cuts`, which ascend, leave of a series of the current batch. */
  take({ set, series }: SeriesCursor, cuts: readonly TimeRange[], parts: ChunkPart[]): void {
    this.#untaken--;
    const end = set.chunkOffsets[series + 1] as number;
    for (let chunk = set.chunkOffsets[series] as number; chunk < end; chunk++) {
      const whole = {
        minTimeMs: set.chunkMinTimesMs[chunk] as number,
        maxTimeMs: set.chunkMaxTimesMs[chunk] as number,
      };
      for (const { minTimeMs, maxTimeMs } of remainingRanges(
        whole,
        this.#cutsIn(set, chunk, cuts),
      )) {
        let cutBy: ChunkPart["cutBy"];
        if (minTimeMs > whole.minTimeMs || maxTimeMs < whole.maxTimeMs) cutBy = "deletion request";
        if (this.#tombstoned[chunk] !== 0) cutBy = "tombstone";
        parts.push({ minTimeMs, maxTimeMs, block: this.#block, set, chunk, cutBy });
      }
    }
  }

  #cutsIn(set: EncodedSeriesSet, chunk: number, cuts: readonly TimeRange[]): readonly TimeRange[] {
    const resolutionMs = this.#block.meta.thanos?.resolutionMs ?? 0;
    if (cuts.length === 0 || resolutionMs === 0) return cuts;
    if (isSampleEncoding(set.chunkEncodings[chunk]) || opaqueEncoding(set, chunk) !== undefined)
      return cuts;
    return joinedRanges(removedWindows(readAggregates(chunkBytes(set, chunk)), resolutionMs, cuts));
  }
}

/** As `eachSeries`, with the series' id. `visit` must `take` every member. */
export async function eachStoredSeries(
  sources: readonly StoredSeries[],
  visit: (members: readonly SeriesCursor[], id: Uint32Array) => void,
): Promise<void> {
  const id = new Uint32Array(4);
  await eachSeries(sources, (members) => {
    for (const member of members) {
      const own = seriesIdOf(member.set, member.series);
      if (member === members[0]) id.set(own);
      else if (own.some((word, i) => word !== id[i]))
        throw groupingError("joined different series");
    }
    visit(members, id);
    return undefined;
  });
  if (!sources.every(({ isDone }) => isDone)) throw groupingError("skipped series");
}

function groupingError(what: string): OpError {
  return new OpError("block-verification", `the merge ${what}, so its sources are kept`);
}

/** The parts in groups that overlap no other, by time. Sorts `parts`. */
export function overlappingParts(parts: ChunkPart[]): ChunkPart[][] {
  parts.sort((left, right) => left.minTimeMs - right.minTimeMs);
  const groups: ChunkPart[][] = [];
  for (let from = 0, to = 0; from < parts.length; from = to) {
    let endMs = (parts[from] as ChunkPart).maxTimeMs;
    for (; to < parts.length && (parts[to] as ChunkPart).minTimeMs <= endMs; to++) {
      endMs = Math.max(endMs, (parts[to] as ChunkPart).maxTimeMs);
    }
    groups.push(parts.slice(from, to));
  }
  return groups;
}

export function isCopy(a: ChunkPart, b: ChunkPart): boolean {
  return (
    a.minTimeMs === b.minTimeMs &&
    a.maxTimeMs === b.maxTimeMs &&
    a.cutBy === b.cutBy &&
    a.set.chunkEncodings[a.chunk] === b.set.chunkEncodings[b.chunk] &&
    Buffer.compare(chunkBytes(a.set, a.chunk), chunkBytes(b.set, b.chunk)) === 0
  );
}
