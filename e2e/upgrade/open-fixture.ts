/** Opens a data directory and bucket that a release left at a kill -9 (write-fixture.ts), and checks that they are whole and stay whole. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { compactAtOnce, compacted, listBlocks } from "../harness/compaction.ts";
import { temporaryFolder } from "../harness/folder.ts";
import { Muninn } from "../harness/muninn.ts";
import { check } from "./check.ts";
import {
  checkExemplarsAndMetadata,
  checkMixed,
  MIXED_AFTER_UPGRADE,
  MIXED_TENANT,
  pushMixed,
} from "./mixed-tenant.ts";
import { AFTER_UPGRADE, at, commonFlags, KILLED_AT_MS, push, REUSED } from "./model.ts";
import { checkUsage } from "./records.ts";
import { ALERTS_FILE, checkRulesContinued, checkRulesKept } from "./ruled-tenant.ts";

/** A cleanup of these buckets takes about a fifth of a CPU-second. */
const CLEANUP_MS = 3000;
/** Without the results cache, so that every check reads the data. */
const FLAGS = [
  "-query-frontend.cache-results=false",
  `-compactor.cleanup-interval=${CLEANUP_MS}ms`,
];

export async function openFixture(fixture: string, when: "a minute later" | "years later") {
  await using folder = await temporaryFolder("upgrade");
  execFileSync("tar", ["-xzf", join(import.meta.dirname, `${fixture}.tar.gz`), "-C", folder.path]);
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
}
