import assert from "node:assert/strict";
import { test } from "node:test";
import { incompleteness, planReads } from "../../src/replication/completeness.ts";
import { UploadProgress } from "../../src/replication/look-back.ts";
import { excluded, lossMark } from "../../src/replication/losses.ts";
import { REPLICA_RING_VALUE, REPLICA_RULES } from "../../src/replication/rules.ts";
import { type ReplicaState, stateOf, withState } from "../../src/replication/state.ts";
import { ReplicaStatePublisher } from "../../src/replication/state-publisher.ts";
import { AHEAD_MS } from "../../src/replication/write-quorums.ts";
import { ringOf, tombstone } from "../../src/ring/descriptor.ts";
import type { Instance } from "../../src/ring/instance.ts";
import { Ring } from "../../src/ring/ring.ts";
import { RingView } from "../../src/ring/ring-view.ts";
import { instance } from "../ring/fixture.ts";
import { TestClock } from "../testkit/test-clock.ts";

const HOUR_MS = 3_600_000;
const NOW_MS = 1_700_000_000_000;
const ago = (hours: number) => NOW_MS - hours * HOUR_MS;

function member(id: string, state: ReplicaState = {}, more: Partial<Instance> = {}): Instance {
  const metadata = withState({}, { uploadedUntilMs: ago(4), ...state });
  return instance(id, { heartbeatMs: NOW_MS, metadata, ...more });
}

function warningOf(entries: readonly Instance[], minTimeMs = 0): string {
  const options = {
    replicationFactor: 3,
    zoneAware: false,
    heartbeatTimeoutMs: 60_000,
    shardsMax: 1,
  };
  const ring = new Ring({ ...options, replicas: REPLICA_RULES });
  const view = ring.update(ringOf([...entries, member("y"), member("z")]), NOW_MS);
  return incompleteness(planReads(view, ago(13), minTimeMs), []) ?? "";
}

const stopped = (state: ReplicaState) =>
  member(
    "a",
    { progressMs: ago(40), uploadedUntilMs: ago(44), ...state },
    { serving: false, heartbeatMs: ago(40) },
  );

test("a gap lasts while a stopped or excluded ingester has not uploaded its time", () => {
  const lost = member("b", {}, { lostDataAtMs: ago(30) });
  assert.match(warningOf([stopped({}), lost]), /b left .* no response from a/);
  assert.match(warningOf([excluded(stopped({})), lost]), /a, b left/);
  assert.equal(warningOf([stopped({}), lost], ago(29)), "");
  assert.equal(warningOf([stopped({ uploadedUntilMs: ago(29) }), lost]), "");
});

test("so does a past quorum, and for the look-back after that ingester is forgotten", () => {
  const only = stopped({ quorums: [{ copies: 1, zones: 1, untilMs: ago(39) }] });
  assert.match(warningOf([only]), /fewer copies/);
  assert.match(warningOf([tombstone(only, ago(12))]), /fewer copies/);
  assert.equal(warningOf([tombstone(only, ago(14))]), "");
});

test("an upload counts an hour after it was seen, and a late sample takes nothing back", async () => {
  const clock = new TestClock(NOW_MS);
  let oldestMs = ago(40);
  const progress = new UploadProgress(clock, () => oldestMs);
  let publishedMs = progress.next(undefined);
  const seen = [];
  for (oldestMs of [ago(1), ago(1), ago(90), ago(90), Infinity, Infinity]) {
    await clock.advance(HOUR_MS);
    publishedMs = progress.next(publishedMs);
    seen.push(Number(publishedMs) + AHEAD_MS);
  }
  assert.deepEqual(seen, [40, 1, 1, 1, 1, -5].map(ago));
  const restarted = () => new UploadProgress(clock, () => ago(2));
  assert.equal(restarted().next(ago(20)), ago(20));
  assert.equal(restarted().next(ago(-100)), ago(2) - AHEAD_MS);
});

test("an empty ingester whose clock is ahead takes back its claim when it hears the others", () => {
  const progress = new UploadProgress(new TestClock(ago(-1)), () => Infinity);
  assert.equal(progress.next(progress.next(undefined), NOW_MS), NOW_MS - AHEAD_MS);
});

test("the ring remembers an unflushed departure while the look-back reaches it", () => {
  const left = [
    tombstone(member("lost", {}, { heartbeatMs: ago(31) }), ago(30)),
    tombstone(member("flushed", { flushedGoneBeforeMs: 0 }, { heartbeatMs: ago(31) }), ago(30)),
    tombstone(member("older", {}, { heartbeatMs: ago(51) }), ago(50)),
  ];
  const keptBeside = (other: Instance) => [
    ...REPLICA_RING_VALUE.withoutOldTombstones(ringOf([other, ...left]), ago(24)).keys(),
  ];
  assert.deepEqual(keptBeside(stopped({})), ["a", "lost"]);
  assert.deepEqual(keptBeside(tombstone(stopped({}), ago(1))), ["a", "lost"]);
  assert.deepEqual(keptBeside(member("a")), ["a"]);
  assert.deepEqual(keptBeside(tombstone(stopped({}), ago(25))), []);
});

test("repair does not end the loss of only copies that were days old and not uploaded", () => {
  const gone = tombstone(stopped({ quorums: [{ copies: 1, zones: 1, untilMs: ago(39) }] }), ago(1));
  assert.match(warningOf([gone, member("b", { closed: [lossMark(gone)] })]), /fewer copies/);
});

test("an empty disk does not report a lost one's samples as uploaded within the retention [slow]", async () => {
  const clock = new TestClock(NOW_MS);
  const own = {
    instance: member("a", { uploadedUntilMs: ago(44) }, { lostDataAtMs: ago(11.75) }),
    publishState: async (changes: ReplicaState) => {
      own.instance = { ...own.instance, metadata: withState(own.instance.metadata, changes) };
    },
  };
  const publisher = new ReplicaStatePublisher({
    member: own,
    clock,
    ring: { view: new RingView([], { replicationFactor: 3, zoneAware: false }) },
    retentionPeriodMs: 13 * HOUR_MS,
    uploads: new UploadProgress(clock, () => Infinity),
    tenants: () => [],
    quorum: () => ({ copies: 2, zones: 1 }),
    localBlocks: async () => undefined,
  });
  await publisher.start();
  await clock.advance(1.2 * HOUR_MS);
  assert.equal(stateOf(own.instance).uploadedUntilMs, ago(44));
  await clock.advance(1.2 * HOUR_MS);
  assert.equal(stateOf(own.instance).uploadedUntilMs, ago(-1));
  publisher.stop();
});
