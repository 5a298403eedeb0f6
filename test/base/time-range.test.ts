import assert from "node:assert/strict";
import { test } from "node:test";
import { inclusive, overlaps } from "../../src/base/time-range.ts";

const range = (minTimeMs: number, maxTimeMs: number) => ({ minTimeMs, maxTimeMs });

test("ranges that share only an end overlap", () => {
  assert.equal(overlaps(range(0, 10), range(10, 20)), true);
  assert.equal(overlaps(range(10, 20), range(0, 10)), true);
  assert.equal(overlaps(range(0, 9), range(10, 20)), false);
  assert.equal(overlaps(range(10, 20), range(0, 9)), false);
});

test("a block has its first time, and lacks its end", () => {
  const block = inclusive(range(10, 20));
  const times = [9, 10, 19, 20].filter((timeMs) => overlaps(block, range(timeMs, timeMs)));
  assert.deepEqual(times, [10, 19]);
  assert.equal(overlaps(block, inclusive(range(20, 30))), false);
  assert.equal(overlaps(block, inclusive(range(19, 30))), true);
});
