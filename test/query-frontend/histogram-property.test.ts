/** Over native histograms, splits, shards and cached extents give what a querier gives for the whole query. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import * as fc from "fast-check";
import { newQueryStats } from "../../src/query/stats.ts";
import { mixedBatch } from "../ingester/histogram-fixture.ts";
import { IngesterFixture } from "../ingester/ingester-fixture.ts";
import {
  histogramData,
  histogramQuery,
  newerHistogramQuery,
  SCRAPE_MS,
  SCRAPES,
} from "../promql/generator/histogram-data.ts";
import { assertNearPoints, type NumberedPoints, numberedPoints } from "../promql/near-points.ts";
import type { Answer } from "../promql/script-runner.ts";
import { seriesBatch } from "../testkit/series-batch.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { ask, frontendFixture, type Outcome } from "./frontend-fixture.ts";

const MINUTE_MS = 60_000;
const START_MS = 1_700_000_400_000;

const clock = new TestClock(START_MS + SCRAPES * SCRAPE_MS);
const store = await IngesterFixture.start({ clock });
for (const { labels, samples } of await histogramData(1, START_MS)) {
  const mixed = samples.map(([timeMs, one]) => [timeMs, one === "stale" ? NaN : one] as const);
  const { values, histograms } = mixedBatch({ any: mixed });
  const batch = seriesBatch([{ labels, samples: samples.map(([timeMs]) => [timeMs, 0]) }], true);
  const { rejected } = await store.ingester.push("t", { ...batch, values, histograms });
  assert.deepEqual(rejected, []);
}
await clock.advance(60 * MINUTE_MS);
const fixture = frontendFixture(store.ingester, { clock, splitIntervalMs: MINUTE_MS });
after(async () => {
  await fixture[Symbol.asyncDispose]();
  await store.ingester.stop();
});
const sharded = fixture.frontendWith({ splitIntervalMs: 2 * MINUTE_MS, seriesPerShard: 0 });

function pointsOf({ answer }: Outcome): NumberedPoints {
  return answer ? numberedPoints(JSON.parse(answer.json) as Answer["data"]) : new Map();
}

function notesOf({ answer, failure }: Outcome): object {
  return { failure, warnings: answer?.warnings.toSorted(), infos: answer?.infos.toSorted() };
}

const dashboards = fc.record({
  query: fc.oneof(histogramQuery, { weight: 3, arbitrary: newerHistogramQuery }),
  stepMs: fc.constantFrom(10_000, 40_000),
  replicaLabels: fc.constantFrom<string[]>([], [], ["pod"]),
  isSharded: fc.boolean(),
  windows: fc.array(fc.tuple(fc.nat(15), fc.nat(25)), { minLength: 3, maxLength: 3 }),
});

test("a sliding window over histograms gives the points and annotations of the whole query [slow]", async () => {
  const seen = newQueryStats();
  const cases = await fc.sample(dashboards, {
    seed: 1,
    numRuns: Number(process.env["RUNS"] ?? 60),
  });
  for (const { isSharded, windows, ...dashboard } of cases) {
    for (const [first, steps] of windows) {
      const startMs = START_MS + first * dashboard.stepMs;
      const question = { ...dashboard, startMs, endMs: startMs + steps * dashboard.stepMs };
      const what = JSON.stringify({ ...question, isSharded });
      const stats = newQueryStats();
      const wanted = await ask(fixture.querier, question);
      const got = await ask(isSharded ? sharded : fixture.frontend, question, stats);
      await fixture.results.written();
      assertNearPoints(pointsOf(got), pointsOf(wanted), what);
      assert.deepEqual(notesOf(got), notesOf(wanted), what);
      seen.shards += stats.shards;
      seen.cachedSteps += stats.cachedSteps;
    }
  }
  assert.ok(seen.shards > 100 && seen.cachedSteps > 100, JSON.stringify(seen));
});
