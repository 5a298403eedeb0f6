/**
 * The same OTLP requests go to Muninn and to Prometheus 3.5, and both must store the same series and values.
 *
 * Debian builds Prometheus without its OTLP receiver, so Muninn is always compared with the recorded answers in otlp/, and a
 * Prometheus that has the receiver is too. With one, `UPDATE=1` records them again. They come from Debian's sources of 3.5.3
 * with the receiver restored: its own translator, and the Collector's decoder in version 0.152.
 * Where later versions fixed a bug of 3.5, `withLaterFixes` says what Muninn stores instead.
 */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { OTLPMetricExporter as JsonExporter } from "@opentelemetry/exporter-metrics-otlp-http";
import { OTLPMetricExporter as ProtobufExporter } from "@opentelemetry/exporter-metrics-otlp-proto";
import { resourceFromAttributes } from "@opentelemetry/resources";
import { AggregationType, MeterProvider, MetricReader } from "@opentelemetry/sdk-metrics";
import { type TemporaryFolder, temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { attributes, CUMULATIVE, encodeOtlp, nanos, resourceMetrics } from "./harness/otlp.ts";
import { delay } from "./harness/poll.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { Api, type Labels, seconds } from "./harness/query.ts";
import { withLaterFixes } from "./otlp/later-fixes.ts";

const PROMOTED = ["deployment.environment", "k8s.pod.name"];

/** Muninn's defaults differ in these. test/app/otlp-defaults.test.ts covers them. */
const AS_PROMETHEUS = [
  "-distributor.otel-distinct-series-enabled=false",
  "-distributor.otel-promote-scope-metadata=false",
  "-distributor.otel-created-timestamp-zero-ingestion-enabled=false",
];

const SETUPS = [
  { name: "escaped", flags: ["-distributor.otel-metric-suffixes-enabled"], otlp: {} },
  {
    name: "suffixes",
    flags: [
      "-distributor.otel-translation-strategy=NoUTF8EscapingWithSuffixes",
      `-distributor.otel-promote-resource-attributes=${PROMOTED.join()}`,
      "-distributor.otel-convert-histograms-to-nhcb",
    ],
    otlp: {
      translation_strategy: "NoUTF8EscapingWithSuffixes",
      promote_resource_attributes: PROMOTED,
      convert_histograms_to_nhcb: true,
    },
  },
  {
    name: "untranslated",
    flags: [
      "-distributor.otel-translation-strategy=NoTranslation",
      "-distributor.otel-keep-identifying-resource-attributes",
    ],
    otlp: { translation_strategy: "NoTranslation", keep_identifying_resource_attributes: true },
  },
];

/** Collects when asked, so that both servers get the same times. */
class ManualReader extends MetricReader {
  protected async onForceFlush(): Promise<void> {}
  protected async onShutdown(): Promise<void> {}
}

interface Series {
  readonly metric: Labels;
  readonly values?: readonly (readonly [number, string])[];
  readonly histograms?: readonly (readonly [number, object])[];
}

interface Exemplars {
  readonly seriesLabels: Labels;
  readonly exemplars: readonly {
    readonly labels: Labels;
    readonly value: string;
    readonly timestamp: number;
  }[];
}

const sorted = (labels: Labels): Labels =>
  Object.fromEntries(Object.entries(labels).sort(([a], [b]) => (a < b ? -1 : 1)));

/** A line for each series and exemplar of a job. Times become their index in `timesMs`, and what names the job is left out. */
async function storedLines(api: Api, job: string, timesMs: readonly number[]): Promise<string[]> {
  const endMs = Math.max(...timesMs);
  const index = (time: number): number => timesMs.indexOf(Math.round(time * 1000));
  const query = `{job="${job}"}`;
  const series = (await api.instant(`${query}[1m]`, endMs)).result as readonly Series[];
  const range = { query, start: seconds(endMs - 60_000), end: seconds(endMs) };
  const exemplars = (await api.get("query_exemplars", range)) as readonly Exemplars[];
  const rows = [
    ...series.map(({ metric, values = [], histograms = [] }) => [
      sorted(metric),
      ...[...values, ...histograms].map(([time, value]) => [index(time), value]),
    ]),
    ...exemplars.flatMap((one) =>
      one.exemplars.map(({ labels, value, timestamp }) => [
        "exemplar",
        sorted(one.seriesLabels),
        index(timestamp),
        sorted(labels),
        value,
      ]),
    ),
  ];
  return rows
    .map((row) =>
      JSON.stringify(row)
        .replace(`"job":"${job}",`, "")
        .replace(`,"job":"${job}"`, "")
        .replace(/"service.namespace":"[^"]*"/, '"service.namespace":"…"'),
    )
    .sort();
}

for (const { name: setup, flags, otlp } of SETUPS) {
  describe(flags.join(" "), () => {
    let folder: TemporaryFolder;
    let muninn: Muninn;
    let prometheus: Prometheus | undefined;
    /** Prometheus first. */
    const servers: { readonly url: string; readonly api: Api }[] = [];

    before(async () => {
      folder = await temporaryFolder("otlp");
      if (Prometheus.hasOtlpReceiver()) {
        prometheus = await Prometheus.start({
          folder: folder.path,
          scrapeIntervalMs: 60_000,
          targets: {},
          configuration: { otlp },
          flags: [
            "--web.enable-otlp-receiver",
            "--enable-feature=native-histograms,exemplar-storage",
          ],
        });
        servers.push({
          url: `${prometheus.url}/api/v1/otlp/v1/metrics`,
          api: new Api(prometheus.url),
        });
      }
      muninn = await Muninn.start({
        dataDirectory: `${folder.path}/muninn`,
        flags: ["-auth.multitenancy-enabled=false", ...AS_PROMETHEUS, ...flags],
      });
      servers.push({
        url: `${muninn.url}/otlp/v1/metrics`,
        api: new Api(`${muninn.url}/prometheus`),
      });
    });

    after(async () => {
      await prometheus?.[Symbol.asyncDispose]();
      await muninn?.[Symbol.asyncDispose]();
      await folder?.[Symbol.asyncDispose]();
    });

    async function expectRecorded(
      recording: string,
      job: string,
      timesMs: readonly number[],
    ): Promise<void> {
      const path = join(import.meta.dirname, "otlp", `${recording}-${setup}.txt`);
      for (const { url, api } of servers) {
        const lines = await storedLines(api, job, timesMs);
        const isUpdate = process.env["UPDATE"] === "1" && !url.startsWith(`${muninn.url}/`);
        if (isUpdate) writeFileSync(path, `${lines.join("\n")}\n`);
        const recorded = readFileSync(path, "utf8").trimEnd().split("\n");
        const isMuninn = url.startsWith(`${muninn.url}/`);
        assert.deepEqual(
          lines,
          isMuninn ? withLaterFixes(`${recording}-${setup}`, recorded) : recorded,
        );
      }
    }

    async function post(job: string, metrics: readonly object[]): Promise<void> {
      const body = encodeOtlp({
        resourceMetrics: [resourceMetrics({ "service.name": job }, metrics)],
      });
      for (const { url } of servers) {
        const headers = { "content-type": "application/x-protobuf" };
        const response = await fetch(url, { method: "POST", headers, body });
        assert.deepEqual([response.status, await response.text()], [200, ""]);
      }
    }

    for (const [name, Exporter, compression] of [
      ["protobuf", ProtobufExporter, "none"],
      ["protobuf-gzip", ProtobufExporter, "gzip"],
      ["json", JsonExporter, "none"],
      ["json-gzip", JsonExporter, "gzip"],
    ] as const) {
      test(`the SDK's exporter: ${name}`, async () => {
        const exporters = servers.map(
          ({ url }) => new Exporter({ url, compression: compression as never }),
        );
        const { reader, record, provider } = instrumented(name);
        const timesMs: number[] = [];
        for (let round = 1; round <= 3; round++) {
          record(round);
          const { resourceMetrics: collected } = await reader.collect();
          const [whole = 0, nanoseconds = 0] =
            collected.scopeMetrics[0]?.metrics[0]?.dataPoints[0]?.endTime ?? [];
          timesMs.push(whole * 1000 + Math.floor(nanoseconds / 1e6));
          for (const exporter of exporters) {
            const result = await new Promise((resolve) => exporter.export(collected, resolve));
            assert.deepEqual(result, { code: 0 });
          }
          await delay(5);
        }
        await Promise.all([provider, ...exporters].map((one) => one.shutdown()));
        await expectRecorded("sdk", `${name}/shop`, timesMs);
      });
    }

    test("names, units and attribute values", async () => {
      const nowMs = Date.now();
      await post("names", namedMetrics(nowMs));
      await expectRecorded("names", "names", [nowMs]);
    });

    test("summaries, staleness, exemplars and metadata", async () => {
      const nowMs = Date.now();
      const timesMs = [nowMs - 2000, nowMs - 1000, nowMs];
      for (const [at, timeMs] of timesMs.entries()) await post("rest", otherMetrics(timeMs, at));
      await expectRecorded("rest", "rest", timesMs);
      for (const { api } of servers)
        assert.deepEqual((await api.instant('{job="rest"}', nowMs - 500)).result, []);
      const metadata = await servers.at(-1)?.api.get("metadata", { metric: "latency" });
      assert.deepEqual(metadata, { latency: [{ type: "summary", help: "How long.", unit: "" }] });
    });
  });
}

function instrumented(namespace: string): {
  reader: MetricReader;
  provider: MeterProvider;
  record: (round: number) => void;
} {
  const reader = new ManualReader();
  const provider = new MeterProvider({
    readers: [reader],
    resource: resourceFromAttributes({
      "service.namespace": namespace,
      "service.name": "shop",
      "service.instance.id": "i-1",
      "deployment.environment": "test",
      "process.pid": 42,
      "process.command_args": ["node", "a b.js"],
    }),
    views: [
      {
        instrumentName: "payload.size",
        aggregation: { type: AggregationType.EXPONENTIAL_HISTOGRAM },
      },
    ],
  });
  const meter = provider.getMeter("checkout", "1.2.3");
  const requests = meter.createCounter("http.server.requests", { unit: "{request}" });
  const active = meter.createUpDownCounter("http.server.active_requests");
  const duration = meter.createHistogram("http.server.request.duration", { unit: "ms" });
  const size = meter.createHistogram("payload.size", { unit: "By" });
  const load = meter.createGauge("system.cpu.utilization", { unit: "1" });
  meter
    .createObservableCounter("process.cpu.time", { unit: "s" })
    .addCallback((result) => result.observe(1.25));
  const record = (round: number): void => {
    for (let at = 0; at < 50; at++) {
      const labels = {
        "http.route": at % 2 === 0 ? "/größe" : "/b",
        "http.status_code": 200,
        cached: false,
      };
      requests.add(round, labels);
      duration.record(at * at * round * 0.37, labels);
      size.record(at ** 3 * round);
    }
    active.add(-round);
    load.record(round / 7, { cpu: 0.5 });
  };
  return { reader, provider, record };
}

const NAMES = [
  "a.b",
  "a__b.total",
  "total.x",
  "1st",
  "a:b-c",
  "größe",
  "_a_",
  "a.seconds",
  "a_bytes_total",
  "a.ratio",
  "a_per_second",
];
const UNITS = [
  "",
  "1",
  "s",
  "By",
  "By/s",
  "1/s",
  "m/m",
  "{x}",
  "{x}/h",
  "%",
  "TiBy",
  "a.b/c-d",
  " s / {x}",
  "°C",
  "/",
  "x!/y!",
  "s/!",
];
const KEYS = ["a.b", "a_b", "a..b", "_a", "__a", "1a", "größe", "😀x", "job", "instance"];
const VALUES = [
  ...[0.1, 1e21, 1e-7, 123456789, -2.5e300].map((doubleValue) => ({ doubleValue })),
  { intValue: "-9007199254740993" },
  { bytesValue: "AQID/w==" },
  { stringValue: "" },
  {},
  {
    arrayValue: {
      values: [{ stringValue: 'a"\n' }, { doubleValue: 1e21 }, {}, { bytesValue: "AQ==" }],
    },
  },
  { kvlistValue: { values: attributes({ b: { boolValue: true }, a: { arrayValue: {} } }) } },
];

function namedMetrics(timeMs: number): object[] {
  let count = 0;
  const points = (more = {}): object => ({
    aggregationTemporality: CUMULATIVE,
    dataPoints: [
      {
        timeUnixNano: nanos(timeMs),
        asInt: 1,
        attributes: attributes({ n: `${count++}`, ...more }),
      },
    ],
  });
  return [
    ...NAMES.flatMap((name) =>
      UNITS.flatMap((unit) => [
        { name, unit, gauge: points() },
        { name, unit, sum: points() },
        { name, unit, sum: { ...points(), isMonotonic: true } },
      ]),
    ),
    { name: "keys", gauge: points(Object.fromEntries(KEYS.map((key) => [key, key]))) },
    ...VALUES.map((value) => ({ name: "values", gauge: points({ value }) })),
  ];
}

/** The second round has no recorded values. */
function otherMetrics(timeMs: number, round: number): object[] {
  const flags = round === 1 ? 1 : 0;
  const exemplar = {
    timeUnixNano: nanos(timeMs),
    asDouble: 3,
    traceId: "ab".repeat(16),
    spanId: "cd".repeat(8),
    filteredAttributes: attributes({ user: "u" }),
  };
  // Prometheus loses the exemplar that comes with the first sample of a native histogram.
  const exemplars = round === 2 ? [exemplar] : [];
  const of = (point: object): object => ({
    aggregationTemporality: CUMULATIVE,
    dataPoints: [{ timeUnixNano: nanos(timeMs), flags, exemplars, ...point }],
  });
  const buckets = { offset: -3, bucketCounts: [0, 1, 0, 0, 0, 0, 2, 0] };
  return [
    {
      name: "latency",
      description: "How long.",
      summary: of({
        count: 2,
        sum: 3,
        quantileValues: [{ value: 1 }, { quantile: 0.99, value: 2 }],
      }),
    },
    { name: "counter", sum: { ...of({ asDouble: 1.5 }), isMonotonic: true } },
    {
      name: "explicit",
      histogram: of({
        count: 3,
        explicitBounds: [-1, 1e-7, 5, 1e22],
        bucketCounts: [0, 1, 0, 0, 2],
      }),
    },
    {
      name: "exponential",
      exponentialHistogram: of({
        count: 7,
        sum: 1,
        scale: -2,
        zeroCount: 1,
        positive: buckets,
        negative: buckets,
      }),
    },
  ];
}
