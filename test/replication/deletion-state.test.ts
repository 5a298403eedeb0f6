import assert from "node:assert/strict";
import { test } from "node:test";
import { isQuorumUnregistered } from "../../src/replication/deletion-state.ts";
import { entryOf } from "../../src/replication/identity.ts";
import { softwareVersions, withState } from "../../src/replication/state.ts";
import { ringOf } from "../../src/ring/descriptor.ts";
import { RingView } from "../../src/ring/ring-view.ts";
import { alive, instance, NOW_MS, viewOf } from "../ring/fixture.ts";

test("the bucket is in doubt once unregistered ingesters may have all copies of a sample", () => {
  const doubts = (count: number, replicationFactor: number) => {
    const all = ["a", "b", "c"].map((id, at) =>
      instance(id, { metadata: at < count ? { bucket_unregistered: "true" } : {} }),
    );
    return isQuorumUnregistered(viewOf(alive(...all), { replicationFactor }));
  };
  assert.deepEqual(
    [doubts(1, 3), doubts(2, 3), doubts(0, 1), doubts(1, 1)],
    [false, true, false, true],
  );
});

test("a stopped ingester may have the other copy, but none of the same zone", () => {
  const doubts = (unregistered: string[], stopped?: string) => {
    const all = ["a1", "b1", "c1", "c2"].map((id) =>
      instance(id, {
        zone: id.slice(0, 1),
        serving: id !== stopped,
        metadata: unregistered.includes(id) ? { bucket_unregistered: "true" } : {},
      }),
    );
    return isQuorumUnregistered(viewOf(alive(...all), { zoneAware: true }));
  };
  assert.deepEqual(
    [doubts(["c1", "c2"]), doubts(["c1"], "c2"), doubts([], "a1")],
    [false, false, false],
  );
  assert.deepEqual([doubts(["a1", "c1"]), doubts(["c1"], "a1")], [true, true]);
});

test("one ingester is enough while it has samples that were written with one copy", () => {
  const quorums = [{ copies: 1, zones: 1, untilMs: 5000 }];
  const metadata = withState({}, { isUnregistered: true, quorums });
  const view = viewOf(alive(instance("a", { metadata }), instance("b"), instance("c")));
  assert.deepEqual(
    [4999, 5000].map((sinceMs) => isQuorumUnregistered(view, sinceMs)),
    [true, false],
  );
});

test("the other copy may have been on a disk that was lost or is unverified", () => {
  const a = instance("a", { metadata: { bucket_unregistered: "true" } });
  const lost = (id: string, changes = {}): RingView =>
    new RingView(
      alive(a, instance("c"), instance("d")),
      { replicationFactor: 3, zoneAware: false },
      { losses: [{ id, zone: "", lostDataAtMs: NOW_MS, ...changes }] },
    );
  const unverified = instance("b", { metadata: withState({}, { unverifiedMs: NOW_MS }) });
  for (const view of [lost("b"), viewOf(alive(a, unverified, instance("c")))]) {
    assert.equal(isQuorumUnregistered(view), true);
    assert.equal(isQuorumUnregistered(view, NOW_MS), false);
  }
  for (const view of [lost("a"), lost("b", { isRepaired: true }), lost("b", { goneBeforeMs: 0 })])
    assert.equal(isQuorumUnregistered(view), false);
});

test("an unregistered ingester's doubt outlasts its stop and its removal", () => {
  const options = { replicationFactor: 3, zoneAware: false };
  const doubts = (metadata: Record<string, string>, others: string[]): boolean[] => {
    const running = [instance("c"), instance("d")];
    const losses = others.map((id) => ({ id, zone: "", lostDataAtMs: NOW_MS }));
    const stopped = instance("a", { serving: false, metadata });
    const removed = { id: "a", zone: "", lostDataAtMs: NOW_MS, metadata };
    return [
      new RingView(alive(stopped, ...running), options, { losses }),
      new RingView(alive(...running), options, { losses: [removed, ...losses] }),
    ].map((view) => isQuorumUnregistered(view));
  };
  assert.deepEqual(doubts({ bucket_unregistered: "true" }, ["b"]), [true, true]);
  assert.deepEqual(doubts({ bucket_unregistered: "true" }, []), [false, false]);
  assert.deepEqual(doubts({}, ["b"]), [false, false]);
});

test("an ingester counts as unregistered while it replays its WAL", () => {
  const doubts = (quorum: { copies: number; zones: number }): boolean => {
    const quorums = [{ ...quorum, untilMs: NOW_MS }];
    const earlier = instance("a", { metadata: withState({}, { quorums }) });
    const entry = entryOf(ringOf([earlier]), { id: "a", zone: "", metadata: {} }, NOW_MS, {
      address: earlier.address,
      persisted: { tokens: earlier.tokens, registeredAtMs: earlier.registeredAtMs },
      quorum,
    });
    const members = alive(entry.instance, instance("b"), instance("c"));
    return isQuorumUnregistered(viewOf(members, { replicationFactor: 3 }));
  };
  assert.equal(doubts({ copies: 1, zones: 1 }), true, "it has the only copies");
  assert.equal(doubts({ copies: 2, zones: 1 }), false, "an ordinary restart");
});

test("the flag is not shown as a software version", () => {
  const metadata = withState({ muninn: "0.3.0" }, { isUnregistered: true });
  assert.deepEqual([...softwareVersions({ metadata })], [["muninn", "0.3.0"]]);
});
