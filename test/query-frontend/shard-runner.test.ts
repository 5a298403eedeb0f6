/** A query in shards has the answer of the whole one, byte by byte but for the last digits of sums that are not exact. */

import assert from "node:assert/strict";
import { after, test } from "node:test";
import * as fc from "fast-check";
import { defaultConfig } from "../../src/config/defaults.ts";
import { queryParts } from "../../src/promql/plan/plan.ts";
import { QUERIER_DEFAULTS } from "../../src/query/options.ts";
import { type PlannedQuery, planRequest } from "../../src/query/planned-query.ts";
import type { QueryRequest, QueryService } from "../../src/query/service.ts";
import { newQueryStats } from "../../src/query/stats.ts";
import { ResultMemory } from "../../src/query-frontend/result-memory.ts";
import { isShardable, sliceCountFor } from "../../src/query-frontend/shard/shard-count.ts";
import {
  type QueryPart,
  runPartitioned,
  shardsOf,
  slicesOf,
} from "../../src/query-frontend/shard/shard-runner.ts";
import {
  DATA_END_MS,
  DATA_SET,
  DATA_START_MS,
  type DataSeries,
} from "../promql/generator/data-set.ts";
import { GENERATED } from "../promql/generator/grammar.ts";
import { NEWER } from "../promql/generator/newer-grammar.ts";
import { print } from "../promql/generator/query-node.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { labelsOf } from "../testkit/memory-queryable.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { ask, frontendFixture, hasInexactSums, rounded } from "./frontend-fixture.ts";

const MINUTE_MS = 60_000;
/** The sum of two is too large for a number. */
const HUGE: DataSeries = {
  labels: { __name__: "huge" },
  samples: Array.from({ length: 360 }, (_, i) => [
    DATA_START_MS + i * 15_000 + 100,
    (1 + i / 500) * 1e308,
  ]),
};
const stored = [...DATA_SET, HUGE].map(({ labels, samples }) => ({
  labels: labelsOf(labels),
  chunks: [samples],
}));
const fixture = frontendFixture(new MemoryIngester({ t: stored }), {
  clock: new TestClock(DATA_END_MS),
  splitIntervalMs: 10 * MINUTE_MS,
});
after(() => fixture[Symbol.asyncDispose]());

const limits = { ...defaultConfig().limits, enabledPromqlExperimentalFunctions: ["all"] };
/** Those that were answered without the whole, among them those that choose series. */
const answered = { choices: 0, others: 0 };

/** As it would be asked if `partsOf` were to decide; undefined or one part: as a whole. */
function inParts(
  partsOf: (planned: PlannedQuery) => readonly QueryPart[],
  splitInstantQueriesByIntervalMs = 0,
): Pick<QueryService, "query"> {
  const own = { ...limits, splitInstantQueriesByIntervalMs };
  return {
    query: async (tenant, request: QueryRequest, signal, stats = newQueryStats()) => {
      const planned = planRequest(request, own, QUERIER_DEFAULTS, DATA_END_MS);
      const parts = partsOf(planned);
      if (parts.length > 0) {
        const query = { tenant, request, limits: own, nowMs: DATA_END_MS, signal, stats };
        const { result } = await runPartitioned(
          { ...query, memory: new ResultMemory(undefined, "t", query.signal) },
          { planned, parts },
          (part) => fixture.querier.query(tenant, part.request, signal, part.stats),
        );
        if (result !== undefined) {
          answered[choosesSeries(planned) ? "choices" : "others"]++;
          return result;
        }
      }
      return await fixture.querier.query(tenant, request, signal, stats);
    },
  };
}

function choosesSeries({ plan }: PlannedQuery): boolean {
  return queryParts(plan).some(({ op }) => op === "topk" || op === "bottomk");
}

const by = fc.constantFrom(
  "",
  "by (job) ",
  "by (le, job) ",
  "without (instance) ",
  "by (__name__) ",
);

/** Mostly what can be sharded. */
const series = fc.oneof(
  NEWER.series,
  { weight: 1, arbitrary: GENERATED.exact.map((node) => print(node)) },
  {
    weight: 3,
    arbitrary: fc
      .tuple(
        fc.constantFrom("sum", "max", "last", "count", "present"),
        fc.constantFrom("requests_total", "odd", "temperature", "latency_seconds_bucket", "up"),
        fc.constantFrom("[5m]", "[17m] offset 1m", "[5m] @ end()"),
        fc.constantFrom("", " > 3", " * 2", " == bool 1", " + time()"),
      )
      .map(([name, metric, range, rest]) => `${name}_over_time(${metric}${range})${rest}`),
  },
);
const aggregation = fc
  .tuple(fc.constantFrom("sum", "avg", "count", "min", "max", "group"), by, series)
  .map(([op, grouping, inner]) => `${op} ${grouping}(${inner})`);
const best = fc
  .tuple(fc.constantFrom("topk", "bottomk"), by, fc.constantFrom(1, 2, 2.5, 5, 40), series)
  .map(([op, grouping, count, inner]) => `${op} ${grouping}(${count}, ${inner})`);
const queries = fc.oneof(
  NEWER.vector,
  fc.tuple(by, NEWER.vector).map(([grouping, inner]) => `count ${grouping}(${inner})`),
  { weight: 1, arbitrary: GENERATED.exact.map((node) => print(node)) },
  { weight: 3, arbitrary: aggregation },
  {
    weight: 2,
    arbitrary: fc
      .tuple(aggregation, fc.constantFrom("/", "> bool", "and", "or", "-", "<="), aggregation)
      .map((parts) => parts.join(" ")),
  },
  { weight: 1, arbitrary: aggregation.map((inner) => `max_over_time((${inner})[10m:1m])`) },
  { weight: 1, arbitrary: aggregation.map((inner) => `histogram_quantile(0.9, ${inner})`) },
  { weight: 1, arbitrary: aggregation.map((inner) => `topk(2, ${inner})`) },
  { weight: 3, arbitrary: best },
  { weight: 1, arbitrary: best.map((inner) => `sum by (job) (${inner})`) },
  { weight: 1, arbitrary: best.map((inner) => `max_over_time((${inner})[10m:1m])`) },
  {
    weight: 1,
    arbitrary: fc
      .tuple(best, fc.constantFrom("or", "-", "unless"), best)
      .map((all) => all.join(" ")),
  },
);
const windows = fc.record({
  startMs: fc.nat(60).map((minutes) => DATA_START_MS + minutes * MINUTE_MS + 500),
  lengthMs: fc.constantFrom(0, 10 * MINUTE_MS, 29 * MINUTE_MS),
});

test("generated queries in shards [slow]", async () => {
  await fc.assert(
    fc.property(
      queries,
      windows,
      fc.constantFrom(1, 2, 8),
      async (query, { startMs, lengthMs }, shardCount) => {
        const stepMs = lengthMs === 0 ? 0 : MINUTE_MS;
        const question = { query, startMs, endMs: startMs + lengthMs, stepMs };
        const expected = await ask(fixture.querier, question);
        const service = inParts((planned) => (isShardable(planned) ? shardsOf(shardCount) : []));
        const found = await ask(service, question);
        const digits = hasInexactSums(query) ? 12 : 17;
        assert.deepEqual(rounded(found, digits), rounded(expected, digits));
      },
    ),
    { numRuns: Number(process.env["RUNS"] ?? 350) },
  );
  assert.ok(answered.choices > 30 && answered.others > 100, JSON.stringify(answered));
});

const long = fc
  .tuple(
    fc.constantFrom("sum", "avg", "count", "min", "max", "last", "present"),
    fc.constantFrom("requests_total", "odd", "temperature", 'up{job="api"}', "jobs_total", "huge"),
    fc.constantFrom("[1h]", "[47m]", "[30m] offset 7m", "[7m]", "[1h] @ start()"),
  )
  .map(([name, metric, range]) => `${name}_over_time(${metric}${range})`);
const longQueries = fc.oneof(
  long,
  fc.tuple(fc.constantFrom("sum", "quantile", "topk"), by, long).map(([op, grouping, inner]) => {
    return op === "sum" ? `sum ${grouping}(${inner})` : `${op} ${grouping}(1, ${inner})`;
  }),
  fc.tuple(long, fc.constantFrom("/", "> bool", "and", "-"), long).map((parts) => parts.join(" ")),
);

test("instant queries over long times in slices [slow]", async () => {
  answered.others = 0;
  await fc.assert(
    fc.property(
      longQueries,
      fc.nat(89),
      fc.constantFrom(600_000, 777_000, 1_800_000),
      async (query, minutes, intervalMs) => {
        const timeMs = DATA_START_MS + minutes * MINUTE_MS + 500;
        const question = { query, startMs: timeMs, endMs: timeMs, stepMs: 0 };
        const expected = await ask(fixture.querier, question);
        const service = inParts((planned) => slicesOf(sliceCountFor(planned)), intervalMs);
        const found = await ask(service, question);
        const digits = query.includes("huge") ? 14 : 17;
        assert.deepEqual(rounded(found, digits), rounded(expected, digits));
      },
    ),
    { numRuns: Number(process.env["RUNS"] ?? 100) },
  );
  assert.ok(answered.others > 50);
});
