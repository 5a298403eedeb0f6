/** What a query would cost, before it runs. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { RingStatistics } from "../../src/querier/sources/ingesters/ring-statistics.ts";
import { estimateOf } from "../../src/query/estimates.ts";
import type { TenantStatistics } from "../../src/query/tenant-statistics.ts";
import { IngesterFixture } from "../ingester/ingester-fixture.ts";
import { queryFixture, STAND_IN } from "../querier/query-fixture.ts";
import { alive, instance, viewOf } from "../ring/fixture.ts";
import { MemoryQueryable } from "../testkit/memory-queryable.ts";
import { TestClock } from "../testkit/test-clock.ts";

const HOUR_MS = 3_600_000;
const NOW_MS = 1_700_000_000_000;

test("chunks are as long as those in memory, and there are none before the data begin", () => {
  // Two series with a chunk every half an hour; one of them is wanted.
  const statistics = {
    seriesCount: 2,
    chunkCount: 8,
    minTimeMs: 100 * HOUR_MS,
    maxTimeMs: 102 * HOUR_MS,
    labels: [
      {
        name: "__name__",
        seriesCount: 1,
        valueCount: 1,
        valueBytes: 1,
        values: [],
        valueSeriesCounts: [],
      },
    ],
  };
  const chunks = (fromHour: number, toHour: number, beginsHour: number, resolutionMaxMs = 0) =>
    estimateOf(
      {
        minTimeMs: fromHour * HOUR_MS,
        maxTimeMs: toHour * HOUR_MS,
        hints: { resolutionMaxMs, aggregates: [] },
      },
      statistics,
      beginsHour * HOUR_MS,
    ).chunks;
  assert.equal(chunks(101, 102, 0), 3);
  assert.equal(chunks(2, 102, 0), 201);
  assert.equal(chunks(2, 102, 100), 5, "there is nothing older");
  assert.equal(chunks(2, 102, Infinity), 5, "there are no blocks");
  assert.equal(chunks(2, 1000, 100), 5, "nor anything newer");
  assert.equal(chunks(2, 102, 0, 5 * 60_000), 11, "downsampled");
  assert.equal(chunks(1, 2, 50), 0);
});

test("a query that would read too much is refused, with the selector that costs most [slow]", async () => {
  const ingester = await IngesterFixture.start();
  const pods = Array.from({ length: 30 }, (_, i) => ({ __name__: "busy", pod: `${i}` }));
  await ingester.push(
    "t",
    [{ __name__: "calm" }, ...pods].map((labels) => ({ labels, samples: [[NOW_MS, 1]] })),
  );
  const view = viewOf(alive(instance("i-0")));
  const statistics = new RingStatistics(
    { view: () => view, clock: new TestClock() },
    () => ingester.ingester,
  );
  const source = new MemoryQueryable({});
  await using api = queryFixture([source], { workerFile: STAND_IN }, statistics);
  const explained = await api.get("explain?query=calm%20%2B%20busy");
  assert.deepEqual(explained.body.data.estimates, [
    { series: 1, chunks: 1 },
    { series: 30, chunks: 30 },
  ]);
  assert.match(explained.body.data.text, /\nread 2: about 30 series, 30 chunks$/);

  api.setLimits({
    maxFetchedChunksPerQuery: 10,
    maxEstimatedFetchedChunksPerQueryMultiplier: 1.5,
  });
  const { status, body } = await api.get("query?query=calm%20%2B%20busy");
  assert.deepEqual([status, body.errorType], [422, "execution"]);
  assert.match(
    body.error ?? "",
    /^the query would read about 31 chunks of 31 series, more than the 15 chunks .*; 30 of them for busy: .*\(err-mimir-max-estimated-chunks-per-query\)$/,
  );
  assert.equal(source.selects.length, 0);
  assert.equal((await api.get("query?query=calm")).status, 200);
  const line = api.logger.lines.findLast(({ message }) => message === "query stats");
  assert.equal(line?.fields["estimated_series_count"], 1);
});

test("who cannot be estimated is asked: an ingester does not answer, or not in time [slow]", async () => {
  const failing: TenantStatistics = {
    deletionsVersion: async () => "",
    userStats: () => Promise.reject(new Error("not asked")),
    labelStatistics: () => Promise.reject(new OpError("too-many-unhealthy-instances", "gone")),
  };
  const source = new MemoryQueryable({});
  await using api = queryFixture([source], { workerFile: STAND_IN }, failing);
  api.setLimits({ maxFetchedChunksPerQuery: 1000, maxEstimatedFetchedChunksPerQueryMultiplier: 1 });
  assert.equal((await api.get("query?query=up")).status, 200);

  let asked = false;
  const silent: TenantStatistics = {
    ...failing,
    labelStatistics: () => {
      asked = true;
      return new Promise(() => {});
    },
  };
  await using slow = queryFixture([source], { workerFile: STAND_IN }, silent);
  slow.setLimits({
    maxFetchedChunksPerQuery: 1000,
    maxEstimatedFetchedChunksPerQueryMultiplier: 1,
  });
  const answer = slow.get("query?query=up");
  while (!asked) await slow.clock.advance(0);
  await slow.clock.advance(1000);
  assert.equal((await answer).status, 200);
});
