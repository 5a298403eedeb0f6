/** OTLP deltas through a whole process, with its real ingester and queries. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { attributes, DELTA, encodeOtlp, nanos, resourceMetrics } from "../../e2e/harness/otlp.ts";
import { must } from "../../src/base/assert.ts";
import { OpError } from "../../src/base/errors.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { Limits } from "../../src/model/limits.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { during, get, newApp } from "./app-fixture.ts";

const STEP_MS = 10_000;
const SHARED_SERIES = { otelDistinctSeriesEnabled: false };
const UNDECIDED = /^200 .*no longer known/s;

async function setUp(changes: Partial<Limits> = {}, stateBytes?: number) {
  const [clock, disk] = [new TestClock(), new MemoryFileSystem()];
  const defaults = defaultConfig();
  const limits = { ...defaults.limits, ...changes };
  const distributor = {
    ...defaults.distributor,
    haTracker: { ...defaults.distributor.haTracker, enable: limits.acceptHaSamples },
    ...(stateBytes && { otlpDeltaStateSizeBytes: stateBytes }),
  };
  const start = async () => {
    const fixture = newApp({ disk, machine: { clock }, config: { limits, distributor } });
    await during(clock, fixture.app.start());
    return fixture;
  };
  let running = await start();
  const firstMs = Math.floor(clock.nowMs() / 1000) * 1000 - 100 * STEP_MS;
  const query = async (expression: string): Promise<Record<string, unknown>[]> => {
    const response = running.server.app.inject({
      url: "/prometheus/api/v1/query",
      query: { query: expression },
      headers: { "x-scope-orgid": "t" },
    });
    const answer = await during(clock, response);
    assert.equal(answer.statusCode, 200, answer.body);
    return answer.json<{ data: { result: Record<string, unknown>[] } }>().data.result;
  };
  const post = (metrics: object[], resource = {}) =>
    running.server.app.inject({
      method: "POST",
      url: "/otlp/v1/metrics",
      payload: encodeOtlp({ resourceMetrics: [resourceMetrics(resource, metrics)] }),
      headers: { "x-scope-orgid": "t", "content-type": "application/x-protobuf" },
    });
  /** The interval that ends `step` steps after the first. */
  const at = (step: number): object => ({
    startTimeUnixNano: nanos(firstMs + (step - 1) * STEP_MS),
    timeUnixNano: nanos(firstMs + step * STEP_MS),
  });
  return {
    clock,
    post,
    at,
    query,
    app: () => running.app,
    metrics: async () => (await get(running.server, "/metrics")).body,
    exemplars: async (selector: string): Promise<string> => {
      const url = `/prometheus/api/v1/query_exemplars?query=${selector}`;
      const headers = { "x-scope-orgid": "t" };
      return (await during(clock, running.server.app.inject({ url, headers }))).body;
    },
    /** The status, and the text of what was rejected. */
    send: async (...metrics: object[]): Promise<string> => {
      const { statusCode, body } = await during(clock, post(metrics));
      return `${statusCode} ${body}`.trim();
    },
    sum: (step: number, asDouble: number, fields: object = {}, name = "c"): object => ({
      name,
      sum: {
        aggregationTemporality: DELTA,
        isMonotonic: name === "c",
        dataPoints: [{ ...at(step), asDouble, ...fields }],
      },
    }),
    /** As "seconds after the first=value". The 20 repeats that end a pause are shown by their last, with "×20", which includes the estimate after them. */
    samples: async (selector: string): Promise<string> => {
      const [series, ...others] = await query(`${selector}[1h]`);
      assert.deepEqual(others, []);
      return ((series?.["values"] ?? []) as [number, string][])
        .map(([time, value]) => `${(Math.round(time * 1000) - firstMs) / 1000}=${value}`)
        .join(" ")
        .replaceAll(
          /\d+\.981(=\d+) (?:\d+\.9\d+\1 ){18}(\d+)\1(?: \d+\.999=\d+\.\d+)?/g,
          "$2$1×20",
        );
    },
    flush: async () => {
      const url = "/ingester/flush?wait=true";
      const { statusCode } = await during(
        clock,
        running.server.app.inject({ method: "POST", url }),
      );
      assert.equal(statusCode, 204);
    },
    restart: async () => {
      await during(clock, running.app.stop());
      running = await start();
    },
  };
}

test("deltas add up from a zero, and a retry counts once: at once, concurrently and after later ones", async () => {
  const { send, sum, samples, post, clock, query } = await setUp();
  for (const [step, value] of [
    [1, 5],
    [1, 5],
    [2, 3],
    [1, 5],
    [4, 1],
    [3, 10],
    [3, 10],
  ] as const) {
    assert.equal(await send(sum(step, value)), "200");
  }
  const same = await during(clock, Promise.all([5, 5, 5].map((step) => post([sum(step, 2)]))));
  assert.deepEqual(
    same.map(({ statusCode }) => statusCode),
    [200, 200, 200],
  );
  assert.equal(
    await samples("c"),
    "7=0×20 10=5 20=8 40=9 40.001=18.999899864196777 40.002=19 50=21",
  );
  assert.deepEqual(await query("resets(c[1h]) > 0"), []);
});

test("a pause repeats the total before the next delta, and a sum that is not monotonic may fall [slow]", async () => {
  const { send, sum, samples, query } = await setUp();
  await send(sum(1, 5), sum(1, 5, {}, "level"));
  await send(sum(80, 2), sum(80, -7, {}, "level"));
  assert.equal(await samples("c"), "7=0×20 10=5 797=5×20 800=7");
  assert.equal(await samples("level"), "10=5 800=-2");
  const [{ values = [] } = {}] = await query("c[1h]");
  const last = (values as [number, string][]).slice(-3).map(([, one]) => Number(one).toFixed(4));
  assert.deepEqual(last, ["5.0000", "6.9998", "7.0000"]);
});

test("a stream is its labels, in any order, and senders with the same labels add up [slow]", async () => {
  const { send, sum, samples, post, clock } = await setUp(SHARED_SERIES);
  await send(sum(1, 1, { attributes: attributes({ a: "1", b: "2" }) }));
  const reordered = sum(2, 1, { attributes: attributes({ b: "2", empty: "", a: "1" }) });
  for (const host of ["x", "y", "x"]) await during(clock, post([reordered], { host }));
  assert.equal(await samples("c"), "7=0×20 10=1 20=2 20.001=2.999799996614456 20.002=3");
});

test("streams that relabelling merges add up, in one request or in concurrent ones [slow]", async () => {
  const { send, sum, at, samples, post, clock, query } = await setUp({ dropLabels: ["pod"] });
  const of = (pod: string, step: number, value: number): object[] => {
    const fields = { attributes: attributes({ pod }) };
    const counts = { count: value, explicitBounds: [1], bucketCounts: [value, 0] };
    const dataPoints = [{ ...at(step), ...fields, ...counts }];
    const histogram = { aggregationTemporality: DELTA, dataPoints };
    return [sum(step, value, fields), { name: "h", histogram }];
  };
  for (let attempt = 0; attempt < 2; attempt++) {
    assert.equal(await send(...of("a", 1, 5), ...of("b", 1, 5), ...of("c", 2, 1)), "200");
  }
  assert.equal(await samples("c"), "7=0×20 10=10 20=11");
  const requests = [of("a", 4, 100), of("b", 3, 10), of("a", 4, 100), of("c", 4, 1000)];
  const answers = await during(clock, Promise.all(requests.map((one) => post(one))));
  assert.deepEqual(
    new Set(answers.map(({ statusCode, body }) => statusCode + body)),
    new Set(["200"]),
  );
  for (const series of ["c", 'h_bucket{le="1"}']) {
    assert.match(await samples(series), /=1121$/);
    assert.deepEqual(await query(`resets(${series}[1h]) > 0`), []);
  }
});

test("equal points of one request all count, and its retry does not [slow]", async () => {
  const { send, sum, samples } = await setUp();
  for (let attempt = 0; attempt < 2; attempt++) {
    assert.equal(await send(sum(1, 1), sum(1, 1), sum(1, 1)), "200");
  }
  assert.equal(await samples("c"), "7=0×20 10=3");
});

test("the backlogs of many senders of one series all count, and once [slow]", async () => {
  const { post, sum, query, clock } = await setUp(SHARED_SERIES);
  const backlog = Array.from({ length: 30 }, (_, step) => sum(70 + step, 1));
  for (const host of ["a", "b", "c", "d", "e", "a"]) {
    const { statusCode, body } = await during(clock, post(backlog, { host }));
    assert.equal(`${statusCode}${body}`, "200", host);
  }
  assert.equal((await query("c == 150")).length, 1);
});

test("the standby of an HA pair is not rejected for lagging behind [slow]", async () => {
  const { send, sum, samples } = await setUp({ acceptHaSamples: true });
  const from = (replica: string, step: number): Promise<string> =>
    send(sum(step, 1, { attributes: attributes({ cluster: "x", __replica__: replica }) }));
  for (const step of [97, 99]) {
    assert.equal(await from("a", step), "200");
    assert.equal(await from("b", step - 1), "200");
  }
  assert.equal(await samples("c"), "967=0×20 970=1 990=2");
});

test("a request that failed or was rate limited counts once when it comes again [slow]", async (t) => {
  const { send, sum, samples, app, clock } = await setUp({
    ingestionRate: 1,
    ingestionBurstSize: 8,
  });
  const appender = must(app().parts.appender, "it takes pushes");
  const append = appender.append.bind(appender);
  const { mock } = t.mock.method(appender, "append");
  const fail = (isStored: boolean): void =>
    mock.mockImplementationOnce(async (batch, limits) => {
      if (isStored) await append(batch, limits);
      throw new OpError("ingester-timeout", "late");
    });
  for (const [step, isStored] of [
    [1, false],
    [3, true],
  ] as const) {
    await clock.advance(STEP_MS);
    fail(isStored);
    assert.match(await send(sum(step, 1)), /^503/);
    await clock.advance(STEP_MS);
    assert.equal(await send(sum(step + 1, 10)), "200");
    assert.equal(await send(sum(step, 1)), "200");
  }
  await clock.advance(STEP_MS);
  const others = Array.from({ length: 7 }, (_, n) =>
    sum(5, 1, { attributes: attributes({ n: `${n}` }) }, "level"),
  );
  assert.equal(await send(...others), "200");
  assert.match(await send(sum(5, 100)), /^429/);
  await clock.advance(STEP_MS);
  assert.equal(await send(sum(6, 1000)), "200");
  assert.equal(await send(sum(5, 100)), "200");
  assert.equal(
    await samples("c"),
    "7=0×20 10=1 20=11 30=12 40=22 60=1022 60.001=1121.8999997973442 60.002=1122",
  );
});

test("after a restart sums continue, histograms start from zero, and retries do not count again [slow]", async () => {
  const { send, sum, at, samples, restart, query } = await setUp({ dropLabels: ["pod"] });
  const pod = { attributes: attributes({ pod: "p" }) };
  const histogram = (name: string, kind: string, step: number, fields: object): object => ({
    name,
    [kind]: {
      aggregationTemporality: DELTA,
      dataPoints: [{ ...at(step), ...pod, count: 3, sum: 6, ...fields }],
    },
  });
  const all = (step: number): object[] => [
    sum(step, 2, pod),
    sum(step, -2, pod, "level"),
    histogram("h", "histogram", step, { explicitBounds: [1], bucketCounts: [1, 2] }),
    histogram("e", "exponentialHistogram", step, {
      scale: 6 - step,
      positive: { offset: 10, bucketCounts: [1, 2] },
    }),
  ];
  for (const step of [1, 2]) assert.equal(await send(...all(step)), "200");
  await restart();
  for (const step of [3, 4]) {
    assert.match(await send(...all(2)), /^200 .*4 data points rejected.*no longer known/s);
    assert.equal(await send(...all(step)), "200");
  }
  assert.match(await send(...all(1)), /^400 .*4 data points rejected.*no longer known/s);
  assert.equal(await samples("c"), "7=0×20 10=2 20=4 30=6 40=8");
  assert.equal(await samples("level"), "10=-2 20=-4 30=-6 40=-8");
  assert.equal(await samples('h_bucket{le="1"}'), "7=0×20 10=1 20=2 20.001=0 30=1 40=2");
  assert.equal(await samples("h_sum"), "7=0×20 10=6 20=12 20.001=0 30=6 40=12");
  const [native] = await query("e[1h]");
  const counts = ((native?.["histograms"] ?? []) as [number, { count: string }][]).map(
    ([, one]) => +Number(one.count).toFixed(4),
  );
  assert.deepEqual(counts, [...new Array<number>(20).fill(0), 2.9997, 3, 6, 0, 3, 6]);
  assert.deepEqual(await query("resets(e[1h]) != 1"), []);
});

for (const kept of ["h_bucket", "h_sum"]) {
  test(`a retry after a restart counts once if relabelling keeps only ${kept} [slow]`, async () => {
    const { send, at, samples, restart } = await setUp({
      metricRelabelConfigs: [{ source_labels: ["__name__"], regex: kept, action: "keep" }],
    });
    const histogram = (step: number): object => ({
      name: "h",
      histogram: {
        aggregationTemporality: DELTA,
        dataPoints: [{ ...at(step), count: 3, sum: 3, explicitBounds: [1], bucketCounts: [3, 0] }],
      },
    });
    for (const step of [1, 2]) assert.equal(await send(histogram(step)), "200");
    await restart();
    assert.match(await send(histogram(2)), UNDECIDED);
    assert.equal(await send(histogram(3)), "200");
    assert.equal(await samples(`${kept}{le!="1"}`), "7=0×20 10=3 20=6 20.001=0 30=3");
  });
}

test("after a restart, another sender's delta at the stored time is not dropped in silence [slow]", async () => {
  const { send, sum, samples, restart, post, clock } = await setUp(SHARED_SERIES);
  await send(sum(1, 5));
  await restart();
  const { statusCode, body } = await during(clock, post([sum(1, 7)], { host: "other" }));
  assert.match(`${statusCode} ${body}`, UNDECIDED);
  assert.equal(await samples("c"), "7=0×20 10=5");
});

test("a flush before the restart changes nothing [slow]", async () => {
  const { send, sum, samples, flush, restart } = await setUp();
  await send(sum(1, 5));
  await flush();
  await restart();
  assert.match(await send(sum(1, 5)), UNDECIDED);
  assert.equal(await send(sum(2, 5)), "200");
  await flush();
  assert.equal(await send(sum(90, 5)), "200");
  assert.equal(await samples("c"), "7=0×20 10=5 20=10 897=10×20 900=15");
});

test("an exemplar goes with its total, and no recorded value ends the series [slow]", async () => {
  const { send, sum, at, samples, query, exemplars } = await setUp();
  const { timeUnixNano } = at(99) as { timeUnixNano: string };
  await send(sum(99, 5, { exemplars: [{ timeUnixNano, asDouble: 2, traceId: "ab".repeat(16) }] }));
  assert.match(await exemplars("c"), /"trace_id":"(ab){16}"/);
  assert.equal(await send(sum(100, 0, { flags: 1 })), "200");
  assert.deepEqual(await query("c"), []);
  assert.equal(await samples("c"), "987=0×20 990=5");
});

test("a delta that would spoil its total is rejected, and the stream goes on [slow]", async () => {
  const { send, sum, samples } = await setUp();
  await send(sum(1, 1));
  assert.match(await send(sum(2, Number.NaN)), /^400 .*NaN cannot be added/s);
  assert.match(await send(sum(2, -1)), /^400 .*negative delta -1/s);
  assert.match(await send(sum(9000, 1)), /^400 .*create-grace-period/s);
  await send(sum(2, 1));
  assert.equal(await samples("c"), "7=0×20 10=1 20=2");
});

test("the state has a limit, beyond which sums still add up [slow]", async () => {
  const { send, sum, samples, metrics } = await setUp({}, 2300);
  const step = (n: number): object[] =>
    Array.from({ length: 10 }, (_, id) => sum(n, 1, { attributes: attributes({ id: `${id}` }) }));
  for (const n of [1, 2]) assert.equal(await send(...step(n)), "200");
  assert.match(await send(...step(2)), UNDECIDED);
  assert.equal(await send(...step(3)), "200");
  assert.equal(await samples('c{id="0"}'), "7=0×20 10=1 20=2 30=3");
  const text = await metrics();
  assert.match(text, /^muninn_distributor_otlp_delta_streams 3$/m);
  assert.match(text, /^muninn_distributor_otlp_delta_state_bytes 2[0-2]\d{2}$/m);
  assert.match(text, /^muninn_distributor_otlp_delta_streams_evicted_total [1-9]/m);
});

test("with conversion off, the rejection names the setting [slow]", async () => {
  const { send, sum } = await setUp({ otelConvertDeltasToCumulative: false });
  assert.match(await send(sum(1, 1)), /^400 .*-distributor\.otel-convert-deltas-to-cumulative/s);
});
