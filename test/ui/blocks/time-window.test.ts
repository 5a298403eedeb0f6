import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { ticksOf, timeWindow } from "../../../src/ui/blocks/time-window.ts";

const DAY_MS = 86_400_000;
const NOW_MS = Date.UTC(2026, 2, 10, 12);
const YEAR = [{ minTimeMs: NOW_MS - 365 * DAY_MS, maxTimeMs: NOW_MS - DAY_MS }];

function windowOf(query: string, blocks = YEAR) {
  return timeWindow(blocks, new URLSearchParams(query), NOW_MS);
}

test("all there is, up to now", () => {
  const { minTimeMs, maxTimeMs } = windowOf("");
  assert.deepEqual([minTimeMs, maxTimeMs], [NOW_MS - 365 * DAY_MS, NOW_MS]);
  assert.equal(windowOf("", []).minTimeMs, NOW_MS - DAY_MS);
});

test("a block with a wrong clock does not press the others together", () => {
  const wrong = { minTimeMs: NOW_MS + 1e12, maxTimeMs: NOW_MS + 1e12 + 1 };
  assert.deepEqual(windowOf("", [...YEAR, wrong]), windowOf(""));
});

test("windows of one length lie side by side from now to the first block", () => {
  let window = windowOf("range=30d");
  assert.equal(window.laterEndMs, undefined);
  let count = 1;
  while (window.earlierEndMs !== undefined) {
    const earlier = windowOf(`range=30d&end=${window.earlierEndMs}`);
    assert.equal(earlier.maxTimeMs, window.minTimeMs);
    assert.equal(earlier.laterEndMs, window.maxTimeMs);
    window = earlier;
    count++;
  }
  assert.equal(count, 13);
});

test("nonsense in the address shows something all the same", () => {
  for (const query of [
    "range=x",
    "range=7d&end=x",
    "range=7d&end=-1e300",
    "range=7d&end=1e300",
    "range=7d&end=",
  ]) {
    const { minTimeMs, maxTimeMs } = windowOf(query);
    assert.ok(minTimeMs < maxTimeMs && maxTimeMs <= NOW_MS, query);
    assert.ok(Number.isFinite(new Date(minTimeMs).getTime()), query);
  }
});

test("a few round times in every window", async () => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 0, max: NOW_MS }),
      fc.double({ min: Math.log(DAY_MS / 4), max: Math.log(40 * 365 * DAY_MS), noNaN: true }),
      (minTimeMs, logLength) => {
        const window = { minTimeMs, maxTimeMs: minTimeMs + Math.exp(logLength) };
        const ticks = ticksOf(window);
        assert.ok(ticks.length >= 1 && ticks.length <= 8, `${ticks.length} ticks`);
        for (const [index, { timeMs }] of ticks.entries()) {
          assert.ok(timeMs >= window.minTimeMs && timeMs <= window.maxTimeMs);
          assert.ok(index === 0 || timeMs > (ticks[index - 1]?.timeMs ?? 0));
          assert.equal(timeMs % 3_600_000, 0);
        }
      },
    ),
  );
});
