import assert from "node:assert/strict";
import { test } from "node:test";
import { compare } from "../../bench/losses.ts";

function isLoss(unit: string, ...rounds: [number, number][]): boolean | undefined {
  const figures = rounds.map(([now, before]) => ({
    id: "a",
    unit,
    values: new Map(Object.entries({ now, before })),
  }));
  return compare(figures, "now", "before")[0]?.isLoss;
}

test("a loss is over 15 % in most rounds, and a rate loses by falling", () => {
  assert.equal(isLoss("ms", [12, 10], [24, 20], [9, 10]), true);
  assert.equal(isLoss("ms", [11, 10], [30, 10], [9, 10]), false);
  assert.equal(isLoss("ms", [12, 10], [8, 10]), false);
  assert.equal(isLoss("k samples/s", [8, 10]), true);
  assert.equal(isLoss("k samples/s", [20, 10]), false);
});
