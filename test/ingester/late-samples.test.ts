/** What ingesters say about samples that came when answers about their time could be kept already. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { INGESTER_CALLS } from "../../src/rpc/calls/ingester.ts";
import { LateLog } from "../../src/storage/late-log.ts";
import { HOUR_MS, mergeLateSamples } from "../../src/storage/late-samples.ts";
import { decoded, sentResponse } from "../rpc/codecs.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const MINUTE_MS = 60_000;
const START_MS = Date.UTC(2026, 0, 10);

test("an hour is noted when an old sample of it is stored, and only then [slow]", async () => {
  const clock = new TestClock(START_MS);
  const { ingester, ...fixture } = await IngesterFixture.start({ clock }).then((one) => ({
    ingester: one.ingester,
    push: one.push.bind(one),
  }));
  const push = (timeMs: number, value = 1): Promise<unknown> =>
    fixture.push("t", [{ labels: { __name__: "m" }, samples: [[timeMs, value]] }]);
  await clock.advance(2 * HOUR_MS);
  const nowMs = clock.nowMs();
  await push(nowMs);
  await push(nowMs - 8 * MINUTE_MS);
  assert.deepEqual(await ingester.lateSamples("t"), { knownSinceMs: START_MS, hours: [], nowMs });
  await push(nowMs - 20 * MINUTE_MS);
  const hours = [{ startMs: START_MS + HOUR_MS, changedAtMs: nowMs }];
  assert.deepEqual((await ingester.lateSamples("t")).hours, hours);
  await clock.advance(MINUTE_MS);
  await push(nowMs - 20 * MINUTE_MS);
  await push(nowMs - 20 * MINUTE_MS, 2);
  await push(nowMs - 5 * HOUR_MS);
  assert.deepEqual((await ingester.lateSamples("t")).hours, hours, "duplicates and refused ones");
  assert.deepEqual((await ingester.lateSamples("other")).hours, []);
  await ingester.stop();
});

test("a sample that arrives after the clock was set back invalidates what was cached before", async () => {
  const clock = new TestClock(START_MS);
  const fixture = await IngesterFixture.start({ clock });
  const aheadMs = START_MS + 3 * HOUR_MS;
  clock.nowMs = () => aheadMs;
  await fixture.ingester.lateSamples("t");
  clock.nowMs = () => START_MS;
  await fixture.push("t", [{ labels: { __name__: "m" }, samples: [[START_MS, 1]] }]);
  assert.deepEqual((await fixture.ingester.lateSamples("t")).hours, [
    { startMs: START_MS, changedAtMs: aheadMs },
  ]);
  await fixture.ingester.stop();
});

test("the slowest clock counts, of the ingesters that report theirs", () => {
  const none = { knownSinceMs: 0, hours: [] };
  assert.equal(mergeLateSamples([{ ...none, nowMs: 9 }, none, { ...none, nowMs: 7 }]).nowMs, 7);
});

test("what is forgotten is said to be unknown", async () => {
  const clock = new TestClock(START_MS);
  const log = new LateLog(clock);
  log.note("t", { oldestMs: 0, newestMs: 0 });
  await clock.advance(MINUTE_MS);
  for (let hour = 1; hour < 2000; hour++) {
    log.note("t", { oldestMs: hour * HOUR_MS, newestMs: hour * HOUR_MS });
  }
  assert.deepEqual([log.of("t").hours.length, log.of("t").knownSinceMs], [2000, START_MS]);
  assert.equal(log.of("t").isIncomplete, undefined);
  await clock.advance(MINUTE_MS);
  log.note("t", { oldestMs: 2000 * HOUR_MS, newestMs: 2001 * HOUR_MS });
  assert.equal(log.of("t").hours.length, 2000);
  const { lateSamples } = INGESTER_CALLS;
  assert.equal(decoded(lateSamples, sentResponse(lateSamples, log.of("t"))).isIncomplete, true);
  assert.equal(log.of("t").knownSinceMs, START_MS + MINUTE_MS);
  await clock.advance(MINUTE_MS);
  log.note("t", { oldestMs: -1e14, newestMs: 0 });
  assert.equal(log.of("t").knownSinceMs, clock.nowMs(), "all of history at once");
});

test("several ingesters know together what each of them knows, since the last one began", () => {
  const hour = (startMs: number, changedAtMs: number) => ({ startMs, changedAtMs });
  assert.deepEqual(
    mergeLateSamples([
      { knownSinceMs: 5, hours: [hour(0, 7), hour(HOUR_MS, 9)] },
      { knownSinceMs: 6, hours: [hour(-HOUR_MS, 8), hour(0, 8)] },
    ]),
    { knownSinceMs: 6, hours: [hour(-HOUR_MS, 8), hour(0, 8), hour(HOUR_MS, 9)] },
  );
});

test("what was noted while the clock was behind has its true time after the correction", async (t) => {
  const clock = new TestClock(START_MS);
  const nowMs = clock.nowMs.bind(clock);
  const behind = t.mock.method(clock, "nowMs", () => nowMs() - HOUR_MS);
  const log = new LateLog(clock);
  await clock.advance(MINUTE_MS);
  log.note("t", { oldestMs: 0, newestMs: 0 });
  await clock.advance(MINUTE_MS);
  behind.mock.restore();
  assert.deepEqual(log.of("t"), {
    knownSinceMs: START_MS,
    hours: [{ startMs: 0, changedAtMs: START_MS + MINUTE_MS }],
    nowMs: clock.nowMs(),
  });
  assert.equal(log.of("other").knownSinceMs, START_MS);
});

test("after a restart, every hour that the ingester holds counts as changed", async () => {
  const clock = new TestClock(START_MS);
  const before = await IngesterFixture.start({ clock });
  const oldMs = START_MS - 72 * HOUR_MS;
  await before.push("t", [{ labels: { __name__: "m" }, samples: [[oldMs, 1]] }]);
  await before.ingester.stop();
  await clock.advance(HOUR_MS);
  const { ingester } = await IngesterFixture.start({ clock, files: before.files });
  const { hours } = await ingester.lateSamples("t");
  assert.deepEqual(hours, [{ startMs: oldMs, changedAtMs: clock.nowMs() }]);
  await ingester.stop();
});
