/** A sidecar brings the blocks of a real Prometheus to the bucket; a Muninn on that bucket answers as Prometheus does. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { TOLERANCE } from "./harness/comparison.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { Api, difference } from "./harness/query.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const HOUR_S = 3600;
const HOURS = 7;
const STEP_S = 30;

/** No labels of series in the answers: ours have the external one too. */
const QUERIES = [
  "sum(temperature)",
  "sum(rate(requests_total[5m]))",
  "max(count_over_time(requests_total[1h]))",
];

function openMetrics(startS: number): string {
  const times = Array.from({ length: (HOURS * HOUR_S) / STEP_S }, (_, i) => startS + i * STEP_S);
  return [
    "# TYPE requests counter",
    ...times.map((timeS, i) => `requests_total{job="a"} ${3 * (i % 500)} ${timeS}`),
    "# TYPE temperature gauge",
    ...times.map((timeS, i) => `temperature{job="a"} ${20 + Math.sin(i / 50)} ${timeS}`),
    "# EOF\n",
  ].join("\n");
}

test("blocks of a Prometheus, through a sidecar, into a bucket, and back", {
  skip: unlessInstalled("promtool", "prometheus"),
}, async () => {
  await using folder = await temporaryFolder("sidecar");
  const startS = Math.floor(Date.now() / 1000 / HOUR_S - 48) * HOUR_S;
  const input = join(folder.path, "samples.txt");
  const tsdb = join(folder.path, "prometheus-data");
  await writeFile(input, openMetrics(startS));
  await promisify(execFile)("promtool", ["tsdb", "create-blocks-from", "openmetrics", input, tsdb]);
  await using prometheus = await Prometheus.start({
    folder: folder.path,
    scrapeIntervalMs: 60_000,
    targets: {},
    externalLabels: { replica: "1" },
  });

  const dataDirectory = join(folder.path, "muninn");
  const flags = ["-target=sidecar", "-sidecar.tenant=team-a", `-sidecar.tsdb-path=${tsdb}`];
  const sidecar = await Muninn.start({
    dataDirectory,
    flags: [...flags, `-sidecar.prometheus-url=${prometheus.url}`, "-sidecar.ship-interval=1s"],
  });
  const bucket = join(dataDirectory, "blocks", "team-a");
  await pollUntil("all blocks to be uploaded", 60_000, async () => {
    const theirs = (await readdir(tsdb)).filter((name) => /^[0-9A-Z]{26}$/.test(name));
    const { body } = await sidecar.request("/metrics");
    const uploaded = Number(/^thanos_shipper_uploads_total\S* (\d+)$/m.exec(body)?.[1]);
    return uploaded >= theirs.length ? uploaded : undefined;
  });
  assert.equal((await sidecar.program.stop("SIGTERM")).code, 0);
  assert.ok((await readdir(bucket)).length >= HOURS / 2);

  await using muninn = await Muninn.start({ dataDirectory });
  const ours = new Api(`${muninn.url}/prometheus`, "team-a");
  const theirs = new Api(prometheus.url);
  const bounds = {
    startMs: (startS + 7) * 1000,
    endMs: (startS + HOURS * HOUR_S) * 1000,
    stepMs: 300_000,
  };
  for (const query of QUERIES) {
    const [left, right] = [await ours.range(query, bounds), await theirs.range(query, bounds)];
    assert.ok(right.result.length > 0, query);
    assert.equal(difference(left, right, TOLERANCE), undefined, query);
  }
  const times = { start: String(startS), end: String(startS + HOURS * HOUR_S) };
  assert.deepEqual(await ours.get("label/replica/values", times), ["1"]);
});

test("a querier beside the sidecar has the samples of the last minutes too", {
  skip: unlessInstalled("prometheus"),
}, async () => {
  await using folder = await temporaryFolder("sidecar-recent");
  await using prometheus = await Prometheus.start({
    folder: folder.path,
    scrapeIntervalMs: 1000,
    targets: {},
    // The series of HTTP requests have a `handler` of their own.
    externalLabels: { replica: "1", handler: "none" },
  });
  await using muninn = await Muninn.start({
    dataDirectory: join(folder.path, "muninn"),
    flags: [
      "-target=all,sidecar",
      "-sidecar.tenant=team-a",
      `-sidecar.tsdb-path=${join(folder.path, "prometheus-data")}`,
      `-sidecar.prometheus-url=${prometheus.url}`,
    ],
  });
  const ours = new Api(`${muninn.url}/prometheus`, "team-a");
  const theirs = new Api(prometheus.url);
  const samplesMin = 10;
  await pollUntil(`${samplesMin} scrapes`, 60_000, async () => {
    const rows = await theirs.samples("up[10m]", Date.now());
    return [...rows.values()].some((points) => points.size >= samplesMin) ? true : undefined;
  });
  const timeMs = Date.now() - 2000;
  const query = '{__name__=~"prometheus_tsdb_head.*"}[5m]';
  const expected = await theirs.samples(query, timeMs);
  const found = await ours.samples(query.replace("}", ',replica="1"}'), timeMs);
  assert.ok(expected.size > 10);
  const values = (rows: typeof found) =>
    [...rows.values()]
      .map((points) => JSON.stringify([...points]))
      .toSorted((a, b) => a.localeCompare(b));
  assert.deepEqual(values(found), values(expected));
  assert.deepEqual(await ours.get("label/replica/values", {}), ["1"]);
  assert.deepEqual(await ours.get("series", { "match[]": "up" }), [
    {
      __name__: "up",
      handler: "none",
      instance: new URL(prometheus.url).host,
      job: "prometheus",
      replica: "1",
    },
  ]);
  const requests = "prometheus_http_requests_total";
  for (const [own, same] of [
    [`${requests}[5m]`, `${requests}[5m]`],
    [`${requests}{handler="/metrics"}[5m]`, `${requests}{handler="/metrics"}[5m]`],
    ['{__name__=~"up|prometheus_http_requests_total",handler="none"}[5m]', "up[5m]"],
  ] as const) {
    const wanted = values(await theirs.samples(same, timeMs));
    assert.notDeepEqual(wanted, []);
    assert.deepEqual(values(await ours.samples(own, timeMs)), wanted, own);
  }
  const handlers = new Set((await ours.get("label/handler/values", {})) as string[]);
  assert.ok(handlers.has("none") && handlers.has("/metrics"));
  const others = new Api(`${muninn.url}/prometheus`, "team-b");
  assert.deepEqual(await others.samples(query, timeMs), new Map());
});
