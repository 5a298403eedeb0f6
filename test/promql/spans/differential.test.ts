/** `auto` against raw data, for every range function and operator. */

import assert from "node:assert/strict";
import test from "node:test";
import { OpError } from "../../../src/base/errors.ts";
import { type Random, SeededRandom } from "../../../src/base/random.ts";
import { finish } from "../../../src/base/work.ts";
import { QueryKernel } from "../../../src/kernel/host/query-kernel.ts";
import { resultJson } from "../../../src/promql/engine/result-json.ts";
import { rangeSpans, readSpans } from "../../../src/promql/functions/spans/read-spans.ts";
import { SpanIncrease } from "../../../src/promql/functions/spans/span-increase.ts";
import type { QueryOptions } from "../../../src/promql/plan/plan.ts";
import { queryWindows } from "../../../src/tsdb/downsample/query-windows.ts";
import { SEED } from "../../testkit/seed.ts";
import { downsampled } from "../../tsdb/downsample/fixtures.ts";
import {
  DAY,
  DownsampledStore,
  HOUR,
  MINUTE,
  rowsOf,
  type StoreOptions,
  setOfAll,
} from "../downsampled-fixture.ts";
import { generatedSeries, pick } from "./generated-series.ts";
import { assertWithinOnePercent } from "./same-result.ts";

const START = Date.UTC(2026, 0, 5);
const END = START + 2 * DAY;
const ROUNDS = 24;

const words = (text: string): string[] => text.split(" ");
const overTime = (names: string): string[] =>
  words(names).map((name) => `${name}_over_time(RANGE)`);

const CHECKED = [
  "rate(RANGE)",
  "increase(RANGE)",
  ...overTime("sum avg count min max present absent"),
];
const QUERIES = [
  ...CHECKED,
  ...words("irate delta idelta deriv changes resets").map((name) => `${name}(RANGE)`),
  ...overTime("first last stddev stdvar mad ts_of_min ts_of_max ts_of_first ts_of_last"),
  "quantile_over_time(0.9, RANGE)",
  "predict_linear(RANGE, 3600)",
  "double_exponential_smoothing(RANGE, 0.5, 0.5)",
  ...words("+ - * / % ^ atan2 == != < <= > >= >bool and or unless").map((op) => `CALL ${op} CALL`),
  ...words("sum avg min max count group stddev stdvar").map((op) => `${op} by (job) (CALL)`),
  ...words("topk bottomk limitk").map((op) => `${op}(1, CALL)`),
  ...words("abs sqrt ceil round exp ln sgn sort timestamp absent -").map((name) => `${name}(CALL)`),
  "limit_ratio(0.5, CALL)",
  "quantile(0.5, CALL)",
  'count_values("value", CALL)',
  'label_replace(CALL, "copy", "$1", "le", "(.*)")',
  "clamp_min(CALL, 0.1) * clamp_max(CALL, 5000) * 8",
  "sum(CALL) / scalar(sum(CALL)) or vector(0)",
  "CALL / on (job) group_left sum without (le) (CALL)",
  "CALL * on (job) CALL",
  "CALL + -1 * CALL",
  "CALL > 0.166",
  "sum(rate(m[6h7m])) or rate(m[6h7m])",
  "histogram_quantile(0.9, sum by (le) (CALL))",
  "max_over_time(CALL[12h:5h])",
  "rate(m[1d:1h])",
  "count(m)",
  "CALL * m",
];

function filledIn(random: Random, template: string, isAligned: boolean): string {
  const ranges = words(isAligned ? "1h 6h 12h 1d" : "6h15s 12h1m 7h13m 1d 5d");
  const modifiers = [
    "",
    "",
    "",
    " offset 1h",
    " offset -2h",
    " @ end()",
    isAligned ? "" : " offset 7m",
  ];
  return template
    .replaceAll("CALL", () => (random.float() < 0.7 ? "rate(RANGE)" : pick(random, CHECKED)))
    .replaceAll("RANGE", () => `m[${pick(random, ranges)}]${pick(random, modifiers)}`);
}

function generatedOptions(random: Random, isAligned: boolean): QueryOptions {
  const stepMs = pick(random, [0, HOUR, 6 * HOUR, isAligned ? 12 * HOUR : 5 * HOUR + 7001]);
  const startMs = START + (random.uint32() % 40) * HOUR + (isAligned ? 0 : random.uint32() % HOUR);
  return {
    startMs,
    endMs: stepMs === 0 ? startMs : startMs + pick(random, [6 * HOUR, DAY]),
    stepMs,
    lookbackMs: 5 * MINUTE,
    subqueryStepMs: MINUTE,
    delayedNameRemoval: random.float() < 0.1,
    replicaLabels: random.float() < 0.15 ? ["le"] : [],
  };
}

async function outcome(
  store: DownsampledStore,
  query: string,
  options: QueryOptions,
  stored?: StoreOptions,
) {
  try {
    const { data, warnings, infos } = await store.ask(query, options, stored);
    return {
      json: Buffer.from(resultJson(data, () => {})).toString(),
      notes: [...warnings, ...infos],
    };
  } catch (error) {
    if (!(error instanceof OpError) || error.code !== "execution") throw error;
    return { json: "", notes: [error.message] };
  }
}

test("auto has the series, points and errors of raw data, and values within 1 % [slow]", async () => {
  const random = new SeededRandom(SEED);
  const used: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const series = Array.from({ length: 1 + (round % 3) }, () =>
      generatedSeries(random, START, END, 0.2 * (round % 4)),
    );
    const store = await DownsampledStore.of(series, (i) => ({
      __name__: "m",
      job: `${i >> 1}`,
      le: ["1", "+Inf", "2"][i]!,
    }));
    for (const template of QUERIES) {
      const isAligned = random.float() < 0.5;
      const query = filledIn(random, template, isAligned);
      const options = generatedOptions(random, isAligned);
      const stored = pick<StoreOptions>(random, [
        {},
        {},
        {},
        { rawFromMs: START + DAY },
        {
          deleted: {
            minTimeMs: START + pick(random, [0, 11 * HOUR]),
            maxTimeMs: START + 11.3 * HOUR,
          },
        },
        { writer: pick(random, ["Thanos", "earlier version"] as const) },
      ]);
      const auto = await outcome(store, query, options, stored);
      used.push(store.resolutionMs);
      const raw = await outcome(
        store,
        query,
        { ...options, resolutionMaxMs: 0 },
        { deleted: stored.deleted },
      );
      const message = `seed ${SEED}, round ${round}: ${query} ${JSON.stringify([options, stored])}`;
      assert.deepEqual(auto.notes, raw.notes, message);
      assertWithinOnePercent(auto.json, raw.json, message);
    }
  }
  for (const resolutionMs of [5 * MINUTE, HOUR]) {
    const count = used.filter((one) => one === resolutionMs).length;
    assert.ok(count > 2 * ROUNDS, `only ${count} queries were answered at ${resolutionMs} ms`);
  }
});

test("the raw increase lies within the bounds that spans give, for any range [slow]", async () => {
  const random = new SeededRandom(SEED);
  const kernel = new QueryKernel();
  const steps = 200;
  for (let round = 0; round < 4 * ROUNDS; round++) {
    const raw = setOfAll([generatedSeries(random, START, START + DAY, 0.4)], () => ({
      __name__: "m",
    }));
    const fine = await downsampled(raw, { fromMs: 0, toMs: 5 * MINUTE });
    const coarse = finish(
      queryWindows(await downsampled(fine, { fromMs: 5 * MINUTE, toMs: HOUR }, 7), HOUR, [
        "counter",
      ]),
    );
    const rangeMs = pick(random, [10 * MINUTE, HOUR, 5 * HOUR + 15_000]);
    const endStepMs = pick(random, [10 * MINUTE, 433_001]);
    const windows = { firstEndMs: START, endStepMs, rangeMs, evalStartMs: 0, evalStepMs: 0 };
    const request = rangeSpans(windows, steps);
    const increases = new SpanIncrease(readSpans(kernel, coarse, 0, request)!.spans);
    kernel.prepare(steps);
    kernel.load(raw, { ...request, fromChunk: 0, toChunk: raw.chunkOffsets[1]!, keepStale: false });
    kernel.run("increase", windows);
    for (let s = 0; s < steps; s++) {
      const endMs = START + s * endStepMs;
      const found = increases.over(endMs - rangeMs, endMs);
      // Such steps make the query read finer data.
      if (found !== undefined && !Number.isFinite(found.high - found.low)) continue;
      const message = `seed ${SEED}, round ${round}, step ${s}`;
      assert.equal(kernel.presence[s], Number(found !== undefined), message);
      if (found === undefined) continue;
      const value = kernel.values[s]!;
      const rounding = 1e-9 * Math.abs(value);
      assert.ok(
        found.low <= value + rounding && value - rounding <= found.high,
        `${message}: ${value} is not in [${found.low}, ${found.high}]`,
      );
    }
    kernel.release();
  }
});

test("without raw data or spans, rates are finite and a series' total increase is near the raw one", async () => {
  const random = new SeededRandom(SEED);
  for (let round = 0; round < 2 * ROUNDS; round++) {
    const samples = generatedSeries(random, START, END, 0.4).filter(
      ([, value]) => value === "stale" || (value >= 0 && value < 1e18),
    );
    const store = await DownsampledStore.of([samples]);
    const writer = pick(random, ["Thanos", "earlier version"] as const);
    const stored = { finestMs: pick(random, [5 * MINUTE, HOUR]), writer };
    const options = {
      ...generatedOptions(random, true),
      startMs: START,
      endMs: END,
      stepMs: 7 * MINUTE,
      lacksRaw: true,
    };
    const message = `seed ${SEED}, round ${round}`;
    for (const query of ["m", "rate(m[10m])", "rate(m[2h])"]) {
      const values = rowsOf(await store.ask(query, options, stored)).flat();
      assert.deepEqual(
        values.filter((value = 0) => !(value >= 0 && value < Infinity)),
        [],
        message,
      );
    }
    const atEnd = { ...options, startMs: END };
    const found = await outcome(store, "increase(m[7d])", atEnd, stored);
    const raw = await outcome(store, "increase(m[7d])", { ...atEnd, resolutionMaxMs: 0 });
    assertWithinOnePercent(found.json, raw.json, message);
  }
});
