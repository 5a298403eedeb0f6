import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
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

test("a bucket that is down is asked less and less often, and has everything when it is back", async () => {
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
  assert.deepEqual([...new Set(keys.map((key) => key[0]))], ["a", "c"]);
  await fixture.ingester.stop();
});

test("what the bucket refuses one tenant, as a key of its own that is wrong, stops nobody else", async () => {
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
  const fixture = await IngesterFixture.start({
    clock,
    bucket: new MemoryBucket(),
    limits: { outOfOrderTimeWindowMs: 9 * HOUR },
  });
  for (const name of ["listed", "newer"]) {
    await fixture.push("a", hours(name));
    await fixture.flush();
    await clock.advance(2000);
  }
  await fixture.push("a", hours("head"));
  const inBucket = { shippedBeforeMs: START + 1000, maxTimeMs: START + 2 * HOUR - 1 };
  const set = await fixture.ingester.select("a", {
    ...FOREVER,
    matchers: [],
    limits: { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 },
    hints: { resolutionMaxMs: HOUR, aggregates: [], inBucket },
  });
  const counts = Object.entries(readSeriesSet(set)).map(([key, { length }]) => `${key} ${length}`);
  assert.deepEqual(counts.sort(), ["__name__=head 16", "__name__=listed 8", "__name__=newer 16"]);
  await fixture.ingester.stop();
});
