/** A disk that is put back to an earlier state. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { incompleteness, planReads } from "../../src/replication/completeness.ts";
import { exemplarLosses, lossMark } from "../../src/replication/losses.ts";
import { ringDigest } from "../../src/replication/ring-digest.ts";
import { stateOf, withState } from "../../src/replication/state.ts";
import { readTokenFile, writeTokenFile } from "../../src/replication/token-file.ts";
import { seedWaitStartMs } from "../../src/replication/unheard-seeds.ts";
import { ringOf } from "../../src/ring/descriptor.ts";
import { RING_VALUE } from "../../src/ring/ring-value.ts";
import { during } from "../app/app-fixture.ts";
import type { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { instance } from "./fixture.ts";
import { exchange, KEY, RingNode, TOKENS_FILE } from "./member-fixture.ts";
import { Scene } from "./scene.ts";

const SINCE: Record<string, (scene: Scene) => Promise<unknown>> = {
  "pushes and a kill": (scene) => scene.push(5),
  "a push and a stop": (scene) => scene.push(1).then(() => scene.stop()),
  "a stop without a push": (scene) => scene.stop(),
  "a restart": (scene) => scene.restart("a", scene.node.disk.copy()),
  "pushes, a kill and an eviction": async (scene) => {
    await scene.push(5);
    scene.node.isCut = true;
    scene.witness.watch.forget("a");
  },
};

for (const [since, happen] of Object.entries(SINCE)) {
  for (const id of ["a", "renamed"]) {
    test(`a snapshot from before ${since} is a loss under the name "${id}"`, async () => {
      const scene = await Scene.start();
      await scene.push(1);
      await scene.clock.advance(10_000);
      const snapshot = scene.node.disk.copy();
      await happen(scene);
      await scene.restart(id, snapshot);
      assert.deepEqual(scene.gone, [id]);
      assert.match(JSON.stringify(scene.node.logger), /older than/);
      const { losses } = scene.witness.watch.view;
      await scene.restart(id, scene.node.disk.copy());
      assert.deepEqual(
        scene.witness.watch.view.losses.map(({ lostDataAtMs }) => lostDataAtMs),
        losses.map(({ lostDataAtMs }) => lostDataAtMs),
        "the next restart is no new loss",
      );
    });
  }
}

test("stops, kills and power cuts at any moment are no loss [slow]", async () => {
  const scene = await Scene.start();
  const random = new SeededRandom(1);
  for (let round = 0; round < 18; round++) {
    await scene.push(round % 7);
    void scene.node.member.noteWrite();
    if (round % 3 === 0) await scene.stop();
    const { disk } = scene.node;
    await scene.restart(
      `a-${round >> 2}`.replace("-0", ""),
      round % 3 === 1 ? disk.crash(random) : disk.copy(),
    );
    assert.deepEqual(scene.gone, [], `round ${round}`);
  }
});

for (const id of ["a", "renamed"]) {
  test(`after a kill, queries wait for all until the disk of "${id}" is verified`, async () => {
    const scene = await Scene.start();
    const view = () => scene.witness.watch.view;
    await scene.push(5);
    const digest = ringDigest(view());
    await scene.restart(id, scene.node.disk.copy());
    assert.equal(planReads(view()).gaps.length > 0, true);
    assert.equal(
      planReads(view(), scene.clock.nowMs()).gaps.length > 0,
      false,
      "past the look-back",
    );
    assert.notEqual(ringDigest(view()), digest, "an outdated querier must notice");
    await scene.stop();
    await scene.restart(id, scene.node.disk.copy());
    assert.equal(planReads(view()).gaps.length > 0, true, "a clean restart verifies nothing");
    scene.node.member.setState({ unverifiedMs: undefined });
    await scene.stop();
    await scene.restart(id, scene.node.disk.copy());
    assert.equal(planReads(view()).gaps.length > 0, false);
  });
}

const KILLS: Record<string, [isVerified: boolean, (scene: Scene, node: RingNode) => void]> = {
  "on the same volume": [true, () => {}],
  "while the witness waits for a dead peer": [
    true,
    ({ witness }) =>
      witness.member.setState({ repair: { phase: "waiting", percent: 0, detail: "" } }),
  ],
  "and a reboot": [false, (_, node) => (node.volumeId = "second boot")],
  "with an unverified peer": [false, ({ witness }) => witness.member.setState({ unverifiedMs: 1 })],
  "with a peer that stood still": [
    false,
    ({ witness }) => witness.member.setState({ stalledMs: 1 }),
  ],
  "with a peer of a release that does not say when it started": [
    false,
    (_, node) => (node.peersStartedAtMs = 0),
  ],
  "with a peer that is starting too": [
    false,
    ({ clock }, node) => (node.peersStartedAtMs = clock.nowMs() + 1),
  ],
};

for (const [how, [isVerified, change]] of Object.entries(KILLS)) {
  test(`with a peer dead, a restart after a kill ${how} ${isVerified ? "vouches" : "is unverified"}`, async () => {
    const scene = await Scene.start();
    scene.prepare = (node) => {
      node.volumeId = "first boot";
      node.reaches.add("a");
    };
    await scene.restart("b");
    scene.prepare = (node) => {
      node.volumeId = "first boot";
      change(scene, node);
    };
    await scene.restart("b", scene.node.disk.copy());
    assert.equal(stateOf(scene.node.self).unverifiedMs === undefined, isVerified);
  });
}

// The witness cannot tell a dead peer from one that ran with this disk across a partition, before it was restored.
for (const [volumeId, isPeerUp, isVerified] of [
  ["original", false, true],
  ["restored", false, false],
  ["restored", true, true],
] as const) {
  test(`with a peer ${isPeerUp ? "up" : "dead"}, a clean restart on the ${volumeId} volume ${isVerified ? "vouches" : "is unverified"}`, async () => {
    const scene = await Scene.start();
    scene.prepare = (node) => {
      node.volumeId = "original";
      node.reaches.add("a");
    };
    await scene.restart("b");
    await scene.stop();
    scene.prepare = (node) => {
      node.volumeId = volumeId;
      if (isPeerUp) node.reaches.add("a");
    };
    await scene.restart("b", scene.node.disk.copy());
    assert.equal(stateOf(scene.node.self).unverifiedMs === undefined, isVerified);
  });
}

for (const volumeId of ["original", "restored"]) {
  test(`when all start together, a clean restart on the ${volumeId} volume vouches only if it is the same`, async () => {
    const scene = await Scene.start();
    scene.prepare = (node) => (node.volumeId = "original");
    await scene.restart("a", scene.node.disk.copy());
    scene.node.member.setState({ unverifiedMs: undefined });
    await scene.stop();
    scene.prepare = (node) => {
      node.volumeId = volumeId;
      node.peersStartedAtMs = scene.clock.nowMs() + 1;
    };
    await scene.restart("a", scene.node.disk.copy());
    assert.equal(stateOf(scene.node.self).unverifiedMs === undefined, volumeId === "original");
  });
}

test("an ingester that finds only tombstones waits for its seeds, as in a new cluster", () => {
  const left = instance("a", { state: "LEFT", hasData: true, firstDataAtMs: 1 });
  assert.equal(seedWaitStartMs(ringOf([left]), false, 7), 7);
  assert.equal(seedWaitStartMs(ringOf([left, instance("b", { hasData: true })]), false, 7), 0);
  const metadata = withState({}, { unheardSeeds: { sinceMs: 5, names: "c" } });
  assert.equal(seedWaitStartMs(ringOf([{ ...left, metadata }]), true, 7), 5);
});

test("a former single process that starts first waits for its seeds", () => {
  assert.equal(seedWaitStartMs(ringOf([]), true, 7), 7);
  assert.equal(seedWaitStartMs(ringOf([instance("a", { hasData: true })]), true, 7), 0);
});

test("progress that could not be written to the disk is not published", async (t) => {
  const scene = await Scene.start();
  t.mock.method(scene.node.disk, "writeFileAtomic", () => Promise.reject(new Error("ENOSPC")));
  await scene.push(10);
  await scene.restart("a", scene.node.disk.copy());
  assert.deepEqual(scene.gone, []);
});

test("a stop that could not be written to the disk proves nothing", async (t) => {
  const scene = await Scene.start();
  t.mock.method(scene.node.disk, "writeFileAtomic", () => Promise.reject(new Error("ENOSPC")));
  await scene.stop();
  await scene.restart("a", scene.node.disk.copy());
  assert.notEqual(stateOf(scene.node.self).unverifiedMs, undefined);
});

test("a snapshot from before the upgrade from release 06bb0de is a loss", async () => {
  const scene = await Scene.start();
  const disk = scene.node.disk.copy();
  const { tokens, registeredAtMs } = (await readTokenFile(disk, TOKENS_FILE))!;
  await writeTokenFile(disk, TOKENS_FILE, { tokens, registeredAtMs });
  await scene.restart("a", disk);
  assert.deepEqual(scene.gone, ["a"]);
});

test("progress makes no new view of the ring, and an idle ingester writes none", async (t) => {
  const scene = await Scene.start();
  const { version } = scene.witness.watch;
  await scene.push(20);
  await scene.clock.advance(5000);
  assert.equal(scene.witness.watch.version, version);
  const { mock } = t.mock.method(scene.node.disk, "writeFileAtomic");
  await scene.clock.advance(20_000);
  assert.equal(mock.callCount(), 0);
});

test("a loss that cannot be recorded rejects, so that its evidence stays", async () => {
  const { node, clock } = await Scene.start();
  node.disk.capacityBytes = 0;
  await assert.rejects(during(clock, node.member.reportLoss()), /cannot record lost samples/);
  node.disk.capacityBytes = Infinity;
  await during(clock, node.member.reportLoss());
  assert.equal((await readTokenFile(node.disk, TOKENS_FILE))?.damagedAtMs, node.self.lostDataAtMs);
});

test("a single process records a loss without a tokens file, and keeps it when it unregisters", async () => {
  const clock = new TestClock();
  const first = new RingNode("a", { clock });
  await during(clock, first.member.enter("10.0.0.1:9095"));
  await during(clock, first.member.reportLoss());
  const killed = first.disk.copy();
  await during(clock, first.member.ready());
  assert.equal(first.watch.view.losses.length, 1);
  await during(clock, first.member.leave({ unregister: true }));
  for (const disk of [killed, first.disk]) {
    const next = new RingNode("a", { clock, disk });
    await next.join();
    assert.equal(next.watch.view.losses.length, 1);
  }
});

test("a member that neither a tokens file nor the ring knows records a loss, of what may be only copies", async () => {
  const { clock, witness } = await Scene.start();
  const first = new RingNode("b", { clock, member: { seeds: [] } });
  first.store.mergeRemoteState(witness.store.localState());
  await during(clock, first.member.enter("10.0.0.2:9095"));
  await during(clock, first.member.reportLoss());
  const afterKill = new RingNode("b", { clock, member: { seeds: [] }, disk: first.disk.copy() });
  afterKill.store.mergeRemoteState(witness.store.localState());
  await during(clock, afterKill.member.enter("10.0.0.2:9095"));
  for (const node of [first, afterKill]) {
    assert.match(incompleteness(planReads(node.watch.view), []) ?? "", /those on b cannot be read/);
    assert.equal(node.self.hasData, false, "queries do not wait for it before it has served");
  }
});

test("a single process that unregisters keeps the epoch that names its record in the bucket", async () => {
  const clock = new TestClock();
  const first = new RingNode("a", { clock });
  await first.join();
  await during(clock, first.member.leave({ unregister: true }));
  const next = new RingNode("a", { clock, member: { seeds: [] }, disk: first.disk });
  await next.join();
  assert.equal(next.self.registeredAtMs, first.self.registeredAtMs);
});

for (const [how, end] of Object.entries({
  "a stop": (scene: Scene) => scene.stop(),
  "a kill": async () => {},
})) {
  for (const isRepaired of [true, false]) {
    test(`a loss that is ${isRepaired ? "repaired" : "open"} stays so under a new name after ${how}`, async () => {
      const scene = await Scene.start();
      await scene.restart("a");
      const closed = isRepaired ? scene.witness.watch.view.losses.map(lossMark) : [];
      scene.witness.member.setState({ closed, closedExemplars: closed });
      await end(scene);
      await scene.restart("renamed", scene.node.disk.copy());
      const open = isRepaired ? [] : ["renamed"];
      assert.deepEqual(scene.gone, open);
      assert.deepEqual(
        exemplarLosses(scene.witness.watch.descriptor).map(({ id }) => id),
        open,
      );
    });
  }
}

test("an earlier repair does not cover the restore of a renamed disk", async () => {
  const scene = await Scene.start();
  await scene.restart("a");
  scene.witness.member.setState({ closed: scene.witness.watch.view.losses.map(lossMark) });
  const snapshot = scene.node.disk.copy();
  await scene.push(5);
  await scene.restart("renamed", snapshot);
  assert.deepEqual(scene.gone, ["renamed"]);
});

test("a copy of a running member's disk does not take over that member's loss", async () => {
  const scene = await Scene.start();
  const { clock, witness, node } = scene;
  await during(clock, node.member.reportLoss());
  const copy = new RingNode("copy", { clock, member: { seeds: [] }, disk: node.disk.copy() });
  copy.reaches.add("a").add("w");
  copy.store.mergeRemoteState(node.store.localState());
  exchange(clock, [witness, copy]);
  const joined = copy.member.enter("10.0.0.2:9095").then(() => copy.member.ready());
  await clock.advance(60_000);
  await joined;
  scene.node = copy;
  await scene.restart("copy", copy.disk.copy());
  assert.deepEqual(scene.gone, ["a"]);
});

// The tokens file is outside the WAL's directory, and may be on another volume.
for (const [wal, segments, isVerified] of [
  ["the same WAL", { "00000001": 9, "00000002": 5 }, true],
  ["a later WAL", { "00000003": 1 }, true],
  ["an older last segment", { "00000001": 9, "00000002": 4 }, false],
  ["the WAL of an earlier run", { "00000001": 9 }, false],
] as const) {
  test(`after a clean stop, the latest tokens file with ${wal} ${isVerified ? "vouches" : "is a loss"}`, async () => {
    const scene = await Scene.start();
    const write = async (disk: MemoryFileSystem, sizes: Record<string, number>) => {
      await disk.makeDirectory("/wal");
      for (const name of await disk.list("/wal")) await disk.remove(`/wal/${name}`);
      for (const [name, size] of Object.entries(sizes)) {
        await disk.writeFileAtomic(`/wal/${name}`, new Uint8Array(size));
      }
    };
    await write(scene.node.disk, { "00000001": 9, "00000002": 5 });
    await scene.stop();
    const disk = scene.node.disk.copy();
    await write(disk, segments);
    await scene.restart("a", disk);
    assert.equal(stateOf(scene.node.self).unverifiedMs === undefined, isVerified);
    assert.deepEqual(scene.gone, isVerified ? [] : ["a"]);
  });
}

test("a clean stop proves nothing if a peer knows of a later run", async (t) => {
  const scene = await Scene.start();
  const { clock, witness } = scene;
  await scene.stop();
  const node = new RingNode("a", { clock, member: { seeds: [] }, disk: scene.node.disk.copy() });
  node.store.mergeRemoteState(witness.store.localState());
  // A peer that has restarted since may remember the run, but not its progress.
  const later = { ...scene.node.self, state: "ACTIVE" as const, heartbeatMs: clock.nowMs() };
  t.mock.method(node.reaches, "has", () => {
    node.store.update(KEY, RING_VALUE, () => ringOf([later]));
    return true;
  });
  await node.join();
  assert.notEqual(stateOf(node.self).unverifiedMs, undefined);
});

test("a member that is started as a single process warns of the samples that only its peers have", async () => {
  const scene = await Scene.start();
  const { clock } = scene;
  scene.node.member.setState({ quorums: [{ copies: 2, zones: 1, untilMs: clock.nowMs() }] });
  await scene.stop();
  let { disk } = scene.node;
  for (let start = 0; start < 2; start++) {
    const single = new RingNode("a", { clock, disk, watch: { replicationFactor: 1 } });
    await single.join();
    assert.match(incompleteness(planReads(single.watch.view), []) ?? "", /a left the ring/);
    assert.match(JSON.stringify(single.logger), /memberlist.join/);
    disk = disk.copy();
  }
  await scene.restart("a", disk);
  assert.deepEqual(scene.gone, [], "it is no loss to the cluster");
  assert.doesNotMatch(JSON.stringify(scene.node.logger), /single process/);
});
