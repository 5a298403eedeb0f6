/** A block that comes back from a backup when the period of its resolution is over, beside copies that were cut since. */

import assert from "node:assert/strict";
import test from "node:test";
import { planBlocks } from "../../src/querier/sources/blocks/plan-blocks.ts";
import { cutChunks } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";
import { DAY_MS, HOUR_MS, START_MS, TestTenant } from "./fixture.ts";
import { addHourCopies } from "./lossy-copies.ts";
import { deleteSeries } from "./observed-round.ts";
import { compactAndClean, DAY, listing, uploadHours } from "./small-day.ts";
import { editMeta, putAll, saved, settle } from "./stored-data.ts";

async function downsampled(replicas = 1): Promise<TestTenant> {
  const tenant = new TestTenant();
  tenant.options = { ...tenant.options, retentionChangeDelayMs: tenant.options.deletionDelayMs };
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  tenant.afterCompaction = addHourCopies;
  for (let i = 0; i < replicas; i++) await uploadHours(tenant);
  await tenant.compactUntil(3);
  return tenant;
}

async function rawUlid(tenant: TestTenant): Promise<string> {
  const block = (await tenant.blocks()).find(({ thanos }) => thanos?.resolutionMs === 0);
  assert.ok(block);
  return block.ulid;
}

async function seriesCounts(tenant: TestTenant): Promise<number[]> {
  return (await tenant.blocks()).map(({ stats }) => stats.numSeries);
}

/** Series in each block that a query reads at 1 h: chosen by `auto`, then asked for. */
async function seriesRead(tenant: TestTenant): Promise<unknown[][]> {
  const { index } = await listing(tenant);
  const metas = await tenant.blocks({ withMarked: true });
  return [{ copiesUntilMs: Infinity }, {}].flatMap((choice) =>
    planBlocks(index, DAY, { resolutionMaxMs: HOUR_MS, ...choice }).blocks.map(({ block }) => [
      block.resolutionMs,
      metas.find(({ ulid }) => ulid === block.ulid)?.stats.numSeries,
    ]),
  );
}

test("a block from a backup brings back what a retention rule cut before it was corrected [slow]", async () => {
  const tenant = await downsampled();
  const backup = await saved(tenant, `t/${await rawUlid(tenant)}/`);
  tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
  for (const selector of ['{job="a"}', '{job="debug"}']) {
    const compactorSeriesRetention = [{ selector, periodMs: DAY_MS }];
    tenant.limits = { ...tenant.limits, compactorSeriesRetention };
    await settle(tenant, 2);
  }
  assert.deepEqual(await seriesCounts(tenant), [1, 1]);
  await putAll(tenant, backup);
  assert.deepEqual(await seriesRead(tenant), Array(2).fill([0, 2]));
  await settle(tenant, 1);
  assert.deepEqual(await seriesCounts(tenant), [2, 2]);
  assert.deepEqual(await seriesRead(tenant), Array(2).fill([HOUR_MS, 2]));
});

test("an expired block stays marked while series are deleted from its copy [slow]", async () => {
  const tenant = await downsampled();
  tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
  await compactAndClean(tenant);
  for (const selector of ['{job="a"}', '{job="c"}']) {
    await deleteSeries(tenant, selector, 0, DAY_MS);
    await compactAndClean(tenant);
    assert.deepEqual(await seriesCounts(tenant), [1, 1]);
  }
});

for (const selectors of [[], ['{job="debug"}']]) {
  test(`a merged block that is uploaded again replaces its cut copies (rules: ${selectors.length}) [slow]`, async () => {
    const tenant = await downsampled(2);
    const { limits } = tenant;
    const merged = await rawUlid(tenant);
    const backup = await saved(tenant, `t/${merged}/`);
    const compactorSeriesRetention = [{ selector: '{job="a"}', periodMs: DAY_MS }];
    tenant.limits = { ...limits, compactorRetentionRawMs: DAY_MS, compactorSeriesRetention };
    await settle(tenant, 2);
    assert.deepEqual(await seriesCounts(tenant), [1, 1]);
    // With a rule in force, the block is rewritten before it is downsampled.
    tenant.limits = {
      ...limits,
      compactorSeriesRetention: selectors.map((selector) => ({ selector, periodMs: DAY_MS })),
    };
    await putAll(tenant, backup);
    // An upload resets the history.
    await editMeta(tenant, merged, (meta) => {
      Object.assign(meta, { muninn: undefined, compaction: { level: 1, sources: [merged] } });
    });
    await settle(tenant, 2);
    assert.deepEqual(await seriesCounts(tenant), [2, 2, 2]);
  });
}

for (const hours of [2, 4]) {
  test(`a restored block and the copies of a later merge of ${hours} h are both read [slow]`, async () => {
    const tenant = await downsampled();
    const { limits } = tenant;
    const backup = await saved(tenant, `t/${await rawUlid(tenant)}/`);
    const late = (job: string) => ({
      labels: { __name__: "up", job },
      chunks: cutChunks(columnsOf([[START_MS, 1]])),
    });
    await tenant.upload([late("c"), late("d")], { fromMs: 0, toMs: hours * HOUR_MS });
    await tenant.compactUntil(0);
    const compactorSeriesRetention = [{ selector: '{job="a"}', periodMs: DAY_MS }];
    tenant.limits = { ...limits, compactorRetentionRawMs: DAY_MS, compactorSeriesRetention };
    await settle(tenant, 3);
    assert.deepEqual(await seriesCounts(tenant), [3, 3]);
    tenant.limits = limits;
    await putAll(tenant, backup);
    await settle(tenant, 2);
    const { index } = await listing(tenant);
    const firstHour = { minTimeMs: START_MS, maxTimeMs: START_MS + HOUR_MS };
    const { blocks } = planBlocks(index, firstHour, { resolutionMaxMs: 0 });
    assert.deepEqual(
      blocks.map(({ block }) => (block.isLossless ? "lossless" : `${block.resolutionMs}`)).sort(),
      ["0", "lossless"],
    );
    // Only the restored block has job a, and only the others have c and d.
    const read = await seriesRead(tenant);
    assert.deepEqual(
      read.map(([, series]) => Number(series)).sort((a, b) => a - b),
      [2, 2, 3, 3],
    );
  });
}

test("the copies of a block that names no sources are read", async () => {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  tenant.afterCompaction = addHourCopies;
  await editMeta(tenant, await uploadHours(tenant), (meta) => {
    meta.compaction.sources = [];
  });
  await tenant.compactUntil(3);
  assert.deepEqual(await seriesRead(tenant), Array(2).fill([HOUR_MS, 2]));
});
