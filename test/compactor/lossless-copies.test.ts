/** When lossless copies are made, merged and split, and which blocks queries read meanwhile. */
import assert from "node:assert/strict";
import test from "node:test";
import { decodeBucketIndex, encodeBucketIndex } from "../../src/blocks/bucket-index-json.ts";
import { resolutionOf } from "../../src/compactor/plan/stream.ts";
import { finestBlocks, planBlocks } from "../../src/querier/sources/blocks/plan-blocks.ts";
import type { BlockMeta } from "../../src/tsdb/block/block-meta.ts";
import { isLossless } from "../../src/tsdb/block/lossless.ts";
import { text } from "../blocks/bucket-fixture.ts";
import { tombstonesOfAll } from "../lifecycle/samples.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import { blocksQueryable, DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";
import { addLossyCopies } from "./lossy-copies.ts";
import { deleteSeries } from "./observed-round.ts";
import { compactAndClean, DAY, listing, uploadHours } from "./small-day.ts";
import { flipByte, settle } from "./stored-data.ts";

/** Day 26 is the first of a 32-day window, and days 2 to 9 are an 8-day window. */
const WEEK = [2, 3, 4, 5, 6, 7, 8, 9];
const ALL = { ...DAY, maxTimeMs: START_MS + 400 * DAY_MS };

async function tenantWith(days: readonly number[], untilDay: number): Promise<TestTenant> {
  const tenant = new TestTenant();
  tenant.options = { ...tenant.options, retentionChangeDelayMs: tenant.options.deletionDelayMs };
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  for (const day of days) await uploadHours(tenant, day * DAY_MS);
  await tenant.clock.advance(untilDay * DAY_MS);
  return tenant;
}

async function mergedWeek(): Promise<TestTenant> {
  const tenant = await tenantWith(WEEK, 11);
  await settle(tenant, 2);
  assert.deepEqual(await copies(tenant), ["lossless 2-9"]);
  return tenant;
}

const dayOf = (timeMs: number): number => Math.floor((timeMs - START_MS) / DAY_MS);

function nameOf(block: BlockMeta): string {
  const kind = isLossless(block) ? "lossless" : `${resolutionOf(block) / 60_000}m`;
  return `${kind} ${dayOf(block.minTimeMs)}-${dayOf(block.maxTimeMs - 1)}`;
}

async function copies(tenant: TestTenant): Promise<string[]> {
  const blocks = (await tenant.blocks()).filter((block) => resolutionOf(block) > 0);
  return blocks.sort((a, b) => a.minTimeMs - b.minTimeMs).map(nameOf);
}

async function rawCount(tenant: TestTenant): Promise<number> {
  return (await tenant.blocks()).filter((block) => resolutionOf(block) === 0).length;
}

/** Through the bucket index's JSON. */
async function indexOf(tenant: TestTenant) {
  const { index } = await listing(tenant);
  assert.deepEqual(
    (await decodeBucketIndex(await encodeBucketIndex(index), "")).blocks.map((one) => one.members),
    index.blocks
      .toSorted((a, b) => Math.sign(a.resolutionMs) - Math.sign(b.resolutionMs))
      .map((one) => one.members),
  );
  return index;
}

function texts(chosen: ReturnType<typeof finestBlocks>): string[] {
  return chosen
    .toSorted((a, b) => a.minTimeMs - b.minTimeMs)
    .map(({ block, minTimeMs, maxTimeMs, isCut }) => {
      const kind = block.isLossless ? "lossless" : "block";
      return `${kind}@${block.resolutionMs} ${dayOf(minTimeMs)}-${dayOf(maxTimeMs)}${isCut ? " cut" : ""}`;
    });
}

async function read(tenant: TestTenant, range = ALL, resolutionMaxMs = 0): Promise<string[]> {
  return texts(planBlocks(await indexOf(tenant), range, { resolutionMaxMs }).blocks);
}

async function counts(tenant: TestTenant): Promise<number[]> {
  const set = await blocksQueryable(tenant).select(TENANT, ALL);
  return Object.values(readSeriesSet(set)).map(({ length }) => length);
}

test("a day gets one lossless copy, which long queries read as raw data at any resolution", async () => {
  const tenant = await tenantWith([0], 2);
  await settle(tenant, 1);
  assert.deepEqual(await copies(tenant), ["lossless 0-0"]);
  for (const resolutionMaxMs of [0, 300_000, HOUR_MS]) {
    assert.deepEqual(await read(tenant, ALL, resolutionMaxMs), ["lossless@0 0-0"]);
  }
  assert.deepEqual(await read(tenant, { ...ALL, maxTimeMs: START_MS + HOUR_MS }), ["block@0 0-0"]);
  assert.deepEqual(await counts(tenant), [120, 120]);
});

test("an expired raw block goes once it has a copy", async () => {
  const tenant = await tenantWith([0], 3);
  tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
  await settle(tenant, 4);
  assert.deepEqual([await copies(tenant), await rawCount(tenant)], [["lossless 0-0"], 0]);
  assert.equal(
    planBlocks(await indexOf(tenant), ALL, { resolutionMaxMs: 0 }).lacksRawUntilMs,
    undefined,
  );
  assert.deepEqual(await counts(tenant), [120, 120]);
});

test("an old 5 m copy is replaced where its raw block exists, and is read where it is all that is left [slow]", async () => {
  const tenant = await tenantWith([2], 0);
  const lost = await uploadHours(tenant, 3 * DAY_MS);
  await addLossyCopies(tenant);
  for (const key of await tenant.keys()) if (key.includes(lost)) await tenant.bucket.delete(key);
  await tenant.clock.advance(11 * DAY_MS);
  tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
  await settle(tenant, 2);
  assert.deepEqual((await copies(tenant)).sort(), ["5m 3-3", "60m 2-2", "60m 3-3", "lossless 2-2"]);
  assert.deepEqual(await read(tenant), ["lossless@0 2-2", "block@300000 3-3"]);
  assert.deepEqual(await read(tenant, ALL, HOUR_MS), ["block@3600000 2-2", "block@3600000 3-3"]);
});

test("a copy that expires needs a 1 h copy only if its raw block does not stay [slow]", async () => {
  const tenant = await tenantWith([0], 2);
  await settle(tenant, 1);
  tenant.limits = { ...tenant.limits, compactorRetention5mMs: DAY_MS };
  await settle(tenant, 2);
  assert.deepEqual([await copies(tenant), await rawCount(tenant)], [[], 1]);
  tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
  await settle(tenant, 2);
  assert.deepEqual([await copies(tenant), await rawCount(tenant)], [["60m 0-0"], 0]);
});

test("a backlog is merged into the longest windows at once [slow]", async () => {
  const days = [26, 27, 40, 57, 58, 59, 65, 66, 67, 70];
  const tenant = await tenantWith(days, 72);
  const compactor = tenant.compactor();
  await settle(tenant, 1, compactor);
  const wanted = ["26-57", "58-65", "66-67", "70-70"];
  assert.deepEqual(
    await copies(tenant),
    wanted.map((range) => `lossless ${range}`),
  );
  assert.deepEqual(
    await read(tenant),
    wanted.map((range) => `lossless@0 ${range}`),
  );
  assert.equal(compactor.status.finished.filter(({ job }) => job.kind === "merge").length, 3);
  assert.deepEqual(await counts(tenant), [1200, 1200]);
});

test("tombstones cut their day out of a merged copy at once, and for good when the raw block expires [slow]", async () => {
  const tenant = await mergedWeek();
  const raw = (await tenant.blocks()).find((block) => nameOf(block) === "0m 5-5");
  const index = await tenant.bucket.get(`t/${raw?.ulid}/index`, 2 ** 20);
  await tenant.bucket.put(`t/${raw?.ulid}/tombstones`, tombstonesOfAll(index));
  assert.deepEqual(await read(tenant), ["lossless@0 2-4 cut", "block@0 5-5", "lossless@0 6-9 cut"]);
  tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
  await settle(tenant, 2);
  assert.deepEqual([await copies(tenant), await rawCount(tenant)], [["lossless 2-9"], 0]);
  assert.deepEqual(await counts(tenant), [840, 840]);
});

for (const isExpired of [false, true]) {
  test(`late samples join a merged copy ${isExpired ? "after" : "before"} their raw day has expired [slow]`, async () => {
    const tenant = await mergedWeek();
    if (isExpired) tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
    await settle(tenant, 2);
    await uploadHours(tenant, 5 * DAY_MS + 4 * HOUR_MS);
    await tenant.compactor().clean();
    assert.deepEqual(await counts(tenant), [1080, 1080]);
    await settle(tenant, 3);
    assert.deepEqual(await read(tenant), ["lossless@0 2-9"]);
    assert.deepEqual(await counts(tenant), [1080, 1080]);
  });
}

test("a series deletion reaches a merged copy that is all that is left, and ends [slow]", async () => {
  const tenant = await mergedWeek();
  tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
  await settle(tenant, 2);
  await deleteSeries(tenant, '{job="a"}', 4 * DAY_MS, 4 * DAY_MS + HOUR_MS - 1);
  await settle(tenant, 3);
  assert.deepEqual((await tenant.blocks({ withMarked: true })).map(nameOf), ["lossless 2-9"]);
  const list = await tenant.bucket.get("t/series-deletions.json", 2 ** 20);
  assert.doesNotMatch(new TextDecoder().decode(list), /job=/);
  assert.deepEqual(await counts(tenant), [900, 960]);
});

test("retention takes single days out of a merged copy [slow]", async () => {
  const tenant = await mergedWeek();
  const periodMs = tenant.clock.nowMs() - START_MS - 4 * DAY_MS;
  tenant.limits = { ...tenant.limits, compactorBlocksRetentionPeriodMs: periodMs };
  await compactAndClean(tenant);
  assert.deepEqual(await copies(tenant), ["lossless 4-5", "lossless 6-7", "lossless 8-9"]);
});

test("raw blocks are read in place of a damaged copy, which is made again once it is marked [slow]", async () => {
  const tenant = await mergedWeek();
  const { ulid } = (await tenant.blocks()).find(isLossless) as BlockMeta;
  const raw = WEEK.map((day) => `block@0 ${day}-${day}`);
  const plan = planBlocks(await indexOf(tenant), ALL, { resolutionMaxMs: 0 }, new Set([ulid]));
  assert.deepEqual([texts(plan.blocks), plan.lost], [raw, []]);
  await flipByte(tenant, `t/downsampled/${ulid}/chunks/000001`);
  const mark = { id: ulid, version: 1, reason: "critical", no_compact_time: 1 };
  await tenant.bucket.put(`t/downsampled/${ulid}/no-compact-mark.json`, text(JSON.stringify(mark)));
  assert.deepEqual(await read(tenant), raw);
  tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
  await settle(tenant, 3);
  assert.equal(await rawCount(tenant), 0);
  assert.deepEqual(await counts(tenant), [960, 960]);
});

test("a plan says so if a copy that is gone had the only samples of a day [slow]", async () => {
  const tenant = await mergedWeek();
  const periodMs = tenant.clock.nowMs() - START_MS - 8 * DAY_MS;
  tenant.limits = { ...tenant.limits, compactorRetentionRawMs: periodMs };
  await settle(tenant, 1);
  await tenant.compactor().clean();
  const index = await indexOf(tenant);
  const { ulid } = (await tenant.blocks()).find(isLossless) as BlockMeta;
  assert.deepEqual(planBlocks(index, ALL, { resolutionMaxMs: 0 }, new Set([ulid])).lost, [ulid]);
  assert.deepEqual(texts(finestBlocks(index, ALL)), ["lossless@0 2-8 cut", "block@0 9-9"]);
});
