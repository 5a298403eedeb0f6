import assert from "node:assert/strict";
import { test } from "node:test";
import { SteadyClock } from "../../src/base/steady-clock.ts";
import { TestClock } from "../testkit/test-clock.ts";

test("a jump ahead counts once it has lasted, and a jump back at once", async () => {
  const clock = new TestClock(0);
  const steady = new SteadyClock(clock, 1000);
  const jumpBy = (offsetMs: number): number => {
    clock.nowMs = () => clock.monotonicMs() + offsetMs;
    return steady.nowMs();
  };
  assert.equal(jumpBy(1e9), 0);
  await clock.advance(999);
  assert.equal(jumpBy(0), 999);
  assert.equal(jumpBy(1e9), 999);
  await clock.advance(1000);
  assert.equal(jumpBy(1e12), 1999, "a further jump has to last by itself");
  await clock.advance(1000);
  assert.equal(steady.nowMs(), 1e12 + 2999);
  assert.equal(jumpBy(-1e6), 2999 - 1e6);
});
