/**
 * Everything at once: pieces of any length, shards, a cache that is cold, warm, or warm for a part, aligned and unaligned steps, replicas
 * that are merged, samples that come late and time that passes in between. The answers are those of a querier that is asked for the whole.
 */

import assert from "node:assert/strict";
import { after, test } from "node:test";
import * as fc from "fast-check";
import { parseExpr } from "../../src/promql/syntax/parser.ts";
import { printPretty } from "../../src/promql/syntax/printer.ts";
import { newQueryStats } from "../../src/query/stats.ts";
import { IngesterFixture } from "../ingester/ingester-fixture.ts";
import { DATA_END_MS, DATA_SET, DATA_START_MS } from "../promql/generator/data-set.ts";
import { GENERATED } from "../promql/generator/grammar.ts";
import { NEWER } from "../promql/generator/newer-grammar.ts";
import { print } from "../promql/generator/query-node.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { ask, frontendFixture, hasInexactSums, type Outcome, rounded } from "./frontend-fixture.ts";

const MINUTE_MS = 60_000;
const WEEK_MS = 7 * 1440 * MINUTE_MS;
const ALL = { experimentalFunctions: ["all"] };

const clock = new TestClock(DATA_END_MS);
const store = await IngesterFixture.start({
  clock,
  // Time goes on from case to case, and samples may still come late to the last one.
  limits: { outOfOrderTimeWindowMs: 1440 * MINUTE_MS },
});
for (const { labels, samples } of DATA_SET) await store.push("t", [{ labels, samples }]);
// What has just come is taken for late.
await clock.advance(2 * MINUTE_MS);
const fixture = frontendFixture(store.ingester, { clock, splitIntervalMs: 10 * MINUTE_MS });
after(async () => {
  await fixture[Symbol.asyncDispose]();
  await store.ingester.stop();
});

const INTERVALS_MS = [10 * MINUTE_MS, 60 * MINUTE_MS, 1440 * MINUTE_MS, 0];
const SETTINGS = INTERVALS_MS.map((splitIntervalMs) => ({ splitIntervalMs }));
const whole = SETTINGS.map((settings) => fixture.frontendWith(settings));
const sharded = SETTINGS.map((settings) =>
  fixture.frontendWith({ ...settings, seriesPerShard: 0 }),
);

const aggregations = fc
  .tuple(
    fc.constantFrom(
      ...["sum", "avg", "count", "min", "max", "group", "topk", "bottomk", "quantile"],
    ),
    fc.constantFrom("", "by (job) ", "without (instance) "),
    fc.constantFrom(1, 2, 5),
    fc.oneof({ weight: 3, arbitrary: GENERATED.exact.map((node) => print(node)) }, NEWER.vector),
  )
  .map(
    ([op, by, count, inner]) =>
      `${op} ${by}(${/k$|^quantile/.test(op) ? `${count}, ` : ""}${inner})`,
  );

/** Sums in shards are those of the whole only where they are exact in any order. */
const queries = fc.oneof(
  { weight: 4, arbitrary: NEWER.vector.map((query) => ({ query, inShards: false })) },
  {
    weight: 5,
    arbitrary: GENERATED.vector.map((node) => ({ query: print(node), inShards: false })),
  },
  {
    weight: 1,
    arbitrary: GENERATED.scalar.map((node) => ({ query: print(node), inShards: false })),
  },
  {
    weight: 6,
    arbitrary: fc
      .oneof(
        aggregations,
        fc
          .tuple(aggregations, fc.constantFrom("/", "-", "and"), aggregations)
          .map((all) => all.join(" ")),
      )
      .map((query) => ({ query, inShards: true })),
  },
);

const dashboards = fc.record({
  queried: queries,
  stepMs: fc.constantFrom(15_000, MINUTE_MS, 77_000, 5 * MINUTE_MS, 20 * MINUTE_MS),
  offsetMs: fc.constantFrom(0, 0, 500),
  replicaLabels: fc.constantFrom<string[]>([], [], ["instance"]),
  alignQueriesWithStep: fc.boolean(),
  cacheUnalignedRequests: fc.boolean(),
  /** Of the data; what is later is too new to be kept. */
  steadyMinutes: fc.nat(120),
  /** For the second half of what is steady. Mostly long: what ends by its age would hide a late sample that nobody noticed. */
  resultsCacheTtlForOutOfOrderTimeWindowMs: fc.constantFrom(
    WEEK_MS,
    WEEK_MS,
    WEEK_MS,
    2 * MINUTE_MS,
    0,
  ),
  refreshes: fc.array(
    fc.record({
      setting: fc.nat(SETTINGS.length - 1),
      isSharded: fc.boolean(),
      /** The same query in another text. */
      isPretty: fc.boolean(),
      fromMinute: fc.nat(90),
      minutes: fc.nat(90),
      noStore: fc.constantFrom(false, false, false, false, true),
      /** Before it, every series gets a sample that is late; and time passes. */
      lateMinute: fc.option(fc.nat(89), { freq: 6 }),
      passMs: fc.constantFrom(0, 1000, 2 * MINUTE_MS, 3 * MINUTE_MS),
    }),
    { minLength: 2, maxLength: 6 },
  ),
});

const COUNTED = ["pieces", "shards", "cachedSteps"] as const;

let late = 0;
async function pushLate(minute: number): Promise<void> {
  // Off the times of all others, so that none says something else about the same time.
  const timeMs = DATA_START_MS + minute * MINUTE_MS + 30_251 + (late++ % 700);
  const samples = [[timeMs, (late % 80) / 8]] as const;
  await store.push(
    "t",
    DATA_SET.map(({ labels }) => ({ labels, samples })),
  );
}

test("answers are those of a querier, however they came about [slow]", async () => {
  const seen = newQueryStats();
  await fc.assert(
    fc.property(dashboards, async (dashboard) => {
      const { queried, stepMs, offsetMs, replicaLabels, steadyMinutes, refreshes, ...limits } =
        dashboard;
      const { query, inShards } = queried;
      const steadyMs = DATA_START_MS + steadyMinutes * MINUTE_MS;
      fixture.setLimits({
        ...limits,
        maxCacheFreshnessMs: clock.nowMs() - steadyMs,
        outOfOrderTimeWindowMs: clock.nowMs() - (DATA_START_MS + steadyMs) / 2,
      });
      const firstMs = Math.ceil(DATA_START_MS / stepMs) * stepMs + offsetMs;
      const digits = hasInexactSums(query) ? 12 : 17;
      const comparable = (outcome: Outcome): object =>
        inShards ? rounded(outcome, digits) : outcome;
      for (const refresh of refreshes) {
        const { setting, isSharded, isPretty, fromMinute, minutes, noStore } = refresh;
        const { lateMinute, passMs } = refresh;
        if (lateMinute !== null) await pushLate(lateMinute);
        await clock.advance(passMs);
        const startMs = firstMs + Math.floor((fromMinute * MINUTE_MS) / stepMs) * stepMs;
        const endMs = startMs + minutes * MINUTE_MS;
        const text = isPretty ? printPretty(parseExpr(query, ALL)) : query;
        const question = { query: text, stepMs, startMs, endMs, noStore, replicaLabels };
        const frontend = (inShards && isSharded ? sharded : whole)[setting] ?? assert.fail();
        const expected = comparable(await ask(fixture.querier, question));
        for (const time of ["first", "again"]) {
          const stats = newQueryStats();
          assert.deepEqual(comparable(await ask(frontend, question, stats)), expected, time);
          await fixture.results.written();
          for (const name of COUNTED) seen[name] += stats[name];
        }
      }
    }),
    { numRuns: Number(process.env["RUNS"] ?? 220) },
  );
  for (const name of COUNTED) assert.ok(seen[name] > 100, `${name}: ${seen[name]}`);
});
