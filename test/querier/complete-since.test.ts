import assert from "node:assert/strict";
import { test } from "node:test";
import { completeSinceMs } from "../../src/querier/sources/ingesters/complete-since.ts";
import { alive, instance, NOW_MS } from "../ring/fixture.ts";

const HOUR_MS = 3_600_000;
const LONG_AGO_MS = NOW_MS - 1000 * HOUR_MS;

/** In hours before now, where `changes` are those of the first of two ingesters. */
function completeForHours(
  changes: Parameters<typeof instance>[1],
  lastLossMs = 0,
  extraAheadMs = 0,
): number {
  const old = { registeredAtMs: LONG_AGO_MS };
  const members = alive(instance("a", { ...old, ...changes }), instance("b", old));
  const sinceMs = completeSinceMs({ members, lastLossMs }, 13 * HOUR_MS, NOW_MS, extraAheadMs);
  assert.equal(sinceMs % HOUR_MS, 0);
  return Math.floor((NOW_MS - sinceMs) / HOUR_MS);
}

test("ingesters are complete for the shortest retention period among them, less a margin", () => {
  assert.equal(completeForHours({}), 12);
  assert.equal(completeForHours({ metadata: { retention_seconds: String(6 * 3600) } }), 5);
  assert.equal(completeForHours({ metadata: { retention_seconds: "soon" } }), 12);
});

test("one that joined lately takes nothing away, as others have what came before it", () => {
  assert.equal(completeForHours({ registeredAtMs: NOW_MS - HOUR_MS }), 12);
});

test("after a loss the bucket is asked for what came before it", () => {
  assert.equal(completeForHours({}, NOW_MS - 3 * HOUR_MS), 2);
});

test("and for the samples that a raised creation_grace_period let it take ahead", () => {
  assert.equal(completeForHours({}, NOW_MS - 5 * HOUR_MS, 3 * HOUR_MS), 1);
  assert.equal(completeForHours({}, 0, 3 * HOUR_MS), 12);
});

test("so it is after the flush of a single process outside the ring", () => {
  const metadata = { writer_flushed_ms: String(NOW_MS - 3 * HOUR_MS) };
  assert.equal(completeForHours({ metadata }), 2);
});

test("before the first ingester there was nothing; without any the bucket has it all", () => {
  const registeredAtMs = NOW_MS - 2 * HOUR_MS;
  const young = { members: alive(instance("a", { registeredAtMs })), lastLossMs: 0 };
  assert.ok(completeSinceMs(young, 13 * HOUR_MS, NOW_MS) > registeredAtMs);
  assert.equal(completeSinceMs({ members: [], lastLossMs: 0 }, 13 * HOUR_MS, NOW_MS), Infinity);
});
