import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { firstOf } from "../../src/base/first-of.ts";

test("the head of what sorting would give", async () => {
  const item = fc.record({ key: fc.integer({ min: 0, max: 9 }), other: fc.nat() });
  await fc.assert(
    fc.property(fc.array(item), fc.nat({ max: 12 }), (items, count) => {
      const compare = (left: { key: number }, right: { key: number }) => right.key - left.key;
      assert.deepEqual(firstOf(items, count, compare), items.toSorted(compare).slice(0, count));
    }),
  );
});
