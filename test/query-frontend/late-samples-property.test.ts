/** Samples that come late, and an ingester that begins a new life: no answer out of the cache is older than they are. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { newQueryStats } from "../../src/query/stats.ts";
import { IngesterFixture } from "../ingester/ingester-fixture.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { ask, frontendFixture } from "./frontend-fixture.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const START_MS = Date.UTC(2026, 0, 10);

const minutes = (max: number) => fc.nat(max).map((count) => count * MINUTE_MS);
const steps = fc.oneof(
  { weight: 3, arbitrary: fc.record({ passMs: minutes(90) }) },
  {
    weight: 3,
    arbitrary: fc.record({ lateMs: minutes(170), series: fc.nat(2), value: fc.nat(100) }),
  },
  {
    weight: 5,
    arbitrary: fc.record({
      query: fc.constantFrom(
        "m",
        "sum(sum_over_time(m[20m]))",
        "m offset 50m",
        "avg_over_time(m[1h:7m] offset 13m)",
        "max(m @ end()) + m offset -30m",
      ),
      backMs: minutes(300),
      rangeMs: minutes(300),
    }),
  },
);

/** What ends by its age would hide a late sample that nobody noticed. */
const NO_EXPIRY = { resultsCacheTtlForOutOfOrderTimeWindowMs: 7 * 24 * HOUR_MS };

test("late samples in between [slow]", async () => {
  const clock = new TestClock(START_MS);
  const store = await IngesterFixture.start({
    clock,
    limits: { outOfOrderTimeWindowMs: 3 * HOUR_MS },
  });
  await using fixture = frontendFixture(store.ingester, { clock, splitIntervalMs: HOUR_MS });
  fixture.setLimits(NO_EXPIRY);
  const frontends = [fixture.frontend, fixture.frontendWith({ splitIntervalMs: 24 * HOUR_MS })];
  const push = (series: number, timeMs: number, value: number): Promise<unknown> =>
    store.push("t", [
      { labels: { __name__: "m", series: String(series) }, samples: [[timeMs, value]] },
    ]);
  const cases = fc.array(steps, { minLength: 5, maxLength: 30 });
  // Time goes on from case to case.
  await fc.assert(
    fc.property(cases, fc.constantFrom(...frontends), async (all, frontend) => {
      for (const step of all) {
        if ("passMs" in step) {
          await clock.advance(step.passMs);
          await push(0, clock.nowMs(), 1);
        } else if ("lateMs" in step) {
          await push(step.series, clock.nowMs() - step.lateMs, step.value);
        } else {
          const endMs = Math.floor((clock.nowMs() - step.backMs) / MINUTE_MS) * MINUTE_MS;
          const { query, rangeMs } = step;
          const question = { query, startMs: endMs - rangeMs, endMs, stepMs: MINUTE_MS };
          assert.deepEqual(await ask(frontend, question), await ask(fixture.querier, question));
          await fixture.results.written();
        }
      }
    }),
    { numRuns: Number(process.env["RUNS"] ?? 40) },
  );
  await store.ingester.stop();
});

test("what a late sample does not touch stays in the cache", async () => {
  const clock = new TestClock(START_MS);
  const store = await IngesterFixture.start({ clock });
  await using fixture = frontendFixture(store.ingester, { clock, splitIntervalMs: HOUR_MS });
  fixture.setLimits(NO_EXPIRY);
  const labels = { __name__: "m" };
  for (let minute = 0; minute < 240; minute++) {
    await clock.advance(MINUTE_MS);
    await store.push("t", [{ labels, samples: [[clock.nowMs(), minute]] }]);
  }
  const question = {
    query: "m",
    startMs: START_MS + HOUR_MS,
    endMs: START_MS + 4 * HOUR_MS - MINUTE_MS,
    stepMs: MINUTE_MS,
  };
  const asked = async (): Promise<number> => {
    const stats = newQueryStats();
    await ask(fixture.frontend, question, stats);
    await fixture.results.written();
    return stats.askedSteps;
  };
  assert.equal(await asked(), 180);
  assert.equal(await asked(), 9, "those of the last ten minutes");
  await clock.advance(2 * MINUTE_MS);
  const late = { __name__: "m", source: "late" };
  await store.push("t", [
    { labels: late, samples: [[START_MS + 3 * HOUR_MS + 40 * MINUTE_MS, 1]] },
  ]);
  assert.equal(await asked(), 60, "those of the hour that has changed");
  await store.ingester.stop();
});

test("a day is right up to the hour in which samples come late all the time [slow]", async () => {
  const clock = new TestClock(START_MS);
  const store = await IngesterFixture.start({ clock });
  await using fixture = frontendFixture(store.ingester, { clock, splitIntervalMs: 24 * HOUR_MS });
  fixture.setLimits(NO_EXPIRY);
  const labels = { __name__: "m" };
  const asked: number[] = [];
  for (let minute = 0; minute < 360; minute++) {
    await clock.advance(MINUTE_MS);
    await store.push("t", [{ labels, samples: [[clock.nowMs() - 15 * MINUTE_MS, minute]] }]);
    if (minute % 60 !== 59) continue;
    const question = { query: "m", startMs: START_MS, endMs: clock.nowMs(), stepMs: MINUTE_MS };
    const stats = newQueryStats();
    assert.deepEqual(
      await ask(fixture.frontend, question, stats),
      await ask(fixture.querier, question),
    );
    await fixture.results.written();
    asked.push(stats.askedSteps);
  }
  assert.deepEqual(asked, [61, 121, 121, 121, 121, 121]);
  await store.ingester.stop();
});
