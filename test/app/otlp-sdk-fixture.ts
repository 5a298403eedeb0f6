/** A Muninn with no setting changed, and processes that export to it with the OpenTelemetry SDK. */
import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { OTLPMetricExporter as JsonExporter } from "@opentelemetry/exporter-metrics-otlp-http";
import { OTLPMetricExporter as ProtobufExporter } from "@opentelemetry/exporter-metrics-otlp-proto";
import { defaultResource, resourceFromAttributes } from "@opentelemetry/resources";
import {
  AggregationTemporality,
  AggregationType,
  MeterProvider,
  MetricReader,
  type ResourceMetrics,
} from "@opentelemetry/sdk-metrics";
import { encodeOtlp, nanos } from "../../e2e/harness/otlp.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { Limits } from "../../src/model/limits.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { type AppFixture, during, newApp, portOf } from "./app-fixture.ts";

export const MINUTE_MS = 60_000;
const TENANT = { "x-scope-orgid": "t" };

class ManualReader extends MetricReader {
  protected async onForceFlush(): Promise<void> {}
  protected async onShutdown(): Promise<void> {}
}

/** Instruments named "native" are exponential histograms. */
export function sdkProcess(resource: Record<string, string | number>, isDelta: boolean) {
  const reader = new ManualReader({
    aggregationTemporalitySelector: () =>
      isDelta ? AggregationTemporality.DELTA : AggregationTemporality.CUMULATIVE,
  });
  const provider = new MeterProvider({
    resource: defaultResource().merge(resourceFromAttributes(resource)),
    readers: [reader],
    views: [
      {
        instrumentName: "native",
        aggregation: { type: AggregationType.EXPONENTIAL_HISTOGRAM },
      },
    ],
  });
  const meter = provider.getMeter("app");
  const counter = meter.createCounter("m");
  const histograms = ["classic", "native"].map((name) => meter.createHistogram(name));
  return {
    provider,
    record: (count: number): void => {
      counter.add(count);
      for (const one of histograms) for (let at = 0; at < count; at++) one.record(7);
    },
    collect: async () => (await reader.collect()).resourceMetrics,
  };
}

export async function exportTo(
  { server }: AppFixture,
  collected: ResourceMetrics,
  headers: Record<string, string>,
  isJson = false,
): Promise<void> {
  const url = `http://127.0.0.1:${portOf(server)}/otlp/v1/metrics`;
  const exporter = new (isJson ? JsonExporter : ProtobufExporter)({ url, headers });
  assert.deepEqual(await new Promise((done) => exporter.export(collected, done)), { code: 0 });
  await exporter.shutdown();
}

/** The senders' clock starts `agoMinutes` before Muninn's. */
export async function setUp(t: TestContext, agoMinutes = 25, changes: Partial<Limits> = {}) {
  const [clock, disk] = [new TestClock(), new MemoryFileSystem()];
  const start = async () => {
    const fixture = newApp({
      disk,
      machine: { clock },
      config: { limits: { ...defaultConfig().limits, ...changes } },
    });
    await during(clock, fixture.app.start());
    return fixture;
  };
  let running = await start();
  let nowMs = clock.nowMs() - agoMinutes * MINUTE_MS;
  t.mock.method(Date, "now", () => nowMs);
  const values = async (query: string, laterMs = 0): Promise<number[]> => {
    const response = running.server.app.inject({
      url: "/prometheus/api/v1/query",
      query: { query, time: String((nowMs + laterMs) / 1000) },
      headers: TENANT,
    });
    const answer = await during(clock, response);
    assert.equal(answer.statusCode, 200, answer.body);
    const { result } = answer.json<{ data: { result: { value: [number, string] }[] } }>().data;
    return result.map(({ value }) => Number(value[1]));
  };
  return {
    values,
    wait: (ms: number): void => void (nowMs += ms),
    assertAbout: async (query: string, expected: number, laterMs = 0): Promise<void> => {
      const [value = Number.NaN, ...others] = await values(query, laterMs);
      const isNear = Math.abs(value / expected - 1) < 0.1 && others.length === 0;
      assert.ok(isNear, `${query}, ${laterMs} ms later: ${value} instead of ${expected}`);
    },
    restart: async (flushes = false): Promise<void> => {
      const flushed = flushes ? running.app.parts.ingester?.ingester.flush() : undefined;
      if (flushed) await during(clock, flushed);
      await during(clock, running.app.stop());
      running = await start();
    },
    admin: async (action: string, query: Record<string, string>): Promise<number> => {
      // A deletion takes its time from the bucket, and files in memory have none.
      const stat = disk.stat.bind(disk);
      t.mock.method(disk, "stat", async (path: string) => {
        const found = await stat(path);
        return found && { ...found, modifiedMs: clock.nowMs() };
      });
      const url = `/prometheus/api/v1/admin/tsdb/${action}`;
      const response = running.server.app.inject({ method: "POST", url, query, headers: TENANT });
      return (await during(clock, response)).statusCode;
    },
    /** The status, and the text of what was rejected. */
    post: async (...resources: object[]): Promise<string> => {
      const response = running.server.app.inject({
        method: "POST",
        url: "/otlp/v1/metrics",
        payload: encodeOtlp({ resourceMetrics: resources }),
        headers: { ...TENANT, "content-type": "application/x-protobuf" },
      });
      const { statusCode, body } = await during(clock, response);
      return `${statusCode} ${body}`.trim();
    },
    process: (resource = {}, { isDelta = false, isJson = false } = {}) => {
      const { provider, record, collect } = sdkProcess(resource, isDelta);
      return {
        provider,
        record,
        send: async (attempts = 1): Promise<void> => {
          const collected = await collect();
          for (let attempt = 0; attempt < attempts; attempt++)
            await during(clock, exportTo(running, collected, TENANT, isJson));
        },
      };
    },
  };
}

/** What `record` has counted, in each of its instruments. */
export function totalsOf(call: string, range: string): string[] {
  return [
    `sum(${call}(m[${range}]))`,
    `sum(${call}(classic_count[${range}]))`,
    `sum(${call}(classic_bucket{le="10"}[${range}]))`,
    `histogram_count(sum(${call}(native[${range}])))`,
  ];
}

export const at = (startMs: number): object => ({
  startTimeUnixNano: nanos(startMs),
  timeUnixNano: nanos(Date.now()),
});

export const sum = (aggregationTemporality: number, point: object, name = "m"): object => ({
  name,
  sum: { aggregationTemporality, isMonotonic: true, dataPoints: [point] },
});
