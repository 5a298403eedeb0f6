import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { coverSplit, neighbours } from "../../src/query-frontend/cache/extents.ts";

const STEP = 60_000;
const steps = (from: number, to: number) => ({
  startMs: from * STEP,
  endMs: to * STEP,
  stepMs: STEP,
});

test("what is there is taken, what is missing is asked for, and what may change is asked for apart", () => {
  const extents = [steps(0, 10), steps(20, 30)];
  const { found, gaps } = coverSplit(extents, steps(5, 60), steps(5, 50));
  assert.deepEqual(
    found.map(({ window }) => window),
    [steps(5, 10), steps(20, 30)],
  );
  assert.deepEqual(gaps, [
    { window: steps(11, 19), isCacheable: true },
    { window: steps(31, 50), isCacheable: true },
    { window: steps(51, 60), isCacheable: false },
  ]);
});

test("a few steady steps are asked for together with the fresh ones behind them", () => {
  const { gaps } = coverSplit([steps(0, 45)], steps(0, 60), steps(0, 50));
  assert.deepEqual(gaps, [{ window: steps(46, 60), isCacheable: false }]);
  const old = coverSplit([steps(0, 45)], steps(0, 50), steps(0, 50));
  assert.deepEqual(old.gaps, [{ window: steps(46, 50), isCacheable: true }]);
});

test("each step of a piece is found or asked for, once", async () => {
  const runs = fc.uniqueArray(fc.nat(100), { maxLength: 8 }).map((bounds) => {
    const sorted = bounds.sort((left, right) => left - right);
    return Array.from({ length: Math.floor(sorted.length / 2) }, (_, i) =>
      steps(sorted[2 * i] as number, (sorted[2 * i + 1] as number) - 1),
    ).filter(({ startMs, endMs }) => startMs <= endMs);
  });
  const window = fc.tuple(fc.nat(100), fc.nat(100)).map((ends) => ends.sort((a, b) => a - b));
  await fc.assert(
    fc.property(runs, window, fc.option(fc.tuple(fc.nat(50), fc.nat(50))), (all, ends, trim) => {
      const [from, to] = ends as [number, number];
      const [early, late] = trim ?? [0, 0];
      const isCacheable = trim !== null && from + early <= to - late;
      const steady = isCacheable ? steps(from + early, to - late) : undefined;
      const { found, gaps } = coverSplit(all, steps(from, to), steady);
      const covered = [...found, ...gaps]
        .flatMap(({ window: { startMs, endMs } }) =>
          Array.from({ length: (endMs - startMs) / STEP + 1 }, (_, i) => startMs / STEP + i),
        )
        .sort((left, right) => left - right);
      assert.deepEqual(
        covered,
        Array.from({ length: to - from + 1 }, (_, i) => from + i),
      );
    }),
  );
});

test("neighbours", () => {
  const [a, b, c] = [steps(0, 4), steps(5, 9), steps(11, 12)];
  assert.deepEqual(neighbours([c, b, a], STEP), [[a, b], [c]]);
});
