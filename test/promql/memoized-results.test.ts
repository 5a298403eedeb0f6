/** Work and memory, counted: what stands in a query twice is decoded once, and what streams is not held. */

import assert from "node:assert/strict";
import test from "node:test";
import { QueryKernel } from "../../src/kernel/host/query-kernel.ts";
import { evaluate, type QueryResult } from "../../src/promql/engine/engine.ts";
import { resultJson } from "../../src/promql/engine/result-json.ts";
import { planQuery } from "../../src/promql/plan/plan.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";
import { cutChunks, seriesSet } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";

const STEPS = 11;
const OPTIONS = {
  startMs: 600_000,
  endMs: 1_200_000,
  stepMs: 60_000,
  lookbackMs: 300_000,
  subqueryStepMs: 60_000,
  delayedNameRemoval: false,
};

/** m{i, job}: 81 samples each. */
function ask(
  query: string,
  seriesCount: number,
  samplesMax = 0,
): QueryResult & { decodedSamples: number } {
  const chunks = cutChunks(
    columnsOf(Array.from({ length: 81 }, (_, k) => [k * 15_000, k] as const)),
  );
  const set = seriesSet(
    Array.from({ length: seriesCount }, (_, i) => ({
      labels: { __name__: "m", i: `${i}`, job: `j${i % 3}` },
      chunks,
    })),
  );
  const plan = planQuery(parseExpr(query), OPTIONS);
  const sets = plan.selectors.map(() => set);
  const kernel = new QueryKernel();
  const result = evaluate(query, plan, sets, kernel, { samplesMax });
  return { ...result, decodedSamples: kernel.takeDecodedSamples() };
}

test("an aggregation holds its groups, never its input", () => {
  // Three groups and their copy in the answer.
  const held = 2 * 3 * STEPS;
  assert.equal(ask("sum by (job) (rate(m[5m]))", 6).budget.peak, held);
  assert.equal(ask("sum by (job) (rate(m[5m]))", 600).budget.peak, held);
  assert.equal(ask("avg by (job) (abs(m * 2) > 0)", 600).budget.peak, held);
});

test("the same expression is decoded once", () => {
  const once = ask("sum(rate(m[5m]))", 10).decodedSamples;
  assert.equal(ask("sum(rate(m[5m])) / sum(rate(m[5m]))", 10).decodedSamples, once);
  assert.equal(ask("sum(rate(m[5m])) / count(rate(m[5m]))", 10).decodedSamples, once);
  assert.equal(ask("sum(rate(m[5m])) / count(rate(m[6m]))", 10).decodedSamples, 2 * once);
  const inner = ask("max_over_time(m[10m:1m])", 10).decodedSamples;
  const both = ask("max_over_time(m[10m:1m]) - min_over_time(m[10m:1m])", 10);
  assert.equal(both.decodedSamples, inner);
});

test("a result is not kept where that could make the query fail", () => {
  const query = "sum(rate(m[5m])) / count(rate(m[5m]))";
  const kept = ask(query, 100);
  assert.equal(kept.budget.peak, 102 * STEPS);
  // A quarter of this is less than 100 series.
  const streamed = ask(query, 100, 50 * STEPS);
  assert.ok(streamed.budget.peak < 25 * STEPS, String(streamed.budget.peak));
  assert.equal(streamed.decodedSamples, 2 * kept.decodedSamples);
  assert.deepEqual(resultJson(streamed.data), resultJson(kept.data));
});

test("what is said about an expression is said of the last of its places", () => {
  const { infos, warnings } = ask(
    "sum(rate(m[5m])) / sum( rate(m[5m]) ) + quantile(2, m) * quantile(2, m)",
    2,
  );
  const info =
    'metric might not be a counter, name does not end in _total/_sum/_count/_bucket: "m"';
  assert.deepEqual(infos, [`PromQL info: ${info} (1:30)`]);
  assert.deepEqual(warnings, [
    "PromQL warning: quantile value should be between 0 and 1, got 2 (1:67)",
  ]);
});
