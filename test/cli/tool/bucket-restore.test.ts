/** `muninn tool bucket restore` and `dry-run`, on a tenant that a real compactor has worked on. */
import assert from "node:assert/strict";
import { mkdir, mkdtemp, rm, symlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { SeededRandom } from "../../../src/base/random.ts";
import { readBucketIndex } from "../../../src/blocks/bucket-index-json.ts";
import { finishDeletions, readDeletions } from "../../../src/blocks/deletions/deletions-store.ts";
import { parseBucketArguments } from "../../../src/cli/tool/bucket/bucket-arguments.ts";
import { dryRun } from "../../../src/cli/tool/bucket/dry-run.ts";
import { restore } from "../../../src/cli/tool/bucket/restore.ts";
import { defaultConfig } from "../../../src/config/defaults.ts";
import type { Bucket } from "../../../src/objstore/bucket.ts";
import { FileBucket } from "../../../src/objstore/file-bucket.ts";
import { lockDataDirectory } from "../../../src/sys/data-dir-lock.ts";
import { NodeFileSystem } from "../../../src/sys/node-file-system.ts";
import { formatTombstones } from "../../../src/tsdb/block/tombstones.ts";
import { putMeta, ulid } from "../../blocks/bucket-fixture.ts";
import { DAY_MS, HOUR_MS, TENANT, TestTenant } from "../../compactor/fixture.ts";
import { deleteSeries } from "../../compactor/observed-round.ts";
import { compactAndClean, uploadHours } from "../../compactor/small-day.ts";
import { A, B, liveCounts, relabelAll, saved, settle } from "../../compactor/stored-data.ts";
import { SILENT } from "../../testkit/loggers.ts";
import { applyAction, writeTenantDeletion } from "../../testkit/marks.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";

const WHOLE = { [A]: 120, [B]: 120 };

async function fixture(bucket?: Bucket) {
  const tenant = new TestTenant();
  const block = await uploadHours(tenant);
  await tenant.clock.advance(4 * DAY_MS);
  const run = async (verb: "restore" | "dry-run", ...words: readonly string[]) => {
    const [out, err]: [string[], string[]] = [[], []];
    const limits = { forTenant: () => tenant.limits, version: 1 };
    const storage = {
      bucket: bucket ?? tenant.bucket,
      config: defaultConfig(),
      limits,
      logger: SILENT,
    };
    const code = await (verb === "restore" ? restore : dryRun)(
      storage,
      parseBucketArguments(verb, words),
      {
        clock: tenant.clock,
        http: { request: () => Promise.reject(new Error("nobody is asked")) },
        fileSystem: new MemoryFileSystem(),
        env: {},
        out: (line) => out.push(line),
        err: (line) => err.push(line),
      },
    );
    return { code, out: out.join("\n"), err: err.join("\n") };
  };
  return { tenant, block, run };
}

test("a dry run shows what each kind of retention would take, and writes nothing", async () => {
  const { tenant, block, run } = await fixture();
  const [right, before] = [tenant.limits, await saved(tenant, "")];
  assert.match((await run("dry-run")).out, /^t: nothing to delete\nNothing would be deleted/);
  tenant.limits = { ...right, compactorBlocksRetentionPeriodMs: DAY_MS };
  assert.doesNotMatch((await run("dry-run")).out, /Nothing would be deleted/);
  assert.match(
    (await run("dry-run")).out,
    new RegExp(`${block} +mark .* 2026-01-12T00:00:00.000Z +retention +it ends at .* is 1d`),
  );
  tenant.limits = {
    ...right,
    compactorSeriesRetention: [{ selector: '{job="a"}', periodMs: DAY_MS }],
  };
  const [{ blocks }] = JSON.parse((await run("dry-run", TENANT, "--json")).out);
  assert.deepEqual([blocks[0].action, blocks[0].evidence], ["rewrite", 'without {job="a"}']);
  tenant.limits = { ...right, compactorDownsamplingEnabled: true, compactorRetentionRawMs: DAY_MS };
  assert.match((await run("dry-run")).out, new RegExp(`${block} +downsample`));
  assert.deepEqual(await saved(tenant, ""), before);
});

test("a dry run checks the time range of more blocks than one cleanup does [slow]", async () => {
  const { tenant, block, run } = await fixture();
  const times = { minTime: tenant.clock.nowMs() - 1000, maxTime: tenant.clock.nowMs() };
  for (let i = 0; i < 1024; i++) await putMeta(tenant.bucket, TENANT, ulid(i), times);
  tenant.limits = { ...tenant.limits, compactorBlocksRetentionPeriodMs: DAY_MS };
  assert.match((await run("dry-run")).out, new RegExp(`${block} +mark `));
});

test("restore unmarks a block, warns if the settings expire it again, and fails once it is gone [slow]", async () => {
  const { tenant, block, run } = await fixture();
  tenant.limits = { ...tenant.limits, compactorBlocksRetentionPeriodMs: DAY_MS };
  await compactAndClean(tenant);
  const { code, err } = await run("restore", TENANT);
  assert.deepEqual([code, await liveCounts(tenant)], [0, WHOLE]);
  assert.match(err, /will mark it again: .* retention period is 1d/);
  await settle(tenant, 8);
  assert.equal((await run("restore", TENANT, block)).code, 1);
});

test("restore says why a cleanup does not restore the sources of a damaged block", async () => {
  const { tenant, run } = await fixture();
  await uploadHours(tenant);
  await tenant.clock.advance(HOUR_MS);
  await compactAndClean(tenant);
  const folder = `${TENANT}/${(await tenant.blocks())[0]?.ulid}`;
  const ranges = [{ minTimeMs: 0, maxTimeMs: 1 }];
  await tenant.bucket.put(`${folder}/tombstones`, formatTombstones(new Map([[1, ranges]])));
  await tenant.bucket.delete(`${folder}/chunks/000001`);
  const { code, out, err } = await run("restore", TENANT);
  assert.deepEqual([code, out], [1, ""]);
  assert.match(err, /a restore would undo the tombstones of/);
});

test("restore undoes tombstones only for blocks that it is given by name", async () => {
  const { tenant, block, run } = await fixture();
  const right = tenant.limits;
  const compactorSeriesRetention = [{ selector: '{job="a"}', periodMs: DAY_MS }];
  tenant.limits = { ...right, compactorSeriesRetention };
  await compactAndClean(tenant);
  const key = `${TENANT}/${(await tenant.blocks())[0]?.ulid}/tombstones`;
  await tenant.bucket.put(key, formatTombstones(new Map([[1, [{ minTimeMs: 0, maxTimeMs: 1 }]]])));
  const { code, err } = await run("restore", TENANT);
  assert.deepEqual([code, await liveCounts(tenant)], [1, { [B]: 120 }]);
  assert.match(
    err,
    new RegExp(`${block} stays marked .* by name: a restore would undo the tombstones`),
  );
  tenant.limits = right;
  assert.deepEqual(
    [(await run("restore", TENANT)).code, await liveCounts(tenant)],
    [1, { [B]: 120 }],
  );
  assert.deepEqual(
    [(await run("restore", TENANT, block)).code, await liveCounts(tenant)],
    [0, WHOLE],
  );
});

test("restore takes back a mark that holds the sources of its block", async () => {
  const { tenant, run } = await fixture();
  const right = tenant.limits;
  const compactorSeriesRetention = [{ selector: '{job="a"}', periodMs: DAY_MS }];
  tenant.limits = { ...right, compactorSeriesRetention };
  await compactAndClean(tenant);
  const [cut] = await tenant.blocks();
  const mark = {
    kind: "mark",
    ulid: cut?.ulid ?? "",
    cause: { reason: "request" },
    evidence: "",
  } as const;
  await applyAction(tenant.bucket, TENANT, tenant.clock.nowMs(), mark);
  tenant.limits = right;
  assert.equal((await run("restore", TENANT)).code, 0);
  await settle(tenant);
  assert.deepEqual(await liveCounts(tenant), WHOLE);
});

test("restore abandons one series deletion, and leaves merged blocks marked", async () => {
  const { tenant, run } = await fixture();
  await uploadHours(tenant);
  await tenant.clock.advance(HOUR_MS);
  await compactAndClean(tenant);
  assert.match((await run("restore", TENANT)).out, /no marked block has samples to bring back/);
  await deleteSeries(tenant, '{job="a"}', 0, DAY_MS);
  const unnamed = await run("restore", TENANT);
  assert.match(
    `${unnamed.code} ${unnamed.err}`,
    /^1 \{job="a"\} stays deleted.*--series-deletion=0/,
  );
  await compactAndClean(tenant);
  assert.deepEqual(await liveCounts(tenant), { [B]: 120 });
  assert.equal((await run("restore", TENANT, "--series-deletion=none")).code, 1);
  assert.equal((await run("restore", TENANT, `--series-deletion=${"0".repeat(26)}`)).code, 0);
  assert.deepEqual(
    [await readDeletions(tenant.bucket, TENANT), await liveCounts(tenant)],
    [[], WHOLE],
  );
});

test("a deleted tenant can be restored within the delay, and not after it", async () => {
  const { tenant, run } = await fixture();
  const codes = [];
  for (const hours of [11, 12]) {
    assert.deepEqual(await liveCounts(tenant), WHOLE);
    await writeTenantDeletion(tenant.bucket, TENANT, { requestedAtMs: tenant.clock.nowMs() });
    await tenant.clock.advance(hours * HOUR_MS);
    await compactAndClean(tenant);
    codes.push((await run("restore", TENANT)).code);
    await settle(tenant, 2);
  }
  assert.deepEqual([codes, await tenant.keys()], [[0, 1], []]);
});

test("restore names broken symbolic links instead of counting no blocks", async (t) => {
  const root = await mkdtemp(join(tmpdir(), "muninn-links-"));
  t.after(() => rm(root, { recursive: true, force: true }));
  const key = `${TENANT}/01HZZZZZZZZZZZZZZZZZZZZZZ0`;
  await mkdir(join(root, "bucket", TENANT), { recursive: true });
  await symlink(join(root, "unmounted"), join(root, "bucket", key));
  const { clock } = new TestTenant();
  const bucket = new FileBucket(join(root, "bucket"), {
    files: new NodeFileSystem(),
    random: new SeededRandom(1),
    clock,
    lockDirectory: lockDataDirectory,
  });
  const { run } = await fixture(bucket);
  await writeTenantDeletion(bucket, TENANT, { requestedAtMs: clock.nowMs() });
  const link = new RegExp(`${key}: a symbolic link whose target is missing`);
  const { code, out, err } = await run("restore", TENANT);
  assert.deepEqual([code, out], [1, ""]);
  assert.match(err, link);
  assert.match(err, /unmarked, but/);
  assert.equal(await bucket.attributes(`${TENANT}/markers/tenant-deletion-mark.json`), undefined);
  assert.match((await run("restore", TENANT)).err, link);

  await putMeta(bucket, TENANT, ulid(1));
  const list = t.mock.method(bucket, "list");
  const beside = await run("restore", TENANT);
  assert.match(beside.err, link);
  assert.equal(beside.code, 1);
  const listings = list.mock.calls.filter((call) => call.arguments[0] === `${TENANT}/`);
  assert.equal(listings.length, 1);
  assert.equal((await run("restore", TENANT, ulid(1))).code, 0);
});

async function dueTenant() {
  const found = await fixture();
  const { bucket, clock } = found.tenant;
  await writeTenantDeletion(bucket, TENANT, { requestedAtMs: clock.nowMs() });
  await clock.advance(13 * HOUR_MS);
  /** Runs `other` just before the first write to the tenant's mark. */
  const beforeWrite = (other: () => Promise<void>): void => {
    bucket.before = async ({ operation, key }) => {
      if (!/put|delete/.test(operation) || !key.endsWith("tenant-deletion-mark.json")) return;
      bucket.before = () => undefined;
      await other();
    };
  };
  return { ...found, beforeWrite };
}

test("restore fails, and names what is gone, if a purge begins just before it", async () => {
  const { tenant, block, run, beforeWrite } = await dueTenant();
  beforeWrite(() => tenant.compactor().clean());
  const { code, out, err } = await run("restore", TENANT);
  assert.deepEqual([code, out], [1, ""]);
  assert.match(err, new RegExp(`${block}: a compactor deleted it`));
});

test("a purge that was planned before a restore does not begin after it", async () => {
  const { tenant, run, beforeWrite } = await dueTenant();
  const codes: number[] = [];
  beforeWrite(async () => void codes.push((await run("restore", TENANT)).code));
  await tenant.compactor().clean();
  await settle(tenant, 2);
  assert.deepEqual([codes, await liveCounts(tenant)], [[0], WHOLE]);
});

test("abandoning a series deletion fails if the original block is already deleted", async () => {
  const { tenant, run } = await fixture();
  await deleteSeries(tenant, '{job="a"}', 0, DAY_MS);
  await compactAndClean(tenant);
  await tenant.clock.advance(13 * HOUR_MS);
  await compactAndClean(tenant);
  const { code, err } = await run("restore", TENANT, `--series-deletion=${"0".repeat(26)}`);
  assert.deepEqual([code, await liveCounts(tenant)], [1, { [B]: 120 }]);
  assert.match(err, /2026-01-01T00:00:00.000Z to 2026-01-01T02:00:00.000Z cannot be brought back/);
});

test("abandoning a series deletion still names its losses after a label was corrected", async () => {
  const { tenant, run } = await fixture();
  await deleteSeries(tenant, '{job="a"}', 0, DAY_MS);
  await compactAndClean(tenant);
  await tenant.clock.advance(13 * HOUR_MS);
  await compactAndClean(tenant);
  await relabelAll(tenant, "prod");
  await compactAndClean(tenant);
  const { code, err } = await run("restore", TENANT, `--series-deletion=${"0".repeat(26)}`);
  assert.deepEqual([code, await liveCounts(tenant)], [1, { [B]: 120 }]);
  assert.match(err, /cannot be brought back/);
});

test("abandoning a series deletion fails if a block that it emptied is already deleted [slow]", async () => {
  for (const [hours, code, counts] of [
    [1, 0, WHOLE],
    [13, 1, {}],
  ] as const) {
    const { tenant, block, run } = await fixture();
    await deleteSeries(tenant, "up", 0, DAY_MS);
    await compactAndClean(tenant);
    await tenant.clock.advance(hours * HOUR_MS);
    for (const _ of ["deletes", "remembers"]) await compactAndClean(tenant);
    const result = await run("restore", TENANT, `--series-deletion=${"0".repeat(26)}`);
    assert.deepEqual([result.code, await liveCounts(tenant)], [code, counts]);
    const loss = `${block}: deleted samples from 2026-01-01T00:00:00.000Z to 2026-01-01T02:00:00.000Z`;
    assert.equal(result.err.includes(loss), code === 1, result.err);
    await compactAndClean(tenant);
    assert.equal((await readBucketIndex(tenant.bucket, TENANT))?.emptiedBlocks, undefined);
  }
});

test("restore goes on when abandoning a series deletion landed but is reported as a conflict", async (t) => {
  const { tenant, run } = await fixture();
  const { bucket } = tenant;
  await deleteSeries(tenant, '{job="a"}', 0, DAY_MS);
  await compactAndClean(tenant);
  const [{ id } = assert.fail()] = await readDeletions(bucket, TENANT);
  const unconfirmed = (key: string, body: Uint8Array) => bucket.put(key, body).then(() => false);
  t.mock.method(bucket, "putIf", unconfirmed, { times: 1 });
  const { code, err } = await run("restore", TENANT, `--series-deletion=${id}`);
  assert.deepEqual([code, await liveCounts(tenant)], [0, WHOLE], err);
});

test("a series deletion that finishes during the restore is not called abandoned", async (t) => {
  const { tenant, run } = await fixture();
  const { bucket } = tenant;
  await deleteSeries(tenant, '{job="a"}', 0, DAY_MS);
  const pending = await readDeletions(bucket, TENANT);
  const overtaken = () => finishDeletions(bucket, TENANT, pending, 1).then(() => false);
  t.mock.method(bucket, "putIf", overtaken, { times: 1 });
  const { code, err } = await run("restore", TENANT, `--series-deletion=${pending[0]?.id}`);
  assert.equal(code, 1);
  assert.match(err, /has no pending series deletion/);
});

test("restore exits with 1 for a block that has lost its chunks", async () => {
  const { tenant, block, run } = await fixture();
  tenant.limits = { ...tenant.limits, compactorBlocksRetentionPeriodMs: DAY_MS };
  await tenant.compactor().clean();
  await tenant.bucket.delete(`${TENANT}/${block}/chunks/000001`);
  const { code, err } = await run("restore", TENANT);
  assert.deepEqual(
    [code, err],
    [1, `${block}: unmarked, but it has lost all or part of chunks/000001`],
  );
});
