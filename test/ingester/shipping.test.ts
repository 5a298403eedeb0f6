import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { buildBucketIndex } from "../../src/blocks/bucket-index-builder.ts";
import { changeDeletions, finishDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { FOREVER, IngesterFixture } from "./ingester-fixture.ts";

const HOUR = 3600_000;
const START = Math.ceil(1_700_000_000_000 / (2 * HOUR)) * 2 * HOUR;

function hours(name: string) {
  const samples = Array.from({ length: 16 }, (_, i): [number, number] => [START + i * 900_000, i]);
  return [{ labels: { __name__: name }, samples }];
}

test("a bucket that is down is asked less and less often, and has everything when it is back [slow]", async () => {
  const bucket = new MemoryBucket();
  let calls = 0;
  bucket.before = () => {
    calls++;
    throw new OpError("object-storage-unavailable", "no answer");
  };
  const clock = new TestClock(START);
  const fixture = await IngesterFixture.start({ clock, bucket });
  const tenants = ["a", "b", "c"];
  for (const tenant of tenants) await fixture.push(tenant, hours("m"));
  await clock.advance(HOUR);
  assert.ok(calls > 3 && calls < 45, `${calls} calls in an hour, of at most 3 at a time`);
  const unshippedMs = fixture.ingester.oldestUnshippedMs;
  assert.ok(unshippedMs !== undefined && unshippedMs < START + 3 * 60_000);

  bucket.before = () => undefined;
  await clock.advance(10 * 60_000);
  const keys: string[] = [];
  for await (const { key } of bucket.list("")) keys.push(key);
  const uploaded = keys.filter((key) => key.endsWith("/meta.json")).map((key) => key[0]);
  assert.deepEqual([...new Set(uploaded)], tenants);
  assert.equal(fixture.ingester.oldestUnshippedMs, undefined);
  await fixture.ingester.stop();
});

test("one tenant's trouble does not keep back the others' blocks", async () => {
  const bucket = new MemoryBucket();
  bucket.before = ({ key }) => {
    if (key.startsWith("b/")) throw new Error("of this tenant only");
  };
  const fixture = await IngesterFixture.start({ clock: new TestClock(START), bucket });
  for (const tenant of ["a", "b", "c"]) await fixture.push(tenant, hours("m"));
  await assert.rejects(fixture.flush(), /of this tenant only/);
  const keys: string[] = [];
  for await (const { key } of bucket.list("")) keys.push(key);
  assert.deepEqual([...new Set(keys.map((key) => key.split("/")[0]))], ["a", "c"]);
  await fixture.ingester.stop();
});

test("what the bucket refuses one tenant, as a key of its own that is wrong, stops nobody else [slow]", async () => {
  const bucket = new MemoryBucket();
  const tenants = Array.from({ length: 30 }, (_, i) => `t${10 + i}`);
  bucket.before = ({ key }) => {
    if (key.startsWith("t10") || key.startsWith("t39")) {
      throw new OpError("object-storage-refused", "the key does not exist");
    }
  };
  const fixture = await IngesterFixture.start({ clock: new TestClock(START), bucket });
  for (const tenant of tenants) await fixture.push(tenant, hours("m"));
  await assert.rejects(fixture.flush(), /the key does not exist/);
  const uploaded = new Set<string>();
  for await (const { key } of bucket.list("")) uploaded.add(key.split("/")[0] ?? "");
  assert.deepEqual([...uploaded], tenants.slice(1, -1));
  await fixture.ingester.stop();
});

test("a select leaves out only the local blocks that the query reads from the bucket", async () => {
  const clock = new TestClock(START);
  const bucket = new MemoryBucket();
  const limits = { outOfOrderTimeWindowMs: 9 * HOUR };
  const fixture = await IngesterFixture.start({ clock, bucket, limits });
  let ulids: string[] | undefined;
  for (const name of ["listed", "newer"]) {
    await fixture.push("a", hours(name));
    await fixture.flush();
    const { index } = await buildBucketIndex(bucket, "a", undefined, { nowMs: clock.nowMs() });
    ulids ??= index.blocks.map(({ ulid }) => ulid);
    await clock.advance(2000);
  }
  await fixture.push("a", hours("head"));
  const listedBlocks = { ulids: ulids ?? [], maxTimeMs: START + 2 * HOUR - 1 };
  const set = await fixture.ingester.select("a", {
    ...FOREVER,
    matchers: [],
    limits: { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 },
    hints: { resolutionMaxMs: HOUR, aggregates: [], listedBlocks },
  });
  const counts = Object.entries(readSeriesSet(set)).map(([key, { length }]) => `${key} ${length}`);
  assert.deepEqual(counts.sort(), ["__name__=head 16", "__name__=listed 8", "__name__=newer 16"]);
  await fixture.ingester.stop();
});

async function deleteAndFinish(bucket: MemoryBucket, nowMs: number) {
  const deletion = {
    id: "01ARZ3NDEKTSV4RRFFQ69G5FAV",
    selectors: ['{__name__=~"gone.*"}'],
    minTimeMs: Number.MIN_SAFE_INTEGER,
    maxTimeMs: START + 3 * HOUR - 1,
    requestedAtMs: nowMs - HOUR,
  };
  await changeDeletions(bucket, "a", () => [deletion]);
  await finishDeletions(bucket, "a", [deletion], nowMs);
}

async function sampleCounts(fixture: IngesterFixture) {
  const series = Object.entries(await fixture.read("a"));
  return Object.fromEntries(series.map(([key, { length }]) => [key.split("=")[1], length]));
}

async function uploadedTombstones(bucket: MemoryBucket) {
  return (await Array.fromAsync(bucket.list("a/"))).filter(({ key }) => key.endsWith("/tombstones"))
    .length;
}

test("an ingester that was down throughout a deletion applies it, but not to later samples", async () => {
  const bucket = new MemoryBucket();
  const clock = new TestClock(START + 4 * HOUR);
  const options = { clock, bucket, limits: { outOfOrderTimeWindowMs: 999 * HOUR } };
  let fixture = await IngesterFixture.start(options);
  const { files } = fixture;
  const stat = files.stat.bind(files);
  const restartAfterDays = async (seed: number, meanwhile = async () => {}) => {
    await fixture.ingester.stop();
    const modifiedMs = clock.nowMs();
    files.stat = async (path) => ({ ...(await stat(path)), modifiedMs });
    await clock.advance(72 * HOUR);
    await meanwhile();
    await clock.advance(HOUR);
    fixture = new IngesterFixture({ ...options, files, seed });
    await fixture.during(fixture.ingester.start());
  };
  await fixture.push("a", [...hours("gone_in_block"), ...hours("kept")]);
  await fixture.flush();
  await fixture.push("a", hours("gone_in_head"));

  await restartAfterDays(2, () => deleteAndFinish(bucket, clock.nowMs()));
  const left = { gone_in_block: 4, gone_in_head: 4, kept: 16 };
  assert.deepEqual(await sampleCounts(fixture), left);
  await fixture.flush();
  assert.equal(await uploadedTombstones(bucket), 2);

  await fixture.push("a", hours("gone_and_replaced"));
  await restartAfterDays(3);
  assert.deepEqual(await sampleCounts(fixture), { ...left, gone_and_replaced: 16 });
  await fixture.ingester.stop();
});
