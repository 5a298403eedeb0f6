import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { chunkBytes } from "../../../src/storage/opaque-chunks.ts";
import { downsampled, type Point, pointsOf, type Sample, setOf } from "./fixtures.ts";

test("a counter with a reset between two chunks, as Thanos writes it", async () => {
  const raw: Sample[] = [
    [5, 95],
    [15, 100],
    [25, 97],
    [35, 107],
  ];
  const set = await downsampled(setOf([raw]), { fromMs: 0, toMs: 20 }, 1);
  assert.deepEqual(
    pointsOf(set).map(({ parts }) => parts.counter),
    [
      [
        [5, 95],
        [15, 100],
        [15, 100],
      ],
      [
        [25, 97],
        [35, 107],
        [35, 107],
      ],
    ],
  );
});

test("resets within windows are levelled out, and the last sample stands behind, as Thanos writes it", async () => {
  const raw: Sample[] = [10, 20, 5, 9, 12, 14, 2, 6].map((value, i) => [
    i < 5 ? 60 * i : 300 + 145 * (i - 5),
    value,
  ]);
  const set = await downsampled(setOf([raw]), { fromMs: 0, toMs: 300 });
  const [chunk] = pointsOf(set);
  assert.deepEqual(chunk?.parts, {
    count: [
      [299, 5],
      [590, 3],
    ],
    sum: [
      [299, 56],
      [590, 22],
    ],
    min: [
      [299, 5],
      [590, 2],
    ],
    max: [
      [299, 20],
      [590, 14],
    ],
    counter: [
      [0, 10],
      [299, 32],
      [590, 40],
      [590, 6],
    ],
  });
});

test("staleness markers are in no window, and a series of them has no chunks", async () => {
  const set = await downsampled(
    setOf([
      [
        [1, "stale"],
        [2, 7],
        [3, "stale"],
        [250, "stale"],
      ],
      [
        [1, "stale"],
        [2, "stale"],
      ],
      [],
    ]),
    { fromMs: 0, toMs: 100 },
  );
  assert.deepEqual(pointsOf(set, 0)[0]?.parts.count, [[2, 1]]);
  assert.deepEqual(pointsOf(set, 1), []);
  assert.deepEqual(pointsOf(set, 2), []);
});

test("a chunk with a NaN sample is copied between the aggregates, at every resolution", async () => {
  const raw = setOf(
    [
      [
        [1, 1],
        [2, 2],
        [3, Number.NaN],
        [4, "stale"],
        [5, 5],
        [6, 6],
      ],
    ],
    2,
  );
  const short = await downsampled(raw, { fromMs: 0, toMs: 100 });
  for (const set of [short, await downsampled(short, { fromMs: 100, toMs: 400 })]) {
    assert.deepEqual([...set.chunkEncodings], [255, 1, 255]);
    assert.deepEqual([...set.chunkMinTimesMs], [1, 3, 5]);
    assert.deepEqual([...set.chunkMaxTimesMs], [2, 4, 6]);
    assert.deepEqual(chunkBytes(set, 1), chunkBytes(raw, 1));
  }
});

const value = fc.oneof(
  fc.integer({ min: 0, max: 50 }),
  fc.constantFrom<number | "stale">("stale", 0.5, -3),
);
const samples: fc.Arbitrary<Sample[]> = fc
  .tuple(
    fc.integer({ min: -500, max: 500 }),
    fc.array(fc.tuple(fc.constantFrom(1, 7, 15, 15, 15, 15, 400), value), { maxLength: 300 }),
  )
  .map(([startMs, steps]) => {
    let timeMs = startMs;
    return steps.map(([step, one]): Sample => {
      timeMs += step;
      return [timeMs, one];
    });
  });

interface Window {
  count: number;
  sum: number;
  min: number;
  max: number;
}

/** Window by window, the plain way. */
function windowsOf(raw: readonly Sample[], sizeMs: number): Map<number, Window> {
  const windows = new Map<number, Window>();
  for (const [timeMs, one] of raw) {
    if (one === "stale") continue;
    const key = Math.floor(timeMs / sizeMs);
    const window = windows.get(key) ?? { count: 0, sum: 0, min: Infinity, max: -Infinity };
    windows.set(key, {
      count: window.count + 1,
      sum: window.sum + one,
      min: Math.min(window.min, one),
      max: Math.max(window.max, one),
    });
  }
  return windows;
}

/** How much a counter has grown in all, by its samples. */
function growth(raw: readonly Sample[]): number {
  let before: number | undefined;
  let grown = 0;
  for (const [, one] of raw) {
    if (one === "stale") continue;
    if (before !== undefined) grown += one >= before ? one - before : one;
    before = one;
  }
  return grown;
}

/** The same by chunks of aggregates, read as Thanos reads them. */
function growthOfPoints(chunks: ReturnType<typeof pointsOf>): number {
  let lastMs = -Infinity;
  let last: number | undefined;
  let grown = 0;
  for (const { parts } of chunks) {
    for (const [timeMs, one] of parts.counter as Point[]) {
      if (timeMs > lastMs && last !== undefined) grown += one >= last ? one - last : one;
      if (timeMs >= lastMs) last = one;
      lastMs = Math.max(lastMs, timeMs);
    }
  }
  return grown;
}

test("windows hold what a plain twin finds, made of samples or of shorter windows [slow]", async () => {
  await fc.assert(
    fc.property(
      samples,
      fc.integer({ min: 1, max: 9 }),
      fc.integer({ min: 1, max: 9 }),
      async (raw, shortPerChunk, longPerChunk) => {
        const short = await downsampled(setOf([raw]), { fromMs: 0, toMs: 50 }, shortPerChunk);
        const long = await downsampled(short, { fromMs: 50, toMs: 200 }, longPerChunk);
        for (const [set, sizeMs] of [
          [short, 50],
          [long, 200],
        ] as const) {
          const chunks = pointsOf(set);
          const expected = windowsOf(raw, sizeMs);
          const found = new Map<number, Window>();
          let beforeMs = -Infinity;
          for (const { minTimeMs, maxTimeMs, parts } of chunks) {
            assert.ok(minTimeMs > beforeMs);
            beforeMs = maxTimeMs;
            parts.count?.forEach(([timeMs, count], i) => {
              assert.ok(timeMs >= minTimeMs && timeMs <= maxTimeMs);
              const [sum, min, max] = (["sum", "min", "max"] as const).map(
                (name) => parts[name]?.[i]?.[1] as number,
              ) as [number, number, number];
              found.set(Math.floor(timeMs / sizeMs), { count, sum, min, max });
            });
          }
          assert.deepEqual(found, expected);
          const isCounter = raw.every(([, one]) => one === "stale" || !(one < 0));
          if (isCounter) assert.ok(Math.abs(growthOfPoints(chunks) - growth(raw)) < 1e-6);
        }
      },
    ),
    { numRuns: 300 },
  );
});
