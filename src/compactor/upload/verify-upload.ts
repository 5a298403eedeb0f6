/** Reads all of a block that another program wrote. Runs in a thread of the compactor. */
import { maxOf, minOf } from "../../base/arrays.ts";
import { CorruptionError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import { SHARD_LABEL, shardNamed } from "../../blocks/own-labels.ts";
import { CHUNK_ENCODING, type EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { type SeriesShard, shardOfSeries } from "../../storage/series-shard.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { openLocalBlock } from "../../tsdb/block/local-block.ts";
import { ChunkMerger } from "../../tsdb/block/merge-chunks.ts";
import { checkForeignPostings } from "../../tsdb/block/postings-check.ts";
import { representedSamples } from "../../tsdb/block/sample-counts.ts";
import { UncountedParts } from "../../tsdb/block/uncounted-parts.ts";

export interface VerifyTask {
  readonly verify: string;
  readonly decodesChunks: boolean;
  /** The block is in the bucket already, and only has to be readable. */
  readonly isStored?: boolean;
  /** The series that can be read become a new block, which is checked in place of this one. */
  readonly copyTo?: { readonly directory: string; readonly ulid: string };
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

/**
 * Resolves with its meta.json, with the counts that were found and a time range that covers its chunks. The block is stored as it
 * was sent, so only flaws that queries repair are accepted.
 */
export async function verifyUpload(files: FileSystem, task: VerifyTask): Promise<BlockMeta> {
  const local = await openLocalBlock(files, task.verify, {
    symbolBytesMax: task.symbolBytesMax,
    repair: { skipsChunks: !task.decodesChunks, keepsChunkTimes: true },
  });
  try {
    const block = local.block.withoutTombstones();
    const shard = shardNamed(block.meta.thanos?.labels[SHARD_LABEL] ?? "");
    const merger = new ChunkMerger();
    const stats = { numSamples: 0, numSeries: 0, numChunks: 0 };
    const uncounted = new UncountedParts();
    let { minTimeMs, maxTimeMs } = block.meta;
    for await (const { set } of block.scan()) {
      if (task.isStored) continue;
      const problem = problemOf(set, shard);
      if (problem !== undefined) {
        const where = { file: task.verify, offsetBytes: 0 };
        throw new CorruptionError(`invalid block: ${problem}`, where);
      }
      const distinct = merger.merge(set);
      uncounted.add(distinct);
      for (let chunk = 0; chunk < distinct.chunkEncodings.length; chunk++) {
        stats.numSamples += representedSamples(distinct, chunk);
      }
      minTimeMs = Math.min(minTimeMs, minOf(set.chunkMinTimesMs));
      maxTimeMs = Math.max(maxTimeMs, maxOf(set.chunkMaxTimesMs) + 1);
      stats.numSeries += set.seriesCount;
      stats.numChunks += set.chunkEncodings.length;
    }
    await checkForeignPostings(block);
    if (task.isStored) return block.meta;
    return { ...block.meta, minTimeMs, maxTimeMs, stats: { ...stats, ...uncounted.stats } };
  } finally {
    await local.close();
  }
}

function problemOf(set: EncodedSeriesSet, shard: SeriesShard | undefined): string | undefined {
  const encoding = set.chunkEncodings.find((one) => OWN_ENCODINGS.has(one));
  if (encoding !== undefined) return `a chunk has the encoding ${encoding}`;
  if (minOf(set.chunkMinTimesMs) < 0) return "a chunk begins before 1970";
  for (let series = 0; shard !== undefined && series < set.seriesCount; series++) {
    // A sharded query would not look for it in this block.
    if (shardOfSeries(set, series, shard.count) !== shard.index) {
      return `a series does not belong to the shard that ${SHARD_LABEL} names`;
    }
  }
  return undefined;
}
