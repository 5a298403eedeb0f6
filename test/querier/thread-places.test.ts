import assert from "node:assert/strict";
import test from "node:test";
import { ThreadPlaces } from "../../src/querier/thread-places.ts";
import { TestClock } from "../testkit/test-clock.ts";

const NEVER = new AbortController().signal;

function simulate(threads: number, threadsMax: number) {
  const clock = new TestClock();
  const places = new ThreadPlaces({ threads, threadsMax, waitingPerTurnMax: 50 }, clock);
  const counts = { displaced: 0 };
  /** Runs a job again until it has had its time in one piece, and gives the time that it has lost. */
  const run = async (turn: string, lengthMs: number): Promise<number> => {
    const startMs = clock.monotonicMs();
    for (;;) {
      const place = await places.enter(turn, NEVER);
      const isDone = await new Promise((resolve) => {
        clock.after(lengthMs, () => resolve(true));
        place.started(() => resolve(false));
      });
      place.leave();
      if (isDone === true) return clock.monotonicMs() - startMs - lengthMs;
      counts.displaced++;
    }
  };
  return { clock, places, counts, run };
}

for (const [threads, threadsMax, tenants] of [
  [1, 2, 1],
  [2, 2, 1],
  [2, 2, 8],
  [4, 8, 20],
] as const) {
  test(`small jobs pass the slow ones of ${tenants} tenants on ${threadsMax} threads, and those end too`, async () => {
    const { clock, run } = simulate(threads, threadsMax);
    const slow = Array.from({ length: 3 * tenants }, (_, i) => run(`slow${i % tenants}`, 20_000));
    await clock.advance(1000);
    const small: Promise<number>[] = [];
    for (let i = 0; i < 100; i++) {
      small.push(run(i % 10 === 0 ? "rules" : "good", 5));
      await clock.advance(500);
    }
    await clock.advance(60 * 20_000);
    const waitsMs = (await Promise.all(small)).sort((a, b) => a - b);
    assert.ok(waitsMs.at(-1)! <= 400, String(waitsMs.at(-1)));
    assert.equal(waitsMs[50], 0);
    assert.equal((await Promise.all(slow)).length, 3 * tenants);
  });
}

test("a lone tenant has all shared threads, and is never displaced", async () => {
  const { clock, run, counts } = simulate(2, 2);
  const jobs = [1, 2, 3, 4].map(() => run("a", 5000));
  await clock.advance(10_000);
  assert.deepEqual([await Promise.all(jobs), counts.displaced], [[0, 0, 5000, 5000], 0]);
});

test("tenants with ordinary jobs take turns without displacing each other", async () => {
  const { clock, run, counts } = simulate(2, 2);
  const flood = Array.from({ length: 40 }, () => run("a", 200));
  const others = ["b", "c", "d"].map((turn) => run(turn, 200));
  await clock.advance(10_000);
  assert.deepEqual([await Promise.all(others), counts.displaced], [[400, 200, 200], 0]);
  await Promise.all(flood);
});

test("a tenant's full queue refuses only that tenant", async () => {
  const { clock, run } = simulate(2, 2);
  const flood = Array.from({ length: 52 }, () => run("a", 10));
  await assert.rejects(run("a", 10), { code: "too-many-requests" });
  const other = run("b", 10);
  await clock.advance(1000);
  assert.equal(await other, 10);
  await Promise.all(flood);
});
