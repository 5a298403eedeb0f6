/** Tombstones, marks, retention and deletions, from the bucket to the query. */

import assert from "node:assert/strict";
import test from "node:test";
import { Registry } from "prom-client";
import { BUCKET_INDEXES_DEFAULTS, BucketIndexes } from "../../src/blocks/bucket-indexes.ts";
import { DeletedTenants } from "../../src/blocks/deleted-tenants.ts";
import { openRemoteBlock } from "../../src/blocks/remote-block.ts";
import type { Limits } from "../../src/model/limits.ts";
import { formatTombstones } from "../../src/tsdb/block/tombstones.ts";
import { text } from "../blocks/bucket-fixture.ts";
import { newGateway, UP } from "../store-gateway/gateway-fixture.ts";
import { SILENT } from "../testkit/loggers.ts";
import { writeTenantDeletion } from "../testkit/marks.ts";
import { blocksQueryable, DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";
import { addHourCopies } from "./lossy-copies.ts";
import { compactAndClean, DAY, sampleCounts, uploadHours } from "./small-day.ts";

async function withBlock(limits: Partial<Limits> = {}) {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, ...limits };
  const block = await uploadHours(tenant);
  await tenant.clock.advance(3 * DAY_MS);
  return { tenant, block, queryable: blocksQueryable(tenant) };
}

/** Deletes the first minutes of each series. meta.json does not mention the file. */
async function putTombstones(
  { bucket }: TestTenant,
  block: string,
  minutes: readonly number[],
): Promise<void> {
  const refs = await (await openRemoteBlock(bucket, TENANT, block)).refs(UP);
  const ranges = minutes.map(
    (count, i) =>
      [refs[i] ?? 0, [{ minTimeMs: 0, maxTimeMs: START_MS + count * 60_000 - 1 }]] as const,
  );
  await bucket.put(`t/${block}/tombstones`, formatTombstones(new Map(ranges)));
}

test("tombstones apply when they appear, change and go, whatever the store-gateway has cached", async () => {
  const { tenant, block, queryable } = await withBlock();
  const compactor = tenant.compactor();
  const countsWith = async (minutes: readonly number[]): Promise<number[]> => {
    await putTombstones(tenant, block, minutes);
    await tenant.clock.advance(HOUR_MS);
    await compactor.clean();
    return sampleCounts(queryable);
  };
  assert.deepEqual(await sampleCounts(queryable), [120, 120]);
  assert.deepEqual(await countsWith([10]), [110, 120]);
  assert.deepEqual(await countsWith([120, 30]), [90]);
  const request = { ...DAY, matcherSets: [UP], limit: 0, seriesMax: 0 };
  assert.equal((await queryable.series(TENANT, request)).seriesCount, 1);
  assert.deepEqual(await queryable.labelValues(TENANT, "job", request), ["b"]);
  const sharded = { ...DAY, shard: { index: 0, count: 1 } };
  assert.equal((await queryable.select(TENANT, sharded)).seriesCount, 1);
  assert.deepEqual(await countsWith([]), [120, 120]);
  assert.equal((await queryable.select(TENANT, sharded)).seriesCount, 2);
});

test("a store-gateway finds the tombstones of a block that is not indexed; damaged ones fail by name", async () => {
  const { tenant, block, queryable } = await withBlock();
  await putTombstones(tenant, block, [120]);
  const { answer } = await newGateway(tenant).gateway.select(TENANT, { ...DAY, blocks: [block] });
  assert.equal(answer.seriesCount, 1);
  await tenant.bucket.put(`t/${block}/tombstones`, text("not a list of tombstones"));
  await assert.rejects(sampleCounts(queryable), new RegExp(`${block}/tombstones`));
});

test("downsampled blocks are made again, once, when their source gets tombstones", async () => {
  const { tenant, block } = await withBlock({ compactorDownsamplingEnabled: true });
  await compactAndClean(tenant);
  await addHourCopies(tenant);
  await putTombstones(tenant, block, [120]);
  await tenant.compactUntil(0);
  const blocks = await tenant.blocks();
  assert.deepEqual(
    blocks.map(({ stats }) => stats.numSeries),
    [2, 1, 1],
  );
  await tenant.compactUntil(0);
  assert.deepEqual(await tenant.blocks(), blocks);
});

test("tombstones that arrive during a merge are applied", async () => {
  const { tenant, block, queryable } = await withBlock();
  const second = await uploadHours(tenant, 2 * HOUR_MS);
  tenant.bucket.before = async ({ key }) => {
    if (key !== `t/${second}/index`) return;
    tenant.bucket.before = () => undefined;
    await putTombstones(tenant, block, [10]);
  };
  await tenant.compactUntil(0);
  assert.equal((await tenant.blocks()).length, 1);
  assert.deepEqual(await sampleCounts(queryable), [230, 240]);
});

test("tombstones that arrive while a merge uploads its result are applied", async () => {
  const { tenant, block, queryable } = await withBlock();
  const second = await uploadHours(tenant, 2 * HOUR_MS);
  tenant.bucket.before = async ({ key }) => {
    if (!key.endsWith("/index") || key.includes(block) || key.includes(second)) return;
    tenant.bucket.before = () => undefined;
    await putTombstones(tenant, block, [10]);
  };
  await tenant.compactUntil(0);
  assert.deepEqual(await sampleCounts(queryable), [230, 240]);
});

for (const isLate of [false, true]) {
  test(`tombstones are reported once if they came too late for a merge (late: ${isLate})`, async () => {
    const { tenant, block } = await withBlock();
    await uploadHours(tenant, 2 * HOUR_MS);
    await tenant.clock.advance(DAY_MS);
    const warnings: unknown[] = [];
    tenant.logger = { ...SILENT, warn: (fields: unknown) => void warnings.push(fields) };
    const compactor = tenant.compactor();
    await putTombstones(tenant, block, [10]);
    await compactor.compact();
    assert.equal((await tenant.blocks()).length, 1);
    if (isLate) await putTombstones(tenant, block, [10, 10]);
    await compactor.clean();
    await compactor.clean();
    assert.deepEqual(warnings, isLate ? [{ user: TENANT, block }] : []);
  });
}

test("Thanos' deletion mark, added to an indexed block, hides it after an hour and deletes it after the delay", async () => {
  const { tenant, block, queryable } = await withBlock();
  const compactor = tenant.compactor();
  await compactor.clean();
  const mark = { id: block, version: 1, deletion_time: tenant.clock.nowMs() / 1000 };
  await tenant.bucket.put(`t/${block}/deletion-mark.json`, text(JSON.stringify(mark)));
  await compactor.clean();
  await tenant.clock.advance(HOUR_MS - 1);
  assert.deepEqual(await sampleCounts(queryable), [120, 120]);
  await tenant.clock.advance(1);
  assert.deepEqual(await sampleCounts(queryable), []);
  await tenant.clock.advance(11 * HOUR_MS);
  await compactor.clean();
  assert.deepEqual(await tenant.keys(), ["t/bucket-index.json.gz"]);
});

test("Thanos' no-compact and no-downsample marks hold until they are removed, and raw retention waits", async () => {
  const { tenant, block } = await withBlock({
    compactorDownsamplingEnabled: true,
    compactorRetentionRawMs: DAY_MS,
  });
  const second = await uploadHours(tenant, 2 * HOUR_MS);
  await tenant.clock.advance(HOUR_MS);
  const compactor = tenant.compactor();
  const jobs = async () => (await compactor.plannedJobs(TENANT)).jobs.map(({ kind }) => kind);
  assert.deepEqual(await jobs(), ["merge"]);
  await tenant.bucket.put(`t/${block}/no-compact-mark.json`, text("{}"));
  assert.deepEqual(await jobs(), ["downsample"]);
  await tenant.bucket.put(`t/${second}/no-downsample-mark.json`, text("{}"));
  assert.deepEqual(await jobs(), []);
  await compactor.clean();
  await tenant.bucket.delete(`t/${block}/no-compact-mark.json`);
  assert.deepEqual(await jobs(), ["merge"]);
});

const RETENTIONS: Readonly<Record<string, Partial<Limits>>> = {
  everything: { compactorBlocksRetentionPeriodMs: DAY_MS },
  resolutions: {
    compactorRetentionRawMs: DAY_MS,
    compactorRetention5mMs: DAY_MS,
    compactorRetention1hMs: DAY_MS,
  },
  series: { compactorSeriesRetention: [{ selector: "up", periodMs: DAY_MS }] },
};

for (const [kind, limits] of Object.entries(RETENTIONS)) {
  test(`expired blocks are not queried while they wait for deletion: ${kind}`, async () => {
    const { tenant, queryable } = await withBlock({ compactorDownsamplingEnabled: true });
    await compactAndClean(tenant);
    await addHourCopies(tenant);
    assert.deepEqual(await sampleCounts(queryable), [120, 120]);
    tenant.limits = { ...tenant.limits, ...limits };
    await compactAndClean(tenant);
    await tenant.clock.advance(HOUR_MS);
    assert.equal((await tenant.blocks({ withMarked: true })).length, 3);
    assert.equal((await queryable.select(TENANT, DAY)).seriesCount, 0);
  });
}

test("a deleted tenant has no blocks from the request on, and can start again", async () => {
  const { tenant } = await withBlock();
  const deps = { bucket: tenant.bucket, clock: tenant.clock, logger: SILENT };
  const deletedTenants = new DeletedTenants(deps);
  const indexes = new BucketIndexes(BUCKET_INDEXES_DEFAULTS, {
    ...deps,
    deletedTenants,
    registry: new Registry(),
  });
  assert.equal((await indexes.get(TENANT)).blocks.length, 1);
  const requestedAtMs = tenant.clock.nowMs();
  await writeTenantDeletion(tenant.bucket, TENANT, { requestedAtMs });
  await deletedTenants.record(TENANT, requestedAtMs);
  assert.deepEqual((await indexes.getSoon(TENANT))?.blocks, []);
  await tenant.compactUntil(0);
  await tenant.compactUntil(0);
  const block = await uploadHours(tenant);
  assert.deepEqual(
    (await indexes.get(TENANT)).blocks.map((one) => one.ulid),
    [block],
  );
});

test("copies from before tombstones are replaced, however many merges came in between [slow]", async () => {
  const tenant = new TestTenant();
  const limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  tenant.limits = limits;
  tenant.afterCompaction = addHourCopies;
  const block = await uploadHours(tenant);
  await tenant.compactUntil(3);
  tenant.limits = { ...limits, compactorDownsamplingEnabled: false };
  await putTombstones(tenant, block, [60]);
  for (const hour of [2, 4, 6]) {
    await uploadHours(tenant, hour * HOUR_MS);
    await tenant.compactUntil(0);
  }
  tenant.limits = limits;
  await tenant.compactUntil(0);
  const blocks = await tenant.blocks();
  assert.deepEqual(
    blocks.map(({ maxTimeMs }) => maxTimeMs - START_MS),
    [8 * HOUR_MS, 8 * HOUR_MS, 8 * HOUR_MS],
  );
});
