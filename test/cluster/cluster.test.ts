import assert from "node:assert/strict";
import { test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { Cluster } from "../../src/cluster/cluster.ts";
import { clusterLabel } from "../../src/cluster/own-gossip.ts";
import type { Config } from "../../src/config/config.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { ringOf } from "../../src/ring/descriptor.ts";
import type { Instance } from "../../src/ring/instance.ts";
import { RING_VALUE } from "../../src/ring/ring-value.ts";
import { during, until } from "../app/app-fixture.ts";
import { grow } from "../ring/fixture.ts";
import { Processes } from "./processes.ts";

const KEY = "collectors/ring";
const ONE = must(grow({ count: 1 })[0], "one was asked for");

function announce(cluster: Cluster, instance: Instance): Promise<void> {
  cluster.store.update(KEY, RING_VALUE, () => ringOf([instance]));
  return cluster.announce(KEY, instance);
}

test("the label is what members that share a bucket share, and no one else", () => {
  const config = defaultConfig();
  const labelOf = (
    storage: Partial<Config["storage"]>,
    {
      explicit = [],
      clusterLabel: given = "",
    }: { explicit?: string[]; clusterLabel?: string } = {},
  ): string =>
    clusterLabel(
      {
        ...config,
        storage: { ...config.storage, ...storage },
        memberlist: { ...config.memberlist, clusterLabel: given },
      },
      new Set(explicit),
    );
  const s3 = (changes: Partial<Config["storage"]["s3"]>): string =>
    labelOf({ backend: "s3", s3: { ...config.storage.s3, ...changes } });
  const bucket = s3({ endpoint: "s3.example", bucketName: "metrics" });
  assert.match(bucket, /^muninn-[0-9a-f]{12}$/);
  assert.equal(s3({ endpoint: "s3.example", bucketName: "metrics", insecure: true }), bucket);
  assert.notEqual(s3({ endpoint: "s3.example", bucketName: "other" }), bucket);
  assert.notEqual(s3({ endpoint: "s4.example", bucketName: "metrics" }), bucket);
  const inFolder = { endpoint: "s3.example", bucketName: "metrics" };
  assert.notEqual(
    labelOf({ backend: "s3", s3: { ...config.storage.s3, ...inFolder }, storagePrefix: "b" }),
    bucket,
  );

  const filesystem = (dir: string, explicit: string[]): string =>
    labelOf({ backend: "filesystem", filesystem: { dir } }, { explicit });
  const key = "blocks_storage.filesystem.dir";
  assert.notEqual(filesystem("/shared/a", [key]), filesystem("/shared/b", [key]));
  assert.equal(
    filesystem("/var/1/blocks", []),
    filesystem("/var/2/blocks", []),
    "each has a directory of its own, which says nothing",
  );
  assert.equal(labelOf({ backend: "s3" }, { clusterLabel: "mine" }), "mine");
});

test("a process that is alone has no gossip, opens no port, and waits for nobody", async () => {
  const processes = new Processes();
  const alone = processes.at(1, {}, []);
  assert.equal(alone.isSingleProcess, true);
  await alone.start();
  await announce(alone, ONE);
  await alone.stop();
  assert.equal(processes.network.sent.datagrams, 0);
  assert.equal(processes.clock.timersWaiting, 0);
});

test("the first member asks for 10 s, says so, and goes on; who comes later learns at once [slow]", async () => {
  const processes = new Processes();
  const joinMembers = ["10.0.0.1", "10.0.0.2"];
  const first = processes.at(1, { joinMembers });
  const tookMs = await processes.start(first);
  assert.ok(tookMs >= 9_000 && tookMs <= 11_000, `${tookMs} ms`);
  const warnings = processes.logger.lines.filter(({ level }) => level === "warn");
  assert.equal(warnings.length, 1);
  assert.match(String(warnings[0]?.fields["reasons"]), /10\.0\.0\.2/);
  const ring = new Map(grow({ count: 3 }).map((one) => [one.id, one]));
  first.store.update(KEY, RING_VALUE, () => ring);

  const second = processes.at(2, { joinMembers });
  assert.ok((await processes.start(second)) < 2_000);
  assert.deepEqual([...second.store.get(KEY, RING_VALUE).keys()], [...ring.keys()]);
  await during(processes.clock, Promise.all([second.stop(), first.stop()]));
  await processes.clock.advance(1_000);
  assert.equal(processes.clock.timersWaiting, 0);
});

test("one whose list has nobody but itself does not wait", async () => {
  const processes = new Processes();
  const only = processes.at(1, { joinMembers: ["10.0.0.1"] });
  assert.ok((await processes.start(only)) < 1_000);
  await during(processes.clock, only.stop());
});

test("members that start at the same time find each other, and one hears what the other says", async () => {
  const processes = new Processes();
  const joinMembers = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];
  const all = [1, 2, 3].map((host) => processes.at(host, { joinMembers }));
  await during(processes.clock, Promise.all(all.map((cluster) => cluster.start())));
  await until(processes.clock, () => all.every(({ gossip }) => gossip?.liveCount === 3));
  const [first, , third] = all;
  const startMs = processes.clock.monotonicMs();
  await during(processes.clock, announce(must(first, "there are three"), ONE));
  assert.ok(processes.clock.monotonicMs() - startMs <= 3_020);
  assert.equal(third?.store.get(KEY, RING_VALUE).size, 1);
  await during(processes.clock, Promise.all(all.map((cluster) => cluster.stop())));
});

async function sixMembers(processes: Processes): Promise<[Cluster, ...Cluster[]]> {
  const at = (host: number): Cluster => processes.at(host, { joinMembers: ["10.0.0.1"] });
  const all: [Cluster, ...Cluster[]] = [at(1), ...[2, 3, 4, 5, 6].map(at)];
  await during(processes.clock, Promise.all(all.map((cluster) => cluster.start())));
  await until(processes.clock, () => all.every(({ gossip }) => gossip?.liveCount === 6));
  return all;
}

test("what is announced is known to every member, each time: gossip alone passes one by now and then [slow]", async () => {
  const processes = new Processes();
  const all = await sixMembers(processes);
  let missed = 0;
  for (let round = 0; round < 50; round++) {
    const heartbeatMs = processes.clock.nowMs();
    await during(processes.clock, announce(all[0], { ...ONE, heartbeatMs }));
    const known = all.map(({ store }) => store.get(KEY, RING_VALUE).get(ONE.id)?.heartbeatMs);
    if (known.some((knownMs) => knownMs !== heartbeatMs)) missed++;
  }
  assert.equal(missed, 0);
  await during(processes.clock, Promise.all(all.map((cluster) => cluster.stop())));
});

test("rings without samples do not wait for gossip, or a stop would take seconds for each role", async () => {
  const processes = new Processes();
  const all = await sixMembers(processes);
  const key = "collectors/querier";
  const startMs = processes.clock.monotonicMs();
  all[0].store.update(key, RING_VALUE, () => ringOf([ONE]));
  await during(processes.clock, all[0].announce(key, ONE));
  assert.ok(processes.clock.monotonicMs() - startMs <= 300);
  assert.ok(all.every(({ store }) => store.get(key, RING_VALUE).has(ONE.id)));
  await during(processes.clock, Promise.all(all.map((cluster) => cluster.stop())));
});

test("a member that cannot be reached holds up an announcement for 3 s at most, and not for the others [slow]", async () => {
  const processes = new Processes();
  const all = await sixMembers(processes);
  processes.network.partition(
    ["10.0.0.2"],
    [1, 3, 4, 5, 6].map((host) => `10.0.0.${host}`),
  );
  const startMs = processes.clock.monotonicMs();
  const announced = announce(all[0], ONE);
  await processes.clock.advance(20);
  assert.deepEqual(
    all.map(({ store }) => store.get(KEY, RING_VALUE).size),
    [1, 0, 1, 1, 1, 1],
  );
  await during(processes.clock, announced);
  assert.ok(processes.clock.monotonicMs() - startMs <= 3_020);
  await during(processes.clock, Promise.all(all.map((cluster) => cluster.stop())));
});

test("a cluster of which all processes were down waits for its ingesters, and knows them by the ring on their disks [slow]", async () => {
  const processes = new Processes();
  const joinMembers = ["10.0.0.1", "10.0.0.2"];
  const hosts = [1, 2, 3];
  const startAll = async (some: readonly number[]): Promise<Cluster[]> => {
    const all = some.map((host) => processes.at(host, { joinMembers }));
    await during(processes.clock, Promise.all(all.map((cluster) => cluster.start())));
    return all;
  };
  const before = await startAll(hosts);
  const heartbeatMs = processes.clock.nowMs();
  const ring = ringOf(
    grow({ count: 3 }).map((one, index) => ({ ...one, id: `host-${index + 1}`, heartbeatMs })),
  );
  must(before[0], "there are three").store.update(KEY, RING_VALUE, () => ring);
  await until(processes.clock, () =>
    before.every(({ store }) => store.get(KEY, RING_VALUE).size === 3),
  );
  await during(processes.clock, Promise.all(before.map((cluster) => cluster.stop())));

  processes.disks.delete(1);
  const startMs = processes.clock.monotonicMs();
  const early = startAll([1, 2]);
  await processes.clock.advance(5_000);
  const [third] = await startAll([3]);
  const all = [...(await early), must(third, "it has started")];
  assert.ok(processes.clock.monotonicMs() - startMs < 9_000, "not longer than for the third");
  for (const { store } of all) assert.equal(store.get(KEY, RING_VALUE).size, 3);
  await during(processes.clock, Promise.all(all.map((cluster) => cluster.stop())));
});

test("one whose list names nobody who is up finds those who send it packets", async () => {
  const processes = new Processes();
  const first = processes.at(1);
  const second = processes.at(2, { joinMembers: ["10.0.0.1"] });
  await processes.start(first);
  await processes.start(second);
  const ring = ringOf(grow({ count: 1 }));
  second.store.update(KEY, RING_VALUE, () => ring);
  // Killed: the second one goes on asking whether it is there.
  processes.network.crash("10.0.0.1");
  const again = processes.at(1, { joinMembers: ["10.0.0.9"] });
  assert.ok((await processes.start(again)) < 9_000);
  assert.deepEqual([...again.store.get(KEY, RING_VALUE).keys()], [...ring.keys()]);
  await during(processes.clock, Promise.all([again.stop(), second.stop()]));
});

test("the only seed, restarted, has the ring within seconds of the next packet", async () => {
  const processes = new Processes();
  const seed = { joinMembers: ["10.0.0.1"], nodeName: "seed" };
  const second = processes.at(2, { joinMembers: seed.joinMembers });
  await processes.start(processes.at(1, seed));
  await processes.start(second);
  await during(processes.clock, announce(second, ONE));
  processes.network.crash("10.0.0.1");
  processes.disks.delete(1);
  const again = processes.at(1, seed);
  await processes.start(again);
  await processes.clock.advance(2_500);
  assert.deepEqual([...again.store.get(KEY, RING_VALUE).keys()], [ONE.id]);
  await during(processes.clock, Promise.all([again.stop(), second.stop()]));
});

test("one that is to find somebody, and does not, fails with the reasons and the flag", async () => {
  const processes = new Processes();
  const joinMembers = ["10.0.0.8", "10.0.0.9:1234"];
  const cluster = processes.at(1, { joinMembers, abortIfClusterJoinFails: true });
  await assert.rejects(processes.start(cluster), {
    code: "join-failed",
    message: /10\.0\.0\.8.*; 10\.0\.0\.9:1234.*-memberlist\.join/s,
  });
  await during(processes.clock, cluster.stop());
});

test("members that were cut apart when they started become one cluster later", async () => {
  const processes = new Processes();
  processes.network.partition(["10.0.0.1"], ["10.0.0.2"]);
  const joinMembers = ["10.0.0.1", "10.0.0.2"];
  const both = [1, 2].map((host) => processes.at(host, { joinMembers }));
  await during(processes.clock, Promise.all(both.map((cluster) => cluster.start())));
  assert.ok(both.every(({ gossip }) => gossip?.liveCount === 1));
  processes.network.heal();
  await until(processes.clock, () => both.every(({ gossip }) => gossip?.liveCount === 2));
  await during(processes.clock, Promise.all(both.map((cluster) => cluster.stop())));
});

test("a gossip port that is taken is told with its flags", async () => {
  const processes = new Processes();
  const first = processes.at(1);
  await processes.start(first);
  await assert.rejects(processes.start(processes.at(1)), {
    code: "listen-failed",
    message:
      /0\.0\.0\.0:7946 \(EADDRINUSE\); see -memberlist\.bind-addr and -memberlist\.bind-port/,
  });
  await during(processes.clock, first.stop());
});

test("a ring of sidecars that had not changed for days is known after a crash of all processes", async () => {
  const processes = new Processes();
  const key = "collectors/sidecar";
  const before = processes.at(1);
  await processes.start(before);
  for (const ageMs of [3 * 86_400_000, 0]) {
    const heartbeatMs = processes.clock.nowMs() - ageMs;
    before.store.update(key, RING_VALUE, () => ringOf([{ ...ONE, heartbeatMs }]));
    await processes.clock.advance(10);
  }
  processes.network.crash("10.0.0.1");
  const after = processes.at(1);
  await processes.start(after);
  assert.deepEqual([...after.store.get(key, RING_VALUE).keys()], [ONE.id]);
  await during(processes.clock, Promise.all([before.stop(), after.stop()]));
});

test("a member with a fixed name that returns at another address is alive once its old entry is dead [slow]", async () => {
  const processes = new Processes();
  const start = async (host: number, nodeName: string): Promise<Cluster> => {
    const cluster = processes.at(host, {
      joinMembers: ["10.0.0.1"],
      nodeName,
      pullPushIntervalMs: 3_000,
    });
    await processes.start(cluster);
    return cluster;
  };
  const all = [await start(1, "a"), await start(2, "b"), await start(3, "c")];
  await processes.clock.advance(5_000);
  processes.network.partition(["10.0.0.3"], ["10.0.0.1", "10.0.0.2", "10.0.0.4"]);
  all.push(await start(4, "c"));
  for (let step = 0; step < 250; step++) await processes.clock.advance(100);
  for (const { reachability } of all.slice(0, 2)) assert.ok(reachability?.responding().has("c"));
  await during(processes.clock, Promise.allSettled(all.map((one) => one.stop())));
});
