/** An external label that is corrected in only some of the blocks that share an ancestor. */

import assert from "node:assert/strict";
import test from "node:test";
import { readDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import type { BlockMeta } from "../../src/tsdb/block/block-meta.ts";
import { blocksQueryable, DAY_MS, HOUR_MS, TENANT, TestTenant } from "./fixture.ts";
import { addHourCopies } from "./lossy-copies.ts";
import { deleteSeries } from "./observed-round.ts";
import { DAY, sampleCounts, uploadHours } from "./small-day.ts";
import { relabel, relabelAll, settle } from "./stored-data.ts";

/** Two marked sources, their merged block and its two copies. */
async function compacted(): Promise<TestTenant> {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  tenant.afterCompaction = addHourCopies;
  await uploadHours(tenant);
  await uploadHours(tenant, 2 * HOUR_MS);
  await relabelAll(tenant, "dev");
  await tenant.compactUntil(1);
  await tenant.clock.advance(1000);
  return tenant;
}

/** Whether queries warn, and whether the compactor's page reports it. */
async function reported(tenant: TestTenant): Promise<boolean[]> {
  const { warnings = [] } = await blocksQueryable(tenant).select(TENANT, DAY);
  const { pauseReasons } = await tenant.compactor().plannedJobs(TENANT);
  return [
    warnings.some((warning) => /other external labels/.test(warning)),
    pauseReasons.some(({ reason }) => reason === "labels"),
  ];
}

const EDITED: Record<string, (block: BlockMeta) => boolean> = {
  "the merged block": ({ thanos, origin }) => thanos?.resolutionMs === 0 && origin !== undefined,
  "the 1 h copy": ({ thanos }) => thanos?.resolutionMs === HOUR_MS,
  "all but the copies": ({ thanos }) => thanos?.resolutionMs === 0,
  "all but the marked sources": ({ origin }) => origin !== undefined,
};

for (const [what, isEdited] of Object.entries(EDITED)) {
  test(`a label corrected in ${what} is reported, and a deletion waits for the rest [slow]`, async () => {
    const tenant = await compacted();
    const compactor = tenant.compactor();
    await compactor.clean();
    for (const block of (await tenant.blocks({ withMarked: true })).filter(isEdited)) {
      await relabel(tenant, block, "prod");
    }
    await compactor.clean();
    assert.deepEqual(await reported(tenant), [true, true]);
    await deleteSeries(tenant, '{env="prod",job="a"}', 0, DAY_MS);
    await settle(tenant, 3, compactor);
    assert.deepEqual(await reported(tenant), [true, true]);
    assert.equal((await readDeletions(tenant.bucket, TENANT)).length, 1);

    await relabelAll(tenant, "prod");
    await settle(tenant, 4, compactor);
    assert.deepEqual(await reported(tenant), [false, false]);
    assert.deepEqual(await readDeletions(tenant.bucket, TENANT), []);
    assert.deepEqual(await sampleCounts(blocksQueryable(tenant)), [240]);
    assert.deepEqual(
      (await tenant.blocks()).map(({ stats }) => stats.numSeries),
      [1, 1, 1],
    );
  });
}

test("blocks of the same time with other labels and no common ancestor are not reported", async () => {
  const tenant = await compacted();
  await uploadHours(tenant);
  await settle(tenant, 2);
  assert.deepEqual(await reported(tenant), [false, false]);
});
