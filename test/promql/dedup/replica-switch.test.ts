/** What a counter gains at a switch of replica, as floats and as native histograms. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type AnySample, mixedChunks } from "../../testkit/encoded-series.ts";
import { histogram } from "../../testkit/histograms.ts";
import { pointsOf, run } from "../histogram-fixture.ts";

const END_SECONDS = 3000;

interface Replica {
  readonly phase: number;
  /** It has no samples between these two, in seconds. */
  readonly gap?: readonly [number, number];
  readonly valueAt: (seconds: number) => number;
}

/** Scrapes every 15 seconds. */
function samplesOf({ phase, gap = [0, 0], valueAt }: Replica, isHistogram: boolean): AnySample[] {
  return Array.from({ length: END_SECONDS / 15 }, (_, i) => 15 * i + phase)
    .filter((seconds) => seconds <= gap[0] || seconds >= gap[1])
    .map((seconds): AnySample => {
      const value = valueAt(seconds);
      return [seconds * 1000, isHistogram ? histogram({ positiveBuckets: [value] }) : value];
    });
}

/** Every replica's counter grows by 1 a second. */
const CASES: Readonly<Record<string, readonly Replica[]>> = {
  "a replica restarts while the other one goes on": [
    { phase: 0, gap: [600, 900], valueAt: (s) => (s <= 600 ? 100_000 + s : s - 700) },
    { phase: 4, valueAt: (s) => 500_000 + s },
  ],
  "a replica is away for as long as it takes to grow by the difference": [
    { phase: 0, gap: [600, 900], valueAt: (s) => 100_200 + s },
    { phase: 4, valueAt: (s) => 100_000 + s },
  ],
  "the replicas differ by less than they grow in a shared gap": [
    { phase: 0, gap: [600, 1830], valueAt: (s) => 100_300 + s },
    { phase: 6, gap: [591, 1821], valueAt: (s) => 100_000 + s },
  ],
  "a replica restarts in a gap that the other one mostly shares": [
    { phase: 0, gap: [600, 780], valueAt: (s) => (s <= 600 ? 100_000 + s : s - 700) },
    { phase: 6, gap: [411, 711], valueAt: (s) => 500_000 + s },
  ],
  "a replica begins where the other one ends": [
    { phase: 0, gap: [600, END_SECONDS], valueAt: (s) => 100_000 + s },
    { phase: 7, gap: [-1, 600], valueAt: (s) => 100_000 + s },
  ],
  "a replica with its own counter begins where the other one ends": [
    { phase: 0, gap: [600, END_SECONDS], valueAt: (s) => 100_000 + s },
    { phase: 7, gap: [-1, 615], valueAt: (s) => 500_000 + s },
  ],
  "the replica that restarts is the one that counted higher": [
    { phase: 0, gap: [600, 780], valueAt: (s) => (s <= 600 ? 500_000 + s : s - 700) },
    { phase: 6, gap: [411, 711], valueAt: (s) => 100_000 + s },
  ],
};

for (const [name, replicas] of Object.entries(CASES)) {
  for (const isHistogram of [false, true]) {
    test(`the rate of ${isHistogram ? "histograms" : "floats"} stays the same if ${name}`, () => {
      const series = replicas.map((replica, i) => ({
        labels: { __name__: "m", replica: `${i}` },
        chunks: mixedChunks(samplesOf(replica, isHistogram), 30),
      }));
      const query = isHistogram ? "histogram_count(rate(m[45m]))" : "rate(m[45m])";
      const times = { startMs: 2_900_000, endMs: 2_900_000, stepMs: 1000 };
      const points = pointsOf(run({ query, ...times, replicaLabels: ["replica"] }, series));
      const rate = [...points.values()][0]?.[0] ?? NaN;
      assert.ok(Math.abs(rate - 1) < 1e-9, String(rate));
    });
  }
}

/** Of two replicas that are scraped every minute: the first until second 600, the second from `fromSecond` on. */
function increaseAcross(
  first: (seconds: number) => number,
  second: typeof first,
  fromSecond: number,
): number {
  const scraped = (from: number, count: number, valueAt: typeof first): AnySample[] =>
    Array.from({ length: count }, (_, i) => [(from + 60 * i) * 1000, valueAt(from + 60 * i)]);
  const series = [scraped(0, 11, first), scraped(fromSecond, 10, second)].map((samples, i) => ({
    labels: { __name__: "m", replica: `${i}` },
    chunks: mixedChunks(samples, 30),
  }));
  const times = { startMs: 880_000, endMs: 880_000, stepMs: 1000 };
  const result = run({ query: "increase(m[5m])", ...times, replicaLabels: ["replica"] }, series);
  return [...pointsOf(result).values()][0]?.[0] ?? NaN;
}

test("a hand-over keeps a burst that the next replica has seen", () => {
  const valueAt = (seconds: number) => (seconds < 640 ? 1000 : 6000);
  const increase = increaseAcross(valueAt, valueAt, 610);
  assert.ok(increase >= 5000 && increase <= 6000, String(increase));
});

test("neither a burst nor a NaN before a hand-over is counted in it", () => {
  const own = (seconds: number) => 500_000 + seconds;
  for (const first of [
    (seconds: number) => seconds + (seconds < 600 ? 0 : 5000),
    (seconds: number) => (seconds === 540 ? NaN : seconds),
  ]) {
    assert.ok(Math.abs(increaseAcross(first, own, 640) - 300) < 1e-9);
  }
});

test("a single sample of a third replica bridges a hand-over", () => {
  const series = [[0, 60, 120], [180], [240, 300, 360]].map((seconds, i) => ({
    labels: { __name__: "m", replica: `${i}` },
    chunks: mixedChunks(seconds.map((one): AnySample => [one * 1000, 1000 + one])),
  }));
  const times = { startMs: 360_000, endMs: 360_000, stepMs: 1000 };
  const result = run({ query: "increase(m[6m])", ...times, replicaLabels: ["replica"] }, series);
  assert.deepEqual([...pointsOf(result).values()], [[360]]);
});
