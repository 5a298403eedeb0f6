/** Exemplars and metadata through real processes. histograms.e2e.ts has a Prometheus send them to three nodes. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import protobuf from "protobufjs";
import snappy from "snappyjs";
import { request } from "undici";
import { Cluster } from "./harness/cluster.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { type Answer, Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { Api, type Labels, seconds } from "./harness/query.ts";
import { WRITE_HEADERS } from "./harness/remote-write.ts";
import { unlessInstalled } from "./harness/requirements.ts";
import { Target } from "./harness/target.ts";

const TENANT = "team-a";
const NOW_MS = Math.floor(Date.now() / 1000) * 1000;
const FORM = { "content-type": "application/x-www-form-urlencoded" };

const WRITE_REQUEST = protobuf
  .parse(`syntax = "proto3";
    message Label { string name = 1; string value = 2; }
    message Sample { double value = 1; int64 timestamp = 2; }
    message Exemplar { repeated Label labels = 1; double value = 2; int64 timestamp = 3; }
    message Series { repeated Label labels = 1; repeated Sample samples = 2; repeated Exemplar exemplars = 3; }
    message Metadata { int32 type = 1; string family = 2; string help = 4; string unit = 5; }
    message WriteRequest { repeated Series timeseries = 1; repeated Metadata metadata = 3; }`)
  .root.lookupType("WriteRequest");

function pairs(labels: Labels): object[] {
  return Object.entries(labels).map(([name, value]) => ({ name, value }));
}

/** A sample and an exemplar for each value, a second apart. */
function series(
  labels: Labels,
  values: readonly number[],
  trace: Labels = { trace_id: "t" },
): object {
  const samples = values.map((value, at) => ({ value, timestamp: NOW_MS + 1000 * at }));
  const exemplars = samples.map((sample) => ({ ...sample, labels: pairs(trace) }));
  return { labels: pairs(labels), samples, exemplars };
}

function body(timeseries: readonly object[], families: readonly string[] = []): Uint8Array {
  const metadata = families.map((family) => ({ type: 1, family, help: `About ${family}.` }));
  return snappy.compress(Buffer.from(WRITE_REQUEST.encode({ timeseries, metadata }).finish()));
}

/** Each metric with a sample, an exemplar and metadata. */
function pushMetrics(muninn: Muninn, names: readonly string[], tenant = TENANT): Promise<Answer> {
  const timeseries = names.map((name) => series({ __name__: name }, [1]));
  return muninn.pushBody(tenant, body(timeseries, names));
}

/** The metrics that have exemplars, and those that have metadata. */
async function stored(muninn: Muninn, tenant = TENANT): Promise<[string[], string[]]> {
  const api = new Api(`${muninn.url}/prometheus`, tenant);
  const found = await api.get("query_exemplars", { query: '{__name__=~".+"}' });
  const names = (found as { seriesLabels: Labels; exemplars: unknown[] }[]).flatMap(
    ({ seriesLabels, exemplars }) => exemplars.map(() => seriesLabels["__name__"] ?? ""),
  );
  return [names, Object.keys((await api.get("metadata")) as object)];
}

function assertOk({ status, body: text }: Answer): void {
  assert.equal(status, 200, text);
}

test("one process responds as Prometheus does, also after kill -9 and a flush", {
  skip: unlessInstalled("prometheus"),
}, async (t) => {
  await using folder = await temporaryFolder("exemplars");
  await using stack = new AsyncDisposableStack();
  const options = {
    dataDirectory: join(folder.path, "muninn"),
    flags: [
      "-tenant-federation.enabled",
      "-admin-api.enabled",
      "-validation.name-validation-scheme=utf8",
    ],
  };
  let muninn = stack.use(await Muninn.start(options));
  const page = [
    "# TYPE app_seconds counter",
    "# UNIT app_seconds seconds",
    '# HELP app_seconds Time \\"spent\\"\\nin <é>.',
    "app_seconds_total 1",
    "# EOF\n",
  ].join("\n");
  await using target = await Target.start(() => page, "application/openmetrics-text");
  await using prometheus = await Prometheus.start({
    folder: folder.path,
    scrapeIntervalMs: 500,
    targets: { app: target.address },
    remoteWriteUrl: `${muninn.url}/api/v1/push`,
    remoteWrite: { headers: { "X-Scope-OrgID": TENANT }, metadata_config: { send_interval: "1s" } },
    flags: ["--enable-feature=exemplar-storage", "--web.enable-remote-write-receiver"],
  });
  const pushed = body([
    series({ __name__: "b", job: "x" }, [0.25, 1e21, 1e-7, -Infinity, Number.NaN]),
    series({ __name__: "a", job: "y" }, [1, 2, 3], { span_id: 'é"\n', trace_id: "t" }),
    series({ __name__: "a", job: "x" }, [4], {}),
    series({ __name__: "a.b", "c d": "x" }, [5]),
  ]);
  const write = { method: "POST", headers: WRITE_HEADERS, body: pushed } as const;
  assert.equal((await request(`${prometheus.url}/api/v1/write`, write)).statusCode, 204);
  for (const _retry of [0, 1]) assertOk(await muninn.pushBody(TENANT, pushed));
  await pollUntil("the metadata of both targets", 60_000, async () => {
    const [, names] = await stored(muninn);
    return names.includes("app_seconds") && names.includes("go_threads") ? true : undefined;
  });

  const agree = async (): Promise<void> => {
    const [second, third] = [seconds(NOW_MS + 1000), seconds(NOW_MS + 2000)];
    const requests: [path: string, parameters: Labels][] = [
      ...[
        "a",
        '{job="x"}',
        '{"a.b"}',
        'sum(rate(a{job!="x"}[1s] offset 1d)) / -topk(scalar(b @ 1), max_over_time(a[5m:]))',
        "nothing",
        "a a",
        "",
      ].map((query): [string, Labels] => ["query_exemplars", { query }]),
      ["query_exemplars", { query: "a or b", start: second, end: third }],
      ["query_exemplars", { query: "a", start: third, end: second }],
      ["query_exemplars", { query: "a", start: "x" }],
      ["metadata", { metric: "app_seconds" }],
      ["metadata", { metric: "go_threads", limit: "-1", limit_per_metric: "0" }],
      ["metadata", { metric: "nothing" }],
      ["metadata", { limit: "0" }],
      ["metadata", { limit_per_metric: "x" }],
    ];
    for (const [path, parameters] of requests) {
      const form = new URLSearchParams(parameters).toString();
      const theirs = await request(`${prometheus.url}/api/v1/${path}?${form}`);
      const expected = [theirs.statusCode, await theirs.body.json()];
      const url = `/prometheus/api/v1/${path}`;
      const answers = [await muninn.request(`${url}?${form}`, { tenant: TENANT })];
      const post = { method: "POST", tenant: TENANT, headers: FORM, body: form } as const;
      if (path !== "metadata") answers.push(await muninn.request(url, post));
      for (const ours of answers) {
        assert.deepEqual([ours.status, JSON.parse(ours.body)], expected, `${path}?${form}`);
      }
    }
    assert.equal((await stored(muninn))[0].length, 10);
    const limited = await new Api(`${muninn.url}/prometheus`, TENANT).get("metadata", {
      limit: "3",
    });
    assert.equal(Object.keys(limited as object).length, 3);
  };
  await t.test("at first", agree);
  await muninn.stop("SIGKILL");
  // On another port, so that Prometheus cannot send the metadata again.
  muninn = stack.use(await Muninn.start(options));
  await t.test("after kill -9", agree);
  await muninn.flush();
  await t.test("after a flush", agree);

  await t.test("an invalid exemplar gets a 400, and the rest is stored", async () => {
    const long = series({ __name__: "long" }, [7], { trace_id: "x".repeat(200) });
    const answer = await muninn.pushBody("b", body([long, series({ __name__: "c" }, [1])], ["c"]));
    assert.equal(answer.status, 400);
    assert.match(answer.body, /series: long \(err-mimir-exemplar-labels-too-long\)/);
    assert.deepEqual(await stored(muninn, "b"), [["c"], ["c"]]);
    const { result } = await new Api(`${muninn.url}/prometheus`, "b").instant("long", NOW_MS);
    assert.equal(result.length, 1);
    assert.equal(await muninn.metric("cortex_discarded_exemplars_total"), 1);
    assert.equal(await muninn.metric("cortex_distributor_received_exemplars_total"), 1);
  });

  await t.test("federation, series deletion and tenant deletion", async () => {
    assertOk(await pushMetrics(muninn, ["d", "e"], "c"));
    const all = ["c", "d", "e"];
    assert.deepEqual(await stored(muninn, "b|c"), [all, all]);
    const post = { method: "POST", tenant: "c" } as const;
    const deletion = await muninn.request(
      "/prometheus/api/v1/admin/tsdb/delete_series?match[]=d",
      post,
    );
    assert.equal(deletion.status, 204, deletion.body);
    assert.deepEqual(await stored(muninn, "c"), [["e"], ["e"]]);
    assertOk(await muninn.request("/compactor/delete_tenant", post));
    assert.deepEqual(await stored(muninn, "b|c"), [["c"], ["c"]]);
  });
});

test("separate roles with shuffle shards tolerate one lost ingester", async () => {
  await using cluster = await Cluster.start({
    ...{ ingesters: 4, distributors: 1, queriers: 1, frontends: 1 },
    flags: ["-distributor.ingestion-tenant-shard-size=3", "-distributor.remote-timeout=20s"],
  });
  const [distributor, frontend] = [cluster.node("distributor-1"), cluster.node("query-frontend-1")];
  const names = Array.from({ length: 3000 }, (_, at) => `m${at}`).sort();
  assertOk(await pushMetrics(distributor.muninn, names.slice(0, 2500)));
  const shard = await pollUntil("three complete copies", 10_000, async () => {
    const counts = await Promise.all(
      cluster.ingesters.map((node) => node.metric("cortex_ingester_memory_metadata")),
    );
    assert.deepEqual(
      counts.toSorted((a, b) => a - b),
      [0, 2500, 2500, 2500],
    );
    return cluster.ingesters.filter((_, at) => counts[at] !== 0);
  });
  await shard[0]?.kill();
  assertOk(await pushMetrics(distributor.muninn, names.slice(2500)));
  await shard[0]?.start();
  await cluster.settled();
  await shard[1]?.kill();
  for (const node of [frontend, cluster.node("querier-1")]) {
    assert.deepEqual(await stored(node.muninn), [names, names]);
  }
  await shard[2]?.kill();
  const answer = await frontend.muninn.request("/prometheus/api/v1/metadata", { tenant: TENANT });
  assert.equal(answer.status, 500, answer.body);
});

test("a query frontend reads the Prometheus beside a sidecar", {
  skip: unlessInstalled("prometheus"),
}, async () => {
  await using folder = await temporaryFolder("exemplars-sidecar");
  await using prometheus = await Prometheus.start({
    folder: folder.path,
    scrapeIntervalMs: 500,
    targets: {},
    externalLabels: { cluster: "eu" },
    flags: ["--enable-feature=exemplar-storage", "--web.enable-remote-write-receiver"],
  });
  const write = {
    method: "POST",
    headers: WRITE_HEADERS,
    body: body([series({ __name__: "a" }, [-Infinity])]),
  } as const;
  assert.equal((await request(`${prometheus.url}/api/v1/write`, write)).statusCode, 204);
  await using cluster = await Cluster.start({
    ...{ ingesters: 0, distributors: 0, queriers: 1, frontends: 1 },
    flags: ["-admin-api.enabled=true"],
    flagsOf: {
      "querier-1": [
        "-target=querier,sidecar",
        `-sidecar.tenant=${TENANT}`,
        `-sidecar.tsdb-path=${join(folder.path, "prometheus-data")}`,
        `-sidecar.prometheus-url=${prometheus.url}`,
      ],
    },
  });
  const exemplars = [{ labels: { trace_id: "t" }, value: "-Inf", timestamp: NOW_MS / 1000 }];
  for (const node of cluster.nodes) {
    const api = node.api(TENANT);
    await pollUntil("the sidecar's metadata", 60_000, async () => {
      const parameters = { metric: "go_threads" };
      const expected = await new Api(prometheus.url).get("metadata", parameters);
      assert.deepEqual(await api.get("metadata", parameters), expected);
      return Object.keys(expected as object).length > 0 ? true : undefined;
    });
    assert.deepEqual(await api.get("query_exemplars", { query: 'b + {cluster="eu"}' }), [
      { seriesLabels: { __name__: "a", cluster: "eu" }, exemplars },
    ]);
    assert.deepEqual(await api.get("query_exemplars", { query: 'a{cluster="us"}' }), []);
  }
  const { muninn } = cluster.node("query-frontend-1");
  const get = (path: string): Promise<Answer> =>
    muninn.request(`/prometheus/api/v1/${path}`, { tenant: TENANT });
  // Prometheus lists a series of its head for any later time.
  const lists = ["label/__name__/values", "series?match[]=a"];
  for (const path of lists) assert.match((await get(path)).body, /"a"/, path);
  const post = { method: "POST", tenant: TENANT } as const;
  await muninn.request("/prometheus/api/v1/admin/tsdb/delete_series?match[]=a", post);
  await pollUntil("the deleted series to leave the lists", 30_000, async () => {
    for (const path of lists) assert.doesNotMatch((await get(path)).body, /"a"|"error"/, path);
    return true;
  });
  await prometheus.program.stop("SIGKILL");
  assert.equal((await get("query_exemplars?query=a")).status, 503);
  for (const path of ["query_exemplars?query=a&partial_response=true", "metadata"]) {
    assert.match((await get(path)).body, /"status":"success".*"warnings":.*may be missing/);
  }
});
