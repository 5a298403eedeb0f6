/** Series limits, HA pairs and statistics while ingesters and Prometheus replicas come and go. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Cluster } from "./harness/cluster.ts";
import type { Answer, Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Api } from "./harness/query.ts";
import type { Series } from "./harness/remote-write.ts";

const TENANT = "t";
const PATIENT = ["-ingester.ring.heartbeat-timeout=1m", "-distributor.remote-timeout=20s"];

function pushSeries(muninn: Muninn, from: number, to: number): Promise<Answer> {
  const timestampMs = Date.now();
  const series = Array.from({ length: to - from }, (_, at) => ({
    labels: { __name__: "m", n: String(from + at) },
    samples: [{ timestampMs, value: 1 }],
  }));
  return muninn.push(TENANT, series);
}

async function valueOf(api: Api, query: string, timeMs = Date.now()): Promise<number> {
  const answer = await api.instant(query, timeMs);
  assert.equal(answer.resultType, "vector");
  return Number(answer.result[0]?.value[1]);
}

test("three ingesters become six: series that moved leave room under the limit", async () => {
  const flags = [...PATIENT, "-ingester.max-global-series-per-user=1000"];
  await using cluster = await Cluster.start({ ingesters: 3, distributors: 1, flags });
  const { muninn } = cluster.node("distributor-1");
  assert.equal((await pushSeries(muninn, 0, 700)).status, 200);
  const named = (id: string): string[] => [
    `-memberlist.nodename=${id}`,
    `-ingester.ring.instance-id=${id}`,
  ];
  const { host, gossipPort } = cluster.node("ingester-1").place;
  const bucket = cluster.node("ingester-1").flags.filter((flag) => flag.includes("filesystem.dir"));
  await using _more = await Cluster.launch({
    distributors: 0,
    queriers: 0,
    flags: [...flags, ...bucket, `-memberlist.join=${host}:${gossipPort}`],
    flagsOf: { "ingester-1": named("a"), "ingester-2": named("b"), "ingester-3": named("c") },
  });
  await cluster.seen({ a: "ACTIVE", b: "ACTIVE", c: "ACTIVE" });
  const { status, body } = await pushSeries(muninn, 0, 800);
  assert.equal(status, 200, body);
  assert.equal(await valueOf(cluster.api(TENANT), "count(m)"), 800);
  assert.match((await pushSeries(muninn, 800, 1300)).body, /max-series-per-user/);
});

test("three members: an HA failover, then statistics with one of them dead", async (t) => {
  await using cluster = await Cluster.start({
    all: 3,
    flags: [
      "-ingester.ring.heartbeat-timeout=15s",
      "-distributor.remote-timeout=20s",
      "-distributor.ha-tracker.enable=true",
      "-distributor.ha-tracker.enable-for-all-users=true",
      "-distributor.ha-tracker.update-timeout=1s",
      "-distributor.ha-tracker.update-timeout-jitter-max=0s",
      "-distributor.ha-tracker.failover-timeout=2s",
    ],
  });
  const { muninn } = cluster.node("all-1");

  await t.test("a replica one minute behind brings no reset and leaves no gap", async () => {
    const startMs = Date.now() - 300_000;
    /** A counter that grows by 1 a second, every 15 s; b scrapes 100 ms later and reads 1 less. */
    const sent = (replica: "a" | "b", name: string, from: number, to: number): Series => ({
      labels: { __name__: name, cluster: "pair", __replica__: replica },
      samples: Array.from({ length: to - from + 1 }, (_, at) => ({
        timestampMs: startMs + (from + at) * 15_000 + (replica === "b" ? 100 : 0),
        value: 1e6 + (from + at) * 15 - (replica === "b" ? 1 : 0),
      })),
    });
    const ofA = [sent("a", "ahead", 0, 16), sent("a", "behind", 0, 12)];
    assert.equal((await muninn.push("ha", ofA)).status, 200);
    await pollUntil("all three replicas to have them", 60_000, async () => {
      const held = cluster.nodes.map((node) => node.metric("cortex_ingester_memory_series"));
      return (await Promise.all(held)).every((count) => count === 2) || undefined;
    });
    const ofB = (at: number): Series[] => [sent("b", "ahead", at, at), sent("b", "behind", at, at)];
    await pollUntil("the failover", 60_000, async () => {
      return (await muninn.push("ha", ofB(12))).status === 200 || undefined;
    });
    for (let at = 13; at <= 20; at++) assert.equal((await muninn.push("ha", ofB(at))).status, 200);
    const api = new Api(`${muninn.url}/prometheus`, "ha");
    const endMs = startMs + 300_100;
    for (const name of ["ahead", "behind"]) {
      assert.equal(await valueOf(api, `resets(${name}[6m])`, endMs), 0, name);
      assert.equal(await valueOf(api, `count_over_time(${name}[6m])`, endMs), 21, name);
      const increase = await valueOf(api, `increase(${name}[5m])`, endMs);
      assert.ok(Math.abs(increase - 300) < 2, `${name}: ${increase}`);
    }
  });

  await t.test("statistics are estimates, before and after the ring knows", async () => {
    assert.equal((await pushSeries(muninn, 0, 100)).status, 200);
    const get = async (path: string, accept = "application/json"): Promise<string> => {
      const whose = path.startsWith("/distributor/") ? {} : { tenant: TENANT };
      const { status, body } = await muninn.request(path, { ...whose, headers: { accept } });
      assert.equal(status, 200, `${path}: ${body}`);
      return body;
    };
    const figures = {
      "/distributor/all_user_stats": /"userID":"t","ingestionRate":[^,]+,"numSeries":100,/,
      "/api/v1/user_stats": /"numSeries":100,/,
      "/prometheus/api/v1/status/tsdb": /"numSeries":100,/,
      "/prometheus/api/v1/cardinality/label_names": /"label_values_count_total":101,/,
      "/prometheus/api/v1/cardinality/label_values?label_names[]=n": /"series_count_total":100,/,
    };
    await pollUntil("all three replicas to have them", 60_000, async () => {
      return (await get("/api/v1/user_stats")).includes('"numSeries":100,') || undefined;
    });
    for (const path of Object.keys(figures)) assert.doesNotMatch(await get(path), /estimate/);
    await cluster.node("all-3").kill();
    for (const isKnown of [false, true]) {
      if (isKnown) await cluster.seen({ "all-3": "UNHEALTHY" });
      for (const [path, figure] of Object.entries(figures)) {
        const body = await get(path);
        assert.match(body, figure, path);
        assert.match(body, /"warnings":\["these figures are estimates[^"]*all-3/, path);
      }
      assert.match(await get("/distributor/all_user_stats", "text/html"), /are estimates.*all-3/);
    }
  });
});
