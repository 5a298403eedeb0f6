/** Blocks whose label texts do not fit the memory of a job. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SpareMemory } from "../../src/base/spare-memory.ts";
import { runTask } from "../../src/compactor/jobs/task.ts";
import { TaskMemory } from "../../src/compactor/jobs/task-memory.ts";
import { verifyOpenBlock } from "../../src/compactor/jobs/verify-block.ts";
import { writeBlock } from "../../src/tsdb/block/block-writer.ts";
import { openLocalBlock } from "../../src/tsdb/block/local-block.ts";
import { LOSSLESS_HINT } from "../../src/tsdb/block/lossless.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { seriesSource } from "../testkit/series-source.ts";
import { blockOf, description } from "../tsdb/block/fixtures.ts";
import { chunksOf, counter } from "./copy-tasks.ts";

const MIB = 2 ** 20;
const LONG_NAME = "n".repeat(200);

function seriesOf(count: number, text: (i: number) => string, fromMs = 0) {
  return Array.from({ length: count }, (_, i) => ({
    labels: { __name__: i % 3 === 0 ? "a" : "b", id: String(i), [LONG_NAME]: text(i) },
    chunks: chunksOf(counter(fromMs, 2, 1)),
  }));
}

/** Of 3 MB, in an order unlike that of the series. Some lie on either side of what the writer keeps in memory. */
const longText = (i: number): string =>
  String((i * 7919) % 1000).padEnd(i % 5 === 0 ? 126 + (i % 4) : 6000, "x");

for (const [name, outputs, lossless, selectors] of [
  ["a merge", 1, false, []],
  ["a split with a deletion", 2, false, ["a"]],
  ["a lossless copy", 1, true, []],
] as const) {
  test(`${name} gives the same index without ever reading all label texts at once [slow]`, async () => {
    const disk = new MemoryFileSystem();
    const range = { minTimeMs: 0, maxTimeMs: 1000 };
    const base = description(0, 1000);
    const inputs = ["one", "two"].map((directory) => ({ ulid: directory, directory }));
    for (const [i, { directory }] of inputs.entries())
      await writeBlock(disk, directory, seriesSource(seriesOf(600, longText, 10 * i), 100), base);
    const described = {
      ...base,
      compaction: { ...base.compaction, hints: lossless ? [LOSSLESS_HINT] : [] },
      thanos: { ...base.thanos, resolutionMs: lossless ? 300_000 : 0 },
    };
    let readBytesMax = 0;
    const open = disk.open.bind(disk);
    disk.open = async (...args) => {
      const file = await open(...args);
      const read = file.read.bind(file);
      file.read = (target, offset) => {
        readBytesMax = Math.max(readBytesMax, target.length);
        return read(target, offset);
      };
      return file;
    };
    const indexesWith = async (symbolBytesMax: number): Promise<Uint8Array[]> => {
      const directories = Array.from({ length: outputs }, (_, i) => `out-${symbolBytesMax}-${i}`);
      const deletions = selectors.map((one) => ({
        ...range,
        id: "",
        selectors: [one],
        requestedAtMs: 0,
      }));
      readBytesMax = 0;
      const answer = await runTask(disk, {
        range,
        inputs,
        outputs: directories.map((directory) => ({ directory, description: described })),
        edits: { deletions },
        downsampleToMs: 0,
        lossless,
        symbolBytesMax,
      });
      assert.ok(answer.ok, JSON.stringify(answer));
      const samples = answer.blocks.reduce((sum, { stats }) => sum + stats.numSamples, 0);
      assert.equal(samples, 4 * (selectors.length > 0 ? 400 : 600));
      return await Promise.all(directories.map((one) => disk.readFile(`${one}/index`)));
    };
    const wanted = await indexesWith(Infinity);
    assert.ok(readBytesMax > 2 * MIB);
    assert.deepEqual(await indexesWith(1000), wanted);
    await verifyOpenBlock((await openLocalBlock(disk, "out-1000-0")).block, "out");
    assert.ok(readBytesMax < 1.2 * MIB, String(readBytesMax));
  });
}

test("a header keeps little of long values, and finds each of them and their prefixes [slow]", async () => {
  const text = (i: number): string => `${"p".repeat(70)}${i}`.padEnd(i % 2 === 0 ? 0 : 3000, "x");
  const { postings } = (await blockOf(seriesOf(300, text), { batchSize: 100 })).header;
  assert.ok(postings.memoryBytes < 3000, String(postings.memoryBytes));
  const all = Array.from({ length: 300 }, (_, i) => text(i)).sort();
  const valuesOf = (places: readonly { value: string }[]) => places.map(({ value }) => value);
  for (const value of all) {
    assert.deepEqual(valuesOf(await postings.find(LONG_NAME, [value, `${value}!`])), [value]);
    const prefix = value.slice(0, 72);
    assert.deepEqual(
      valuesOf((await Array.fromAsync(postings.values(LONG_NAME, { prefix }))).flat()),
      all.filter((one) => one.startsWith(prefix)),
    );
  }
});

test("a task fails with the cure when the process needs its memory, unless it holds little", () => {
  let usedMib = 400;
  const probe = { usedBytes: () => usedMib * MIB, collect: () => undefined };
  const memory = new TaskMemory(new SpareMemory(512 * MIB, probe));
  const full = { code: "memory-full", message: /Give the process more memory/ };
  memory.check(100 * MIB, 0);
  assert.throws(() => memory.check(200 * MIB, 100 * MIB), full);
  usedMib = 470;
  assert.throws(() => memory.check(100 * MIB, 0), full);
  memory.check(10 * MIB, 0);
  usedMib = 500;
  assert.throws(() => memory.check(12 * MIB, 0), full);
});
