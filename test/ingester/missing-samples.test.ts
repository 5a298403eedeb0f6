import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { MissingSamples } from "../../src/replication/repair/missing-samples.ts";
import { writeRepairedBlock } from "../../src/replication/repair/write-repaired-block.ts";
import { openLocalBlock } from "../../src/tsdb/block/local-block.ts";
import { chunksOf } from "../../src/tsdb/block/series-chunks.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import {
  meanings,
  mixedChunks,
  mixedSeries,
  replica,
  storedSamples,
  withoutGaps,
} from "../testkit/mixed-series.ts";
import { seriesSet } from "../testkit/series-set.ts";
import { ULID } from "../tsdb/block/fixtures.ts";

test("repair stores exactly the floats and histograms that two peers have and this replica lacks [slow]", async () => {
  const missing = new MissingSamples();
  const span = { minTimeMs: 15, maxTimeMs: 350 };
  await fc.assert(
    fc.property(mixedSeries, fc.tuple(replica, replica, replica), async (truth, replicas) => {
      const [own, ...pages] = replicas.map(({ gaps, samplesMax }) =>
        seriesSet([
          { labels: { a: "b" }, chunks: mixedChunks(withoutGaps(truth, gaps), samplesMax) },
        ]),
      );
      const sets = pages.flatMap((page) => missing.of(page, [chunksOf(own!, 0, span)], span) ?? []);
      const expected = truth.filter(([timeMs], i) => {
        const [isMissing, ...peersLack] = replicas.map(({ gaps }) => gaps.includes(i));
        return isMissing && peersLack.includes(false) && timeMs >= 15 && timeMs <= 350;
      });
      assert.equal(sets.length === 0, expected.length === 0);
      if (sets.length === 0) return;
      const disk = new MemoryFileSystem();
      await writeRepairedBlock({ sets, isClipped: false, ulid: ULID, directory: "block" }, disk);
      const [set] = await Array.fromAsync((await openLocalBlock(disk, "block")).block.batches());
      assert.deepEqual(meanings(storedSamples(set)), meanings(expected));
    }),
    { numRuns: 60 },
  );
});

test("repair copies the value that most peers have", async () => {
  const sets = [9, 5, 5].map((value) =>
    seriesSet([{ labels: { a: "b" }, chunks: mixedChunks([[10, value]]) }]),
  );
  const disk = new MemoryFileSystem();
  await writeRepairedBlock({ sets, isClipped: false, ulid: ULID, directory: "block" }, disk);
  const [set] = await Array.fromAsync((await openLocalBlock(disk, "block")).block.batches());
  assert.deepEqual(storedSamples(set), [[10, 5]]);
});
