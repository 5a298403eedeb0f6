import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { Limits } from "../../src/model/limits.ts";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";
import { newFixture } from "./fixture.ts";

/** Either allows 10 pushes of one sample a second, and as many at once. */
const LIMITS: Record<string, Partial<Limits>> = {
  "request rate": { requestRate: 10 },
  "ingestion rate": { ingestionRate: 10, ingestionBurstSize: 10 },
};

function start(context: TestContext, limits: Partial<Limits>) {
  const { distributor, clock, setLimits } = newFixture();
  setLimits(limits);
  let pausedMs = 0;
  const runningMs = clock.monotonicMs.bind(clock);
  clock.monotonicMs = () => runningMs() + pausedMs;
  distributor.start();
  context.after(() => distributor.stop());
  const push = async (samples: number): Promise<number> => {
    const points = Array.from({ length: samples }, (_, i): [number, number] => [
      clock.nowMs() + i,
      1,
    ]);
    return (await distributor.push("t", writeBody(namedSeries("a", {}, points)))).status;
  };
  return {
    clock,
    push,
    /** Time passes and no timer runs. */
    pause: (forMs: number): void => {
      pausedMs += forMs;
    },
    /** How many pushes are accepted at once. */
    accepted: async (): Promise<number> => {
      let count = 0;
      while ((await push(1)) !== 429) count++;
      return count;
    },
  };
}

for (const [name, limits] of Object.entries(LIMITS)) {
  test(`${name}: what queued up during a pause of the process is accepted, and no more`, async (context) => {
    const { clock, pause, accepted } = start(context, limits);
    assert.equal(await accepted(), 10);
    pause(5000);
    assert.equal(await accepted(), 50);
    await clock.advance(10_000);
    assert.equal(await accepted(), 10, "a tenant's own silence earns only the burst");
  });

  test(`${name}: a long pause counts as a minute [slow]`, async (context) => {
    const { clock, pause, accepted } = start(context, limits);
    assert.equal(await accepted(), 10);
    pause(3_600_000);
    await clock.advance(1000);
    assert.equal(await accepted(), 610);
  });
}

test("a push larger than the burst does not fit after a pause either", async (context) => {
  const { push, pause } = start(context, { ingestionRate: 10, ingestionBurstSize: 10 });
  pause(5000);
  assert.equal(await push(11), 400);
});
