/** OTLP senders go on while a cluster rolls from the previous release to this checkout, and their points outlast a rollback. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { Cluster, PATIENT_WRITES } from "./harness/cluster.ts";
import type { ClusterNode } from "./harness/cluster-node.ts";
import { runTool } from "./harness/cluster-tool.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { CUMULATIVE, DELTA, encodeOtlp, nanos, resourceMetrics } from "./harness/otlp.ts";
import { Api, type VectorResult } from "./harness/query.ts";
import { buildRelease, unlessHistory } from "./upgrade/release.ts";

const skip = unlessHistory();
const OLD = skip === false ? await buildRelease() : "";

const TENANT = "otlp";
const STEP_MS = 10_000;
const SDK = { "telemetry.sdk.name": "opentelemetry" };
const POD = { ...SDK, "k8s.pod.name": "p", "k8s.deployment.name": "d" };
/** The keys are their jobs. All but the first had other labels in the previous release. */
const RESOURCES = {
  named: { ...SDK, "service.instance.id": "i" },
  bare: SDK,
  pod: POD,
  process: { ...POD, "process.pid": "1" },
};

function exportOf(startMs: number, step: number): Buffer {
  const point = (fromMs: number, asInt: number): object[] => [
    { startTimeUnixNano: nanos(fromMs), timeUnixNano: nanos(startMs + step * STEP_MS), asInt },
  ];
  const sum = (name: string, aggregationTemporality: number, dataPoints: object[]): object => ({
    name,
    sum: { aggregationTemporality, isMonotonic: true, dataPoints },
  });
  const metrics = [
    sum("totals", CUMULATIVE, point(startMs, 10 * step)),
    sum("deltas", DELTA, point(startMs + (step - 1) * STEP_MS, 10)),
    { name: "level", gauge: { dataPoints: point(startMs, 7) } },
  ];
  const all = Object.entries(RESOURCES).map(([job, resource]) =>
    resourceMetrics({ ...resource, "service.name": job }, metrics),
  );
  return encodeOtlp({ resourceMetrics: all });
}

test("no point is lost or counts twice in a rolling upgrade, and rates go on", {
  skip,
}, async () => {
  await using cluster = await Cluster.start({ checkout: OLD, all: 3, flags: [PATIENT_WRITES] });
  // The processes stay young enough for a zero at their start.
  const startMs = Date.now() - 30 * STEP_MS;
  let steps = 0;
  /** Each export goes to two members, as a retry would. */
  const send = async (): Promise<void> => {
    for (const at of cluster.nodes.keys()) {
      const body = exportOf(startMs, ++steps);
      for (const node of [at, at + 1].map((one) => cluster.nodes[one % 3] as ClusterNode)) {
        const headers = { "content-type": "application/x-protobuf" };
        const request = { method: "POST", tenant: TENANT, headers, body } as const;
        const answer = await node.muninn.request("/otlp/v1/metrics", request);
        assert.deepEqual([answer.status, answer.body], [200, ""], node.name);
      }
    }
  };
  const check = async (query: string, expected: number, share = 0): Promise<void> => {
    for (const node of cluster.nodes) {
      const answer = await node.api(TENANT).instant(query, startMs + steps * STEP_MS);
      const { result } = answer as VectorResult;
      const text = `${node.name} at step ${steps}: ${query} is ${JSON.stringify(result)}`;
      assert.equal(result.length, Object.keys(RESOURCES).length, text);
      for (const { value } of result) assert.ok(Math.abs(+value[1] / expected - 1) <= share, text);
    }
  };
  const checkLevels = async (): Promise<void> => {
    await check("sum by (job) (level)", 7);
    await check("sum by (job) (totals)", 10 * steps);
  };

  for (const node of cluster.nodes) {
    await send();
    await checkLevels();
    await check("sum by (job) (deltas)", 10 * steps);
    assert.equal((await node.stop()).code, 0);
    node.checkout = undefined;
    await node.start();
    await cluster.settled();
  }
  for (let round = 0; round < 4; round++) {
    await send();
    await checkLevels();
    await check("sum by (job) (deltas)", 10);
  }
  for (const name of ["totals", "deltas"]) {
    await check(`sum by (job) (increase(${name}[1h]))`, 10 * steps, 0.03);
    await check(`sum by (job) (rate(${name}[170s]))`, 1, 0.03);
    await check(`sum by (job) (rate(${name}[1m] offset 2m))`, 1, 0.03);
  }
});

test("deltas, starts and revisions open after a rollback, and are exact after the next upgrade", {
  skip,
}, async () => {
  await using folder = await temporaryFolder("otlp-rollback");
  const dataDirectory = join(folder.path, "data");
  // The processes get a zero at their start, and are too old for another after the rollback.
  const startMs = Math.floor(Date.now() / STEP_MS - 100) * STEP_MS;
  let steps = 0;
  const send = async (muninn: Muninn, count: number): Promise<void> => {
    const headers = { "content-type": "application/x-protobuf" };
    for (const last = steps + count; steps < last;) {
      const body = exportOf(startMs, ++steps);
      const request = { method: "POST", tenant: TENANT, headers, body } as const;
      const answer = await muninn.request("/otlp/v1/metrics", request);
      assert.deepEqual([answer.status, answer.body], [200, ""]);
    }
  };
  const values = async (muninn: Muninn, query: string, step = steps): Promise<number[]> => {
    const api = new Api(`${muninn.url}/prometheus`, TENANT);
    const { result } = (await api.instant(query, startMs + step * STEP_MS)) as VectorResult;
    return result.map(({ value }) => Number(value[1]));
  };
  const backfill = async (muninn: Muninn, expr: string): Promise<void> => {
    const file = join(folder.path, "ns.yaml");
    const group = { name: "g", interval: "10s", rules: [{ record: "recorded", expr }] };
    await writeFile(file, JSON.stringify({ groups: [group] }));
    const words = ["rules", "backfill", file, `--url=${muninn.url}`, `--tenant=${TENANT}`];
    const range = [`--start=${startMs / 1000}`, `--end=${startMs / 1000 + 60}`];
    const state = `--state-file=${join(folder.path, expr)}`;
    const { code, output } = await runTool(...words, ...range, state);
    assert.equal(code, 0, output);
  };
  const checkExact = async (muninn: Muninn): Promise<void> => {
    assert.deepEqual(await values(muninn, "recorded", 5), [2]);
    for (const [query, expected] of [
      ["level", 7],
      ["totals", 10 * steps],
      ["increase(totals[1h])", 10 * steps],
      ["increase(deltas[1h])", 10 * steps],
    ] as const) {
      const found = await values(muninn, `sum by (job) (${query})`);
      // The running totals that the previous release makes of deltas are extrapolated.
      const share = query.includes("deltas") ? 0.005 : 1e-9;
      const exact = found.filter((value) => Math.abs(value / expected - 1) <= share);
      assert.deepEqual([found.length, exact.length], [4, 4], `${query} is ${found.join()}`);
    }
  };

  {
    await using muninn = await Muninn.start({ dataDirectory });
    await send(muninn, 20);
    await muninn.flush();
    await send(muninn, 20);
    for (const expr of ["vector(1)", "vector(2)"]) await backfill(muninn, expr);
    await checkExact(muninn);
    assert.equal((await muninn.stop()).code, 0);
  }
  {
    const flags = [
      "-querier.replica-labels=__revision__",
      "-distributor.otel-created-timestamp-zero-ingestion-enabled=false",
    ];
    await using old = await Muninn.start({ dataDirectory, checkout: OLD, flags });
    // It shows the value from before the correction.
    assert.deepEqual(await values(old, "recorded", 5), [1]);
    for (const part of ["deltas", "delta-starts"]) {
      const query = `count_over_time(deltas{__otlp__="${part}"}[1h])`;
      assert.deepEqual(await values(old, query), [40, 40, 40, 40]);
    }
    await send(old, 10);
    assert.deepEqual(await values(old, 'deltas{__otlp__=""}'), [100, 100, 100, 100]);
    // The series that it has renamed stays for the lookback.
    assert.deepEqual(await values(old, 'sort(totals{__otlp__=""})'), [400, 500, 500, 500, 500]);
    assert.equal((await old.stop()).code, 0);
  }
  await using muninn = await Muninn.start({ dataDirectory });
  await send(muninn, 10);
  await checkExact(muninn);
  for (const step of [45, 55])
    assert.deepEqual(await values(muninn, "sum by (job) (totals)", step), Array(4).fill(10 * step));
});
