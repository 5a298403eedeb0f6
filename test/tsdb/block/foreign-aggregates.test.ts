/** Downsampled blocks that other programs wrote or added tombstones to. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { runTask } from "../../../src/compactor/jobs/task.ts";
import { chunkBytes, refuseUnknownEncodings } from "../../../src/storage/opaque-chunks.ts";
import { writeBlock } from "../../../src/tsdb/block/block-writer.ts";
import { openLocalBlock } from "../../../src/tsdb/block/local-block.ts";
import { formatTombstones } from "../../../src/tsdb/block/tombstones.ts";
import { downsample } from "../../../src/tsdb/downsample/downsample.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import { cutChunks } from "../../testkit/series-set.ts";
import { seriesSource } from "../../testkit/series-source.ts";
import { columnsOf, encodeXor } from "../../testkit/xor.ts";
import { pointsOf } from "../downsample/fixtures.ts";
import { description, NO_LIMITS } from "./fixtures.ts";

const RANGE = { minTimeMs: 0, maxTimeMs: 1000 };
const EVERYTHING = { ...RANGE, matchers: [], limits: NO_LIMITS };

function describedAt(resolutionMs: number) {
  return { ...description(0, 1000), thanos: { labels: {}, resolutionMs, source: "test" } };
}

/** The only batch of the block that a job makes of the block "in". */
async function afterJob(disk: MemoryFileSystem, downsampleToMs: number) {
  const answer = await runTask(disk, {
    range: RANGE,
    inputs: [{ ulid: "in", directory: "in" }],
    outputs: [{ directory: "out", description: describedAt(downsampleToMs || 100) }],
    edits: { deletions: [] },
    downsampleToMs,
  });
  assert.ok(answer.ok, JSON.stringify(answer));
  const [set] = await Array.fromAsync((await openLocalBlock(disk, "out")).block.batches());
  return set!;
}

test("a tombstone removes the windows it touches, in queries and in jobs", async () => {
  const disk = new MemoryFileSystem();
  const chunks = cutChunks(columnsOf(Array.from({ length: 59 }, (_, i) => [10 + 10 * i, 1])));
  const source = downsample(seriesSource([{ labels: { a: "b" }, chunks }]), {
    fromMs: 0,
    toMs: 100,
  });
  await writeBlock(disk, "in", source, describedAt(100));
  const [ref = 0] = await (await openLocalBlock(disk, "in")).block.refs([]);
  const tombstones = new Map([[ref, [{ minTimeMs: 250, maxTimeMs: 350 }]]]);
  await disk.writeFileAtomic("in/tombstones", formatTombstones(tombstones));
  const found = await (await openLocalBlock(disk, "in")).block.select(EVERYTHING);
  // Each part ends at its last sample, like a chunk that was never cut.
  assert.deepEqual([...found.chunkMinTimesMs, ...found.chunkMaxTimesMs], [10, 400, 190, 590]);
  const counts = async (toMs: number) =>
    pointsOf(await afterJob(disk, toMs)).flatMap(({ parts }) =>
      parts.count?.map(([, count]) => count),
    );
  assert.deepEqual(await counts(0), [9, 10, 10, 10]);
  assert.deepEqual(await counts(1000), [39]);
});

test("aggregates of native histograms fail a query by name and are copied intact", async () => {
  const disk = new MemoryFileSystem();
  const columns = columnsOf([[99, 5]]);
  const count = encodeXor(columns);
  const histogram = [3, 3, 0, 1, 9];
  const bytes = Uint8Array.from([count.length, 1, ...count, ...histogram, 0, 0, ...histogram]);
  const source = seriesSource([
    { labels: { a: "b" }, chunks: [{ columns, encoding: 255, bytes }] },
  ]);
  await writeBlock(disk, "in", source, describedAt(100));
  const found = await (await openLocalBlock(disk, "in")).block.select(EVERYTHING);
  assert.throws(
    () => refuseUnknownEncodings(found, RANGE),
    /series {a="b"} has .* \(downsampled native histogram of Thanos\)/,
  );
  for (const toMs of [0, 1000]) assert.deepEqual(chunkBytes(await afterJob(disk, toMs), 0), bytes);
});
