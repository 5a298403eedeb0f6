/** A process without an instance id is one series at each step, and counts once, while its derived `instance` changes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { CUMULATIVE, DELTA, resourceMetrics } from "../../e2e/harness/otlp.ts";
import { Ingester } from "../../src/ingester/ingester.ts";
import { at, MINUTE_MS, setUp, sum } from "./otlp-sdk-fixture.ts";

const SDK = { "service.name": "shop", "telemetry.sdk.name": "opentelemetry" };
const POD = { "k8s.pod.name": "p" };
const PID = { "process.pid": "1" };
const NAMESPACE = { "k8s.namespace.name": "n" };
const LOOKED_UP = { ...POD, ...NAMESPACE, "k8s.deployment.name": "d" };

/** Each job has the attributes that it always sends, and those that come or go. */
const CHANGES = Object.entries({
  namespace: [{ ...SDK, ...POD }, NAMESPACE],
  pid: [{ ...SDK, ...POD, ...PID }, NAMESPACE],
  container: [{ ...SDK, ...LOOKED_UP }, { "k8s.container.name": "c" }],
  cluster: [{ ...SDK, ...LOOKED_UP, ...PID }, { "k8s.cluster.name": "eu" }],
  environment: [{ ...SDK, ...LOOKED_UP }, { "deployment.environment.name": "prod" }],
  pod: [{ ...SDK, "host.name": "p", ...PID }, LOOKED_UP],
  bare: [SDK, LOOKED_UP],
  script: [{}, LOOKED_UP],
});

const gauge = (startMs: number, asInt: number, name = "level"): object => ({
  name,
  gauge: { dataPoints: [{ ...at(startMs), asInt }] },
});

const native = (startMs: number, count: number): object => ({
  name: "native",
  exponentialHistogram: {
    aggregationTemporality: CUMULATIVE,
    dataPoints: [{ ...at(startMs), count, sum: count, positive: { bucketCounts: [count] } }],
  },
});

// A plus stands for an export with the attributes, and a minus for one without.
for (const [what, exports, ageMinutes] of [
  ["a young process gains", "--+++", 0],
  ["an old process gains", "--+++", 60],
  ["a young process loses and regains", "++--++", 0],
  ["an old process twice loses and regains", "++-++--++", 60],
  ["an old process loses for longer than the lookback", "+------+", 60],
] as const) {
  test(`${what} a part of its instance, and nothing shows twice [slow]`, async (t) => {
    const { post, wait, values } = await setUp(t);
    const startMs = Date.now() - ageMinutes * MINUTE_MS;
    const each = (value: number): number[] => CHANGES.map(() => value);
    let total = 60 * ageMinutes;
    for (const sign of exports) {
      wait(MINUTE_MS);
      total += 60;
      const metrics = [
        sum(CUMULATIVE, { ...at(startMs), asInt: total }),
        native(startMs, total),
        gauge(startMs, 7),
        gauge(Date.now() - MINUTE_MS, 3, "chained"),
      ];
      const all = CHANGES.map(([job, [own, more]]) =>
        resourceMetrics({ ...own, ...(sign === "+" && more), "service.name": job }, metrics),
      );
      for (let attempt = 0; attempt < 2; attempt++) assert.equal(await post(...all), "200");
      assert.deepEqual(await values("sum by (job) (level)"), each(7));
      assert.deepEqual(await values("sum by (job) (chained)"), each(3));
      assert.deepEqual(await values("sum by (job) (m)"), each(total));
      assert.deepEqual(await values("count by (job) (native)"), each(1));
    }
    // PromQL extrapolates the first sample of an old process by half an interval.
    const grown = 60 * exports.length - (ageMinutes > 0 ? 30 : 0);
    for (const query of ["increase(m[1h])", "histogram_count(increase(native[1h]))"])
      assert.deepEqual(await values(`round(sum by (job) (${query}))`), each(grown), query);
    const steps = `[${exports.length}m:20s]`;
    assert.deepEqual(await values(`max_over_time(sum by (job) (level)${steps})`), each(7));
    assert.deepEqual(await values(`max_over_time(count by (job) (m)${steps})`), each(1));
  });
}

test("the gauges of an SDK with delta temporality follow their process, at no cost while it keeps its name [slow]", async (t) => {
  const { post, wait, values } = await setUp(t);
  const selects = t.mock.method(Ingester.prototype, "select");
  const reads: number[] = [];
  for (const more of [{}, {}, {}, NAMESPACE, NAMESPACE, NAMESPACE]) {
    const startMs = Date.now();
    wait(MINUTE_MS);
    const deltas = ["a", "b", "c", "d", "e"].map((name) =>
      sum(DELTA, { ...at(startMs), asInt: 1 }, name),
    );
    selects.mock.resetCalls();
    await post(resourceMetrics({ ...SDK, ...POD, ...more }, [...deltas, gauge(startMs, 7)]));
    reads.push(selects.mock.callCount());
    assert.deepEqual(await values("sum(level)"), [7]);
  }
  assert.deepEqual([reads[0], reads[1], reads[2], reads[5]], [1, 0, 0, 0]);
  assert.deepEqual(await values("sum(sum_over_time(a[1h]))"), [6]);
});

test("starts tell which of several pods has lost its name, and the others go on [slow]", async (t) => {
  const { post, wait, values } = await setUp(t);
  const firstMs = Date.now();
  for (const [minute, lost] of ["", "", "ab", "b", "", ""].entries()) {
    wait(MINUTE_MS);
    for (const [index, name] of ["a", "b", "c"].entries()) {
      const own = lost.includes(name) ? {} : { ...POD, "k8s.namespace.name": name };
      const startMs = firstMs + index;
      const total = sum(CUMULATIVE, { ...at(startMs), asInt: 60 * (minute + 1) });
      const metrics = [total, gauge(startMs, 10 ** index)];
      assert.equal(await post(resourceMetrics({ ...SDK, ...own }, metrics)), "200");
    }
    assert.deepEqual(await values("sum(level)"), [111], `minute ${minute}`);
  }
  assert.deepEqual(await values("round(sum(increase(m[1h])))"), [3 * 360]);
});

test("a live process is not ended for good by a new one whose attributes include its own [slow]", async (t) => {
  const { post, wait, values } = await setUp(t);
  const firstMs = Date.now();
  // The first export of "more" looks like a continuation, and that of "less" cannot be one.
  const twins = Object.entries({ more: 1000, less: 50 });
  const send = async (job: string, more: object, startMs: number, asInt: number) => {
    const metrics = [sum(CUMULATIVE, { ...at(startMs), asInt }), gauge(startMs, 1)];
    const resource = { ...SDK, ...POD, ...PID, ...more, "service.name": job };
    assert.equal(await post(resourceMetrics(resource, metrics)), "200");
  };
  for (let minute = 0; minute < 4; minute++) {
    wait(MINUTE_MS / 2);
    for (const [job] of twins) await send(job, {}, firstMs, 100 + minute);
    wait(MINUTE_MS / 2);
    for (const [job, total] of twins) await send(job, NAMESPACE, firstMs + 1, total + minute);
    assert.deepEqual(await values('sum(level{job="less"})'), [2]);
    if (minute > 0) assert.deepEqual(await values('sum(level{job="more"})'), [2]);
  }
  assert.deepEqual(await values('round(increase(m{job="less",instance="n.p:1"}[1h]))'), [53]);
});

test("a process that may be either of two pods gets no zero, ends neither, and is told why [slow]", async (t) => {
  const { post, wait, values } = await setUp(t);
  const startMs = Date.now();
  const send = (more: object, asInt: number): Promise<string> => {
    const metrics = [sum(CUMULATIVE, { ...at(startMs), asInt }), gauge(startMs, 1)];
    return post(resourceMetrics({ ...SDK, ...POD, ...PID, ...more }, metrics));
  };
  wait(MINUTE_MS);
  for (const name of "ab") assert.equal(await send({ "k8s.namespace.name": name }, 60), "200");
  wait(MINUTE_MS);
  assert.match(await send({}, 120), /^200 .*"p:1".*"a\.p:1", "b\.p:1".*service\.instance\.id/s);
  assert.deepEqual(await values('count_over_time(m{instance="p:1"}[1h])'), [1]);
  assert.deepEqual(await values("count(level)"), [3]);
  // The pod that goes on decides it.
  wait(MINUTE_MS / 2);
  assert.equal(await send({ "k8s.namespace.name": "b" }, 150), "200");
  wait(MINUTE_MS / 2);
  assert.equal(await send({}, 180), "200");
  assert.deepEqual(await values('count(level{instance!="a.p:1"})'), [2]);
  assert.deepEqual(await values('level{instance="a.p:1"}'), []);
});

test("resources of one receiver that include each other, and processes with an id, are left alone [slow]", async (t) => {
  const { post, wait, values } = await setUp(t);
  const startMs = Date.now();
  const server = { "service.name": "db", "host.name": "h" };
  const resources = [
    server,
    { ...server, "db.name": "orders" },
    { ...SDK, ...POD, "service.instance.id": "i" },
    SDK,
  ];
  for (const [index, resource] of resources.entries()) {
    wait(1000);
    const metrics = [gauge(startMs, 1), sum(DELTA, { ...at(startMs), asInt: 1 })];
    assert.equal(await post(resourceMetrics(resource, metrics)), "200");
    assert.deepEqual(await values("sum(level)"), [index + 1]);
  }
});
