import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { histogram } from "../../testkit/histograms.ts";
import { SEED } from "../../testkit/seed.ts";
import { pointsOf } from "../histogram-fixture.ts";
import {
  type Asked,
  answerOf,
  assertTable,
  chain,
  counter,
  cumulative,
  ms,
  plain,
  type Sent,
  type Stored,
  stored,
} from "./fixture.ts";

const steadyProcess = fc.record({
  start: fc.oneof(
    fc.constant(0),
    fc.integer({ min: 0, max: 59_999 }).map((one) => one / 1000),
  ),
  interval: fc.constantFrom(15, 60),
  rate: fc.integer({ min: 1, max: 9 }),
});

function sum(values: readonly number[]): number {
  return values.reduce((a, b) => a + b, 0);
}

test("steady processes have the rates, totals and gauges that they sent [slow]", async () => {
  for (const count of [1, 2, 10]) {
    const processes = fc.array(steadyProcess, { minLength: count, maxLength: count });
    const window = fc.tuple(
      fc.integer({ min: 700, max: 1200 }),
      fc.integer({ min: 121, max: 600 }),
    );
    const property = fc.property(processes, window, (all, [at, range]) => {
      const rate = sum(all.map((one) => one.rate));
      const deltas = all.flatMap(({ start, interval, rate }) =>
        chain(start, 1500 / interval, () => rate * interval, interval),
      );
      const inside = deltas.filter(({ end }) => end > at - range && end <= at);
      const total = sum(inside.map(({ value }) => Number(value)));
      assertTable(stored("deltas", deltas), [
        [`rate(m[${range}s])`, at, rate],
        [`rate(m[${range}s] smoothed)`, at, rate],
        [`count_over_time(m[${range}s])`, at, inside.length],
        [`sum_over_time(m[${range}s])`, at, total],
        [`increase(m[${range}s] anchored)`, at, total],
      ]);
      // Processes with one start and different ends cannot be told apart.
      const apart = all.map((one, i) => ({ ...one, start: Math.floor(one.start) + i / 1000 }));
      const totals = apart.flatMap(({ start, interval, rate }) =>
        counter(start, 1500 / interval, (i) => rate * interval * (i + 1), interval),
      );
      assertTable(stored("shared", totals), [
        [`sum(rate(m[${range}s]))`, at, rate],
        [`sum(irate(m[${range}s]))`, at, rate],
      ]);
      for (const make of [chain, cumulative]) {
        const gauges = apart.flatMap(({ start, interval, rate }) =>
          make(start, 1500 / interval, () => rate, interval),
        );
        const rates = all.map((one) => one.rate).sort((a, b) => a - b);
        assertTable(stored("shared", gauges), [["m", at, ...rates]]);
      }
    });
    await fc.assert(property, { seed: SEED, numRuns: 8 });
  }
});

/** Times are multiples of five seconds, so that starts, ends and the edges of windows often meet. */
const anyProcess = fc.record({
  start: fc.nat(200).map((one) => 5 * one),
  interval: fc.constantFrom(10, 35, 60, 400),
  values: fc.array(fc.option(fc.nat(50), { freq: 8 }), { minLength: 1, maxLength: 12 }),
  make: fc.constantFrom(chain, cumulative, counter),
  kind: fc.constantFrom("deltas", "shared", "shared", "plain", "started"),
  hasStarts: fc.constantFrom(true, true, true, false),
  replica: fc.constantFrom("a", "a", "b"),
});

type Process = typeof anyProcess extends fc.Arbitrary<infer One> ? One : never;

function storedOf(processes: readonly Process[], isHistogram: boolean): Stored[] {
  const valueOf = (count: number): Sent["value"] =>
    isHistogram ? histogram({ positiveBuckets: [count, 1], sum: count }) : count / 10;
  const pointsOf = ({ make, start, values, interval, hasStarts }: Process): Sent[] =>
    make(start, values.length, (i) => valueOf(values[i] ?? 0), interval)
      .filter((_, i) => values[i] !== null)
      .map((point) => (hasStarts ? point : { end: point.end, value: point.value }));
  const keyOf = ({ kind, replica, start }: Process): string =>
    `${kind} ${replica} ${kind === "started" ? start : ""}`;
  return [...Map.groupBy(processes, keyOf).values()].flatMap((group) => {
    const first = group[0]!;
    const { kind, replica, start } = first;
    if (kind === "plain") return [plain(pointsOf(first), { replica })];
    if (kind === "started")
      return [plain(pointsOf(first), { replica, otel_start_time: `${ms(start)}` })];
    return stored(kind, group.flatMap(pointsOf), { replica });
  });
}

const QUERIES = [
  "m",
  "m smoothed",
  "timestamp(m offset 1m)",
  "rate(m[2m])",
  "increase(m[10m])",
  "irate(m[3m])",
  "increase(m[2m] anchored)",
  "rate(m[2m] smoothed)",
  "resets(m[5m])",
  "sum_over_time(m[20s])",
  "count_over_time(m[5m])",
  "max_over_time(m[5m])",
  "changes(m[5m])",
  "last_over_time(m[5m])",
  "quantile_over_time((time() % 100) / 100, m[5m])",
  "absent_over_time(m[1m])",
  "count_over_time(m[5m:1m])",
  "count_over_time(m[20s:45s] offset 1m)",
  "sum_over_time(increase(m[2m])[4m:30s])",
  "count_over_time(last_over_time(m[2m:50s])[3m:40s])",
  "count_over_time((m and m offset 1m)[3m:1m]) + count_over_time(m[3m:1m])",
];

test("each step of a range query equals the instant query at its time [slow]", async () => {
  const property = fc.property(
    fc.array(anyProcess, { minLength: 1, maxLength: 10, size: "max" }),
    fc.constantFrom(...QUERIES),
    fc.constantFrom(15, 50, 170),
    fc.constantFrom(false, false, true),
    fc.constantFrom([], ["replica"]),
    (processes, query, step, isHistogram, replicaLabels) => {
      const all = storedOf(processes, isHistogram);
      const ask = (from: number, to: number, asked: Asked): ReturnType<typeof pointsOf> =>
        pointsOf(
          answerOf(
            { query, startMs: ms(from), endMs: ms(to), stepMs: 0, replicaLabels, ...asked },
            all,
          ),
        );
      const times = Array.from({ length: 20 }, (_, i) => 200 + i * step);
      const whole = ask(200, times.at(-1)!, { stepMs: 1000 * step });
      assert.deepEqual(whole, new Map(times.flatMap((at) => [...ask(at, at, {})])));
    },
  );
  await fc.assert(property, { seed: SEED, numRuns: 60 });
});
