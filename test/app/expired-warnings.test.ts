/** A warning about samples that retention would have removed by now is over. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { during } from "./app-fixture.ts";
import { addressOf, COMPLETE, DAY_MS, newSite, type ProcessOptions } from "./bucket-fixture.ts";

const WEEK_MS = 7 * DAY_MS;
const LOST = /has not uploaded all its samples/;

const CASES: Record<string, [limits: NonNullable<ProcessOptions["limits"]>, warns: boolean]> = {
  "no retention": [{}, true],
  "a retention of 7 days": [{ compactorBlocksRetentionPeriodMs: WEEK_MS }, false],
  "a retention of 35 days": [{ compactorBlocksRetentionPeriodMs: 5 * WEEK_MS }, true],
  "7 days for each resolution": [
    {
      compactorRetentionRawMs: WEEK_MS,
      compactorRetention5mMs: WEEK_MS,
      compactorRetention1hMs: WEEK_MS,
    },
    false,
  ],
  "7 days for raw samples only": [
    { compactorRetentionRawMs: WEEK_MS, compactorDownsamplingEnabled: true },
    true,
  ],
  "7 days, and more for one job": [
    {
      compactorBlocksRetentionPeriodMs: WEEK_MS,
      compactorSeriesRetention: [{ selector: '{job="a"}', periodMs: 5 * WEEK_MS }],
    },
    true,
  ],
};

for (const [name, [limits, warns]] of Object.entries(CASES)) {
  test(`30 days after a disk was lost, with ${name}, queries and pages ${warns ? "warn" : "do not warn"} [slow]`, async () => {
    const { clock, start, newBucket } = newSite();
    const bucket = newBucket();
    const lost = await start(bucket, { limits });
    await lost.push();
    await lost.stop();
    const next = await start(bucket, { limits });
    assert.match((await next.read("45d")).warning, LOST);
    await next.stop();
    clock.sleep(30 * DAY_MS);
    const later = await start(bucket, { limits, disk: next.disk });
    await later.push();
    const { count, warning } = await later.read("45d");
    assert.deepEqual([count, warning !== ""], [1, warns], warning);
    assert.equal(LOST.test((await later.call("/prometheus/api/v1/labels")).body), warns);
    assert.equal(LOST.test(later.app.notices().join()), warns);
    const exemplars = await later.call("/prometheus/api/v1/query_exemplars?query=up");
    assert.doesNotMatch(exemplars.body, /missing/);
    await later.stop();
  });
}

test("a cluster's warning about lost disks ends with the retention [slow]", async () => {
  const { clock, launch, newBucket } = newSite();
  const bucket = newBucket();
  const ids = ["a", "b", "c"];
  const join = ids.map(addressOf);
  const limits = { compactorBlocksRetentionPeriodMs: WEEK_MS };
  const startAll = async (disks: readonly ProcessOptions[] = []) => {
    const all = ids.map((id, at) => launch(bucket, { ...disks[at], limits, member: { id, join } }));
    await during(clock, Promise.all(all.map(({ app }) => app.start())));
    await clock.advance(5000);
    const stop = () => during(clock, Promise.all(all.map(({ app }) => app.stop())));
    return { one: all[0] ?? assert.fail(), disks: all.map(({ disk }) => ({ disk })), stop };
  };
  const lost = await startAll();
  await lost.one.push();
  await lost.stop();
  const next = await startAll();
  assert.match((await next.one.read("45d")).warning, LOST);
  await next.stop();
  clock.sleep(30 * DAY_MS);
  const later = await startAll(next.disks);
  await later.one.push();
  assert.deepEqual(await later.one.read("45d"), COMPLETE(1));
  await later.stop();
});
