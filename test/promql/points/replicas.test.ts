/** The replicas of an HA pair measure the same thing, each at its own times. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { histogram } from "../../testkit/histograms.ts";
import { SEED } from "../../testkit/seed.ts";
import { pointsOf } from "../histogram-fixture.ts";
import {
  answerOf,
  assertTable,
  chain,
  counter,
  cumulative,
  ms,
  type Sent,
  type Stored,
  shownAt,
  stored,
  type Table,
} from "./fixture.ts";

const HA = { replicaLabels: ["replica"] };

function pair(kind: "deltas" | "shared", a: readonly Sent[], b: readonly Sent[]): Stored[] {
  return [...stored(kind, a, { replica: "a" }), ...stored(kind, b, { replica: "b" })];
}

/** Checks the table for floats, and for histograms that have the values as their counts. */
function assertPair(kind: "deltas" | "shared", a: Sent[], b: Sent[], table: Table): void {
  assertTable(pair(kind, a, b), table, HA);
  const observed = (points: Sent[]): Sent[] =>
    points.map(({ value, ...times }) => {
      const count = Number(value);
      return {
        ...times,
        value: histogram({ positiveBuckets: [count / 5, (4 * count) / 5], sum: count }),
      };
    });
  const counts = table.map(([query, ...rest]) => [`histogram_count(${query})`, ...rest] as const);
  assertTable(pair(kind, observed(a), observed(b)), counts, HA);
}

const deltas = (start: number, count: number, rate = 1, interval = 60): Sent[] =>
  chain(start, count, () => rate * interval, interval);

const totals = (start: number, count: number, rate = 1, interval = 60): Sent[] =>
  counter(start, count, (i) => rate * interval * (i + 1), interval);

test("deltas cover each instant once across a failover and a failback", () => {
  assertPair("deltas", [...deltas(0, 5), ...deltas(720, 6)], deltas(30, 17), [
    ["sum_over_time(m[1h])", 1500, 1080],
    ["increase(m[1h])", 1080, 1080],
    ["rate(m[2m])", 385, 1],
    ["rate(m[5m])", 835, 1],
    ["irate(m[5m])", 340, 1],
    ["m", 280, 60],
    ["m", 1000, 60],
  ]);
});

test("a working pair shows only the first replica's deltas, also while the second is ahead", () => {
  assertPair("deltas", deltas(0, 10), deltas(30, 10), [
    ["m", 640, 60],
    ["sum_over_time(m[5m])", 640, 300],
    ["rate(m[5m])", 640, 1],
    ["sum_over_time(m[1h])", 700, 630],
  ]);
});

test("a result with a share of a delta names the cause, and that of a working pair does not", () => {
  const warningsAt = (query: string, at: number, a: Sent[], b: Sent[]) => {
    const question = { query, startMs: ms(at), endMs: ms(at), stepMs: 0, ...HA };
    const answer = answerOf(question, pair("deltas", a, b));
    assert.ok(answer.ok);
    return answer.warnings.join();
  };
  for (const query of ["increase(m[10m])", "sum_over_time(m[10m])"]) {
    const paused = [...deltas(0, 5), ...deltas(720, 6)];
    assert.match(warningsAt(query, 800, paused, deltas(30, 17)), /job "shop" measure at their own/);
    assert.equal(warningsAt(query, 1240, deltas(0, 20), deltas(30, 20)), "");
    assert.equal(warningsAt(query, 800, paused, deltas(0, 17)), "");
  }
});

test("deltas of ten minutes count once", () => {
  assertPair("deltas", deltas(0, 3, 1, 600), deltas(300, 5, 1, 600), [
    ["sum_over_time(m[2h])", 4000, 3300],
    ["rate(m[30m])", 2500, 1],
  ]);
});

test("a replica that was idle has no hole to fill", () => {
  const events = (starts: number[]): Sent[] => starts.flatMap((start) => chain(start, 1, () => 5));
  assertPair("deltas", events([0, 600, 720, 1200]), events([30, 630, 690, 1170]), [
    ["sum_over_time(m[1h])", 1500, 20],
  ]);
});

test("relays that each miss another process's delta lose nothing", () => {
  const all = [...deltas(0, 10), ...deltas(17, 10, 0.5)];
  const lacking = (end: number): Sent[] => all.filter((point) => point.end !== end);
  assertPair("deltas", lacking(180), lacking(197), [["sum_over_time(m[1h])", 700, 900]]);
});

test("totals go on across a failover and a failback", () => {
  const b = totals(-6030, 118).filter(({ end }) => end > 200 && end < 900);
  assertPair("shared", [...totals(0, 5), ...totals(720, 6)], b, [
    ["increase(m[1h])", 1080, 1080],
    ["rate(m[10m])", 620, 1],
    ["rate(m[10m])", 1000, 1],
    ["irate(m[5m])", 385, 1],
  ]);
  assertPair("shared", totals(0, 10), totals(60, 17), [["increase(m[1h])", 1080, 1080]]);
});

test("a gauge is one series without a start label across a failover", () => {
  for (const make of [cumulative, chain]) {
    const all = pair(
      "shared",
      [...make(0, 5, () => 7), ...make(720, 6, () => 7)],
      make(30, 17, () => 8),
    );
    for (let at = 100; at < 1100; at += 50) {
      const metrics = shownAt("m", at, all, HA).map(({ metric }) => metric);
      assert.deepEqual(metrics, [{ __name__: "m", job: "shop" }], `at ${at}`);
    }
    const table: Table = [
      ["m", 280, 7],
      ["m", 400, 8],
      ["count_over_time(m[1h])", 1080, 18],
    ];
    assertTable(all, table, HA);
  }
});

test("two processes behind each replica stay two, also if only one of them fails over", () => {
  for (const count of [5, 20]) {
    const both = (
      make: (start: number, count: number, value: number) => Sent[],
    ): [Sent[], Sent[]] => [
      [...make(0, 5, 30), ...make(17, count, 12)],
      [...make(41, 20, 30), ...make(29, 20, 12)],
    ];
    const times = [150, 330, 400, 500, 700];
    for (const make of [cumulative, chain]) {
      const [a, b] = both((start, points, value) => make(start, points, () => value));
      assertTable(
        pair("shared", a, b),
        times.map((at) => ["m", at, 12, 30]),
        HA,
      );
    }
    const rates = times.slice(1).map((at) => ["sum(rate(m[4m]))", at, 42] as const);
    assertTable(pair("shared", ...both(totals)), rates, HA);
    assertTable(pair("deltas", ...both(deltas)), rates, HA);
  }
});

/** The first replica fails and restarts. The second starts before that, and may stop afterwards. */
const failover = fc.record({
  interval: fc.constantFrom(10, 15, 60, 120),
  phase: fc.nat(19).map((one) => one / 20),
  before: fc.integer({ min: 5, max: 9 }),
  outage: fc.integer({ min: 1, max: 100 }).map((one) => one / 20),
  isSecondLasting: fc.boolean(),
  range: fc.integer({ min: 3, max: 8 }),
  offset: fc.nat(19).map((one) => one / 20),
});

test("a steady rate is exact at any phase, interval and time of a failover [slow]", async () => {
  const property = fc.property(failover, (one) => {
    const { interval, phase, before, outage, range, offset } = one;
    const back = (before + outage) * interval;
    const end = back + 10 * interval;
    const secondCount = one.isSecondLasting ? 10 + Math.floor(outage) : 5 + Math.ceil(outage);
    for (const [kind, make] of [
      ["deltas", deltas],
      ["shared", totals],
    ] as const) {
      const a = [...make(0, before, 1, interval), ...make(back, 10, 1, interval)];
      const b = make((before - 3 + phase) * interval, secondCount, 1, interval);
      const times = Array.from({ length: 8 }, (_, i) => (range + offset + i) * interval);
      const query = `rate(m[${range * interval}s])`;
      const whole = kind === "deltas" ? ["increase", "sum_over_time"] : ["increase"];
      assertPair(kind, a, b, [
        ...whole.map((name) => [`${name}(m[2h])`, end, end] as const),
        ...times.map((at) => [query, at, 1] as const),
      ]);
      const ask = (from: number, to: number, stepMs: number): ReturnType<typeof pointsOf> =>
        pointsOf(
          answerOf({ query, startMs: ms(from), endMs: ms(to), stepMs, ...HA }, pair(kind, a, b)),
        );
      assert.deepEqual(
        ask(times[0]!, times.at(-1)!, 1000 * interval),
        new Map(times.flatMap((at) => [...ask(at, at, 0)])),
      );
    }
  });
  await fc.assert(property, { seed: SEED, numRuns: 10 });
});
