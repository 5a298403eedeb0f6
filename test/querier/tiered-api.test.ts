/** Parameters of the query API that are about where samples come from: replicas of Prometheus pairs, partial answers, statistics. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryQueryable, testSeries } from "../testkit/memory-queryable.ts";
import { indexed, TieredFixture } from "./blocks/fixture.ts";
import { queryFixture } from "./query-fixture.ts";

const NOW_S = 1_700_000_000;
const SCRAPE_MS = 15_000;
const COUNT = 80;
const START_MS = NOW_S * 1000 - (COUNT - 1) * SCRAPE_MS;

/** Grows by one each second. The first replica has lost the second half. */
const pair = (job: string) => [
  testSeries(
    { __name__: "hits", job, replica: "a" },
    START_MS,
    SCRAPE_MS,
    Array.from({ length: COUNT / 2 }, (_, i) => 1000 + 15 * i),
  ),
  testSeries(
    { __name__: "hits", job, replica: "b" },
    START_MS - 5000,
    SCRAPE_MS,
    Array.from({ length: COUNT }, (_, i) => 20 + 15 * i),
  ),
];

test("replicas of a pair are one series, by the tenant's limits or by the request's parameters [slow]", async () => {
  await using api = queryFixture([new MemoryQueryable({ t: [...pair("x"), ...pair("y")] })]);
  const rate = `query?query=rate(hits[10m])&time=${NOW_S - 300}`;
  assert.equal((await api.get(rate)).body.data.result.length, 4);
  const merged = await api.get(`${rate}&replicaLabels[]=replica`);
  const { result } = merged.body.data;
  assert.deepEqual(
    result.map(({ metric }: { metric: unknown }) => metric),
    [{ job: "x" }, { job: "y" }],
  );
  for (const { value } of result) assert.ok(Math.abs(Number(value[1]) - 1) < 0.01, value[1]);
  api.setLimits({ queryReplicaLabels: ["replica"] });
  assert.deepEqual((await api.get(rate)).body.data.result, result);
  assert.equal((await api.get(`${rate}&dedup=false`)).body.data.result.length, 4);
  const sum = await api.get(`query?query=count(hits)&time=${NOW_S}`);
  assert.equal(sum.body.data.result[0].value[1], "2");
  const wrong = await api.get(`${rate}&dedup=maybe`);
  assert.deepEqual([wrong.status, wrong.body.errorType], [400, "bad_data"]);
});

test("an answer that lacks blocks: an error, or a warning if that is wanted", async () => {
  const store = new TieredFixture([new MemoryQueryable({ t: pair("x") })]);
  store.completeSinceMs = START_MS;
  store.add(indexed("lost", START_MS - 7_200_000, START_MS), []);
  for (const gateway of store.gateways) gateway.damaged.set("lost", "index: too short");
  await using api = queryFixture([store.queryable]);
  const query = `query?query=count(count_over_time(hits[1h]))&time=${NOW_S}`;
  const refused = await api.get(query);
  assert.equal(refused.status, 500);
  assert.match(refused.body.error ?? "", /err-mimir-store-consistency-check-failed/);
  const partial = await api.get(`${query}&partial_response=true`);
  assert.equal(partial.body.data.result[0].value[1], "2");
  assert.match(partial.body.warnings?.[0] ?? "", /samples from .* may be missing: block lost/);
  api.setLimits({ queryPartialResponse: true });
  assert.equal((await api.get(query)).status, 200);
  assert.equal((await api.get("labels")).body.warnings?.length, 1);
  assert.equal((await api.get("labels?partial_response=false")).status, 500);
});

test("statistics name the sources and the resolution", async () => {
  const store = new TieredFixture([new MemoryQueryable({ t: pair("x") })]);
  store.completeSinceMs = START_MS;
  store.add(indexed("old", START_MS - 7_200_000, START_MS), []);
  await using api = queryFixture([store.queryable]);
  const answer = await api.get(
    `query?query=count(count_over_time(hits[1h]))&time=${NOW_S}&stats=all`,
  );
  assert.deepEqual(answer.body.data.stats.storage, {
    ingesters: { series: 2, chunks: 2, chunkBytes: 16 * 1.5 * COUNT },
    blocks: { series: 0, chunks: 0, chunkBytes: 0, count: 1, resolutions: ["raw"] },
    bucket: { requests: 1, bytes: 10 },
  });
});

test("max_source_resolution is the request's or the tenant's, and the statistics name what was read", async () => {
  const store = new TieredFixture([new MemoryQueryable({ t: [] })]);
  store.completeSinceMs = NOW_S * 1000;
  const dayMs = 86_400_000;
  const toMs = Math.floor((NOW_S * 1000) / dayMs) * dayMs;
  for (const resolutionMs of [0, 300_000, 3_600_000]) {
    const copy = resolutionMs === 0 ? {} : { resolutionMs, copyOf: "r0" };
    store.add(indexed(`r${resolutionMs}`, toMs - 10 * dayMs, toMs, copy), []);
  }
  await using api = queryFixture([store.queryable]);
  const range = `start=${toMs / 1000 - 9 * 86_400}&end=${toMs / 1000 - 1}`;
  const check = async (step: string, parameter: string, want: string): Promise<void> => {
    const path = `query_range?query=rate(hits[6h])&${range}&step=${step}&stats=all${parameter}`;
    const { data } = (await api.get(path)).body;
    assert.deepEqual(data.stats.storage.blocks.resolutions, [want], path);
  };
  await check("10m", "", "raw");
  await check("6h", "", "raw");
  await check("6h", "&max_source_resolution=0s", "raw");
  await check("6h", "&max_source_resolution=5m", "5m");
  await check("10m", "&max_source_resolution=1h", "1h");
  api.setLimits({ queryMaxSourceResolution: "1h" });
  await check("6h", "", "1h");
  await check("6h", "&max_source_resolution=auto", "raw");
  const wrong = await api.get(`query_range?query=hits&${range}&step=1h&max_source_resolution=-1`);
  assert.deepEqual([wrong.status, wrong.body.errorType], [400, "bad_data"]);
});
