import assert from "node:assert/strict";
import test from "node:test";
import { defaultConfig } from "../../src/config/defaults.ts";
import { QUERIER_DEFAULTS } from "../../src/query/options.ts";
import { planRequest } from "../../src/query/planned-query.ts";
import { entryKeys } from "../../src/query-frontend/cache/results-cache.ts";

const DAY_MS = 86_400_000;

/** What the last version with an unchecked `auto` made of the query below. */
const EARLIER_KEY = "results:t:gJDjW9qgkLetn35QBpg7zVts5aH_NzgjRCBY4uyoZqA:0";

/** What release 0.2.0, which gives the results of Prometheus 3.5, made of it. */
const RELEASED_KEY = "results:t:Vf3KpYNOEiE8g5RpBETNfeiOLnqT9uG0iuHqYmddmwE:0";

/** What release 0.4.0, whose `auto` allowed an error of 1 %, made of it. */
const ESTIMATED_KEY = "results:t:0_TYFsPPHTzxhca3XL90YGxsJnoBwUItQ1gT9ZXj8NU:0";

test("results cached by earlier versions are not looked up", () => {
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
  assert.notEqual(key, RELEASED_KEY);
  assert.notEqual(key, ESTIMATED_KEY);
});
