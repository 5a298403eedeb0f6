/** Successive lives of a cluster's members on one bucket. */
import assert from "node:assert/strict";
import { SeededRandom } from "../../src/base/random.ts";
import { absentDisksWarning, outsideFlushMs } from "../../src/replication/absent-disks.ts";
import { adopt } from "../../src/replication/adoption.ts";
import { incompleteness, planReads } from "../../src/replication/completeness.ts";
import { DiskRecords, diskSection } from "../../src/replication/disk-records.ts";
import { publishReplacedEntries } from "../../src/replication/replaced-entries.ts";
import { type ReplicaState, withState } from "../../src/replication/state.ts";
import { ringOf, tombstone } from "../../src/ring/descriptor.ts";
import { RING_VALUE } from "../../src/ring/ring-value.ts";
import { Manifest } from "../../src/tsdb/manifest.ts";
import { during } from "../app/app-fixture.ts";
import { KEY, RingNode } from "../ring/member-fixture.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";

export const NAMES = ["a", "b", "c"];
export const ABSENT = /not in this ring has not uploaded all its samples.*--forget-disk=([\w,-]+)/;
export const LOST = /a, b, c left the ring or lost the disk/;

interface Life {
  readonly disks: readonly MemoryFileSystem[];
  readonly ring: Uint8Array | undefined;
}

export function newSite(watch: { retentionMs?: number } = {}) {
  let nowMs = 1_700_000_000_000;
  const bucketClock = { nowMs: () => nowMs };
  const bucket = new MemoryBucket(bucketClock);
  let walCount = 0;
  const random = new SeededRandom(1);
  const allNames = new Set(NAMES);
  const newDisk = async () => {
    const disk = new MemoryFileSystem();
    await disk.makeDirectory("/wal");
    await disk.syncDirectory("/");
    await disk.writeFileAtomic("/wal/~wal-id", Buffer.from(`${++walCount}`.padStart(16, "0")));
    return disk;
  };
  /** Each life has its own clock, so that the next one kills it. */
  const start = async (earlier?: Life, { names = NAMES, pauseMs = 3_600_000 } = {}) => {
    nowMs += pauseMs;
    const clock = new TestClock(nowMs);
    const nodes: RingNode[] = [];
    for (const name of names) allNames.add(name);
    for (const [at, id] of names.entries()) {
      const disk = earlier?.disks[at]?.copy() ?? (await newDisk());
      const member = { seeds: [], walDirectory: "/wal", observePeriodMs: 1 };
      const node = new RingNode(id, { clock, disk, member, watch });
      if (earlier?.ring) node.store.mergeRemoteState(earlier.ring);
      for (const other of allNames) node.reaches.add(other);
      nodes.push(node);
    }
    const gossip = async (ms = 0) => {
      await clock.advance(ms);
      for (const from of nodes) {
        for (const to of nodes) to.store.mergeRemoteState(from.store.localState());
      }
      await clock.advance(0);
    };
    const flushed = new Set<RingNode>();
    const members: { node: RingNode; records: DiskRecords }[] = [];
    for (const [at, node] of nodes.entries()) {
      const manifest = new Manifest("/tsdb", { files: node.disk, logger: node.logger });
      await manifest.load();
      const records = new DiskRecords({
        isSingleProcess: false,
        bucket,
        section: manifest.section("disk", diskSection),
        member: node.member,
        ring: node.watch,
        isFlushed: () => flushed.has(node),
        readWalEnd: async () => undefined,
        onBucketBehind: async () => assert.fail("the bucket has not gone back"),
        clock,
        random,
        logger: node.logger,
      });
      const run = async () => {
        await node.member.enter(`10.0.0.${at}:9095`);
        await records.start();
        await node.member.ready();
        await records.refresh();
      };
      await during(clock, run());
      await gossip();
      members.push({ node, records });
    }
    const [first] = nodes as [RingNode];
    return {
      push: async (seconds: number) => {
        for (let at = 0; at < seconds; at += 5) {
          for (const { node, records } of members) {
            void node.member.noteWrite();
            void records.notePush();
          }
          await gossip(5000);
        }
      },
      stop: async ({ flush = false, unregister = false, only = names } = {}) => {
        for (const { node, records } of members) {
          if (!only.includes(node.member.instance?.id ?? "")) continue;
          if (flush) flushed.add(node);
          await node.member.leave({ unregister, drain: async () => flush });
          await records.stop();
          await gossip(10);
        }
      },
      publish: async (at: number, state: ReplicaState) => {
        await nodes[at]?.member.publishState(state);
        await gossip();
      },
      snapshot: (of = (disk: MemoryFileSystem) => disk.copy()): Life => ({
        disks: nodes.map(({ disk }) => of(disk)),
        ring: first.store.localState(),
      }),
      /** A member without an ingester has kept the ring of that life. */
      meet: async ({ ring }: Life) => {
        const { store } = new RingNode("distributor", { clock });
        if (ring) store.mergeRemoteState(ring);
        publishReplacedEntries(store, KEY);
        store.mergeRemoteState(first.store.localState());
        first.store.mergeRemoteState(store.localState());
        await gossip();
        await gossip(1000);
      },
      forgetAll: () => {
        first.store.update(KEY, RING_VALUE, (ring) =>
          ringOf([...ring.values()].map((one) => tombstone(one, clock.nowMs()))),
        );
        return first.store.localState();
      },
      /** Of a stopped cluster, as if another release had written its entries. */
      restate: (state: ReplicaState) =>
        first.store.update(KEY, RING_VALUE, (ring) =>
          ringOf(
            [...ring.values()].map((one) => ({
              ...one,
              heartbeatMs: one.heartbeatMs + 1,
              metadata: withState(one.metadata, state),
            })),
          ),
        ),
      ring: () => first.watch.descriptor,
      forgetAbsent: async () => {
        const [, ids = ""] =
          ABSENT.exec(absentDisksWarning(first.watch.view.members, 0) ?? "") ?? [];
        await adopt(bucket, { forgetDisks: ids.split(",") });
        await gossip(10_000);
      },
      outsideFlushMs: () => outsideFlushMs(first.watch.view.members),
      absent: () => absentDisksWarning(first.watch.view.members, 0) ?? "",
      gaps: () => planReads(first.watch.view).gaps.filter(({ cause }) => cause !== "unverified"),
      warning: () => incompleteness(planReads(first.watch.view), []) ?? "",
    };
  };
  return { bucket, bucketClock, start };
}

export type Cluster = Awaited<ReturnType<ReturnType<typeof newSite>["start"]>>;
