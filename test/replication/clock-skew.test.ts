/** A gap ends at a time of its member's clock, and a query is timed by another. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { lossWarnings } from "../../src/querier/sources/exemplars-metadata/from-ingesters.ts";
import { completeSinceMs } from "../../src/querier/sources/ingesters/complete-since.ts";
import { judgeRecords } from "../../src/replication/absent-disks.ts";
import { incompleteness, planReads } from "../../src/replication/completeness.ts";
import { keyOf, readRecords } from "../../src/replication/disk-record.ts";
import { entryOf } from "../../src/replication/identity.ts";
import { lossMark } from "../../src/replication/losses.ts";
import { REPLICA_RULES } from "../../src/replication/rules.ts";
import { type ReplicaState, stateOf, withState } from "../../src/replication/state.ts";
import { ReplicaStatePublisher } from "../../src/replication/state-publisher.ts";
import { AHEAD_MS } from "../../src/replication/write-quorums.ts";
import { ringOf, tombstone } from "../../src/ring/descriptor.ts";
import { RING_VALUE } from "../../src/ring/ring-value.ts";
import { instance, NOW_MS } from "../ring/fixture.ts";
import { KEY, RingNode } from "../ring/member-fixture.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { TestClock } from "../testkit/test-clock.ts";

const HOUR_MS = 3_600_000;
const TWO_COPIES = { copies: 2, zones: 1 };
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

test("a querier that has heard no heartbeat of a departed member takes the offset that it published", async () => {
  const clock = new TestClock(NOW_MS);
  const lostMs = NOW_MS - HOUR_MS;
  const own = instance("i-0", { heartbeatMs: lostMs, lostDataAtMs: lostMs });
  let metadata = own.metadata;
  const publisher = new ReplicaStatePublisher({
    ...{ clock, retentionPeriodMs: LOOK_BACK_MS, tenants: () => [], quorum: () => TWO_COPIES },
    ring: { view: await viewOf({ behindMs: HOUR_MS }, {}, {}) },
    member: {
      instance: own,
      publishState: async (changes) => {
        metadata = withState(metadata, changes);
      },
    },
    localBlocks: async () => undefined,
  });
  await publisher.start();
  publisher.stop();
  const { store, watch } = new RingNode("querier", { clock });
  const departed = tombstone({ ...own, metadata }, lostMs);
  const others = [instance("i-1", { lostDataAtMs: NOW_MS }), instance("i-2")];
  store.update(KEY, RING_VALUE, () => ringOf([departed, ...others]));
  await clock.advance(1000);
  const plan = planReads(watch.view, NOW_MS - LOOK_BACK_MS, NOW_MS - 60_000);
  assert.match(incompleteness(plan, []) ?? "", /i-0, i-1 left the ring or lost/);
});

test("a past quorum of a member whose clock is behind ends when it was last used", async () => {
  const state = { quorums: [{ copies: 1, zones: 1, untilMs: NOW_MS - HOUR_MS }] };
  const view = await viewOf({ behindMs: HOUR_MS, state }, {}, {});
  const warning = (minTimeMs: number): string =>
    incompleteness(planReads(view, 0, minTimeMs), view.members.slice(0, 1)) ?? "";
  assert.match(warning(NOW_MS - 60_000), /fewer copies, and those on i-0/);
  assert.equal(warning(NOW_MS + 60_000), "");
});

test("the record of a disk whose clock is behind is dated by the bucket", async () => {
  const bucket = new MemoryBucket(new TestClock(NOW_MS));
  const untilMsOf = async (statedMs: number): Promise<number | undefined> => {
    const record = JSON.stringify({ version: 1, id: "w", until_ms: statedMs });
    await bucket.put(keyOf("d0123456789abcdef"), Buffer.from(record));
    const records = await readRecords(bucket, new Map(), () => true, new AbortController().signal);
    const { absentDisks } = judgeRecords(
      records.values(),
      new RingNode("querier", { clock: new TestClock(NOW_MS) }).watch,
    );
    assert.equal(absentDisks?.names, "w");
    return absentDisks.untilMs;
  };
  assert.equal(await untilMsOf(NOW_MS - HOUR_MS), NOW_MS + AHEAD_MS);
  assert.equal(await untilMsOf(NOW_MS + 2 * AHEAD_MS), NOW_MS + 2 * AHEAD_MS);
});

test("a member that restarts with a corrected clock dates its open gaps again", () => {
  const endMs = NOW_MS - 2 * HOUR_MS;
  const stated = { clockBehindMs: HOUR_MS, unverifiedMs: endMs };
  const restarted = (state: ReplicaState) => {
    const before = instance("i-0", {
      ...{ heartbeatMs: endMs + 1000, registeredAtMs: 1, firstDataAtMs: 1, lostDataAtMs: endMs },
      ...{ hasData: true, metadata: withState({}, state) },
    });
    const persisted = { tokens: Uint32Array.of(1), registeredAtMs: 1 };
    const arrival = { address: before.address, persisted, seeds: [], isIntact: true };
    return entryOf(ringOf([before]), instance("i-0"), NOW_MS, arrival).instance;
  };
  const entry = restarted(stated);
  assert.equal(entry.lostDataAtMs, endMs + HOUR_MS);
  assert.equal(stateOf(entry).unverifiedMs, endMs + HOUR_MS);
  const closed = [lossMark({ id: "i-0", zone: "", lostDataAtMs: endMs })];
  assert.equal(restarted({ ...stated, closed }).lostDataAtMs, endMs);
});

test("a querier whose clock is ahead still counts a member that left before its start", async () => {
  const clock = new TestClock(NOW_MS + 14 * HOUR_MS);
  const { store, watch } = new RingNode("querier", { clock });
  const gone = tombstone(instance("i-0", { heartbeatMs: NOW_MS - 1 }), NOW_MS);
  for (const heartbeatMs of [NOW_MS, NOW_MS + 5000]) {
    const entries = [
      instance("i-1", { heartbeatMs, lostDataAtMs: NOW_MS }),
      instance("i-2", { heartbeatMs }),
    ];
    store.update(KEY, RING_VALUE, () => ringOf([gone, ...entries]));
    await clock.advance(5000);
  }
  const plan = planReads(watch.view, clock.nowMs() - LOOK_BACK_MS, NOW_MS - 60_000);
  assert.match(incompleteness(plan, []) ?? "", /i-0, i-1 left the ring or lost/);
});

test("the tenant filter has the tenants with only metadata, also after a refresh", async () => {
  const clock = new TestClock(NOW_MS);
  const member = {
    instance: instance("i-0"),
    publishState: async (changes: ReplicaState) => {
      member.instance = {
        ...member.instance,
        metadata: withState(member.instance.metadata, changes),
      };
    },
  };
  const publisher = new ReplicaStatePublisher({
    ...{ clock, retentionPeriodMs: LOOK_BACK_MS, tenants: () => [], quorum: () => TWO_COPIES },
    ...{ member, ring: { view: await viewOf({}) }, localBlocks: async () => undefined },
  });
  const held = () =>
    ["replayed", "pushed"].filter((one) => REPLICA_RULES.mayHoldTenant(member.instance, one));
  publisher.noteExemplarsAndMetadata("replayed", true);
  await publisher.start();
  publisher.noteExemplarsAndMetadata("pushed", true);
  assert.deepEqual(held(), ["replayed", "pushed"]);
  publisher.noteExemplarsAndMetadata("replayed", false);
  await clock.advance(HOUR_MS / 6);
  publisher.stop();
  assert.deepEqual(held(), ["pushed"]);
});
