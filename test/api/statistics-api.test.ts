/** `cardinality/…`, `status/tsdb` and `user_stats` over two real ingesters that hold the same series. */

import assert from "node:assert/strict";
import { request } from "node:http";
import { after, before, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { OpError } from "../../src/base/errors.ts";
import { DeletedIntervals } from "../../src/blocks/deletions/deleted-intervals.ts";
import { RingStatistics } from "../../src/querier/sources/ingesters/ring-statistics.ts";
import { IngesterFixture } from "../ingester/ingester-fixture.ts";
import { type QueryFixture, queryFixture } from "../querier/query-fixture.ts";
import { alive, instance, viewOf } from "../ring/fixture.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { testSeries } from "../testkit/memory-queryable.ts";
import type { BatchSeries } from "../testkit/series-batch.ts";
import { TestClock } from "../testkit/test-clock.ts";

/** Where a TestClock stands. */
const NOW_MS = 1_700_000_000_000;

function one(labels: Readonly<Record<string, string>>, ageMs = 0): BatchSeries {
  return { labels, samples: [[NOW_MS - ageMs, 1]] };
}

const SERIES: readonly BatchSeries[] = [
  one({ __name__: "up", job: "api", pod: "a" }),
  one({ __name__: "up", job: "api", pod: "b" }),
  one({ __name__: "up", job: "web", pod: "c" }),
  // No sample for longer than a series stays active.
  one({ __name__: "down", job: "web", pod: "d" }, 25 * 60_000),
];

let api: QueryFixture;
let ingesters: Map<string, IngesterFixture>;

before(async () => {
  ingesters = new Map();
  for (const id of ["i-0", "i-1"]) {
    const ingester = await IngesterFixture.start();
    await ingester.push("t", SERIES);
    await ingester.push("other", [one({ __name__: "secret", owner: "other" })]);
    ingesters.set(id, ingester);
  }
  const all = [...ingesters.values()].map(({ ingester }) => ingester);
  const view = viewOf(alive(instance("i-0"), instance("i-1")));
  const statistics = new RingStatistics(
    { view: () => view, clock: new TestClock() },
    (member) => (ingesters.get(member.instance.id) as IngesterFixture).ingester,
  );
  api = queryFixture(all, {}, statistics);
});

after(() => api[Symbol.asyncDispose]());

/** Mimir's answers stand without an envelope. */
async function ask(path: string, tenant = "t"): Promise<unknown> {
  const { status, body } = await api.get(path, tenant);
  assert.equal(status, 200, body.error);
  return body;
}

async function refused(path: string, tenant = "t"): Promise<string> {
  const { status, body } = await api.get(path, tenant);
  assert.deepEqual([status, body.status, body.errorType], [400, "error", "bad_data"], path);
  return body.error ?? "";
}

test("label_names: how many values each label has [slow]", async () => {
  const names = [
    { label_name: "pod", label_values_count: 4 },
    { label_name: "__name__", label_values_count: 2 },
    { label_name: "job", label_values_count: 2 },
  ];
  const totals = { label_values_count_total: 8, label_names_count: 3 };
  assert.deepEqual(await ask("cardinality/label_names"), { ...totals, cardinality: names });
  assert.deepEqual(await ask("cardinality/label_names?limit=1"), {
    ...totals,
    cardinality: names.slice(0, 1),
  });
  assert.deepEqual(await ask("cardinality/label_names?limit=0"), { ...totals, cardinality: [] });
  const selected = { label_values_count_total: 4, label_names_count: 3 };
  assert.partialDeepStrictEqual(
    await ask("cardinality/label_names?selector={job=%22api%22}"),
    selected,
  );
  assert.partialDeepStrictEqual(await ask("cardinality/label_names?count_method=active"), {
    label_values_count_total: 6,
  });
});

test("label_values: how many series each value has, each series once", async () => {
  assert.deepEqual(await ask("cardinality/label_values?label_names[]=job&label_names[]=none"), {
    series_count_total: 4,
    labels: [
      {
        label_name: "job",
        label_values_count: 2,
        series_count: 4,
        cardinality: [
          { label_value: "api", series_count: 2 },
          { label_value: "web", series_count: 2 },
        ],
      },
    ],
  });
  const active = "cardinality/label_values?label_names[]=job&count_method=active";
  assert.deepEqual(await ask(`${active}&selector=up{pod!=%22a%22}&limit=1`), {
    series_count_total: 3,
    labels: [
      {
        label_name: "job",
        label_values_count: 2,
        series_count: 2,
        cardinality: [{ label_value: "api", series_count: 1 }],
      },
    ],
  });
});

test("parameters in a form", async () => {
  const { status, body } = await api.post(
    "cardinality/label_values",
    "label_names%5B%5D=pod&selector=down&limit=5",
  );
  assert.equal(status, 200);
  assert.partialDeepStrictEqual(body, {
    labels: [{ label_name: "pod", cardinality: [{ label_value: "d", series_count: 1 }] }],
  });
});

test("active_series: their labels [slow]", async () => {
  assert.deepEqual(await ask("cardinality/active_series?selector={job=%22web%22}"), {
    data: [{ __name__: "up", job: "web", pod: "c" }],
  });
  assert.deepEqual(await ask("cardinality/active_series?selector=nothing"), { data: [] });
});

test("status/tsdb: what Prometheus says of its head", async () => {
  const { data } = (await api.get("status/tsdb?limit=2")).body;
  assert.deepEqual(data, {
    headStats: {
      numSeries: 4,
      numLabelPairs: 8,
      chunkCount: 4,
      minTime: NOW_MS - 25 * 60_000,
      maxTime: NOW_MS,
    },
    seriesCountByMetricName: [
      { name: "up", value: 3 },
      { name: "down", value: 1 },
    ],
    labelValueCountByLabelName: [
      { name: "pod", value: 4 },
      { name: "__name__", value: 2 },
    ],
    memoryInBytesByLabelName: [
      { name: "job", value: 12 },
      { name: "__name__", value: 10 },
    ],
    seriesCountByLabelValuePair: [
      { name: "__name__=up", value: 3 },
      { name: "job=api", value: 2 },
    ],
  });
});

test("user_stats, also where Mimir has it", async () => {
  assert.partialDeepStrictEqual(await ask("user_stats"), { numSeries: 4, RuleIngestionRate: 0 });
  const headers = { "x-scope-orgid": "other" };
  const atRoot = await api.app.inject({ url: "/api/v1/user_stats", headers });
  assert.partialDeepStrictEqual(atRoot.json(), { numSeries: 1 });
});

test("a tenant sees itself alone", async () => {
  const paths = [
    "cardinality/label_names",
    "cardinality/label_values?label_names[]=owner&label_names[]=__name__",
    "cardinality/active_series?selector={__name__=~%22.%2B%22}",
    "status/tsdb",
  ];
  for (const path of paths) {
    assert.match(JSON.stringify(await ask(path, "other")), /owner/, path);
    assert.doesNotMatch(JSON.stringify(await ask(path)), /owner|secret/, path);
    const empty = JSON.stringify(await ask(path, "nobody"));
    assert.doesNotMatch(empty, /owner|secret|job|up/, path);
  }
  for (const path of [...paths, "user_stats"]) {
    assert.match(await refused(path, "t|other"), /^multiple org IDs present: "other\|t", one is/);
  }
});

test("wrong questions are refused with what is wrong", async () => {
  const names = "cardinality/label_names";
  const values = "cardinality/label_values";
  for (const [path, error] of [
    [`${names}?limit=x`, "'limit' param is not a number"],
    [`${names}?limit=-1`, "'limit' param cannot be less than '0'"],
    [`${names}?limit=501`, "'limit' param cannot be greater than '500'"],
    [
      `${names}?count_method=x`,
      "invalid 'count_method' param 'x'. valid options are: [inmemory, active]",
    ],
    [`${names}?selector={`, /^error parsing selector: 1:2: parse error/],
    [`${values}`, "'label_names[]' param is required"],
    [`${values}?label_names[]=`, "invalid 'label_names' param ''"],
    ["cardinality/active_series", "missing 'selector' parameter"],
    ["status/tsdb?limit=0", "limit must be a positive number"],
    ["status/tsdb?limit=x", /limit/],
    ["status/tsdb?limit=10001", "limit must not exceed 10000"],
  ] as const) {
    const text = await refused(path);
    if (typeof error === "string") assert.equal(text, error);
    else assert.match(text, error);
  }
});

test("limits of the tenant", async (t) => {
  const names = "cardinality/label_names";
  t.after(() =>
    api.setLimits({
      cardinalityAnalysisEnabled: true,
      labelValuesMaxCardinalityLabelNamesPerRequest: 100,
      labelNamesAndValuesResultsMaxSizeBytes: 0,
      activeSeriesResultsMaxSizeBytes: 0,
    }),
  );
  api.setLimits({ labelValuesMaxCardinalityLabelNamesPerRequest: 1 });
  assert.match(
    await refused("cardinality/label_values?label_names[]=a&label_names[]=b"),
    /\(limit: 1 actual: 2\) exceeded/,
  );
  api.setLimits({ labelNamesAndValuesResultsMaxSizeBytes: 5, activeSeriesResultsMaxSizeBytes: 5 });
  for (const path of [names, "cardinality/active_series?selector=up"]) {
    const { status, body } = await api.get(path);
    assert.equal(status, 422);
    assert.match(body.error ?? "", /more than 5 bytes: narrow .* or raise -querier\./);
  }
  api.setLimits({ cardinalityAnalysisEnabled: false });
  assert.match(
    await refused(names),
    /^cardinality analysis is disabled for the tenant: t; -querier/,
  );
});

test("answers of a moment ago, where the tenant allows for it [slow]", async () => {
  const up = [testSeries({ __name__: "up", pod: "a" }, NOW_MS, 1, [1])];
  const long = testSeries({ __name__: "long", text: "x".repeat(2 ** 19) }, NOW_MS, 1, [1]);
  const ingester = new MemoryIngester({ t: [...up, long], other: up });
  const view = viewOf(alive(instance("i-0")), { replicationFactor: 1 });
  const statistics = new RingStatistics(
    { view: () => view, clock: new TestClock() },
    () => ingester,
  );
  await using counting = queryFixture([ingester], {}, statistics);
  /** How often an ingester was asked. */
  const asked = async (path: string, tenant = "t"): Promise<number> => {
    const before = ingester.signals.length;
    assert.equal((await counting.get(path, tenant)).status, 200);
    return ingester.signals.length - before;
  };
  // A time of zero counts as none.
  await counting.clock.advance(1);
  const names = "cardinality/label_names?limit=7&count_method=active";
  const values = "cardinality/label_values?label_names[]=pod";
  const active = "cardinality/active_series?selector=up";
  assert.deepEqual([await asked(names), await asked(names)], [1, 1], "by default: now");
  counting.setLimits({ resultsCacheTtlForCardinalityQueryMs: 60_000 });
  for (const path of [names, values, active]) {
    const { body } = await counting.get(path);
    assert.equal(await asked(path), 0, path);
    assert.deepEqual((await counting.get(path)).body, body);
    assert.equal(await asked(path, "other"), 1, path);
  }
  assert.equal(await asked("cardinality/label_names?count_method=active&limit=7"), 0);
  const others = [
    "cardinality/label_names?limit=7",
    `${names}&selector=up`,
    `${values}&selector=up`,
    `${values}&label_names[]=job`,
    `${active}{pod="a"}`,
    "cardinality/active_series?selector=long",
  ];
  for (const path of others) assert.equal(await asked(path), 1, path);
  assert.equal(await asked("cardinality/active_series?selector=long"), 1, "too long");
  assert.match(
    await counting.registry.metrics(),
    /query_result_cache_hits_total\{request_type="cardinality"\} 7\n/,
  );
  await counting.clock.advance(60_001);
  for (const path of [names, values, active]) assert.equal(await asked(path), 1, path);
});

test("an ingester that does not answer is named in a warning, and the figures are marked", async () => {
  const view = viewOf(alive(instance("i-0"), instance("i-1")));
  const ingester = (ingesters.get("i-0") as IngesterFixture).ingester;
  const statistics = new RingStatistics(
    { view: () => view, clock: new TestClock() },
    ({ instance: { id } }) => {
      if (id === "i-1") throw new OpError("unavailable", "connection refused");
      return ingester;
    },
  );
  await using broken = queryFixture([ingester], {}, statistics);
  const marked = [
    "cardinality/label_names",
    "cardinality/label_values?label_names[]=job",
    "user_stats",
  ];
  for (const path of [...marked, "status/tsdb"]) {
    const { status, body } = await broken.get(path);
    assert.equal(status, 200, path);
    assert.match(String(body.warnings), /estimates.* i-1 .*: connection refused/, path);
    assert.equal("estimated" in body, marked.includes(path), path);
  }
});

test("a client that goes away ends the counting, and is no error of ours", async () => {
  const ingester = new MemoryIngester();
  ingester.gate = new Promise(() => {});
  const view = viewOf(alive(instance("i-0")));
  const statistics = new RingStatistics(
    { view: () => view, clock: new TestClock() },
    () => ingester,
  );
  await using waiting = queryFixture([], {}, statistics);
  const { port } = await waiting.server.listen();
  const url = `http://127.0.0.1:${port}/prometheus/api/v1/status/tsdb`;
  const client = request(url, { headers: { "x-scope-orgid": "t" } }).end();
  client.on("error", () => {});
  while (ingester.signals.length === 0) await setImmediate();
  client.destroy();
  const signal = ingester.signals[0] as AbortSignal;
  while (!signal.aborted) await setImmediate();
  assert.equal((signal.reason as OpError).code, "canceled");
  const lines = waiting.logger.lines;
  while (lines.length === 0) await setImmediate();
  assert.deepEqual(
    lines.filter(({ level }) => level === "error" || level === "warn"),
    [],
  );
});

test("statistics warn if they may include a deleted tenant's series", async () => {
  const ingester = new MemoryIngester({ t: [testSeries({ __name__: "up" }, NOW_MS, 1, [1])] });
  const view = viewOf(alive(instance("i-0")), { replicationFactor: 1 });
  const statistics = new RingStatistics(
    { view: () => view, clock: new TestClock() },
    () => ingester,
    {
      of: async (tenant) => ({
        cuts: new DeletedIntervals([]),
        version: "",
        warning: `${tenant} may be deleted`,
      }),
      tenantWarnings: (tenant) => [`${tenant} may be deleted`],
      isHidden: async () => false,
      versionOf: async () => "",
    },
  );
  await using own = queryFixture([ingester], {}, statistics);
  for (const path of ["status/tsdb", "cardinality/label_names"]) {
    assert.deepEqual((await own.get(path, "t")).body.warnings, ["t may be deleted"], path);
  }
  const { warnings } = await statistics.userStats("t", new AbortController().signal);
  assert.deepEqual(warnings, ["t may be deleted"]);
});
