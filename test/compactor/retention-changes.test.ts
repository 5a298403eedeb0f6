/** Retention can be taken back until the data is destroyed, and selects series as a query sees them. */
import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { compactorOptions } from "../../src/app/compactor-options.ts";
import { isWithin } from "../../src/compactor/plan/expiry.ts";
import { loadConfig } from "../../src/config/load.ts";
import type { Limits } from "../../src/model/limits.ts";
import type { SeriesExpiry } from "../../src/tsdb/block/block-meta.ts";
import { isLossless } from "../../src/tsdb/block/lossless.ts";
import { cutChunks } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";
import { deleteSeries } from "./observed-round.ts";
import { compactAndClean, uploadHours } from "./small-day.ts";
import { A, B, editMeta, liveCounts, putAll, saved, settle } from "./stored-data.ts";

/** Three days of data, the newest of which ended two days and 22 hours ago. */
async function threeDays(limits: Partial<Limits> = {}) {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true, ...limits };
  for (const day of [0, 1, 2]) await uploadHours(tenant, day * DAY_MS);
  await tenant.clock.advance(5 * DAY_MS);
  await compactAndClean(tenant);
  return tenant;
}

const WRONG: Record<string, readonly [Partial<Limits>, left: Record<string, number>]> = {
  everything: [{ compactorBlocksRetentionPeriodMs: 2 * DAY_MS }, {}],
  "raw data": [{ compactorRetentionRawMs: 2 * DAY_MS }, {}],
  "one series": [
    { compactorSeriesRetention: [{ selector: '{job="a"}', periodMs: 2 * DAY_MS }] },
    { [B]: 360 },
  ],
  "all series": [{ compactorSeriesRetention: [{ selector: "up", periodMs: 2 * DAY_MS }] }, {}],
};

for (const [what, [wrong, left]] of Object.entries(WRONG)) {
  test(`a wrong retention of ${what} that is corrected on the sixth day loses nothing [slow]`, async () => {
    const tenant = await threeDays();
    const right = tenant.limits;
    tenant.limits = { ...right, ...wrong };
    // So that the last round comes after the copies' window has become due for its merge.
    await tenant.clock.advance(5 * HOUR_MS);
    await settle(tenant, 6);
    assert.deepEqual(await liveCounts(tenant), left);
    tenant.limits = right;
    await settle(tenant);
    assert.deepEqual(await liveCounts(tenant), { [A]: 360, [B]: 360 });
    const blocks = await tenant.blocks({ withMarked: true });
    assert.deepEqual(
      blocks.map(({ stats }) => stats.numSeries),
      // Three raw blocks, and their merged copy.
      Array(4).fill(2),
    );
  });

  test(`a change of the retention of ${what} destroys after seven days [slow]`, async () => {
    const tenant = await threeDays();
    tenant.limits = { ...tenant.limits, ...wrong };
    await settle(tenant, 8);
    const live = new Set((await tenant.blocks()).map(({ ulid }) => ulid));
    const marked = (await tenant.blocks({ withMarked: true })).filter(
      ({ ulid }) => !live.has(ulid),
    );
    // Copies that have lost the expired series may have been merged since.
    assert.ok(marked.every((one) => isLossless(one) && one.stats.numSeries === 1));
    await settle(tenant, 2);
    assert.deepEqual(await tenant.blocks({ withMarked: true }), await tenant.blocks());
    assert.deepEqual(await liveCounts(tenant), left);
  });
}

test("downsampled blocks that lost series come back when raw data has expired [slow]", async () => {
  const tenant = await threeDays({ compactorRetentionRawMs: DAY_MS });
  await settle(tenant, 8);
  const right = tenant.limits;
  const seriesCounts = async () => (await tenant.blocks()).map(({ stats }) => stats.numSeries);
  tenant.limits = { ...right, ...WRONG["one series"]?.[0] };
  await settle(tenant, 2);
  assert.deepEqual(await seriesCounts(), [1]);
  tenant.limits = right;
  await settle(tenant);
  assert.deepEqual(await seriesCounts(), [2]);
});

test("a block that is copied in again after a wrong series retention stays [slow]", async () => {
  const tenant = await threeDays({ compactorDownsamplingEnabled: false });
  const [right, backup] = [tenant.limits, await saved(tenant, "t/0")];
  tenant.limits = { ...right, ...WRONG["one series"]?.[0] };
  await settle(tenant, 8);
  tenant.limits = right;
  await putAll(tenant, backup);
  await settle(tenant);
  assert.deepEqual(await liveCounts(tenant), { [A]: 360, [B]: 360 });
});

test("what expires day by day has the usual delay, and is listed as pending [slow]", async () => {
  const tenant = await threeDays({ compactorBlocksRetentionPeriodMs: 5 * DAY_MS });
  await tenant.clock.advance(3 * HOUR_MS);
  const compactor = tenant.compactor();
  await compactor.clean();
  const dueAtMs = tenant.clock.nowMs() + 12 * HOUR_MS;
  const { pending } = await compactor.plannedJobs(TENANT);
  assert.deepEqual(
    pending.map((one) => [one.reason, one.dueAtMs]),
    Array(2).fill(["retention", dueAtMs]),
  );
  assert.deepEqual(
    compactor.status.deletions.map((one) => [one.pendingCount, one.nextDueMs]),
    [[2, dueAtMs]],
  );
  await tenant.clock.advance(12 * HOUR_MS);
  await compactor.clean();
  assert.equal((await tenant.blocks({ withMarked: true })).length, 4);
});

test("the long delay follows deletion_delay where only that is set", async () => {
  const delayOf = async (...argv: string[]) => {
    const loaded = await loadConfig({ argv, env: {}, readFile: async () => "" });
    assert.ok("config" in loaded);
    return compactorOptions(loaded.config).retentionChangeDelayMs;
  };
  assert.equal(await delayOf(), 7 * DAY_MS);
  assert.equal(await delayOf("-compactor.deletion-delay=12h"), 12 * HOUR_MS);
  assert.equal(
    await delayOf("-compactor.deletion-delay=2h", "-compactor.retention-change-deletion-delay=3d"),
    3 * DAY_MS,
  );
});

test("rules count as covering earlier ones only if they expire every series that those did", async () => {
  const expiry = fc.record({
    rules: fc.array(
      fc.record({ selector: fc.constantFrom("a", "b", "c"), hasExpired: fc.boolean() }),
      { maxLength: 4 },
    ),
    othersExpired: fc.boolean(),
  });
  // A series is the set of selectors that match it.
  const all = ["", "a", "b", "c", "ab", "ac", "bc", "abc"];
  const expires = ({ rules, othersExpired }: SeriesExpiry, series: string): boolean =>
    rules.find(({ selector }) => series.includes(selector))?.hasExpired ?? othersExpired;
  await fc.assert(
    fc.property(expiry, expiry, (past, present) => {
      assert.equal(
        isWithin(past, present),
        all.every((series) => !expires(past, series) || expires(present, series)),
      );
    }),
    { numRuns: 2000 },
  );
});

/** Blocks of two sidecars, each with one series. That of "us" has a `site` of its own. */
async function twoSites() {
  const tenant = new TestTenant();
  const chunks = cutChunks(columnsOf([[START_MS, 1]]));
  for (const site of ["eu", "us"]) {
    await tenant.upload(
      [{ labels: { __name__: "m", ...(site === "us" && { site: "stored" }) }, chunks }],
      { fromMs: 0, toMs: HOUR_MS },
      { site },
    );
  }
  await tenant.clock.advance(3 * DAY_MS);
  const sites = async () =>
    (await tenant.blocks({ withMarked: true }))
      .map(({ thanos }) => thanos?.labels["site"] ?? "")
      .sort();
  return { tenant, sites };
}

for (const [selector, left] of [
  ['m{site!="eu"}', ["eu"]],
  ['m{site="us"}', ["eu", "us"]],
  ['{site=~"e.*"}', ["us"]],
  ['m{site=""}', ["eu", "us"]],
  ['m{site="stored"}', ["eu"]],
] as const) {
  test(`deletions and series retention see external labels: ${selector} [slow]`, async () => {
    const [deleted, expired] = [await twoSites(), await twoSites()];
    await deleteSeries(deleted.tenant, selector, 0, DAY_MS);
    expired.tenant.limits = {
      ...expired.tenant.limits,
      compactorSeriesRetention: [{ selector, periodMs: DAY_MS }],
    };
    for (const { tenant, sites } of [deleted, expired]) {
      await settle(tenant, 8);
      assert.deepEqual(await sites(), left);
    }
  });
}

for (const [selector, left] of [
  ['up{job!="a"}', A],
  ['up{job="a"}', B],
] as const) {
  test(`an external label with an empty value hides none of a series' own: ${selector}`, async () => {
    for (const how of ["deletion", "rule"]) {
      const tenant = new TestTenant();
      await editMeta(tenant, await uploadHours(tenant), (meta) => {
        meta.thanos.labels = { job: "" };
      });
      const compactorSeriesRetention = how === "rule" ? [{ selector, periodMs: DAY_MS }] : [];
      tenant.limits = { ...tenant.limits, compactorSeriesRetention };
      if (how === "deletion") await deleteSeries(tenant, selector, 0, DAY_MS);
      await settle(tenant, 3);
      assert.deepEqual(await liveCounts(tenant), { [left]: 120 }, how);
    }
  });
}

test("a deletion that an earlier release applied without external labels is applied again", async () => {
  const { tenant, sites } = await twoSites();
  await deleteSeries(tenant, 'm{site="eu"}', 0, DAY_MS);
  for (const { ulid } of await tenant.blocks()) {
    await editMeta(tenant, ulid, (meta) => {
      meta.compaction.hints = [`muninn:without:${"0".repeat(26)}`];
    });
  }
  await settle(tenant);
  assert.deepEqual(await sites(), ["us"]);
});
