import assert from "node:assert/strict";
import { test } from "node:test";
import { withTtlCache } from "../../src/base/ttl-cache.ts";
import { TestClock } from "../testkit/test-clock.ts";

function newAnswers(ask: (key: string) => Promise<string>) {
  const clock = new TestClock();
  const forgotten: string[] = [];
  const options = {
    ttlMs: 30_000,
    entriesMax: 2,
    load: ask,
    onEvict: (key: string) => forgotten.push(key),
  };
  return { clock, forgotten, answers: withTtlCache(clock, options) };
}

test("an answer is given again while it is fresh, also to whoever asks meanwhile", async () => {
  let asked = 0;
  const { clock, answers } = newAnswers(async (key) => `${key}${++asked}`);
  assert.deepEqual(await Promise.all([answers("a"), answers("a")]), ["a1", "a1"]);
  await clock.advance(29_999);
  assert.equal(await answers("a"), "a1");
  await clock.advance(1);
  assert.equal(await answers("a"), "a2");
});

test("a failure is not kept", async () => {
  let asked = 0;
  const { answers } = newAnswers(async () => {
    if (asked++ === 0) throw new Error("down");
    return "up";
  });
  await assert.rejects(answers("a"), /down/);
  assert.equal(await answers("a"), "up");
});

test("the one that was asked for longest ago makes room", async () => {
  const { forgotten, answers } = newAnswers(async (key) => key);
  for (const key of ["a", "b", "a", "c"]) await answers(key);
  assert.deepEqual(forgotten, ["b"]);
});

test("a load that is evicted while in flight still completes", async () => {
  const { answers } = newAnswers(async (key) => key);
  const keys = ["a", "b", "c", "d"];
  assert.deepEqual(await Promise.all(keys.map(answers)), keys);
});
