/**
 * What the outputs of a job must contain, computed from its sources in a pass of its own. To catch bugs in the merge it shares none
 * of its chunk deduplication, cutting, symbol mapping or downsampling. It does share `eachSeries`, so it checks that grouping too,
 * and the rule for which downsampled windows a deletion removes.
 */
import { Buffer } from "node:buffer";
import { OpError } from "../../base/errors.ts";
import {
  type EncodedSeriesSet,
  isFloatEncoding,
  isSampleEncoding,
} from "../../storage/encoded-series.ts";
import { chunkBytes, describeOpaqueChunk, opaqueEncoding } from "../../storage/opaque-chunks.ts";
import { shardOfSeries } from "../../storage/series-shard.ts";
import type { Block } from "../../tsdb/block/block.ts";
import { BlockDigest, seriesIdOf } from "../../tsdb/block/block-digest.ts";
import {
  decodeWholeChunk,
  representedSamples,
  samplesWithoutNaN,
  windowCounts,
} from "../../tsdb/block/sample-counts.ts";
import type { SeriesSource } from "../../tsdb/block/series-source.ts";
import { joinedRanges, remainingRanges, type TimeRange } from "../../tsdb/block/tombstones.ts";
import { readAggregates } from "../../tsdb/downsample/aggregate-chunk.ts";
import { removedWindows } from "../../tsdb/downsample/window-extents.ts";
import { eachSeries } from "./merge-series.ts";
import type { SeriesCursor } from "./series-cursor.ts";
import type { SeriesEdits } from "./series-edits.ts";

export interface ExpectedOutputs {
  readonly shardCount?: number;
  readonly edits?: SeriesEdits;
  /** The job downsamples, which skips NaN samples. */
  readonly downsamples?: boolean;
}

/** The job would have to decode opaque chunks of these blocks. */
export class UnsupportedChunksError extends OpError<"unsupported-chunk-encoding"> {
  readonly ulids: readonly string[];

  constructor(message: string, ulids: readonly string[]) {
    super("unsupported-chunk-encoding", message, { ulids });
    this.ulids = ulids;
  }
}

/** One digest per shard. Throws an UnsupportedChunksError that lists every block in the way of the job. */
export async function expectedDigests(
  blocks: readonly Block[],
  { shardCount = 1, edits, downsamples = false }: ExpectedOutputs = {},
): Promise<BlockDigest[]> {
  const digests = Array.from({ length: shardCount }, () => new BlockDigest());
  const sources = blocks.map((block) => new StoredSeries(block));
  const counter = new SampleCounter(downsamples);
  await eachSeries(sources, (members) => {
    const first = members[0] as SeriesCursor;
    const id = seriesIdOf(first.set, first.series).slice();
    const cuts = joinedRanges(edits?.cutsOf(first) ?? []);
    const parts: ChunkPart[] = [];
    for (const member of members) {
      const other = member === first ? id : seriesIdOf(member.set, member.series);
      if (other.some((word, i) => word !== id[i])) throw groupingError("joined different series");
      (sources[member.rank] as StoredSeries).take(member, cuts, parts);
    }
    const shard = shardCount === 1 ? 0 : shardOfSeries(first.set, first.series, shardCount);
    (digests[shard] as BlockDigest).addId(id, counter.count(parts));
    return undefined;
  });
  if (!sources.every(({ isDone }) => isDone)) throw groupingError("skipped series");
  counter.throwIfUnsupported();
  return digests;
}

function groupingError(what: string): OpError {
  return new OpError("block-verification", `the merge ${what}, so its sources are kept`);
}

/** A time range of a chunk that no deletion or tombstone covers. */
interface ChunkPart extends TimeRange {
  readonly block: Block;
  readonly set: EncodedSeriesSet;
  readonly chunk: number;
  readonly cutBy: "tombstone" | "deletion request" | undefined;
}

/** A block's series with their chunks as stored. */
class StoredSeries implements SeriesSource {
  readonly #block: Block;
  #tombstoned: Uint8Array = new Uint8Array(0);
  #untaken = 0;
  #isRead = false;

  constructor(block: Block) {
    this.#block = block;
  }

  get isDone(): boolean {
    return this.#isRead && this.#untaken === 0;
  }

  symbols(): AsyncIterable<readonly Uint8Array[]> {
    return this.#block.symbols();
  }

  async *batches(): AsyncGenerator<EncodedSeriesSet> {
    for await (const { set, clipped } of this.#block.scan()) {
      this.#tombstoned = clipped;
      this.#untaken += set.seriesCount;
      yield set;
    }
    this.#isRead = true;
  }

  /** Appends what `cuts` leave of a series of the current batch. */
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

/** Counts the distinct samples of a series, and notes the chunks for which that is impossible. */
class SampleCounter {
  readonly #downsamples: boolean;
  readonly #unsupported = new Set<string>();
  #firstProblem: string | undefined;

  constructor(downsamples: boolean) {
    this.#downsamples = downsamples;
  }

  count(parts: ChunkPart[]): number {
    parts.sort((left, right) => left.minTimeMs - right.minTimeMs);
    let count = 0;
    for (let from = 0, to = 0; from < parts.length; from = to) {
      let endMs = (parts[from] as ChunkPart).maxTimeMs;
      for (; to < parts.length && (parts[to] as ChunkPart).minTimeMs <= endMs; to++) {
        endMs = Math.max(endMs, (parts[to] as ChunkPart).maxTimeMs);
      }
      count += this.#countOverlapping(parts.slice(from, to));
    }
    return count;
  }

  throwIfUnsupported(): void {
    if (this.#firstProblem === undefined) return;
    throw new UnsupportedChunksError(this.#firstProblem, [...this.#unsupported]);
  }

  #countOverlapping(parts: readonly ChunkPart[]): number {
    const first = parts[0] as ChunkPart;
    const areCopies = parts.every((part) => part === first || isCopy(part, first));
    if (areCopies && first.cutBy === undefined) {
      return (this.#downsamples ? samplesWithoutNaN : representedSamples)(first.set, first.chunk);
    }
    const other = parts.find(({ set, chunk }) => !isSampleEncoding(set.chunkEncodings[chunk]));
    if (other === undefined) return this.#countDecoded(areCopies ? [first] : parts);
    const resolutionMs = other.block.meta.thanos?.resolutionMs ?? 0;
    const hasWindows = resolutionMs > 0 && opaqueEncoding(other.set, other.chunk) === undefined;
    if (areCopies && hasWindows && other.cutBy === "deletion request") {
      return countWholeWindows(other, resolutionMs);
    }
    this.#firstProblem ??= describeProblem(other);
    for (const { block, set, chunk } of parts) {
      if (!isSampleEncoding(set.chunkEncodings[chunk])) this.#unsupported.add(block.meta.ulid);
    }
    return 0;
  }

  #countDecoded(parts: readonly ChunkPart[]): number {
    // Parts come by start time, so timestamps before a part's start are final.
    let final = 0;
    let open: number[] = [];
    for (const part of parts) {
      const { times, values } = decodeWholeChunk(part.set, part.chunk);
      const skipsNaN = this.#downsamples && isFloatEncoding(part.set.chunkEncodings[part.chunk]);
      const union: number[] = [];
      let at = 0;
      while (at < open.length && (open[at] as number) < part.minTimeMs) at++;
      final += at;
      for (let i = 0; i < times.length; i++) {
        const timeMs = times[i] as number;
        const isSkipped = skipsNaN && Number.isNaN(values[i]);
        if (isSkipped || timeMs < part.minTimeMs || timeMs > part.maxTimeMs) continue;
        while (at < open.length && (open[at] as number) < timeMs) union.push(open[at++] as number);
        if (at < open.length && open[at] === timeMs) at++;
        union.push(timeMs);
      }
      open = at === open.length ? union : union.concat(open.slice(at));
    }
    return final + open.length;
  }
}

function isCopy(a: ChunkPart, b: ChunkPart): boolean {
  return (
    a.minTimeMs === b.minTimeMs &&
    a.maxTimeMs === b.maxTimeMs &&
    a.cutBy === b.cutBy &&
    a.set.chunkEncodings[a.chunk] === b.set.chunkEncodings[b.chunk] &&
    Buffer.compare(chunkBytes(a.set, a.chunk), chunkBytes(b.set, b.chunk)) === 0
  );
}

function countWholeWindows(part: ChunkPart, resolutionMs: number): number {
  const { times, values } = windowCounts(part.set, part.chunk);
  const chunkStartMs = part.set.chunkMinTimesMs[part.chunk] as number;
  return times.reduce((sum, endMs, i) => {
    const startMs = Math.max(chunkStartMs, Math.floor(endMs / resolutionMs) * resolutionMs);
    return startMs >= part.minTimeMs && endMs <= part.maxTimeMs ? sum + (values[i] as number) : sum;
  }, 0);
}

function describeProblem({ block, set, chunk, cutBy }: ChunkPart): string {
  const why =
    cutBy === undefined
      ? "it overlaps a different chunk of the series"
      : `a ${cutBy} covers only part of it`;
  const remedy =
    cutBy === undefined
      ? ""
      : ". To finish, delete the series over the whole time range of the chunk";
  return `block ${block.meta.ulid}: ${describeOpaqueChunk(set, chunk)}, and ${why}. Such a chunk can only be copied or deleted whole, so the block is kept unchanged${remedy}`;
}
