/** Results of splits are in the memory budget until they are joined and cached. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryBudget } from "../../src/base/memory-budget.ts";
import { TimeSlicer } from "../../src/base/time-slicer.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { testSeries } from "../testkit/memory-queryable.ts";
import { settle, TestClock } from "../testkit/test-clock.ts";
import { ask, frontendFixture } from "./frontend-fixture.ts";

const MIB = 2 ** 20;
const HOUR_MS = 3_600_000;
const NOW_MS = Date.UTC(2026, 0, 10);
const START_MS = NOW_MS - 12 * HOUR_MS;
/** Three splits of about a megabyte. */
const QUESTION = { query: "m", startMs: START_MS, endMs: START_MS + 3 * HOUR_MS, stepMs: 1000 };

function open(splitsBytes: number, queriesBytes = 64 * MIB) {
  const values = Array.from({ length: 200 }, (_, minute) => minute);
  const t = Array.from({ length: 15 }, (_, i) =>
    testSeries({ __name__: "m", i: String(i) }, START_MS, 60_000, values),
  );
  const clock = new TestClock(NOW_MS);
  const splits = new MemoryBudget({ limitBytes: splitsBytes });
  const queries = new MemoryBudget({ limitBytes: queriesBytes });
  const slicer = new TimeSlicer(clock, { splits, queries });
  const options = { clock, slicer, splitIntervalMs: HOUR_MS };
  return { ...frontendFixture(new MemoryIngester({ t }), options), splits, queries };
}

test("splits that fit one by one but not together are refused", async () => {
  await using fixture = open(4 * MIB);
  assert.equal((await ask(fixture.frontend, QUESTION)).failure, "max-query-memory");
  assert.equal(fixture.splits.usedBytes, 0);
});

test("new and cached splits wait for room, and the result is the same [slow]", async () => {
  await using fixture = open(32 * MIB);
  const { splits } = fixture;
  const expected = await ask(fixture.querier, QUESTION);
  for (const source of ["new", "cached"]) {
    const other = splits.open("t");
    await other.reserve(32 * MIB);
    let isDone = false;
    const asked = ask(fixture.frontend, QUESTION).finally(() => (isDone = true));
    const isPending = (): boolean => splits.waitingCount === 0 && !isDone;
    while (isPending()) await settle();
    assert.equal(isDone, false, source);
    other.close();
    assert.deepEqual(await asked, expected);
    await fixture.results.written();
    await settle();
    assert.equal(splits.usedBytes, 0);
  }
});

test("split queries do not wait for each other's splits, however tight both parts are [slow]", async () => {
  await using fixture = open(12 * MIB, 8 * MIB);
  const { frontend, querier } = fixture;
  const questions = Array.from({ length: 6 }, (_, i) => ({ ...QUESTION, query: `m + ${i}` }));
  const outcomes = await Promise.all(questions.map((question) => ask(frontend, question)));
  const answered = questions.flatMap((question, i) => {
    const outcome = outcomes[i];
    return outcome?.failure === "memory-exhausted" ? [] : [{ question, outcome }];
  });
  assert.ok(answered.length > 0);
  await using roomy = open(64 * MIB);
  for (const { question, outcome } of answered)
    assert.deepEqual(outcome, await ask(roomy.querier, question));
  assert.equal((await ask(querier, { ...QUESTION, query: "1" })).failure, undefined);
});
