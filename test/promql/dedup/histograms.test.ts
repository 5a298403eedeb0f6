/** HA replicas of series with native histograms. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { Histogram } from "../../../src/model/histogram.ts";
import { type AnySample, mixedChunks } from "../../testkit/encoded-series.ts";
import { histogram } from "../../testkit/histograms.ts";
import { pointsOf, run } from "../histogram-fixture.ts";
import { assertNearPoints, type NumberedPoints } from "../near-points.ts";

const SCRAPE_MS = 10_000;
const END_MS = 100 * SCRAPE_MS;

/** Grows by 1 and 2 a second. */
function counterAt(timeMs: number, [low, high] = [0, 0]): Histogram {
  const seconds = timeMs / 1000;
  return histogram({ sum: seconds, positiveBuckets: [low + seconds, high + 2 * seconds] });
}

function scraped(
  offsetMs: number,
  valueAt: (timeMs: number, scrape: number) => AnySample[1] | undefined,
): AnySample[] {
  return Array.from({ length: 101 }, (_, i) => i).flatMap((i): AnySample[] => {
    const timeMs = i * SCRAPE_MS + offsetMs;
    const value = valueAt(timeMs, i);
    return value === undefined ? [] : [[timeMs, value]];
  });
}

function ask(
  query: string,
  replicas: readonly AnySample[][],
  startMs = 200_000,
  stepMs = 50_000,
): NumberedPoints {
  const series = replicas.map((samples, i) => ({
    labels: { __name__: "h", replica: `${i}` },
    chunks: mixedChunks(samples, 30),
  }));
  return pointsOf(
    run({ query, startMs, endMs: END_MS, stepMs, replicaLabels: ["replica"] }, series),
  );
}

const firstNumbers = (points: NumberedPoints): number[] =>
  [...points.values()].map(([value]) => value!);

test("switches between replicas change no rate, wherever each one began to count [slow]", async () => {
  const origin = fc.constantFrom<[number, number]>(
    [0, 0],
    [0, 0],
    [5000, 9000],
    [300, 0],
    [0, 300],
    [2, 0],
  );
  const hole = fc.tuple(fc.integer({ min: 5, max: 90 }), fc.integer({ min: 1, max: 30 }));
  const whole = [scraped(0, (timeMs) => counterAt(timeMs))];
  await fc.assert(
    fc.property(
      origin,
      origin,
      fc.array(hole, { maxLength: 4 }),
      fc.nat(9),
      (first, second, holes, offset) => {
        const isAway = (i: number): boolean =>
          holes.some(([from, length]) => i >= from && i < from + length);
        const replicas = [
          scraped(0, (timeMs, i) => (isAway(i) ? undefined : counterAt(timeMs, first))),
          scraped(offset * 1000, (timeMs) => counterAt(timeMs, second)),
        ];
        assert.deepEqual(new Set(firstNumbers(ask("resets(h[3m])", replicas))), new Set([0]));
        // Origins closer than one scrape's growth cannot be told from a scrape that was a little late.
        if (first[0] + second[0] === 2) return;
        // Unlike rate, it does not depend on how far the samples are from the ends of the range.
        const irate = (all: AnySample[][]): NumberedPoints =>
          ask("irate(h[3m])", all, 30_000, 5000);
        assertNearPoints(irate(replicas), irate(whole), "irate");
      },
    ),
    { seed: 1, numRuns: 60 },
  );
});

test("a true reset counts once, before, at and after a switch [slow]", () => {
  for (let resetMs = 382_000; resetMs < 530_000; resetMs += 5000) {
    const valueAt = (timeMs: number) => counterAt(timeMs < resetMs ? timeMs : timeMs - resetMs);
    const replicas = [
      scraped(0, (timeMs, i) => (i > 40 && i < 50 ? undefined : valueAt(timeMs))),
      scraped(4000, valueAt),
    ];
    assert.deepEqual(firstNumbers(ask("resets(h[15m])", replicas, END_MS)), [1], `at ${resetMs}`);
  }
});

test("replicas with different schemas make no reset", () => {
  const finer = (timeMs: number): Histogram => {
    const [low, high] = counterAt(timeMs).positiveBuckets;
    return {
      ...counterAt(timeMs),
      schema: 1,
      positiveSpans: [{ offset: 0, length: 3 }],
      positiveBuckets: [low!, 0, high!],
    };
  };
  const replicas = [
    scraped(0, (timeMs, i) => (i > 40 && i < 50 ? undefined : counterAt(timeMs))),
    scraped(4000, finer),
  ];
  assert.deepEqual(firstNumbers(ask("resets(h[15m])", replicas, END_MS)), [0]);
});

test("replicas with different custom bounds make no reset, and each keeps its bounds", () => {
  const custom = (customValues: number[], origin: number) => (timeMs: number) => {
    const count = origin + timeMs / 1000;
    return histogram({ schema: -53, customValues, positiveBuckets: [count, count, count] });
  };
  const second = scraped(4000, custom([2, 3], 5000));
  const first = scraped(0, (timeMs, i) => (i > 40 ? undefined : custom([1, 2], 0)(timeMs)));
  assert.deepEqual(firstNumbers(ask("resets(h[15m])", [first, second], END_MS)), [0]);
  const late = (replicas: AnySample[][]): NumberedPoints =>
    ask("rate(h[2m])", replicas, 600_000, 10_000);
  assertNearPoints(late([first, second]), late([second]), "rate");
  const early = (replicas: AnySample[][]): readonly number[] =>
    [...ask("rate(h[2m])", replicas, 200_000, 800_000).values()].at(-1) ?? [];
  assert.equal(early([first, second]).length, early([second]).length);
});

test("replicas with different types for a series count once, and fill each other's holes", () => {
  const types = [(timeMs: number) => timeMs, counterAt];
  for (const [first, second] of [types, types.toReversed()]) {
    for (const offsetMs of [0, 3000]) {
      const isAway = (i: number): boolean => i >= 40 && i < 60;
      const replicas = [
        scraped(0, (timeMs, i) => (isAway(i) ? undefined : first!(timeMs))),
        scraped(offsetMs, (timeMs) => second!(timeMs)),
      ];
      const expected = replicas
        .flatMap((samples, replica) =>
          samples.filter(([ms]) => replica === 0 || isAway(Math.floor(ms / SCRAPE_MS))),
        )
        .sort(([a], [b]) => a - b);
      for (const query of ["count_over_time(h[2m])", "timestamp(h)", "rate(h[1m])"]) {
        assert.deepEqual(ask(query, replicas), ask(query, [expected]), query);
      }
    }
  }
});

test("the samples that are chosen do not depend on their types [slow]", async () => {
  const scrape = fc.constantFrom("float", "float", "histogram", "histogram", "missed", "stale");
  const runs = fc.array(fc.tuple(scrape, fc.integer({ min: 1, max: 12 })), {
    minLength: 8,
    maxLength: 30,
  });
  const replica = fc.tuple(fc.nat(9), runs);
  await fc.assert(
    fc.property(fc.array(replica, { minLength: 2, maxLength: 3 }), (drawn) => {
      const replicas = (histogramAt: (timeMs: number) => AnySample[1]) =>
        drawn.map(([offset, some]) => {
          const kinds = some.flatMap(([kind, length]) => Array(length).fill(kind));
          return scraped(offset * 1000, (ms, i) => {
            const kind = kinds[i] ?? "missed";
            if (kind === "missed") return undefined;
            return kind === "stale" ? kind : kind === "float" ? ms : histogramAt(ms);
          });
        });
      for (const query of ["count_over_time(h[1m])", "timestamp(h)"]) {
        assert.deepEqual(
          ask(query, replicas(counterAt), 0, 3000),
          ask(
            query,
            replicas((ms) => ms),
            0,
            3000,
          ),
        );
      }
    }),
    { numRuns: 60 },
  );
});

test("replicas with different types end a series only together", () => {
  const float = (timeMs: number) => timeMs;
  const present = (first: (timeMs: number) => AnySample[1], second: typeof first) => {
    const replicas = [
      scraped(0, (ms, i) => (i === 30 || i === 50 ? "stale" : i < 50 ? first(ms) : undefined)),
      scraped(4000, (ms, i) => (i === 70 ? "stale" : i < 70 ? second(ms) : undefined)),
    ];
    return ask("count(h)", replicas, 200_000, 1000);
  };
  assert.equal(present(float, float).size, 504);
  assert.deepEqual(present(float, counterAt), present(float, float));
  assert.deepEqual(present(counterAt, float), present(float, float));
});

test("selectors show samples as they are, and a series ends only when all replicas say so", () => {
  const until = (last: number) => (timeMs: number, i: number) => {
    if (i > last) return i === last + 1 ? "stale" : undefined;
    return i < 25 ? 7 : counterAt(timeMs);
  };
  const replicas = [scraped(0, until(32)), scraped(4000, until(47))];
  assert.deepEqual(firstNumbers(ask("h", replicas)), [7, 750, 900, 1032, 1182, 1332]);
  assert.deepEqual(firstNumbers(ask("count_over_time(h[20m])", replicas, END_MS)), [48]);
});

test("a selector sees a series as soon as any replica has it", () => {
  for (const valueAt of [(timeMs: number) => timeMs, counterAt]) {
    const replica = (offsetMs: number) =>
      scraped(offsetMs, (ms, i) => (i === 30 ? "stale" : i < 25 ? undefined : valueAt(ms)));
    const [late, early] = [replica(4000), replica(0)];
    const present = (...replicas: AnySample[][]) => ask("count(h)", replicas, 200_000, 1000);
    const [both, alone] = [present(late, early), present(early)];
    assert.deepEqual(
      [...alone.keys()].filter((key) => !both.has(key)),
      [],
    );
  }
});

test("a selector sees no hole where replicas with rare scrapes take turns", () => {
  const first: AnySample[] = [[0, 1]];
  const second = [100_000, 340_000, 580_000, 820_000].map((ms): AnySample => [ms, 2]);
  assert.equal(ask("h", [first, second], 0, 10_000).size, 101);
});

test("nor where the other replica has one rare scrape more", () => {
  const first: AnySample[] = [[0, 1]];
  const second = [33_000, 273_000].map((ms): AnySample => [ms, 2]);
  assert.equal(ask("h", [first, second], 0, 10_000).size, 58);
});

test("nor before the next scrape of a replica that has stopped", () => {
  const first = [0, 240_000, 720_000].map((ms): AnySample => [ms, 1]);
  const second = [107_000, 347_000].map((ms): AnySample => [ms, 2]);
  // No replica has it from 650 s to 710 s.
  assert.equal(ask("h", [first, second], 0, 10_000).size, 94);
});

test("a series ends with the replica whose last scrape is much later", () => {
  const first = [0, 120_000, 240_000].map((ms): AnySample => [ms, 1]);
  const second = [50_000, 170_000, 290_000, 410_000].map((ms): AnySample => [ms, 2]);
  assert.equal(ask("h", [first, second], 0, 10_000).size, 71);
});
