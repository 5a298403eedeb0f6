/** `X-Scope-OrgID: a|b`, with the real engine. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { defaultConfig } from "../../src/config/defaults.ts";
import { compareLabels, type Labels } from "../../src/model/labels.ts";
import { queryLimits } from "../../src/model/limits/query-limits.ts";
import type { Limits, QueryLimits } from "../../src/model/limits.ts";
import { FederatedQueryable } from "../../src/querier/sources/federation.ts";
import { enabledExperiments } from "../../src/query/experiments.ts";
import { federatedLimits } from "../../src/query/tenants.ts";
import {
  decodeSeries,
  labelSetsOf,
  labelsOf,
  MemoryQueryable,
  type TestSeries,
  testSeries,
} from "../testkit/memory-queryable.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { queryFixture } from "./query-fixture.ts";

const NOW_S = 1_700_000_000;
const series = (labels: Readonly<Record<string, string>>, value: number): TestSeries =>
  testSeries(labels, NOW_S * 1000 - 60_000, 15_000, [value, value, value]);

const STORED = {
  a: [series({ __name__: "up", job: "x" }, 1), series({ __name__: "up", job: "y" }, 2)],
  b: [series({ __name__: "up", job: "x" }, 4)],
  c: [series({ __name__: "down", job: "x" }, 8)],
};

test("queries see all series and choose by __tenant_id__ [slow]", async () => {
  await using api = queryFixture([new MemoryQueryable(STORED)]);
  const ask = async (query: string, tenant: string): Promise<unknown> => {
    const path = `query?time=${NOW_S}&query=${encodeURIComponent(query)}`;
    const { status, body } = await api.get(path, tenant);
    assert.equal(status, 200, body.error);
    return body.data.result.map((one: { metric: object; value: [number, string] }) => [
      one.metric,
      one.value[1],
    ]);
  };
  assert.deepEqual(await ask("sum by (__tenant_id__) (up)", "b|a|b"), [
    [{ __tenant_id__: "a" }, "3"],
    [{ __tenant_id__: "b" }, "4"],
  ]);
  assert.deepEqual(await ask("sum(up)", "a|b|c"), [[{}, "7"]]);
  assert.deepEqual(await ask('up{__tenant_id__="b"}', "a|b"), [
    [{ __name__: "up", __tenant_id__: "b", job: "x" }, "4"],
  ]);
  assert.deepEqual(await ask('sum(up{__tenant_id__=~"a|c"})', "a|b|c"), [[{}, "3"]]);
  // One tenant: nothing is added.
  assert.deepEqual(await ask("up", "b"), [[{ __name__: "up", job: "x" }, "4"]]);
  assert.deepEqual(await ask('up{__tenant_id__="b"}', "b|b"), []);
});

test("labels and series", async () => {
  await using api = queryFixture([new MemoryQueryable(STORED)]);
  const data = async (path: string): Promise<unknown> => (await api.get(path, "a|b|c")).body.data;
  assert.deepEqual(await data("labels"), ["__name__", "__tenant_id__", "job"]);
  assert.deepEqual(await data("label/__tenant_id__/values"), ["a", "b", "c"]);
  assert.deepEqual(await data("label/__tenant_id__/values?match[]=up"), ["a", "b"]);
  assert.deepEqual(await data("label/job/values?match[]={__tenant_id__=%22b%22}"), ["x"]);
  assert.deepEqual(await data("series?match[]=up{job=%22x%22}"), [
    { __name__: "up", __tenant_id__: "a", job: "x" },
    { __name__: "up", __tenant_id__: "b", job: "x" },
  ]);
});

test("a stored __tenant_id__ is kept as original___tenant_id__ [slow]", async () => {
  const up = { __name__: "up", job: "x" };
  const a = [
    series({ ...up, __tenant_id__: "p" }, 1),
    series({ ...up, __tenant_id__: "q" }, 2),
    series({ ...up, original___tenant_id__: "p" }, 4),
    series({ ...up, job: "__tenant_id__" }, 8),
  ];
  await using api = queryFixture([new MemoryQueryable({ a, b: [] })]);
  const data = async (path: string) => (await api.get(path, "a|b")).body.data;
  const values = async (query: string): Promise<unknown> =>
    (await data(`query?time=${NOW_S}&query=${encodeURIComponent(query)}`)).result.map(
      ({ value }: { value: [number, string] }) => value[1],
    );
  const shown = { ...up, __tenant_id__: "a" };
  assert.deepEqual(await data("series?match[]=up"), [
    { ...shown, job: "__tenant_id__" },
    { ...shown, original___tenant_id__: "p" },
    { ...shown, original___tenant_id__: "q" },
    { ...shown, original_original___tenant_id__: "p" },
  ]);
  assert.deepEqual(await values("sum(up + up)"), ["30"]);
  assert.deepEqual(await values('up{original___tenant_id__="p"}'), ["1"]);
  assert.deepEqual(await values('sum(up{original___tenant_id__=""})'), ["12"]);
  assert.deepEqual(await values('up{__tenant_id__="p"}'), []);
  assert.deepEqual(await values("sort(sum by (original___tenant_id__) (up))"), ["1", "2", "12"]);
  assert.deepEqual(await data("labels"), [
    "__name__",
    "__tenant_id__",
    "job",
    "original___tenant_id__",
    "original_original___tenant_id__",
  ]);
  assert.deepEqual(await data("labels?limit=3"), ["__name__", "__tenant_id__", "job"]);
  assert.deepEqual(await data("label/__tenant_id__/values"), ["a"]);
  assert.deepEqual(await data("label/original___tenant_id__/values"), ["p", "q"]);
  assert.deepEqual(await data("label/job/values?match[]={original___tenant_id__=%22q%22}"), ["x"]);
});

test("who may not be asked together", async () => {
  await using api = queryFixture([new MemoryQueryable(STORED)]);
  const refused = async (tenant: string): Promise<string | undefined> => {
    const { status, body } = await api.get("labels", tenant);
    assert.equal(status, 400);
    return body.error;
  };
  assert.match((await refused("a|b|c|d")) ?? "", /too many tenants, max: 3, actual: 4/);
  assert.equal(await refused("a|"), "one of the tenant IDs is empty");
  assert.match((await refused("a|../b")) ?? "", /unsupported character "\/"/);
  assert.match((await refused("a|..")) ?? "", /unsafe/);
});

test("the answer for several tenants is the union of theirs, each with its name [slow]", async () => {
  const labels = fc
    .dictionary(
      fc.constantFrom("__name__", "job", "zone", "_a", "__tenant_id__", "original___tenant_id__"),
      fc.constantFrom("x", "y", "__tenant_id__"),
    )
    .map(labelsOf);
  const stored = fc.uniqueArray(labels, { maxLength: 5, selector: (set) => JSON.stringify(set) });
  await fc.assert(
    fc.property(fc.array(stored, { minLength: 2, maxLength: 20 }), async (all) => {
      const names = all.map((_, i) => `t${i}`);
      const source = new MemoryQueryable(
        Object.fromEntries(
          all.map((sets, i) => [
            names[i],
            sets.map((set) => ({ labels: set, chunks: [[[1000, i]]] }) satisfies TestSeries),
          ]),
        ),
      );
      const limits = { forTenant: () => defaultConfig().limits, version: 1 };
      const federated = new FederatedQueryable({ source, limits, clock: new TestClock() });
      const request = { minTimeMs: 0, maxTimeMs: 2000 };
      const unlimited = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };
      const matchers = [{ type: "!=", name: "job", value: "y" }] as const;
      const expected = all
        .flatMap((sets, i) =>
          sets
            .filter((set) => !set.some(({ name, value }) => name === "job" && value === "y"))
            .map((set) => ({ labels: withTenant(set, names[i] as string), value: i })),
        )
        .sort((left, right) => compareLabels(left.labels, right.labels));
      const set = await federated.select(names.join("|"), {
        ...request,
        matchers,
        limits: unlimited,
      });
      const found = decodeSeries(set)
        .map((one) => ({ labels: one.labels, value: one.chunks[0]?.[0]?.[1] }))
        .sort((left, right) => compareLabels(left.labels, right.labels));
      assert.deepEqual(found, expected);
      const asked = { ...request, matcherSets: [matchers], seriesMax: 0 };
      assert.deepEqual(
        labelSetsOf(await federated.series(names.join("|"), asked)),
        expected.map((one) => one.labels),
      );
    }),
  );
});

test("no tenant may do more than it could alone, and each keeps its own reach into the past", async () => {
  const defaults = defaultConfig().limits;
  const own: Readonly<Record<string, Partial<Limits>>> = {
    a: {
      maxFetchedSeriesPerQuery: 10,
      maxQueryLookbackMs: 1000,
      enabledPromqlExperimentalFunctions: ["all"],
    },
    b: {
      maxFetchedSeriesPerQuery: 5,
      enabledPromqlExperimentalFunctions: ["info"],
      queryPartialResponse: true,
    },
    c: { maxFetchedSeriesPerQuery: 0, maxQueryLookbackMs: 0, queryMaxSourceResolution: "0s" },
    d: { enabledPromqlExtendedRangeSelectors: ["all"] },
    e: { enabledPromqlExperimentalFunctions: ["smoothed"] },
  };
  const source = { forTenant: (name: string) => ({ ...defaults, ...own[name] }), version: 7 };
  const limits = federatedLimits(source);
  assert.equal(limits.version, 7);
  assert.deepEqual(limits.forTenant("a"), source.forTenant("a"));
  const all = limits.forTenant("a|b|c");
  assert.equal(all.maxFetchedSeriesPerQuery, 5);
  assert.equal(all.maxQueryLookbackMs, 0);
  assert.equal(all.queryPartialResponse, false);
  assert.deepEqual(limits.forTenant("a|b").enabledPromqlExperimentalFunctions, ["info"]);
  assert.deepEqual(enabledExperiments(limits.forTenant("a|d")), ["anchored", "smoothed"]);
  assert.deepEqual(enabledExperiments(limits.forTenant("d|e")), ["smoothed"]);
  assert.deepEqual(enabledExperiments(limits.forTenant("d|c")), []);

  const clock = new TestClock();
  const stored = { a: [series({ n: "a" }, 1)], c: [series({ n: "c" }, 1)] };
  const queryable = new MemoryQueryable(stored);
  const federated = new FederatedQueryable({ source: queryable, limits: source, clock });
  const asked = { matcherSets: [], minTimeMs: 0, maxTimeMs: clock.nowMs() - 5000, limit: 0 };
  assert.deepEqual(await federated.labelValues("a|c", "n", asked), ["c"]);
});

test("a federated query has the smaller parallelism and sharding of its tenants", () => {
  const defaults = defaultConfig().limits;
  const loose = {
    maxQueryParallelism: 100,
    queryShardingTotalShards: 64,
    queryShardingMaxShardedQueries: 0,
    queryShardingMaxRegexpSizeBytes: 0,
    cacheUnalignedRequests: true,
    resultsCacheTtlForOutOfOrderTimeWindowMs: 1000,
    splitInstantQueriesByIntervalMs: 1000,
  };
  const strict = {
    maxQueryParallelism: 1,
    queryShardingTotalShards: 0,
    queryShardingMaxShardedQueries: 4,
    queryShardingMaxRegexpSizeBytes: 10,
    cacheUnalignedRequests: false,
    resultsCacheTtlForOutOfOrderTimeWindowMs: 0,
    splitInstantQueriesByIntervalMs: 0,
  };
  const forTenant = (name: string): Limits => ({ ...defaults, ...(name === "a" ? loose : strict) });
  for (const name of ["a|b", "b|a"])
    assert.partialDeepStrictEqual(
      federatedLimits({ forTenant, version: 1 }).forTenant(name),
      strict,
    );
});

test("no query limit depends on the order of the tenants, or changes if they agree", () => {
  const defaults = defaultConfig().limits;
  for (const key of Object.keys(queryLimits) as (keyof QueryLimits)[]) {
    const value = defaults[key];
    const other =
      typeof value === "number"
        ? value + 1
        : typeof value === "boolean"
          ? !value
          : typeof value === "string"
            ? "1h"
            : ["smoothed"];
    const forTenant = (name: string): Limits =>
      name === "b" ? { ...defaults, [key]: other } : defaults;
    const limits = federatedLimits({ forTenant, version: 1 });
    assert.deepEqual(limits.forTenant("a|b"), limits.forTenant("b|a"), key);
    assert.deepEqual(limits.forTenant("a|c")[key], value, key);
  }
});

function withTenant(labels: Labels, tenant: string): Labels {
  const kept = labels.map(({ name, value }) => ({
    name: name.endsWith("__tenant_id__") ? `original_${name}` : name,
    value,
  }));
  return [...kept, { name: "__tenant_id__", value: tenant }].sort((left, right) =>
    left.name < right.name ? -1 : 1,
  );
}

test("each tenant's series are deduplicated by its own replica labels [slow]", async () => {
  const pair = ["1", "2"].map((replica) => series({ __name__: "up", replica }, 1));
  await using api = queryFixture([new MemoryQueryable({ a: pair, b: pair })]);
  api.setLimits({ queryReplicaLabels: ["replica"] }, "a");
  const ask = async (query: string, more = ""): Promise<string> => {
    const { body } = await api.get(
      `query?time=${NOW_S}&query=${encodeURIComponent(query)}${more}`,
      "a|b",
    );
    return body.data.result
      .map(
        ({ metric, value }: { metric: object; value: string[] }) =>
          `${Object.values(metric).join("")}=${value[1]}`,
      )
      .sort()
      .join();
  };
  assert.equal(await ask("up"), "upa=1,upb1=1,upb2=1");
  assert.equal(await ask("sum by (__tenant_id__) (up)"), "a=1,b=2");
  assert.equal(await ask("sum(sum_over_time(up[5m]))"), "=9");
  assert.equal(await ask("sum(up)", "&replicaLabels[]=replica"), "=2");
  assert.equal(await ask("sum(up)", "&dedup=false"), "=4");
});
