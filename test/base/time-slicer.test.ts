import assert from "node:assert/strict";
import test from "node:test";
import { MemoryBudget } from "../../src/base/memory-budget.ts";
import { SLICE_MS, TimeSlicer } from "../../src/base/time-slicer.ts";
import type { Work } from "../../src/base/work.ts";
import { SteppingClock } from "../testkit/stepping-clock.ts";

const MIB = 2 ** 20;

function setUp(memoryBudget?: MemoryBudget) {
  const clock = new SteppingClock();
  const slicer = new TimeSlicer(clock, { queries: memoryBudget, peers: memoryBudget });
  const steps: string[] = [];
  function* work(name: string, count: number, stepMs: number): Work<string> {
    for (let step = 0; step < count; step++) {
      if (step > 0) yield;
      clock.spend(stepMs);
      steps.push(name);
    }
    return name;
  }
  const run = (tenant: string, name: string, count: number, stepMs = 1, signal?: AbortSignal) =>
    slicer.budgetFor(tenant, signal).run(work(name, count, stepMs));
  return { clock, slicer, steps, run };
}

test("however many requests there are, an iteration of the event loop does one slice", async () => {
  const { clock, steps, run } = setUp();
  const all = Promise.all(Array.from({ length: 20 }, (_, i) => run("a", `${i}`, 5, SLICE_MS / 2)));
  const perIteration: number[] = [];
  await clock.drive(all, () => perIteration.push(steps.splice(0).length));
  assert.deepEqual(new Set([...perIteration, steps.length]), new Set([2]));
  assert.equal(perIteration.length, 49);
});

test("tenants take turns, whatever their number of requests", async () => {
  const { clock, steps, run } = setUp();
  const many = Array.from({ length: 10 }, () => run("a", "a", 10, 2));
  await clock.drive(run("b", "b", 4, 2));
  assert.equal(steps.join(""), "abababab");
  await clock.drive(Promise.all(many));
});

test("a small request of another tenant does not wait", async () => {
  const { clock, run } = setUp();
  const large = run("a", "large", 100);
  assert.equal(await run("b", "small", 3, 0.1), "small");
  await clock.drive(large);
});

test("work that nobody waits for any more is not done", async () => {
  const { clock, steps, run } = setUp();
  const controller = new AbortController();
  const running = run("a", "a", 100, SLICE_MS / 2, controller.signal);
  controller.abort(new Error("gone"));
  await assert.rejects(clock.drive(running), /gone/);
  assert.equal(steps.length, 2);
});

test("work waits for the memory that it announces, and returns it when its request ends", async () => {
  const memoryBudget = new MemoryBudget({ limitBytes: 100 * MIB });
  const { clock, slicer } = setUp(memoryBudget);
  function* allocate(): Work<number> {
    yield 60 * MIB;
    return memoryBudget.usedBytes;
  }
  const release = slicer.hold("b", 50 * MIB, "queries");
  const request = slicer.withBudget("a", undefined, (budget) => budget.run(allocate()));
  await clock.iterate();
  assert.equal(memoryBudget.waitingCount, 1);
  release();
  assert.equal((await clock.drive(request)).result, 60 * MIB);
  assert.equal(memoryBudget.usedBytes, 0);
});

test("steps that cannot be sliced leave half of the time to others, however many tenants have them", async () => {
  const { clock, run, steps } = setUp();
  const costly = ["a", "b", "c"].map((tenant) => run(tenant, "costly", 10, 100));
  await clock.drive(run("other", "sliced", 1000));
  // Each tenant's first step comes before its first rest.
  const costlyMs = 100 * (steps.filter((name) => name === "costly").length - 3);
  assert.ok(costlyMs <= clock.monotonicMs() / 2, `${costlyMs} of ${clock.monotonicMs()}`);
  await clock.drive(Promise.all(costly));
  assert.equal(steps.length, 1030);
});
