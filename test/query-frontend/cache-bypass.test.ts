import assert from "node:assert/strict";
import { test } from "node:test";
import { newQueryStats } from "../../src/query/stats.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { testSeries } from "../testkit/memory-queryable.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { ask, frontendFixture } from "./frontend-fixture.ts";
import { question } from "./scheduler/querier-fixture.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const NOW_MS = Date.UTC(2026, 0, 10, 12);
const LAST_HOUR = { ...question("m"), startMs: NOW_MS - HOUR_MS, endMs: NOW_MS, stepMs: MINUTE_MS };

/** One pod in the first minutes of the hour, and another one in the last. */
function opened() {
  const pod = (name: string, fromMs: number) =>
    testSeries({ __name__: "m", pod: name }, fromMs, MINUTE_MS, [1, 2, 3]);
  const ingester = new MemoryIngester({
    t: [pod("old", NOW_MS - HOUR_MS), pod("new", NOW_MS - 3 * MINUTE_MS)],
  });
  return frontendFixture(ingester, { clock: new TestClock(NOW_MS), splitIntervalMs: 24 * HOUR_MS });
}

test("a query bypasses the cache when less than half of it could be cached, whatever ran before [slow]", async () => {
  await using fixture = opened();
  const short = { ...LAST_HOUR, startMs: NOW_MS - 15 * MINUTE_MS };
  const ways: [pieces: number, cachedSteps: number][] = [];
  for (const asked of [short, LAST_HOUR, LAST_HOUR, short]) {
    const stats = newQueryStats();
    assert.deepEqual(await ask(fixture.frontend, asked, stats), await ask(fixture.querier, asked));
    await fixture.results.written();
    ways.push([stats.pieces, stats.cachedSteps]);
  }
  assert.deepEqual(ways, [
    [0, 0],
    [2, 0],
    [1, 51],
    [0, 0],
  ]);
  assert.match(await fixture.registry.metrics(), /cache_skipped_total\{reason="small"\} 2$/m);
});

test("a query with an offset or @ uses the cache however short it is [slow]", async () => {
  await using fixture = opened();
  for (const query of ["m or m offset 50m", "m @ end()"]) {
    const asked = { ...LAST_HOUR, query, startMs: NOW_MS - 15 * MINUTE_MS };
    const stats = newQueryStats();
    assert.deepEqual(await ask(fixture.frontend, asked, stats), await ask(fixture.querier, asked));
    assert.ok(stats.pieces > 0, query);
  }
});

test("a query that keeps to a limit only in pieces is answered each time", async () => {
  await using fixture = opened();
  const expected = await ask(fixture.querier, LAST_HOUR);
  fixture.setLimits({ maxFetchedSeriesPerQuery: 1 });
  assert.deepEqual(await ask(fixture.querier, LAST_HOUR), { failure: "max-series-per-query" });
  for (const time of ["first", "second", "third"]) {
    assert.deepEqual(await ask(fixture.frontend, LAST_HOUR), expected, time);
  }
});
