/** The commands and configuration of docs/send, taken from the pages. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readdir, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { parse } from "yaml";
import { temporaryFolder } from "./harness/folder.ts";
import { blocksOf } from "./harness/manual.ts";
import { type ManualServer, seriesOf, startManualServer } from "./harness/manual-server.ts";
import { pollUntil } from "./harness/poll.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const DAY_MS = 86_400_000;
const [WITH_RUNTIME_FILE, INSTALL, SHOW_LIMITS] = blocksOf(
  "send/limits.md",
  "Limits for one tenant",
);

async function startWithRuntimeFile(folder: string, flags: string[] = []): Promise<ManualServer> {
  await writeFile(join(folder, "runtime.yaml"), "overrides: {}\n");
  return await startManualServer(WITH_RUNTIME_FILE, folder, { "/etc/muninn": folder }, [
    "-runtime-config.reload-period=200ms",
    ...flags,
  ]);
}

function untilPrinted(muninn: ManualServer, block: string | undefined, text: RegExp) {
  const probe = async () => text.test(await muninn.run(block)) || undefined;
  return pollUntil(`${block} to print ${text}`, 60_000, probe, 200);
}

async function override(muninn: ManualServer, folder: string, yaml: string, shown: RegExp) {
  await writeFile(join(folder, "runtime.new"), yaml);
  await muninn.run(INSTALL);
  await untilPrinted(muninn, SHOW_LIMITS, shown);
}

test("a rejection names its limit, which is raised for one tenant without a restart", {
  skip: unlessInstalled("jq"),
}, async () => {
  await using folder = await temporaryFolder("manual-send");
  await using muninn = await startWithRuntimeFile(folder.path, [
    "-ingester.max-global-series-per-user=1",
  ]);
  const two = [seriesOf({ __name__: "a" }), seriesOf({ __name__: "b" })];
  assert.match((await muninn.push(two)).body, /err-mimir-max-series-per-user/);
  const [list] = blocksOf("send/limits.md", "Why samples are rejected");
  assert.partialDeepStrictEqual(JSON.parse(await muninn.run(list)), [
    { tenant: "team-a", reason: "max-series-per-user", settings: ["max_global_series_per_user"] },
  ]);

  await writeFile(join(folder.path, "runtime.new"), "overrides: {team-a: {ingestion_rat: 1}}\n");
  await assert.rejects(muninn.run(INSTALL), /ingestion_rat\b/);
  const [raised = ""] = blocksOf("send/limits.md", "Limits for one tenant", "yaml");
  await override(muninn, folder.path, raised, /"max_global_series_per_user": ?1000000\b/);
  assert.equal((await muninn.push(two)).status, 200);
  assert.equal((await muninn.push(two, "team-b")).status, 400);
});

test("relabelling drops a series and a label", async () => {
  await using folder = await temporaryFolder("manual-send");
  await using muninn = await startWithRuntimeFile(folder.path);
  const [rules = ""] = blocksOf("send/limits.md", "Relabelling", "yaml");
  await override(muninn, folder.path, rules, /pod_template_hash/);
  const kept = seriesOf({ __name__: "kept", pod_template_hash: "1" });
  const dropped = [seriesOf({ __name__: "go_gc_runs" }), seriesOf({ __name__: "m", email: "a" })];
  assert.equal((await muninn.push([...dropped, kept])).status, 200);
  assert.deepEqual(await muninn.labelsOf('{__name__=~".+"}'), [{ __name__: "kept" }]);
});

test("a longer window admits a late sender", async () => {
  await using folder = await temporaryFolder("manual-send");
  await using muninn = await startWithRuntimeFile(folder.path);
  assert.equal((await muninn.push([seriesOf({ __name__: "current" })])).status, 200);
  const late = [seriesOf({ __name__: "late" }, 20 * DAY_MS)];
  assert.match((await muninn.push(late)).body, /sample-timestamp-too-old/);
  const [window = ""] = blocksOf("send/prometheus.md", "Late samples", "yaml");
  await override(muninn, folder.path, window, /"out_of_order_time_window": ?"30d"/);
  assert.equal((await muninn.push(late)).status, 200);
  assert.equal((await muninn.labelsOf("last_over_time(late[30d])")).length, 1);
});

test("a Prometheus is elected for its HA pair", {
  skip: unlessInstalled("prometheus"),
}, async () => {
  await using folder = await temporaryFolder("manual-send");
  await using muninn = await startManualServer("muninn", folder.path);
  const [remoteWrite] = blocksOf("send/prometheus.md", "Set up remote write", "yaml");
  const [labels] = blocksOf("send/prometheus.md", "HA pairs", "yaml");
  await using _prometheus = await Prometheus.start({
    folder: folder.path,
    scrapeIntervalMs: 1000,
    targets: {},
    configuration: parse(`${muninn.adapt(remoteWrite)}${labels}  scrape_interval: 1s\n`) as object,
  });
  const [query] = blocksOf("send/prometheus.md", "Set up remote write");
  await untilPrinted(muninn, query, /"__name__":"up","cluster":"eu","instance"/);
  const [up] = await muninn.labelsOf("up");
  const standby = seriesOf({ ...up, __replica__: "prometheus-2" });
  assert.equal((await muninn.push([standby])).status, 202);
});

test("Prometheus sends native histograms, exemplars and metadata", {
  skip: unlessInstalled("prometheus"),
}, async () => {
  await using folder = await temporaryFolder("manual-send");
  await using muninn = await startManualServer("muninn", folder.path);
  await using target = createServer((_request, response) => {
    response.setHeader("content-type", "application/openmetrics-text; version=1.0.0");
    const sample = `http_requests_total 1 # {trace_id="abc"} 1 ${Date.now() / 1000}`;
    response.end(
      `# TYPE http_requests_total unknown\n# HELP http_requests_total Served.\n${sample}\n# EOF\n`,
    );
  }).listen(0, "127.0.0.1");
  await once(target, "listening");
  const [remoteWrite] = blocksOf("send/prometheus.md", "Native histograms", "yaml");
  await using _prometheus = await Prometheus.start({
    folder: folder.path,
    scrapeIntervalMs: 1000,
    targets: { app: `127.0.0.1:${(target.address() as AddressInfo).port}` },
    configuration: parse(`${muninn.adapt(remoteWrite)}    send_exemplars: true\n`) as object,
    flags: ["--enable-feature=native-histograms,exemplar-storage,metadata-wal-records"],
  });
  const [read] = blocksOf("send/prometheus.md", "Exemplars and metadata");
  await untilPrinted(muninn, read, /"help":"Served\.".*"trace_id":"abc"/s);
  await muninn.labelsOf("histogram_count(prometheus_http_request_duration_seconds) > 0");
});

/** Exports two deltas of a counter, configured by the environment alone. */
const SDK_PROGRAM = `
import { OTLPMetricExporter } from "${import.meta.resolve("@opentelemetry/exporter-metrics-otlp-proto")}";
import { MeterProvider, PeriodicExportingMetricReader } from "${import.meta.resolve("@opentelemetry/sdk-metrics")}";
const reader = new PeriodicExportingMetricReader({ exporter: new OTLPMetricExporter() });
const provider = new MeterProvider({ readers: [reader] });
const counter = provider.getMeter("app").createCounter("http.io", { unit: "By" });
counter.add(2, { "http.route": "/" });
await provider.forceFlush();
counter.add(3, { "http.route": "/" });
await provider.shutdown();
`;

test("an SDK exports deltas, which are added up", async () => {
  await using folder = await temporaryFolder("manual-send");
  await using muninn = await startWithRuntimeFile(folder.path);
  await writeFile(join(folder.path, "app.mjs"), SDK_PROGRAM);
  const [environment, names] = blocksOf("send/opentelemetry.md", "Set up an exporter");
  await muninn.run(
    `${environment}OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE=delta '${process.execPath}' app.mjs`,
  );
  assert.match(await muninn.run(names), /"http_io"/);
  await muninn.labelsOf('sum_over_time(http_io{http_route="/"}[5m]) == 5');
});

test("a sidecar uploads Prometheus' blocks and serves its recent samples", {
  skip: unlessInstalled("prometheus", "promtool"),
}, async () => {
  await using folder = await temporaryFolder("manual-send");
  const [input, tsdb] = [join(folder.path, "old.txt"), join(folder.path, "prometheus-data")];
  await writeFile(input, `old 1 ${Math.floor((Date.now() - DAY_MS) / 1000)}\n# EOF\n`);
  execFileSync("promtool", ["tsdb", "create-blocks-from", "openmetrics", input, tsdb]);
  const [block = ""] = await readdir(tsdb);
  await using prometheus = await Prometheus.start({
    folder: folder.path,
    scrapeIntervalMs: 1000,
    targets: {},
    externalLabels: { site: "eu" },
  });
  const [start, query] = blocksOf("send/sidecar.md", "Start a sidecar");
  await using muninn = await startManualServer(start, folder.path, {
    "/var/lib/prometheus": tsdb,
    "http://localhost:9090": prometheus.url,
  });
  await untilPrinted(muninn, query, /"__name__":"up".*"site":"eu"/);
  await pollUntil("the upload", 60_000, async () =>
    (await readdir(join(folder.path, "data/blocks/team-a", block))).find(
      (name) => name === "meta.json",
    ),
  );
});
