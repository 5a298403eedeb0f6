/** Reads a block of the source, a batch at a time and without its deleted samples. */
import { maxOf, minOf } from "../../../base/arrays.ts";
import { ByteWriter } from "../../../base/byte-writer.ts";
import { OpError } from "../../../base/errors.ts";
import type { TimeRange } from "../../../base/time-range.ts";
import type { EncodedSeriesSet } from "../../../storage/encoded-series.ts";
import { Block } from "../../../tsdb/block/block.ts";
import type { Repair } from "../../../tsdb/block/block-scan.ts";
import { ChunkMerger } from "../../../tsdb/block/merge-chunks.ts";
import { chunksOf } from "../../../tsdb/block/series-chunks.ts";
import { harmless } from "../table.ts";
import type { DaySplitter } from "./day-splitter.ts";
import { samplesIn } from "./part-block.ts";
import type { SourceBlock } from "./source.ts";

const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };
/** A larger symbol table is read in pieces, which is slower. */
const SYMBOLS_IN_MEMORY_BYTES_MAX = 32 << 20;
const NAMED_SERIES_MAX = 20;

/** The upload need not decode what the verification found nothing in. */
const flawless = new WeakSet<SourceBlock>();

export interface Counts {
  readonly series: number;
  readonly samples: number;
}

export interface Verified extends Counts {
  /** Of its chunks, which may lie outside the range in meta.json. */
  readonly range: TimeRange;
}

/** Called with the share of the work that is done, from 0 to 1. */
export type OnProgress = (share: number) => void;

export function sizeBytesOf({ index, segments }: SourceBlock): number {
  return segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, index.sizeBytes);
}

/**
 * Reads and decodes all of the block, and counts the distinct samples that tombstones leave. `onLoss` gets a text that names the
 * series which cannot be read. Postings are not compared with the series, since the import writes new ones. Throws an OpError
 * if nothing can be read.
 */
export async function verifyBlock(
  source: SourceBlock,
  onProgress: OnProgress,
  onLoss: (text: string) => void,
): Promise<Verified> {
  const named: string[] = [];
  let [series, samples, unreadable] = [0, 0, 0];
  const range = { minTimeMs: Infinity, maxTimeMs: -Infinity };
  const onUnreadable = (name: string, reason: string): void => {
    if (unreadable++ < NAMED_SERIES_MAX) named.push(harmless(`${name}: ${reason}`));
  };
  for await (const set of batchesOf(source, onProgress, { onUnreadable })) {
    samples += samplesIn(set);
    range.minTimeMs = Math.min(range.minTimeMs, minOf(set.chunkMinTimesMs));
    range.maxTimeMs = Math.max(range.maxTimeMs, maxOf(set.chunkMaxTimesMs));
    for (let i = 0; i < set.seriesCount; i++) {
      if (set.chunkOffsets[i] !== set.chunkOffsets[i + 1]) series++;
    }
  }
  if (unreadable > 0 && series === 0) {
    throw new OpError("corruption", `none of its series can be read, such as ${named[0]}`);
  }
  if (unreadable > named.length) named.push(`and ${unreadable - named.length} more`);
  if (unreadable > 0) {
    const summary = `Left out ${unreadable} series of ${harmless(source.directory)} that cannot be read`;
    onLoss([summary, ...named].join("\n  "));
  }
  return { series, samples, range };
}

export async function splitBlock(
  source: SourceBlock,
  splitter: DaySplitter,
  onProgress: OnProgress,
): Promise<void> {
  const labels = new ByteWriter();
  // `verifyBlock` has named them, and a series that has become unreadable since shows in the counts.
  for await (const set of batchesOf(source, onProgress, { onUnreadable: () => undefined })) {
    for (let series = 0; series < set.seriesCount; series++) {
      labels.length = 0;
      writeSeriesLabels(set, series, labels);
      splitter.addChunks(labels.written, chunksOf(set, series, ALL_TIME));
      if (splitter.needsFlush) await splitter.flush();
    }
  }
}

/** As a day splitter takes them. */
export function writeSeriesLabels(set: EncodedSeriesSet, series: number, output: ByteWriter): void {
  const { symbolBytes, symbolOffsets, labelOffsets } = set;
  const first = labelOffsets[series] as number;
  const end = labelOffsets[series + 1] as number;
  output.uvarint(end - first);
  for (let i = 2 * first; i < 2 * end; i++) {
    const from = symbolOffsets[set.labels[i] as number] as number;
    const to = symbolOffsets[(set.labels[i] as number) + 1] as number;
    output.uvarint(to - from);
    output.appendPart(symbolBytes, from, to);
  }
}

async function* batchesOf(
  source: SourceBlock,
  onProgress: OnProgress,
  repair: Repair,
): AsyncGenerator<EncodedSeriesSet> {
  const block = await Block.open(source, {
    repair: { ...repair, skipsChunks: flawless.has(source) },
  });
  const merger = new ChunkMerger();
  const symbols = block.header.toc.series > SYMBOLS_IN_MEMORY_BYTES_MAX ? "per-batch" : "shared";
  let series = 0;
  for await (const { set, clipped } of block.scan(symbols)) {
    yield merger.merge(set, { clipped });
    series += set.seriesCount;
    onProgress(series / Math.max(series, source.meta.stats.numSeries, 1));
  }
  if (block.isFlawless) flawless.add(source);
}
