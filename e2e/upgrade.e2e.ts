/** A data directory and bucket that a release left at a kill -9 (upgrade/write-fixture.ts) open whole, and stay whole. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { runTool } from "./harness/cluster-tool.ts";
import { compactAtOnce, compacted, listBlocks } from "./harness/compaction.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { Api } from "./harness/query.ts";
import { check, checkSamples } from "./upgrade/check.ts";
import {
  checkExemplarsAndMetadata,
  checkMixed,
  MIXED_AFTER_UPGRADE,
  MIXED_TENANT,
  pushMixed,
} from "./upgrade/mixed-tenant.ts";
import {
  AFTER_UPGRADE,
  at,
  commonFlags,
  DOWNSAMPLED_ONLY,
  KILLED_AT_MS,
  push,
  REUSED,
} from "./upgrade/model.ts";
import { BACKUP_FOLDER, checkFiles, checkUsage } from "./upgrade/records.ts";
import { ALERTS_FILE, checkRulesContinued, checkRulesKept } from "./upgrade/ruled-tenant.ts";

/** A cleanup of these buckets takes about a fifth of a CPU-second. */
const CLEANUP_MS = 3000;
/** Without the results cache, so that every check reads the data. */
const FLAGS = [
  "-query-frontend.cache-results=false",
  `-compactor.cleanup-interval=${CLEANUP_MS}ms`,
];

for (const [fixture, when] of [
  ["06bb0de", "a minute later"],
  ["06bb0de", "years later"],
  ["downsampled-folder", "years later"],
  ["2eccfe18", "a minute later"],
  ["2eccfe18", "years later"],
  ["a5362bc3", "a minute later"],
  ["a5362bc3", "years later"],
  ["875eef48", "a minute later"],
  ["875eef48", "years later"],
  ["175eaeaa", "a minute later"],
  ["175eaeaa", "years later"],
]) {
  test(`data of ${fixture}, opened ${when}`, async () => {
    await using folder = await temporaryFolder("upgrade");
    execFileSync("tar", [
      "-xzf",
      join(import.meta.dirname, `upgrade/${fixture}.tar.gz`),
      "-C",
      folder.path,
    ]);
    const hasRecords = fixture === "175eaeaa";
    const hasRuler = hasRecords || fixture === "a5362bc3" || fixture === "875eef48";
    const hasMixed = hasRuler || fixture === "2eccfe18";
    const stored = hasRecords ? "lossless" : "windows";
    const checkAll = async (muninn: Muninn, stage: string): Promise<void> => {
      const copies = hasRecords || stage === "pushed" ? stored : "converted";
      await check(muninn, stage, copies, AFTER_UPGRADE);
      if (hasMixed) await checkMixed(muninn, stage, [MIXED_AFTER_UPGRADE]);
    };
    const readTokens = async () => JSON.parse(await readFile(join(folder.path, "tokens"), "utf8"));
    const { write_quorums: _, progress_ms: earlierProgressMs, ...tokens } = await readTokens();
    const inPlace = {
      dataDirectory: folder.path,
      flags: [...(await commonFlags()), ...FLAGS],
      clockOffsetMs: when === "years later" ? 0 : KILLED_AT_MS + 60_000 - Date.now(),
    };
    {
      // No jobs yet, so that the release's own blocks are read.
      const flags = [...inPlace.flags, `-compactor.disabled-tenants=team-a,team-b,${MIXED_TENANT}`];
      await using muninn = await Muninn.start({ ...inPlace, flags });
      await check(muninn, "opened", stored);
      if (hasRecords && when === "a minute later") await checkUsage(muninn);
      if (fixture !== "06bb0de") {
        const path = `/prometheus/api/v1/query?query={__name__!=""}[30d]&time=${KILLED_AT_MS / 1000}`;
        const { body } = await muninn.request(path, { tenant: REUSED.tenant });
        assert.deepEqual(JSON.parse(body).data.result, [
          { metric: REUSED.kept.labels, values: [[KILLED_AT_MS / 1000, "2"]] },
        ]);
      }
      if (hasRuler) {
        const alerts = JSON.parse(await readFile(join(folder.path, ALERTS_FILE), "utf8"));
        if (when === "years later") await checkRulesKept(muninn, alerts);
        else await checkRulesContinued(muninn, alerts, KILLED_AT_MS + 60_000);
      }
      if (hasMixed) {
        await checkMixed(muninn, "opened");
        if (when === "a minute later") await checkExemplarsAndMetadata(muninn);
        await pushMixed(muninn, MIXED_AFTER_UPGRADE);
      }
      await push(muninn, ...AFTER_UPGRADE);
      await checkAll(muninn, "pushed");
      assert.doesNotMatch(
        muninn.program.output,
        /level=error|cannot be read|failed to read|damaged|is corrupt|unreadable|not recognised/,
      );
      await muninn.stop("SIGKILL");
    }
    {
      await using muninn = await Muninn.start(inPlace);
      await compacted(muninn);
      // The store-gateway's first sync can fall into a slow compaction, and queries then keep that view of the bucket.
      await muninn.stop("SIGKILL");
    }
    {
      await using muninn = await Muninn.start(inPlace);
      await checkAll(muninn, "replayed a WAL of both versions, migrated the bucket");
      if (hasMixed && when === "a minute later") await checkExemplarsAndMetadata(muninn);
      await muninn.flush();
      await checkAll(muninn, "flushed");
      assert.equal((await muninn.stop()).code, 0);
    }
    const {
      write_quorums: quorums,
      progress_ms: progressMs,
      volume_id: volumeId,
      wal_end: walEnd,
      wal_id: walId,
      disk_id: diskId,
      ...identity
    } = await readTokens();
    assert.equal(typeof volumeId, "string");
    assert.match(walEnd, /^\d{8}\/\d{12}$/);
    assert.match(walId, /^[0-9a-f]{16}$/);
    assert.match(diskId, /^d[0-9a-f]{16}$/);
    // The disk's record has replaced the ring's generation of 0.3.0.
    const {
      volume_id: _volume,
      wal_end: _end,
      wal_id: earlierWalId,
      disk_id: earlierDiskId,
      ring_generation: _generation,
      ...earlier
    } = tokens;
    if (earlierWalId !== undefined) assert.equal(walId, earlierWalId);
    if (earlierDiskId !== undefined) assert.equal(diskId, earlierDiskId);
    assert.deepEqual(identity, earlier);
    assert.ok(progressMs > (earlierProgressMs ?? tokens.registered_at_ms));
    assert.match(quorums, /^1\/1@\d+$/);

    await using empty = await temporaryFolder("upgrade-empty");
    const fromBucket = {
      dataDirectory: empty.path,
      flags: [
        `-blocks-storage.filesystem.dir=${join(folder.path, "blocks")}`,
        ...compactAtOnce(CLEANUP_MS),
      ],
    };
    {
      await using muninn = await Muninn.start(fromBucket);
      await compacted(muninn);
      assert.equal((await muninn.stop()).code, 0);
    }
    await using muninn = await Muninn.start(fromBucket);
    await checkAll(muninn, "compacted, read from the bucket alone");
    const starts = async (tenant: string) =>
      (await listBlocks(muninn, tenant)).map(({ minTime }) => minTime);
    assert.deepEqual(await starts("team-a"), [at(20), at(22), at(23)]);
    // The last one has a no-compact mark.
    assert.deepEqual(await starts("team-b"), [at(20), at(22), at(23), at(23, 2)]);
  });
}

test("a final deletion of 175eaeaa stays final, and its backup is restored with a warning", async () => {
  await using folder = await temporaryFolder("upgrade");
  execFileSync("tar", [
    "-xzf",
    join(import.meta.dirname, "upgrade/175eaeaa.tar.gz"),
    "-C",
    folder.path,
  ]);
  const undo = ["bucket", "restore", "team-a", `--series-deletion=${checkFiles(folder.path)}`];
  const refused = await runTool(...undo, `-data-dir=${folder.path}`);
  assert.match(`${refused.code} ${refused.output}`, /^1 .*final/s);

  await using empty = await temporaryFolder("upgrade-empty");
  const from = `--from=${join(folder.path, BACKUP_FOLDER)}`;
  const { code, output } = await runTool("bucket", "copy", from, `-data-dir=${empty.path}`);
  assert.equal(code, 0, output);
  await using muninn = await Muninn.start({ dataDirectory: empty.path });
  const api = new Api(`${muninn.url}/prometheus`, "team-b");
  await checkSamples(api, "team-b", [DOWNSAMPLED_ONLY], at(1), at(2));
  const { body } = await muninn.request("/prometheus/api/v1/query?query=load", {
    tenant: "team-b",
  });
  // The time is the backup's `complete_until_ms`.
  assert.match(String(JSON.parse(body).warnings), /may be missing.* 2027-01-09T19:38:37\.696Z and/);
});
