import assert from "node:assert/strict";
import { test } from "node:test";
import { ArrivalLog } from "../../src/storage/arrival-log.ts";
import { NAME_FILTER_WORDS } from "../../src/storage/name-filter.ts";
import { TestClock } from "../testkit/test-clock.ts";

function rig() {
  const clock = new TestClock();
  const log = new ArrivalLog(clock);
  const push = (ageMs: number, word = 0): void => {
    const timeMs = clock.nowMs() - ageMs;
    const names = new Uint32Array(NAME_FILTER_WORDS).fill(word, 0, 1);
    const late = timeMs < log.lateBeforeMs() ? { newestMs: timeMs, names } : undefined;
    log.notePush("t", { oldestMs: timeMs, newestMs: timeMs, old: undefined, late }, false);
  };
  return { clock, log, push };
}

test("a backlog stays apart from slightly late and punctual samples of the same moment", () => {
  const { clock, log, push } = rig();
  for (const [at, ageMs] of [1_000, 20_000, 25_000, 86_400_000].entries()) push(ageMs, 1 << at);
  const nowMs = clock.nowMs();
  assert.deepEqual(
    log
      .of("t", 60_000)
      .arrivals.map((one) => [nowMs - one.minTimeMs, nowMs - one.maxTimeMs, one.names?.[0]]),
    [
      [1_000, 1_000, undefined],
      [25_000, 20_000, 0b110],
      [86_400_000, 86_400_000, 0b1000],
    ],
  );
});

test("the log stays bounded, and its summary covers what it has merged", async () => {
  for (const [isWatched, countMax] of [
    [true, 96],
    [false, 1],
  ] as const) {
    const { clock, log, push } = rig();
    const firstMs = clock.nowMs() - 20_000;
    for (let second = 0; second < 300; second++) {
      push(20_000, second === 0 ? 1 : 2);
      if (isWatched) log.of("t", 0);
      await clock.advance(1_000);
    }
    const { arrivals } = log.of("t", Infinity);
    assert.ok(arrivals.length <= countMax && arrivals.length > countMax / 2);
    assert.deepEqual([arrivals[0]?.minTimeMs, arrivals[0]?.names?.[0]], [firstMs, 3]);
    assert.equal(arrivals.at(-1)?.maxTimeMs, firstMs + 299_000);
    assert.equal(log.of("t", 10_000).arrivals.length, isWatched ? 10 : 1);
  }
});
