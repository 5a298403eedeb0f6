/** Writes raw blocks of a day each, as the compactor leaves them once it has merged the ingesters' uploads. */
import { randomInt } from "node:crypto";
import { join } from "node:path";
import { newUlid } from "../../src/base/ulid.ts";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";
import { writeBlock } from "../../src/tsdb/block/block-writer.ts";
import type { SeriesSource } from "../../src/tsdb/block/series-source.ts";
import { encodedSeries, mixedChunks } from "../../test/testkit/encoded-series.ts";
import { histogram } from "../../test/testkit/histograms.ts";
import { type ChunkFixture, seriesSet } from "../../test/testkit/series-set.ts";
import { hash2 } from "../loadgen/hash.ts";
import { DAY_MS, type Day, type Labels } from "./samples.ts";

const SERIES_PER_BATCH = 2000;
const HISTOGRAM_INTERVAL_MS = 60_000;
const HISTOGRAM_BUCKETS = 20;

export interface RawBlock {
  readonly startMs: number;
  readonly series: readonly { readonly labels: Labels; chunks(): readonly ChunkFixture[] }[];
}

export async function* floatBlocks(
  days: Iterable<Day> | AsyncIterable<Day>,
): AsyncGenerator<RawBlock> {
  for await (const { startMs, series } of days) {
    yield {
      startMs,
      series: series.map((one) => ({
        labels: one.labels,
        chunks: () => encodedSeries(one.labels, one.samples()).chunks,
      })),
    };
  }
}

/** Series `latency_seconds` of native histograms. */
export async function* histogramBlocks(
  seriesCount: number,
  days: number,
  endMs: number,
): AsyncGenerator<RawBlock> {
  const counts = Array.from({ length: seriesCount }, () => Array(HISTOGRAM_BUCKETS).fill(0));
  for (let startMs = endMs - days * DAY_MS; startMs < endMs; startMs += DAY_MS) {
    const series = counts.map((buckets: number[], id) => {
      const samples = Array.from({ length: DAY_MS / HISTOGRAM_INTERVAL_MS }, (_, round) => {
        for (const [i, count] of buckets.entries()) buckets[i] = count + (hash2(id, round, i) % 20);
        const sum = buckets.reduce((total, count, i) => total + count * 2 ** (i / 8), 0);
        const value = histogram({ schema: 3, positiveBuckets: [...buckets], sum });
        return [startMs + round * HISTOGRAM_INTERVAL_MS + id, value] as const;
      });
      const labels = { __name__: "latency_seconds", job: `job-${id % 4}`, pod: `pod-${id}` };
      return { labels, chunks: () => mixedChunks(samples) };
    });
    yield { startMs, series };
  }
}

/** Returns the number of samples. */
export async function writeRawBlocks(
  folder: string,
  blocks: AsyncIterable<RawBlock>,
): Promise<number> {
  let samples = 0;
  for await (const block of blocks) {
    const maxTimeMs = block.startMs + DAY_MS;
    const ulid = newUlid(maxTimeMs, { uint32: () => randomInt(2 ** 32) });
    const { stats } = await writeBlock(new NodeFileSystem(), join(folder, ulid), sourceOf(block), {
      ulid,
      minTimeMs: block.startMs,
      maxTimeMs,
      compaction: { level: 3, sources: [ulid] },
      thanos: { labels: {}, resolutionMs: 0, source: "bench" },
    });
    samples += stats.numSamples;
  }
  return samples;
}

function sourceOf({ series }: RawBlock): SeriesSource {
  const texts = new Set<string>();
  const sorted = series
    .map((one) => {
      const pairs = Object.entries(one.labels).sort(([a], [b]) => (a < b ? -1 : 1));
      for (const [name, value] of pairs) texts.add(name).add(value);
      return { one, key: Buffer.from(pairs.flat().join("\u0000")) };
    })
    .sort((a, b) => a.key.compare(b.key));
  return {
    async *symbols() {
      yield Array.from(texts, (text) => Buffer.from(text)).sort((a, b) => a.compare(b));
    },
    async *batches() {
      for (let from = 0; from < sorted.length; from += SERIES_PER_BATCH) {
        const batch = sorted.slice(from, from + SERIES_PER_BATCH);
        yield seriesSet(batch.map(({ one }) => ({ labels: one.labels, chunks: one.chunks() })));
      }
    },
  };
}
