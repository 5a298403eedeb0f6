import assert from "node:assert/strict";
import { test } from "node:test";
import { finish } from "../../src/base/work.ts";
import { packTimes } from "../../src/model/point-times.ts";
import type { EncodedSeriesSet } from "../../src/storage/encoded-series.ts";
import { projectLabels } from "../../src/storage/project-labels.ts";
import type { SelectRequest } from "../../src/storage/queryable.ts";
import { checkSelectLimits } from "../../src/storage/select-limits.ts";
import { decodeSeries, MemoryQueryable, testSeries } from "../testkit/memory-queryable.ts";
import { type QueryFixture, queryFixture } from "./query-fixture.ts";

const NOW_S = 1_700_000_000;
const NOW_MS = NOW_S * 1000;
const RANGE = `start=${NOW_S - 600}&end=${NOW_S}`;
const SIGNAL = new AbortController().signal;

const STORED = [
  testSeries({ __name__: "r", job: "a" }, NOW_MS - 120_000, 60_000, [90, 90, 90]),
  testSeries({ __name__: "r", __revision__: "9", job: "a" }, NOW_MS - 60_000, 60_000, [150, 150]),
  testSeries({ __name__: "r", __revision__: "10", job: "a" }, NOW_MS, 60_000, [180]),
  testSeries({ __name__: "r", __revision__: "1", job: "b" }, NOW_MS, 60_000, [1]),
  testSeries({ __name__: "d", __otlp__: "deltas" }, NOW_MS - 5, 60_000, [3]),
  testSeries({ __name__: "d", __otlp__: "delta-starts" }, NOW_MS - 5, 60_000, [
    packTimes("delta-starts", NOW_MS - 5, { startMs: NOW_MS - 60_000, endMs: NOW_MS, tag: 0 }),
  ]),
  testSeries({ __name__: "plain", job: "a" }, NOW_MS, 60_000, [1]),
];

/** Like a head, it leaves out labels and keeps to the limit on series. */
class Source extends MemoryQueryable {
  override async select(tenant: string, request: SelectRequest): Promise<EncodedSeriesSet> {
    const set = await super.select(tenant, request);
    checkSelectLimits({ series: set.seriesCount }, request.limits);
    return finish(projectLabels(set, request.labelsWanted));
  }
}

async function instant(api: QueryFixture, query: string, tenant?: string): Promise<unknown> {
  const { body } = await api.get(`query?query=${encodeURIComponent(query)}&time=${NOW_S}`, tenant);
  return (
    body.error ??
    body.data.result.map(({ metric, value }: { metric: object; value: unknown[] }) => [
      metric,
      value[1],
    ])
  );
}

test("a query sees one series with its highest revisions, and only its first read is repeated [slow]", async () => {
  const source = new Source({ t: STORED, u: STORED });
  await using api = queryFixture([source]);
  assert.deepEqual(await instant(api, "sum(r)"), [[{}, "181"]]);
  assert.equal(source.selects.length, 2);
  assert.deepEqual(await instant(api, 'sum_over_time(r{job="a"}[5m])'), [[{ job: "a" }, "420"]]);
  assert.deepEqual(await instant(api, "sum(plain)"), [[{}, "1"]]);
  assert.equal(source.selects.length, 4);
  assert.deepEqual(await instant(api, "d"), [[{ __name__: "d" }, "3"]]);
  assert.deepEqual(await instant(api, "sum(r)", "t|u"), [[{}, "362"]]);
});

test("to a matcher, no series has a hidden label", async () => {
  await using api = queryFixture([new Source({ t: STORED })]);
  assert.deepEqual(await instant(api, 'sum(r{__revision__=""})'), [[{}, "181"]]);
  assert.deepEqual(await instant(api, 'sum(r{__revision__!="10"})'), [[{}, "181"]]);
  assert.deepEqual(await instant(api, 'r{__revision__="9"}'), []);
  assert.deepEqual(await instant(api, '{__otlp__=~".+"}'), []);
  for (const path of ["series", "labels", "label/job/values"]) {
    const { body } = await api.get(`${path}?match[]={__revision__="9"}&${RANGE}`);
    assert.deepEqual(body.data, [], path);
  }
});

test("lists of series and labels, and /federate, show each series once [slow]", async () => {
  await using api = queryFixture([new Source({ t: STORED })]);
  const data = async (path: string): Promise<unknown> =>
    (await api.get(`${path}&${RANGE}`)).body.data;
  assert.deepEqual(await data("series?match[]=r&match[]=d"), [
    { __name__: "d" },
    { __name__: "r", job: "a" },
    { __name__: "r", job: "b" },
  ]);
  assert.deepEqual(await data("labels?limit=2"), ["__name__", "job"]);
  assert.deepEqual(await data("label/__revision__/values?"), []);
  const { body } = await api.app.inject({
    url: '/prometheus/federate?match[]=r{job="a"}&match[]=d',
    headers: { "x-scope-orgid": "t" },
  });
  assert.deepEqual(
    body.split("\n").filter((line) => /^[a-z]/.test(line)),
    [`d{instance=""} 3 ${NOW_MS}`, `r{job="a",instance=""} 180 ${NOW_MS}`],
  );
});

test("the limit on fetched series counts a series once [slow]", async () => {
  await using api = queryFixture([new Source({ t: STORED })]);
  api.setLimits({ maxFetchedSeriesPerQuery: 2 });
  assert.deepEqual(await instant(api, "sum(r)"), [[{}, "181"]]);
  assert.equal((await api.get(`series?match[]=r&${RANGE}`)).body.data.length, 2);
  api.setLimits({ maxFetchedSeriesPerQuery: 1 });
  assert.deepEqual(await instant(api, "sum(d)"), [[{}, "3"]]);
  assert.match(String(await instant(api, "sum(r)")), /more than 1 series/);
  assert.match((await api.get(`series?match[]=r&${RANGE}`)).body.error ?? "", /more than 1 series/);
});

test("a shard that finds a part of a series asks for the whole query", async () => {
  await using api = queryFixture([new Source({ t: STORED })]);
  const window = { startMs: NOW_MS, endMs: NOW_MS };
  const request = { ...window, stepMs: 0, limit: 0, lookbackMs: undefined, timeoutMs: undefined };
  const sizesOf = (query: string): Promise<number[]> =>
    Promise.all(
      [0, 1].map(async (index) => {
        const shard = { index, count: 2 };
        const part = { ...request, query, shard, whole: { ...window, nowMs: NOW_MS } };
        return (await api.component.querier.query("t", part, SIGNAL)).body.length;
      }),
    );
  assert.ok((await sizesOf("sum(r)")).includes(0));
  assert.ok(!(await sizesOf("sum(plain)")).includes(0));
});

test("the ruler reads each revision as it is stored", async () => {
  await using api = queryFixture([new Source({ t: STORED })]);
  const matchers = [{ name: "__name__", type: "=", value: "r" }] as const;
  const request = { matchers, minTimeMs: 0, maxTimeMs: NOW_MS };
  const set = await api.component.querier.storedSeries("t", request, SIGNAL);
  assert.deepEqual(decodeSeries(set), STORED.slice(0, 4));
});

test("a label policy permits all parts of a series, or none", async () => {
  await using api = queryFixture([new Source({ t: STORED })]);
  const window = { startMs: NOW_MS, endMs: NOW_MS, stepMs: 0 };
  const request = {
    ...window,
    query: "sum(r)",
    limit: 0,
    lookbackMs: undefined,
    timeoutMs: undefined,
  };
  const permitted = async (value: string): Promise<unknown> => {
    const policy = [[[{ name: "__revision__", type: "=", value }]]] as const;
    const { body } = await api.component.querier.query("t", { ...request, policy }, SIGNAL);
    return JSON.parse(Buffer.from(body).toString()).result[0]?.value[1];
  };
  assert.deepEqual([await permitted(""), await permitted("9")], ["181", undefined]);
});
