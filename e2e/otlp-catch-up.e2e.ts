/** OTLP requests with several points of a series, as after an outage, read back with PromQL before and after a flush. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { CUMULATIVE, encodeOtlp, nanos, resourceMetrics } from "./harness/otlp.ts";
import { Api, type VectorResult } from "./harness/query.ts";

test("start times, target_info, units and bounds from -Inf", async () => {
  await using folder = await temporaryFolder("otlp-catch-up");
  await using muninn = await Muninn.start({
    dataDirectory: folder.path,
    flags: ["-auth.multitenancy-enabled=false", "-distributor.otel-convert-histograms-to-nhcb"],
  });
  const api = new Api(`${muninn.url}/prometheus`);
  const endMs = Date.now();
  const post = async (...metrics: object[]): Promise<void> => {
    const resource = resourceMetrics({ "service.name": "s", zone: "z" }, metrics);
    const { status, body } = await muninn.request("/otlp/v1/metrics", {
      method: "POST",
      headers: { "content-type": "application/x-protobuf" },
      body: encodeOtlp({ resourceMetrics: [resource] }),
    });
    assert.deepEqual([status, body], [200, ""]);
  };
  const times = (agoSeconds: number, startAgoSeconds: number): object => ({
    timeUnixNano: nanos(endMs - 1000 * agoSeconds),
    startTimeUnixNano: nanos(endMs - 1000 * startAgoSeconds),
  });
  const counter = (name: string, ...points: [number, number, number][]): object => ({
    name,
    sum: {
      aggregationTemporality: CUMULATIVE,
      isMonotonic: true,
      dataPoints: points.map(([ago, start, asInt]) => ({ ...times(ago, start), asInt })),
    },
  });
  const histogram = (ago: number, start: number): object => ({
    name: "h",
    histogram: {
      aggregationTemporality: CUMULATIVE,
      dataPoints: [
        {
          ...times(ago, start),
          count: 4,
          sum: 6,
          explicitBounds: [-Infinity, 1, 2],
          bucketCounts: [0, 1, 3, 0],
        },
      ],
    },
  });
  const minutes = Array.from({ length: 21 }, (_, at) => ({
    ...times(60 * (20 - at), 0),
    asInt: 1,
  }));
  await post(
    { name: "g", unit: "By", gauge: { dataPoints: minutes } },
    counter("big", [15, 15, 1_000_000], [0, 15, 1_000_015]),
    counter("threes", [60, 60, 3], [45, 60, 3], [30, 45, 3], [15, 30, 3], [0, 15, 3]),
    counter("late", [0, 15, 3]),
    histogram(0, 15),
  );
  // They have the times of zeros that are stored by now, and too late for zeros of their own.
  await post(counter("late", [15, 30, 5]), histogram(15, 30));
  assert.deepEqual(await api.get("metadata", { metric: "g" }), {
    g: [{ type: "gauge", help: "", unit: "bytes" }],
  });

  for (const stage of ["head", "block"]) {
    if (stage === "block") await muninn.flush();
    for (const [query, expected] of [
      ["max_over_time(big[5m]) - min_over_time(big[5m])", "15"],
      ["sum_over_time(threes[5m])", "15"],
      ["sum_over_time(late[5m])", "8"],
      ["histogram_count(sum_over_time(h[5m]))", "8"],
      ["histogram_quantile(0.625, h)", "1.5"],
      ["histogram_fraction(1, 2, h)", "0.75"],
      ["count(g * on (job) group_left (zone) target_info offset 20m)", "1"],
      ["count_over_time(target_info[1h])", "10"],
    ] as const) {
      const { result } = (await api.instant(query, endMs)) as VectorResult;
      assert.deepEqual(
        result.map(({ value }) => value[1]),
        [expected],
        `${stage}: ${query}`,
      );
    }
  }
});

test("target_info covers requests that overlap in time, and is no rejected point", async () => {
  await using folder = await temporaryFolder("otlp-overlap");
  const options = { dataDirectory: folder.path, flags: ["-ingester.out-of-order-time-window=30m"] };
  await using muninn = await Muninn.start(options);
  const startMs = Date.now() - 3_000_000;
  const post = async (
    name: string,
    seconds: number[],
    more = {},
  ): Promise<{ rejectedDataPoints?: string; errorMessage: string } | undefined> => {
    const dataPoints = seconds.map((at) => ({
      timeUnixNano: nanos(startMs + 1000 * at),
      asInt: 1,
    }));
    const attributes = { "service.name": "s", "service.instance.id": "i", zone: "z", ...more };
    const resource = resourceMetrics(attributes, [{ name, gauge: { dataPoints } }]);
    const { status, body } = await muninn.request("/otlp/v1/metrics", {
      method: "POST",
      tenant: "t",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ resourceMetrics: [resource] }),
    });
    assert.equal(status, 200, body);
    return JSON.parse(body).partialSuccess;
  };
  assert.equal(await post("a", [0, 60]), undefined);
  assert.equal(await post("b", [30, 120]), undefined);
  assert.equal(await post("a", [2000]), undefined);
  assert.equal(await post("b", [1000]), undefined);
  // The second point is half an hour in the future.
  assert.equal((await post("b", [2900, 4800]))?.rejectedDataPoints, "1");
  const warning = await post("c", [0, 600], { long: "x".repeat(70_000) });
  assert.equal(Number(warning?.rejectedDataPoints ?? 0), 0);
  assert.match(warning?.errorMessage ?? "", /label-value-too-long/);
  const late = [{ timestampMs: startMs + 1, value: 1 }];
  const labels = { __name__: "a", job: "s", instance: "i" };
  assert.equal((await muninn.push("t", [{ labels, samples: late }])).status, 400);

  await muninn.stop("SIGKILL");
  await using restarted = await Muninn.start(options);
  const api = new Api(`${restarted.url}/prometheus`, "t");
  for (const stage of ["head", "block"]) {
    if (stage === "block") await restarted.flush();
    const [samples] = (await api.samples("target_info[2h]", startMs + 5_000_000)).values();
    assert.deepEqual(
      Array.from(samples?.keys() ?? [], (timeMs) => (timeMs - startMs) / 1000),
      [0, 30, 60, 120, 1000, 2000, 2900],
      stage,
    );
  }
});
