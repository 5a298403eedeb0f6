import assert from "node:assert/strict";
import { test } from "node:test";
import { ClockVote } from "../../src/ruler/clock-vote.ts";
import { RulerRing } from "../../src/ruler/ruler-ring.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { UNAVAILABLE } from "./fixture.ts";

/** `others`: the errors of their clocks in seconds; NaN does not respond. */
async function started(others: number[]) {
  const time = new TestClock(1_700_000_000_000);
  const site = { others, ownSeconds: 0, calls: 0, time, instance: { readOnly: false } };
  const ask = (seconds: number) => async () => {
    site.calls++;
    if (Number.isNaN(seconds)) throw UNAVAILABLE;
    return time.nowMs() + seconds * 1000;
  };
  const vote = new ClockVote({
    clock: {
      nowMs: () => time.nowMs() + site.ownSeconds * 1000,
      monotonicMs: () => time.monotonicMs(),
      after: (delayMs, run) => time.after(delayMs, run),
    },
    logger: { warn: () => undefined, info: () => undefined } as never,
    voters: () => new Map(site.others.map((seconds, at) => [`${at}`, ask(seconds)])),
    member: {
      instance: site.instance,
      setReadOnly: (readOnly) => Object.assign(site.instance, { readOnly }),
    },
  });
  await vote.start();
  return Object.assign(site, { vote });
}

for (const [others, isWrong] of [
  [[], false],
  [[600], false],
  [[600, Number.NaN], false],
  [[600, 0], false],
  [[600, -600], false],
  [[600, 600, 0], false],
  [[30, 30], false],
  [[31, 31], true],
  [[-600, -600, Number.NaN], true],
] as const) {
  test(`other clocks at [${others.join()}] s ${isWrong ? "outvote" : "do not outvote"} a ruler`, async () => {
    const { instance, vote } = await started([...others]);
    assert.deepEqual([instance.readOnly, vote.notices.length], [isWrong, Number(isWrong)]);
  });
}

test("a verdict stands until a majority agrees with the ruler", async () => {
  const site = await started([600, 600]);
  for (const others of [[600], [], [25, 25], [0, 600]]) {
    assert.equal(site.instance.readOnly, true);
    site.others = others;
    await site.time.advance(31_000);
  }
  assert.equal(site.instance.readOnly, false);
});

test("eight members are asked every 30 s, and at once after a jump of the clock", async () => {
  const site = await started(Array.from({ length: 50 }, () => 0));
  await site.time.advance(35_000);
  assert.equal(site.calls, 16);
  site.ownSeconds = -600;
  await site.time.advance(1000);
  assert.equal(site.instance.readOnly, true);
  site.vote.stop();
  await site.time.advance(60_000);
  assert.equal(site.calls, 24);
});

test("an outvoted ruler serves the API, and owns groups only as the last one", () => {
  const members = ["a", "b"].map((id) => ({
    isAlive: true,
    instance: { id, state: "ACTIVE", readOnly: id === "b" },
  }));
  const dead = new Set<string>();
  const ring = new RulerRing({ view: { members } } as never, { deadAmong: () => dead });
  assert.deepEqual([ring.live.length, ring.owners], [2, ["a"]]);
  dead.add("a");
  assert.deepEqual(ring.owners, ["b"]);
});
