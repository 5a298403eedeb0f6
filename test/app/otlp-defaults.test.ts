/** OTLP with no setting changed, from the OpenTelemetry SDK where it can make the data. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { attributes, CUMULATIVE, DELTA, resourceMetrics } from "../../e2e/harness/otlp.ts";
import { at, MINUTE_MS, setUp, sum, totalsOf } from "./otlp-sdk-fixture.ts";

const POD = { "k8s.namespace.name": "a", "k8s.pod.name": "p", "process.pid": 1 };

for (const [name, first, second] of [
  ["on one host", { "host.name": "h", "process.pid": 1 }, { "host.name": "h", "process.pid": 2 }],
  ["in pods of one name", POD, { ...POD, "k8s.namespace.name": "b" }],
  ["in one container, without a pid", { "container.id": "c" }, { "container.id": "c" }],
  ["that say nothing about themselves", {}, {}],
] as const) {
  test(`two processes ${name} have their own series, which join target_info [slow]`, async (t) => {
    const { process, wait, values, assertAbout } = await setUp(t);
    const [old, young] = [process(first), process(second, { isJson: true })];
    old.record(10_000);
    for (let minute = 0; minute < 8; minute++) {
      for (const one of [old, young]) {
        one.record(60);
        wait(MINUTE_MS / 2);
        await one.send();
      }
    }
    for (const query of totalsOf("rate", "5m")) await assertAbout(query, 2);
    const joined = "m * on (job, instance) group_left (telemetry_sdk_language) target_info";
    assert.deepEqual(await values(`sort(${joined})`), [480, 10_480]);
  });
}

test("a gauge whose start moves with every export stays one series [slow]", async (t) => {
  const { process, wait, values } = await setUp(t);
  const { provider, send } = process({}, { isDelta: true });
  const gauge = provider.getMeter("a").createGauge("level");
  for (const level of [5, 7, 9]) {
    gauge.record(level);
    wait(MINUTE_MS);
    await send();
  }
  assert.deepEqual(await values("level"), [9]);
});

test("two libraries with one instrument name add up, and so do two versions of one", async (t) => {
  const { process, values } = await setUp(t);
  const { provider, send } = process();
  provider.getMeter("a", "1").createCounter("calls").add(30);
  provider.getMeter("b", "1").createCounter("calls").add(12);
  await send();
  assert.deepEqual(await values("sum(calls)"), [42]);
  provider.getMeter("b", "2").createCounter("calls").add(100);
  provider.getMeter("a", "1").createGauge("level").record(1);
  provider.getMeter("b", "1").createGauge("level").record(2);
  await send();
  assert.deepEqual(await values('sum(calls{otel_scope_name="b"})'), [112]);
  assert.deepEqual(await values("sum(level)"), [3]);
});

test("streams that differ only in a resource attribute, or in an attribute whose name is taken, stay apart [slow]", async (t) => {
  const { post, values } = await setUp(t);
  const point = (asInt: number, own = {}): object =>
    sum(CUMULATIVE, { ...at(0), asInt, attributes: attributes(own) });
  const named = { "service.name": "s", "service.instance.id": "i" };
  const answer = await post(
    resourceMetrics({ "postgresql.table.name": "a" }, [point(1)]),
    resourceMetrics({ "postgresql.table.name": "b" }, [point(2)]),
    resourceMetrics(named, [point(4, { job: "mail" }), point(8, { job: "print" })]),
    resourceMetrics({ "host.name": "h" }, [
      point(16, { instance: "x" }),
      point(32, { instance: "y" }),
    ]),
  );
  assert.equal(answer, "200");
  assert.deepEqual(await values("sum(m)"), [63]);
  assert.deepEqual(await values('m{job="s", exported_job="print"}'), [8]);
});

test("of two instruments whose names translate alike, the lost point is reported [slow]", async (t) => {
  const { post } = await setUp(t);
  const both = ["a.b", "a_b"].map((name, asInt) => sum(CUMULATIVE, { ...at(0), asInt }, name));
  assert.match(await post(resourceMetrics({}, both)), /^200 .*duplicate-timestamp/s);
});

test("a first export counts, also when it is retried, and a restart of Muninn is no reset [slow]", async (t) => {
  const { process, wait, values, assertAbout, restart } = await setUp(t);
  const { record, send } = process({ "service.instance.id": "i" });
  record(50);
  for (let minute = 0; minute < 4; minute++) {
    wait(MINUTE_MS);
    await send(2);
    if (minute === 1) await restart();
  }
  for (const query of totalsOf("increase", "5m")) await assertAbout(query, 50);
  assert.deepEqual(await values("resets(m[1h]) + resets(native[1h])"), [0]);
});

test("a summary's first export counts, after an interval of four minutes too [slow]", async (t) => {
  const { post, values } = await setUp(t);
  const point = {
    ...at(Date.now() - 4 * MINUTE_MS),
    count: 50,
    sum: 5,
    quantileValues: [{ value: 3 }],
  };
  assert.equal(
    await post(resourceMetrics({}, [{ name: "s", summary: { dataPoints: [point] } }])),
    "200",
  );
  assert.deepEqual(await values("increase(s_count[15m])"), [50]);
  assert.deepEqual(await values("min_over_time(s[15m])"), [3]);
});

for (const ageMinutes of [0, 20, 3000]) {
  test(`a counter that is first seen ${ageMinutes} minutes after its start has no spike [slow]`, async (t) => {
    const { post, wait, assertAbout } = await setUp(t);
    const startMs = Date.now() - ageMinutes * MINUTE_MS;
    for (let minute = 0; minute <= 4; minute++) {
      const point = { ...at(startMs), asInt: 1e6 + 60 * minute };
      assert.equal(await post(resourceMetrics({}, [sum(CUMULATIVE, point)])), "200");
      if (minute < 4) wait(MINUTE_MS);
    }
    await assertAbout("rate(m[5m])", 1);
  });
}

/** The exports of a process that started long ago, and gives all its series that start, or each a little less. */
function oldProcess(resource: object, stepMs = 0, ageMinutes = 3000) {
  const startMs = Date.now() - ageMinutes * MINUTE_MS;
  return (totals: Record<string, number>, name = "m"): object => {
    const metrics = Object.entries(totals).flatMap(([code, count], index) => {
      const own = { ...at(startMs - index * stepMs), attributes: attributes({ code }) };
      const of = (fields: object): object => ({
        aggregationTemporality: CUMULATIVE,
        dataPoints: [{ ...own, count, sum: count, ...fields }],
      });
      return [
        sum(CUMULATIVE, { ...own, asInt: count }, name),
        { name: "classic", histogram: of({ explicitBounds: [10], bucketCounts: [count, 0] }) },
        { name: "native", exponentialHistogram: of({ positive: { bucketCounts: [count] } }) },
      ];
    });
    return resourceMetrics({ "service.name": "s", ...resource }, metrics);
  };
}

for (const [name, resource, stepMs, ageMinutes] of [
  ["a named process", { "service.instance.id": "i" }, 0, 3000],
  ["a young process", { "service.instance.id": "i" }, 0, 45],
  [
    "a bare SDK with a start for each instrument",
    { "telemetry.sdk.name": "opentelemetry" },
    5,
    3000,
  ],
] as const) {
  test(`the first export of a new attribute set counts, ${ageMinutes} minutes after the start of ${name} [slow]`, async (t) => {
    const { post, wait, values, assertAbout } = await setUp(t);
    const exportOf = oldProcess(resource, stepMs, ageMinutes);
    for (let minute = 0; minute < 5; minute++) {
      wait(MINUTE_MS);
      const sent = exportOf({ ok: 1e6, ...(minute >= 2 && { error: 50 }) });
      assert.deepEqual([await post(sent), await post(sent)], ["200", "200"]);
    }
    for (const query of totalsOf("increase", "5m")) await assertAbout(query, 50);
    assert.deepEqual(await values("sum(resets(m[1h]) + resets(native[1h]))"), [0]);
  });
}

test("an old counter has no spike when Muninn first sees it among others [slow]", async (t) => {
  const { post, wait, values, restart } = await setUp(t, 300);
  const exportOf = oldProcess({ "service.instance.id": "i" });
  const send = async (...all: object[]): Promise<void> => {
    wait(MINUTE_MS);
    for (const one of all) assert.equal(await post(one), "200");
    assert.deepEqual(await values("min_over_time(m[5h]) == 0"), []);
  };
  // A Collector splits the first export.
  await send(exportOf({ a: 1e6 }), exportOf({ b: 1e6, c: 1e6 }));
  await send(exportOf({ a: 1e6, b: 1e6, c: 1e6 }));
  // After an outage, the head no longer has the series, and one of them comes later.
  wait(280 * MINUTE_MS);
  await restart(true);
  await send(exportOf({ a: 2e6, b: 2e6 }));
  await send(exportOf({ a: 2e6, b: 2e6, c: 2e6 }));
  // A Collector renames a metric.
  wait(MINUTE_MS);
  assert.equal(await post(exportOf({ a: 2e6, b: 2e6, c: 2e6, d: 1 }, "n")), "200");
  assert.deepEqual(await values("sum(min_over_time(n{code!='d'}[5m]))"), [6e6]);
});

for (const quietMinutes of [2, 4, 23, 200]) {
  test(`a lone delta counts once in every window, after ${quietMinutes} quiet minutes [slow]`, async (t) => {
    const { process, wait, assertAbout, restart } = await setUp(t, quietMinutes + 20);
    const { record, send } = process({}, { isDelta: true, isJson: quietMinutes === 4 });
    for (const round of [1, 2]) {
      record(1);
      wait(round === 1 ? 2 : MINUTE_MS / 2);
      await send(2);
      for (const minutes of [1, 5, 15]) {
        for (const laterMs of [0, 20_000, 0.9 * minutes * MINUTE_MS]) {
          const hasBoth =
            round === 2 && minutes * MINUTE_MS - laterMs > (quietMinutes + 0.5) * MINUTE_MS;
          // Two deltas that follow each other are no longer lone, and `increase` extrapolates them.
          for (const query of totalsOf(hasBoth ? "sum_over_time" : "increase", `${minutes}m`))
            await assertAbout(query, hasBoth ? 2 : 1, laterMs);
        }
      }
      if (round === 1) wait(quietMinutes * MINUTE_MS);
      if (round === 1 && quietMinutes !== 23) await restart();
    }
    for (const query of totalsOf("increase", "4h")) await assertAbout(query, 2);
  });
}

test("a lone delta counts after a short pause of a sender that exports every 5 s [slow]", async (t) => {
  const { process, wait, assertAbout } = await setUp(t);
  const { record, send } = process({}, { isDelta: true });
  for (const quietSeconds of [0, 65, 75, 55]) {
    wait(quietSeconds * 1000);
    // The last of the exports that have no point.
    await send();
    record(1);
    wait(5000);
    await send();
    for (const query of totalsOf("increase", "1m")) await assertAbout(query, 1, 20_000);
  }
});

test("irate of the first delta, and of one after a pause, is its rate since its start [slow]", async (t) => {
  const { process, wait, assertAbout } = await setUp(t, 40);
  const { record, send } = process({}, { isDelta: true });
  for (const [quietMinutes, seconds] of [
    [0, 60],
    [0, 60],
    [23, 60],
    [2, 10],
  ] as const) {
    wait(quietMinutes * MINUTE_MS);
    if (quietMinutes > 0) await send();
    record(2 * seconds);
    wait(seconds * 1000);
    await send(2);
    for (const query of totalsOf("irate", "5m")) await assertAbout(query, 2, 20_000);
  }
  for (const query of totalsOf("increase", "1h")) await assertAbout(query, 380);
});

for (const phasesMs of [
  [0, 0],
  [0, 7],
  [0, 9_000],
  [0, 30_000],
  [0, 2_000, 41_000],
]) {
  test(`irate and rate count every process of one resource, with exports at ${phasesMs.join(", ")} ms [slow]`, async (t) => {
    const { process, wait, values, assertAbout } = await setUp(t);
    const all = phasesMs.map((phaseMs, index) => {
      wait(phaseMs - (phasesMs[index - 1] ?? 0));
      return process({}, { isDelta: true });
    });
    const perSecond = (all.length * (all.length + 1)) / 2;
    const [pauseMs, ...gapsMs] = [
      MINUTE_MS - phasesMs.at(-1)!,
      ...phasesMs.slice(1).map((ms, index) => ms - phasesMs[index]!),
    ];
    for (let minute = 0; minute < 8; minute++) {
      for (const [index, { record, send }] of all.entries()) {
        record(60 * (index + 1));
        wait(index === 0 ? pauseMs : gapsMs[index - 1]!);
        await send(2);
        // The next export would be in the window, if it had been sent.
        if (minute < 6 || (gapsMs[index] ?? pauseMs) < 1_000) continue;
        for (const query of [...totalsOf("irate", "5m"), ...totalsOf("rate", "5m")])
          await assertAbout(query, perSecond, 500);
      }
    }
    assert.deepEqual(await values("sum_over_time(m[1h])", 500), [8 * 60 * perSecond]);
  });
}

test("irate has no spike from a late delta, or from deltas of one time [slow]", async (t) => {
  const { post, wait, values, assertAbout } = await setUp(t);
  const delta = (name: string): object =>
    sum(DELTA, { ...at(Date.now() - MINUTE_MS), asInt: 120 }, name);
  let held: object[] = [];
  for (let minute = 0; minute < 6; minute++) {
    wait(MINUTE_MS);
    const exported = [delta("twice"), delta("twice")];
    if (minute === 4) held = [delta("late")];
    else exported.push(delta("late"));
    assert.equal(await post(resourceMetrics({}, exported)), "200");
  }
  assert.equal(await post(resourceMetrics({}, held)), "200");
  await assertAbout("irate(late[5m])", 2, 500);
  await assertAbout("irate(twice[5m])", 4, 500);
  assert.deepEqual(await values("sum_over_time(late[1h]) + sum_over_time(twice[1h])"), [3 * 720]);
});

test("deltas without a start, or with one start for all, give their rate [slow]", async (t) => {
  const { post, wait, assertAbout } = await setUp(t);
  const firstMs = Date.now();
  for (let minute = 0; minute < 8; minute++) {
    wait(MINUTE_MS);
    const both = [0, firstMs].map((ms) =>
      sum(DELTA, { ...at(ms), asInt: 120 }, ms ? "fixed" : "none"),
    );
    assert.equal(await post(resourceMetrics({}, both)), "200");
  }
  for (const name of ["fixed", "none"]) {
    for (const call of ["rate", "irate"]) await assertAbout(`${call}(${name}[5m])`, 2, 500);
  }
});

test("a lone delta counts once if it starts at the previous point [slow]", async (t) => {
  const { post, wait, assertAbout } = await setUp(t, 30);
  for (const minutes of [1, 23, 4]) {
    const startMs = Date.now();
    wait(minutes * MINUTE_MS);
    assert.equal(
      await post(resourceMetrics({}, [sum(DELTA, { ...at(startMs), asInt: 1 })])),
      "200",
    );
    await assertAbout("increase(m[15m])", 1, 12 * MINUTE_MS);
  }
});

for (const aggregationTemporality of [DELTA, CUMULATIVE]) {
  test(`a histogram whose count differs from its buckets is counted, with temporality ${aggregationTemporality} [slow]`, async (t) => {
    const { post, wait, values } = await setUp(t);
    const isDelta = aggregationTemporality === DELTA;
    const startMs = Date.now();
    for (const [count, bucket] of isDelta
      ? [
          [3, 2],
          [1, 2],
          [4, 3],
        ]
      : [
          [3, 2],
          [4, 4],
          [8, 7],
        ]) {
      wait(MINUTE_MS);
      const of = (fields: object): object => ({
        aggregationTemporality,
        dataPoints: [{ ...at(startMs), count, sum: 1, ...fields }],
      });
      const metrics = [
        { name: "classic", histogram: of({ explicitBounds: [1], bucketCounts: [bucket, 0] }) },
        { name: "native", exponentialHistogram: of({ positive: { bucketCounts: [bucket] } }) },
      ];
      assert.equal(await post(resourceMetrics({}, metrics)), "200");
    }
    const total = isDelta ? "sum_over_time" : "last_over_time";
    assert.deepEqual(await values(`${total}(classic_count[5m])`), [8]);
    assert.deepEqual(await values(`sort(${total}(classic_bucket[5m]))`), [7, 8]);
    assert.deepEqual(await values(`histogram_count(${total}(native[5m]))`), [8]);
    if (!isDelta) assert.deepEqual(await values("resets(native[1h])"), [0]);
  });
}

test("a backlog of deltas adds up behind newer samples, across a restart [slow]", async (t) => {
  const { post, wait, restart, assertAbout } = await setUp(t, 0);
  assert.equal(
    await post(resourceMetrics({}, [sum(CUMULATIVE, { ...at(0), asInt: 1 }, "now")])),
    "200",
  );
  wait(-300 * MINUTE_MS);
  for (let minute = 0; minute < 6; minute++) {
    wait(MINUTE_MS);
    assert.equal(await post(resourceMetrics({}, [sum(DELTA, { ...at(0), asInt: 1 })])), "200");
    if (minute !== 2) continue;
    await restart();
    assert.equal(await post(resourceMetrics({}, [sum(DELTA, { ...at(0), asInt: 1 })])), "200");
  }
  await assertAbout("increase(m[1h])", 6);
});

test("the start samples of deltas do not count against the rate limit [slow]", async (t) => {
  const { post, values } = await setUp(t);
  const explicitBounds = Array.from({ length: 15 }, (_, bound) => bound);
  const dataPoints = Array.from({ length: 600 }, (_, id) => ({
    ...at(0),
    attributes: attributes({ id: `${id}` }),
    ...{ count: 1, sum: 1, explicitBounds, bucketCounts: [...explicitBounds.map(() => 0), 1] },
  }));
  const histogram = { aggregationTemporality: DELTA, dataPoints };
  assert.equal(await post(resourceMetrics({}, [{ name: "h", histogram }])), "200");
  assert.deepEqual(await values("sum(h_count)"), [600]);
});
