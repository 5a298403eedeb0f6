/**
 * The cardinality API and its relatives over HTTP, in a cluster: each series is on three of four ingesters, and is counted once. Two tenants
 * with the same metric name never see each other.
 */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Cluster } from "./harness/cluster.ts";
import type { Answer, Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";

const PODS = 60;

let cluster: Cluster;
let querier: Muninn;

before(async () => {
  cluster = await Cluster.start({
    ingesters: 4,
    distributors: 1,
    queriers: 1,
    flagsOf: {
      // The first push to a cluster that has just started can take seconds on a busy machine.
      "distributor-1": ["-distributor.remote-timeout=20s"],
      "querier-1": [
        "-querier.label-values-max-cardinality-label-names-per-request=2",
        "-querier.active-series-results-max-size-bytes=2000",
      ],
    },
  });
  querier = cluster.node("querier-1").muninn;
  const now = Date.now();
  const series = (tenant: string, count: number) =>
    Array.from({ length: count }, (_, i) => ({
      labels: { __name__: "up", job: i % 3 === 0 ? "db" : "api", pod: `${tenant}-${i}` },
      samples: [{ timestampMs: now, value: 1 }],
    }));
  for (const [tenant, count] of [
    ["a", PODS],
    ["b", 7],
  ] as const) {
    const distributor = cluster.distributors[0]?.muninn as Muninn;
    const { status, body } = await distributor.push(tenant, series(tenant, count));
    assert.equal(status, 200, body);
    // The push was acknowledged by two; the third copy is on its way.
    await pollUntil("all copies to be there", 10_000, async () => {
      const answer = await ask("user_stats", tenant);
      return (JSON.parse(answer.body) as { numSeries: number }).numSeries === count || undefined;
    });
  }
});

after(() => cluster?.[Symbol.asyncDispose]());

function ask(path: string, tenant: string): Promise<Answer> {
  return querier.request(`/prometheus/api/v1/${path}`, { tenant });
}

async function data(path: string, tenant: string): Promise<unknown> {
  const { status, body } = await ask(path, tenant);
  assert.equal(status, 200, body);
  return JSON.parse(body);
}

async function refusal(path: string, tenant = "a"): Promise<string> {
  const { status, body } = await ask(path, tenant);
  const { errorType, error } = JSON.parse(body) as { errorType: string; error: string };
  return `${status} ${errorType}: ${error}`;
}

test("label names and values, each series once", async () => {
  assert.deepEqual(await data("cardinality/label_names?limit=2", "a"), {
    label_values_count_total: PODS + 3,
    label_names_count: 3,
    cardinality: [
      { label_name: "pod", label_values_count: PODS },
      { label_name: "job", label_values_count: 2 },
    ],
  });
  for (const method of ["inmemory", "active"]) {
    const path = `cardinality/label_values?label_names[]=job&count_method=${method}`;
    assert.deepEqual(await data(path, "a"), {
      series_count_total: PODS,
      labels: [
        {
          label_name: "job",
          label_values_count: 2,
          series_count: PODS,
          cardinality: [
            { label_value: "api", series_count: 40 },
            { label_value: "db", series_count: 20 },
          ],
        },
      ],
    });
  }
});

test("active series", async () => {
  assert.deepEqual(await data("cardinality/active_series?selector={pod=%22a-3%22}", "a"), {
    data: [{ __name__: "up", job: "db", pod: "a-3" }],
  });
});

test("status/tsdb", async () => {
  assert.partialDeepStrictEqual(await data("status/tsdb", "a"), {
    status: "success",
    data: {
      headStats: { numSeries: PODS },
      seriesCountByMetricName: [{ name: "up", value: PODS }],
      labelValueCountByLabelName: [
        { name: "pod", value: PODS },
        { name: "job", value: 2 },
        { name: "__name__", value: 1 },
      ],
    },
  });
});

test("user_stats and user_limits, with the prefix and without", async () => {
  for (const prefix of ["/prometheus", ""]) {
    const get = async (path: string): Promise<unknown> => {
      const { status, body } = await querier.request(`${prefix}/api/v1/${path}`, { tenant: "a" });
      assert.equal(status, 200, body);
      return JSON.parse(body);
    };
    assert.partialDeepStrictEqual(await get("user_stats"), { numSeries: PODS });
    assert.partialDeepStrictEqual(await get("user_limits"), {
      label_values_max_cardinality_label_names_per_request: 2,
    });
  }
});

test("another tenant has its own, and several at once are refused", async () => {
  const paths = [
    "cardinality/label_values?label_names[]=pod&label_names[]=job&limit=500",
    "cardinality/active_series?selector=up",
    "status/tsdb?limit=1000",
  ];
  for (const path of paths) {
    const text = JSON.stringify(await data(path, "b"));
    assert.equal(text.match(/b-\d/g)?.length, 7, path);
    assert.doesNotMatch(text, /a-\d/, path);
  }
  for (const path of [...paths, "cardinality/label_names", "user_stats", "user_limits"]) {
    assert.equal(
      await refusal(path, "a|b"),
      '400 bad_data: multiple org IDs present: "a|b", one is expected',
    );
  }
});

test("wrong and too large questions say what to change", async () => {
  assert.equal(
    await refusal("cardinality/label_names?selector=up{"),
    "400 bad_data: error parsing selector: 1:4: parse error: unexpected end of input inside braces",
  );
  assert.match(
    await refusal("cardinality/label_values?label_names[]=a&label_names[]=b&label_names[]=c"),
    /^400 bad_data: .* \(limit: 2 actual: 3\) exceeded/,
  );
  assert.match(
    await refusal("cardinality/active_series?selector=up"),
    /^422 execution: the active series in the response have more than 2000 bytes: narrow the selector, or raise -querier\.active-series/,
  );
});
