/** Mistakes of an operator, a wrong clock and files of other programs destroy nothing (docs/operate/retention.md). */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdir, readdir, readFile, rename, stat, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { describe, test } from "node:test";
import { promisify } from "node:util";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const run = promisify(execFile);
const PROGRAM = join(import.meta.dirname, "../bin/muninn.js");
const DAY_S = 86_400;
const TODAY_S = Math.floor(Date.now() / 1000 / DAY_S) * DAY_S;
const WAIT_MS = 180_000;
const FLAGS = [
  "-compactor.first-level-compaction-wait-period=0s",
  "-compactor.cleanup-interval=300ms",
  "-compactor.compaction-interval=300ms",
  "-blocks-storage.bucket-store.ignore-deletion-marks-delay=1ms",
  "-blocks-storage.bucket-store.sync-interval=1s",
  "-runtime-config.reload-period=200ms",
];
/** Each SIGUSR2 moves the wall clock a year ahead, or back again. */
const JUMPING_CLOCK = `--import=data:text/javascript,${encodeURIComponent(
  `const now = Date.now; let ahead = 0; Date.now = () => now() + ahead;
   process.on("SIGUSR2", () => { ahead = ahead ? 0 : ${365 * DAY_S * 1000}; });`,
)}`;

/** A data directory with its bucket and runtime file. */
class Site {
  readonly folder: string;
  readonly bucket: string;
  readonly runtimeFile: string;

  constructor(folder: string) {
    this.folder = folder;
    this.bucket = join(folder, "data", "blocks");
    this.runtimeFile = join(folder, "runtime.yaml");
  }

  /** A block of promtool's with 60 samples each of m{job="a"} and m{job="b"}. Gives its path in the bucket. */
  async block(tenant: string, daysAgo: number, labels?: Record<string, string>): Promise<string> {
    const startS = TODAY_S - daysAgo * DAY_S;
    const lines = ["a", "b"].flatMap((job) =>
      Array.from({ length: 60 }, (_, i) => `m{job="${job}"} ${i} ${startS + 30 + i * 60}\n`),
    );
    const [input, output] = [join(this.folder, "samples.txt"), join(this.folder, "made")];
    await writeFile(input, `${lines.join("")}# EOF\n`);
    await run("promtool", ["tsdb", "create-blocks-from", "openmetrics", input, output]);
    const ulid = (await readdir(output)).find((name) => name.length === 26) as string;
    if (labels !== undefined) {
      const file = join(output, ulid, "meta.json");
      const meta = JSON.parse(await readFile(file, "utf8")) as object;
      const thanos = { labels, downsample: { resolution: 0 }, source: "sidecar" };
      await writeFile(file, JSON.stringify({ ...meta, thanos }));
    }
    await mkdir(join(this.bucket, tenant), { recursive: true });
    await rename(join(output, ulid), join(this.bucket, tenant, ulid));
    return join(tenant, ulid);
  }

  async overrides(overrides: object): Promise<void> {
    await writeFile(`${this.runtimeFile}.new`, `${JSON.stringify({ overrides })}\n`);
    await rename(`${this.runtimeFile}.new`, this.runtimeFile);
  }

  start(flags: readonly string[], environment: Record<string, string> = {}): Promise<Muninn> {
    return Muninn.start({
      dataDirectory: dirname(this.bucket),
      flags: [...FLAGS, `-runtime-config.file=${this.runtimeFile}`, ...flags],
      environment,
      timeoutMs: WAIT_MS,
    });
  }

  async tool(...words: string[]): Promise<string> {
    const settings = [
      `-data-dir=${dirname(this.bucket)}`,
      `-runtime-config.file=${this.runtimeFile}`,
    ];
    const command = [PROGRAM, "tool", "bucket", ...words, ...settings];
    const { stdout, stderr } = await run(process.execPath, command);
    return stdout + stderr;
  }

  /** Path, size and time of each file. */
  async files(path: string): Promise<string[]> {
    const found: string[] = [];
    for (const name of await readdir(join(this.bucket, path), { recursive: true })) {
      const file = await stat(join(this.bucket, path, name));
      if (file.isFile()) found.push(`${name} ${file.size} ${file.mtimeMs}`);
    }
    return found.sort();
  }

  async isMarked(block: string): Promise<boolean> {
    return (await readdir(join(this.bucket, block))).includes("deletion-mark.json");
  }
}

async function until(what: string, isSo: () => Promise<boolean> | boolean): Promise<void> {
  await pollUntil(what, WAIT_MS, async () => (await isSo()) || undefined, 200);
}

/** Waits for whole rounds of compaction and cleanup that begin after now. */
async function rounds(muninn: Muninn): Promise<void> {
  for (const name of ["runs", "block_cleanup"]) {
    const count = (what: string) => muninn.metric(`cortex_compactor_${name}_${what}_total`);
    const started = await count("started");
    const ended = async () => (await count("completed")) + (await count("failed"));
    await until(`the compactor's ${name}`, async () => (await ended()) > started + 1);
  }
}

/** Waits until queries find so many raw samples, with no warning. */
async function expectSamples(
  muninn: Muninn,
  tenant: string,
  selector: string,
  wanted: number,
): Promise<void> {
  const query = new URLSearchParams({ query: `${selector}[20d]`, max_source_resolution: "0s" });
  const check = async (): Promise<true> => {
    const { body } = await muninn.request(`/prometheus/api/v1/query?${query.toString()}`, {
      tenant,
    });
    const { data, warnings } = JSON.parse(body) as {
      data?: { result: { values: unknown[] }[] };
      warnings?: string[];
    };
    const count = data?.result.reduce((sum, { values }) => sum + values.length, 0);
    assert.deepEqual(
      { count, warnings },
      { count: wanted, warnings: undefined },
      body.slice(0, 300),
    );
    return true;
  };
  await pollUntil(`${wanted} samples of ${selector} in ${tenant}`, WAIT_MS, check, 200);
}

async function deleteSeries(muninn: Muninn, tenant: string, selector: string): Promise<void> {
  const path = `/prometheus/api/v1/admin/tsdb/delete_series?match[]=${encodeURIComponent(selector)}`;
  const { status, body } = await muninn.request(path, { method: "POST", tenant });
  assert.equal(status, 204, body);
}

describe("data safety", { concurrency: true, skip: unlessInstalled("promtool") }, () => {
  test("an empty runtime file, an excluded tenant and foreign folders lose nothing", async () => {
    await using folder = await temporaryFolder("safety");
    const site = new Site(folder.path);
    const kept = await site.block("long", 10);
    const expired = await site.block("short", 10);
    await site.block("excluded", 10);
    const atRoot = await site.block("", 10, { site: "eu" });
    const upload = join(site.bucket, "uploads", "01ARZ3NDEKTSV4RRFFQ69G5FAV");
    await mkdir(upload, { recursive: true });
    await writeFile(join(upload, "report.pdf"), "%PDF");
    const others = () => Promise.all(["excluded", atRoot, "uploads"].map((one) => site.files(one)));
    const before = await others();
    await writeFile(site.runtimeFile, "");
    await using muninn = await site.start([
      "-compactor.blocks-retention-period=2d",
      "-compactor.deletion-delay=2ms",
      "-compactor.disabled-tenants=excluded",
    ]);
    await rounds(muninn);
    assert.deepEqual([await site.isMarked(kept), await site.isMarked(expired)], [false, false]);
    assert.match(muninn.program.output, /deletion is paused/);

    await site.overrides({ long: { compactor_blocks_retention_period: "365d" } });
    await until("retention to resume", async () =>
      (await readdir(join(site.bucket, "short"))).every((name) => !expired.endsWith(name)),
    );
    await rounds(muninn);
    await expectSamples(muninn, "long", "m", 120);
    assert.deepEqual(await others(), before);
  });

  test("a clock that is a year ahead for a while expires nothing and ends no delay", async () => {
    await using folder = await temporaryFolder("safety");
    const site = new Site(folder.path);
    const live = await site.block("t", 10);
    const marked = await site.block("t", 40);
    await site.overrides({ t: { compactor_blocks_retention_period: "30d" } });
    await using muninn = await site.start(["-compactor.deletion-delay=1h"], {
      NODE_OPTIONS: JUMPING_CLOCK,
    });
    await until("the old block to be marked", () => site.isMarked(marked));
    await rounds(muninn);
    const before = await site.files(marked);
    muninn.program.signal("SIGUSR2");
    await until("the jump to be noticed", () => /ahead of the bucket/.test(muninn.program.output));
    await rounds(muninn);
    assert.equal(await site.isMarked(live), false);
    muninn.program.signal("SIGUSR2");
    await rounds(muninn);
    await expectSamples(muninn, "t", "m", 120);
    assert.deepEqual(await site.files(marked), before);
  });

  test("selectors see external labels, and a corrected series retention brings data back", async () => {
    await using folder = await temporaryFolder("safety");
    const site = new Site(folder.path);
    await site.block("sites", 10, { site: "eu" });
    const us = await site.block("sites", 10, { site: "us" });
    const cut = await site.block("rules", 10);
    const sites = { admin_api_enabled: true };
    const rule = (period: string) => ({
      compactor_series_retention: [{ selector: '{job="a"}', period }],
    });
    await site.overrides({ sites, rules: rule("1d") });
    await using muninn = await site.start([]);
    await deleteSeries(muninn, "sites", 'm{site!="eu"}');
    await until("rewrites", async () => (await site.isMarked(us)) && (await site.isMarked(cut)));
    await rounds(muninn);
    await expectSamples(muninn, "sites", 'm{site="us"}', 0);
    await expectSamples(muninn, "sites", 'm{site="eu"}', 120);
    await expectSamples(muninn, "rules", "m", 60);

    await site.overrides({ sites, rules: rule("100d") });
    await until("the restore", () => /block restored/.test(muninn.program.output));
    await rounds(muninn);
    await expectSamples(muninn, "rules", "m", 120);
  });

  test("dry-run changes nothing, and restore takes back each kind of deletion", async () => {
    await using folder = await temporaryFolder("safety");
    const site = new Site(folder.path);
    const byHand = await site.block("blocks", 10);
    const rewritten = await site.block("series", 10);
    await site.block("whole", 10);
    await site.overrides({ series: { admin_api_enabled: true } });
    const before = await site.files("");
    const dry = await site.tool("dry-run", "-compactor.blocks-retention-period=2d");
    const ulid = byHand.slice(-26);
    assert.match(dry, new RegExp(`${ulid} +mark .* the retention period is 2d`));
    assert.deepEqual(await site.files(""), before);

    await site.tool("mark", "blocks", ulid, "--as=deletion");
    await using muninn = await site.start(["-compactor.downsampling-enabled=false"]);
    await deleteSeries(muninn, "series", '{job="a"}');
    await muninn.request("/compactor/delete_tenant", { method: "POST", tenant: "whole" });
    await until("the rewrite", () => site.isMarked(rewritten));
    await rounds(muninn);
    const expectEach = async (counts: Record<string, number>): Promise<void> => {
      for (const [tenant, count] of Object.entries(counts)) {
        await expectSamples(muninn, tenant, "m", count);
      }
    };
    await expectEach({ blocks: 0, series: 60, whole: 0 });

    const [, id] = /series deletion (\w{26})/.exec(await site.tool("dry-run", "series")) ?? [];
    assert.match(await site.tool("restore", "series", `--series-deletion=${id}`), /abandoned/);
    assert.match(await site.tool("restore", "blocks"), new RegExp(`${ulid}: restored`));
    assert.match(await site.tool("restore", "whole"), /restored with 1 block$/m);
    await rounds(muninn);
    await expectEach({ blocks: 120, series: 120, whole: 120 });
  });
});
