/** Cuts, rebuilds and replays in a process that has little memory to spare. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SpareMemory } from "../../src/base/spare-memory.ts";
import type { WriteCut } from "../../src/ingester/block-cutter.ts";
import { cutHere } from "../testkit/cut-here.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import type { BatchSeries } from "../testkit/series-batch.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const MIB = 2 ** 20;
const RANGE = 7_200_000;
const START = Math.ceil(1_700_000_000_000 / RANGE) * RANGE;
const VALUE_BYTES = 6000;

/** 512 MiB. With 470 in use, optional work has nothing, and pieces are as small as they get. */
function memoryWith(usedMib: number): SpareMemory {
  return new SpareMemory(512 * MIB, { usedBytes: () => usedMib * MIB, collect: () => undefined });
}

function longSeries(count: number, timesMs: readonly number[]): BatchSeries[] {
  return Array.from({ length: count }, (_, i) => ({
    labels: { __name__: `m${i % 3}`, text: String((i * 7919) % count).padEnd(VALUE_BYTES, "x") },
    samples: timesMs.map((timeMs): [number, number] => [timeMs, i]),
  }));
}

async function blocksOf({ files }: IngesterFixture): Promise<string[]> {
  return (await files.list("/data/tsdb/t")).filter((name) => /^[0-9A-Z]{26}/.test(name));
}

test("a cut is written in pieces of a bounded size; one that fails leaves no block, and a restart finds each sample once [slow]", async () => {
  const files = new MemoryFileSystem();
  const labelBytes: number[] = [];
  const writeCut: WriteCut = (job) => {
    labelBytes.push(job.cut.pairs.reduce((sum, { length }) => sum + length, 0));
    if (labelBytes.length === 2) throw new Error("the thread died");
    return cutHere(files).writeCut(job);
  };
  const clock = new TestClock(START + RANGE);
  const deps = { spareMemory: memoryWith(470), writeCut };
  const fixture = await IngesterFixture.start({ files, clock, deps });
  await fixture.push("t", longSeries(1100, [START + RANGE - 2, START + RANGE - 1, START + RANGE]));
  const before = await fixture.read("t");

  await assert.rejects(fixture.flush(), /the thread died/);
  assert.deepEqual(await blocksOf(fixture), []);
  assert.deepEqual(await fixture.read("t"), before);

  await fixture.flush();
  assert.equal((await blocksOf(fixture)).length, 3 * 2, "three pieces in two ranges");
  assert.ok(Math.max(...labelBytes) < 3 * MIB, String(labelBytes));
  assert.equal(fixture.ingester.status.tenants[0]?.seriesCount, 0);
  assert.deepEqual(await fixture.read("t"), before);

  await fixture.during(fixture.ingester.stop());
  const again = await IngesterFixture.start({ files, clock, seed: 2 });
  assert.deepEqual(await again.read("t"), before);
});

test("a start whose heads do not fit names the cure, and loses nothing", async () => {
  const [files, clock] = [new MemoryFileSystem(), new TestClock(START)];
  const first = await IngesterFixture.start({ files, clock });
  await first.push("t", longSeries(3, [START]));
  const before = await first.read("t");
  await first.during(first.ingester.stop());

  await assert.rejects(
    IngesterFixture.start({ files, clock, seed: 2, deps: { spareMemory: memoryWith(500) } }),
    { code: "memory-full", message: /uses 500 MiB of its 512 MiB.*once with more memory/ },
  );
  const deps = { spareMemory: memoryWith(470) };
  const again = await IngesterFixture.start({ files, clock, seed: 3, deps });
  assert.deepEqual(await again.read("t"), before);
});

test("a start whose tenants do not fit says so before it has opened them all [slow]", async () => {
  const [files, clock] = [new MemoryFileSystem(), new TestClock(START)];
  const first = await IngesterFixture.start({ files, clock });
  for (let i = 0; i < 40; i++) await first.push(`t${i}`, longSeries(1, [START]));
  await first.during(first.ingester.stop());

  await assert.rejects(
    IngesterFixture.start({ files, clock, seed: 2, deps: { spareMemory: memoryWith(500) } }),
    { code: "memory-full", message: /open 40 tenants.*more memory/ },
  );
  const again = await IngesterFixture.start({ files, clock, seed: 3 });
  assert.equal(again.ingester.status.tenants.length, 40);
});

test("a head is rebuilt only while there is memory for its copy [slow]", async () => {
  const headBytesAfterCut = async (usedMib: number): Promise<number> => {
    const clock = new TestClock(START + 2 * RANGE);
    const fixture = await IngesterFixture.start({
      clock,
      deps: { spareMemory: memoryWith(usedMib) },
    });
    const series = longSeries(800, [START]);
    await fixture.push("t", series);
    const living = series.slice(400).map(({ labels }) => ({
      labels,
      samples: [[START + 2 * RANGE, 1] as const],
    }));
    await fixture.push("t", living);
    const before = await fixture.read("t");
    await fixture.maintain();
    assert.deepEqual(await fixture.read("t"), before);
    const [tenant] = fixture.ingester.status.tenants;
    assert.equal(tenant?.seriesCount, 400);
    return tenant.memoryBytes;
  };
  assert.ok((await headBytesAfterCut(100)) < (await headBytesAfterCut(470)) / 2);
});
