import assert from "node:assert/strict";
import { test } from "node:test";
import { changeDeletions, readDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { ulid } from "../blocks/bucket-fixture.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";
import { deleteSeries } from "./observed-round.ts";
import { uploadHours } from "./small-day.ts";
import { A, B, liveCounts } from "./stored-data.ts";

async function afterRequest(aheadMs: number) {
  const tenant = new TestTenant();
  const compactor = tenant.compactor();
  await tenant.clock.advance(HOUR_MS);
  const atMs = START_MS + HOUR_MS + aheadMs;
  const request = {
    id: ulid(1),
    selectors: ['{job="a"}'],
    minTimeMs: 0,
    maxTimeMs: atMs,
    requestedAtMs: atMs,
  };
  await changeDeletions(tenant.bucket, TENANT, () => [request]);
  await compactor.clean();
  await tenant.clock.advance(2 * HOUR_MS);
  await uploadHours(tenant);
  const days = async () => {
    for (let day = 0; day < 3; day++) {
      await tenant.clock.advance(DAY_MS);
      await compactor.compact();
      await compactor.clean();
    }
  };
  await days();
  return { tenant, days };
}

test("a deletion that is dated in the future destroys nothing, also once its time has come [slow]", async () => {
  for (const aheadMs of [HOUR_MS / 2, 365 * DAY_MS]) {
    const { tenant, days } = await afterRequest(aheadMs);
    assert.equal((await readDeletions(tenant.bucket, TENANT)).length, 1);
    await changeDeletions(tenant.bucket, TENANT, () => []);
    await days();
    assert.deepEqual(await liveCounts(tenant), { [A]: 120, [B]: 120 });
  }
});

test("one that is dated a few seconds ahead is applied", async () => {
  const { tenant } = await afterRequest(2000);
  assert.deepEqual(await liveCounts(tenant), { [A]: 59, [B]: 120 });
});

test("a step forward just before a request does not put it on hold", async (t) => {
  const tenant = new TestTenant();
  await uploadHours(tenant);
  const compactor = tenant.compactor();
  await tenant.clock.advance(HOUR_MS);
  await compactor.clean();
  const atMs = tenant.clock.nowMs() + 300_000;
  t.mock.method(tenant.clock, "nowMs", () => atMs);
  await deleteSeries(tenant, "up", 0, atMs - START_MS);
  await compactor.clean();
  assert.equal((await readDeletions(tenant.bucket, TENANT))[0]?.requestedAtMs, atMs);
});

test("a compactor that has just started holds only a request whose end is near", async () => {
  for (const [aheadMs, isHeld] of [
    [300_000, true],
    [365 * DAY_MS, false],
  ] as const) {
    const tenant = new TestTenant();
    tenant.options = { ...tenant.options, deleteUptimeMinMs: 600_000 };
    await uploadHours(tenant);
    const atMs = START_MS + aheadMs;
    const request = {
      id: ulid(1),
      selectors: ["up"],
      minTimeMs: 0,
      maxTimeMs: atMs,
      requestedAtMs: atMs,
    };
    await changeDeletions(tenant.bucket, TENANT, () => [request]);
    await tenant.compactor().clean();
    const [stored] = await readDeletions(tenant.bucket, TENANT);
    assert.equal(stored?.requestedAtMs !== atMs, isHeld);
  }
});

test("a request with a wrong date and an end in the past finishes as usual", async () => {
  const tenant = new TestTenant();
  await uploadHours(tenant);
  await tenant.clock.advance(DAY_MS);
  const range = { minTimeMs: 0, maxTimeMs: START_MS + 2 * HOUR_MS };
  const request = {
    id: ulid(1),
    selectors: ['{job="a"}'],
    ...range,
    requestedAtMs: START_MS + 365 * DAY_MS,
  };
  await changeDeletions(tenant.bucket, TENANT, () => [request]);
  const compactor = tenant.compactor();
  for (let day = 0; day < 4; day++) {
    await compactor.compact();
    await compactor.clean();
    await tenant.clock.advance(DAY_MS);
  }
  assert.deepEqual(await liveCounts(tenant), { [B]: 120 });
  assert.deepEqual(await readDeletions(tenant.bucket, TENANT), []);
});
