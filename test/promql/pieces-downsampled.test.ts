/**
 * A piece of a query reads the same downsampled data as the whole, and makes the same of it. To the last bit, but for counters: the line between
 * their windows goes through the ends of all steps that are asked for (src/kernel/assembly/query/aggregates.ts).
 */
import assert from "node:assert/strict";
import test from "node:test";
import type { QueryOptions } from "../../src/promql/plan/plan.ts";
import type { Sample } from "../tsdb/downsample/fixtures.ts";
import { DAY, DownsampledStore, HOUR, MINUTE, rowsOf } from "./downsampled-fixture.ts";

const START = Date.UTC(2026, 0, 5);
const DAYS = 6;

function series(): Sample[][] {
  let state = 7;
  const chance = (): number => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) & 0x7fffffff;
    return state / 0x80000000;
  };
  const gauge: Sample[] = [];
  const counter: Sample[] = [];
  let total = 1000;
  for (let timeMs = START + 3141; timeMs < START + DAYS * DAY; timeMs += 60_000) {
    total = chance() < 0.001 ? 0 : total + chance() * 7;
    if (chance() < 0.02) continue;
    gauge.push([timeMs, 50 + chance()]);
    counter.push([timeMs, total]);
  }
  return [gauge, counter];
}

const store = await DownsampledStore.of(series());
const QUERIES = [
  "m",
  "avg_over_time(m[6h])",
  "sum_over_time(m[1d])",
  "stddev_over_time(m[6h])",
  "max_over_time(m[6h])",
  "delta(m[6h])",
  "deriv(m[6h])",
  "quantile_over_time(0.9, m[6h])",
  "m == m",
];

const OF_COUNTERS = ["rate(m[6h])", "increase(m[1h])", "avg_over_time(rate(m[6h])[1d:1h])"];

for (const stepMs of [HOUR, 6 * HOUR]) {
  for (const query of [...QUERIES, ...OF_COUNTERS]) {
    test(`${query}, step ${stepMs / HOUR} h`, async () => {
      const whole: QueryOptions = {
        startMs: START + DAY,
        endMs: START + DAYS * DAY,
        stepMs,
        lookbackMs: 5 * MINUTE,
        subqueryStepMs: MINUTE,
        delayedNameRemoval: false,
      };
      const rows = rowsOf(await store.ask(query, whole));
      for (const [from, to] of [
        [1, 1],
        [3, 9],
      ] as const) {
        const window = {
          startMs: whole.startMs + from * stepMs,
          endMs: whole.startMs + to * stepMs,
        };
        const piece = rowsOf(await store.ask(query, { ...whole, ...window, whole }));
        const wanted = rows.map((row) => row.slice(from, to + 1));
        if (OF_COUNTERS.includes(query)) assertNear(piece, wanted);
        else assert.deepEqual(piece, wanted);
      }
    });
  }
}

for (const name of ["sum", "avg", "count", "min", "max", "last"]) {
  test(`slices of ${name}_over_time`, async () => {
    const timeMs = START + 5 * DAY;
    const options: QueryOptions = {
      ...{ startMs: timeMs, endMs: timeMs, stepMs: 0, lookbackMs: 5 * MINUTE },
      ...{ subqueryStepMs: MINUTE, delayedNameRemoval: false },
    };
    const query = `${name}_over_time(m[4d])`;
    const whole = await store.ask(query, options);
    const { data } = await store.askInSlices(query, options, 8);
    assert.ok(whole.data.kind === "vector" && data?.kind === "vector");
    const valuesOf = ({ values }: typeof data): number[][] =>
      Array.from(values, (value) => [value]);
    assert.equal(data.values.length, 2);
    assertNear(valuesOf(data), valuesOf(whole.data));
  });
}

function assertNear(rows: (number | undefined)[][], wanted: (number | undefined)[][]): void {
  assert.equal(rows.flat().length, wanted.flat().length);
  for (const [i, value] of wanted.flat().entries()) {
    const other = rows.flat()[i];
    if (value === undefined || other === undefined) assert.equal(other, value);
    else assert.ok(Math.abs(other - value) <= 1e-4 * Math.abs(value), `${other}, not ${value}`);
  }
}
