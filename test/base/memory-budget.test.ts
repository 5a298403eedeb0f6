import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { OpError } from "../../src/base/errors.ts";
import { MemoryBudget } from "../../src/base/memory-budget.ts";
import { settle, TestClock } from "../testkit/test-clock.ts";

const MIB = 2 ** 20;
const OVERDRAFT_MIB = 25;

test("requests that grow in any order stay within the limit and all end [slow]", async () => {
  const request = fc.record({
    tenant: fc.constantFrom("a", "b", "c"),
    steps: fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1, maxLength: 5 }),
  });
  const requests = fc.array(request, { maxLength: 12 });
  await fc.assert(
    fc.property(fc.scheduler(), requests, fc.boolean(), async (order, all, isForBodies) => {
      const budget = new MemoryBudget({ limitBytes: 100 * MIB, admitsOversized: isForBodies });
      const running = all.map(async ({ tenant, steps }) => {
        const account = budget.open(tenant);
        const total = steps.reduce((sum, step) => sum + step);
        try {
          for (const step of steps) {
            await order.schedule(Promise.resolve());
            await account.reserve(step * MIB);
            assert.ok(budget.usedBytes <= (isForBodies ? 50 + 200 : 100 + OVERDRAFT_MIB) * MIB);
          }
          assert.ok(isForBodies || total <= 100);
        } catch (error) {
          if (isForBodies || !(error instanceof OpError)) throw error;
          // Up to half of the budget a request fails only to make room for a larger one.
          const isLarge = (one: (typeof all)[number]) => one.steps.reduce((a, b) => a + b) > 50;
          if (error.code === "max-query-memory") assert.ok(total > 100);
          else assert.ok(error.code === "memory-exhausted" && all.some(isLarge));
        } finally {
          account.close();
        }
      });
      await order.waitFor(Promise.all(running));
      assert.deepEqual([budget.usedBytes, budget.waitingCount], [0, 0]);
    }),
    { numRuns: 200 },
  );
});

test("waiting tenants take turns, and a small request of another tenant passes them", async () => {
  const budget = new MemoryBudget({ limitBytes: 100 * MIB });
  const granted: string[] = [];
  const large = ["a", "a", "a", "a", "b"].map(async (tenant) => {
    const account = budget.open(tenant);
    await account.reserve(40 * MIB);
    granted.push(tenant);
    await settle();
    account.close();
  });
  const small = budget.open("c");
  assert.equal(small.reserve(5 * MIB), undefined);
  await Promise.all(large);
  assert.equal(granted.join(""), "aabaa");
});

test("a query that can never fit is refused with the setting's name", async () => {
  const account = new MemoryBudget({ limitBytes: MIB }).open("a");
  await assert.rejects(async () => await account.reserve(2 * MIB), {
    code: "max-query-memory",
    message: /1048576 bytes.*-server\.request-memory-budget-bytes/,
  });
});

test("a cancelled request stops waiting", async () => {
  const budget = new MemoryBudget({ limitBytes: 100 * MIB });
  await budget.open("a").reserve(90 * MIB);
  const controller = new AbortController();
  const waiting = budget.open("b", controller.signal).reserve(20 * MIB);
  assert.equal(budget.waitingCount, 1);
  controller.abort(new Error("gone"));
  await assert.rejects(async () => await waiting, /gone/);
  assert.equal(budget.waitingCount, 0);
});

test("urgent requests do not wait for others, within a bounded overdraft", async () => {
  const eighth = 2 ** 23;
  const budget = new MemoryBudget({ limitBytes: 8 * eighth });
  const dashboard = budget.open("a");
  await dashboard.reserve(8 * eighth);
  const rules = [1, 2, 3].map(() => budget.open("rules", undefined, true));
  const waits = rules.map((one) => one.reserve(eighth));
  assert.deepEqual(
    waits.map((one) => one !== undefined),
    [false, false, true],
  );
  assert.equal(budget.usedBytes, 10 * eighth);
  dashboard.close();
  await waits[2];
  for (const one of rules) one.close();
  assert.equal(budget.usedBytes, 0);
});

/** A budget of 100 MiB, and the names of the requests that it has evicted. */
function evicting() {
  const clock = new TestClock();
  const budget = new MemoryBudget({ limitBytes: 100 * MIB, aloneBytesMax: 200 * MIB, clock });
  const evicted: string[] = [];
  const open = (tenant: string, isUrgent = false) => {
    const account = budget.open(tenant, undefined, isUrgent);
    account.onEviction(() => {
      evicted.push(tenant);
      account.close();
    });
    return account;
  };
  return { clock, budget, evicted, open };
}

test("a tenant that needs little does not wait for those that fill the budget", async () => {
  const { open, evicted } = evicting();
  await open("a").reserve(150 * MIB);
  open("b").charge(40 * MIB);
  assert.equal(open("small").reserve(12 * MIB), undefined);
  assert.deepEqual(evicted, []);
});

test("responses that nobody reads are dropped for another tenant's query, not for their own tenant's", async () => {
  const { open, evicted, clock } = evicting();
  for (const tenant of ["a", "a"]) open(tenant).charge(80 * MIB);
  const own = open("a");
  const waiting = own.reserve(50 * MIB);
  await clock.advance(10_000);
  assert.deepEqual(evicted, []);
  own.close();
  await assert.rejects(async () => await waiting, { code: "canceled" });
  const other = open("b").reserve(50 * MIB);
  await clock.advance(500);
  await other;
  assert.deepEqual(evicted, ["a"]);
  await clock.advance(250);
  assert.equal(clock.timersWaiting, 0);
});

test("a slow query ends for another tenant's small query or rule, but not for a large query", async () => {
  for (const [mib, isRule, expected] of [
    [20, false, ["slow"]],
    [60, true, ["slow"]],
    [60, false, []],
  ] as const) {
    const { open, evicted, clock, budget } = evicting();
    await open("slow").reserve(150 * MIB);
    void open("other", isRule).reserve(mib * MIB);
    await clock.advance(900);
    assert.deepEqual(evicted, []);
    await clock.advance(5000);
    assert.deepEqual([evicted, budget.waitingCount], [expected, 1 - expected.length]);
  }
});

test("any number of unread responses stays within a bound [slow]", () => {
  const { open, evicted, budget } = evicting();
  open("good").charge(MIB);
  for (let i = 0; i < 2000; i++) open("a").charge(MIB / 4);
  assert.equal(budget.usedBytes, 300 * MIB);
  assert.deepEqual(new Set(evicted), new Set(["a"]));
});
