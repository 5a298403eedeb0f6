/** Sizes just past the limits of argument spreads and of keys packed into a double. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { BlockWriter } from "../../../src/tsdb/block/block-writer.ts";
import { LabelPairs } from "../../../src/tsdb/block/label-pairs.ts";
import { openLocalBlock } from "../../../src/tsdb/block/local-block.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import { readSeriesSet } from "../../testkit/read-series-set.ts";
import { seriesSet } from "../../testkit/series-set.ts";
import { columnsOf } from "../../testkit/xor.ts";
import { blockOf, description, NO_LIMITS } from "./fixtures.ts";

test("a block with 4.3 million symbols is written and queried [slow]", async () => {
  const disk = new MemoryFileSystem();
  const writer = await BlockWriter.create(disk, "block");
  const symbol = Buffer.alloc(4);
  for (let i = 0; i < 4_300_000; i++) {
    symbol.writeUInt32BE(i);
    writer.addSymbols([symbol]);
  }
  writer.addSymbols([Buffer.from("a"), Buffer.from("job")]);
  await writer.add(
    seriesSet([{ labels: { job: "a" }, chunks: [{ columns: columnsOf([[1, 7]]) }] }]),
  );
  await writer.finish(description(0, 10));
  const { block } = await openLocalBlock(disk, "block");
  const matchers = [{ type: "=", name: "job", value: "a" }] as const;
  const set = await block.select({ matchers, minTimeMs: 0, maxTimeMs: 10, limits: NO_LIMITS });
  assert.deepEqual({ ...readSeriesSet(set) }, { "job=a": [[1, "7"]] });
});

test("label pairs keep their values past 2^21 label names [slow]", () => {
  const pairs = new LabelPairs();
  const last = 2 ** 21 + 1;
  for (let name = 0; name <= last; name++) pairs.intern(name, 2 ** 31 + 1);
  const sorted = pairs.sorted();
  assert.deepEqual(
    [sorted.pairs[last], sorted.names[last], sorted.values[last]],
    [last, last, 2 ** 31 + 1],
  );
});

test("a scan reads large chunks a few megabytes at a time, wherever they are in the block", async () => {
  const columns = columnsOf([[1, 7]]);
  const large = { columns, encoding: 3, bytes: new Uint8Array(100_000) };
  const ids = Array.from({ length: 1200 }, (_, i) => `${1000 + i}`);
  const block = await blockOf(
    ids.map((id, i) => ({ labels: { id }, chunks: [i >= 500 && i < 700 ? large : { columns }] })),
    { batchSize: 100, isOwn: true },
  );
  const batches = await Array.fromAsync(block.scan());
  assert.deepEqual(
    batches.flatMap(({ refs }) => [...refs]),
    [...(await block.refs([]))],
  );
  const sizes = batches.map(({ set }) => set.chunkByteLengths.reduce((a, b) => a + b));
  assert.ok(Math.max(...sizes) < 9e6 && sizes.length < 8, sizes.join());
});
