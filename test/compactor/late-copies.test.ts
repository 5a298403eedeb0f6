/** A copy that has yet to be made again after an edit must not change what the raw block answers. */

import assert from "node:assert/strict";
import test from "node:test";
import { queryFixture } from "../querier/query-fixture.ts";
import { blocksQueryable, DAY_MS, HOUR_MS, START_MS, TestTenant } from "./fixture.ts";
import { addHourCopies } from "./lossy-copies.ts";
import { deleteSeries } from "./observed-round.ts";
import { uploadHours } from "./small-day.ts";
import { settle } from "./stored-data.ts";

async function downsampledDay(): Promise<TestTenant> {
  const tenant = new TestTenant();
  tenant.options = { ...tenant.options, retentionChangeDelayMs: tenant.options.deletionDelayMs };
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  tenant.afterCompaction = addHourCopies;
  await uploadHours(tenant);
  await tenant.compactUntil(3);
  return tenant;
}

/** Each series has the value 61 at that time. */
async function assertSum(tenant: TestTenant, wanted: number): Promise<void> {
  await using api = queryFixture([blocksQueryable(tenant)]);
  for (const resolution of ["0s", "auto"]) {
    const rest = `time=${START_MS / 1000 + 3690}&max_source_resolution=${resolution}`;
    const { body } = await api.get(`query?query=sum(up)&${rest}`);
    assert.equal(Number(body.data.result[0].value[1]), wanted, resolution);
  }
}

test("an expired series does not return from copies that cannot be written again [slow]", async () => {
  const tenant = await downsampledDay();
  const compactorSeriesRetention = [{ selector: '{job="a"}', periodMs: DAY_MS }];
  tenant.limits = { ...tenant.limits, compactorSeriesRetention };
  const compactor = tenant.compactor();
  for (let round = 0; round < 4; round++) {
    // Each query removes the hook.
    tenant.bucket.before = ({ operation, key }) => {
      if (operation.startsWith("put") && key.includes("downsampled/")) throw new Error("503");
    };
    await compactor.clean();
    await compactor.compact().catch(() => undefined);
    await compactor.clean();
    await tenant.clock.advance(6 * HOUR_MS);
    await compactor.clean();
    await assertSum(tenant, 61);
  }
  assert.deepEqual(
    (await tenant.blocks()).map(({ stats }) => stats.numSeries).sort((a, b) => a - b),
    [1, 2, 2],
  );
});

test("a deletion outside the time of a copy changes no result while downsampling is off [slow]", async () => {
  const tenant = await downsampledDay();
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: false };
  await uploadHours(tenant, 4 * HOUR_MS);
  await settle(tenant, 2);
  await deleteSeries(tenant, '{job="a"}', 4 * HOUR_MS, 5 * HOUR_MS);
  await settle(tenant, 4);
  await assertSum(tenant, 122);
});

test("nothing is downsampled while the tenant's settings are unknown", async () => {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  tenant.limitsPauseReason = "the runtime file is empty";
  await uploadHours(tenant);
  await tenant.compactUntil(3);
  assert.equal((await tenant.blocks()).length, 1);
  tenant.limitsPauseReason = undefined;
  await settle(tenant, 2);
  assert.equal((await tenant.blocks()).length, 2);
});
