/** What an ingester has dropped does not return, whatever happens to settings, clocks and the bucket. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { droppedByAnyMs } from "../../src/querier/sources/ingesters/complete-since.ts";
import {
  type Dropped,
  droppedBy,
  droppedText,
  droppedUntilMs,
  mergeDropped,
  parseDropped,
} from "../../src/replication/dropped.ts";
import { entryOf } from "../../src/replication/identity.ts";
import { stateOf, withState } from "../../src/replication/state.ts";
import { ReplicaStatePublisher } from "../../src/replication/state-publisher.ts";
import { SINGLE_COPY } from "../../src/replication/write-quorums.ts";
import { ringOf } from "../../src/ring/descriptor.ts";
import { instance, NOW_MS } from "../ring/fixture.ts";
import { RingNode } from "../ring/member-fixture.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";

const HOUR_MS = 3_600_000;

/** An ingester in a new ring. */
async function start(disk: MemoryFileSystem) {
  const clock = new TestClock(NOW_MS);
  const node = new RingNode("a", { clock, disk });
  await node.join();
  const publisher = new ReplicaStatePublisher({
    member: node.member,
    clock,
    ring: node.watch,
    retentionPeriodMs: 13 * HOUR_MS,
    tenants: () => [],
    quorum: () => SINGLE_COPY,
    localBlocks: async () => undefined,
  });
  const seen = () => ["t", "other"].map((name) => droppedByAnyMs(node.watch.view.members, name));
  return { node, publisher, seen };
}

test("a drop is in the ring before it happens, and survives a crash of the whole ring", async () => {
  const disk = new MemoryFileSystem();
  const { publisher, seen } = await start(disk);
  assert.deepEqual(seen(), [0, 0]);
  assert.equal(await publisher.noteDrop(NOW_MS - 13 * HOUR_MS), true);
  assert.equal(await publisher.noteDrop(NOW_MS - 20 * HOUR_MS), true);
  assert.equal(await publisher.noteDrop(NOW_MS, "t"), true);
  assert.deepEqual(seen(), [NOW_MS, NOW_MS - 13 * HOUR_MS]);
  assert.deepEqual((await start(disk)).seen(), [NOW_MS, NOW_MS - 13 * HOUR_MS]);
});

test("an ingester that has left the ring cannot publish a drop, so it keeps the samples", async () => {
  const { node, publisher } = await start(new MemoryFileSystem());
  await node.member.leave({ unregister: false });
  assert.equal(await publisher.noteDrop(NOW_MS, "t"), false);
  assert.equal(await publisher.noteDrop(Number.NEGATIVE_INFINITY, "empty"), true);
});

function droppedAtStart(inFile: string | undefined, inRing: Dropped | undefined) {
  const earlier = instance("a", { metadata: withState({}, { dropped: inRing }) });
  const entry = entryOf(ringOf([earlier]), { id: "a", zone: "", metadata: {} }, NOW_MS, {
    address: earlier.address,
    persisted: {
      tokens: Uint32Array.of(1),
      registeredAtMs: earlier.registeredAtMs,
      dropped: inFile,
    },
    quorum: SINGLE_COPY,
  });
  return droppedUntilMs(stateOf(entry.instance).dropped, "t");
}

test("an earlier release may have dropped anything", () => {
  assert.equal(droppedAtStart(undefined, undefined), NOW_MS);
});

test("the ring has the drops that a full disk could not record", () => {
  assert.equal(droppedAtStart("5", droppedBy(9, "t")), 9);
});

test("a tenant deletion every hour for a year forgets none, and costs other tenants little", () => {
  let dropped: Dropped | undefined;
  let falsePositives = 0;
  for (let hour = 13; hour < 365 * 24; hour++) {
    const drops = [droppedBy((hour - 13) * HOUR_MS), droppedBy(hour * HOUR_MS, `t${hour}`)];
    const text = droppedText(mergeDropped([dropped, ...drops]) as Dropped);
    assert.ok(text.length < 100, text);
    dropped = parseDropped(text);
    for (let earlier = Math.max(13, hour - 14); earlier <= hour; earlier++) {
      assert.ok(droppedUntilMs(dropped, `t${earlier}`) >= earlier * HOUR_MS);
    }
    if (droppedUntilMs(dropped, `other${hour}`) > droppedUntilMs(dropped)) falsePositives++;
  }
  assert.ok(falsePositives < 0.05 * 365 * 24, `${falsePositives}`);
});
