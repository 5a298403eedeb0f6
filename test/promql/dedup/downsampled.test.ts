/** The replicas of a pair where both are downsampled: each of them was summed up on its own. */
import assert from "node:assert/strict";
import test from "node:test";
import type { QueryOptions } from "../../../src/promql/plan/plan.ts";
import type { Sample } from "../../tsdb/downsample/fixtures.ts";
import { DAY, DownsampledStore, HOUR, MINUTE, worstDifference } from "../downsampled-fixture.ts";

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
