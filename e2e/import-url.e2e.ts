/** Round trips with real servers: `muninn tool import` from a URL, and `muninn tool export`. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { Writer } from "protobufjs";
import { compressSync } from "snappy";
import { request } from "undici";
import { VICTORIA_METRICS, withFlags } from "../bench/servers/kinds.ts";
import { Server } from "../bench/servers/server.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { LAUNCHER } from "./harness/launcher.ts";
import { blocksOf } from "./harness/manual.ts";
import { ManualSite } from "./harness/manual-site.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { Api, labelKey, type MatrixResult } from "./harness/query.ts";
import { encodeWriteRequest, type Series, WRITE_HEADERS } from "./harness/remote-write.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const DAY_MS = 86_400_000;
const MIDNIGHT_MS = (Math.floor(Date.now() / DAY_MS) - 2) * DAY_MS;
/** Half an hour on each side of a midnight. */
const TIMES = Array.from({ length: 240 }, (_, i) => MIDNIGHT_MS + (i - 120) * 15_000);
const UPLOADS = "-compactor.block-upload-enabled=true";
/** Stands for a stale marker, whose bits a JavaScript number may not keep. */
const STALE = 123_456.789;

function floats(): Series[] {
  return Array.from({ length: 30 }, (_, id) => ({
    labels: { __name__: `m${id % 5}`, id: `${id}`, text: "é\n" },
    samples: TIMES.map((timestampMs, i) => ({
      timestampMs,
      value: i % 50 === 49 ? STALE : i === id ? -Infinity : id + i / 4,
    })),
  }));
}

function histograms(): Series {
  const messageAt = (timeMs: number, i: number): Uint8Array => {
    const message = Writer.create().uint32(0x08).uint64(i);
    message.uint32(0x19).double(i / 3);
    message.uint32(0x5a).fork().uint32(0x10).uint32(1).ldelim();
    return message.uint32(0x62).fork().sint64(i).ldelim().uint32(0x78).int64(timeMs).finish();
  };
  return { labels: { __name__: "h" }, samples: [], histograms: TIMES.map(messageAt) };
}

async function write(url: string, series: readonly Series[]): Promise<void> {
  const message = Buffer.from(encodeWriteRequest(series));
  const standIn = Buffer.from(Float64Array.of(STALE).buffer);
  for (let at = message.indexOf(standIn); at >= 0; at = message.indexOf(standIn, at)) {
    message.writeBigUInt64LE(0x7ff0000000000002n, at);
  }
  const sent = { method: "POST", headers: WRITE_HEADERS, body: compressSync(message) } as const;
  const { statusCode, body } = await request(url, sent);
  assert.equal(statusCode, 204, await body.text());
}

async function tool(...words: readonly string[]): Promise<string> {
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [
    LAUNCHER,
    "tool",
    ...words,
  ]);
  return stdout + stderr;
}

/** Every sample, and the gaps that stale markers leave in a graph. */
async function contentOf(api: Api) {
  const all = (await api.instant('{__name__=~".+"}[4d]', Date.now())) as MatrixResult;
  const steps = { startMs: TIMES[0]!, endMs: TIMES.at(-1)!, stepMs: 15_000 };
  const graph = await api.range('{__name__=~"m."}', steps);
  return [all, graph].map(
    ({ result }) => new Map(result.map(({ metric, ...rest }) => [labelKey(metric), rest])),
  );
}

function startPrometheus(folder: string): Promise<Prometheus> {
  return Prometheus.start({
    folder,
    scrapeIntervalMs: 60_000,
    targets: {},
    externalLabels: { city: "oslo" },
    configuration: { scrape_configs: [] },
    flags: ["--web.enable-remote-write-receiver", "--enable-feature=native-histograms"],
  });
}

test("Prometheus to Muninn, to another tenant and to Prometheus keeps every sample", {
  skip: unlessInstalled("prometheus"),
}, async () => {
  await using folder = await temporaryFolder("import-url");
  await using source = await startPrometheus(folder.path);
  await write(`${source.url}/api/v1/write`, [...floats(), histograms()]);
  const expected = await contentOf(new Api(source.url));
  assert.equal(expected[0]?.size, 31);
  assert.equal(expected[1]?.values().next().value?.values?.length, 240 - 4);

  const data = join(folder.path, "data");
  await using muninn = await Muninn.start({
    dataDirectory: data,
    flags: [UPLOADS],
  });
  const url = `--url=${muninn.url}`;
  const first = await tool("import", source.url, url, "--tenant=a", "--external-label=city=");
  assert.match(first, new RegExp(`Uploaded 2 blocks.* ${31 * 240} samples.*counts match`, "s"));
  assert.deepEqual(await contentOf(new Api(`${muninn.url}/prometheus`, "a")), expected);

  const read = `${muninn.url}/prometheus/api/v1/read`;
  assert.match(await tool("import", read, url, "--source-tenant=a", "--tenant=b"), /counts match/);

  const back = join(folder.path, "back");
  await mkdir(back);
  await tool("export", "b", join(back, "prometheus-data"), `-data-dir=${data}`);
  await using target = await startPrometheus(back);
  assert.deepEqual(await contentOf(new Api(target.url)), expected);
});

test("VictoriaMetrics to Muninn keeps every sample, and an export renames the tenant", {
  skip: unlessInstalled("victoria-metrics"),
}, async () => {
  await using source = await Server.start(
    withFlags(VICTORIA_METRICS, ["-search.maxExportSeries=10"]),
  );
  await write(source.writeUrl, floats());
  await pollUntil("the samples to be searchable", 30_000, async () => {
    await (await request(`${source.url}/internal/force_flush`)).body.dump();
    const query = 'sum(count_over_time({__name__=~".+"}[4d]))';
    const { body } = await request(`${source.url}/api/v1/query`, { query: { query, nocache: 1 } });
    return (await body.text()).includes(`"${30 * 236}"`) || undefined;
  });
  await using site = await ManualSite.create();
  await using muninn = await site.start([UPLOADS]);
  const [move] = blocksOf(
    "migrate/from-a-server.md",
    "Move from VictoriaMetrics, or any server with remote read",
  );
  const output = await site.run(move, { "http://victoria:8428": source.url });
  assert.match(output, /Dividing the request/);
  const [everything, graph] = await contentOf(new Api(`${muninn.url}/prometheus`, "team-a"));
  const text = (value: number) => (value === -Infinity ? "-Inf" : String(value));
  const written = floats().map(({ labels, samples }) => {
    const values = samples
      .filter(({ value }) => value !== STALE)
      .map(({ timestampMs, value }) => [Number(timestampMs) / 1000, text(value)]);
    return [labelKey(labels as Record<string, string>), { values }] as const;
  });
  assert.deepEqual(everything, new Map(written));
  assert.deepEqual(graph, everything);

  const directory = { "/var/tmp/team-a": site.at("export") };
  await site.run(blocksOf("migrate/export.md", "A whole tenant")[0], directory);
  await site.run(blocksOf("migrate/export.md", "Rename or merge tenants")[0], {
    ...directory,
    "team=a": "team=",
  });
  const renamed = await contentOf(new Api(`${muninn.url}/prometheus`, "platform"));
  assert.deepEqual(renamed, [everything, graph]);
});
