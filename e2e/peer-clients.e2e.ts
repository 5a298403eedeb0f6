/** Clients and proxies that were set up for Prometheus or another store, against Muninn and, where it has the same, a real Prometheus. */
import assert from "node:assert/strict";
import { mkdir } from "node:fs/promises";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { after, before, describe, test } from "node:test";
import { histogram, histogramMessage } from "../test/testkit/histograms.ts";
import { type TemporaryFolder, temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { labelKey, type VectorResult } from "./harness/query.ts";
import { encodeBody, type Series, WRITE_HEADERS } from "./harness/remote-write.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const NOW_MS = Date.now();
const TENANT = { "x-scope-orgid": "t" };

function series(labels: Record<string, string>, ...values: number[]): Series {
  const samples = values.map((value, i) => ({
    timestampMs: NOW_MS - 15_000 * (values.length - i),
    value,
  }));
  return { labels: Object.entries(labels).sort(([a], [b]) => (a < b ? -1 : 1)), samples };
}

function histogramSeries(
  labels: Record<string, string>,
  ...all: Parameters<typeof histogram>[0][]
): Series {
  const histograms = all.map((fields, i) =>
    histogramMessage(histogram(fields), NOW_MS - 10_000 + i),
  );
  return { ...series(labels), histograms };
}

/** The values of each metric are distinct, and in no order of the labels. */
const RANKED = [5, 9, 2, 7, 11, 1, 8, 3, 10].flatMap((value, i) => {
  const labels = { g: "abc"[i % 3] ?? "", i: String(i) };
  return [
    series({ __name__: "x", ...labels }, 0, value),
    series({ __name__: "y", ...labels, i: String(i + 3) }, 0, ((value * 5) % 13) + 0.5),
    histogramSeries({ __name__: "h", ...labels }, { positiveBuckets: [value, 1], sum: value }),
  ];
});

const DATA: readonly Series[] = [
  ...RANKED,
  histogramSeries({ __name__: "k", v: "empty" }, {}),
  histogramSeries(
    { __name__: "k", v: "float" },
    { isFloat: true, schema: -1, positiveBuckets: [0.5], negativeBuckets: [2, 1.5] },
  ),
  histogramSeries(
    { __name__: "k", v: "gauge" },
    { resetHint: 3, zeroThreshold: 0.01, zeroCount: 2, negativeBuckets: [4, 1], sum: -3 },
  ),
  ...["a", "b", "c"].map((g, i) => series({ __name__: "z", g, team: `t${i}` }, i + 2)),
  series({ __name__: "f_plain", job: "f", instance: "a:1" }, 1, 1234567.25),
  series({ __name__: "f_plain", job: "f", Upper: 'q"\\\n€' }, 1e-7),
  series({ __name__: "f_odd", job: "f", v: "inf" }, -Infinity),
  series({ __name__: "f_odd", job: "f", v: "nan" }, Number.NaN),
  series({ __name__: "f.dotted", job: "f", "a.b_c": "1" }, 3),
  {
    labels: { __name__: "f_old", job: "f" },
    samples: [{ timestampMs: NOW_MS - 600_000, value: 1 }],
  },
].sort((a, b) => (labelKey(labelsOf(a)) < labelKey(labelsOf(b)) ? -1 : 1));

function labelsOf({ labels }: Series): Record<string, string> {
  return Array.isArray(labels) ? Object.fromEntries(labels) : (labels as Record<string, string>);
}

async function vector(base: string, query: string): Promise<VectorResult["result"]> {
  const body = new URLSearchParams({ query, time: String(Date.now() / 1000) });
  const response = await fetch(`${base}/api/v1/query`, { method: "POST", headers: TENANT, body });
  const answer = await response.text();
  assert.equal(response.status, 200, `${query}: ${answer}`);
  return (JSON.parse(answer) as { data: VectorResult }).data.result;
}

describe("clients made for the peers", { skip: unlessInstalled("prometheus") }, () => {
  let folder: TemporaryFolder;
  let muninn: Muninn;
  let prometheus: Prometheus;
  let ours: string;
  const features = "--enable-feature=promql-experimental-functions,native-histograms";

  before(async () => {
    folder = await temporaryFolder("peers");
    muninn = await Muninn.start({
      dataDirectory: `${folder.path}/muninn`,
      flags: [
        "-query-frontend.enabled-promql-experimental-functions=all",
        "-query-frontend.parallelize-shardable-queries=true",
        "-query-frontend.query-sharding-target-series-per-shard=0",
        "-query-frontend.split-instant-queries-by-interval=2m",
      ],
    });
    ours = `${muninn.url}/prometheus`;
    prometheus = await Prometheus.start({
      folder: folder.path,
      scrapeIntervalMs: 60_000,
      targets: {},
      flags: ["--web.enable-remote-write-receiver", features],
    });
    for (const base of [ours, prometheus.url]) {
      const headers = { ...WRITE_HEADERS, ...TENANT };
      const body = encodeBody(DATA);
      const response = await fetch(`${base}/api/v1/write`, { method: "POST", headers, body });
      assert.ok(response.ok, await response.text());
    }
  });
  after(async () => {
    await prometheus?.[Symbol.asyncDispose]();
    await muninn?.[Symbol.asyncDispose]();
    await folder?.[Symbol.asyncDispose]();
  });

  test("the default checks and requests of HAProxy, nginx and Envoy get Prometheus' status", async () => {
    const statusOf = async (base: string, head: string): Promise<string | undefined> => {
      const socket = connect(Number(new URL(base).port), "127.0.0.1");
      socket.write(`${head}\r\nconnection: close\r\n\r\n`);
      return (await text(socket)).split(" ")[1];
    };
    for (const head of [
      "OPTIONS / HTTP/1.0",
      "OPTIONS /-/ready HTTP/1.0",
      "GET /-/healthy HTTP/1.0",
      "HEAD /-/ready HTTP/1.0",
      "GET /-/ready HTTP/1.0\r\nHost: upstream",
      "GET /-/ready HTTP/1.1\r\nhost: cluster_1\r\nuser-agent: Envoy/HC\r\nx-envoy-internal: true\r\ncontent-length: 0",
      "GET http://a.example/-/healthy HTTP/1.1\r\nhost: a.example",
    ]) {
      assert.equal(await statusOf(prometheus.url, head), "200", head);
      assert.equal(await statusOf(muninn.url, head), "200", head);
      assert.equal(await statusOf(muninn.url, head.replace("/-/", "/prometheus/-/")), "200", head);
    }
  });

  test("a multipart form is answered as by Prometheus", async () => {
    const body = new FormData();
    body.set("query", 'f_plain{Upper=~"(?s).*€"} * 2');
    for (const name of ["time", "start", "end"]) body.set(name, String(NOW_MS / 1000));
    body.set("step", "60");
    for (const path of ["query", "query_range"]) {
      const [got, wanted] = await Promise.all(
        [ours, prometheus.url].map(async (base) => {
          const request = { method: "POST", headers: TENANT, body };
          const response = await fetch(`${base}/api/v1/${path}`, request);
          return ((await response.json()) as { data: VectorResult }).data;
        }),
      );
      assert.equal(wanted?.result.length, 1);
      assert.deepEqual(got, wanted);
    }
  });

  test("instant queries have Prometheus' order, also in shards and slices", async () => {
    const sorted = [
      "sort_desc(x)",
      "sort(sum_over_time(x[10m]))",
      "topk(6, x)",
      "bottomk by (g) (2, x)",
      'sort_by_label_desc(x, "g")',
      "sort_desc(sum by (g, i) (x))",
    ];
    const keeping = [
      "(#) * 100",
      "100 - (#)",
      "-(#)",
      "(#) > 2",
      "(#) > bool 2",
      "clamp_max(round(#), 8)",
      "timestamp(#)",
      'label_replace(#, "a", "$1", "i", "(.*)")',
      'label_join(#, "b", "-", "g", "i")',
      "(#) + on (g, i) x",
      "(#) * on (g) group_left (team) z",
      "z * on (g) group_right () (#)",
      "(#) and on (i) y",
      '(#) unless on (i) y{g="a"}',
      "(#) or on (i) y",
      "y or on (i) (#)",
      "sum by (g) (#)",
      "max by (g, i) (#)",
      "quantile by (g) (0.5, #)",
      "topk by (g) (2, #)",
      "sort((#) * 0)",
      "sort_by_label(limitk(3, #), 'i')",
    ];
    const queries = [
      ...sorted.flatMap((inner) => keeping.map((outer) => outer.replace("#", inner))),
      ...keeping.map((outer) => `abs(${outer.replace("#", "sort(x) / 2")}) + 1`),
      'histogram_count(sort_by_label_desc(h, "i"))',
      'histogram_quantile(0.5, sort_by_label_desc(h, "g") * 2)',
    ];
    const orderOf = async (base: string, query: string): Promise<string[]> =>
      (await vector(base, query)).map(({ metric }) => labelKey(metric));
    for (const query of queries) {
      const [got, wanted] = await Promise.all(
        [ours, prometheus.url].map((at) => orderOf(at, query)),
      );
      assert.ok((wanted?.length ?? 0) > 1, query);
      assert.deepEqual(got, wanted, query);
    }
    assert.ok((await muninn.metric("cortex_frontend_query_sharding_rewrites_succeeded_total")) > 0);
  });

  test("/federate has Prometheus' text, in each escaping", async () => {
    const search = new URLSearchParams(
      ['{job="f"}', "f_plain", '{g=~"a|",job="",team=~".+"}'].map((one): [string, string] => [
        "match[]",
        one,
      ]),
    );
    const escapings = ["allow-utf-8", "underscores", "values"];
    for (const accept of ["*/*", ...escapings.map((name) => `text/plain;escaping=${name}`)]) {
      const [got, wanted] = await Promise.all(
        [ours, prometheus.url].map(async (base) => {
          const response = await fetch(`${base}/federate?${search.toString()}`, {
            headers: { ...TENANT, accept },
          });
          const lines = (await response.text()).split("\n").sort();
          return { status: response.status, type: response.headers.get("content-type"), lines };
        }),
      );
      assert.equal(wanted?.lines.filter((line) => /^[^#]/.test(line)).length, 6);
      assert.deepEqual(got, wanted, accept);
    }
  });

  test("a Prometheus scrapes /federate as text and as protobuf, with native histograms", async () => {
    await mkdir(`${folder.path}/scraper`);
    const spans = [{ offset: 1, length: 2 }];
    const custom = {
      schema: -53,
      customValues: [1, 2],
      positiveSpans: spans,
      positiveBuckets: [3, 4],
    };
    await muninn.deliver("t", [histogramSeries({ __name__: "custom" }, custom)]);
    const job = (name: string, protocols: readonly string[]): object => ({
      job_name: name,
      honor_labels: true,
      metrics_path: "/federate",
      params: { "match[]": ['{job=~"f|"}'] },
      scrape_protocols: protocols,
      http_headers: { "X-Scope-OrgID": { values: ["t"] } },
      static_configs: [{ targets: [new URL(muninn.url).host], labels: { via: name } }],
    });
    const scrapeConfigs = [
      job("text", ["OpenMetricsText1.0.0", "PrometheusText1.0.0", "PrometheusText0.0.4"]),
      job("protobuf", ["PrometheusProto"]),
    ];
    await using scraper = await Prometheus.start({
      folder: `${folder.path}/scraper`,
      // It is also the timeout of a scrape.
      scrapeIntervalMs: 3_000,
      targets: {},
      configuration: { scrape_configs: scrapeConfigs },
      flags: [features],
    });
    // Later scrapes differ from the first: they repeat the tenant's header.
    await pollUntil("three scrapes of both jobs", 60_000, async () =>
      (await vector(scraper.url, "sum_over_time(up[2m]) >= 3")).length === 2 ? true : undefined,
    );
    /** With the times of the samples, and without what the scraper adds. */
    const stored = async (base: string, selector: string): Promise<unknown[]> =>
      (await vector(base, `${selector}[4m]`))
        .map((found) => {
          const { via: _via, job: _job, ...metric } = found.metric;
          const { values, histograms } = found as { values?: unknown[]; histograms?: unknown[] };
          return { labels: labelKey(metric), last: (values ?? histograms)?.at(-1) };
        })
        .sort((a, b) => (a.labels < b.labels ? -1 : 1));
    for (const [via, names] of [
      ["text", "f.+|x"],
      // A scraper that prefers protobuf asks for no UTF-8 names, so it gets them with underscores.
      ["protobuf", "f_plain|f_odd|x|h|k"],
    ]) {
      const wanted = await stored(prometheus.url, `{__name__=~"${names}"}`);
      assert.ok(wanted.length >= 14);
      assert.deepEqual(await stored(scraper.url, `{__name__=~"${names}|h",via="${via}"}`), wanted);
    }
    for (const via of ["text", "protobuf"]) {
      const buckets = await vector(scraper.url, `sort(custom_bucket{via="${via}"})`);
      assert.deepEqual(
        buckets.map(({ metric, value }) => `${metric["le"]} ${value?.[1]}`),
        ["1.0 0", "2.0 3", "+Inf 7"],
      );
    }
  });
});
