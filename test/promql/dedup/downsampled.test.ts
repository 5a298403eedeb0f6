/** The replicas of a pair where both are downsampled: each of them was summed up on its own. */
import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import type { QueryOptions } from "../../../src/promql/plan/plan.ts";
import type { Sample } from "../../tsdb/downsample/fixtures.ts";
import {
  DAY,
  DownsampledStore,
  HOUR,
  MINUTE,
  rowsOf,
  worstDifference,
} from "../downsampled-fixture.ts";

const START = Date.UTC(2026, 0, 5);
const DAYS = 10;
const SCRAPE = 30_000;

const OPTIONS: QueryOptions = {
  startMs: START + DAY,
  endMs: START + DAYS * DAY,
  stepMs: 6 * HOUR,
  lookbackMs: 5 * MINUTE,
  subqueryStepMs: MINUTE,
  delayedNameRemoval: false,
};

/** A counter that restarts each third day; it counts what the target has seen. */
function valueAt(timeMs: number): number {
  const sinceMs = (timeMs - START) % (3 * DAY);
  return Math.floor(sinceMs / 250 + 3000 * Math.sin((2 * Math.PI * sinceMs) / DAY) + 3000);
}

function scraped(offsetMs: number, isAway: (timeMs: number) => boolean = () => false): Sample[] {
  const samples: Sample[] = [];
  for (let timeMs = START + offsetMs; timeMs < START + DAYS * DAY; timeMs += SCRAPE) {
    if (!isAway(timeMs)) samples.push([timeMs, valueAt(timeMs)]);
  }
  return samples;
}

/** Days without one of the replicas, and some hours in the middle of nowhere. */
const isFirstAway = (timeMs: number): boolean => {
  const day = (timeMs - START) / DAY;
  return (day > 2.2 && day < 4.7) || (day > 6.05 && day < 6.2);
};
const isSecondAway = (timeMs: number): boolean => timeMs > START + 8.3 * DAY;

const replica = (i: number): Record<string, string> => ({ __name__: "m", replica: `${i}` });
const whole = await DownsampledStore.of([scraped(3000)], () => ({ __name__: "m" }));
const pair = await DownsampledStore.of(
  [scraped(3000, isFirstAway), scraped(13_000, isSecondAway)],
  replica,
);

/** At either end of a hole the first replica has a window with few samples: counts and sums come from the other one's. */
for (const [query, raw, fiveMinutes, hour] of [
  ["m", 0.001, 0.01, 0.1],
  ["rate(m[6h])", 0.001, 0.04, 0.06],
  ["increase(m[1d])", 0.001, 0.01, 0.03],
  ["avg_over_time(m[6h])", 0.001, 0.001, 0.01],
  ["max_over_time(m[6h])", 0.001, 0.001, 0.001],
  ["count_over_time(m[6h])", 0, 0.002, 0.002],
  ["sum_over_time(m[6h])", 0.001, 0.002, 0.002],
] as const) {
  test(`${query} of a pair is near that of one whole replica`, async () => {
    const expected = await whole.ask(query, { ...OPTIONS, resolutionMaxMs: 0 });
    const check = async (resolutionMaxMs: number, tolerance: number): Promise<void> => {
      const options = { ...OPTIONS, replicaLabels: ["replica"], resolutionMaxMs };
      const worst = worstDifference(expected, await pair.ask(query, options));
      assert.ok(worst <= tolerance, `${resolutionMaxMs}: ${worst}`);
    };
    await check(0, raw);
    await check(5 * MINUTE, fiveMinutes);
    await check(HOUR, hour);
  });
}

const TWO_DAYS = { fromMs: START, toMs: START + 2 * DAY };

/** Grows by 1 a second and restarts every 7 hours. */
function steady(everyMs: number, offsetMs: number, ...holes: (readonly number[])[]): Sample[] {
  const samples: Sample[] = [];
  for (let ms = TWO_DAYS.fromMs + offsetMs; ms < TWO_DAYS.toMs; ms += everyMs) {
    if (holes.some(([fromMs, toMs]) => ms >= fromMs! && ms < toMs!)) continue;
    samples.push([ms, ((ms - START) % (7 * HOUR)) / 1000]);
  }
  return samples;
}

const anyHole = fc
  .tuple(fc.integer({ min: 6 * HOUR, max: 28 * HOUR }), fc.integer({ min: 0, max: 12 * HOUR }))
  .map(([fromMs, lengthMs]) => [START + fromMs, START + fromMs + lengthMs] as const);
const anyFinest = fc.constantFrom(5 * MINUTE, HOUR);
const DEDUPLICATED = { ...OPTIONS, replicaLabels: ["replica"], resolutionMaxMs: 0 };

test("irate of a pair has no spike around a hole in one replica once raw data has expired [slow]", async () => {
  const deletion = fc.option(anyHole, { nil: undefined, freq: 2 });
  const property = fc.property(
    fc.noBias(fc.tuple(anyHole, anyFinest, deletion, fc.nat(MINUTE - 1), fc.boolean())),
    async ([hole, finestMs, cut, offsetMs, startsLate]) => {
      // A replica that starts later has levelled out other resets.
      const late = [0, startsLate ? START + 7.5 * HOUR : 0];
      const away = startsLate ? hole.map((ms) => ms + 4 * HOUR) : hole;
      const both = [steady(MINUTE, 3000, away), steady(MINUTE, offsetMs, late)];
      const store = await DownsampledStore.of(both, replica);
      const deleted = cut && { minTimeMs: cut[0], maxTimeMs: cut[0] + (cut[1] - cut[0]) / 8 };
      const times = { startMs: START + 3 * HOUR, endMs: START + 47 * HOUR, stepMs: 5 * MINUTE };
      const options = { ...DEDUPLICATED, ...times };
      const [row] = rowsOf(await store.ask("irate(m[3h])", options, { finestMs, deleted }));
      const rates = row!.filter((rate) => rate !== undefined);
      assert.ok(rates.length > 480, `${rates.length} points`);
      // A window's point can be a scrape behind its time.
      assert.ok(Math.max(...rates) <= 1.3, `up to ${Math.max(...rates)}`);
      if (cut === undefined) assert.ok(Math.min(...rates) >= 0.5, `down to ${Math.min(...rates)}`);
    },
  );
  await fc.assert(property, { numRuns: 15 });
});

async function countOf(replicas: readonly Sample[][], finestMs: number): Promise<number> {
  const store = await DownsampledStore.of(replicas, replica);
  const options = { ...DEDUPLICATED, startMs: TWO_DAYS.toMs, endMs: TWO_DAYS.toMs };
  return rowsOf(await store.ask("count_over_time(m[2d])", options, { finestMs }))[0]![0]!;
}

test("a pair counts each scrape of a sparse series once, give or take one at each end of a hole [slow]", async () => {
  const property = fc.property(
    fc.noBias(fc.tuple(anyHole, anyFinest, fc.integer({ min: 2, max: 45 }), fc.nat(99))),
    async ([hole, finestMs, minutes, percent]) => {
      const everyMs = minutes * MINUTE + 7000;
      const first = steady(everyMs, 3000);
      const second = steady(everyMs, 3000 + Math.floor((everyMs * percent) / 100));
      assert.equal(await countOf([first, second], finestMs), first.length);
      const count = await countOf([steady(everyMs, 3000, hole), second], finestMs);
      assert.ok(Math.abs(count - first.length) <= 2, `${count} for ${first.length}`);
    },
  );
  await fc.assert(property, { numRuns: 25 });
});

test("a replica that takes over inside a window adds its part of that window", async () => {
  const changeMs = START + 20 * HOUR + 25 * MINUTE;
  const both = [steady(MINUTE, 3000, [changeMs, Infinity]), steady(MINUTE, 9000, [0, changeMs])];
  assert.equal(await countOf(both, HOUR), 2 * 24 * 60);
});

test("without spans, a hole inside a window is filled too", async () => {
  const hole = [START + 20 * HOUR + 10 * MINUTE, START + 20 * HOUR + 20 * MINUTE];
  const store = await DownsampledStore.of(
    [steady(MINUTE, 3000, hole), steady(MINUTE, 9000)],
    replica,
  );
  const options = { ...DEDUPLICATED, startMs: TWO_DAYS.toMs, endMs: TWO_DAYS.toMs };
  const found = await store.ask("count_over_time(m[2d])", options, {
    finestMs: HOUR,
    writer: "Thanos",
  });
  assert.deepEqual(rowsOf(found), [[2 * 24 * 60]]);
});

for (const writer of [undefined, "earlier version"] as const) {
  test(`a partial copy beside a whole one adds no growth (${writer ?? "with spans"}) [slow]`, async () => {
    const store = await DownsampledStore.of([steady(MINUTE, 3000)]);
    const times = { startMs: START + 2 * HOUR, endMs: START + 46 * HOUR, stepMs: HOUR };
    const options = { ...OPTIONS, ...times, resolutionMaxMs: 0 };
    const property = fc.property(
      fc.noBias(fc.tuple(anyHole, anyHole, anyFinest, fc.boolean())),
      async ([hole, [endMs], finestMs, isFirst]) => {
        const part = await DownsampledStore.of([steady(MINUTE, 3000, hole, [endMs, Infinity])]);
        const [one, beside] = isFirst ? [part, store] : [store, part];
        const alone = await store.ask("increase(m[2h])", options, { finestMs, writer });
        const both = await one.ask("increase(m[2h])", options, { finestMs, writer, beside });
        const worst = worstDifference(alone, both);
        // Without spans, the sample times at the ends of a range are guesses.
        assert.ok(worst <= (writer === undefined ? 0.01 : 0.02), `${worst}`);
      },
    );
    await fc.assert(property, { numRuns: 15, endOnFailure: true });
  });

  test(`irate has no spike where copies overlap (${writer ?? "with spans"}) [slow]`, async () => {
    const times = { startMs: START + 2 * HOUR, endMs: START + 46 * HOUR, stepMs: 5 * MINUTE };
    const options = { ...OPTIONS, ...times, resolutionMaxMs: 0 };
    const property = fc.property(
      fc.noBias(fc.tuple(anyHole, anyFinest, fc.boolean())),
      async ([[fromMs, toMs], finestMs, isBesideRaw]) => {
        const store = await DownsampledStore.of([steady(MINUTE, 3000, [toMs, Infinity])]);
        const beside = await DownsampledStore.of([steady(MINUTE, 3000, [0, fromMs])]);
        const stored = { finestMs, writer, beside, isBesideRaw };
        const [row] = rowsOf(await store.ask("irate(m[3h])", options, stored));
        assert.equal(row!.length, 529);
        // A reset hides up to a scrape's growth, which raw samples show as a rate near 0.
        for (const rate of row!) assert.ok(rate! > 0 && rate! <= 1.001, `${rate}`);
        assert.ok(row!.filter((rate) => rate! < 0.95).length <= 12);
      },
    );
    await fc.assert(property, { numRuns: 10, endOnFailure: true });
  });
}

test("raw samples that follow a downsampled pair fill the same holes as without it", async () => {
  const rawFromMs = START + DAY;
  const holes = [
    [rawFromMs - 20 * MINUTE, rawFromMs + 20 * MINUTE],
    [rawFromMs + HOUR, rawFromMs + HOUR + 3 * MINUTE],
  ];
  const both = [steady(MINUTE, 3000, ...holes), steady(MINUTE, 9000)];
  const store = await DownsampledStore.of(both, replica);
  const times = { startMs: rawFromMs - HOUR, endMs: rawFromMs + 2 * HOUR, stepMs: MINUTE };
  const options = { ...DEDUPLICATED, ...times };
  for (const query of ["m", "rate(m[10m])"]) {
    const [raw] = rowsOf(await store.ask(query, options));
    const [mixed] = rowsOf(await store.ask(query, options, { rawFromMs, finestMs: 5 * MINUTE }));
    assert.ok(!mixed!.includes(undefined), query);
    // Each replica's counter is lifted by the resets in its windows, which moves a switch by part of a scrape.
    const tolerance = query === "m" ? 0 : 0.02;
    for (let step = 75; step < raw!.length; step++) {
      assert.ok(Math.abs(mixed![step]! - raw![step]!) <= tolerance, `${query} at ${step}`);
    }
  }
});

test("a series scraped every 10 minutes has the points of its raw samples", async () => {
  const store = await DownsampledStore.of([steady(10 * MINUTE, 3000)], replica);
  const times = { startMs: START + HOUR, endMs: START + 3 * HOUR, stepMs: MINUTE };
  const options = { ...DEDUPLICATED, ...times };
  const found = await store.ask("m", options, { finestMs: 5 * MINUTE });
  assert.deepEqual(rowsOf(found), rowsOf(await store.ask("m", options)));
});
