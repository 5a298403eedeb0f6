/** Writes copied samples as a block. Runs in the thread that writes the blocks of cuts. */

import { maxOf, minOf } from "../../base/arrays.ts";
import type { FileSystem } from "../../base/file-system.ts";
import { finish } from "../../base/work.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { mergeSeriesSets } from "../../storage/merge.ts";
import { withSeries } from "../../storage/series-shard.ts";
import { BlockDigest, seriesIdOf, verifyWrittenBlock } from "../../tsdb/block/block-digest.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { writeBlock } from "../../tsdb/block/block-writer.ts";
import { byMajority } from "../../tsdb/block/majority.ts";
import { ChunkMerger } from "../../tsdb/block/merge-chunks.ts";
import { representedSamples } from "../../tsdb/block/sample-counts.ts";
import { sortTexts } from "../../tsdb/cut/sort-texts.ts";
import { REPAIR_HINT } from "./repair-hint.ts";

export interface RepairedBlockJob {
  /** Not all empty. Series come in any order, and in any number of sets. */
  readonly sets: readonly EncodedSeriesSet[];
  /** Deletions have narrowed the time ranges of chunks, which still hold the deleted samples. */
  readonly isClipped: boolean;
  readonly ulid: string;
  readonly directory: string;
}

/** The sets may be empty afterwards. */
export type WriteRepairedBlock = (job: RepairedBlockJob) => Promise<BlockMeta>;

/** The block is on disk and verified when this resolves. */
export async function writeRepairedBlock(
  job: RepairedBlockJob,
  files: FileSystem,
): Promise<BlockMeta> {
  const { ulid, directory } = job;
  const merged = mergeSeriesSets(job.sets, byMajority());
  const { texts, rankOf } = rankSymbols(merged);
  const sorted = finish(withSeries(merged, labelOrder(merged, rankOf)));
  const clipped = new Uint8Array(sorted.chunkEncodings.length).fill(job.isClipped ? 1 : 0);
  const set = new ChunkMerger().merge(sorted, { clipped });
  const source = {
    async *symbols(): AsyncGenerator<Uint8Array[]> {
      yield texts;
    },
    async *batches(): AsyncGenerator<EncodedSeriesSet> {
      yield set;
    },
  };
  const meta = await writeBlock(files, directory, source, {
    ulid,
    minTimeMs: minOf(merged.chunkMinTimesMs),
    maxTimeMs: maxOf(merged.chunkMaxTimesMs) + 1,
    compaction: { level: 1, sources: [ulid], hints: [REPAIR_HINT] },
    thanos: { labels: {}, resolutionMs: 0, source: "receive" },
  });
  await verifyWrittenBlock(files, directory, digestOf(set));
  return meta;
}

/** The texts that labels use, in byte order and each once, and the place of each used symbol among them. */
function rankSymbols({ labels, symbolBytes, symbolOffsets }: EncodedSeriesSet): {
  texts: Uint8Array[];
  rankOf: Uint32Array;
} {
  const isUsed = new Uint8Array(symbolOffsets.length - 1);
  for (const symbol of labels) isUsed[symbol] = 1;
  const used = Uint32Array.from(isUsed.keys()).filter((symbol) => isUsed[symbol] === 1);
  const starts = used.map((symbol) => symbolOffsets[symbol] as number);
  const lengths = used.map(
    (symbol, i) => (symbolOffsets[symbol + 1] as number) - (starts[i] as number),
  );
  const bufferOf = new Uint32Array(used.length);
  const { order, isRepeat } = sortTexts({ buffers: [symbolBytes], bufferOf, starts, lengths });
  const texts: Uint8Array[] = [];
  const rankOf = new Uint32Array(isUsed.length);
  order.forEach((text, place) => {
    const start = starts[text] as number;
    const end = start + (lengths[text] as number);
    if (isRepeat[place] === 0) texts.push(symbolBytes.subarray(start, end));
    rankOf[used[text] as number] = texts.length - 1;
  });
  return { texts, rankOf };
}

function labelOrder(set: EncodedSeriesSet, rankOf: Uint32Array): Uint32Array {
  const { labelOffsets } = set;
  const ranks = set.labels.map((symbol) => rankOf[symbol] as number);
  return Uint32Array.from({ length: set.seriesCount }, (_, series) => series).sort((a, b) => {
    const aFrom = 2 * (labelOffsets[a] as number);
    const bFrom = 2 * (labelOffsets[b] as number);
    const aLength = 2 * (labelOffsets[a + 1] as number) - aFrom;
    const bLength = 2 * (labelOffsets[b + 1] as number) - bFrom;
    for (let i = 0; i < aLength && i < bLength; i++) {
      const order = (ranks[aFrom + i] as number) - (ranks[bFrom + i] as number);
      if (order !== 0) return order;
    }
    return aLength - bLength;
  });
}

function digestOf(set: EncodedSeriesSet): BlockDigest {
  const digest = new BlockDigest();
  for (let series = 0; series < set.seriesCount; series++) {
    let count = 0;
    const end = set.chunkOffsets[series + 1] as number;
    for (let chunk = set.chunkOffsets[series] as number; chunk < end; chunk++) {
      count += representedSamples(set, chunk);
    }
    digest.addId(seriesIdOf(set, series), count);
  }
  return digest;
}
