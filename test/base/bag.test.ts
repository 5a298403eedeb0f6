import assert from "node:assert/strict";
import test from "node:test";
import { Bag } from "../../src/base/bag.ts";

test("a bag holds what was added and not removed, whatever the order of removals", () => {
  for (const order of ["abc", "acb", "bac", "bca", "cab", "cba"]) {
    const bag = new Bag<string>();
    const removers = new Map(["a", "b", "c"].map((item) => [item, bag.add(item)]));
    const expected = new Set(removers.keys());
    for (const item of order) {
      removers.get(item)?.();
      bag.add(`after ${item}`);
      // A second call must not remove the item that took its place.
      removers.get(item)?.();
      expected.add(`after ${item}`).delete(item);
      assert.deepEqual(bag.items().sort(), [...expected].sort(), order);
      assert.equal(bag.size, 3);
    }
  }
});
