import assert from "node:assert/strict";
import { test } from "node:test";
import { ProcessMemory } from "../../src/base/process-memory.ts";
import { SpareMemory } from "../../src/base/spare-memory.ts";
import type { WriteCut } from "../../src/ingester/block-cutter.ts";
import type { RejectedSamples } from "../../src/rpc/ingester.ts";
import { cutHere } from "../testkit/cut-here.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { type FixtureOptions, IngesterFixture } from "./ingester-fixture.ts";

const MIB = 2 ** 20;
const BATCH = 1000;

/** 64 of its 80 MiB are kept for cuts. */
async function start(options: FixtureOptions = {}) {
  const memory = new ProcessMemory(100 * MIB);
  const fixture = await IngesterFixture.start({ ...options, deps: { ...options.deps, memory } });
  const push = async (tenant: string, from: number, count: number, value = "") => {
    const series = Array.from({ length: count }, (_, i) => ({
      labels: { __name__: "m", id: `${from + i}${value}` },
      samples: [[fixture.clock.nowMs(), 1]] as [number, number][],
    }));
    return (await fixture.push(tenant, series)).rejected;
  };
  const seriesOf = (name: string): number =>
    fixture.ingester.status.tenants.find(({ tenant }) => tenant === name)?.seriesCount ?? 0;
  /** Sends new series, with retries, until the refusal is final. Returns all refusals. */
  const fill = async (tenant: string, value = ""): Promise<RejectedSamples[]> => {
    const refusals: RejectedSamples[] = [];
    for (let from = 0; refusals.at(-1)?.memory?.isFinal !== true;) {
      assert.ok(from < 100_000, "it is never refused");
      const [refusal] = await push(tenant, from, BATCH, value);
      if (refusal === undefined) from += BATCH;
      else refusals.push(refusal);
      await pass(20);
    }
    return refusals;
  };
  const pass = async (ticks: number): Promise<void> => {
    for (let i = 0; i < ticks; i++) await fixture.clock.advance(1);
  };
  const until = async (isDone: () => boolean): Promise<void> => {
    for (let i = 0; !isDone(); i++) {
      assert.ok(i < 20_000, "it never happens");
      await fixture.clock.advance(1);
    }
  };
  return { memory, fixture, push, seriesOf, fill, until };
}

test("the largest tenant's new series are refused, first for now and then for good; all else is stored [slow]", async () => {
  const { memory, fixture, push, seriesOf, fill } = await start();
  const refusals = await fill("large");
  assert.equal(refusals[0]?.memory?.isFinal, false);
  assert.equal(refusals[0].reason, "memory-full");
  assert.match(refusals[0].memory.text, /has 100 MiB.*more memory, or send fewer series/);
  const held = seriesOf("large");
  assert.ok(held > 25_000 && memory.keptBytes < memory.capacityBytes, String(held));

  await fixture.clock.advance(1);
  const [refusal] = await push("large", held - 10, 20);
  assert.equal(refusal?.count, 10);
  const last = await fixture.read("large", { name: "id", value: `${held - 1}` });
  assert.equal(Object.values(last)[0]?.at(-1)?.[0], fixture.clock.nowMs());
  assert.deepEqual(await push("small", 0, 1000), []);
  await fixture.during(fixture.ingester.stop());
});

test("series count with their labels [slow]", async () => {
  const { memory, fixture, seriesOf, fill } = await start();
  await fill("large", "x".repeat(1000));
  assert.ok(seriesOf("large") > 4000 && seriesOf("large") < 12_000, String(seriesOf("large")));
  assert.ok(memory.keptBytes < memory.capacityBytes);
  await fixture.during(fixture.ingester.stop());
});

test("series that have ended free their place within minutes, and the others keep theirs over a restart [slow]", async () => {
  const { memory, fixture, push, seriesOf, fill, until } = await start();
  await fill("large");
  const held = seriesOf("large");
  await fixture.clock.advance(3 * 60_000 + 1);
  assert.deepEqual(await push("large", 0, 100), []);
  const [refusal] = await push("large", 1e6, 100);
  assert.equal(refusal?.memory?.isFinal, false);
  await until(() => memory.bytesOf("heads") < MIB);
  assert.equal(seriesOf("large"), 200 - refusal.count);
  assert.deepEqual(await push("large", 1e6, 5000), []);
  await fixture.during(fixture.ingester.stop());

  const again = await start({ files: fixture.files, clock: fixture.clock, seed: 2 });
  assert.equal(again.seriesOf("large"), 5100);
  assert.ok(again.memory.bytesOf("heads") > 2 * MIB);
  assert.equal(Object.keys(await again.fixture.read("large")).length, held + 5000);
  await fixture.during(again.fixture.ingester.stop());
});

test("new series are retried while a slow cut is about to free much, but not for ever [slow]", async () => {
  const [files, slow] = [new MemoryFileSystem(), Promise.withResolvers<void>()];
  let isCutting = false;
  const writeCut: WriteCut = async (job) => {
    if (isCutting) await slow.promise;
    return cutHere(files).writeCut(job);
  };
  const { memory, fixture, push, fill, until } = await start({ files, deps: { writeCut } });
  await fill("large");
  isCutting = true;
  await fixture.clock.advance(3 * 60_000 + 1);
  const isFinalAfter = async (waitMs: number) => {
    await fixture.clock.advance(waitMs);
    return (await push("large", 1e6, 100))[0]?.memory?.isFinal;
  };
  for (const waitMs of [0, 30_000, 120_000]) assert.equal(await isFinalAfter(waitMs), false);
  assert.equal(await isFinalAfter(600_000), true);
  slow.resolve();
  await until(() => memory.bytesOf("heads") < MIB);
  assert.deepEqual(await push("large", 1e6, 100), []);
  await fixture.during(fixture.ingester.stop());
});

test("samples that outgrow the memory wait for an early cut, and none is lost [slow]", async () => {
  const { memory, fixture, seriesOf, until } = await start();
  memory.hold("runtime").set(12 * MIB);
  const [count, rounds] = [3000, 12];
  let waits = 0;
  for (let round = 0; round < rounds; round++) {
    // Late samples take 16 bytes each.
    const firstMs = fixture.clock.nowMs() - 100_000 + round * 10;
    for (let from = 0; from < count; from += 500) {
      const series = Array.from({ length: 500 }, (_, i) => ({
        labels: { __name__: "m", id: `${from + i}` },
        samples: Array.from({ length: 10 }, (_, at) => [firstMs + 9 - at, at] as [number, number]),
      }));
      for (;;) {
        const answer = await fixture.push("t", series).catch((error: { code: string }) => error);
        if ("rejected" in answer && answer.rejected.length === 0) break;
        assert.equal("code" in answer && answer.code, "memory-full");
        waits++;
        await until(() => memory.roomForSamples("t") > 0);
      }
      assert.ok(memory.keptBytes < memory.capacityBytes + 3 * MIB);
    }
  }
  assert.ok(waits > 0);
  assert.equal(seriesOf("t"), count);
  const read = Object.values(await fixture.read("t"));
  assert.deepEqual(new Set(read.map(({ length }) => length)), new Set([10 * rounds]));
  await fixture.during(fixture.ingester.stop());
});

test("a replay gives back the memory that an early cut gave back [slow]", async () => {
  const { memory, fixture, until } = await start();
  const firstMs = fixture.clock.nowMs() - 100_000;
  const series = Array.from({ length: 2000 }, (_, i) => ({
    labels: { __name__: "m", id: `${i}` },
    samples: Array.from({ length: 100 }, (_, at) => [firstMs + at, Math.sin(at)] as const),
  }));
  await fixture.push("t", series);
  const headBytes = ({ ingester }: IngesterFixture) => ingester.status.tenants[0]?.memoryBytes ?? 0;
  const fullBytes = headBytes(fixture);
  memory.hold("runtime").set(20 * MIB);
  await assert.rejects(fixture.push("t", series), { code: "memory-full" });
  await until(() => headBytes(fixture) < fullBytes / 2);
  const before = await fixture.read("t");
  await fixture.during(fixture.ingester.stop());

  const spareMemory = new SpareMemory(100 * MIB, { usedBytes: () => 50 * MIB, collect() {} });
  const { files, clock } = fixture;
  const again = (await start({ files, clock, seed: 2, deps: { spareMemory } })).fixture;
  assert.ok(headBytes(again) < fullBytes / 2, `${headBytes(again)} of ${fullBytes}`);
  assert.deepEqual(await again.read("t"), before);
  await again.during(again.ingester.stop());
});

test("the samples of the largest tenant do not keep a new tenant out [slow]", async () => {
  const { memory, fixture, push, fill, until } = await start();
  await fill("large", "x".repeat(1000));
  // The tenant's known series grow until less is free than a new tenant needs.
  for (let round = 0; memory.roomToStart("new") > 0 && round < 20; round++) {
    const firstMs = fixture.clock.nowMs() - 100_000 + round * 10;
    const series = Array.from({ length: 2000 }, (_, i) => ({
      labels: { __name__: "m", id: `${i}${"x".repeat(1000)}` },
      samples: Array.from({ length: 5 }, (_, at) => [firstMs + at, at] as [number, number]),
    }));
    await fixture.push("large", series);
  }
  await assert.rejects(push("new", 0, 1), { code: "memory-full" });
  await fixture.clock.advance(11_000);
  await until(() => memory.roomToStart("new") > MIB / 2);
  assert.deepEqual(await push("new", 0, 1), []);
  await fixture.during(fixture.ingester.stop());
});

test("tenants that do not fit are refused, also when they come at once, and the others get new series [slow]", async () => {
  const { memory, fixture, push } = await start();
  const names = Array.from({ length: 250 }, (_, i) => `t${i}`);
  const results = await Promise.allSettled(names.map((name) => push(name, 0, 1)));
  const codes = results.flatMap((one) => (one.status === "rejected" ? one.reason.code : []));
  assert.deepEqual(new Set(codes), new Set(["memory-full"]));
  assert.ok(fixture.ingester.status.tenants.length > 150);
  assert.ok(memory.keptBytes < memory.capacityBytes);
  assert.deepEqual(await push("t0", 1, 200), []);
  await fixture.during(fixture.ingester.stop());
});

for (const taker of ["lasting owners", "requests"]) {
  test(`a small tenant's samples and new series are stored when ${taker} have taken more than there is`, async () => {
    const { memory, fixture, push } = await start();
    const pushMany = (firstMs: number) => {
      const series = Array.from({ length: 100 }, (_, i) => ({
        labels: { __name__: "m", id: `${i}` },
        samples: Array.from({ length: 50 }, (_, at) => [firstMs + at, Math.sin(at)] as const),
      }));
      return fixture.push("small", series);
    };
    await pushMany(fixture.clock.nowMs() - 2000);
    await push("large", 0, 5000);
    if (taker === "requests") memory.watchRequests({ usedBytes: 50 * MIB });
    else memory.watch("known-series", () => 20 * MIB);
    assert.equal((await push("large", 5000, 10))[0]?.count, 10);
    assert.deepEqual((await pushMany(fixture.clock.nowMs() - 1000)).rejected, []);
    assert.deepEqual(await push("small", 100, 10), []);
    await fixture.during(fixture.ingester.stop());
  });
}
