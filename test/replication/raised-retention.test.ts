/** Blocks that an ingester has dropped do not return when its retention is raised. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { shortestRetentionMs } from "../../src/querier/sources/ingesters/complete-since.ts";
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

/** Runs an ingester in a new ring. Returns the hours that queriers leave to it at its start and after two more. */
async function run(disk: MemoryFileSystem, retentionHours: number): Promise<number[]> {
  const clock = new TestClock(NOW_MS);
  const metadata = withState({}, { retentionSeconds: retentionHours * 3600 });
  const node = new RingNode("a", { clock, disk, member: { metadata } });
  await node.join();
  await new ReplicaStatePublisher({
    member: node.member,
    clock,
    ring: node.watch,
    retentionPeriodMs: retentionHours * HOUR_MS,
    tenants: () => [],
    quorum: () => SINGLE_COPY,
    localBlocks: async () => undefined,
  }).start();
  const hours = (): number => shortestRetentionMs(node.watch.view.members, 0) / HOUR_MS;
  const atStart = hours();
  await clock.advance(2 * HOUR_MS + 1000);
  return [atStart, hours()];
}

test("a raised retention counts only as fast as time passes, also across restarts", async () => {
  const disk = new MemoryFileSystem();
  assert.deepEqual(await run(disk, 13), [13, 13]);
  assert.deepEqual(await run(disk, 16), [13, 15]);
  assert.deepEqual(await run(disk, 16), [15, 16]);
  assert.deepEqual(await run(disk, 0), [16, 18]);
});

test("a lowered retention counts at once", async () => {
  const disk = new MemoryFileSystem();
  assert.deepEqual(await run(disk, 0), [Infinity, Infinity]);
  assert.deepEqual(await run(disk, 13), [13, 13]);
  assert.deepEqual(await run(disk, 4), [4, 4]);
});

test("after a rollback has rewritten the tokens file, the ring tells the earlier retention", () => {
  const earlier = instance("a", { metadata: withState({}, { retentionSeconds: 13 * 3600 }) });
  const self = { id: "a", zone: "", metadata: withState({}, { retentionSeconds: 48 * 3600 }) };
  const entry = entryOf(ringOf([earlier]), self, NOW_MS, {
    address: earlier.address,
    persisted: { tokens: Uint32Array.of(1), registeredAtMs: earlier.registeredAtMs },
    quorum: SINGLE_COPY,
  });
  assert.equal(stateOf(entry.instance).retentionSeconds, 13 * 3600);
});
