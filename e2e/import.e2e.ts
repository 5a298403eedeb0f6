/** `muninn tool import` on the data directories of a real Prometheus. */
import assert from "node:assert/strict";
import { mkdir, readdir, readFile, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { Writer } from "protobufjs";
import { request } from "undici";
import { parse, stringify } from "yaml";
import { compactAtOnce, compacted, listBlocks } from "./harness/compaction.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { LAUNCHER } from "./harness/launcher.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Program } from "./harness/program.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { HOUR_S, INSTANCES, writeBlocks } from "./harness/promtool-blocks.ts";
import { startHaproxy, startNginx, unlessProxies } from "./harness/proxies.ts";
import { Api, type Labels, labelKey, type MatrixResult } from "./harness/query.ts";
import { encodeBody, type Series, WRITE_HEADERS } from "./harness/remote-write.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const skip = unlessInstalled("prometheus", "promtool");
const TENANT = "team-a";
const HOUR_MS = HOUR_S * 1000;
const UPLOADS = "-compactor.block-upload-enabled=true";

async function runImport(...words: readonly string[]): Promise<{ code: unknown; output: string }> {
  const tenant = words.some((word) => word.startsWith("--tenant=")) ? [] : [`--tenant=${TENANT}`];
  const program = new Program({
    name: "import",
    command: process.execPath,
    arguments: [LAUNCHER, "tool", "import", ...tenant, ...words],
  });
  return { code: (await program.exited).code, output: program.output };
}

async function imported(...words: readonly string[]): Promise<string> {
  const { code, output } = await runImport(...words);
  assert.equal(code, 0, output);
  assert.match(output, /The counts match/);
  return output;
}

async function post(url: string, series?: readonly Series[]): Promise<string> {
  const sent = series && { headers: WRITE_HEADERS, body: encodeBody(series) };
  const { statusCode, body } = await request(url, { method: "POST", ...sent });
  const text = await body.text();
  assert.ok(statusCode < 300, `${url}: ${statusCode} ${text}`);
  return text;
}

async function deleteSeries(prometheus: Prometheus, match: string, fromMs: number, toMs: number) {
  const range = { "match[]": match, start: `${fromMs / 1000}`, end: `${toMs / 1000}` };
  const query = new URLSearchParams(range).toString();
  await post(`${prometheus.url}/api/v1/admin/tsdb/delete_series?${query}`);
}

/** Floats and histograms by series, with `external` added as remote write adds it. */
async function samplesOf(api: Api, selector: string, timeMs: number, external: Labels = {}) {
  const { result } = (await api.instant(selector, timeMs)) as MatrixResult;
  return new Map(result.map(({ metric, ...rest }) => [labelKey({ ...external, ...metric }), rest]));
}

test("a running Prometheus is imported through HAProxy and nginx, and its remote write continues the series", {
  skip: skip || unlessProxies(),
}, async () => {
  await using folder = await temporaryFolder("import");
  const source = join(folder.path, "prometheus-data");
  const configuration = join(folder.path, "prometheus.yml");
  const startS = await writeBlocks(folder.path, source, { hours: 12, stepS: 60 });
  // The history's series have a room of their own, and "city" sorts before their other labels.
  const externalLabels = { city: "oslo", room: "none" };
  await using prometheus = await Prometheus.start({
    folder: folder.path,
    scrapeIntervalMs: 500,
    targets: {},
    externalLabels,
    flags: ["--web.enable-admin-api", "--enable-feature=native-histograms"],
  });
  await using muninn = await Muninn.start({
    dataDirectory: join(folder.path, "data"),
    flags: [UPLOADS],
  });
  await using nginx = await startNginx(folder.path, muninn.url, "client_max_body_size 0;");
  await using haproxy = await startHaproxy(folder.path, nginx.url);
  const theirs = new Api(prometheus.url);
  const ours = new Api(`${haproxy.url}/prometheus`, TENANT);
  const scrapesSince = (api: Api, timeMs: number, count: number) =>
    pollUntil(`${count} scrapes`, 60_000, async () => {
      const series = [...(await api.samples("up[10m]", Date.now())).values()];
      const times = series.flatMap((samples) => [...samples.keys()]);
      return times.filter((time) => time > timeMs).length >= count || undefined;
    });
  await scrapesSince(theirs, 0, 4);
  const historyMs = startS * 1000;
  await deleteSeries(
    prometheus,
    '{instance="3"}',
    historyMs + HOUR_MS / 2,
    historyMs + 3 * HOUR_MS,
  );

  const push = `${haproxy.url}/api/v1/push`;
  const words = [`${source}/`, `--url=${push}`, `--prometheus-config=${configuration}`];
  assert.match((await runImport(configuration)).output, /prometheus.yml is not a directory/);
  await imported(...words);

  const remoteWrite = {
    url: push,
    headers: { "X-Scope-OrgID": TENANT },
    send_native_histograms: true,
    queue_config: { batch_send_deadline: "200ms" },
  };
  const before = parse(await readFile(configuration, "utf8")) as object;
  await writeFile(configuration, stringify({ ...before, remote_write: [remoteWrite] }));
  const seamMs = Date.now();
  prometheus.program.signal("SIGHUP");
  await scrapesSince(ours, seamMs, 4);
  // This closes the gap between the first import and the first push, and overlaps both.
  assert.match(
    await imported(...words),
    /Uploaded (?:1 block|2 blocks); the server had \d+ more already/,
  );

  const endMs = Date.now() + 1000;
  await scrapesSince(ours, endMs, 4);
  const everything = '{__name__=~".+"}[3d]';
  const expected = await samplesOf(theirs, everything, endMs, externalLabels);
  assert.ok([...expected.values()].some((series) => "histograms" in series));
  assert.deepEqual(await samplesOf(ours, everything, endMs), expected);

  const snapshot = await post(`${prometheus.url}/api/v1/admin/tsdb/snapshot`);
  const { name } = (JSON.parse(snapshot) as { data: { name: string } }).data;
  await imported(join(source, "snapshots", name), ...words.slice(1), "--tenant=snapshot");
  const copy = new Api(`${haproxy.url}/prometheus`, "snapshot");
  assert.deepEqual(await samplesOf(copy, everything, endMs), expected);

  const seam = { startMs: seamMs - 1000, endMs, stepMs: 250 };
  const { result } = await ours.range("count_over_time(up[2s])", seam);
  const [own] = (await theirs.range("count_over_time(up[2s])", seam)).result;
  assert.deepEqual(result, [
    { metric: { ...externalLabels, ...own?.metric }, values: own?.values },
  ]);
});

test("what is imported again after the compactor has replaced it is stored once", {
  skip,
}, async () => {
  await using folder = await temporaryFolder("import");
  const source = join(folder.path, "source");
  await writeBlocks(folder.path, source, { hours: 12, stepS: 60 });
  const start = (...flags: string[]): Promise<Muninn> =>
    Muninn.start({ dataDirectory: join(folder.path, "data"), flags });
  for (let round = 0; round < 2; round++) {
    await using receiver = await start(UPLOADS, "-compactor.compaction-interval=1h");
    assert.match(await imported(source, `--url=${receiver.url}`), /Uploaded [1-9]/);
    await receiver.stop();
    await using compactor = await start(...compactAtOnce());
    await compacted(compactor);
    await pollUntil("the merged blocks to be deleted", 30_000, async () => {
      const blocks = await listBlocks(compactor, TENANT);
      const samples = blocks.reduce((sum, { stats }) => sum + stats.numSamples, 0);
      assert.equal(samples, 2 * INSTANCES * 12 * 60);
      const names = await readdir(join(folder.path, "data/blocks", TENANT));
      return names.filter((name) => name.length === 26).length <= 2 || undefined;
    });
    await compactor.stop();
  }
});

/** Integer histograms in even series, float histograms in odd ones. */
function histogramMessage(timeMs: number, count: number, isFloat: boolean): Uint8Array {
  const message = Writer.create();
  if (isFloat) message.uint32(0x11).double(1.5 * count);
  else message.uint32(0x08).uint64(3 * count);
  message.uint32(0x19).double(count / 3);
  message.uint32(0x20).sint32(2);
  message.uint32(0x5a).fork().uint32(0x08).sint32(-1).uint32(0x10).uint32(2).ldelim();
  if (isFloat)
    message
      .uint32(0x6a)
      .fork()
      .double(count)
      .double(count / 2)
      .ldelim();
  else
    message
      .uint32(0x62)
      .fork()
      .sint64(2 * count)
      .sint64(-count)
      .ldelim();
  return message.uint32(0x78).int64(timeMs).finish();
}

function seriesAt(timesMs: readonly number[]): Series[] {
  const countAt = (timeMs: number): number => Math.floor(timeMs / 60_000) % 100;
  return [0, 1, 2, 3].flatMap((id) => [
    {
      labels: { __name__: "f", id: `${id}`, text: "é\n" },
      samples: timesMs.map((timestampMs) => ({
        timestampMs,
        value: id + countAt(timestampMs) / 7,
      })),
    },
    {
      labels: { __name__: "h", id: `${id}` },
      samples: [],
      histograms: timesMs.map((timeMs) => histogramMessage(timeMs, countAt(timeMs), id % 2 === 1)),
    },
  ]);
}

async function filesOf(directory: string): Promise<string[]> {
  const names = ["", ...(await readdir(directory, { recursive: true }))].sort();
  return await Promise.all(
    names.map(async (name) => `${name} ${(await stat(join(directory, name))).mtimeMs}`),
  );
}

test("a WAL with a checkpoint, each compression, late samples and deletions imports as Prometheus reads it", {
  skip: skip || unlessProxies(),
}, async () => {
  await using folder = await temporaryFolder("import");
  const source = join(folder.path, "prometheus-data");
  const start = (compression: string): Promise<Prometheus> =>
    Prometheus.start({
      folder: folder.path,
      scrapeIntervalMs: 1000,
      targets: {},
      configuration: { scrape_configs: [], storage: { tsdb: { out_of_order_time_window: "1d" } } },
      flags: [
        "--web.enable-admin-api",
        "--web.enable-remote-write-receiver",
        "--enable-feature=native-histograms",
        compression === "none"
          ? "--no-storage.tsdb.wal-compression"
          : `--storage.tsdb.wal-compression-type=${compression}`,
      ],
    });
  const beginMs = (Math.floor(Date.now() / (2 * HOUR_MS)) - 3) * 2 * HOUR_MS;
  const write = (prometheus: Prometheus, fromHour: number, minutes: number, offsetMs = 0) => {
    const fromMs = beginMs + fromHour * HOUR_MS + offsetMs;
    const times = Array.from({ length: minutes }, (_, minute) => fromMs + minute * 60_000);
    return post(`${prometheus.url}/api/v1/write`, seriesAt(times));
  };
  // Each start begins a segment. After three hours Prometheus cuts a block, and then writes a checkpoint.
  for (const [hour, compression] of ["snappy", "snappy", "none", "zstd"].entries()) {
    await using earlier = await start(compression);
    await write(earlier, hour, 60);
    if (hour === 3) {
      await pollUntil("a checkpoint", 60_000, async () =>
        (await readdir(join(source, "wal"))).find((name) => /^checkpoint\.\d+$/.test(name)),
      );
    }
    await earlier.program.stop();
  }
  await using prometheus = await start("snappy");
  await write(prometheus, 4, 30);
  await deleteSeries(prometheus, '{id="2"}', beginMs + 1.5 * HOUR_MS, beginMs + 2.5 * HOUR_MS);
  await write(prometheus, 0.25, 10, 500);
  await write(prometheus, 3, 10, 500);
  const [everything, endMs] = ['{__name__=~".+"}[1d]', Date.now()];
  const expected = await samplesOf(new Api(prometheus.url), everything, endMs);
  assert.equal(expected.size, 8);
  await prometheus.program.stop("SIGKILL");

  await using muninn = await Muninn.start({
    dataDirectory: join(folder.path, "data"),
    flags: [UPLOADS],
  });
  const url = `--url=127.0.0.1:${muninn.port}/prometheus/`;
  const files = await filesOf(source);
  const work = join(folder.path, "work");
  await mkdir(work);
  const samples = 8 * (270 + 20) - 2 * 61;
  const dry = await runImport(source, url, "--dry-run");
  assert.match(dry.output, new RegExp(`Would import ${samples} samples`));
  assert.match(
    await imported(source, url, `--work-dir=${work}`),
    new RegExp(`Server: .* ${samples} `),
  );
  const ours = new Api(`${muninn.url}/prometheus`, TENANT);
  assert.deepEqual(await samplesOf(ours, everything, endMs), expected);
  assert.deepEqual(await filesOf(source), files);
  assert.deepEqual(await readdir(work), []);

  // Prometheus rewrites its block under a new ID, and its WAL grows.
  await using later = await start("snappy");
  await post(`${later.url}/api/v1/admin/tsdb/clean_tombstones`);
  await using nginx = await startNginx(folder.path, muninn.url, "client_max_body_size 1k;");
  await write(later, 4.5, 20);
  const refused = await runImport(source, `--url=${nginx.url}`);
  assert.equal(refused.code, 1, refused.output);
  assert.match(refused.output, /status 413.*client_max_body_size 0;/s);
  await imported(source, url);
  assert.deepEqual(
    await samplesOf(ours, everything, endMs),
    await samplesOf(new Api(later.url), everything, endMs),
  );
});
