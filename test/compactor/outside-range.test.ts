import assert from "node:assert/strict";
import { test } from "node:test";
import { buildBucketIndex } from "../../src/blocks/bucket-index-builder.ts";
import { changeDeletions, readDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { createBucketId, readStamp, withStamp } from "../../src/blocks/ingested.ts";
import { refused } from "../../src/objstore/errors.ts";
import { blocksQueryable, DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";
import { DAY, uploadHours } from "./small-day.ts";
import { A, B, editMeta, liveCounts, putAll, saved, settle } from "./stored-data.ts";

/** Has samples from 04:00 to 06:00, and declares these hours. */
async function misdeclared(tenant: TestTenant, from: number, to: number): Promise<string> {
  const ulid = await uploadHours(tenant, 4 * HOUR_MS);
  const range = { minTime: START_MS + from * HOUR_MS, maxTime: START_MS + to * HOUR_MS };
  await editMeta(tenant, ulid, (meta) => Object.assign(meta, range));
  await tenant.clock.advance(DAY_MS);
  return ulid;
}

function hour(from: number): { minTimeMs: number; maxTimeMs: number } {
  return { minTimeMs: START_MS + from * HOUR_MS, maxTimeMs: START_MS + (from + 1) * HOUR_MS - 1 };
}

async function deleteHour(tenant: TestTenant, from: number): Promise<void> {
  const request = {
    id: "01ARZ3NDEKTSV4RRFFQ69G5FAV",
    selectors: ['{job="a"}'],
    ...hour(from),
    requestedAtMs: tenant.clock.nowMs(),
  };
  await changeDeletions(tenant.bucket, TENANT, () => [request]);
}

async function seriesIn(tenant: TestTenant, from: number): Promise<number> {
  return (await blocksQueryable(tenant).select(TENANT, { ...DAY, ...hour(from) })).seriesCount;
}

for (const [where, declared, outside] of [
  ["after maxTime", 4, 5],
  ["before minTime", 5, 4],
] as const) {
  test(`samples ${where} are queried and merged`, async () => {
    const tenant = new TestTenant();
    await uploadHours(tenant);
    await misdeclared(tenant, declared, declared + 1);
    assert.equal(await seriesIn(tenant, outside), 2);
    await tenant.compactor().clean();
    assert.equal(await seriesIn(tenant, outside), 2);
    await settle(tenant);
    assert.equal((await tenant.blocks()).length, 1);
    assert.deepEqual(await liveCounts(tenant), { [A]: 240, [B]: 240 });
  });

  for (const deleted of [declared, outside]) {
    test(`with samples ${where}, deleting hour ${deleted} removes just that hour`, async () => {
      const tenant = new TestTenant();
      await misdeclared(tenant, declared, declared + 1);
      await deleteHour(tenant, deleted);
      await settle(tenant);
      assert.deepEqual(await readDeletions(tenant.bucket, TENANT), []);
      assert.deepEqual(await liveCounts(tenant), { [A]: 60, [B]: 120 });
    });
  }
}

test("retention counts from the last sample, and waits while the index cannot be read [slow]", async (t) => {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorBlocksRetentionPeriodMs: 30 * DAY_MS };
  await misdeclared(tenant, -1000, -999);
  await deleteHour(tenant, 5);
  const denied = t.mock.method(tenant.bucket, "getRange", async () => {
    throw refused("bucket", "reading", "permission denied");
  });
  await settle(tenant);
  assert.deepEqual(await liveCounts(tenant), { [A]: 120, [B]: 120 });
  const { pauseReasons } = await tenant.compactor().plannedJobs(TENANT);
  assert.match(pauseReasons[0]?.message ?? "", /time range/);
  denied.mock.restore();
  await settle(tenant);
  assert.deepEqual(await liveCounts(tenant), { [A]: 60, [B]: 120 });
});

test("an index is read when it has been copied in whole, and not again after a restart", async (t) => {
  const tenant = new TestTenant();
  const key = `${TENANT}/${await misdeclared(tenant, 4, 5)}/index`;
  const whole = await saved(tenant, key);
  await tenant.bucket.put(key, new Uint8Array(100));
  await tenant.compactor().clean();
  await putAll(tenant, whole);
  await tenant.compactor().clean();
  const reads = t.mock.method(tenant.bucket, "getRange");
  await tenant.compactor().clean();
  assert.equal(reads.mock.callCount(), 0);
  assert.equal(await seriesIn(tenant, 5), 2);
});

test("a listing reads a limited number of indexes, and the next one goes on", async () => {
  const tenant = new TestTenant();
  for (let i = 0; i < 20; i++) await uploadHours(tenant);
  const first = await buildBucketIndex(tenant.bucket, TENANT, undefined, { nowMs: START_MS });
  const second = await buildBucketIndex(tenant.bucket, TENANT, first.index, { nowMs: START_MS });
  assert.deepEqual([first.unmeasured.size, second.unmeasured.size], [4, 0]);
});

for (const restarts of [true, false]) {
  test(`an ingested block that is narrowed in place keeps its range, restart: ${restarts}`, async () => {
    const tenant = new TestTenant();
    const ulid = await uploadHours(tenant, 4 * HOUR_MS);
    await createBucketId(tenant.bucket, "id");
    const stamp = await readStamp(tenant.bucket, TENANT);
    const [stamped] = (await tenant.blocks()).map((block) => withStamp(block, stamp));
    await editMeta(tenant, ulid, (meta) => Object.assign(meta.compaction, stamped?.compaction));
    const compactor = tenant.compactor();
    await settle(tenant, 1, compactor);
    await editMeta(tenant, ulid, (meta) => Object.assign(meta, { maxTime: hour(5).minTimeMs }));
    await deleteHour(tenant, 5);
    await settle(tenant, 4, restarts ? tenant.compactor() : compactor);
    assert.deepEqual(await liveCounts(tenant), { [A]: 60, [B]: 120 });
  });
}
