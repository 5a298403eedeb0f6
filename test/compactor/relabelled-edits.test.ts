/** Selectors see external labels, so an edit that was applied under a wrong label has not been applied. */

import assert from "node:assert/strict";
import test from "node:test";
import { readDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { DAY_MS, HOUR_MS, TENANT, TestTenant } from "./fixture.ts";
import { addHourCopies } from "./lossy-copies.ts";
import { deleteSeries } from "./observed-round.ts";
import { compactAndClean, uploadHours } from "./small-day.ts";
import { relabelAll, settle } from "./stored-data.ts";

const SELECTOR = '{env="prod",job="a"}';

const EDITS: Record<string, (tenant: TestTenant) => Promise<void>> = {
  "a series deletion": (tenant) => deleteSeries(tenant, SELECTOR, 0, DAY_MS),
  "series retention": async (tenant) => {
    const compactorSeriesRetention = [{ selector: SELECTOR, periodMs: DAY_MS }];
    tenant.limits = { ...tenant.limits, compactorSeriesRetention };
  },
};

async function seriesCounts(tenant: TestTenant): Promise<number[]> {
  return (await tenant.blocks({ withMarked: true })).map(({ stats }) => stats.numSeries);
}

for (const [what, edit] of Object.entries(EDITS)) {
  for (const [blocks, compactorRetentionRawMs, expected] of [
    ["a block and its copies", 0, [1, 1, 1]],
    ["copies whose raw block has expired", DAY_MS, [1, 1]],
  ] as const) {
    test(`${what} is applied again to ${blocks} when their label is corrected [slow]`, async () => {
      const tenant = new TestTenant();
      tenant.options = { ...tenant.options, retentionChangeDelayMs: 0 };
      const limits = { compactorDownsamplingEnabled: true, compactorRetentionRawMs };
      tenant.limits = { ...tenant.limits, ...limits };
      tenant.afterCompaction = addHourCopies;
      await uploadHours(tenant);
      await relabelAll(tenant, "prd");
      await tenant.compactUntil(1);
      await settle(tenant, 2);
      await edit(tenant);
      await compactAndClean(tenant);
      await tenant.clock.advance(13 * HOUR_MS);
      await compactAndClean(tenant);
      assert.deepEqual(
        await seriesCounts(tenant),
        expected.map(() => 2),
      );

      await relabelAll(tenant, "prod");
      await settle(tenant, 3);
      assert.deepEqual(await readDeletions(tenant.bucket, TENANT), []);
      assert.deepEqual(await seriesCounts(tenant), expected);
    });
  }
}
