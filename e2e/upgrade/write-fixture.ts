/** `node e2e/upgrade/write-fixture.ts CHECKOUT ARCHIVE`: has a built checkout of a release write the data of model.ts. Needs GNU tar. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, globSync, readFileSync } from "node:fs";
import { readdir, rm, stat, utimes, writeFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { compacted, listBlocks } from "../harness/compaction.ts";
import { temporaryFolder } from "../harness/folder.ts";
import { Muninn } from "../harness/muninn.ts";
import { pollUntil } from "../harness/poll.ts";
import { seconds } from "../harness/query.ts";
import { check } from "./check.ts";
import {
  checkExemplarsAndMetadata,
  checkMixed,
  MIXED,
  MIXED_DELETION,
  MIXED_TENANT,
  pushExemplarsAndMetadata,
  pushMixed,
  SERIES_RETENTION,
} from "./mixed-tenant.ts";
import {
  at,
  BATCHES,
  commonFlags,
  DELETIONS,
  DOWNSAMPLED_ONLY,
  KILLED_AT_MS,
  push,
  REUSED,
  TENANTS,
} from "./model.ts";
import { BACKUP_FOLDER, checkFiles, checkUsage } from "./records.ts";
import { ALERTS_FILE, startRules } from "./ruled-tenant.ts";
import { writeRepaired } from "./write-repaired.ts";

const [checkout = "", archive] = process.argv.slice(2).map((path) => resolve(path));
if (archive === undefined) {
  console.error("usage: node e2e/upgrade/write-fixture.ts CHECKOUT ARCHIVE.tar.gz");
  process.exit(2);
}
// Without this list the launcher runs the sources, which `runAt` patches, and not the bundle.
await rm(join(checkout, "dist/sources.json"), { force: true });
await using folder = await temporaryFolder("fixture");
const hasFormat = (name: string): boolean =>
  existsSync(join(checkout, "docs/internals/formats")) ||
  existsSync(join(checkout, `docs/formats/${name}.md`));
const isAfter06bb0de = hasFormat("deleted-tenants");
const hasMixed = hasFormat("replica-repair");
const hasRuler = hasFormat("ruler");
const hasRecords = existsSync(join(checkout, "docs/internals/formats/metering.md"));

await using settings = await temporaryFolder("fixture-settings");
const runtimeFile = join(settings.path, "overrides.yaml");
const overrides = { [MIXED_TENANT]: { compactor_series_retention: [SERIES_RETENTION] } };
await writeFile(runtimeFile, JSON.stringify({ overrides }));

/** One life of the process, on a clock that starts at `nowMs`. */
async function runAt(
  nowMs: number,
  { flags = [] as string[], ingester = {}, signal = "SIGTERM" as NodeJS.Signals },
  work: (muninn: Muninn, now: () => number) => Promise<void>,
): Promise<void> {
  const clockOffsetMs = nowMs - Date.now();
  const url = (path: string): string => pathToFileURL(join(checkout, path)).href;
  // The release has no flags for these options, and by default checkpoints only after 128 MiB of WAL.
  // It takes the times of new files for the bucket's clock, and pauses deletion if that is far off.
  const preload = `import { DEFAULT_INGESTER_OPTIONS as options } from "${url("src/ingester/options.ts")}";
    import { NodeFileSystem } from "${url("src/sys/node-file-system.ts")}";
    Object.assign(options, ${JSON.stringify({ maintenancePeriodMs: 200, ...ingester })});
    const { stat } = NodeFileSystem.prototype;
    NodeFileSystem.prototype.stat = async function (path) {
      const found = await stat.call(this, path);
      if (found?.modifiedMs > ${at(31)}) found.modifiedMs += ${clockOffsetMs};
      return found;
    };`;
  await using muninn = await Muninn.start({
    checkout,
    clockOffsetMs,
    dataDirectory: folder.path,
    environment: { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(preload)}` },
    flags: [
      ...(await commonFlags()),
      "-compactor.cleanup-interval=500ms",
      "-compactor.retention-raw=10d",
      ...(isAfter06bb0de ? ["-blocks-storage.tsdb.head-compaction-interval=200ms"] : []),
      ...(hasMixed ? [`-runtime-config.file=${runtimeFile}`] : []),
      ...flags,
    ],
  });
  await compacted(muninn);
  await work(muninn, () => Date.now() + clockOffsetMs);
  await muninn.stop(signal);
  // The compactor takes a file's modification time for the time of its upload.
  for (const name of await readdir(folder.path, { recursive: true })) {
    const path = join(folder.path, name);
    const { mtimeMs } = await stat(path);
    const shifted = new Date(mtimeMs + clockOffsetMs);
    if (mtimeMs > at(31)) await utimes(path, shifted, shifted);
  }
}

async function deleteSeries(
  muninn: Muninn,
  deletion: typeof DELETIONS.done | typeof MIXED_DELETION,
): Promise<string> {
  const { fromMs, toMs } = deletion;
  const [tenant, selector] =
    "selector" in deletion
      ? [MIXED_TENANT, deletion.selector]
      : [TENANTS[0], `load{instance="${deletion.instance}"}`];
  const query = new URLSearchParams({
    "match[]": selector,
    start: seconds(fromMs),
    end: seconds(toMs),
  });
  const path = `/prometheus/api/v1/admin/tsdb/delete_series?${query.toString()}`;
  const { status, body, headers } = await muninn.request(path, { method: "POST", tenant });
  assert.equal(status, 204, body);
  return String(headers["x-muninn-deletion-id"]);
}

function runTool(...words: readonly string[]): void {
  const launcher = join(checkout, "bin/muninn.js");
  execFileSync(process.execPath, [launcher, "tool", ...words, `-data-dir=${folder.path}`]);
}

async function reached(muninn: Muninn, metric: string, value: number): Promise<void> {
  await pollUntil(metric, 60_000, async () => (await muninn.metric(metric)) >= value || undefined);
}

/** Until the three series of one batch have left each head. */
function collected(muninn: Muninn): Promise<void> {
  return reached(muninn, "cortex_ingester_memory_series_removed_total", 3 * TENANTS.length);
}

/** Since 0.3.0, the time between two runs does not count towards deletion delays. */
async function deleteMarked(nowMs: number): Promise<void> {
  const flags = [
    "-compactor.deletion-delay=2s",
    "-compactor.tenant-cleanup-delay=2s",
    ...(hasRecords ? ["-compactor.retention-change-deletion-delay=2s"] : []),
    "-blocks-storage.bucket-store.ignore-deletion-marks-delay=1s",
  ];
  const marks = join(folder.path, "blocks/**/markers/*deletion-mark.json");
  await runAt(nowMs, { flags }, async ({ program }) => {
    await pollUntil("the deletions", 60_000, () => {
      assert.deepEqual(globSync(marks), [], program.output.slice(-4000));
      return true;
    });
  });
}

for (const [batch, mixed] of [
  [DOWNSAMPLED_ONLY, MIXED.downsampledOnly],
  [BATCHES.rewritten, MIXED.rewritten],
  [BATCHES.compacted, MIXED.compacted],
  [BATCHES.uploaded, MIXED.uploaded],
] as const) {
  // Each start compacts and downsamples the day of the batch before.
  await runAt(batch.toMs + 1_800_000, {}, async (muninn) => {
    await push(muninn, batch);
    if (hasMixed) await pushMixed(muninn, mixed);
    await muninn.flush();
    if (batch === DOWNSAMPLED_ONLY && isAfter06bb0de) {
      assert.equal((await muninn.push(REUSED.tenant, [REUSED.deleted])).status, 200);
      await muninn.request("/compactor/delete_tenant", { method: "POST", tenant: REUSED.tenant });
    }
    if (batch === BATCHES.rewritten) await deleteSeries(muninn, DELETIONS.done);
    if (batch === BATCHES.compacted && hasRecords)
      await muninn.request("/prometheus/api/v1/query?query=load", { tenant: "team-b" });
    if (batch !== BATCHES.uploaded) return;
    const { ulid } = (await listBlocks(muninn, "team-b")).at(-1) ?? assert.fail("no block");
    runTool("bucket", "mark", "team-b", ulid, "--as=no-compact");
  });
  const hasDueMarks = batch === DOWNSAMPLED_ONLY || batch === BATCHES.compacted;
  if (hasRuler && hasDueMarks) await deleteMarked(batch.toMs + 3_600_000);
  // Local retention would remove these, but only in a process that has run for two hours.
  if (batch === BATCHES.uploaded) continue;
  for (const block of globSync(join(folder.path, "tsdb/*/01*")))
    await rm(block, { recursive: true });
}

if (hasMixed) await writeRepaired(checkout, join(folder.path, "tsdb"));
const flags = ["-blocks-storage.tsdb.ship-interval=0"];
await runAt(at(23, 9), { flags }, async (muninn) => {
  await push(muninn, BATCHES.cutBeforeCheckpoint, BATCHES.cutAfterCheckpoint);
  await collected(muninn);
  await push(muninn, BATCHES.checkpoint, BATCHES.dense);
  await push(muninn, BATCHES.lateInCheckpoint);
  if (!hasMixed) return;
  await pushMixed(muninn, MIXED.checkpoint);
  await deleteSeries(muninn, MIXED_DELETION);
});
await runAt(at(23, 10), { flags, ingester: { checkpointBytes: 1 } }, (muninn) =>
  reached(muninn, "cortex_ingester_tsdb_wal_truncations_total", 1),
);
await runAt(KILLED_AT_MS, { flags, signal: "SIGKILL" }, async (muninn, now) => {
  await push(muninn, BATCHES.wal);
  await collected(muninn);
  await push(muninn, BATCHES.afterCollection, BATCHES.lateInWal);
  const id = await deleteSeries(muninn, DELETIONS.pending);
  if (hasRecords) {
    const path = `/prometheus/api/v1/admin/tsdb/finish_deletion?id=${id}`;
    assert.equal((await muninn.request(path, { method: "POST", tenant: TENANTS[0] })).status, 202);
    await checkUsage(muninn);
  }
  if (isAfter06bb0de) assert.equal((await muninn.push(REUSED.tenant, [REUSED.kept])).status, 200);
  // Also makes the store-gateway write its index headers.
  await check(muninn, "the release's own answers", hasRecords ? "lossless" : "windows");
  if (!hasMixed) return;
  await pushMixed(muninn, MIXED.wal);
  await pushExemplarsAndMetadata(muninn);
  await checkMixed(muninn, "the release's own answers");
  await checkExemplarsAndMetadata(muninn);
  if (!hasRuler) return;
  await writeFile(join(folder.path, ALERTS_FILE), JSON.stringify(await startRules(muninn, now)));
  const stored = join(folder.path, "blocks/__mimir_cluster/muninn-ruler/progress/*.json");
  const hasProgress = () => globSync(stored).some((path) => readFileSync(path).includes("ruled/"));
  await pollUntil("the ruler's progress", 60_000, () => hasProgress() || undefined);
});
if (hasRecords) {
  runTool("bucket", "copy", "--backup", `--to=${join(folder.path, BACKUP_FOLDER)}`);
  checkFiles(folder.path);
}
execFileSync("tar", [
  "--sort=name",
  "--owner=0",
  "--group=0",
  "--numeric-owner",
  "-czf",
  archive,
  "-C",
  folder.path,
  ".",
]);
