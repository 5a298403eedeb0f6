/** Native histograms between Prometheus and Muninn: in blocks, through a sidecar, and by remote read. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cp, mkdir, readdir, readFile, utimes } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import * as fc from "fast-check";
import protobuf from "protobufjs";
import { compressSync } from "snappy";
import { histogramRuns, type MixedSample } from "../test/testkit/histograms.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { referenceLacks } from "./harness/later-fixes.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { Api, type QueryResult } from "./harness/query.ts";
import { WRITE_HEADERS } from "./harness/remote-write.ts";
import { findProgram, unlessInstalled } from "./harness/requirements.ts";

const SKIP = { skip: unlessInstalled("promtool", "prometheus") };
const HOUR_MS = 3_600_000;
const START_MS = Math.floor(Date.now() / (2 * HOUR_MS) - 36) * 2 * HOUR_MS;
const EVERYTHING = "h[2h]";

/** Every fourth series has floats in between. */
async function generated(startMs: number): Promise<MixedSample[][]> {
  return (await fc.sample(histogramRuns(200), { seed: 7, numRuns: 40 })).map((run, series) =>
    run.map((one, i) => {
      const isFloat = series % 4 === 0 && i % 50 >= 40;
      return [startMs + 1000 + 15_000 * i, isFloat ? i : one] as const;
    }),
  );
}

async function startPrometheus(folder: string, configuration = {}): Promise<Prometheus> {
  await mkdir(folder, { recursive: true });
  return await Prometheus.start({
    folder,
    scrapeIntervalMs: 60_000,
    targets: {},
    configuration: { scrape_configs: [], ...configuration },
    flags: [
      "--enable-feature=native-histograms",
      "--web.enable-remote-write-receiver",
      "--web.enable-admin-api",
    ],
  });
}

function histogramMessage(one: Exclude<MixedSample[1], number>, timeMs: number): Uint8Array {
  const writer = protobuf.Writer.create();
  const field = (id: number, wireType: number) => writer.uint32((id << 3) | wireType);
  const count = (id: number, value: number) =>
    one.isFloat ? field(id + 1, 1).double(value) : field(id, 0).uint64(value);
  count(1, one.count);
  count(6, one.zeroCount);
  if (one.isStale) field(3, 1).fixed32(2).fixed32(0x7ff00000);
  else field(3, 1).double(one.sum);
  field(4, 0).sint32(one.schema);
  field(5, 1).double(one.zeroThreshold);
  for (const [id, spans, buckets] of [
    [8, one.negativeSpans, one.negativeBuckets],
    [11, one.positiveSpans, one.positiveBuckets],
  ] as const) {
    for (const { offset, length } of spans) {
      field(id, 2).fork().uint32(8).sint32(offset).uint32(16).uint32(length).ldelim();
    }
    for (const [i, value] of buckets.entries()) {
      if (one.isFloat) field(id + 2, 1).double(value);
      else field(id + 1, 0).sint64(value - (buckets[i - 1] ?? 0));
    }
  }
  field(14, 0).int32(one.resetHint);
  field(15, 0).int64(timeMs);
  for (const bound of one.customValues) field(16, 1).double(bound);
  return writer.finish();
}

/** One request per timestamp: Prometheus reorders floats and histograms within one. Every seventh is left out from `gap` on. */
async function push(to: Prometheus, series: MixedSample[][], gap = -1) {
  for (let i = 0; series.some((samples) => i < samples.length); i++) {
    const writer = protobuf.Writer.create();
    for (const [id, samples] of series.entries()) {
      const [timeMs, value] = samples[i] ?? [];
      if (timeMs === undefined || value === undefined || i % 7 === gap) continue;
      writer.uint32(0x0a).fork();
      for (const [name, text] of Object.entries({ __name__: "h", id: `${id}` })) {
        writer.uint32(0x0a).fork().uint32(0x0a).string(name).uint32(0x12).string(text).ldelim();
      }
      if (typeof value !== "number") writer.uint32(0x22).bytes(histogramMessage(value, timeMs));
      else writer.uint32(0x12).fork().uint32(9).double(value).uint32(0x10).int64(timeMs).ldelim();
      writer.ldelim();
    }
    const body = new Uint8Array(compressSync(Buffer.from(writer.finish())));
    const init = { method: "POST", headers: WRITE_HEADERS, body };
    const response = await fetch(`${to.url}/api/v1/write`, init);
    assert.equal(response.status, 204, await response.text());
  }
}

/** Resolves with the directory of the one block. */
async function snapshot(prometheus: Prometheus, folder: string): Promise<string> {
  const response = await fetch(`${prometheus.url}/api/v1/admin/tsdb/snapshot`, { method: "POST" });
  const { data } = (await response.json()) as { data: { name: string } };
  const parent = join(folder, "prometheus-data/snapshots", data.name);
  return join(parent, (await readdir(parent))[0]!);
}

async function run(command: string, ...words: readonly string[]): Promise<string[]> {
  const { stdout } = await promisify(execFile)(command, words, { maxBuffer: 1 << 28 });
  return stdout.trim().split("\n");
}

function muninnDump(block: string): Promise<string[]> {
  const program = join(import.meta.dirname, "../bin/muninn.js");
  return run(process.execPath, program, "tool", "block", "dump", block);
}

async function promtoolDump(block: string): Promise<string[]> {
  await using database = await temporaryFolder("promtool");
  await cp(block, join(database.path, block.slice(-26)), { recursive: true });
  await mkdir(join(database.path, "wal"));
  return await run(findProgram("promtool")!, "tsdb", "dump", database.path);
}

/** What a Prometheus without data of its own reads from Muninn. */
async function remoteRead(folder: string, muninn: Muninn, timeMs: number): Promise<unknown> {
  const url = `${muninn.url}/prometheus/api/v1/read`;
  const remote_read = [{ url, read_recent: true, headers: { "X-Scope-OrgID": "t" } }];
  await using reader = await startPrometheus(join(folder, "reader"), { remote_read });
  return await new Api(reader.url).instant(EVERYTHING, timeMs);
}

/** Each series as text, with ten significant digits. */
function rounded({ result }: QueryResult): string[] {
  const round = (_: string, value: unknown) =>
    typeof value === "string" && /^-?\d/.test(value) ? Number(value).toPrecision(10) : value;
  return result.map((series) => JSON.stringify(series, round)).sort();
}

test("replicas that Prometheus wrote are merged into a block that it reads", SKIP, async () => {
  await using folder = await temporaryFolder("histogram-blocks");
  const series = await generated(START_MS);
  const endMs = START_MS + HOUR_MS;
  const bucket = join(folder.path, "muninn/blocks/t");
  for (const gap of [3, 5]) {
    const directory = join(folder.path, `replica-${gap}`);
    await using replica = await startPrometheus(directory);
    await push(replica, series, gap);
    const block = await snapshot(replica, directory);
    await cp(block, join(bucket, block.slice(-26)), { recursive: true });
    await utimes(join(bucket, block.slice(-26), "meta.json"), START_MS / 1000, START_MS / 1000);
  }
  await using complete = await startPrometheus(join(folder.path, "complete"));
  await push(complete, series);
  const expected = await new Api(complete.url).instant(EVERYTHING, endMs);
  const theirs = await snapshot(complete, join(folder.path, "complete"));

  // promtool prints only some samples of a series that changes type, and skips the first histograms.
  const lines = await muninnDump(theirs);
  assert.equal(lines.length, series.flat().length);
  const printed = await promtoolDump(theirs);
  assert.ok(printed.length > lines.length / 10, `${printed.length} of ${lines.length}`);
  const ourLines = new Set(lines);
  assert.deepEqual(printed.filter((line) => !ourLines.has(line)).slice(0, 3), []);

  {
    await using compactor = await Muninn.start({ dataDirectory: join(folder.path, "muninn") });
    await pollUntil("a round of compaction", 60_000, async () => {
      const { body } = await compactor.request("/metrics");
      return /^cortex_compactor_runs_completed_total\S* 1$/m.test(body) || undefined;
    });
  }
  let merged = "";
  for (const ulid of (await readdir(bucket)).filter((name) => name.length === 26)) {
    const meta = JSON.parse(await readFile(join(bucket, ulid, "meta.json"), "utf8"));
    if (meta.compaction.sources.length === 2) merged = join(bucket, ulid);
  }
  assert.equal((await readdir(join(bucket, "downsampled"))).length, 1);
  assert.deepEqual(await muninnDump(merged), lines);
  assert.deepEqual(await promtoolDump(merged), printed);
  const served = join(folder.path, "served");
  await cp(merged, join(served, "prometheus-data", merged.slice(-26)), { recursive: true });
  await using server = await startPrometheus(served);
  assert.deepEqual(await new Api(server.url).instant(EVERYTHING, endMs), expected);

  await using muninn = await Muninn.start({ dataDirectory: join(folder.path, "muninn") });
  assert.deepEqual(await remoteRead(folder.path, muninn, endMs), expected);
  const ours = new Api(`${muninn.url}/prometheus`, "t");
  assert.deepEqual(await ours.instant(EVERYTHING, endMs), expected);
  // Series without floats are exact at every resolution.
  const pure = `h{id=~"${series.flatMap((_, id) => (id % 4 === 0 ? [] : id)).join("|")}"}`;
  for (const max_source_resolution of ["0s", "auto", "5m", "1h"]) {
    for (const query of [`rate(${pure}[5d])`, `count_over_time(${pure}[5d])`, pure]) {
      const asked = { query, time: `${(START_MS + HOUR_MS / 4) / 1000}` };
      const found = (await ours.get("query", { ...asked, max_source_resolution })) as QueryResult;
      // The raw samples equal those of Prometheus, as shown above.
      const wanted = (await (query.startsWith("rate") &&
      referenceLacks("histogram rates stop at a count of zero")
        ? ours.get("query", { ...asked, max_source_resolution: "0s" })
        : new Api(complete.url).get("query", asked))) as QueryResult;
      assert.ok(wanted.result.length > 0, query);
      assert.deepEqual(rounded(found), rounded(wanted), `${query} at ${max_source_resolution}`);
    }
  }
});

test("a sidecar serves the histograms in the head of its Prometheus", SKIP, async () => {
  await using folder = await temporaryFolder("histogram-sidecar");
  const nowMs = Date.now();
  await using prometheus = await startPrometheus(folder.path);
  await push(prometheus, await generated(nowMs - HOUR_MS));
  await using muninn = await Muninn.start({
    dataDirectory: join(folder.path, "muninn"),
    flags: [
      "-target=all,sidecar",
      "-sidecar.tenant=t",
      `-sidecar.tsdb-path=${join(folder.path, "prometheus-data")}`,
      `-sidecar.prometheus-url=${prometheus.url}`,
    ],
  });
  const expected = await new Api(prometheus.url).instant(EVERYTHING, nowMs);
  assert.ok(expected.result.length > 30);
  assert.deepEqual(await remoteRead(folder.path, muninn, nowMs), expected);
  const ours = new Api(`${muninn.url}/prometheus`, "t");
  assert.deepEqual(await ours.instant(EVERYTHING, nowMs), expected);
});
