/** Whichever entry of a name wins a merge, queries go by what the others said too. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { incompleteness, planReads } from "../../src/replication/completeness.ts";
import {
  historyKey,
  historyNote,
  mergeHistories,
  withHistory,
} from "../../src/replication/history.ts";
import { entryOf } from "../../src/replication/identity.ts";
import { publishReplacedEntries } from "../../src/replication/replaced-entries.ts";
import { RingSnapshot } from "../../src/replication/ring-snapshot.ts";
import { type ReplicaState, stateOf, withState } from "../../src/replication/state.ts";
import { ReplicaStatePublisher } from "../../src/replication/state-publisher.ts";
import { replacedBy } from "../../src/replication/succession.ts";
import { ringOf, tombstone } from "../../src/ring/descriptor.ts";
import type { Instance } from "../../src/ring/instance.ts";
import { RING_VALUE } from "../../src/ring/ring-value.ts";
import { instance } from "../ring/fixture.ts";
import { KEY, RingNode } from "../ring/member-fixture.ts";
import { TestClock } from "../testkit/test-clock.ts";

const NOW_MS = 1_700_000_000_000;
const ago = (hours: number) => NOW_MS - hours * 3_600_000;
const copies = (count: number, untilMs = ago(2)) => ({ copies: count, zones: 1, untilMs });

function disk(id: string, sinceMs: number, state: ReplicaState = {}, more: Partial<Instance> = {}) {
  const usual = { historySinceMs: sinceMs, uploadedUntilMs: ago(4), quorums: [copies(2)] };
  const times = { registeredAtMs: sinceMs, firstDataAtMs: sinceMs, heartbeatMs: NOW_MS };
  return instance(id, { ...times, metadata: withState({}, { ...usual, ...state }), ...more });
}

const old = (state: ReplicaState = {}, hours = 2) =>
  disk("a", ago(90), state, { heartbeatMs: ago(hours) });
const ONLY = { quorums: [copies(1), copies(2)] };
const EMPTY = disk("a", ago(1));
const EMPTY_AGAIN = disk("a", ago(1), {}, { registeredAtMs: ago(0.5), lostDataAtMs: ago(0.5) });
const FROM_STALE = disk("a", ago(90), {}, { registeredAtMs: ago(1), lostDataAtMs: ago(1) });
const lost = (hours: number) => disk("b", ago(90), {}, { lostDataAtMs: ago(hours) });

/** A querier with `entries` meets one member for each of `kept`. No ingester runs. */
async function meet(entries: readonly Instance[], kept: readonly Instance[], hasNotes = true) {
  const clock = new TestClock(NOW_MS);
  const querier = new RingNode("querier", { clock });
  const all = [...entries, disk("y", ago(90)), disk("z", ago(90))];
  querier.store.update(KEY, RING_VALUE, () => ringOf(all));
  for (const entry of kept) {
    const { store } = new RingNode("member", { clock });
    store.update(KEY, RING_VALUE, () => ringOf([entry]));
    if (hasNotes) publishReplacedEntries(store, KEY);
    store.mergeRemoteState(querier.store.localState());
    await clock.advance(0);
    querier.store.mergeRemoteState(store.localState());
  }
  await clock.advance(0);
  return { querier, warning: incompleteness(planReads(querier.watch.view, ago(13)), []) ?? "" };
}

const RENAMED = [
  replacedBy("n", EMPTY, NOW_MS),
  disk("n", ago(1), {}, { heartbeatMs: NOW_MS + 1 }),
];

for (const [name, entries] of Object.entries({
  "an empty disk": [EMPTY],
  "a second empty disk": [EMPTY_AGAIN],
  "an empty disk that knew a stale entry": [FROM_STALE],
  "an empty disk that was renamed": RENAMED,
  "an empty disk that has left with a flush": [
    tombstone(disk("a", ago(1), { flushedGoneBeforeMs: 0 }), NOW_MS),
  ],
  "the successor of a flushed empty disk": [
    { ...EMPTY_AGAIN, metadata: withState(EMPTY.metadata, { goneBeforeMs: 0 }) },
  ],
  "a tombstone from a stale ring": [tombstone(old({}, 3), NOW_MS)],
})) {
  test(`${name} hides no loss, and adds none`, async () => {
    assert.equal((await meet(entries, [old()])).warning, "");
    assert.match((await meet([...entries, lost(3)], [old()])).warning, /a, b left/);
    for (const kept of [
      [old(ONLY), old({}, 3)],
      [old({}, 3), old(ONLY)],
    ])
      assert.match((await meet(entries, kept)).warning, /fewer copies, and those on a/);
  });
}

test("another gap lasts as long as the overwritten entry had not uploaded its time", async () => {
  const entries = [EMPTY_AGAIN, lost(20)];
  assert.match((await meet(entries, [old({ uploadedUntilMs: ago(21) })])).warning, /a, b left/);
  assert.equal((await meet(entries, [old()])).warning, "");
});

test("a stale entry does not revive a quorum that has been repaired", async () => {
  const repaired = old({ quorums: [copies(1, 0), copies(2)] });
  assert.equal((await meet([EMPTY_AGAIN], [old(ONLY, 3), repaired])).warning, "");
});

test("without a note, an earlier disk counts as having had only copies, also after a rename", async () => {
  const { warning, querier } = await meet([EMPTY], [old()], false);
  assert.match(warning, /fewer copies/);
  assert.equal((await meet([FROM_STALE], [old()], false)).warning, "");
  const ring = querier.watch.descriptor;
  const persisted = { tokens: EMPTY.tokens, registeredAtMs: ago(1) + 1, quorums: "" };
  const arrival = {
    address: EMPTY.address,
    persisted,
    predecessor: ring.get("a"),
    quorum: copies(2),
    seeds: [],
  };
  const renamed = entryOf(ring, { id: "n", zone: EMPTY.zone, metadata: {} }, NOW_MS, arrival);
  assert.match((await meet([renamed.instance], [])).warning, /fewer copies, and those on n/);
});

async function publishedBy(own: Instance, querier: RingNode) {
  const member = {
    instance: own,
    publishState: async (changes: ReplicaState) => {
      member.instance = { ...own, metadata: withState(member.instance.metadata, changes) };
    },
  };
  const publisher = new ReplicaStatePublisher({
    member,
    clock: querier.clock,
    ring: querier.watch,
    retentionPeriodMs: 13 * 3_600_000,
    tenants: () => [],
    quorum: () => copies(2),
    localBlocks: async () => undefined,
  });
  await publisher.start();
  publisher.stop();
  return stateOf(member.instance);
}

test("the ingester publishes what the notes said, so that it outlives them", async () => {
  const { querier } = await meet([EMPTY], [old(ONLY)]);
  const { quorums, historySinceMs } = await publishedBy(EMPTY, querier);
  assert.deepEqual({ quorums, historySinceMs }, { ...ONLY, historySinceMs: ago(90) });
});

test("an earlier repair does not cover a later use of the same quorum", async () => {
  const quorums = [copies(1, 0), copies(2, NOW_MS)];
  const stale = { ...FROM_STALE, metadata: old({ quorums, quorumRepairs: 1 }).metadata };
  assert.match((await meet([stale], [old({ ...ONLY, quorumRepairs: 1 })])).warning, /fewer copies/);
  assert.equal((await meet([stale], [old(ONLY)])).warning, "");
});

test("history follows a rename to the entry that carries the loss", async () => {
  const renamed = disk("n", ago(1), {}, { heartbeatMs: NOW_MS + 1, lostDataAtMs: ago(1) });
  const { warning } = await meet([replacedBy("n", FROM_STALE, NOW_MS), renamed], [old(ONLY)]);
  assert.match(warning, /fewer copies, and those on n/);
});

test("a disk that restarts without the ring keeps its flushed gap", async () => {
  const before = {
    ...FROM_STALE,
    heartbeatMs: ago(0.5),
    metadata: old({ ...ONLY, goneBeforeMs: 0 }).metadata,
  };
  const after = disk("a", ago(1), { ...ONLY, goneBeforeMs: 0 }, { lostDataAtMs: ago(1) });
  assert.equal((await meet([after], [before])).warning, "");
});

test("the history of a tombstone outlives a restart of all members, and the age of its note", async () => {
  const { querier } = await meet([tombstone(old({}, 3), NOW_MS)], [old(ONLY)]);
  const { clock, disk: files, logger } = querier;
  const restarted = new RingNode("querier", { clock });
  for (const { store } of [querier, restarted]) {
    const snapshot = new RingSnapshot(
      { key: KEY, file: "/ring", ageMsMax: 1e9 },
      { store, files, logger, clock },
    );
    await snapshot.start();
    publishReplacedEntries(store, KEY);
    store.update(KEY, RING_VALUE, () => ringOf([disk("y", ago(90), {}, { heartbeatMs: ago(-1) })]));
    await clock.advance(0);
    await snapshot.stop();
  }
  assert.match(incompleteness(planReads(restarted.watch.view, ago(13)), []) ?? "", /fewer copies/);
  const notes = querier.store.get(historyKey(KEY), RING_VALUE);
  assert.deepEqual(
    [...notes.values()].map(({ heartbeatMs }) => heartbeatMs),
    [ago(-1)],
  );
});

test("an unknown history ends when it is past the look-back", async () => {
  for (const [hours, sinceMs] of [
    [12, ago(12)],
    [14, undefined],
  ] as const) {
    const own = disk("a", ago(hours));
    const { querier } = await meet([own], [old({}, 20)], false);
    assert.equal((await publishedBy(own, querier)).historySinceMs, sinceMs);
  }
});

test("a disk that restarts without the ring learns of a loss that readers had added to its entry", async () => {
  const before = {
    ...FROM_STALE,
    heartbeatMs: ago(0.5),
    metadata: old({ ...ONLY, goneBeforeMs: ago(1) }).metadata,
  };
  const after = disk("a", ago(1), { ...ONLY, goneBeforeMs: 0 }, { lostDataAtMs: ago(1) });
  assert.match((await meet([after], [before])).warning, /fewer copies/);
});

test("a repair by release 2eccfe18 counts as one after the upgrade", () => {
  assert.equal(mergeHistories([{ quorums: [copies(1, 0), copies(2)] }], false).quorumRepairs, 1);
});

test("a note that a name has absorbed does not apply to its successor again", () => {
  const repaired = { quorums: [copies(1, 0), copies(2)], quorumRepairs: 1 };
  const ring = ringOf([replacedBy("n", old(repaired), NOW_MS), disk("n", ago(1), repaired)]);
  assert.deepEqual(withHistory(ring, ringOf([historyNote(old(ONLY, 3), NOW_MS)])), ring);
});

test("an entry of release 2eccfe18 gets quorums, but no upload time that it would never advance", async () => {
  const entry = { ...EMPTY, metadata: withState({}, { quorums: [copies(2)] }) };
  const { querier } = await meet([entry], [old(ONLY)]);
  assert.deepEqual(stateOf(querier.watch.descriptor.get("a")!), ONLY);
});
