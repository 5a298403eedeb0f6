/** These cases decide whether OTLP results are exact. No setting is changed. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { attributes, CUMULATIVE, DELTA, nanos, resourceMetrics } from "../../e2e/harness/otlp.ts";
import { at, MINUTE_MS, setUp, sum, totalsOf } from "./otlp-sdk-fixture.ts";

const SDK = { "service.name": "shop", "telemetry.sdk.name": "opentelemetry" };
const POD = { ...SDK, "k8s.namespace.name": "n", "k8s.pod.name": "p" };
const RECEIVER =
  "github.com/open-telemetry/opentelemetry-collector-contrib/receiver/postgresqlreceiver";

const gauge = (point: object, name = "g"): object => ({ name, gauge: { dataPoints: [point] } });

function assertNear(
  [value = Number.NaN, ...others]: number[],
  expected: number,
  share = 1e-9,
): void {
  assert.deepEqual(others, []);
  assert.ok(Math.abs(value / expected - 1) <= share, `${value} instead of ${expected}`);
}

test("20 deltas of two processes are 20 samples with an exact rate [slow]", async (t) => {
  const { process, wait, values } = await setUp(t);
  const first = process({}, { isDelta: true });
  first.record(60);
  wait(9_000);
  const second = process({}, { isDelta: true });
  second.record(120);
  for (let minute = 0; minute < 10; minute++) {
    wait(51_000);
    await first.send();
    first.record(60);
    wait(9_000);
    await second.send();
    second.record(120);
  }
  assert.deepEqual(await values("count_over_time(m[1h])"), [20]);
  for (const query of totalsOf("rate", "5m")) assertNear(await values(query, 500), 3);
});

test("a lone delta is one sample that counts 1 [slow]", async (t) => {
  const { post, values } = await setUp(t);
  await post(resourceMetrics(SDK, [sum(DELTA, { ...at(Date.now() - MINUTE_MS), asInt: 1 })]));
  assert.deepEqual(await values("count_over_time(m[1h])"), [1]);
  assert.deepEqual(await values("changes(m[1h])"), [0]);
  assert.deepEqual(await values("increase(m[5m])"), [1]);
});

test("four minutes of deltas that arrive newest first have their rate throughout [slow]", async (t) => {
  const { post, wait, values } = await setUp(t);
  const exports = Array.from({ length: 24 }, () => {
    wait(10_000);
    return resourceMetrics(SDK, [sum(DELTA, { ...at(Date.now() - 10_000), asInt: 10 })]);
  });
  for (const one of exports.toReversed()) assert.equal(await post(one), "200");
  for (let agoMs = 0; agoMs <= 3 * MINUTE_MS; agoMs += 15_000)
    assertNear(await values("rate(m[1m])", -agoMs), 1);
});

test("equal deltas of three replicas for the same minutes all count, and a repeated export once [slow]", async (t) => {
  const { post, wait, values } = await setUp(t);
  wait(-(Date.now() % MINUTE_MS));
  for (let minute = 0; minute < 5; minute++) {
    wait(MINUTE_MS);
    const times = at(Date.now() - MINUTE_MS);
    for (const replica of [1, 2, 3, 2]) {
      const metrics = [
        sum(DELTA, { ...times, asInt: 1 }),
        sum(DELTA, { ...times, asInt: replica }, "bytes"),
      ];
      assert.equal(await post(resourceMetrics({ "service.name": "shop" }, metrics)), "200");
    }
  }
  assert.deepEqual(await values("sum_over_time(m[10m])"), [15]);
  assertNear(await values("increase(m[10m])"), 15);
});

for (const isDelta of [false, true]) {
  const temporality = isDelta ? "delta" : "cumulative";

  test(`the counters of one bare process divide, also after it restarts, with ${temporality} temporality [slow]`, async (t) => {
    const { process, wait, values } = await setUp(t);
    for (let run = 0; run < 2; run++) {
      const { provider, send } = process({}, { isDelta });
      const meter = provider.getMeter("a");
      const [requests, errors] = [meter.createCounter("requests"), meter.createCounter("errors")];
      for (let minute = 0; minute < 3; minute++) {
        requests.add(100);
        wait(5);
        errors.add(10);
        wait(MINUTE_MS);
        await send();
        assert.deepEqual(await values("errors / requests"), [0.1]);
      }
      assertNear(await values("increase(errors[5m]) / increase(requests[5m])"), 0.1, 0.001);
    }
  });

  test(`the gauges of two bare processes add up, with ${temporality} temporality [slow]`, async (t) => {
    const { process, wait, values } = await setUp(t);
    const both = [30, 12].map((level) => {
      const { provider, send } = process({}, { isDelta });
      const meter = provider.getMeter("a");
      meter.createObservableGauge("level").addCallback((result) => result.observe(level));
      return send;
    });
    for (let minute = 0; minute < 4; minute++) {
      for (const send of both) {
        wait(MINUTE_MS / 2);
        await send();
      }
    }
    assert.deepEqual(await values("sum(level)"), [42]);
    assert.deepEqual(await values("max(level)"), [30]);
    assert.deepEqual(await values("min(level)"), [12]);
  });
}

test("a bare SDK's gauge without a start is stored, with a message that names the cure [slow]", async (t) => {
  const { post, values } = await setUp(t);
  const metrics = [gauge({ ...at(0), asInt: 30 })];
  assert.match(await post(resourceMetrics(SDK, metrics)), /^200 .*stored.*service\.instance\.id/s);
  assert.deepEqual(await values("g"), [30]);
  assert.equal(await post(resourceMetrics({ ...SDK, "service.instance.id": "i" }, metrics)), "200");
});

for (const [name, scope, restartMinute] of [
  ["when its Collector restarts", "", 5],
  ["when a Collector first collects it", RECEIVER, -1],
  ["when both happen", "otelcol/postgresqlreceiver", 5],
] as const) {
  test(`a server's total of 5,000,000 does not count ${name} [slow]`, async (t) => {
    const { post, wait, values } = await setUp(t);
    const firstMs = Date.now();
    let startMs = firstMs - (scope === "" ? 600 : 1) * MINUTE_MS;
    for (let minute = 0; minute <= 10; minute++) {
      if (minute > 0) wait(MINUTE_MS);
      if (minute === restartMinute) startMs = Date.now() - 20_000;
      const metrics = [sum(CUMULATIVE, { ...at(startMs), asInt: 5e6 + 60 * minute })];
      const resource = { attributes: attributes({ "postgresql.database.name": "shop" }) };
      const scopeMetrics = [{ scope: { name: scope }, metrics }];
      assert.equal(await post({ resource, scopeMetrics }), "200");
    }
    assertNear(await values("increase(m[10m])"), 600);
    assert.deepEqual(await values("min_over_time(m[1h])"), [5e6]);
  });
}

for (const resource of [{}, { "service.instance.id": "i" }]) {
  test(`the first export of 50 errors by an SDK with ${JSON.stringify(resource)} counts [slow]`, async (t) => {
    const { process, wait, assertAbout } = await setUp(t);
    const { record, send } = process(resource);
    record(50);
    wait(MINUTE_MS);
    await send();
    for (const query of totalsOf("increase", "5m")) await assertAbout(query, 50);
  });
}

for (const [name, resource] of [
  ["pod", POD],
  ["pod with a pid", { ...POD, "process.pid": "1" }],
  ["pod that names no SDK", { "service.name": "shop", "k8s.pod.name": "p" }],
] as const) {
  test(`a ${name} that gains k8s.deployment.name after 30 minutes stays one series [slow]`, async (t) => {
    const { post, wait, values } = await setUp(t, 55);
    const startMs = Date.now();
    for (let minute = 1; minute <= 50; minute++) {
      wait(MINUTE_MS);
      const own = { ...resource, ...(minute > 30 && { "k8s.deployment.name": "shop" }) };
      const metrics = [
        sum(CUMULATIVE, { ...at(startMs), asInt: 60 * minute }),
        gauge({ ...at(startMs), asInt: 7 }),
      ];
      assert.equal(await post(resourceMetrics(own, metrics)), "200");
      if (minute === 31) assert.deepEqual(await values("sum(g)"), [7]);
    }
    assertNear(await values("increase(m[1h])"), 3000);
  });
}

test("a process whose labels change after 30 minutes does not count twice [slow]", async (t) => {
  const { post, wait, values } = await setUp(t, 55);
  const startMs = Date.now();
  for (let minute = 1; minute <= 44; minute++) {
    wait(MINUTE_MS);
    const resource = { ...SDK, "service.instance.id": minute > 30 ? "new" : "old" };
    await post(
      resourceMetrics(resource, [sum(CUMULATIVE, { ...at(startMs), asInt: 60 * minute })]),
    );
  }
  assertNear(await values("sum(increase(m[1h]))"), 2640);
});

test("the workers of one process add up if their resources differ in an attribute of the user's [slow]", async (t) => {
  const { process, wait, values } = await setUp(t);
  const workers = [30, 12].map((count) => ({
    count,
    ...process({ "host.name": "h", "process.pid": 1, "worker.id": count }),
  }));
  for (let minute = 0; minute < 7; minute++) {
    for (const { count, record, send } of workers) {
      record(count);
      wait(MINUTE_MS / 2);
      await send();
    }
  }
  for (const query of totalsOf("increase", "5m")) assertNear(await values(query), 5 * 42);
});

test("a named process stays one series while an attribute of the user's comes and goes [slow]", async (t) => {
  const { post, wait, values } = await setUp(t);
  const startMs = Date.now();
  for (let minute = 1; minute <= 8; minute++) {
    wait(MINUTE_MS);
    const resource = { ...POD, "process.pid": "1", ...(minute % 3 !== 0 && { team: "a" }) };
    const metrics = [
      sum(CUMULATIVE, { ...at(startMs), asInt: 100 * minute }),
      gauge({ ...at(0), asInt: minute }),
    ];
    assert.equal(await post(resourceMetrics(resource, metrics)), "200");
    assert.deepEqual(await values("g"), [minute]);
    assertNear(await values("increase(m[1h])"), 100 * minute);
  }
});

test("equal totals whose attributes give the same labels both count, and their retry does not [slow]", async (t) => {
  const { post, values } = await setUp(t);
  const point = { ...at(Date.now() - MINUTE_MS), asInt: 1 };
  const metrics = ["200", { intValue: 200 }].map((status) =>
    sum(CUMULATIVE, { ...point, attributes: attributes({ status }) }),
  );
  for (let attempt = 0; attempt < 2; attempt++)
    assert.equal(await post(resourceMetrics(SDK, metrics)), "200");
  assert.deepEqual(await values("sum(m)"), [2]);
});

test("a rejection shows a series without its hidden label [slow]", async (t) => {
  const { post } = await setUp(t, 25, { maxGlobalSeriesPerUser: 1 });
  const point = { ...at(Date.now() - MINUTE_MS), asInt: 1 };
  const metrics = [sum(DELTA, point), sum(DELTA, point, "n")];
  const answer = await post(resourceMetrics({ "service.name": "shop" }, metrics));
  assert.match(answer, /series: 'n\{job="shop"\}'/);
  const named = { ...point, attributes: attributes({ __revision__: "1" }) };
  assert.match(await post(resourceMetrics({}, [sum(DELTA, named)])), /'m\{__revision__="1"\}'/);
});

test("an exponential histogram keeps its zero threshold [slow]", async (t) => {
  const { post, values } = await setUp(t);
  const metricOf = (zeroThreshold: number): object => {
    const buckets = { zeroCount: 9, zeroThreshold, positive: { bucketCounts: [1] } };
    const dataPoints = [{ timeUnixNano: nanos(Date.now()), count: 10, sum: 4, ...buckets }];
    return { name: "h", exponentialHistogram: { aggregationTemporality: CUMULATIVE, dataPoints } };
  };
  assert.equal(await post(resourceMetrics({}, [metricOf(0.5)])), "200");
  assertNear(await values("histogram_quantile(0.5, h)"), (0.5 * 5) / 9);
  assert.match(await post(resourceMetrics({}, [metricOf(-1)])), /^400 .*zero threshold is -1/s);
});

test("a series whose instance is relabelled goes on after a restart of Muninn [slow]", async (t) => {
  const { post, wait, values, restart } = await setUp(t, 25, { dropLabels: ["instance"] });
  const resource = { ...POD, "process.pid": "1", "os.type": "linux" };
  for (let minute = 0; minute < 3; minute++) {
    wait(MINUTE_MS);
    assert.equal(await post(resourceMetrics(resource, [gauge({ ...at(0), asInt: 7 })])), "200");
    assert.deepEqual(await values("g", 10), [7]);
    await restart();
  }
});
