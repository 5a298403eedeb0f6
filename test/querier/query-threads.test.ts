import assert from "node:assert/strict";
import test from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { DISPLACED, QueryThreads } from "../../src/querier/query-threads.ts";
import { RuleLanes } from "../../src/querier/rule-lanes.ts";
import { openWorkerPool, type WorkerPoolOptions } from "../../src/sys/worker-pool.ts";
import { TestClock } from "../testkit/test-clock.ts";

const file = new URL("../testkit/test-worker.ts", import.meta.url);

test("a job that never ends loses its thread to another tenant's, and the oldest keeps its own [slow]", async () => {
  const clock = new TestClock();
  const twoThreads = (options: WorkerPoolOptions) =>
    openWorkerPool({ ...options, spareThreads: 0 });
  const threads = new QueryThreads({ file, threads: 2, queueMax: 10 }, clock, twoThreads);
  const [never, endless] = [new AbortController().signal, new AbortController()];
  const spins = [1, 2].map(() =>
    threads.run("a", { do: "spin" }, [], endless.signal).catch((error: unknown) => error),
  );
  const state = { isAnswered: false };
  const small = threads
    .run("b", { do: "thread" }, [], never)
    .finally(() => (state.isAnswered = true));
  while (!state.isAnswered) await Promise.all([clock.advance(100), sleep(5)]);
  assert.equal(await small, "here");
  endless.abort("enough");
  assert.deepEqual(await Promise.all(spins), ["enough", DISPLACED]);
  assert.equal(threads.queueLength, 0);
  await threads.close();
});

test("only a rule whose last evaluation has finished quickly gets the quick lane", () => {
  const lanes = new RuleLanes();
  const seen = [1, 1000, 1, Infinity, 1].map((cpuMs) => {
    const lane = lanes.laneOf("t", "up");
    lanes.note("t", "up", cpuMs);
    return lane;
  });
  assert.deepEqual(seen, ["new", "quick", "slow", "quick", "slow"]);
  assert.equal(lanes.laneOf("other", "up"), "new");
});

test("a tenant's new queries wait with the slow ones until enough quick ones have followed a slow one", () => {
  const lanes = new RuleLanes();
  lanes.note("t", "a", 1000);
  assert.deepEqual([lanes.laneOf("t", "b"), lanes.laneOf("other", "b")], ["slow", "new"]);
  for (let at = 0; at < 8; at++) {
    assert.equal(lanes.laneOf("t", `b${at}`), "slow");
    lanes.note("t", `b${at}`, 1);
  }
  lanes.note("t", "a", 1000);
  assert.equal(lanes.laneOf("t", "c"), "new");
});
