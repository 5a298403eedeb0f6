/** Proof is about the content that a job read, not about a ULID. */

import assert from "node:assert/strict";
import test from "node:test";
import { folderFor } from "../../src/blocks/layout.ts";
import { planBlocks } from "../../src/querier/sources/blocks/plan-blocks.ts";
import type { BlockMeta } from "../../src/tsdb/block/block-meta.ts";
import { text } from "../blocks/bucket-fixture.ts";
import { cutChunks } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";
import { addHourCopies } from "./lossy-copies.ts";
import { deleteSeries } from "./observed-round.ts";
import { compactAndClean, DAY, listing, uploadHours } from "./small-day.ts";
import { A, B, editMeta, liveCounts, putAll, saved, settle } from "./stored-data.ts";

const C = "__name__=up,job=c";
const FIVE_MINUTES_MS = 300_000;

function relabel(tenant: TestTenant, ulid: string, env: string): Promise<void> {
  return editMeta(tenant, ulid, (meta) => {
    meta.thanos.labels = { env };
  });
}

async function blocksAt(tenant: TestTenant, resolutionMs: number): Promise<BlockMeta[]> {
  return (await tenant.blocks()).filter(({ thanos }) => thanos?.resolutionMs === resolutionMs);
}

async function seriesCountsAt(tenant: TestTenant, resolutionMs: number): Promise<number[]> {
  return (await blocksAt(tenant, resolutionMs)).map(({ stats }) => stats.numSeries);
}

/** Overwrites the block with one that has these series in the first two hours. */
async function replaceFiles(
  tenant: TestTenant,
  ulid: string,
  jobs: readonly string[],
  resolutionMs = 0,
): Promise<void> {
  const other = new TestTenant();
  const samples = Array.from({ length: 120 }, (_, i) => [START_MS + i * 60_000, i] as const);
  const chunks = cutChunks(columnsOf(samples));
  const series = jobs.map((job) => ({ labels: { __name__: "up", job }, chunks }));
  await other.upload(series, { fromMs: 0, toMs: 2 * HOUR_MS });
  other.limits = { ...other.limits, compactorDownsamplingEnabled: true };
  if (resolutionMs > 0) await other.compactUntil(1);
  const [{ ulid: from }] = (await blocksAt(other, resolutionMs)) as [BlockMeta];
  await tenant.clock.advance(1000);
  for (const [key, bytes] of await saved(other, `${folderFor(TENANT, resolutionMs)}/${from}/`)) {
    const isMeta = key.endsWith("meta.json");
    const body = isMeta ? text(new TextDecoder().decode(bytes).replaceAll(from, ulid)) : bytes;
    await tenant.bucket.put(key.replace(from, ulid), body);
  }
}

const REMOVALS: Record<string, (tenant: TestTenant) => Promise<void>> = {
  "a series deletion": (tenant) => deleteSeries(tenant, '{env="dev"}', 0, DAY_MS),
  "series retention": async (tenant) => {
    const compactorSeriesRetention = [{ selector: '{env="dev"}', periodMs: DAY_MS }];
    tenant.limits = { ...tenant.limits, compactorSeriesRetention };
  },
};

for (const [what, remove] of Object.entries(REMOVALS)) {
  test(`a block that ${what} emptied comes back when its label is corrected [slow]`, async () => {
    const tenant = new TestTenant();
    const ulid = await uploadHours(tenant);
    await relabel(tenant, ulid, "dev");
    await tenant.clock.advance(2 * DAY_MS);
    await remove(tenant);
    await compactAndClean(tenant);
    assert.deepEqual(await liveCounts(tenant), {});
    await relabel(tenant, ulid, "prod");
    await settle(tenant, 9);
    assert.deepEqual(await liveCounts(tenant), { [A]: 120, [B]: 120 });
  });
}

async function merged(): Promise<{ tenant: TestTenant; source: string }> {
  const tenant = new TestTenant();
  const source = await uploadHours(tenant);
  await uploadHours(tenant, 2 * HOUR_MS);
  await tenant.compactUntil(1);
  return { tenant, source };
}

test("a marked source whose files are replaced is merged again", async () => {
  const { tenant, source } = await merged();
  await replaceFiles(tenant, source, ["a", "b", "c"]);
  await settle(tenant);
  assert.deepEqual(await liveCounts(tenant), { [A]: 240, [B]: 240, [C]: 120 });
  assert.equal((await tenant.blocks({ withMarked: true })).length, 1);
});

test("marked sources come back when the files of their successor are replaced", async () => {
  const { tenant } = await merged();
  const [{ ulid, maxTimeMs }] = (await tenant.blocks()) as [BlockMeta];
  await replaceFiles(tenant, ulid, ["c"]);
  await editMeta(tenant, ulid, (meta) => {
    meta.maxTime = maxTimeMs;
  });
  await settle(tenant);
  assert.deepEqual(await liveCounts(tenant), { [A]: 240, [B]: 240, [C]: 120 });
});

test("new modification times and another spelling of meta.json void no mark", async () => {
  const { tenant, source } = await merged();
  const live = await tenant.blocks();
  await tenant.clock.advance(HOUR_MS);
  await putAll(tenant, await saved(tenant, "t/"));
  await editMeta(tenant, source, (meta) => {
    meta.thanos.labels = { __org_id__: TENANT };
  });
  await settle(tenant);
  assert.deepEqual(await tenant.blocks({ withMarked: true }), live);
});

async function downsampled(): Promise<{ tenant: TestTenant; raw: string }> {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  tenant.afterCompaction = addHourCopies;
  const raw = await uploadHours(tenant);
  await tenant.compactUntil(1);
  return { tenant, raw };
}

/** The number of series that a query of 1 h data returns. */
async function queriedSeries(tenant: TestTenant): Promise<number> {
  const { index } = await listing(tenant);
  const { blocks } = planBlocks(index, DAY, { resolutionMaxMs: HOUR_MS });
  const metas = await tenant.blocks({ withMarked: true });
  const read = metas.filter(({ ulid }) => blocks.some(({ block }) => block.ulid === ulid));
  return Math.max(...read.map(({ stats }) => stats.numSeries));
}

test("queries prefer a block whose files were replaced to its old copies", async () => {
  const { tenant, raw } = await downsampled();
  await replaceFiles(tenant, raw, ["a", "b", "c"]);
  assert.equal(await queriedSeries(tenant), 3);
});

for (const [when, expiring] of [
  ["before it expires", []],
  ["after it has expired", [0]],
  ["after it and its 5 m copy have expired", [0, FIVE_MINUTES_MS]],
] as [string, number[]][]) {
  test(`a raw block whose files are replaced ${when} is downsampled again [slow]`, async () => {
    const { tenant, raw } = await downsampled();
    const keeps5m = !expiring.includes(FIVE_MINUTES_MS);
    const compactorRetention5mMs = keeps5m ? 0 : DAY_MS;
    tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS, compactorRetention5mMs };
    if (expiring.length > 0) await compactAndClean(tenant);
    for (const resolutionMs of expiring) assert.deepEqual(await blocksAt(tenant, resolutionMs), []);
    await replaceFiles(tenant, raw, ["a", "b", "c"]);
    await compactAndClean(tenant);
    assert.equal(await queriedSeries(tenant), 3);
    await settle(tenant, 18);
    assert.equal(await queriedSeries(tenant), 3);
    assert.deepEqual(await seriesCountsAt(tenant, 0), []);
    assert.deepEqual(await seriesCountsAt(tenant, FIVE_MINUTES_MS), keeps5m ? [3] : []);
    assert.deepEqual(await seriesCountsAt(tenant, HOUR_MS), [3]);
  });
}

test("a replaced copy whose files are replaced is not marked again by its successor's record [slow]", async () => {
  const { tenant, raw } = await downsampled();
  const [{ ulid }] = (await blocksAt(tenant, FIVE_MINUTES_MS)) as [BlockMeta];
  await replaceFiles(tenant, raw, ["a"]);
  await tenant.clock.advance(HOUR_MS);
  await compactAndClean(tenant);
  assert.deepEqual(await seriesCountsAt(tenant, FIVE_MINUTES_MS), [1]);
  await replaceFiles(tenant, ulid, ["a", "b", "c"], FIVE_MINUTES_MS);
  await settle(tenant);
  assert.deepEqual(
    (await seriesCountsAt(tenant, FIVE_MINUTES_MS)).sort((a, b) => a - b),
    [1, 3],
  );
});
