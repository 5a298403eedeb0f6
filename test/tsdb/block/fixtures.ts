import type { Labels } from "../../../src/model/labels.ts";
import type { Block } from "../../../src/tsdb/block/block.ts";
import { type BlockDescription, writeBlock } from "../../../src/tsdb/block/block-writer.ts";
import { openLocalBlock } from "../../../src/tsdb/block/local-block.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import type { SeriesFixture } from "../../testkit/series-set.ts";
import { compareLabels, seriesSource } from "../../testkit/series-source.ts";

export const ULID = "01MA5AYCAMSZRGM5FYASNCY8GF";

export const NO_LIMITS = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };

export function description(minTimeMs: number, maxTimeMs: number): BlockDescription {
  return {
    ulid: ULID,
    minTimeMs,
    maxTimeMs,
    compaction: { level: 1, sources: [ULID] },
    thanos: { labels: {}, resolutionMs: 0, source: "test" },
  };
}

/** Written, and opened again. */
export async function blockOf(
  fixtures: readonly SeriesFixture[],
  { segmentBytesMax = 2 ** 29, batchSize = 3, disk = new MemoryFileSystem(), isOwn = false } = {},
): Promise<Block> {
  const source = seriesSource(fixtures, batchSize);
  await writeBlock(disk, "block", source, description(0, 10_000), { segmentBytesMax });
  return (await openLocalBlock(disk, "block", isOwn ? { repair: false } : {})).block;
}

export function recordOf(labels: Labels): Record<string, string> {
  return Object.fromEntries(labels.map(({ name, value }) => [name, value]));
}

export function byLabels(a: { readonly labels: Labels }, b: { readonly labels: Labels }): number {
  return compareLabels(recordOf(a.labels), recordOf(b.labels));
}
