/** What the outputs of a job must contain, computed from its sources in a pass of its own. */
import { OpError } from "../../base/errors.ts";
import { isFloatEncoding, isSampleEncoding } from "../../storage/encoded-series.ts";
import { describeOpaqueChunk, opaqueEncoding } from "../../storage/opaque-chunks.ts";
import { shardOfSeries } from "../../storage/series-shard.ts";
import type { Block } from "../../tsdb/block/block.ts";
import { BlockDigest } from "../../tsdb/block/block-digest.ts";
import {
  decodeWholeChunk,
  representedSamples,
  samplesWithoutNaN,
  windowCounts,
} from "../../tsdb/block/sample-counts.ts";
import { joinedRanges } from "../../tsdb/block/tombstones.ts";
import { scanBeside } from "./merge-source.ts";
import type { SeriesCursor } from "./series-cursor.ts";
import type { SeriesEdits } from "./series-edits.ts";
import {
  type ChunkPart,
  eachStoredSeries,
  isCopy,
  overlappingParts,
  StoredSeries,
} from "./stored-series.ts";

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
  const sources = blocks.map((block) => new StoredSeries(block, scanBeside(block, blocks.length)));
  const counter = new SampleCounter(downsamples);
  await eachStoredSeries(sources, (members, id) => {
    const first = members[0] as SeriesCursor;
    const cuts = joinedRanges(edits?.cutsOf(first) ?? []);
    const parts: ChunkPart[] = [];
    for (const member of members) (sources[member.rank] as StoredSeries).take(member, cuts, parts);
    const shard = shardCount === 1 ? 0 : shardOfSeries(first.set, first.series, shardCount);
    (digests[shard] as BlockDigest).addId(id, counter.count(parts));
  });
  counter.throwIfUnsupported();
  return digests;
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
    return overlappingParts(parts).reduce((sum, group) => sum + this.#countOverlapping(group), 0);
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
