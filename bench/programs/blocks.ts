/** How many bytes a sample takes in a block: ours, and the one that Prometheus makes of the same samples. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createWriteStream } from "node:fs";
import { mkdtemp, readdir, rm, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { promisify } from "node:util";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";
import { writeBlock } from "../../src/tsdb/block/block-writer.ts";
import {
  type BlockLoad,
  blockSource,
  loadSeries,
  sampleTimeMs,
  sampleValue,
} from "../loadgen/block-source.ts";
import { MUNINN } from "../servers/kinds.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

/** Its name among the servers. */
const PROMETHEUS = "Prometheus";
const ROUNDS = 60;
const RANGE_MS = 7_200_000;
const START_MS = 1_765_994_400_000 - (1_765_994_400_000 % RANGE_MS);
const ULID = "01HZZZZZZZ0000000000000001";

const ROW = {
  id: "block-bytes",
  what: "Index and chunk size per sample, block of 100,000 series × 60 samples",
  unit: "B",
  budget: 4.7,
};

export const blocks: BenchProgram = {
  name: "blocks",
  what: "bytes a sample in a block, beside promtool's block of the same samples",
  async run({ servers, table, scale }: BenchContext) {
    const seriesCount = scaled(100_000, scale, 500);
    const load = { profile: `mixed:${seriesCount}`, rounds: ROUNDS, startMs: START_MS };
    const folder = await mkdtemp(join(tmpdir(), "muninn-bench-blocks-"));
    try {
      const ours = join(folder, ULID);
      const { stats } = await writeBlock(new NodeFileSystem(), ours, blockSource(load), {
        ulid: ULID,
        minTimeMs: START_MS,
        maxTimeMs: START_MS + RANGE_MS,
        compaction: { level: 1, sources: [ULID] },
        thanos: { labels: {}, resolutionMs: 0, source: "bench" },
      });
      const samples = seriesCount * ROUNDS;
      assert.equal(stats.numSamples, samples);
      table.add(MUNINN.name, ROW, (await blockBytes(ours)) / samples);
      if (!servers.some(({ name }) => name === PROMETHEUS)) return;
      table.add(PROMETHEUS, ROW, (await promtoolBytes(load, folder)) / samples);
    } finally {
      await rm(folder, { recursive: true, force: true });
    }
  },
};

async function promtoolBytes(load: BlockLoad, folder: string): Promise<number> {
  const [text, output] = [join(folder, "samples.txt"), join(folder, "prometheus")];
  await pipeline(Readable.from(openMetrics(load)), createWriteStream(text));
  const words = ["tsdb", "create-blocks-from", "openmetrics", text, output];
  await promisify(execFile)("promtool", words);
  const sizes = (await readdir(output)).map((name) => blockBytes(join(output, name)));
  assert.equal(sizes.length, 1, "the samples are of one block's time");
  return (await Promise.all(sizes)).reduce((sum, size) => sum + size, 0);
}

function* openMetrics(load: BlockLoad): Generator<string> {
  for (const series of loadSeries(load)) {
    const name = series.labels.find(([label]) => label === "__name__")?.[1];
    const labels = series.labels
      .filter(([label]) => label !== "__name__")
      .map(([label, value]) => `${label}="${value}"`);
    const head = `${name}{${labels.join(",")}}`;
    const lines = Array.from({ length: load.rounds }, (_, round) => {
      // Seconds, of which promtool cuts what is below a millisecond: half of one saves it from rounding.
      const seconds = (sampleTimeMs(series, round, load) / 1000).toFixed(3);
      return `${head} ${sampleValue(series, round)} ${seconds}5\n`;
    });
    yield lines.join("");
  }
  yield "# EOF\n";
}

/** What meta.json takes does not grow with the samples. */
async function blockBytes(directory: string): Promise<number> {
  const segments = (await readdir(join(directory, "chunks"))).map((name) => `chunks/${name}`);
  const sizes = ["index", ...segments].map(
    async (path) => (await stat(join(directory, path))).size,
  );
  return (await Promise.all(sizes)).reduce((sum, size) => sum + size, 0);
}
