/** A 1 h copy answers alike whether it was made through 5 m copies, from raw blocks or from a lossless copy. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { QueryKernel } from "../../src/kernel/host/query-kernel.ts";
import { evaluate } from "../../src/promql/engine/engine.ts";
import { planQuery } from "../../src/promql/plan/plan.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";
import { CHUNK_ENCODING } from "../../src/storage/encoded-series.ts";
import { rowsOf } from "../promql/downsampled-fixture.ts";
import { STALE_NAN_BITS } from "../testkit/xor.ts";
import { NO_LIMITS } from "../tsdb/block/fixtures.ts";
import { bits, CopyTasks, chunksOf, counter, DAY_MS, type Sample } from "./copy-tasks.ts";

const HOUR_MS = 3_600_000;
const DAYS = [0, 1, 2];
const HOURLY = { downsampleToMs: HOUR_MS };

function seriesOn(day: number) {
  const minutes = Array.from({ length: 1440 }, (_, i) => day * 1440 + i);
  const noise = (n: number) => (n * 7919) % 101;
  const sampled = (valueAt: (n: number) => bigint, offsetMs = 7000) =>
    minutes.map((n): Sample => [n * 60_000 + offsetMs + (offsetMs && noise(n)), valueAt(n)]);
  const resetting = (n: number) => bits(((n % 1013) * 150 + noise(n)) / 100);
  return {
    aligned: chunksOf(sampled(resetting, 0)),
    gauge: chunksOf(sampled((n) => bits(noise(n) / 7 - 3))),
    resets: chunksOf(sampled(resetting)),
    stale: chunksOf(
      sampled((n) => (n % 500 === 300 ? STALE_NAN_BITS : bits(n))).filter(
        (_, i) => minutes[i]! % 500 <= 300,
      ),
    ),
    withNaN: chunksOf(sampled((n) => bits(n % 1000 === 700 ? Number.NaN : n))),
  };
}

const kernel = new QueryKernel();

async function ask(tasks: CopyTasks, name: string, query: string, stepMs: number) {
  const range = { minTimeMs: 0, maxTimeMs: DAYS.length * DAY_MS };
  const plan = planQuery(parseExpr(query, { experimentalFunctions: [] }), {
    startMs: 0,
    endMs: range.maxTimeMs,
    stepMs,
    lookbackMs: 300_000,
    subqueryStepMs: 60_000,
    delayedNameRemoval: false,
    resolutionMaxMs: HOUR_MS,
  });
  const { matchers, hints } = plan.selectors[0]!;
  const set = await (await tasks.open(name)).select({
    ...range,
    matchers,
    hints,
    limits: NO_LIMITS,
  });
  try {
    return rowsOf(evaluate(query, plan, [set], kernel, { samplesMax: 0 })).flat();
  } finally {
    kernel.release();
  }
}

test("the ways to a 1 h copy give the same results, but for rounding [slow]", async () => {
  const tasks = new CopyTasks();
  const each = (prefix: string) => DAYS.map((day) => `${prefix}${day}`);
  for (const day of DAYS) {
    await tasks.write(`raw${day}`, seriesOn(day));
    await tasks.run([`raw${day}`], `fine${day}`, { downsampleToMs: 300_000 });
    await tasks.run([`raw${day}`], `copy${day}`);
  }
  await tasks.run(each("copy"), "merged");
  // The days of one way are downsampled apart and then stand in one block.
  for (const way of ["fine", "raw", "copy"]) await tasks.run(each(way), `from-${way}`, HOURLY);
  await tasks.run(["merged"], "from-merged", HOURLY);

  const functions = ["rate", "increase", "delta", "irate", "resets"].concat(
    ["count", "sum", "avg", "min", "max", "last"].map((name) => `${name}_over_time`),
  );
  for (const metric of Object.keys(seriesOn(0))) {
    for (const query of [metric, ...functions.map((name) => `${name}(${metric}[5h])`)]) {
      for (const stepMs of [HOUR_MS, 1_799_500]) {
        const expected = await ask(tasks, "from-fine", query, stepMs);
        assert.ok(expected.some(Number.isFinite), query);
        for (const way of ["from-raw", "from-copy", "from-merged"]) {
          const found = await ask(tasks, way, query, stepMs);
          const rounded = found.map((value, i) =>
            Math.abs(value! - expected[i]!) <= 1e-12 * Math.abs(expected[i]!) ? expected[i] : value,
          );
          assert.deepEqual(rounded, expected, `${way}: ${query} every ${stepMs} ms`);
        }
      }
    }
  }
});

test("a NaN keeps only its neighbours out of a 1 h copy's windows, in a chunk that is not packed", async () => {
  const tasks = new CopyTasks();
  const samples = counter(0, 1440).with(700, [700 * 60_000, bits(Number.NaN)]);
  await tasks.write("raw", { a: chunksOf(samples) });
  await tasks.run(["raw"], "copy");
  await tasks.run(["copy"], "hourly", HOURLY);
  const { aggregates, xor } = CHUNK_ENCODING;
  assert.deepEqual(await tasks.encodings("hourly"), [aggregates, xor, aggregates]);
  assert.deepEqual((await tasks.chunks("hourly"))["a"]![1]!.samples(), samples.slice(600, 720));
});
