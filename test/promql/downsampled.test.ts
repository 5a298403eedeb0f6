/** Queries over downsampled data against the same queries over the samples that it was made of. */
import assert from "node:assert/strict";
import test from "node:test";
import type { QueryOptions } from "../../src/promql/plan/plan.ts";
import type { Sample } from "../tsdb/downsample/fixtures.ts";
import {
  DAY,
  DownsampledStore,
  HOUR,
  MINUTE,
  rowsOf,
  worstDifference,
} from "./downsampled-fixture.ts";

const START = Date.UTC(2026, 0, 5);

function graph(days: number, stepMs: number): QueryOptions {
  return {
    startMs: START + DAY,
    endMs: START + days * DAY,
    stepMs,
    lookbackMs: 5 * MINUTE,
    subqueryStepMs: MINUTE,
    delayedNameRemoval: false,
  };
}

/** A gauge and a counter that restarts now and then, every 30 s, with missing scrapes. */
function series(days: number, seed: number): Sample[][] {
  let state = seed;
  const chance = (): number => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) & 0x7fffffff;
    return state / 0x80000000;
  };
  const gauge: Sample[] = [];
  const counter: Sample[] = [];
  let total = 1000;
  for (let timeMs = START + 3141; timeMs < START + days * DAY; timeMs += 30_000) {
    const wave = Math.sin((2 * Math.PI * timeMs) / DAY);
    total = chance() < 0.0003 ? 0 : total + Math.floor(10 * (1.5 + wave) * (0.5 + chance()));
    if (chance() < 0.02) continue;
    gauge.push([timeMs, 50 + 20 * wave + chance()]);
    counter.push([timeMs, total]);
  }
  return [gauge, counter];
}

const store = await DownsampledStore.of(series(10, 7));

const GAUGE = 0;
const COUNTER = 1;

const EXACT = "count_over_time sum_over_time avg_over_time min_over_time max_over_time".split(" ");

for (const [range, stepMs, finest] of [
  ["1h", HOUR, "5m"],
  ["6h", 6 * HOUR, "1h"],
  ["1d", HOUR, "5m"],
] as const) {
  test(`over whole windows the answer from ${finest} data is that from samples: [${range}] [slow]`, async () => {
    const options = { ...graph(10, stepMs), resolutionMaxMs: finest === "1h" ? HOUR : 5 * MINUTE };
    for (const name of EXACT) {
      const query = `${name}(m[${range}])`;
      const raw = await store.ask(query, { ...options, resolutionMaxMs: 0 });
      const before = store.chunkBytes;
      const coarse = await store.ask(query, options);
      assert.ok(store.chunkBytes - before < 200_000, `${name} reads downsampled data`);
      const worst = worstDifference(raw, coarse);
      assert.ok(worst <= (name.startsWith("count") ? 0 : 1e-12), `${query}: ${worst}`);
      const mixed = await store.ask(query, options, { rawFromMs: START + 5 * DAY });
      assert.ok(worstDifference(raw, mixed) <= 1e-12, `${query}, raw from the fifth day on`);
    }
  });
}

test("rates are near those from samples, resets counted, also where raw samples go on [slow]", async () => {
  for (const [range, stepMs, lateMs, tolerance] of [
    ["6h", 6 * HOUR, 0, 0.005],
    ["6h15s", 6 * HOUR, 0, 0.005],
    ["6h", 6 * HOUR, 17 * MINUTE, 0.03],
    ["1h", HOUR, 0, 0.02],
    ["1d", 6 * HOUR, 0, 0.001],
    ["1d", 6 * HOUR, 17 * MINUTE, 0.01],
  ] as const) {
    const whole = graph(10, stepMs);
    const options = { ...whole, startMs: whole.startMs + lateMs, resolutionMaxMs: 5 * MINUTE };
    for (const query of [`rate(m[${range}])`, `increase(m[${range}])`]) {
      const raw = await store.ask(query, { ...options, resolutionMaxMs: 0 });
      const differences = [];
      for (const rawFromMs of [undefined, START + 5 * DAY]) {
        const coarse = await store.ask(query, options, { rawFromMs });
        differences.push(worstDifference(raw, coarse, COUNTER));
      }
      assert.ok(Math.max(...differences) <= tolerance, `${query}: ${differences.join()}`);
    }
  }
});

test("anchored and smoothed selectors read raw samples as long as there are any", async () => {
  const options = graph(10, 6 * HOUR);
  for (const query of ["increase(m[6h] anchored)", "rate(m[6h] smoothed)", "m smoothed"]) {
    const raw = await store.ask(query, { ...options, resolutionMaxMs: 0 });
    for (const resolutionMaxMs of [undefined, HOUR]) {
      assert.deepEqual(
        rowsOf(await store.ask(query, { ...options, resolutionMaxMs })),
        rowsOf(raw),
      );
      assert.equal(store.resolutionMs, 0, query);
    }
    const coarse = await store.ask(query, options, { finestMs: HOUR });
    assert.ok(coarse.infos.some((info) => info.includes("approximate")));
    const worst = worstDifference(raw, coarse, query === "m smoothed" ? GAUGE : COUNTER);
    assert.ok(worst < 0.1, `${query}: ${worst}`);
  }
});

test("without raw samples, an anchored range begins at its edge, not at the window before", async () => {
  const steady = await DownsampledStore.of([
    Array.from({ length: 2880 }, (_, i): Sample => [START + 7 + i * 30_000, i * 30]),
  ]);
  const options = { ...graph(1, 97 * MINUTE), startMs: START + 12 * HOUR };
  for (const range of ["5m", "17m", "6h"]) {
    for (const finestMs of [5 * MINUTE, HOUR]) {
      const query = `rate(m[${range}] anchored)`;
      const [row = assert.fail()] = rowsOf(await steady.ask(query, options, { finestMs }));
      const isNear = row.every((value = 0) => Math.abs(value - 1) < 0.01);
      assert.ok(isNear, `${query}, ${finestMs}: ${row.join()}`);
    }
  }
});

test("a graph of a gauge has no holes and is near the samples, whatever the steps", async () => {
  for (const stepMs of [6 * HOUR, 5 * HOUR + 7 * MINUTE, 25 * MINUTE]) {
    const options = graph(10, stepMs);
    const raw = await store.ask("m", { ...options, resolutionMaxMs: 0 });
    const coarse = await store.ask("m", { ...options, resolutionMaxMs: stepMs / 5 });
    const worst = worstDifference(raw, coarse, GAUGE);
    assert.ok(worst < 0.1, `${stepMs}: ${worst}`);
  }
});

test("where only coarser data is left, there is an answer, and a note that it is approximate", async () => {
  const options = graph(10, 10 * MINUTE);
  for (const query of ["m", "rate(m[5m])", "quantile_over_time(0.5, m[1h])", "changes(m[1h])"]) {
    const fine = await store.ask(query, options);
    assert.equal(fine.infos.filter((info) => info.includes("approximate")).length, 0);
    const { infos, ...coarse } = await store.ask(query, options, { finestMs: HOUR });
    assert.equal(infos.filter((info) => info.includes("approximate")).length, 1, infos.join());
    const rows = rowsOf({ ...coarse, infos });
    assert.equal(rows.length, 2);
    assert.ok(rows.every((row) => row.every((value) => value !== undefined)));
  }
});
