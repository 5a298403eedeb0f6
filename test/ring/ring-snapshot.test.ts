import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";
import { KvStore } from "../../src/gossip/kv/kv-store.ts";
import { newKvMetrics } from "../../src/gossip/kv/metrics.ts";
import { KV_DEFAULTS } from "../../src/gossip/kv/options.ts";
import { RingSnapshot } from "../../src/replication/ring-snapshot.ts";
import { encodeRing } from "../../src/ring/codec.ts";
import { ringOf } from "../../src/ring/descriptor.ts";
import type { Instance } from "../../src/ring/instance.ts";
import { RING_VALUE } from "../../src/ring/ring-value.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { settle, TestClock } from "../testkit/test-clock.ts";
import { grow, instance, NOW_MS } from "./fixture.ts";

const KEY = "collectors/ring";
const FILE = "/tokens.ring";
const DAY_MS = 86_400_000;

class Process {
  readonly clock = new TestClock(NOW_MS);
  readonly logger = new MemoryLogger();
  readonly disk: MemoryFileSystem;
  readonly store: KvStore;
  readonly memory: RingSnapshot;

  constructor(disk: MemoryFileSystem) {
    this.disk = disk;
    const { clock, logger } = this;
    const store: KvStore = new KvStore(KV_DEFAULTS, {
      clock,
      metrics: newKvMetrics(new Registry(), () => store.metricsState),
      types: [RING_VALUE],
    });
    this.store = store;
    const options = { file: FILE, key: KEY, ageMsMax: DAY_MS, ownId: "own" };
    this.memory = new RingSnapshot(options, { store, files: disk, clock, logger });
  }

  get ids(): string[] {
    return [...this.store.get(KEY, RING_VALUE).keys()];
  }

  say(...instances: Instance[]): void {
    this.store.update(KEY, RING_VALUE, () => ringOf(instances));
  }
}

test("a process that starts knows the ring of before", async () => {
  const disk = new MemoryFileSystem();
  const first = new Process(disk);
  await first.memory.start();
  assert.deepEqual(first.ids, []);
  const instances = grow({ count: 3 });
  for (const one of instances) first.say(one);
  await first.memory.stop();

  const second = new Process(disk);
  await second.memory.start();
  assert.deepEqual(second.store.get(KEY, RING_VALUE), ringOf(instances));
  assert.ok(second.store.waitingBytes > 0, "and tells the others");
});

test("heartbeats alone are not written", async () => {
  const disk = new MemoryFileSystem();
  const { memory, ...process } = new Process(disk);
  await memory.start();
  const [one] = grow({ count: 1 }) as [Instance];
  const { store } = process;
  const say = async (changes: Partial<Instance>): Promise<Uint8Array> => {
    store.update(KEY, RING_VALUE, () => ringOf([{ ...one, ...changes }]));
    await settle();
    return await disk.readFile(FILE);
  };
  const before = await say({});
  assert.deepEqual(await say({ heartbeatMs: one.heartbeatMs + 1 }), before);
  const after = await say({ heartbeatMs: one.heartbeatMs + 2, state: "LEAVING" });
  assert.notDeepEqual(after, before);
  await memory.stop();
});

const OLD_MS = NOW_MS - 3 * DAY_MS;
for (const [peer, changes, isMerged] of [
  ["nobody", undefined, true],
  ["a peer that has run since", { id: "i-000" }, false],
  ["a peer that joined later, over a day ago", { id: "new", registeredAtMs: OLD_MS + 1 }, false],
  ["a peer that is new", { id: "new", registeredAtMs: NOW_MS }, true],
  ["a peer that has lost its disk", { id: "i-000", registeredAtMs: NOW_MS }, true],
  ["a peer that stopped long before it", { id: "i-001" }, true],
] as const) {
  test(`an old snapshot is ${isMerged ? "merged" : "ignored"} if it finds ${peer}`, async () => {
    const disk = new MemoryFileSystem();
    const old = grow({ count: 3, tokenCount: 4 }).map((one, at) => ({
      ...one,
      registeredAtMs: 1,
      heartbeatMs: at === 1 ? OLD_MS - DAY_MS : OLD_MS,
    }));
    const bytes = encodeRing(ringOf(old));
    await disk.writeFileAtomic(FILE, bytes);
    const process = new Process(disk);
    await process.memory.start();
    if (changes !== undefined) process.say(instance("", { registeredAtMs: 1, ...changes }));
    await settle();
    assert.deepEqual(await disk.readFile(FILE), bytes, "a crash before the join loses nothing");
    assert.ok(!process.ids.includes("i-002"));
    process.memory.onJoined();
    assert.equal(process.ids.includes("i-002"), isMerged);
  });
}

test("an ingester that was removed with a flush expects the members only while its snapshot is recent", async () => {
  for (const heartbeatMs of [OLD_MS, NOW_MS]) {
    const disk = new MemoryFileSystem();
    const own = instance("own", { heartbeatMs, state: "LEFT", metadata: { left_gone_ms: "0" } });
    await disk.writeFileAtomic(FILE, encodeRing(ringOf([own, instance("b", { heartbeatMs })])));
    const process = new Process(disk);
    await process.memory.start();
    process.memory.onJoined();
    assert.equal(process.ids.includes("b"), heartbeatMs === NOW_MS);
  }
});

test("a peer that stopped just before another joined is no proof that the cluster went on", async () => {
  const disk = new MemoryFileSystem();
  const peer = instance("b", { registeredAtMs: 1, heartbeatMs: OLD_MS - 2_000, state: "LEAVING" });
  const later = instance("d", { registeredAtMs: OLD_MS - 1_000, heartbeatMs: OLD_MS });
  await disk.writeFileAtomic(FILE, encodeRing(ringOf([peer, later])));
  const process = new Process(disk);
  await process.memory.start();
  process.say({ ...peer, state: "ACTIVE", heartbeatMs: NOW_MS });
  process.memory.onJoined();
  assert.ok(process.ids.includes("d"));
});

test("a damaged file is told, and no reason not to start", async () => {
  const disk = new MemoryFileSystem();
  await disk.writeFileAtomic(FILE, encodeRing(ringOf(grow({ count: 2 }))));
  disk.corrupt(FILE, 20, 1);
  const process = new Process(disk);
  await process.memory.start();
  assert.deepEqual(process.ids, []);
  const [warning] = process.logger.lines;
  assert.equal(warning?.level, "warn");
  assert.equal(warning?.fields["reason"], "wrong checksum");
});

test("a disk that takes nothing does not stop the ring", async () => {
  const disk = new MemoryFileSystem();
  const process = new Process(disk);
  await process.memory.start();
  const heal = disk.failWrites(() => ({ code: "ENOSPC" }));
  const instances = grow({ count: 3 });
  for (const one of instances) {
    process.say(one);
    await settle();
  }
  assert.equal(process.logger.lines.length, 1, "said once");
  heal();
  const [one] = instances as [Instance];
  process.say({ ...one, heartbeatMs: one.heartbeatMs + 1 });
  await process.memory.stop();
  const next = new Process(disk);
  await next.memory.start();
  assert.equal(next.ids.length, 3);
});
