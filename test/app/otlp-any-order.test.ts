/** Exports of the OpenTelemetry SDK give the same results however they reach a cluster. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { ResourceMetrics } from "@opentelemetry/sdk-metrics";
import * as fc from "fast-check";
import { CUMULATIVE, DELTA, encodeOtlp, nanos, resourceMetrics } from "../../e2e/harness/otlp.ts";
import { must } from "../../src/base/assert.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { type AppFixture, during } from "./app-fixture.ts";
import { member, newNetwork } from "./member-fixture.ts";
import { exportTo, MINUTE_MS, sdkProcess, sum, totalsOf } from "./otlp-sdk-fixture.ts";

const IDS = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];
const MINUTES = 6;
const QUERIES = [
  "sum(count_over_time(m[1h]))",
  ...totalsOf("increase", "1h"),
  ...totalsOf("rate", "3m"),
  ...totalsOf("irate", "3m"),
];

async function startCluster(t: TestContext) {
  const shared = { ...newNetwork(), join: IDS, explicit: ["memberlist.join_members"] };
  const { clock } = shared;
  const disks = IDS.map(() => new MemoryFileSystem());
  const nodes: AppFixture[] = [];
  const start = async (at: number): Promise<void> => {
    const [id, disk] = [must(IDS[at], "there are three"), must(disks[at], "there are three")];
    const options = { ...shared, disk, multitenancy: true, memberlist: { nodeName: id } };
    await (nodes[at] = member(id, ["all"], options)).app.start();
  };
  await during(clock, Promise.all(IDS.map((_, at) => start(at))));
  t.after(() => during(clock, Promise.all(nodes.map(({ app }) => app.stop()))));
  await clock.advance(5_000);
  const nodeAt = (at: number): AppFixture => must(nodes[at], "there are three");
  return { clock, start, nodeAt };
}

test("any order, repetition, restart and choice of distributors gives the same results [slow]", async (t) => {
  const { clock, start, nodeAt } = await startCluster(t);
  // The processes export at the same instants, and the first three share their series.
  let nowMs = clock.nowMs() - 20 * MINUTE_MS;
  const now = t.mock.method(Date, "now", () => nowMs);
  const processes = [
    ...Array.from({ length: 3 }, () => sdkProcess({}, true)),
    sdkProcess({ "service.instance.id": "i" }, true),
    sdkProcess({ "service.name": "totals" }, false),
  ];
  const exports: ResourceMetrics[] = [];
  for (let minute = 0; minute < MINUTES; minute++) {
    for (const [at, { record }] of processes.entries()) record(at + 1);
    nowMs += MINUTE_MS;
    for (const { collect } of processes) exports.push(await collect());
  }
  now.mock.restore();

  const send = (tenant: string, body: number, node: number): Promise<void> =>
    exportTo(nodeAt(node), must(exports[body], "it was collected"), { "x-scope-orgid": tenant });
  const resultsOf = async (tenant: string, node: number): Promise<number[]> => {
    const results: number[] = [];
    for (const query of QUERIES) {
      const answer = nodeAt(node).server.app.inject({
        url: "/prometheus/api/v1/query",
        query: { query, time: String(nowMs / 1000) },
        headers: { "x-scope-orgid": tenant },
      });
      const { data } = (await during(clock, answer)).json();
      results.push(Number(Number(data.result[0].value[1]).toPrecision(12)));
    }
    return results;
  };
  for (const body of exports.keys()) await during(clock, send("in-order", body, 0));
  const expected = await resultsOf("in-order", 0);
  assert.deepEqual(expected.slice(1, 5), new Array(4).fill(15 * MINUTES));

  const anyNode = fc.nat(IDS.length - 1);
  const anyDeliveries = fc
    .array(fc.nat(exports.length - 1), { minLength: 10, maxLength: 10 })
    .chain((again) => fc.shuffledSubarray([...exports.keys(), ...again], { minLength: 40 }));
  const anySteps = fc.array(fc.record({ node: anyNode, isConcurrent: fc.boolean() }), {
    minLength: 40,
    maxLength: 40,
  });
  let runs = 0;
  await fc.assert(
    fc.property(anyDeliveries, anySteps, fc.nat(39), async (bodies, steps, restartAt) => {
      const tenant = `run-${runs++}`;
      let inFlight: Promise<void>[] = [];
      for (const [at, { node, isConcurrent }] of steps.entries()) {
        inFlight.push(send(tenant, must(bodies[at], "there are 40"), node));
        if (isConcurrent && at !== restartAt && at < steps.length - 1) continue;
        await during(clock, Promise.all(inFlight));
        inFlight = [];
        if (at !== restartAt) continue;
        await during(clock, nodeAt(node).app.stop());
        await during(clock, start(node));
        await clock.advance(5_000);
      }
      assert.deepEqual(await resultsOf(tenant, runs % IDS.length), expected);
    }),
    { numRuns: 4, endOnFailure: true },
  );
});

test("150 aligned replicas that export to all members at once count once, also while one is down [slow]", async (t) => {
  const { clock, nodeAt } = await startCluster(t);
  const headers = { "x-scope-orgid": "t", "content-type": "application/x-protobuf" };
  const send = async (endMs: number, nodes: number): Promise<void> => {
    const times = { startTimeUnixNano: nanos(endMs - MINUTE_MS), timeUnixNano: nanos(endMs) };
    for (let first = 0; first < 150; first += 30) {
      const answers = Array.from({ length: 30 }, (_, at) => {
        const metrics = [sum(DELTA, { ...times, asInt: first + at + 1 })];
        const payload = encodeOtlp({ resourceMetrics: [resourceMetrics({}, metrics)] });
        const request = { method: "POST", url: "/otlp/v1/metrics", payload, headers } as const;
        return nodeAt(at % nodes).server.app.inject(request);
      });
      for (const { statusCode, body } of await during(clock, Promise.all(answers)))
        assert.equal(statusCode + body, "200");
    }
  };
  const total = async (): Promise<number> => {
    const url = "/prometheus/api/v1/query?query=sum_over_time(m[1h])";
    const answer = await during(clock, nodeAt(0).server.app.inject({ url, headers }));
    return Number(answer.json().data.result[0].value[1]);
  };
  const endMs = clock.nowMs() - 5 * MINUTE_MS;
  for (let attempt = 0; attempt < 2; attempt++) await send(endMs, 3);
  assert.equal(await total(), (150 * 151) / 2);
  await during(clock, nodeAt(2).app.stop());
  for (let attempt = 0; attempt < 2; attempt++) await send(endMs + MINUTE_MS, 2);
  assert.equal(await total(), 150 * 151);
});

test("a pod that loses its namespace at one distributor and regains it at another counts once [slow]", async (t) => {
  const { clock, nodeAt } = await startCluster(t);
  const headers = { "x-scope-orgid": "t", "content-type": "application/x-protobuf" };
  const pod = { "service.name": "shop", "telemetry.sdk.name": "sdk", "k8s.pod.name": "p" };
  const startMs = clock.nowMs() - 10 * MINUTE_MS;
  const valueOf = async (query: string, timeMs: number): Promise<string> => {
    const url = "/prometheus/api/v1/query";
    const request = { url, query: { query, time: String(timeMs / 1000) }, headers };
    const { data } = (await during(clock, nodeAt(2).server.app.inject(request))).json();
    return data.result[0].value[1];
  };
  for (const [minute, node] of [0, 0, 1, 0, 0].entries()) {
    const timeMs = startMs + (minute + 1) * MINUTE_MS;
    const times = { startTimeUnixNano: nanos(startMs), timeUnixNano: nanos(timeMs) };
    const resource = resourceMetrics({ ...pod, ...(node === 0 && { "k8s.namespace.name": "n" }) }, [
      sum(CUMULATIVE, { ...times, asInt: 60 * (minute + 1) }),
      { name: "level", gauge: { dataPoints: [{ ...times, asInt: 7 }] } },
    ]);
    const payload = encodeOtlp({ resourceMetrics: [resource] });
    const request = { method: "POST", url: "/otlp/v1/metrics", payload, headers } as const;
    assert.equal((await during(clock, nodeAt(node).server.app.inject(request))).statusCode, 200);
    assert.equal(await valueOf("sum(level)", timeMs), "7", `minute ${minute}`);
  }
  assert.equal(await valueOf("round(sum(increase(m[1h])))", startMs + 5 * MINUTE_MS), "300");
});
