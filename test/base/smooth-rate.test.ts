import assert from "node:assert/strict";
import { test } from "node:test";
import { SmoothRate } from "../../src/base/smooth-rate.ts";

test("batches of any period up to a minute give a steady rate from the third on", () => {
  for (const period of [1, 2, 5, 7, 10, 15, 30, 45, 60]) {
    const rate = new SmoothRate();
    for (let second = 0; second < 300; second++) {
      if (second % period === 0) rate.add(100 * period);
      rate.tick();
      if (second < 2 * period) continue;
      assert.ok(Math.abs(rate.perSecond - 100) < 6, `${rate.perSecond} at ${second} of ${period}`);
    }
  }
});

test("it is 0 two minutes after the last count, and starts anew", () => {
  const rate = new SmoothRate();
  assert.equal(rate.perSecond, 0);
  rate.add(1000);
  for (let second = 0; second <= 120; second++) rate.tick();
  assert.equal(rate.perSecond, 0);
  rate.add(7);
  rate.tick();
  assert.equal(rate.perSecond, 7);
});
