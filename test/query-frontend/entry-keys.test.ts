import assert from "node:assert/strict";
import test from "node:test";
import { defaultConfig } from "../../src/config/defaults.ts";
import { QUERIER_DEFAULTS } from "../../src/query/options.ts";
import { planRequest } from "../../src/query/planned-query.ts";
import { entryKeys } from "../../src/query-frontend/cache/results-cache.ts";

const DAY_MS = 86_400_000;

/** What the last version with an unchecked `auto` made of the query below. */
const EARLIER_KEY = "results:t:gJDjW9qgkLetn35QBpg7zVts5aH_NzgjRCBY4uyoZqA:0";

test("results cached before auto was checked are not looked up", () => {
  const window = { startMs: 0, endMs: DAY_MS, stepMs: DAY_MS };
  const request = {
    query: "rate(m[1d])",
    ...window,
    lookbackMs: undefined,
    timeoutMs: undefined,
    limit: 0,
  };
  const work = planRequest(request, defaultConfig().limits, QUERIER_DEFAULTS, DAY_MS);
  const [key] = entryKeys("t", work, [{ ...window, interval: 0 }], DAY_MS);
  assert.notEqual(key, EARLIER_KEY);
});
