/** Copies without spans against raw data. */

import assert from "node:assert/strict";
import test from "node:test";
import { OpError } from "../../../src/base/errors.ts";
import { type Random, SeededRandom } from "../../../src/base/random.ts";
import { resultJson } from "../../../src/promql/engine/result-json.ts";
import type { QueryOptions } from "../../../src/promql/plan/plan.ts";
import { SEED } from "../../testkit/seed.ts";
import {
  DAY,
  DownsampledStore,
  HOUR,
  MINUTE,
  rowsOf,
  type StoreOptions,
} from "../downsampled-fixture.ts";
import { generatedSeries, pick } from "./generated-series.ts";
import { assertWithinOnePercent } from "./same-result.ts";

const START = Date.UTC(2026, 0, 5);
const END = START + 2 * DAY;
const ROUNDS = 24;

function generatedOptions(random: Random): QueryOptions {
  const stepMs = pick(random, [0, HOUR, 6 * HOUR, 12 * HOUR]);
  const startMs = START + (random.uint32() % 40) * HOUR;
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
      ...generatedOptions(random),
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
