/** What a bad query may cost: it is refused before it does any work where that can be known, and while it works otherwise. */
import assert from "node:assert/strict";
import test from "node:test";
import { SELECTS_IN_FLIGHT_MAX } from "../../src/query/fetched.ts";
import { MemoryQueryable } from "../testkit/memory-queryable.ts";
import { queryFixture } from "./query-fixture.ts";

const TOO_MUCH_MEMORY =
  /^the query needs more than \d+ bytes of memory: .* \(err-mimir-max-estimated-memory-consumption-per-query\)$/;

test("exploding subqueries are refused with the default limits, and nothing is read [slow]", async () => {
  const source = new MemoryQueryable({});
  await using api = queryFixture([source]);
  for (const query of [
    "max_over_time(m[365d:1s])",
    "max_over_time(max_over_time(m[1d:1ms])[1d:1ms])",
    "sum(rate(m[1m])) / sum(avg_over_time(rate(m[1m])[10y:10s]))",
    "quantile_over_time(0.9, (m > 5)[100y:1m])",
  ]) {
    const { status, body } = await api.get(`query?time=1e9&query=${encodeURIComponent(query)}`);
    assert.deepEqual([status, body.errorType], [422, "execution"], query);
    assert.match(body.error ?? "", /^query processing would load too many|err-mimir-max-estimated/);
  }
  assert.equal(source.selects.length, 0);
  // A year in minutes is half a million steps: a question like others.
  assert.equal((await api.get("query?query=max_over_time(m[1y:1m])")).status, 200);
  assert.equal(source.selects.length, 1);
});

test("chunks and held samples count against the memory of a query", async () => {
  const chunk = Array.from({ length: 100 }, (_, i) => [i * 1000, i] as const);
  const series = Array.from({ length: 20 }, (_, i) => ({
    labels: [
      { name: "__name__", value: "m" },
      { name: "i", value: `${i}` },
    ],
    chunks: [chunk],
  }));
  await using api = queryFixture([new MemoryQueryable({ t: series })]);
  const ask = (query: string) => api.get(`query_range?start=0&end=99&step=1&query=${query}`);
  assert.equal((await ask("m")).status, 200);
  // The chunks are 32 kB, 20 series of 100 steps 18 kB, one group and its copy in the answer 1.8 kB.
  api.setLimits({ maxEstimatedMemoryConsumptionPerQueryBytes: 45_000 });
  const { status, body } = await ask("m");
  assert.deepEqual([status, body.errorType], [422, "execution"]);
  assert.match(body.error ?? "", TOO_MUCH_MEMORY);
  assert.equal((await ask("sum(m)")).status, 200);
  api.setLimits({ maxEstimatedMemoryConsumptionPerQueryBytes: 33_000 });
  assert.equal((await ask("sum(m)")).status, 422);
});

test("a query of many selectors stops reading soon after it has passed a limit [slow]", async () => {
  const series = Array.from({ length: 10 }, (_, i) => ({
    labels: [
      { name: "__name__", value: "m" },
      { name: "i", value: `${i}` },
    ],
    chunks: [[[0, 1] as const]],
  }));
  const source = new MemoryQueryable({ t: series });
  await using api = queryFixture([source]);
  const selectors = Array.from({ length: 200 }, (_, i) => `m{i!="x${i}"}`);
  const form = new URLSearchParams({ query: `count(${selectors.join(" or ")})`, time: "0" });
  api.setLimits({ maxFetchedSeriesPerQuery: 50 });
  const { status, body } = await api.post("query", form.toString());
  assert.equal(status, 422);
  assert.match(body.error ?? "", /err-mimir-max-series-per-query/);
  assert.ok(source.selects.length <= 6 + SELECTS_IN_FLIGHT_MAX, `${source.selects.length} selects`);
  api.setLimits({ maxFetchedSeriesPerQuery: 2000 });
  assert.deepEqual((await api.post("query", form.toString())).body.data.result[0].value, [0, "10"]);
});
