import assert from "node:assert/strict";
import { test } from "node:test";
import { splitWindow } from "../../src/query-frontend/split/intervals.ts";
import {
  evenWindows,
  joinWindows,
  typicalWindow,
} from "../../src/query-frontend/split/join-windows.ts";

const DAY_MS = 86_400_000;
const stepMs = 3_600_000;
const days = splitWindow({ startMs: 12 * stepMs, endMs: 20.5 * DAY_MS, stepMs }, DAY_MS);
const typical = typicalWindow(days);
assert.ok(typical);

/** Days of each job. */
function lengths(daysMax: number, windows = days): number[] {
  const jobs = joinWindows(windows, daysMax * DAY_MS, DAY_MS);
  assert.deepEqual(
    jobs.flatMap(({ parts }) => parts),
    windows,
  );
  return jobs.map(({ window: { startMs, endMs } }) => (endMs + stepMs - startMs) / DAY_MS);
}

test("the newest whole day is typical", () => {
  assert.equal(typical.startMs, 19 * DAY_MS);
  assert.equal(typicalWindow([]), undefined);
});

test("neighbours are one job, or else are cut where merged blocks end", () => {
  assert.deepEqual(lengths(21), [481 / 24]);
  assert.deepEqual(lengths(11), [7.5, 8, 4 + 13 / 24]);
  assert.deepEqual(lengths(2.5).slice(0, 3), [1.5, 2, 2]);
  for (const daysMax of [0, 0.3, 1.9]) assert.equal(lengths(daysMax).length, days.length);
});

test("no step between two jobs is asked for", () => {
  const apart = days.filter((_, i) => i !== 3);
  assert.deepEqual(lengths(Infinity, apart), [2.5, 397 / 24]);
});

test("even windows have the same steps, and lengths that differ by one step at most", () => {
  const window = (startMs: number, endMs: number) => ({ startMs, endMs, stepMs: 10 });
  assert.deepEqual(evenWindows([window(5, 85), window(95, 105)]), [window(5, 45), window(55, 105)]);
  assert.deepEqual(evenWindows([window(5, 5), window(15, 15)]), [window(5, 5), window(15, 15)]);
});
