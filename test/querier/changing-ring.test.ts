/** Reads during which the ring, or what gossip knows of an ingester, changes. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { CompleteQueryable } from "../../src/querier/sources/complete-queryable.ts";
import { testSeries } from "../testkit/memory-queryable.ts";
import { ringFixture, SELECT_ALL, type TestMember } from "./ring-fixture.ts";

const UP = testSeries({ __name__: "up" }, 1000, 15, [1, 2, 3]);
const HANGS = { kind: "hangs" } as const;
const FAILS = { kind: "fails", afterMs: 0 } as const;
const NOW_MS = 1_700_000_000_000;

function three(changes: readonly Partial<TestMember>[] = []): TestMember[] {
  return ["a", "b", "c"].map((id, i) => ({ id, series: [UP], ...changes[i] }));
}

/** The ring that the queryable sees is `current.view`, and gossip suspects `current.suspects`. */
function changing(members: readonly TestMember[], catchUp?: () => void) {
  const current = { view: ringFixture(members).view, suspects: new Set<string>() };
  const ring = ringFixture(members, {
    deps: {
      ring: {
        get view() {
          return current.view;
        },
        shard: () => current.view,
      },
      isUnreachable: (id) => current.suspects.has(id),
      catchUpWith: async () => (catchUp?.(), true),
    },
  });
  return { ring, current };
}

for (const [after, changes, warnings] of [
  ["a crash", { metadata: { unverified_ms: `${NOW_MS}` } }, 1],
  ["a lost disk", { lostDataAtMs: NOW_MS }, 1],
] as const) {
  test(`after ${after}, a read waits for a hung ingester until gossip suspects it`, async () => {
    const { ring, current } = changing(three([{ changes }, { behaviour: HANGS }]));
    let isDone = false;
    const answer = ring.queryable.select("t", SELECT_ALL).finally(() => (isDone = true));
    await ring.clock.advance(5000);
    assert.equal(isDone, false);
    current.suspects.add("b");
    await ring.clock.advance(1000);
    assert.equal(isDone, true);
    assert.equal((await answer).warnings?.length ?? 0, warnings);
    assert.deepEqual([ring.runningCount(), ring.clock.timersWaiting], [0, 0]);
  });
}

test("suspicion does not fail a read, but the heartbeat timeout does", async () => {
  const slow = { behaviour: { kind: "answers", afterMs: 5000 } } as const;
  const suspected = changing(three([slow, slow]));
  suspected.current.suspects.add("a").add("b");
  const answer = suspected.ring.queryable.select("t", SELECT_ALL);
  await suspected.ring.clock.advance(6000);
  assert.equal((await answer).seriesCount, 1);

  const { ring, current } = changing(three([{ behaviour: HANGS }, { behaviour: HANGS }]));
  const refusal = assert.rejects(ring.queryable.select("t", SELECT_ALL), {
    message: /a .*stopped responding; b .*stopped responding/,
  });
  current.view = ringFixture(three([{ isAlive: false }, { isAlive: false }])).view;
  await ring.clock.advance(2000);
  await refusal;
});

test("a loss that the ingesters know to be repaired gives no warning", async () => {
  const members = three([{ changes: { lostDataAtMs: NOW_MS } }, { behaviour: FAILS }]);
  const { ring, current } = changing(members, () => {
    current.view = ringFixture(three()).view;
  });
  const complete = new CompleteQueryable({
    samples: ring.queryable,
    ring: current,
    retainedSinceMs: () => 0,
  });
  assert.equal((await complete.select("t", SELECT_ALL)).warnings, undefined);
});
