/** Series with hidden labels, through the life of their blocks. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { changeDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { readUsage } from "../../src/metering/report.ts";
import { packTimes } from "../../src/model/point-times.ts";
import { isLossless, windowMsOf } from "../../src/tsdb/block/lossless.ts";
import { type HistorySeries, historyApi, settle, uploadDays } from "../querier/history-fixture.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";

const TIMES_MS = Array.from({ length: 144 }, (_, step) => START_MS + 600_000 * step);

function series(
  labels: Record<string, string>,
  value: number | "stale",
  ...steps: number[]
): HistorySeries {
  const timesMs = TIMES_MS.filter((_, step) => steps.length === 0 || steps.includes(step));
  return { labels: { __name__: "r", ...labels }, samples: timesMs.map((ms) => [ms, value]) };
}

const BASE = [series({ job: "a" }, 1), series({ job: "b" }, 1)];
const FIRST = series({ __revision__: "1", job: "a" }, 100, 10, 11, 12);
const SECOND = series({ __revision__: "2", job: "a" }, "stale", 11);

async function sums(tenant: TestTenant): Promise<unknown> {
  await using api = historyApi(tenant);
  const time = (START_MS + DAY_MS - 1) / 1000;
  const { body } = await api.get(`query?query=sum_over_time(r[1d])&time=${time}`);
  return body.warnings ?? body.data.result.map(({ value }: { value: unknown[] }) => value[1]);
}

test("corrections hold through merges, late copies of older blocks, lossless copies and downsampling [slow]", async () => {
  const tenant = new TestTenant();
  for (const some of [BASE, [FIRST], [SECOND]]) await uploadDays(tenant, some);
  await tenant.clock.advance(2 * DAY_MS);
  await settle(tenant);
  const corrected = ["341", "144"];
  assert.deepEqual(await sums(tenant), corrected);
  // Two ingesters that were down upload what they had.
  for (let copy = 0; copy < 2; copy++) await uploadDays(tenant, [...BASE, FIRST]);
  const limits = { compactorDownsamplingEnabled: true, compactorRetentionRawMs: DAY_MS };
  tenant.limits = { ...tenant.limits, ...limits };
  await settle(tenant);
  assert.ok((await tenant.blocks()).every(isLossless));
  assert.deepEqual(await sums(tenant), corrected);
  tenant.limits = { ...tenant.limits, compactorRetention5mMs: DAY_MS };
  await settle(tenant);
  assert.deepEqual(new Set((await tenant.blocks()).map(windowMsOf)), new Set([HOUR_MS]));
  assert.deepEqual(await sums(tenant), corrected);
});

test("a deletion takes all parts of a series, or none [slow]", async () => {
  const tenant = new TestTenant();
  await uploadDays(tenant, [...BASE, FIRST, series({ __revision__: "1", job: "b" }, 2, 10)]);
  await tenant.clock.advance(2 * DAY_MS);
  const selectors = ['{job="a",__revision__=""}', '{__revision__="1"}'];
  const span = { minTimeMs: 0, maxTimeMs: START_MS + DAY_MS };
  const deletion = { id: "01ARZ3NDEKTSV4RRFFQ69G5FAV", selectors, ...span, requestedAtMs: 1 };
  await changeDeletions(tenant.bucket, TENANT, () => [deletion]);
  await settle(tenant);
  assert.deepEqual(await sums(tenant), ["145"]);
  assert.equal(Object.keys(await tenant.samples(await tenant.blocks())).length, 2);
});

test("a day's usage counts neither revisions nor starts, and each series once [slow]", async () => {
  const tenant = new TestTenant();
  const start = packTimes("delta-starts", 0, { startMs: 0, endMs: 0, tag: 0 });
  await uploadDays(tenant, [...BASE, FIRST]);
  await uploadDays(tenant, [
    series({ __otlp__: "deltas" }, 1, 5, 6),
    series({ __otlp__: "delta-starts" }, start, 5, 6),
    series({ __otlp__: "deltas", job: "b" }, 1, 7),
  ]);
  await tenant.clock.advance(2 * DAY_MS);
  await settle(tenant);
  const query = { start: "2026-01-01", end: "2026-01-01", isWanted: () => true };
  const [day] = await readUsage(tenant.bucket, query, new AbortController().signal);
  assert.deepEqual([day?.state, day?.series, day?.samples], ["final", 3, 291]);
});
