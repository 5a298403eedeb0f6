import assert from "node:assert/strict";
import { test } from "node:test";
import { planQuery } from "../../src/promql/plan/plan.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";
import { cacheableWindow, readRange } from "../../src/query-frontend/cache/cacheable.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
/** Samples up to now are there; newer ones may still come. */
const NOW_MS = 1_767_225_600_000;
const WINDOW = { startMs: NOW_MS - 2 * HOUR_MS, endMs: NOW_MS + HOUR_MS, stepMs: MINUTE_MS };

function planned(query: string) {
  const options = {
    lookbackMs: 5 * MINUTE_MS,
    subqueryStepMs: MINUTE_MS,
    delayedNameRemoval: false,
  };
  const expr = parseExpr(query, { experimentalFunctions: ["all"] });
  return planQuery(expr, { ...WINDOW, ...options });
}

/** Minutes from now of the first and last steady step. */
function steady(query: string, minTimeMs = 0): number[] | undefined {
  const found = cacheableWindow(planned(query), WINDOW, { minTimeMs, maxTimeMs: NOW_MS });
  return found && [found.startMs, found.endMs].map((timeMs) => (timeMs - NOW_MS) / MINUTE_MS);
}

test("steps are steady when all that they look at is", () => {
  assert.deepEqual(steady("m"), [-120, 0]);
  assert.deepEqual(steady("m offset 20m"), [-120, 20]);
  assert.deepEqual(steady("m + m offset -20m"), [-120, -20]);
  assert.deepEqual(steady("m offset 2h"), [-120, 60]);
  assert.deepEqual(steady(`m @ ${NOW_MS / 1000 - 60}`), [-120, 60]);
  assert.equal(steady(`m + m @ ${NOW_MS / 1000 + 60}`), undefined);
  assert.equal(steady("m @ end()"), undefined);
  assert.equal(steady("m offset -4h"), undefined);
  assert.equal(steady("vector(time())"), undefined, "it is quicker calculated than looked up");
});

test("nor may they look at what is out of reach", () => {
  assert.deepEqual(steady("rate(m[30m])", NOW_MS - HOUR_MS), [-30, 0]);
});

test("anchored selectors read one lookback delta before their range, smoothed ones also after it", () => {
  assert.deepEqual(steady("rate(m[30m] anchored)", NOW_MS - HOUR_MS), [-25, 0]);
  assert.deepEqual(steady("rate(m[30m] smoothed)", NOW_MS - HOUR_MS), [-25, -5]);
  assert.deepEqual(steady("m smoothed", NOW_MS - HOUR_MS), [-55, -5]);
  assert.deepEqual(steady("rate(m[range() / 6] offset -step())", NOW_MS - HOUR_MS), [-31, -1]);
});

test("subqueries move in leaps, so some steps more may be left out", () => {
  const plan = planned("max_over_time(m[1h:7m])");
  const found = cacheableWindow(plan, WINDOW, { minTimeMs: 0, maxTimeMs: NOW_MS });
  assert.ok(found !== undefined && found.endMs > NOW_MS - 10 * MINUTE_MS);
  assert.ok((readRange(plan, found)?.maxTimeMs ?? Infinity) <= NOW_MS);
});
