import assert from "node:assert/strict";
import { after, test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { Limits } from "../../src/model/limits.ts";
import { QUERIER_DEFAULTS } from "../../src/query/options.ts";
import { planRequest } from "../../src/query/planned-query.ts";
import type { QueryService } from "../../src/query/service.ts";
import { newQueryStats } from "../../src/query/stats.ts";
import { ResultMemory } from "../../src/query-frontend/result-memory.ts";
import { shardCountFor } from "../../src/query-frontend/shard/shard-count.ts";
import { runPartitioned, shardsOf } from "../../src/query-frontend/shard/shard-runner.ts";
import { NO_STATISTICS } from "../../src/storage/label-statistics.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { testSeries } from "../testkit/memory-queryable.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { ask, frontendFixture, type Question } from "./frontend-fixture.ts";

const NOW_MS = Date.UTC(2026, 0, 5);
const MINUTE_MS = 60_000;
const stored = Array.from({ length: 40 }, (_, i) =>
  testSeries({ __name__: "m", pod: `p${i}` }, NOW_MS - 10 * MINUTE_MS, MINUTE_MS, [
    ...Array.from({ length: 11 }, (__, k) => i + k),
  ]),
);
const ingester = new MemoryIngester({ t: stored });
const clock = new TestClock(NOW_MS);
/** Says how many series there are. */
const index = new MemoryIngester();
const fixture = frontendFixture(ingester, { clock, splitIntervalMs: 0, indexed: index });
after(() => fixture[Symbol.asyncDispose]());

const instant = (query: string): Question => ({
  query,
  startMs: NOW_MS,
  endMs: NOW_MS,
  stepMs: 0,
});

test("a query has shards as soon as it is known to read many series [slow]", async () => {
  const service = fixture.inShardsOf(10);
  const shardsOf = async (query: string): Promise<number> => {
    const stats = newQueryStats();
    const expected = await ask(fixture.querier, instant(query));
    assert.deepEqual(await ask(service, instant(query), stats), expected, query);
    return stats.shards;
  };
  assert.equal(await shardsOf("sum(m)"), 0);
  assert.equal(await shardsOf("sum(m)"), 4);
  assert.deepEqual(
    ingester.selects.slice(-4).map(({ shard }) => shard),
    [0, 1, 2, 3].map((index) => ({ index, count: 4 })),
  );
  assert.equal(await shardsOf("sum(m)"), 4, "shards together have as many series");
  assert.equal(await shardsOf("sum by (pod) (m)"), 0);
  assert.equal(await shardsOf("sum by (pod) (m)"), 4);
  assert.equal(await shardsOf("sum by (pod) (m)"), 0, "as many groups as series");
  assert.equal(await shardsOf("sum by (pod) (m)"), 0);
  assert.equal(await shardsOf("quantile(0.5, m)"), 0);
  assert.equal(await shardsOf("quantile(0.5, m)"), 0);
  assert.equal(await shardsOf('sum(m{pod="p1"})'), 0);
  assert.equal(await shardsOf('sum(m{pod="p1"})'), 0);
});

function indexHas(seriesCount: number): void {
  const name = {
    name: "__name__",
    valueCount: 1,
    valueBytes: 1,
    values: [],
    valueSeriesCounts: [],
  };
  index.statistics = { ...NO_STATISTICS, labels: [{ ...name, seriesCount }] };
}

test("a query that was not asked yet has shards if the index has many series for it [slow]", async () => {
  const newFrontend = (): QueryService =>
    fixture.frontendWith({ splitIntervalMs: 2 * MINUTE_MS, seriesPerShard: 10 });
  const isSharded = async (service: QueryService, query: string): Promise<boolean> => {
    const question = { query, startMs: NOW_MS - 9 * MINUTE_MS, endMs: NOW_MS, stepMs: MINUTE_MS };
    const stats = newQueryStats();
    const expected = await ask(fixture.querier, question);
    assert.deepEqual(await ask(service, { ...question, noStore: true }, stats), expected);
    return stats.shards > 0;
  };
  const timesAsked = (): number => index.statisticsRequests.length;
  const before = timesAsked();
  indexHas(40);
  const frontend = newFrontend();
  assert.equal(await isSharded(frontend, "quantile(0.5, m)"), false);
  assert.equal(timesAsked(), before, "it cannot be sharded");
  assert.equal(await isSharded(frontend, "sum(m)"), true);
  assert.equal(timesAsked(), before + 1, "once for all pieces");
  indexHas(19);
  assert.equal(await isSharded(newFrontend(), "sum(m)"), false);
  index.failure = new OpError("ingester-unavailable", "gone");
  const other = newFrontend();
  assert.equal(await isSharded(other, "sum(m)"), false, "nobody can say");
  index.failure = undefined;
  assert.equal(await isSharded(other, "sum(m)"), true, "its first answer says it");
});

test("whoever asks for everything at once keeps ingesters busy with few questions [slow]", async () => {
  const service = fixture.inShardsOf(10);
  const before = index.statisticsRequests.length;
  indexHas(40);
  const pods = Array.from({ length: 50 }, (_, i) => `count(m{pod!="p${i}"})`);
  const answers = await Promise.all(pods.map((query) => ask(service, instant(query))));
  assert.ok(answers.every(({ failure }) => failure === undefined));
  assert.equal(index.statisticsRequests.length - before, 16);
});

test("where topk chooses between equal series, the query is asked as a whole from then on [slow]", async () => {
  const service = fixture.inShardsOf(0);
  const readBy = async (query: string): Promise<[shards: number, series: number]> => {
    const stats = newQueryStats();
    assert.deepEqual(
      await ask(service, instant(query), stats),
      await ask(fixture.querier, instant(query)),
    );
    return [stats.shards, stats.fetchedSeries];
  };
  assert.deepEqual(await readBy("topk(2, m)"), [16, 40]);
  assert.deepEqual(await readBy("topk(2, m > bool 20)"), [16, 40 + 40]);
  assert.deepEqual(await readBy("topk(2, m > bool 20)"), [0, 40]);
});

test("groups that would fill the memory of whoever puts them together are left where they are [slow]", async () => {
  const answers: number[] = [];
  const querier: Pick<QueryService, "query"> = {
    query: async (...asked) => {
      const answer = await fixture.querier.query(...asked);
      answers.push(answer.body.length);
      return answer;
    },
  };
  const startMs = NOW_MS - 8 * MINUTE_MS;
  const request = {
    ...{ query: "sum(count by (pod) (m))", startMs, endMs: NOW_MS, stepMs: 2 },
    ...{ lookbackMs: undefined, timeoutMs: undefined, limit: 0 },
  };
  const limits = defaultConfig().limits;
  const planned = planRequest(request, limits, QUERIER_DEFAULTS, NOW_MS);
  const { signal } = new AbortController();
  const query = { tenant: "t", request, limits, nowMs: NOW_MS, signal, stats: newQueryStats() };
  const { result } = await runPartitioned(
    { ...query, memory: new ResultMemory(undefined, "t", query.signal) },
    { planned, parts: shardsOf(1) },
    (part) => querier.query("t", part.request, signal, part.stats),
  );
  assert.equal(result, undefined);
  assert.deepEqual(answers, [0]);
});

test("limits are those of the whole query [slow]", async () => {
  const service = fixture.inShardsOf(0);
  for (const [seriesMax, failure] of [
    [40, undefined],
    [39, "max-series-per-query"],
  ] as const) {
    fixture.setLimits({ maxFetchedSeriesPerQuery: seriesMax });
    const stats = newQueryStats();
    assert.equal((await ask(service, instant("count(m)"), stats)).failure, failure);
    assert.equal(stats.shards, 16);
    assert.equal((await ask(fixture.querier, instant("count(m)"))).failure, failure);
  }
});

test("how many shards", () => {
  const check = (
    wanted: number,
    series: number,
    { pieces = 1, ...changed }: Partial<Limits> & { readonly pieces?: number } = {},
  ): void => {
    const whole = { startMs: 0, endMs: 0, nowMs: 0, pieces };
    const own = { ...defaultConfig().limits, ...changed };
    assert.equal(shardCountFor({ whole }, { series, perShard: 1000 }, own), wanted);
  };
  check(1, 0);
  check(1, 1999);
  check(2, 2000);
  check(4, 7999);
  check(16, 1e6);
  check(8, 1e6, { queryShardingTotalShards: 15 });
  check(256, 1e9, { queryShardingTotalShards: 1e6, queryShardingMaxShardedQueries: 0 });
  check(1, 1e6, { queryShardingTotalShards: 0 });
  check(4, 1e6, { pieces: 30 });
  check(1, 1e6, { pieces: 30, queryShardingMaxShardedQueries: 32 });
});
