/** An external label such as `__replica__` belongs to the series, like any other that is not known to describe the block. */
import assert from "node:assert/strict";
import test from "node:test";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import { blocksQueryable, DAY_MS, TENANT, TestTenant } from "./fixture.ts";
import { deleteSeries } from "./observed-round.ts";
import { DAY, uploadHours } from "./small-day.ts";
import { editMeta, settle } from "./stored-data.ts";

async function pair(): Promise<TestTenant> {
  const tenant = new TestTenant();
  for (const replica of ["0", "1"]) {
    await editMeta(tenant, await uploadHours(tenant), (meta) => {
      meta.thanos.labels = { __replica__: replica, __org_id__: TENANT };
    });
  }
  return tenant;
}

async function queriedSeries(tenant: TestTenant): Promise<string[]> {
  return Object.keys(readSeriesSet(await blocksQueryable(tenant).select(TENANT, DAY)));
}

test("queries keep the replicas of a pair apart by __replica__", async () => {
  assert.deepEqual(await queriedSeries(await pair()), [
    "__name__=up,__replica__=0,job=a",
    "__name__=up,__replica__=0,job=b",
    "__name__=up,__replica__=1,job=a",
    "__name__=up,__replica__=1,job=b",
  ]);
});

for (const selector of ['up{__replica__="1"}', 'up{__replica__!="0"}']) {
  test(`deleting ${selector} deletes that replica alone`, async () => {
    const tenant = await pair();
    await deleteSeries(tenant, selector, 0, DAY_MS);
    await settle(tenant, 3);
    assert.equal((await tenant.blocks({ withMarked: true })).length, 1);
    assert.deepEqual(await queriedSeries(tenant), [
      "__name__=up,__replica__=0,job=a",
      "__name__=up,__replica__=0,job=b",
    ]);
  });
}
