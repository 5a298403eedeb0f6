/** The OpenTelemetry SDK exports to each member of a cluster in turn, with either temporality. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OTLPMetricExporter } from "@opentelemetry/exporter-metrics-otlp-proto";
import {
  AggregationTemporality,
  AggregationType,
  MeterProvider,
  MetricReader,
  type ResourceMetrics,
} from "@opentelemetry/sdk-metrics";
import { Cluster, PATIENT_WRITES } from "./harness/cluster.ts";
import type { Muninn } from "./harness/muninn.ts";
import { delay } from "./harness/poll.ts";
import { Api, type VectorResult } from "./harness/query.ts";

class ManualReader extends MetricReader {
  protected async onForceFlush(): Promise<void> {}
  protected async onShutdown(): Promise<void> {}
}

async function send(muninn: Muninn, tenant: string, metrics: ResourceMetrics): Promise<void> {
  const exporter = new OTLPMetricExporter({
    url: `${muninn.url}/otlp/v1/metrics`,
    headers: { "X-Scope-OrgID": tenant },
    timeoutMillis: 60_000,
  });
  const { error } = await new Promise<{ error?: Error }>((done) => exporter.export(metrics, done));
  await exporter.shutdown();
  assert.ifError(error);
}

/** Makes a process of the bare SDK, which sends the same resource as any other. */
function bareProcess(temporality: AggregationTemporality, level: number) {
  const reader = new ManualReader({ aggregationTemporalitySelector: () => temporality });
  const meter = new MeterProvider({
    readers: [reader],
    views: [
      { instrumentName: "native", aggregation: { type: AggregationType.EXPONENTIAL_HISTOGRAM } },
    ],
  }).getMeter("test");
  const orders = meter.createCounter("orders");
  const histograms = ["classic", "native"].map((name) => meter.createHistogram(name));
  meter.createObservableGauge("level").addCallback((result) => result.observe(level));
  return async (): Promise<ResourceMetrics> => {
    await delay(5);
    orders.add(3);
    for (const one of histograms) for (const value of [0, level]) one.record(value);
    await delay(5);
    return (await reader.collect()).resourceMetrics;
  };
}

test("two bare processes count once through any member, late, retried, and after one is killed", async () => {
  await using cluster = await Cluster.start({ all: 3, flags: [PATIENT_WRITES] });
  const members = cluster.nodes.map((node) => node.muninn);
  const tenants = (["DELTA", "CUMULATIVE"] as const).map((name) => ({
    name,
    processes: [30, 12].map((level) => bareProcess(AggregationTemporality[name], level)),
  }));
  let exports = 0;
  const collect = async (): Promise<(muninn: Muninn) => Promise<unknown>> => {
    const all: [string, ResourceMetrics][] = [];
    for (const { name, processes } of tenants)
      for (const one of processes) all.push([name, await one()]);
    exports += 2;
    return (muninn) => Promise.all(all.map(([tenant, metrics]) => send(muninn, tenant, metrics)));
  };
  const check = async (muninn: Muninn): Promise<void> => {
    for (const { name } of tenants) {
      const total = name === "DELTA" ? "sum_over_time" : "last_over_time";
      const api = new Api(`${muninn.url}/prometheus`, name);
      const valueOf = async (query: string): Promise<number> => {
        const { result } = (await api.instant(query, Date.now())) as VectorResult;
        assert.equal(result.length, 1, query);
        return Number(result[0]?.value[1]);
      };
      for (const [query, expected] of [
        ["sum(level)", 42],
        ["sum(count_over_time(level[10m]))", exports],
        [`sum(${total}(orders[10m]))`, 3 * exports],
        [`sum(${total}(classic_bucket{le="0"}[10m]))`, exports],
        [`histogram_count(sum(${total}(native[10m])))`, 2 * exports],
      ] as const) {
        assert.equal(await valueOf(query), expected, `${name}: ${query}`);
      }
      // A window that ends long after the last point is extrapolated by half an interval at most.
      const increase = await valueOf("sum(increase(orders[10m]))");
      assert.ok(increase >= 3 * exports && increase <= 3 * (exports + 3), `${name}: ${increase}`);
    }
  };

  for (const muninn of members) await (await collect())(muninn);
  const [late, next] = [await collect(), await collect()];
  for (const sendTo of [next, late, next]) await Promise.all(members.map(sendTo));
  for (const muninn of members) await check(muninn);

  const [killed, ...others] = members;
  await killed?.stop("SIGKILL");
  for (const muninn of others) await late(muninn);
  for (const muninn of others) await (await collect())(muninn);
  for (const muninn of others) await check(muninn);
});
