/** The OpenTelemetry SDK exports deltas to each member of a cluster in turn. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import { AggregationTemporalityPreference } from "@opentelemetry/exporter-metrics-otlp-http";
import { OTLPMetricExporter } from "@opentelemetry/exporter-metrics-otlp-proto";
import { resourceFromAttributes } from "@opentelemetry/resources";
import {
  AggregationTemporality,
  AggregationType,
  MeterProvider,
  MetricReader,
  type ResourceMetrics,
} from "@opentelemetry/sdk-metrics";
import { Cluster, PATIENT_WRITES } from "./harness/cluster.ts";
import type { Muninn } from "./harness/muninn.ts";
import { DELTA, nanos, resourceMetrics } from "./harness/otlp.ts";
import { delay } from "./harness/poll.ts";
import { Api } from "./harness/query.ts";

const TENANT = "deltas";
/** They precede a first delta. */
const ZEROS = new Array<number>(20).fill(0);

class ManualReader extends MetricReader {
  protected async onForceFlush(): Promise<void> {}
  protected async onShutdown(): Promise<void> {}
}

async function send(muninn: Muninn, metrics: ResourceMetrics): Promise<void> {
  const exporter = new OTLPMetricExporter({
    url: `${muninn.url}/otlp/v1/metrics`,
    headers: { "X-Scope-OrgID": TENANT },
    temporalityPreference: AggregationTemporalityPreference.DELTA,
    timeoutMillis: 60_000,
  });
  const { error } = await new Promise<{ error?: Error }>((done) => exporter.export(metrics, done));
  await exporter.shutdown();
  assert.ifError(error);
}

interface Series {
  readonly values?: readonly (readonly [number, string])[];
  readonly histograms?: readonly (readonly [number, { readonly count: string }])[];
}

async function valuesOf(muninn: Muninn, selector: string): Promise<number[]> {
  const { result } = await new Api(`${muninn.url}/prometheus`, TENANT).instant(
    `${selector}[10m]`,
    Date.now() + 1000,
  );
  const [{ values = [], histograms = [] } = {}, ...others] = result as readonly Series[];
  assert.deepEqual(others, []);
  return [...values.map(([, value]) => +value), ...histograms.map(([, { count }]) => +count)];
}

/** As `increase`, without its extrapolation. */
function increaseOf(values: readonly number[]): number {
  return values.slice(1).reduce((sum, value, at) => {
    const before = values[at] as number;
    return sum + (value < before ? value : value - before);
  }, 0);
}

test("deltas count once through any member, with retries, and when their owner is killed", async () => {
  await using cluster = await Cluster.start({
    all: 3,
    flags: [PATIENT_WRITES],
  });
  const reader = new ManualReader({
    aggregationTemporalitySelector: () => AggregationTemporality.DELTA,
  });
  const meter = new MeterProvider({
    resource: resourceFromAttributes({ "service.name": "shop" }),
    readers: [reader],
    views: [
      { instrumentName: "native", aggregation: { type: AggregationType.EXPONENTIAL_HISTOGRAM } },
    ],
  }).getMeter("test");
  const [orders, queued] = [meter.createCounter("orders"), meter.createUpDownCounter("queued")];
  const histograms = ["classic", "native"].map((name) => meter.createHistogram(name));
  let rounds = 0;
  const collect = async (): Promise<ResourceMetrics> => {
    rounds++;
    await delay(5);
    orders.add(3);
    queued.add(rounds % 2 === 1 ? 5 : -2);
    for (const one of histograms) for (const value of [0, 10 ** (rounds % 5)]) one.record(value);
    await delay(5);
    return (await reader.collect()).resourceMetrics;
  };
  const check = async (members: readonly Muninn[]): Promise<void> => {
    for (const muninn of members) {
      const totals = [...ZEROS, ...Array.from({ length: rounds }, (_, round) => 3 * (round + 1))];
      const stored = await valuesOf(muninn, "orders");
      // An interpolated sample precedes the late delta.
      const [estimate = Number.NaN] = stored.splice(totals.indexOf(15), 1);
      assert.ok(estimate >= 12 && estimate < 15, `${estimate}`);
      assert.deepEqual(stored, totals);
      const level = 5 * Math.ceil(rounds / 2) - 2 * Math.floor(rounds / 2);
      assert.equal((await valuesOf(muninn, "queued")).at(-1), level);
      assert.equal(increaseOf(await valuesOf(muninn, 'classic_bucket{le="0"}')), rounds);
      assert.equal(increaseOf(await valuesOf(muninn, "native")), 2 * rounds);
    }
  };

  const members = cluster.nodes.map((node) => node.muninn);
  for (const muninn of members) await send(muninn, await collect());
  const [late, next] = [await collect(), await collect()];
  for (const metrics of [next, late, next]) {
    await Promise.all(members.map((muninn) => send(muninn, metrics)));
  }
  const last = await collect();
  await send(members[0] as Muninn, last);
  await check(members);

  const streams = await Promise.all(
    members.map((muninn) => muninn.metric("muninn_distributor_otlp_delta_streams")),
  );
  assert.deepEqual(
    streams.toSorted((a, b) => a - b),
    [0, 0, 4],
  );
  const owner = members[streams.indexOf(4)] as Muninn;
  const others = members.filter((muninn) => muninn !== owner);
  const dataPoints = [1, -1].map((asInt) => ({ timeUnixNano: nanos(Date.now()), asInt }));
  const refunds = {
    name: "refunds",
    sum: { aggregationTemporality: DELTA, isMonotonic: true, dataPoints },
  };
  for (const muninn of members) {
    const answer = await fetch(`${muninn.url}/otlp/v1/metrics`, {
      method: "POST",
      headers: {
        "x-scope-orgid": TENANT,
        "content-type": "application/json",
        "content-encoding": "gzip",
      },
      body: gzipSync(JSON.stringify({ resourceMetrics: [resourceMetrics({}, [refunds])] })),
    });
    assert.equal(answer.status, 200);
    assert.match(await answer.text(), /"rejectedDataPoints":"1".*negative delta/);
  }
  // A delta without a start counts as a minute's, and an estimate precedes it by 1 ms.
  const refunded = (await valuesOf(owner, "refunds")).map((one) => +one.toFixed(6));
  assert.deepEqual(refunded, [...ZEROS, 0.999983, 1]);

  await owner.stop("SIGKILL");
  for (const muninn of others) await send(muninn, last);
  for (const muninn of others) await send(muninn, await collect());
  await check(others);
});
