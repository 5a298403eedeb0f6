import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { maxOf, minOf, pushAll } from "../../src/base/arrays.ts";

test("maxOf and minOf agree with Math.max and Math.min", async () => {
  await fc.assert(
    fc.property(fc.array(fc.double()), (values) => {
      assert.equal(maxOf(values), Math.max(...values));
      assert.equal(minOf(values), Math.min(...values));
    }),
    { examples: [[[]], [[1, Number.NaN]], [[0, -0]]] },
  );
});

test("they take more values than fit on the stack [slow]", () => {
  const values = [-1];
  pushAll(values, new Uint8Array(500_000).keys());
  assert.deepEqual([values.length, minOf(values), maxOf(values)], [500_001, -1, 499_999]);
});
