import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultConfig } from "../../src/config/defaults.ts";
import runQuery from "../../src/promql/engine/worker.ts";
import { jobFor } from "../../src/querier/evaluation.ts";
import { QueryThreads } from "../../src/querier/query-threads.ts";
import { evaluateSmall, isSmall } from "../../src/querier/small-evaluations.ts";
import { QUERIER_DEFAULTS } from "../../src/query/options.ts";
import { planRequest } from "../../src/query/planned-query.ts";
import { type AnySample, mixedChunks } from "../testkit/encoded-series.ts";
import { MemoryQueryable, testSeries } from "../testkit/memory-queryable.ts";
import { seriesSet } from "../testkit/series-set.ts";
import { queryFixture } from "./query-fixture.ts";

const STEP_MS = 15_000;

function planOf(query: string, steps = 1) {
  const window = { startMs: 0, endMs: (steps - 1) * STEP_MS, stepMs: steps > 1 ? STEP_MS : 0 };
  const request = { query, ...window, lookbackMs: 1, timeoutMs: undefined, limit: 0 };
  return planRequest(request, defaultConfig().limits, QUERIER_DEFAULTS, 0);
}

function setOf(count: number, samplesOf: (series: number) => AnySample[], labels = {}) {
  return seriesSet(
    Array.from({ length: count }, (_, i) => ({
      labels: { __name__: "m", ...labels, i: String(i) },
      chunks: mixedChunks(samplesOf(i)),
    })),
  );
}

const scrapes = (count: number) => (): AnySample[] =>
  Array.from({ length: count }, (_, s) => [s * STEP_MS, s]);

test("counts of series, steps and samples decide what is small", () => {
  const few = setOf(100, scrapes(240));
  assert.ok(isSmall(planOf("sum(rate(m[5m]))", 240), [few]));
  assert.ok(!isSmall(planOf("sum(rate(m[5m]))", 2000), [few]));
  assert.ok(!isSmall(planOf("m"), [setOf(1025, scrapes(1))]));
  assert.ok(isSmall(planOf("deriv(m[1h])"), [few]));
  assert.ok(!isSmall(planOf("deriv(m[1h])", 240), [few]));
});

test("what counts do not bound is not small", () => {
  const one = setOf(1, scrapes(1));
  for (const query of ["max_over_time(m[1d:1s])", 'label_replace(m, "a", "$1", "i", "(.*)")'])
    assert.ok(!isSmall(planOf(query), [one]), query);
  assert.ok(!isSmall(planOf("m"), [setOf(1, scrapes(1), { __otlp__: "deltas" })]));
});

test("a join that outgrows its input is left to a worker", () => {
  const planned = planOf("m * on () group_left n", 150);
  const sets = [setOf(90, scrapes(150)), setOf(150, (i) => [[i * STEP_MS, 1]])];
  assert.ok(isSmall(planned, sets));
  assert.equal(evaluateSmall(planned, sets, false), undefined);
  const { request, window, limits, options } = planned;
  assert.ok(runQuery(jobFor(request, window, sets, limits, options)).ok);
});

test("a small query and its errors need no worker", async (t) => {
  const series = ["a", "b"].map((__name__) => testSeries({ __name__ }, 0, STEP_MS, [1, 2]));
  await using api = queryFixture([new MemoryQueryable({ t: series })]);
  const inWorker = t.mock.method(QueryThreads.prototype, "runWithin");
  const ask = (query: string) => api.get(`query?time=15&query=${encodeURIComponent(query)}`);
  assert.deepEqual((await ask("a + b")).body.data.result, [{ metric: {}, value: [15, "4"] }]);
  const { status, body } = await ask('-{__name__=~"a|b"}');
  assert.deepEqual(
    [status, body.error],
    [422, "vector cannot contain metrics with the same labelset"],
  );
  assert.equal(inWorker.mock.callCount(), 0);
});
