/** Blocks cut from heads, and what queries see of them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Bucket } from "../../src/objstore/bucket.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import type { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { valueText } from "../testkit/read-series-set.ts";
import type { BatchSeries } from "../testkit/series-batch.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const HOUR = 3600_000;
const RANGE = 2 * HOUR;
/** The start of a block range. */
const START = Math.ceil(1_700_000_000_000 / RANGE) * RANGE;
const STEP = 60_000;
const NAMES = ["b", "a", "c"];

/** One sample a minute of each series, from one time up to another. */
function minutes(fromMs: number, toMs: number): BatchSeries[] {
  const count = Math.round((toMs - fromMs) / STEP);
  return NAMES.map((name) => ({
    labels: { __name__: name, job: "j" },
    samples: Array.from({ length: count }, (_, i): [number, number] => [fromMs + i * STEP, i]),
  }));
}

function texts(series: readonly BatchSeries[]): Record<string, [number, string][]> {
  return Object.fromEntries(
    series.map(({ labels, samples }) => [
      Object.entries(labels)
        .map((pair) => pair.join("="))
        .join(","),
      samples.map(([timeMs, value]): [number, string] => [timeMs, valueText(value)]),
    ]),
  );
}

async function blocksOf(files: MemoryFileSystem, tenant: string): Promise<string[]> {
  const names = await files.list(`/data/tsdb/${tenant}`);
  return names.filter((name) => /^[0-9A-Z]{26}/.test(name));
}

interface Meta {
  readonly stats: { readonly numSamples: number };
  readonly thanos: { readonly labels: Readonly<Record<string, string>> };
}

async function metasOf(files: MemoryFileSystem, tenant: string): Promise<Meta[]> {
  const metas: Meta[] = [];
  for (const name of await blocksOf(files, tenant)) {
    const json = await files.readFile(`/data/tsdb/${tenant}/${name}/meta.json`);
    metas.push(JSON.parse(new TextDecoder().decode(json)) as Meta);
  }
  return metas;
}

async function samplesOf(files: MemoryFileSystem, tenant: string): Promise<number> {
  const metas = await metasOf(files, tenant);
  return metas.reduce((sum, { stats }) => sum + stats.numSamples, 0);
}

test("a range is cut when it has been over for half a range; queries see the same", async () => {
  const fixture = await IngesterFixture.start({ clock: new TestClock(START) });
  const first = minutes(START, START + 3 * HOUR);
  await fixture.push("t", first);
  await fixture.maintain();
  assert.deepEqual(await blocksOf(fixture.files, "t"), [], "the newest sample is a minute short");
  await fixture.push("t", minutes(START + 3 * HOUR, START + 3 * HOUR + STEP));
  const before = await fixture.read("t");
  await fixture.maintain();
  assert.equal((await blocksOf(fixture.files, "t")).length, 1);
  assert.equal(await samplesOf(fixture.files, "t"), 3 * 120);
  assert.equal(fixture.ingester.status.tenants[0]?.minTimeMs, START + RANGE);
  assert.deepEqual(await fixture.read("t"), before);
  await fixture.maintain();
  assert.equal((await blocksOf(fixture.files, "t")).length, 1);
  const reborn = await IngesterFixture.start({ files: fixture.files.copy() });
  assert.deepEqual(await reborn.read("t"), before);
  assert.equal(reborn.ingester.status.tenants[0]?.minTimeMs, START + RANGE, "nothing came back");
});

test("a tenant that has stopped sending goes into blocks as a whole", async () => {
  const fixture = await IngesterFixture.start({ clock: new TestClock(START) });
  const all = minutes(START, START + 30 * STEP);
  await fixture.push("t", all);
  await fixture.clock.advance(HOUR);
  await fixture.maintain();
  assert.equal(fixture.ingester.status.tenants[0]?.seriesCount, 0);
  assert.deepEqual(await fixture.read("t"), texts(all));
  const more = minutes(START + HOUR, START + HOUR + STEP);
  await fixture.push("t", more);
  const read = await fixture.read("t");
  assert.equal(read["__name__=a,job=j"]?.length, 31);
});

async function shipped(bucket: Bucket): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of bucket.list("t/")) keys.push(key);
  return keys;
}

test("a damaged block is set aside at a start, and the others go to the bucket", async () => {
  const fixture = await IngesterFixture.start({ clock: new TestClock(START) });
  await fixture.push("t", minutes(START, START + 5 * HOUR));
  await fixture.flush();
  const [damaged, ...others] = (await blocksOf(fixture.files, "t")) as [string, ...string[]];
  const files = fixture.files.copy();
  files.corrupt(`/data/tsdb/t/${damaged}/meta.json`, 0, 1);
  const bucket = new MemoryBucket();
  const clock = new TestClock(START);
  const reborn = await IngesterFixture.start({ files, bucket, clock, seed: 2 });
  await reborn.flush();
  assert.deepEqual(await blocksOf(files, "t"), [`${damaged}.damaged`, ...others]);
  const blocks = (await shipped(bucket)).filter((key) => key.endsWith("meta.json"));
  assert.deepEqual(
    blocks,
    others.map((block) => `t/${block}/meta.json`),
  );
  assert.ok(reborn.logger.lines.some(({ message }) => message.includes("is corrupt")));
});

test("a damaged block is left to people, also if the tenant has nothing else [slow]", async () => {
  const fixture = await IngesterFixture.start({ clock: new TestClock(START) });
  await fixture.push("t", minutes(START, START + HOUR));
  await fixture.flush();
  const [damaged] = await blocksOf(fixture.files, "t");
  const files = fixture.files.copy();
  files.corrupt(`/data/tsdb/t/${damaged}/meta.json`, 0, 1);
  for (const seed of [2, 3]) {
    const clock = new TestClock(START);
    const reborn = await IngesterFixture.start({ files, clock, seed });
    assert.deepEqual(await blocksOf(files, "t"), [`${damaged}.damaged`]);
    await clock.advance(14 * HOUR);
    await reborn.maintain();
    assert.deepEqual(await blocksOf(files, "t"), [`${damaged}.damaged`]);
    await reborn.ingester.stop();
  }
});

test("blocks go to the bucket, and leave this machine only when they are there and old [slow]", async () => {
  const bucket = new MemoryBucket();
  const clock = new TestClock(START);
  const fixture = await IngesterFixture.start({ clock, bucket });
  await fixture.push("t", minutes(START, START + 4 * HOUR));
  await fixture.maintain();
  assert.deepEqual(await shipped(bucket), []);
  await clock.advance(2 * 60_000);
  const [block] = await blocksOf(fixture.files, "t");
  assert.deepEqual(await shipped(bucket), [
    `t/${block}/chunks/000001`,
    `t/${block}/index`,
    `t/${block}/meta.json`,
  ]);
  await clock.advance(20 * HOUR);
  assert.deepEqual(fixture.ingester.status.tenants, [], "nothing is left of the tenant here");
  assert.equal((await shipped(bucket)).length, 6);
  await fixture.ingester.stop();
});

test("late samples are merged into the block of their time, or make one of their own", async () => {
  const limits = { outOfOrderBlocksExternalLabelEnabled: true, outOfOrderTimeWindowMs: 3 * HOUR };
  const fixture = await IngesterFixture.start({ clock: new TestClock(START), limits });
  const [first] = minutes(START, START + 3 * HOUR + STEP) as [BatchSeries];
  const late = (timeMs: number, count: number): BatchSeries => ({
    labels: first.labels,
    samples: Array.from({ length: count }, (_, i) => [timeMs + 500 + i * 1000, i]),
  });
  await fixture.push("t", [first]);
  await fixture.push("t", [late(START + HOUR, 200)]);
  const read = await fixture.read("t");
  await fixture.maintain();
  assert.equal(await samplesOf(fixture.files, "t"), 320);
  assert.deepEqual(await fixture.read("t"), read);

  await fixture.push("t", [late(START + 1.5 * HOUR, 5)]);
  await fixture.flush();
  const metas = await metasOf(fixture.files, "t");
  assert.deepEqual(
    new Map(metas.map(({ stats, thanos }) => [stats.numSamples, thanos.labels])),
    new Map([
      [320, {}],
      [5, { __out_of_order__: "true" }],
      [61, {}],
    ]),
  );
  const all = await fixture.read("t");
  assert.equal(Object.values(all)[0]?.length, 386);
});
