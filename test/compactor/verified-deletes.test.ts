/** A block is deleted only if what takes its place has just been read. */
import assert from "node:assert/strict";
import test from "node:test";
import { readBucketIndex } from "../../src/blocks/bucket-index-json.ts";
import { changeDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { applyAction } from "../testkit/marks.ts";
import { DAY_MS, HOUR_MS, TENANT, TestTenant } from "./fixture.ts";
import { deleteSeries } from "./observed-round.ts";
import { compactAndClean, uploadHours } from "./small-day.ts";
import { A, B, flipByte, liveCounts, saved, settle } from "./stored-data.ts";

const ulids = async (tenant: TestTenant, withMarked = false) =>
  (await tenant.blocks({ withMarked })).map(({ ulid }) => ulid).toSorted();

async function merged() {
  const tenant = new TestTenant();
  const sources = [await uploadHours(tenant), await uploadHours(tenant, 2 * HOUR_MS)].toSorted();
  await tenant.clock.advance(2 * DAY_MS);
  await compactAndClean(tenant);
  const [successor = ""] = await ulids(tenant);
  return { tenant, sources, successor };
}

function failReads(tenant: TestTenant, ulid: string) {
  tenant.bucket.before = ({ operation, key }) => {
    if (operation.startsWith("get") && key.includes(`${ulid}/chunks/`)) throw new Error("EIO");
  };
}

test("sources come back if their successor is corrupt when they are due", async () => {
  const { tenant, successor } = await merged();
  await flipByte(tenant, `t/${successor}/chunks/000001`);
  await settle(tenant);
  assert.deepEqual(await liveCounts(tenant, successor), { [A]: 240, [B]: 240 });
});

for (const isMarked of [false, true]) {
  test(`sources are kept and reported while their ${isMarked ? "hand-marked " : ""}successor is unreadable`, async () => {
    const { tenant, sources, successor } = await merged();
    const cause = { reason: "request" } as const;
    const mark = { kind: "mark", ulid: successor, cause, evidence: "" } as const;
    if (isMarked) await applyAction(tenant.bucket, TENANT, tenant.clock.nowMs(), mark);
    failReads(tenant, successor);
    await tenant.clock.advance(DAY_MS);
    const compactor = tenant.compactor();
    await compactor.clean();
    const all = [...sources, successor].toSorted();
    assert.deepEqual(await ulids(tenant, true), all);
    const index = await readBucketIndex(tenant.bucket, TENANT);
    assert.deepEqual(index?.blocks.map(({ ulid }) => ulid).toSorted(), all);
    const { pending, pauseReasons } = await compactor.plannedJobs(TENANT);
    assert.deepEqual(pending.map(({ ulid }) => ulid).toSorted(), isMarked ? all : sources);
    assert.ok(pending.every(({ heldBy }) => heldBy?.includes(successor)));
    assert.match(pauseReasons[0]?.message ?? "", new RegExp(`${successor} cannot be read.*EIO`));
    // The page's advice for "block" is to mark it for deletion.
    assert.equal(pauseReasons[0]?.reason, "successor");
    assert.deepEqual(compactor.status.deletions[0]?.pauseReasons, pauseReasons);

    tenant.bucket.before = () => undefined;
    await compactor.clean();
    assert.deepEqual(await ulids(tenant, true), isMarked ? [] : [successor]);
    assert.deepEqual(compactor.status.deletions, []);
  });
}

for (const isLastCorrupt of [false, true]) {
  test(`a corrupt successor that was merged again ${isLastCorrupt ? "into a corrupt block keeps" : "does not keep"} its sources`, async () => {
    const { tenant, successor } = await merged();
    await uploadHours(tenant, 4 * HOUR_MS);
    await tenant.clock.advance(HOUR_MS);
    await compactAndClean(tenant);
    const [last = ""] = await ulids(tenant);
    await flipByte(tenant, `t/${successor}/chunks/000001`);
    if (isLastCorrupt) await flipByte(tenant, `t/${last}/chunks/000001`);
    await settle(tenant);
    if (!isLastCorrupt) return assert.deepEqual(await ulids(tenant, true), [last]);
    for (const ulid of [successor, last]) await tenant.bucket.delete(`t/${ulid}/meta.json`);
    assert.deepEqual(await liveCounts(tenant), { [A]: 360, [B]: 360 });
  });
}

test("an expired raw block comes back if its copy is corrupt when it is due", async () => {
  const tenant = new TestTenant();
  const raw = await uploadHours(tenant);
  tenant.limits = {
    ...tenant.limits,
    compactorDownsamplingEnabled: true,
    compactorRetentionRawMs: DAY_MS,
  };
  await tenant.clock.advance(4 * DAY_MS);
  for (let round = 0; round < 3; round++) await compactAndClean(tenant);
  const copies = await ulids(tenant);
  assert.deepEqual([copies.length, copies.includes(raw)], [1, false]);
  for (const ulid of copies) await flipByte(tenant, `t/downsampled/${ulid}/chunks/000001`);
  await tenant.clock.advance(8 * DAY_MS);
  for (let round = 0; round < 3; round++) await tenant.compactor().clean();
  assert.ok((await ulids(tenant)).includes(raw));
});

test("sources outlive a corrupt successor whose rewrite can still be withdrawn", async () => {
  const { tenant, successor } = await merged();
  await deleteSeries(tenant, '{job="a"}', 0, DAY_MS);
  await tenant.clock.advance(11 * HOUR_MS);
  await compactAndClean(tenant);
  await flipByte(tenant, `t/${successor}/chunks/000001`);
  await tenant.clock.advance(2 * HOUR_MS);
  for (let round = 0; round < 2; round++) await tenant.compactor().clean();
  await changeDeletions(tenant.bucket, TENANT, () => []);
  await settle(tenant);
  assert.deepEqual(await liveCounts(tenant, successor), { [A]: 240, [B]: 240 });
});

/** Each block takes longer to read than a cleanup allows for all. */
function slowReads(tenant: TestTenant) {
  tenant.bucket.before = async ({ operation, key }) => {
    if (operation.startsWith("get") && key.includes("/chunks/"))
      await tenant.clock.advance(360_000);
  };
}

test("a split whose shards take longer to read than a cleanup allows is still cleaned up", async () => {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorSplitAndMergeShards: 16 };
  const source = await uploadHours(tenant);
  await tenant.clock.advance(2 * DAY_MS);
  await compactAndClean(tenant);
  assert.equal((await ulids(tenant)).length, 2);
  await tenant.clock.advance(DAY_MS);
  slowReads(tenant);
  await tenant.compactor().clean();
  assert.equal((await ulids(tenant, true)).includes(source), false);
});

test("a tenant whose reads use up every cleanup's time does not starve the next", async () => {
  const { tenant, successor } = await merged();
  for (const [key, bytes] of await saved(tenant, "t/")) await tenant.bucket.put(`a${key}`, bytes);
  tenant.bucket.before = async ({ operation, key }) => {
    if (!operation.startsWith("get") || !key.startsWith(`at/${successor}/chunks/`)) return;
    await tenant.clock.advance(360_000);
    throw new Error("EIO");
  };
  await tenant.clock.advance(DAY_MS);
  const compactor = tenant.compactor();
  await compactor.clean();
  const report = compactor.status.deletions.find((one) => one.tenant === TENANT);
  assert.match(report?.pauseReasons[0]?.message ?? "", /left to a later cleanup/);
  await compactor.clean();
  assert.deepEqual(await ulids(tenant, true), [successor]);
});
