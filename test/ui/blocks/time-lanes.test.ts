import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { type BlockRange, inclusive, overlaps } from "../../../src/base/time-range.ts";
import { inRows } from "../../../src/ui/blocks/time-lanes.ts";

const range = fc
  .tuple(fc.integer({ min: 0, max: 100 }), fc.integer({ min: 1, max: 30 }))
  .map(([minTimeMs, length]): BlockRange => ({ minTimeMs, maxTimeMs: minTimeMs + length }));

test("nothing lies on top of something else, and no row is wasted", async () => {
  await fc.assert(
    fc.property(fc.array(range, { maxLength: 40 }), (ranges) => {
      const placed = inRows(ranges, (one) => one);
      assert.equal(placed.length, ranges.length);
      for (const [index, left] of placed.entries()) {
        for (const right of placed.slice(index + 1)) {
          assert.ok(
            left.row !== right.row || !overlaps(inclusive(left.item), inclusive(right.item)),
          );
        }
      }
      // As many as there are at the busiest moment, which is a beginning.
      const depths = ranges.map(
        ({ minTimeMs: timeMs }) =>
          ranges.filter((one) => one.minTimeMs <= timeMs && timeMs < one.maxTimeMs).length,
      );
      assert.equal(new Set(placed.map(({ row }) => row)).size, Math.max(0, ...depths));
    }),
  );
});
