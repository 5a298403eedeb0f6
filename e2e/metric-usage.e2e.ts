/** Unused metrics and growth over HTTP: every way to read a metric, two members, a restart, a crash and a tenant's deletion. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import protobuf from "protobufjs";
import snappy from "snappyjs";
import { Cluster } from "./harness/cluster.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";

const MINUTE_MS = 60_000;

interface Usage {
  readonly watched_since: string;
  readonly doubts: readonly string[];
  readonly metrics: readonly { metric_name: string; status: string; source?: string }[];
  readonly relabel_configs: string;
}

async function api<Body>(muninn: Muninn, path: string, tenant = "a"): Promise<Body> {
  const { status, body } = await muninn.request(`/prometheus/api/v1/${path}`, { tenant });
  assert.equal(status, 200, body);
  return JSON.parse(body) as Body;
}

/** By metric: what used it, or its status. */
async function verdicts(muninn: Muninn, tenant = "a"): Promise<Record<string, string>> {
  const { metrics } = await api<Usage>(muninn, "cardinality/usage?limit=100", tenant);
  return Object.fromEntries(metrics.map((one) => [one.metric_name, one.source ?? one.status]));
}

async function push(muninn: Muninn, tenant: string, names: readonly string[]): Promise<void> {
  const samples = [{ timestampMs: Date.now(), value: 1 }];
  const series = names.map((name) => ({ labels: { __name__: name, job: name }, samples }));
  await muninn.deliver(tenant, series);
}

function remoteReadBody(name: string): Uint8Array {
  const writer = protobuf.Writer.create().uint32(10).fork().uint32(16).int64(Date.now());
  writer.uint32(26).fork().uint32(18).string("__name__").uint32(26).string(name).ldelim();
  return snappy.compress(Buffer.from(writer.ldelim().finish()));
}

test("a single process", async (t) => {
  await using folder = await temporaryFolder("usage");
  const options = {
    dataDirectory: folder.path,
    flags: [
      "-tenant-federation.enabled=true",
      "-compactor.cleanup-interval=1s",
      "-compactor.deletion-delay=1s",
    ],
  };
  let muninn = await Muninn.start(options);
  t.after(() => muninn[Symbol.asyncDispose]());
  const expected = {
    instant: "query",
    range: "query",
    pattern_1: "query",
    nameless: "query",
    exemplar: "query",
    listed: "query",
    variable: "query",
    shared: "federated",
    remote: "remote-read",
    yearly: "rule",
    backfilled: "rule",
    idle: "unused",
  };

  await t.test("every kind of read counts, and the page's own do not", async () => {
    await push(muninn, "a", Object.keys(expected));
    await push(muninn, "b", ["instant", "shared"]);
    for (const path of [
      "query?query=instant",
      "query_range?query=range&start=0&end=60&step=60",
      'query?query={__name__=~"pattern_.*"}',
      'query?query={job="nameless"}',
      "query_exemplars?query=exemplar",
      "series?match[]=listed",
      "label/job/values?match[]=variable",
      "label/__name__/values",
      "cardinality/active_series?selector=idle",
      "cardinality/growth",
      "explain?query=idle",
    ]) {
      await api(muninn, path);
    }
    await api(muninn, "query?query=shared", "a|b");
    for (const view of ["", "growth", "usage"]) {
      const page = await muninn.request(`/cardinality?tenant=a&view=${view}`);
      assert.match(page.body, />idle</);
    }
    const post = { method: "POST", tenant: "a" } as const;
    const read = await muninn.request("/prometheus/api/v1/read", {
      ...post,
      headers: { "content-type": "application/x-protobuf", "content-encoding": "snappy" },
      body: remoteReadBody("remote"),
    });
    assert.equal(read.status, 200, read.body);
    const stored = await muninn.request("/prometheus/config/v1/rules/reports", {
      ...post,
      headers: { "content-type": "application/yaml" },
      body: "name: rare\ninterval: 365d\nrules:\n- alert: Rare\n  expr: yearly > 5\n",
    });
    assert.equal(stored.status, 202, stored.body);
    const definition = "name: once\nrules:\n- record: copy\n  expr: backfilled\n";
    const backfill = async (cursor?: unknown): Promise<unknown> => {
      const { status, body } = await muninn.request("/prometheus/config/v1/backfill", {
        ...post,
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ namespace: "n", definition, start: "5h", end: "4h58m", cursor }),
      });
      assert.equal(status, 200, body);
      return (JSON.parse(body) as { cursor: unknown }).cursor;
    };
    await backfill(await backfill());
    assert.deepEqual(await verdicts(muninn), expected);
    assert.deepEqual(await verdicts(muninn, "b"), { instant: "unused", shared: "federated" });
    assert.match((await api<Usage>(muninn, "cardinality/usage")).relabel_configs, /regex: 'idle'/);
  });

  await t.test("growth and churn", async () => {
    const series = (pod: string, ...minutesAgo: number[]) => ({
      labels: { __name__: "requests", pod },
      samples: minutesAgo.map((ago) => ({ timestampMs: Date.now() - ago * MINUTE_MS, value: 1 })),
    });
    const all = [series("old", 31), series("steady", 31, 0), series("brief", 15)];
    const pushed = await muninn.push("c", [...all, series("new-1", 0), series("new-2", 0)]);
    assert.equal(pushed.status, 200, pushed.body);
    const total = { before: 2, now: 3, started: 3, ended: 2 };
    assert.deepEqual(await api(muninn, "cardinality/growth?period=30m", "c"), {
      total,
      metrics: [{ metric_name: "requests", ...total }],
      warnings: [],
    });
  });

  await t.test("a restart keeps the uses and the time watched", async () => {
    const { watched_since: since } = await api<Usage>(muninn, "cardinality/usage");
    await muninn.stop();
    muninn = await Muninn.start(options);
    assert.deepEqual(await verdicts(muninn), expected);
    assert.equal((await api<Usage>(muninn, "cardinality/usage")).watched_since, since);
  });

  await t.test("after a crash nothing is unused", async () => {
    await muninn.stop("SIGKILL");
    muninn = await Muninn.start(options);
    assert.deepEqual(await verdicts(muninn), { ...expected, idle: "unknown" });
    assert.equal((await api<Usage>(muninn, "cardinality/usage")).relabel_configs, "");
  });

  await t.test("the record goes with its tenant", async () => {
    const fileOf = (tenant: string): string =>
      join(folder.path, "blocks/__mimir_cluster/muninn-usage/tenants", tenant, "uses.json");
    assert.ok(existsSync(fileOf("b")));
    await muninn.request("/compactor/delete_tenant", { method: "POST", tenant: "b" });
    await pollUntil(
      "the record to be deleted",
      30_000,
      async () => !existsSync(fileOf("b")) || undefined,
    );
    assert.ok(existsSync(fileOf("a")));
  });
});

test("a querier knows what a query frontend served, and doubts while it is down", async () => {
  await using folder = await temporaryFolder("usage-bucket");
  await using cluster = await Cluster.start({
    ingesters: 1,
    distributors: 1,
    queriers: 1,
    frontends: 1,
    // A ruler that is off records nothing, and must not be waited for.
    flagsOf: { "distributor-1": ["-target=distributor,ruler", "-ruler.enabled=false"] },
    flags: [`-blocks-storage.filesystem.dir=${folder.path}`, "-ingester.ring.replication-factor=1"],
  });
  const [frontend] = cluster.targets("query-frontend");
  assert.ok(frontend);
  const querier = cluster.node("querier-1").muninn;
  await push(cluster.node("distributor-1").muninn, "a", ["read", "idle"]);
  await api(frontend.muninn, "query?query=read");
  const until = (idle: string): Promise<true> =>
    pollUntil(`idle to be ${idle}`, 60_000, async () => {
      const found = await verdicts(querier);
      return (found["read"] === "query" && found["idle"] === idle) || undefined;
    });
  await until("unused");
  await frontend.kill();
  await until("unknown");
});
