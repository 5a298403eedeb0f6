/** OTLP senders go on while a cluster rolls from the previous release to this checkout. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Cluster, PATIENT_WRITES } from "./harness/cluster.ts";
import type { ClusterNode } from "./harness/cluster-node.ts";
import { CUMULATIVE, DELTA, encodeOtlp, nanos, resourceMetrics } from "./harness/otlp.ts";
import type { VectorResult } from "./harness/query.ts";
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

test("no point is lost or counts twice in a rolling upgrade, and rates go on", {
  skip,
}, async () => {
  await using cluster = await Cluster.start({ checkout: OLD, all: 3, flags: [PATIENT_WRITES] });
  // The processes stay young enough for a zero at their start.
  const startMs = Date.now() - 30 * STEP_MS;
  let steps = 0;
  const exportOf = (step: number): Buffer => {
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
  };
  /** Each export goes to two members, as a retry would. */
  const send = async (): Promise<void> => {
    for (const at of cluster.nodes.keys()) {
      const body = exportOf(++steps);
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
