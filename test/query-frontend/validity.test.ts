import assert from "node:assert/strict";
import { test } from "node:test";
import { isValid } from "../../src/query-frontend/cache/validity.ts";

const DAY_MS = 86_400_000;

test("a result of old data outlasts a restart of an ingester, but not a loss", () => {
  const stored = { checkedAtMs: 10 * DAY_MS, blocks: "b" };
  const scope = { reads: { minTimeMs: 0, maxTimeMs: DAY_MS }, lateMaxMs: DAY_MS };
  const state = { blocksMark: () => "b", hasDigests: () => true };
  const late = { knownSinceMs: 11 * DAY_MS, hours: [] };
  assert.equal(isValid(stored, scope, { ...state, late }), true);
  assert.equal(isValid(stored, scope, { ...state, late: { ...late, isIncomplete: true } }), false);
});
