/** A block that is copied in with meta.json first looks corrupt until its other files arrive. */
import assert from "node:assert/strict";
import test from "node:test";
import { blocksQueryable, DAY_MS, HOUR_MS, TENANT, TestTenant } from "./fixture.ts";
import { compactAndClean, DAY, sampleCounts, uploadHours } from "./small-day.ts";
import { A, B, editMeta, liveCounts, putAll, saved, settle } from "./stored-data.ts";

async function withLateFile(path: string, keptBytes: number | undefined, declaresSizes = true) {
  const tenant = new TestTenant();
  const ulid = await uploadHours(tenant);
  await uploadHours(tenant, 2 * HOUR_MS);
  if (!declaresSizes)
    await editMeta(tenant, ulid, (meta) => Object.assign(meta.thanos, { files: [] }));
  const key = `${TENANT}/${ulid}/${path}`;
  const late = await saved(tenant, key);
  if (keptBytes === undefined) await tenant.bucket.delete(key);
  else await tenant.bucket.put(key, late.get(key)!.subarray(0, keptBytes));
  await tenant.clock.advance(2 * DAY_MS);
  const compactor = tenant.compactor();
  for (let round = 0; round < 3; round++) {
    await compactAndClean(tenant, compactor);
    await tenant.clock.advance(HOUR_MS);
  }
  return { tenant, compactor, ulid, late };
}

for (const path of ["chunks/000001", "index"]) {
  for (const [what, keptBytes, declaresSizes] of [
    ["absent", undefined, true],
    ["absent and undeclared", undefined, false],
    ["incomplete", 20, true],
    ["incomplete and of unknown size", 20, false],
  ] as const) {
    test(`a block is set aside, and merged once its ${path}, which was ${what}, has arrived`, async () => {
      const { tenant, compactor, ulid, late } = await withLateFile(path, keptBytes, declaresSizes);
      const { notToCompact, jobs } = await compactor.plannedJobs(TENANT);
      assert.deepEqual([notToCompact, jobs], [[ulid], []]);
      await putAll(tenant, late);
      await settle(tenant, 2, compactor);
      assert.equal((await tenant.blocks({ withMarked: true })).length, 1);
      assert.deepEqual(await liveCounts(tenant), { [A]: 240, [B]: 240 });
      const queryable = blocksQueryable(tenant);
      assert.deepEqual(await sampleCounts(queryable), [240, 240]);
      assert.deepEqual((await queryable.select(TENANT, DAY)).warnings ?? [], []);
    });
  }
}

test("a corrupt block keeps its no-compact mark when the bucket is copied", async () => {
  const { tenant, compactor } = await withLateFile("chunks/000001", 20, false);
  await putAll(tenant, await saved(tenant, `${TENANT}/`));
  await compactor.clean();
  assert.equal((await compactor.plannedJobs(TENANT)).notToCompact.length, 1);
});
