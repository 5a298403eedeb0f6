/** Reads all of a block that another program wrote. Runs in a thread of the compactor. */
import { CorruptionError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import { SHARD_LABEL, shardNamed } from "../../blocks/own-labels.ts";
import {
  CHUNK_ENCODING,
  type EncodedSeriesSet,
  isSampleEncoding,
} from "../../storage/encoded-series.ts";
import { type SeriesShard, shardOfSeries } from "../../storage/series-shard.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { openLocalBlock } from "../../tsdb/block/local-block.ts";
import { PostingsCheck } from "../../tsdb/block/postings-check.ts";
import { decodeWholeChunk, representedSamples } from "../../tsdb/block/sample-counts.ts";
import { StructureCheck } from "../jobs/verify-block.ts";

export interface VerifyTask {
  readonly verify: string;
  readonly decodesChunks: boolean;
  /** The block is in the bucket already, and only has to be readable. */
  readonly isStored?: boolean;
  /** As in `Task`. */
  readonly symbolBytesMax?: number;
}

/** Never in a raw block that Prometheus wrote. */
const OWN_ENCODINGS: ReadonlySet<number> = new Set([
  CHUNK_ENCODING.raw,
  CHUNK_ENCODING.windows,
  CHUNK_ENCODING.packed,
  CHUNK_ENCODING.aggregates,
]);

/** Resolves with its meta.json, with the counts that were found: other programs may leave them out. */
export async function verifyUpload(files: FileSystem, task: VerifyTask): Promise<BlockMeta> {
  const local = await openLocalBlock(files, task.verify, { symbolBytesMax: task.symbolBytesMax });
  try {
    const block = local.block.withoutTombstones();
    const shard = shardNamed(block.meta.thanos?.labels[SHARD_LABEL] ?? "");
    const structure = new StructureCheck(block.meta, task.verify);
    const postings = new PostingsCheck(block);
    const stats = { numSamples: 0, numSeries: 0, numChunks: 0 };
    const check = (problem: string | undefined): void => {
      if (problem === undefined) return;
      throw new CorruptionError(`invalid block: ${problem}`, {
        file: task.verify,
        offsetBytes: 0,
      });
    };
    for await (const { set, refs } of block.scan()) {
      postings.addSeries(set, refs);
      if (task.isStored) continue;
      structure.add(set);
      for (let series = 0; series < set.seriesCount; series++)
        check(seriesProblem(set, series, shard));
      const chunkCount = set.chunkOffsets[set.seriesCount] as number;
      for (let chunk = 0; chunk < chunkCount; chunk++) {
        check(chunkProblem(set, chunk, task.decodesChunks));
        stats.numSamples += representedSamples(set, chunk);
      }
      stats.numSeries += set.seriesCount;
      stats.numChunks += chunkCount;
    }
    await postings.finish();
    return task.isStored ? block.meta : { ...block.meta, stats };
  } finally {
    await local.close();
  }
}

function seriesProblem(
  set: EncodedSeriesSet,
  series: number,
  shard: SeriesShard | undefined,
): string | undefined {
  const { labels, labelOffsets } = set;
  // Symbols are numbered in byte order.
  for (
    let i = (labelOffsets[series] as number) + 1;
    i < (labelOffsets[series + 1] as number);
    i++
  ) {
    if ((labels[2 * i] as number) <= (labels[2 * i - 2] as number)) {
      return "the labels of a series are out of order or repeated";
    }
  }
  // A sharded query would not look for it in this block.
  if (shard !== undefined && shardOfSeries(set, series, shard.count) !== shard.index) {
    return `a series does not belong to the shard that ${SHARD_LABEL} names`;
  }
  return undefined;
}

function chunkProblem(set: EncodedSeriesSet, chunk: number, decodes: boolean): string | undefined {
  const encoding = set.chunkEncodings[chunk] as number;
  if (OWN_ENCODINGS.has(encoding)) return `a chunk has the encoding ${encoding}`;
  if (!decodes || !isSampleEncoding(encoding)) return undefined;
  const { times } = decodeWholeChunk(set, chunk);
  if (times[0] !== set.chunkMinTimesMs[chunk] || times.at(-1) !== set.chunkMaxTimesMs[chunk]) {
    return "the samples of a chunk do not have the time range that the index gives it";
  }
  const isRepeated = times.some((time, i) => time === times[i - 1]);
  return isRepeated ? "a chunk has two samples with one timestamp" : undefined;
}
