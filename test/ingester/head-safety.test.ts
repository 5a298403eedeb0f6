import assert from "node:assert/strict";
import { test } from "node:test";
import type { EncodedSeriesSet } from "../../src/storage/encoded-series.ts";
import { BlockWriter } from "../../src/tsdb/block/block-writer.ts";
import { ChunkMerger } from "../../src/tsdb/block/merge-chunks.ts";
import type { BatchSeries } from "../testkit/series-batch.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

function pods(from: number, count: number, samples = 1): BatchSeries[] {
  return Array.from({ length: count }, (_, i) => ({
    labels: { __name__: "m", pod: `p${from + i}` },
    samples: Array.from({ length: samples }, (_, k) => [1000 * (k + 1), from + i] as const),
  }));
}

const FAULTS: Record<string, (set: EncodedSeriesSet) => EncodedSeriesSet> = {
  "a wrong label": (set) => ({ ...set, labels: set.labels.with(-1, set.labels.at(-2)!) }),
  "a missing chunk": (set) => ({
    ...set,
    chunkOffsets: set.chunkOffsets.with(-1, set.chunkOffsets.at(-1)! - 1),
  }),
  "a missing series": (set) => ({
    ...set,
    chunkOffsets: set.chunkOffsets.with(-1, set.chunkOffsets.at(-2)!),
  }),
};

for (const [what, fault] of Object.entries(FAULTS)) {
  test(`a block with ${what} is discarded and counted, and the head keeps its samples`, async (context) => {
    const fixture = await IngesterFixture.start();
    await fixture.push("a", pods(0, 3, 130));
    const before = await fixture.read("a");
    const merge = context.mock.method(ChunkMerger.prototype, "merge", fault);
    await assert.rejects(fixture.flush(), { code: "block-verification" });
    assert.match(
      await fixture.registry.metrics(),
      /^muninn_ingester_block_verification_failures_total 1$/m,
    );
    assert.deepEqual(await fixture.files.list("/data/tsdb/a"), ["chunks_head"]);
    assert.deepEqual(await fixture.read("a"), before);
    merge.mock.restore();
    await fixture.flush();
    assert.equal(fixture.ingester.status.tenants[0]?.seriesCount, 0);
    assert.deepEqual(await fixture.read("a"), before);
  });
}

for (const onCorruption of ["fail", "quarantine"] as const) {
  test(`a corrupt head chunk does not reach a block (${onCorruption})`, async (context) => {
    const fixture = await IngesterFixture.start({ wal: { onCorruption } });
    await fixture.push("a", pods(0, 2, 130));
    // A failed attempt puts all chunks on the disk.
    context.mock.method(BlockWriter, "create", () => Promise.reject(new Error("no")), { times: 1 });
    await assert.rejects(fixture.flush());
    fixture.files.corrupt("/data/tsdb/a/chunks_head/000001", 16 + 63 + 24 + 6, 1);
    if (onCorruption === "fail") {
      await assert.rejects(fixture.flush(), /000001 at byte 103: the checksum/);
      assert.equal(fixture.ingester.status.tenants[0]?.seriesCount, 2);
      return;
    }
    await fixture.flush();
    assert.deepEqual(
      Object.values(await fixture.read("a")).map(({ length }) => length),
      [10, 130],
    );
    assert.match(JSON.stringify(fixture.logger.lines), /"skippedChunks":1/);
  });
}

test("a full head refuses pushes, answers reads, restarts, and takes pushes again after a flush [slow]", async () => {
  const ingester = { headMemoryBytesMax: 2 ** 20 };
  const fixture = await IngesterFixture.start({ ingester });
  let count = 0;
  await assert.rejects(
    async () => {
      for (; count < 10_000; count += 20) await fixture.push("a", pods(count, 20));
    },
    { code: "head-full" },
  );
  const stored = await fixture.read("a");
  for (let i = 0; i < count; i++)
    assert.deepEqual(stored[`__name__=m,pod=p${i}`], [[1000, `${i}`]]);
  const restarted = await IngesterFixture.start({ ingester, files: fixture.files.copy(), seed: 2 });
  for (const one of [fixture, restarted]) {
    await one.flush();
    assert.equal(one.ingester.status.tenants[0]?.seriesCount, 0);
    assert.deepEqual(await one.read("a"), stored);
    await one.push("a", pods(count, 20));
    const again = await IngesterFixture.start({ ingester, files: one.files.copy(), seed: 3 });
    assert.equal(Object.keys(await again.read("a")).length, count + 20);
  }
});
