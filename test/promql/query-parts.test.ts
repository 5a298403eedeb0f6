/** Which parts of a query are evaluated elsewhere; none: it stays whole. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { planQuery, type QueryPlan, queryParts } from "../../src/promql/plan/plan.ts";
import type { TimeSlice } from "../../src/promql/plan/sliceable.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";

const HOUR_MS = 3_600_000;

function planOf(query: string, slice?: TimeSlice): QueryPlan {
  const expr = parseExpr(query, { experimentalFunctions: ["all"] });
  return planQuery(expr, {
    ...{ startMs: 100 * HOUR_MS, endMs: 100 * HOUR_MS, stepMs: 0 },
    ...{ lookbackMs: 300_000, subqueryStepMs: 60_000, delayedNameRemoval: false, slice },
  });
}

const partsOf = (query: string, slice?: TimeSlice): string[] =>
  queryParts(planOf(query, slice)).map(({ expr }) => query.slice(expr.from, expr.to));

test("aggregations that may have shards", () => {
  const check = (query: string, parts: string[]): void =>
    assert.deepEqual(partsOf(query), parts, query);
  check("sum(m)", ["sum(m)"]);
  check("histogram_quantile(0.9, sum by (le) (rate(m[5m])))", ["sum by (le) (rate(m[5m]))"]);
  check("sum(a) / count(b) > 0.5", ["sum(a)", "count(b)"]);
  check("topk(5, avg by (pod) (m * 8))", ["avg by (pod) (m * 8)"]);
  check("max_over_time(sum(rate(m[5m]))[1h:])", ["sum(rate(m[5m]))"]);
  check("sum(max by (job) (m))", ["max by (job) (m)"]);
  check('sum({job="a"})', ['sum({job="a"})']);
  check("bottomk by (job) (2 * 500, m > 1)", ["bottomk by (job) (2 * 500, m > 1)"]);
  check("sum(topk(5, m))", ["topk(5, m)"]);
  for (const whole of [
    "m",
    "1",
    "sum(a) / b",
    "sum(a / b)",
    "sum(a * scalar(b))",
    "sum(a * scalar(absent_over_time(b[5m])))",
    "sum(vector(1))",
    "sum(hour())",
    "sum(absent(m))",
    "quantile(0.9, m)",
    "topk(1001, m)",
    "topk(0, m)",
    "topk(scalar(count(m)), m)",
    "topk(5, a / b)",
    "limitk(5, m)",
    'count_values("v", m)',
    'sum(rate({job="a"}[5m]))',
    'sum(label_replace(m, "a", "b", "c", ".*"))',
  ]) {
    check(whole, []);
  }
});

test("functions of long ranges that may have slices, which hold all of the time once", () => {
  const slices = [0, 1, 2].map((index) => ({ index, count: 3 }));
  const [first, second, third] = slices.map(
    (slice) => planOf("sum_over_time(m[10h] offset 1h)", slice).selectors[0],
  );
  assert.equal(first?.minTimeMs, 89 * HOUR_MS + 1);
  assert.equal(second?.minTimeMs, (first?.maxTimeMs ?? 0) + 1);
  assert.equal(third?.minTimeMs, (second?.maxTimeMs ?? 0) + 1);
  assert.equal(third?.maxTimeMs, 99 * HOUR_MS);
  const check = (query: string, parts: string[]): void =>
    assert.deepEqual(partsOf(query, slices[0]), parts, query);
  check("sum(max_over_time(m[1d])) / 2", ["max_over_time(m[1d])"]);
  check("increase(m[1d])", []);
  check("sum_over_time(m[1d]) / m", []);
  check("sum_over_time(m[1d:1h])", []);
});
