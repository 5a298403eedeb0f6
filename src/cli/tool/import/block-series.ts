/** Reads a block of the source, a batch at a time and without its deleted samples. */
import { ByteWriter } from "../../../base/byte-writer.ts";
import { StructureCheck } from "../../../compactor/jobs/verify-block.ts";
import type { EncodedSeriesSet } from "../../../storage/encoded-series.ts";
import { Block } from "../../../tsdb/block/block.ts";
import { ChunkMerger } from "../../../tsdb/block/merge-chunks.ts";
import { chunksOf } from "../../../tsdb/block/series-chunks.ts";
import type { DaySplitter } from "./day-splitter.ts";
import { samplesIn } from "./part-block.ts";
import type { SourceBlock } from "./source.ts";

const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };
/** A larger symbol table is read in pieces, which is slower. */
const SYMBOLS_IN_MEMORY_BYTES_MAX = 32 << 20;

export interface Counts {
  readonly series: number;
  readonly samples: number;
}

/** Called with the share of the work that is done, from 0 to 1. */
export type OnProgress = (share: number) => void;

export function sizeBytesOf({ index, segments }: SourceBlock): number {
  return segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, index.sizeBytes);
}

/**
 * Checks checksums, order and counts, and returns what tombstones leave. Postings are not compared with the series, since the
 * import writes new ones. Throws an OpError.
 */
export async function verifyBlock(source: SourceBlock, onProgress: OnProgress): Promise<Counts> {
  const structure = new StructureCheck({ ...source.meta, ...ALL_TIME }, source.directory);
  let [series, samples] = [0, 0];
  for await (const set of batchesOf(source, onProgress)) {
    structure.add(set);
    samples += samplesIn(set);
    for (let i = 0; i < set.seriesCount; i++) {
      if (set.chunkOffsets[i] !== set.chunkOffsets[i + 1]) series++;
    }
  }
  // Other programs may leave out the counts.
  const { numSeries, numChunks } = source.meta.stats;
  if (source.tombstones === undefined && numSeries > 0 && numChunks > 0) structure.finish();
  return { series, samples };
}

export async function splitBlock(
  source: SourceBlock,
  splitter: DaySplitter,
  onProgress: OnProgress,
): Promise<void> {
  const labels = new ByteWriter();
  for await (const set of batchesOf(source, onProgress)) {
    const { symbolBytes, symbolOffsets, labelOffsets } = set;
    for (let series = 0; series < set.seriesCount; series++) {
      const first = labelOffsets[series] as number;
      const end = labelOffsets[series + 1] as number;
      labels.length = 0;
      labels.uvarint(end - first);
      for (let i = 2 * first; i < 2 * end; i++) {
        const from = symbolOffsets[set.labels[i] as number] as number;
        const to = symbolOffsets[(set.labels[i] as number) + 1] as number;
        labels.uvarint(to - from);
        labels.appendPart(symbolBytes, from, to);
      }
      splitter.addChunks(labels.written, chunksOf(set, series, ALL_TIME));
      if (splitter.needsFlush) await splitter.flush();
    }
  }
}

async function* batchesOf(
  source: SourceBlock,
  onProgress: OnProgress,
): AsyncGenerator<EncodedSeriesSet> {
  const block = await Block.open(source);
  const merger = source.tombstones && new ChunkMerger();
  const symbols = block.header.toc.series > SYMBOLS_IN_MEMORY_BYTES_MAX ? "per-batch" : "shared";
  let series = 0;
  for await (const { set, clipped } of block.scan(symbols)) {
    yield merger?.merge(set, { clipped }) ?? set;
    series += set.seriesCount;
    onProgress(series / Math.max(series, source.meta.stats.numSeries, 1));
  }
}
