/** A gap ends at a time of its member's clock, and a query is timed by another. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { lossWarnings } from "../../src/querier/sources/extras/from-ingesters.ts";
import { completeSinceMs } from "../../src/querier/sources/ingesters/complete-since.ts";
import { incompleteness, planReads } from "../../src/replication/completeness.ts";
import { type ReplicaState, withState } from "../../src/replication/state.ts";
import { ringOf } from "../../src/ring/descriptor.ts";
import { RING_VALUE } from "../../src/ring/ring-value.ts";
import { instance, NOW_MS } from "../ring/fixture.ts";
import { KEY, RingNode } from "../ring/member-fixture.ts";
import { TestClock } from "../testkit/test-clock.ts";

const HOUR_MS = 3_600_000;
const LOOK_BACK_MS = 13 * HOUR_MS;

interface Peer {
  readonly behindMs?: number;
  readonly isLost?: boolean;
  readonly state?: ReplicaState;
}

/** The view after a few heartbeats of members whose gaps end now. */
async function viewOf(...peers: Peer[]) {
  const clock = new TestClock(NOW_MS);
  const { store, watch } = new RingNode("querier", { clock });
  for (let beat = 0; beat < 2; beat++) {
    const entries = peers.map(({ behindMs = 0, isLost, state = {} }, at) =>
      instance(`i-${at}`, {
        heartbeatMs: clock.nowMs() - behindMs,
        registeredAtMs: 1,
        lostDataAtMs: isLost ? NOW_MS - behindMs : 0,
        metadata: withState({}, state),
      }),
    );
    store.update(KEY, RING_VALUE, () => ringOf(entries));
    await clock.advance(5000);
  }
  return watch.view;
}

for (const behindMs of [HOUR_MS / 2, 14 * HOUR_MS]) {
  test(`the loss of a member whose clock is ${behindMs} ms behind ends when it happened`, async () => {
    const view = await viewOf({ behindMs, isLost: true }, { isLost: true }, {});
    const warning = (minTimeMs: number): string =>
      incompleteness(planReads(view, NOW_MS - LOOK_BACK_MS, minTimeMs), []) ?? "";
    assert.match(warning(NOW_MS - 60_000), /i-0, i-1 left the ring or lost/);
    assert.equal(warning(NOW_MS + HOUR_MS / 2), "");
    assert.match(lossWarnings(view, view.losses, NOW_MS - 60_000).join(), /i-0, i-1/);
  });
}

test("so does the unverified gap of such a member", async () => {
  const state = { unverifiedMs: NOW_MS - HOUR_MS };
  const view = await viewOf({ behindMs: HOUR_MS, state }, {}, {});
  const plan = planReads(view, NOW_MS - LOOK_BACK_MS, NOW_MS - 60_000);
  assert.match(incompleteness(plan, view.members.slice(2)) ?? "", /i-0 restarted/);
});

test("queries read the bucket up to the flush of such a member", async () => {
  const flushed = { behindMs: 3 * HOUR_MS, isLost: true, state: { goneBeforeMs: 0 } };
  const view = await viewOf(flushed, {}, {});
  assert.ok(completeSinceMs(view, LOOK_BACK_MS, NOW_MS) > NOW_MS);
  assert.equal(incompleteness(planReads(view), view.members.slice(2)), undefined);
});

test("the clock of most members counts if ours is behind too, and that of one does not", async () => {
  const ahead = { behindMs: -HOUR_MS };
  const slow = await viewOf({ isLost: true }, { ...ahead, isLost: true }, ahead);
  assert.match(incompleteness(planReads(slow, 0, NOW_MS + HOUR_MS), []) ?? "", /i-0, i-1 left/);
  const right = await viewOf({ isLost: true }, { isLost: true }, ahead);
  assert.equal(incompleteness(planReads(right, 0, NOW_MS + HOUR_MS), []), undefined);
});
