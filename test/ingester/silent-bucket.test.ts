/** A bucket that accepts requests and never answers. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const START_MS = 1_700_000_000_000;
const AWAY_MS = 2 * 3_600_000;
/** More than are read at once. */
const TENANTS = Array.from({ length: 18 }, (_, at) => `t${at}`);
const series = (name: string) => [
  { labels: { __name__: name }, samples: [[START_MS, 1] as [number, number]] },
];

async function beforeSilence() {
  const [bucket, clock] = [new MemoryBucket(), new TestClock(START_MS)];
  const fixture = await IngesterFixture.start({ bucket, clock });
  for (const tenant of TENANTS) await fixture.push(tenant, series("old"));
  await clock.advance(1);
  bucket.before = () => new Promise(() => {});
  return { bucket, clock, fixture };
}

test("a start after a long downtime waits 2 s for a silent bucket [slow]", async () => {
  const { bucket, fixture } = await beforeSilence();
  const [files, clock] = [fixture.files.copy(), new TestClock(START_MS + AWAY_MS)];
  const stat = files.stat.bind(files);
  files.stat = async (path) => ({ ...(await stat(path)), modifiedMs: START_MS });
  const { ingester } = new IngesterFixture({ files, bucket, clock, seed: 2 });
  const started = ingester.start();
  for (let ms = 0; ms < 2500; ms += 5) await clock.advance(5);
  assert.equal(ingester.status.state, "running");
  await started;
});

test("a push after a suspension does not wait for a silent bucket", async () => {
  const { clock, fixture } = await beforeSilence();
  const nowMs = clock.nowMs.bind(clock);
  clock.nowMs = () => nowMs() + AWAY_MS;
  await fixture.push("t0", series("new"));
  assert.deepEqual(Object.keys(await fixture.read("t0")).sort(), ["__name__=new", "__name__=old"]);
});
