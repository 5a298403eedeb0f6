import assert from "node:assert/strict";
import { test } from "node:test";
import { newQueryStats, type QueryStats } from "../../src/querier/query-stats.ts";
import { ANSWERS_AFTER_WRONG_GUESS, SmallQueries } from "../../src/query-frontend/small-queries.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { testSeries } from "../testkit/memory-queryable.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { ask, frontendFixture } from "./frontend-fixture.ts";
import { question } from "./remote/querier-fixture.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const NOW_MS = Date.UTC(2026, 0, 10, 12);
const SAMPLES_MAX = 10_000;
const LAST_HOUR = { ...question("m"), startMs: NOW_MS - HOUR_MS, endMs: NOW_MS, stepMs: MINUTE_MS };

function cost(more: Partial<QueryStats> = {}): QueryStats {
  return { ...newQueryStats(), pieces: 1, fetchedSeries: 2, decodedSamples: 240, ...more };
}

test("what is learned is about one panel of one tenant, also a minute later", () => {
  const small = new SmallQueries(SAMPLES_MAX);
  assert.equal(small.isSmall("t", LAST_HOUR), false);
  small.noteInPieces("t", LAST_HOUR, cost());
  small.noteWhole("t", LAST_HOUR, cost());
  assert.equal(small.isSmall("t", { ...LAST_HOUR, endMs: NOW_MS + MINUTE_MS }), true);
  assert.equal(small.isSmall("other", LAST_HOUR), false);
  for (const other of [{ query: "n" }, { stepMs: 1000 }, { startMs: NOW_MS - 6 * HOUR_MS }]) {
    assert.equal(small.isSmall("t", { ...LAST_HOUR, ...other }), false);
  }
});

test("many series, samples or steps are not small, nor are blocks, however little was asked for", () => {
  const cases = [
    [LAST_HOUR, cost({ fetchedSeries: 50 })],
    [LAST_HOUR, cost({ decodedSamples: SAMPLES_MAX })],
    [LAST_HOUR, cost({ blocks: new Set(["01J"]) })],
    [{ ...LAST_HOUR, stepMs: 1000 }, cost()],
  ] as const;
  for (const [asked, stats] of cases) {
    const small = new SmallQueries(SAMPLES_MAX);
    small.noteInPieces("t", asked, stats);
    assert.equal(small.isSmall("t", asked), false);
  }
});

test("a wrong guess is not made again for a long while", () => {
  for (const more of [
    { cpuMs: 50 },
    { decodedSamples: SAMPLES_MAX },
    { blocks: new Set(["01J"]) },
  ]) {
    const small = new SmallQueries(SAMPLES_MAX);
    small.noteInPieces("t", LAST_HOUR, cost());
    small.noteWhole("t", LAST_HOUR, cost(more));
    for (let answers = 0; answers < ANSWERS_AFTER_WRONG_GUESS; answers++) {
      assert.equal(small.isSmall("t", LAST_HOUR), false);
      small.noteInPieces("t", LAST_HOUR, cost());
    }
    assert.equal(small.isSmall("t", LAST_HOUR), true);
  }
});

/** One pod in the first minutes of the hour, and another one in the last. */
function opened() {
  const pod = (name: string, fromMs: number) =>
    testSeries({ __name__: "m", pod: name }, fromMs, MINUTE_MS, [1, 2, 3]);
  const ingester = new MemoryIngester({
    t: [pod("old", NOW_MS - HOUR_MS), pod("new", NOW_MS - 3 * MINUTE_MS)],
  });
  const splitIntervalMs = 24 * HOUR_MS;
  const fixture = frontendFixture(ingester, { clock: new TestClock(NOW_MS), splitIntervalMs });
  return {
    ...fixture,
    ingester,
    frontend: fixture.frontendWith({ splitIntervalMs, smallQuerySamples: SAMPLES_MAX }),
  };
}

test("from the second time on a small query goes past the cache, unless the cache has all of it", async () => {
  await using fixture = opened();
  const past = { ...LAST_HOUR, endMs: NOW_MS - 11 * MINUTE_MS };
  const ways: [pieces: number, cachedSteps: number][] = [];
  for (const asked of [LAST_HOUR, LAST_HOUR, past]) {
    const stats = newQueryStats();
    assert.deepEqual(await ask(fixture.frontend, asked, stats), await ask(fixture.querier, asked));
    await fixture.results.written();
    ways.push([stats.pieces, stats.cachedSteps]);
  }
  assert.deepEqual(ways, [
    [2, 0],
    [0, 0],
    [0, 50],
  ]);
  assert.match(await fixture.registry.metrics(), /cache_skipped_total\{reason="small"\} 1$/m);
});

test("so does one with an offset or @, which goes by way of the cache at first however short it is", async () => {
  await using fixture = opened();
  for (const query of ["m or m offset 50m", "m @ end()"]) {
    const asked = { ...LAST_HOUR, query, startMs: NOW_MS - 15 * MINUTE_MS };
    for (const isInPieces of [true, false]) {
      const stats = newQueryStats();
      assert.deepEqual(
        await ask(fixture.frontend, asked, stats),
        await ask(fixture.querier, asked),
      );
      assert.equal(stats.pieces > 0, isInPieces, query);
    }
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
  assert.match(await fixture.registry.metrics(), /cache_skipped_total\{reason="small"\} 1$/m);
});

test("a client that goes away says nothing about the size of its query", async () => {
  await using fixture = opened();
  await ask(fixture.frontend, LAST_HOUR);
  await assert.rejects(fixture.frontend.query("t", LAST_HOUR, AbortSignal.abort()), {
    code: "canceled",
  });
  const stats = newQueryStats();
  await ask(fixture.frontend, LAST_HOUR, stats);
  assert.equal(stats.pieces, 0);
});

test("a query that is asked again in pieces has only the rest of its time", async () => {
  await using fixture = opened();
  const { ingester, clock } = fixture;
  fixture.setLimits({ maxFetchedSeriesPerQuery: 1 });
  await ask(fixture.frontend, LAST_HOUR);
  await fixture.results.written();
  const select = ingester.select.bind(ingester);
  ingester.select = async (tenant, request) => {
    await clock.advance(6000);
    return await select(tenant, request);
  };
  assert.deepEqual(await ask(fixture.frontend, { ...LAST_HOUR, timeoutMs: 10_000 }), {
    failure: "timeout",
  });
});
