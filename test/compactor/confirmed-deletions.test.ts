/** A series deletion ends when the bucket is rid of its samples and every ingester has confirmed it. */

import assert from "node:assert/strict";
import test from "node:test";
import {
  changeDeletions,
  finalizeDeletions,
  readDeletions,
  readFinishedDeletions,
} from "../../src/blocks/deletions/deletions-store.ts";
import type { Compactor } from "../../src/compactor/compactor.ts";
import { COMPACTOR_DEFAULTS } from "../../src/compactor/options.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";
import { uploadHours } from "./small-day.ts";

const MINUTE_MS = 60_000;
const [ID, OTHER_ID] = ["01ARZ3NDEKTSV4RRFFQ69G5FAV", "01ARZ3NDEKTSV4RRFFQ69G5FAW"];

async function request(tenant: TestTenant, id: string, job: string): Promise<void> {
  const range = { minTimeMs: START_MS, maxTimeMs: START_MS + DAY_MS - 1 };
  const one = { id, selectors: [`{job="${job}"}`], ...range, requestedAtMs: tenant.clock.nowMs() };
  await changeDeletions(tenant.bucket, TENANT, (all) => [...all, one]);
}

async function withRequest(): Promise<[TestTenant, Compactor]> {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  await uploadHours(tenant);
  await tenant.compactUntil(1);
  await request(tenant, ID, "a");
  return [tenant, tenant.compactor()];
}

/** Rounds at this interval until the request has ended, or for `forMs`. Returns the time that passed. */
async function runFor(tenant: TestTenant, compactor: Compactor, forMs: number, stepMs: number) {
  let passedMs = 0;
  for (; passedMs < forMs && (await pending(tenant)).has(ID); passedMs += stepMs) {
    await tenant.clock.advance(stepMs);
    await compactor.clean();
    if ((passedMs / stepMs) % 2 === 1) await compactor.compact();
  }
  return passedMs;
}

async function pending({ bucket }: TestTenant): Promise<Map<string, boolean>> {
  return new Map((await readDeletions(bucket, TENANT)).map((one) => [one.id, !!one.isFinal]));
}

test("a request is final after a day, and waits for an ingester that is down [slow]", async () => {
  const [tenant, compactor] = await withRequest();
  tenant.awaitedIngesters = async () => ["ingester-2 (no connection)"];
  await runFor(tenant, compactor, 21 * HOUR_MS, 3 * HOUR_MS);
  assert.deepEqual([...(await pending(tenant))], [[ID, false]]);
  await runFor(tenant, compactor, 2 * DAY_MS, DAY_MS);
  assert.deepEqual([...(await pending(tenant))], [[ID, true]]);
  const message = `series deletion ${ID} waits for ingester-2 (no connection)`;
  assert.deepEqual(compactor.status.deletions[0]?.pauseReasons, [{ reason: "ingester", message }]);
  tenant.awaitedIngesters = async () => [];
  await compactor.clean();
  assert.equal((await pending(tenant)).size, 0);
});

test("the end is dated 5 s after the confirmation, and 5 s before the range opens [slow]", async (t) => {
  const [tenant, first] = await withRequest();
  tenant.awaitedIngesters = async () => ["ingester-2 (no connection)"];
  await runFor(tenant, first, 3 * DAY_MS, DAY_MS / 2);
  tenant.options = { ...tenant.options, clockSkewMs: COMPACTOR_DEFAULTS.clockSkewMs };
  tenant.awaitedIngesters = async () => [];
  const confirmedAtMs = tenant.clock.nowMs();
  const waiting = Promise.withResolvers<void>();
  t.mock.method(tenant.wallClock, "after", (delayMs: number, run: () => void) => {
    if (delayMs === 10_000) waiting.resolve();
    return tenant.clock.after(delayMs, run);
  });
  const cleaned = tenant.compactor().clean();
  await Promise.race([waiting.promise, cleaned]);
  await tenant.clock.advance(9_999);
  assert.ok((await pending(tenant)).has(ID));
  await tenant.clock.advance(1);
  await cleaned;
  const [finished] = await readFinishedDeletions(tenant.bucket, TENANT);
  assert.equal(finished?.requestedAtMs, confirmedAtMs + 5_000);
});

test("a block that arrives during the call keeps the request pending [slow]", async () => {
  const [tenant, compactor] = await withRequest();
  await runFor(tenant, compactor, 21 * HOUR_MS, 3 * HOUR_MS);
  tenant.awaitedIngesters = async () => {
    await uploadHours(tenant);
    return [];
  };
  await tenant.clock.advance(DAY_MS);
  await compactor.clean();
  assert.deepEqual([...(await pending(tenant))], [[ID, true]]);
});

test("without the undo, a request ends within the hour, and no block or copy has its series [slow]", async () => {
  const [tenant, compactor] = await withRequest();
  await finalizeDeletions(tenant.bucket, TENANT, [ID]);
  const passedMs = await runFor(tenant, compactor, 2 * HOUR_MS, 5 * MINUTE_MS);
  assert.ok(passedMs >= 30 * MINUTE_MS && passedMs <= 45 * MINUTE_MS, `${passedMs} ms`);
  const blocks = await tenant.blocks({ withMarked: true });
  assert.ok(blocks.some(({ thanos }) => thanos?.resolutionMs !== 0));
  assert.deepEqual(new Set(blocks.map(({ stats }) => stats.numSeries)), new Set([1]));
});

test("ending one request early does not cost the undo of another [slow]", async () => {
  const [tenant, compactor] = await withRequest();
  await request(tenant, OTHER_ID, "b");
  await finalizeDeletions(tenant.bucket, TENANT, [ID]);
  await runFor(tenant, compactor, 4 * HOUR_MS, HOUR_MS);
  await changeDeletions(tenant.bucket, TENANT, (all) => all.filter(({ id }) => id === ID));
  await runFor(tenant, compactor, DAY_MS, HOUR_MS);
  assert.equal((await pending(tenant)).size, 0);
  const raw = (await tenant.blocks()).filter(({ thanos }) => thanos?.resolutionMs === 0);
  assert.deepEqual(
    Object.keys(await tenant.samples(raw)).map((key) => key.at(-1)),
    ["b"],
  );
});
