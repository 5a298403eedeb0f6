import assert from "node:assert/strict";
import { mock, test } from "node:test";
import { BucketIdentity } from "../../src/replication/bucket-identity.ts";
import { type ReplicaState, stateOf, withState } from "../../src/replication/state.ts";
import { alive, instance, viewOf } from "../ring/fixture.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { TestClock } from "../testkit/test-clock.ts";

/** A querier. Its ring has the ingesters i0, i1 and so on. */
async function querier(id: string | undefined, isDown = false) {
  const clock = new TestClock();
  const bucket = { id, isDown };
  const listeners: (() => void)[] = [];
  const onChange = (listener: () => void) => {
    listeners.push(listener);
    return { cancel: () => undefined };
  };
  const ring = { view: viewOf([]), retainedSinceMs: 1000, onChange };
  const readId = async () => {
    if (bucket.isDown) throw new Error("503");
    return bucket.id;
  };
  const cluster = { isSynced: true };
  const identity = new BucketIdentity({
    readId,
    ring,
    cluster,
    clock,
    logger: new MemoryLogger(),
  });
  await identity.start(true);
  const see = (states: ReplicaState[], serving = true) => {
    const common = serving ? {} : { serving, state: "LEAVING" as const };
    ring.view = viewOf(
      states.flatMap((one, at) =>
        alive(instance(`i${at}`, { ...common, metadata: withState({}, one) })),
      ),
    );
    for (const listener of listeners) listener();
    return clock.advance(0);
  };
  return { ring, cluster, identity, bucket, clock, see };
}

const ids = (...all: string[]) => all.map((bucketId) => ({ bucketId }));

test("the first upload causes no warning, even while the bucket cannot be read", async () => {
  const { identity, bucket, clock, see } = await querier(undefined);
  Object.assign(bucket, { id: "a", isDown: true });
  await see(ids("a", "none", "none"));
  assert.equal(identity.warning, undefined);
  bucket.isDown = false;
  await clock.advance(10_000);
  assert.deepEqual([identity.lastId, identity.warning], ["a", undefined]);
});

test("one ingester with another bucket is enough, since it may have the right one", async () => {
  const { identity, see } = await querier(undefined);
  await see(ids("none", "none", "b"));
  assert.match(identity.warning ?? "", /that of i2;/);
});

test("one other ingester is enough to check the bucket, although the rest are missing", async () => {
  const { identity, cluster, see } = await querier("a");
  cluster.isSynced = false;
  await assert.rejects(identity.mustBeShared(), /has not joined/);
  await see(ids("a"));
  await identity.mustBeShared();
});

test("an ingester that founds a cluster without its seeds accepts no change until one joins", async () => {
  const { identity, see } = await querier(undefined);
  const metadata = withState({}, { unheardSeeds: { sinceMs: 1, names: "seed" } });
  const nothing = async () => undefined;
  await identity.publishAs(
    { instance: instance("i0", { metadata }), publishState: nothing, reportLoss: nothing },
    false,
  );
  await see(ids("none"));
  await assert.rejects(identity.mustBeShared(), /has not joined/);
  await see(ids("none", "none"));
  await identity.mustBeShared();
});

test("a stopped ingester counts until it is corrected", async () => {
  const { identity, clock, see } = await querier("a");
  await see(ids("b"), false);
  await clock.advance(60_000);
  await assert.rejects(identity.mustBeShared(), /changes are refused/);
  await see(ids("a"));
  assert.equal(identity.warning, undefined);
});

test("a peer that has not confirmed the bucket still holds up repair once it has stopped", async () => {
  const { identity, see } = await querier("a");
  await see([{ bucketId: "a", isUnregistered: true }], false);
  assert.match(identity.peerDoubt ?? "", /^i0 has not confirmed/);
  await see(ids("a"), false);
  assert.equal(identity.peerDoubt, undefined);
});

test("the ID is read again at once when a peer does not find it", async () => {
  const { identity, bucket, see } = await querier("a");
  bucket.id = undefined;
  await see([{ bucketId: "none", otherBucket: "i1" }]);
  assert.equal(identity.lastId, "none");
});

test("a peer that has not found our ID counts, also once it has stopped", async () => {
  const { identity, see } = await querier("a");
  await see([{ bucketId: "none", otherBucket: "i1" }], false);
  assert.match(identity.warning ?? "", /that of i0;/);
  assert.equal(await identity.isShared(), false);
});

test("a first upload that no peer was running to look for is not known to be shared", async () => {
  const { identity, see } = await querier("a");
  await see(ids("none"));
  assert.equal(identity.isTrusted, false);
  await see(ids("none"), false);
  assert.equal(await identity.isShared(), false);
  await see(ids("none", "a"), false);
  assert.equal(await identity.isShared(), true);
});

test("departed ingesters confirm the bucket, or cast doubt on it", async () => {
  const { ring, identity } = await querier("a");
  const trusted = [["a"], ["b"], ["none"], ["a", "b"]].map((all) => {
    const losses = all.map((bucketId) =>
      instance(bucketId, { metadata: withState({}, { bucketId }) }),
    );
    Object.assign(ring, { view: { members: [], losses } });
    return identity.isTrusted;
  });
  assert.deepEqual(trusted, [true, false, false, true]);
});

test("a reader warns of a flush to another bucket, as far as the query reaches back", async () => {
  const { ring, identity } = await querier("a");
  const left = (id: string, bucketId: string, more: object) => ({
    id,
    lostDataAtMs: 5000,
    metadata: withState({}, { bucketId }),
    ...more,
  });
  const losses = [
    left("same", "a", { goneBeforeMs: 0 }),
    left("unflushed", "b", {}),
    left("flushed", "b", { goneBeforeMs: 0 }),
    left("repaired", "b", { goneBeforeMs: 0, isRepaired: true }),
  ];
  Object.assign(ring, { view: { members: [], losses, behindMs: new Map() } });
  await identity.read();
  assert.match(identity.warningFrom(0) ?? "", /missing: flushed, repaired left/);
  assert.equal(identity.warningFrom(3_600_000), undefined);
  assert.equal(identity.warning, undefined);
});

for (const [name, bucketId, lostDataAtMs, losses] of [
  ["becomes a loss in another bucket", "b", 5000, 1],
  ["holds in the same bucket", "a", 5000, 0],
  ["does not matter past the look-back", "b", 500, 0],
] as const) {
  test(`a flushed gap ${name}, also if the bucket is down at the start`, async () => {
    const { identity, bucket, clock } = await querier("a", true);
    const metadata = withState({}, { bucketId, goneBeforeMs: 0 });
    const member = {
      instance: instance("own", { lostDataAtMs, metadata }),
      reportLoss: mock.fn(async () => undefined),
      async publishState(changes: ReplicaState) {
        this.instance = { ...this.instance, metadata: withState(metadata, changes) };
      },
    };
    await identity.publishAs(member, false);
    assert.equal(stateOf(member.instance).bucketId, bucketId);
    bucket.isDown = false;
    await clock.advance(120_000);
    assert.equal(stateOf(member.instance).bucketId, "a");
    assert.equal(member.reportLoss.mock.callCount(), losses);
  });
}

test("an ingester's hold makes other processes refuse changes, until it ends", async () => {
  const { identity, see } = await querier("a");
  await see([{ bucketId: "a" }, { bucketId: "a", holdsDeletions: true }]);
  await assert.rejects(identity.mustBeShared(), /i1 may have been last used with another bucket/);
  await see(ids("a", "a"));
  await identity.mustBeShared();
});
