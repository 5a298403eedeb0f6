/** `muninn tool import` against `promtool tsdb dump`, on directories that a real Prometheus makes of seeded operations. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { hash } from "node:crypto";
import { mkdir, readdir, readFile, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { request } from "undici";
import { temporaryFolder } from "./harness/folder.ts";
import { LAUNCHER } from "./harness/launcher.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { Api, type MatrixResult } from "./harness/query.ts";
import { encodeBody, WRITE_HEADERS } from "./harness/remote-write.ts";
import { findProgram, unlessInstalled } from "./harness/requirements.ts";

const run = promisify(execFile);
const MINUTE_MS = 60_000;
const RANGE_MS = 120 * MINUTE_MS;
const IDS = ["0", "1", "2", "3"];
const STEPS = 24;
const SEED = Number(process.env["SEED"] ?? 1);
const RUNS = Number(process.env["RUNS"] ?? 2);

async function call(url: string, body?: Uint8Array): Promise<string> {
  const method = url.endsWith("/metrics") ? "GET" : "POST";
  const response = await request(url, { method, ...(body && { headers: WRITE_HEADERS, body }) });
  const text = await response.body.text();
  assert.ok(response.statusCode < 300, `${url}: ${response.statusCode} ${text}`);
  return text;
}

/** Waits until the compactions that are due have ended. Returns the time up to which the head has been cut. */
async function settled({ url }: Prometheus): Promise<number> {
  const minTimeMs = await pollUntil("the head to be cut", 90_000, async () => {
    const text = await call(`${url}/metrics`);
    const timeOf = (end: string): number =>
      Number(new RegExp(`^prometheus_tsdb_head_${end}_time (.*)$`, "m").exec(text)?.[1]);
    return timeOf("max") - timeOf("min") <= 1.5 * RANGE_MS ? timeOf("min") : undefined;
  });
  // A deletion waits for the running compaction.
  await call(`${url}/api/v1/admin/tsdb/delete_series?match[]=none`);
  return Math.floor(minTimeMs / RANGE_MS) * RANGE_MS;
}

/** The blocks that reach into the head's time. They hold only late samples. */
async function blocksAfter(directory: string, cutMs: number) {
  const found: { name: string; hasHint: boolean }[] = [];
  for (const name of (await readdir(directory)).filter(({ length }) => length === 26)) {
    const text = await readFile(join(directory, name, "meta.json"), "utf8");
    const { maxTime } = JSON.parse(text) as { maxTime: number };
    if (maxTime > cutMs) found.push({ name, hasHint: text.includes("from-out-of-order") });
  }
  return found;
}

/** Returns the head's cut. */
async function generate(folder: string, seed: number): Promise<number> {
  let draws = 0;
  const below = (limit: number): number =>
    hash("sha256", `${seed} ${draws++}`, "buffer").readUInt32BE() % limit;
  const start = (): Promise<Prometheus> =>
    Prometheus.start({
      folder,
      scrapeIntervalMs: 1000,
      targets: {},
      configuration: { scrape_configs: [], storage: { tsdb: { out_of_order_time_window: "3d" } } },
      flags: ["--web.enable-admin-api", "--web.enable-remote-write-receiver"],
    });
  await using stack = new AsyncDisposableStack();
  let prometheus = stack.use(await start());
  // At a multiple of the length of compacted blocks, so that a seed always gives the same ones.
  const beginMs = (Math.floor(Date.now() / (27 * RANGE_MS)) - 1) * 27 * RANGE_MS;
  const write = (ids: readonly string[], from: number, count: number, offsetMs: number) => {
    const samples = Array.from({ length: count }, (_, i) => ({
      timestampMs: beginMs + (from + i) * MINUTE_MS + offsetMs,
      value: from + i,
    }));
    const series = ids.map((id) => ({ labels: { __name__: "m", id }, samples }));
    return call(`${prometheus.url}/api/v1/write`, encodeBody(series));
  };
  let [minutes, cutMs] = [0, -Infinity];
  const recent = (): number => Math.max(0, minutes - 2 - below(240));
  for (let step = 0; step < STEPS; step++) {
    const kind = step === 0 ? 0 : below(12);
    const admin = `${prometheus.url}/api/v1/admin/tsdb`;
    if (kind < 4) {
      const count = 10 + below(110);
      await write(IDS, minutes, count, 0);
      minutes += count;
    } else if (kind < 8) {
      // An offset of 0 repeats samples, as a sender's retry does.
      for (const id of IDS) await write([id], recent(), 1, 15_000 * below(4));
    } else if (kind < 10) {
      const startS = (beginMs + recent() * MINUTE_MS) / 1000;
      const range = `start=${startS}&end=${startS + 60 * below(90)}`;
      await call(`${admin}/delete_series?match[]=m{id=~"${below(3)}|${below(3)}"}&${range}`);
    } else if (kind < 11) await call(`${admin}/clean_tombstones`);
    else {
      // At a start, Prometheus before 3.14 takes a merged block of late samples for its cut, and loses samples.
      const late = await blocksAfter(join(folder, "prometheus-data"), cutMs);
      if (late.some(({ hasHint }) => !hasHint)) continue;
      await prometheus.program.stop(below(2) === 0 ? "SIGTERM" : "SIGKILL");
      prometheus = stack.use(await start());
    }
    cutMs = await settled(prometheus);
  }
  await prometheus.program.stop();
  return cutMs;
}

/**
 * promtool takes the end of the last block for the head's cut, whatever that block holds, so later ones are dumped apart. And it
 * finds late samples in chunks_head that have since been moved to a block and deleted there, so it gets only the logs.
 */
async function dumped(directory: string, cutMs: number): Promise<Set<string>> {
  await rm(join(directory, "chunks_head"), { recursive: true });
  const apart = `${directory}-late`;
  await mkdir(join(apart, "wal"), { recursive: true });
  for (const { name } of await blocksAfter(directory, cutMs)) {
    await rename(join(directory, name), join(apart, name));
  }
  const lines: string[] = [];
  for (const path of [directory, apart]) {
    lines.push((await run(findProgram("promtool") ?? "", ["tsdb", "dump", path])).stdout);
  }
  return new Set(lines.join("").split("\n").filter(Boolean));
}

test("late samples, deletions, restarts and compactions import as promtool dumps them", {
  skip: unlessInstalled("prometheus", "promtool"),
}, async (t) => {
  await using folder = await temporaryFolder("import");
  await using muninn = await Muninn.start({
    dataDirectory: join(folder.path, "data"),
    flags: ["-compactor.block-upload-enabled=true"],
  });
  for (let seed = SEED; seed < SEED + RUNS; seed++) {
    await t.test(`seed ${seed}`, async () => {
      const tenant = `seed-${seed}`;
      await mkdir(join(folder.path, tenant));
      const cutMs = await generate(join(folder.path, tenant), seed);
      const source = join(folder.path, tenant, "prometheus-data");
      const words = ["tool", "import", source, `--tenant=${tenant}`, `--url=${muninn.url}`];
      const { stdout } = await run(process.execPath, [LAUNCHER, ...words]);
      assert.match(stdout, /The counts match\.\n/);
      const api = new Api(`${muninn.url}/prometheus`, tenant);
      const { result } = (await api.instant("m[10d]", Date.now())) as MatrixResult;
      const ours = new Set(
        result.flatMap(({ metric, values }) =>
          values.map(
            ([time, value]) => `{__name__="m", id="${metric["id"]}"} ${value} ${time * 1000}`,
          ),
        ),
      );
      const theirs = await dumped(source, cutMs);
      assert.ok(theirs.size > 0);
      assert.deepEqual(
        { lacking: [...theirs.difference(ours)], surplus: [...ours.difference(theirs)] },
        { lacking: [], surplus: [] },
      );
    });
  }
});
