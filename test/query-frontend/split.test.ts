import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { intervalFor, splitWindow } from "../../src/query-frontend/split/intervals.ts";

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const day = (count: number): number => Date.UTC(2026, 0, count);

test("pieces end before midnight, with the steps that they had", () => {
  const window = { startMs: day(1) + 20 * HOUR, endMs: day(3) + HOUR, stepMs: 7 * HOUR };
  assert.deepEqual(
    splitWindow(window, DAY).map(({ startMs, endMs }) => [startMs, endMs]),
    [
      [day(1) + 20 * HOUR, day(1) + 20 * HOUR],
      [day(2) + 3 * HOUR, day(2) + 17 * HOUR],
      [day(3), day(3)],
    ],
  );
});

test("every step is in one piece, and in the one of its interval", async () => {
  const windows = fc.record({
    startMs: fc.integer({ min: -DAY, max: 400 * DAY }),
    steps: fc.integer({ min: 0, max: 2000 }),
    stepMs: fc.integer({ min: 1, max: 3 * DAY }),
    intervalMs: fc.integer({ min: 1000, max: 9 * DAY }),
  });
  await fc.assert(
    fc.property(windows, ({ startMs, steps, stepMs, intervalMs }) => {
      const pieces = splitWindow({ startMs, endMs: startMs + steps * stepMs, stepMs }, intervalMs);
      let nextMs = startMs;
      for (const piece of pieces) {
        assert.equal(piece.startMs, nextMs);
        assert.ok(piece.endMs >= piece.startMs);
        assert.equal(Math.floor(piece.startMs / intervalMs), piece.interval);
        assert.equal(Math.floor(piece.endMs / intervalMs), piece.interval);
        nextMs = piece.endMs + stepMs;
      }
      assert.equal(nextMs, startMs + (steps + 1) * stepMs);
    }),
  );
});

test("no setting makes a thousand pieces, nor pieces that each read a month", () => {
  const years = { startMs: day(1), endMs: day(1) + 3650 * DAY, stepMs: DAY };
  assert.ok(splitWindow(years, intervalFor(years, 1, 0)).length <= 129);
  const century = { startMs: 0, endMs: 36_525 * DAY, stepMs: 1 };
  for (const configuredMs of [1, 999, DAY]) {
    const pieces = splitWindow(century, intervalFor(century, configuredMs, 0));
    assert.ok(pieces.length <= 129 && pieces.at(-1)?.endMs === century.endMs);
  }
  const month = { startMs: day(1), endMs: day(31), stepMs: HOUR };
  assert.equal(intervalFor(month, DAY, 5 * 60_000), DAY);
  assert.equal(intervalFor(month, DAY, 30 * DAY), 32 * DAY);
});
