/** The thread that writes blocks, on a real disk. */
import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { Registry } from "prom-client";
import { openCutThread } from "../../src/ingester/cut-thread.ts";
import { PatternCache } from "../../src/model/compiled-matcher.ts";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";
import { openLocalBlock } from "../../src/tsdb/block/local-block.ts";
import { Head } from "../../src/tsdb/head/head.ts";
import { HeadChunkFiles } from "../../src/tsdb/head-chunks/head-chunk-files.ts";
import { headChunkMetrics } from "../../src/tsdb/head-chunks/metrics.ts";
import { DEFAULT_HEAD_CHUNK_OPTIONS } from "../../src/tsdb/head-chunks/options.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import { seriesBatch } from "../testkit/series-batch.ts";
import { TestClock } from "../testkit/test-clock.ts";

const RANGE = 7200_000;
const ULID = "01HF0000000000000000000000";

test("a thread writes the blocks of a cut, and ends when it is closed [slow]", async (context) => {
  const directory = await mkdtemp(join(tmpdir(), "muninn-cut-"));
  context.after(() => rm(directory, { recursive: true }));
  const files = new NodeFileSystem();
  const chunkFiles = await HeadChunkFiles.open(
    join(directory, "chunks_head"),
    DEFAULT_HEAD_CHUNK_OPTIONS,
    {
      files,
      clock: new TestClock(),
      logger: new MemoryLogger(),
      metrics: headChunkMetrics(new Registry()),
    },
  );
  const options = { chunkRangeMs: RANGE, seed: 1n, memoryBytesMax: 2 ** 30 };
  const head = new Head(options, chunkFiles, new PatternCache());
  const series = ["b", "a"].map((name) => ({
    labels: { __name__: name },
    samples: Array.from({ length: 300 }, (_, i): [number, number] => [i * 1000, i]),
  }));
  head.append(seriesBatch(series, true), { seriesMax: 0, outOfOrderWindowMs: 0 });
  const marked = await head.cut(
    RANGE,
    () => undefined,
    async () => undefined,
  );
  const piece = await marked.pieces.take(Infinity, async () => undefined);
  const cut = { ...piece!, chunkFiles: marked.chunkFiles };

  const thread = openCutThread();
  const block = {
    ulid: ULID,
    directory: join(directory, ULID),
    minTimeMs: 0,
    maxTimeMs: RANGE,
    isOutOfOrder: false,
    labels: {},
  };
  const wrong = structuredClone(cut);
  wrong.series[0]!.ids[0]!++;
  await assert.rejects(thread.writeCut({ cut: wrong, blocks: [block] }), {
    code: "block-verification",
  });
  const [meta] = await thread.writeCut({ cut, blocks: [block] });
  await thread.close();
  await chunkFiles.close();
  assert.equal(meta?.stats.numSamples, 600);

  const opened = await openLocalBlock(files, block.directory);
  const set = await opened.block.select({
    matchers: [],
    minTimeMs: 0,
    maxTimeMs: RANGE,
    limits: { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 },
  });
  await opened.close();
  const read = readSeriesSet(set);
  assert.deepEqual(Object.keys(read), ["__name__=a", "__name__=b"]);
  assert.equal(read["__name__=a"]?.length, 300);
});
