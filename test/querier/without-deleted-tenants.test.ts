import assert from "node:assert/strict";
import { test } from "node:test";
import { withoutDeletedTenants } from "../../src/querier/sources/ingesters/without-deleted-tenants.ts";
import { FOREVER, IngesterFixture } from "../ingester/ingester-fixture.ts";

test("an ingester that has not heard of a deletion yet gives nothing of that tenant", async () => {
  const fixture = await IngesterFixture.start();
  const reads = withoutDeletedTenants(fixture.ingester, {
    isDeleting: async (tenant) => tenant === "gone",
  });
  const matchers = [{ type: "=", name: "__name__", value: "up" } as const];
  const limits = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };
  const request = { ...FOREVER, matchers, matcherSets: [matchers], limits, limit: 0, seriesMax: 0 };
  for (const [tenant, count] of Object.entries({ gone: 0, kept: 1 })) {
    await fixture.push(tenant, [{ labels: { __name__: "up" }, samples: [[1, 1]] }]);
    assert.equal((await reads.select(tenant, request)).seriesCount, count);
    assert.equal((await reads.series(tenant, request)).seriesCount, count);
    assert.equal((await reads.labelNames(tenant, request)).length, count);
    assert.equal((await reads.labelValues(tenant, "__name__", request)).length, count);
  }
  await fixture.ingester.stop();
});
