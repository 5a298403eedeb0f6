/** What an ingester knows of its own losses survives its name and its ring entry, and an intact disk is no loss. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { incompleteness, planReads } from "../../src/replication/completeness.ts";
import { exemplarLosses } from "../../src/replication/losses.ts";
import { readTokenFile, writeTokenFile } from "../../src/replication/token-file.ts";
import { during } from "../app/app-fixture.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { RingNode, TOKENS_FILE } from "./member-fixture.ts";
import { Scene } from "./scene.ts";

const MINUTE_MS = 60_000;
const WAL = { "~wal-id": "5f0c2a9e41d7b863\n", "00000001": "123456789", "00000002": "12345" };

async function withWal(disk: MemoryFileSystem, files: Record<string, string>) {
  await disk.makeDirectory("/wal");
  for (const name of await disk.list("/wal")) await disk.remove(`/wal/${name}`);
  for (const [name, text] of Object.entries(files)) {
    await disk.writeFileAtomic(`/wal/${name}`, Buffer.from(text));
  }
  return disk;
}

const ENDS = {
  "a stop": (scene: Scene) => scene.stop(),
  "a kill": async () => {},
  unregistering: (scene: Scene) => scene.stop({ unregister: true }),
  "an eviction": (scene: Scene) => scene.evict(),
};

for (const [how, end] of Object.entries(ENDS)) {
  test(`after ${how}, a deleted WAL is one loss, also if a new one is in its place`, async () => {
    const scene = await Scene.start(await withWal(new MemoryFileSystem(), WAL));
    await end(scene);
    const disk = await withWal(scene.node.disk.copy(), {});
    await scene.restart("a", disk.copy());
    assert.deepEqual(scene.gone, ["a"]);

    const other = await Scene.start(await withWal(new MemoryFileSystem(), WAL));
    await end(other);
    await other.restart("a", await withWal(other.node.disk.copy(), { "~wal-id": "another\n" }));
    assert.deepEqual(other.gone, ["a"]);
    await other.repair();
    await other.restart("a", other.node.disk.copy());
    assert.deepEqual(other.gone, []);
  });

  for (const id of ["a", "renamed"]) {
    test(`after ${how}, an intact disk is no loss as "${id}"`, async () => {
      const scene = await Scene.start(await withWal(new MemoryFileSystem(), WAL));
      await scene.push(5);
      const { tokens } = scene.node.self;
      await end(scene);
      await scene.restart(id, scene.node.disk.copy());
      assert.deepEqual(scene.witness.watch.view.losses, []);
      assert.deepEqual(scene.node.self.tokens, tokens);
    });

    for (const isRepaired of [false, true]) {
      test(`after a rename and ${how}, a loss stays ${isRepaired ? "repaired" : "open"} as "${id}"`, async () => {
        const scene = await Scene.start();
        await scene.restart("a");
        await scene.restart("a2", scene.node.disk.copy());
        const { lastLossMs } = scene.witness.watch.view;
        if (isRepaired) await scene.repair();
        await end(scene);
        await scene.restart(id, scene.node.disk.copy());
        assert.deepEqual(scene.gone, isRepaired ? [] : [id]);
        await end(scene);
        await scene.restart(id, scene.node.disk.copy());
        assert.deepEqual(scene.gone, isRepaired ? [] : [id]);
        assert.ok(lastLossMs > 0 && scene.witness.watch.view.lastLossMs >= lastLossMs);
        // Under a name that had another disk, the new epoch opens a gap in exemplars.
        if (id === "a") return;
        assert.equal(exemplarLosses(scene.witness.watch.descriptor).length, isRepaired ? 0 : 1);
      });
    }
  }
}

test("after a kill, deleted segments are a loss even if the WAL's ID is kept", async () => {
  const scene = await Scene.start(await withWal(new MemoryFileSystem(), WAL));
  await scene.push(5);
  await scene.restart("a", await withWal(scene.node.disk.copy(), { "~wal-id": WAL["~wal-id"] }));
  assert.deepEqual(scene.gone, ["a"]);
});

test("a single process warns of segments that were deleted after a kill", async () => {
  const id = { "~wal-id": WAL["~wal-id"] };
  const disk = await withWal(new MemoryFileSystem(), id);
  const member = { walDirectory: "/wal" };
  const options = { clock: new TestClock(), disk, member, watch: { replicationFactor: 1 } };
  const first = new RingNode("a", options);
  await first.join();
  void first.member.noteWrite();
  await withWal(disk, WAL);
  await first.clock.advance(200);
  const next = new RingNode("a", { ...options, disk: await withWal(disk.copy(), id) });
  await next.join();
  assert.match(incompleteness(planReads(next.watch.view), []) ?? "", /may be missing/);
});

for (const isDeleted of [false, true]) {
  test(`a WAL without a recorded segment is ${isDeleted ? "a loss if the end mark is gone too" : "no loss"}`, async () => {
    const disk = await withWal(new MemoryFileSystem(), { "~wal-id": WAL["~wal-id"] });
    await disk.makeDirectory("/tsdb");
    await disk.writeFileAtomic("/tsdb/~wal-id", await disk.readFile("/wal/~wal-id"));
    const member = { walDirectory: "/wal", tsdbDirectory: "/tsdb" };
    const options = { clock: new TestClock(), disk, member, watch: { replicationFactor: 1 } };
    await new RingNode("a", options).join();
    if (isDeleted) await disk.remove("/tsdb/~wal-id");
    const next = new RingNode("a", { ...options, disk: disk.copy() });
    await next.join();
    assert.equal(incompleteness(planReads(next.watch.view), []) !== undefined, isDeleted);
  });
}

test("after a flush, the samples of a deleted WAL are read from the bucket", async () => {
  const scene = await Scene.start(await withWal(new MemoryFileSystem(), WAL));
  await scene.stop({ drain: async () => true });
  await scene.restart("a", await withWal(scene.node.disk.copy(), {}));
  const causes = planReads(scene.witness.watch.view).gaps.map(({ cause }) => cause);
  assert.ok(causes.includes("flushed"));
  assert.deepEqual(scene.gone, []);
});

test("a start that is refused for a WAL on an unmounted volume records no loss", async () => {
  const scene = await Scene.start(await withWal(new MemoryFileSystem(), WAL));
  await scene.stop();
  const disk = await withWal(scene.node.disk.copy(), {});
  const member = { seeds: [], walDirectory: "/wal" };
  const refused = new RingNode("a", { clock: scene.clock, disk, member });
  await during(scene.clock, refused.member.enter("10.0.0.1:9095"));
  await during(scene.clock, refused.member.leave({ unregister: true }));
  await scene.restart("a", await withWal(disk, WAL));
  assert.deepEqual(scene.gone, []);
});

for (const isFlushed of [false, true]) {
  test(`a single process whose WAL was deleted ${isFlushed ? "after a flush does not warn" : "warns"}`, async () => {
    const disk = await withWal(new MemoryFileSystem(), WAL);
    const member = { walDirectory: "/wal", isFlushed: () => isFlushed };
    const options = { clock: new TestClock(), disk, member, watch: { replicationFactor: 1 } };
    const first = new RingNode("a", options);
    await first.join();
    await during(first.clock, first.member.leave({ unregister: false }));
    await withWal(disk, {});
    const next = new RingNode("a", options);
    await next.join();
    assert.equal(incompleteness(planReads(next.watch.view), []) === undefined, isFlushed);
  });
}

test("an older snapshot of a member that has unregistered is a loss", async () => {
  const scene = await Scene.start();
  const snapshot = scene.node.disk.copy();
  await scene.push(5);
  await scene.stop({ unregister: true });
  await scene.restart("a", snapshot);
  assert.deepEqual(scene.gone, ["a"]);
  await scene.stop({ unregister: true });
  await scene.restart("a", scene.node.disk.copy());
  assert.deepEqual(scene.gone, ["a"]);
});

test("an open loss survives a ring that has forgotten everything", async () => {
  const scene = await Scene.start();
  await scene.restart("a");
  const { clock, node } = scene;
  const next = new RingNode("a", { clock, member: { seeds: [] }, disk: node.disk.copy() });
  await next.join();
  assert.equal(next.self.lostDataAtMs, node.self.lostDataAtMs);
});

for (const isRepaired of [false, true]) {
  test(`a loss stays ${isRepaired ? "repaired" : "open"} under a new name and address after a crash`, async () => {
    const scene = await Scene.start();
    await scene.restart("a");
    if (isRepaired) await scene.repair();
    await scene.restart("a2", scene.node.disk.copy(), "10.0.0.2:9095");
    assert.deepEqual(scene.gone, isRepaired ? [] : ["a2"]);
  });

  test(`a loss stays ${isRepaired ? "repaired" : "open"} beside later damage of an uploaded block`, async () => {
    const scene = await Scene.start();
    await scene.restart("a");
    if (isRepaired) await scene.repair();
    // The process was killed before it published the damage.
    const disk = scene.node.disk.copy();
    const file = (await readTokenFile(disk, TOKENS_FILE))!;
    await writeTokenFile(disk, TOKENS_FILE, { ...file, uploadedDamageAtMs: scene.clock.nowMs() });
    await scene.restart("a", disk);
    assert.deepEqual(scene.gone, isRepaired ? [] : ["a"]);
  });
}

for (const copies of [2, 1, 0]) {
  test(`a single process on the disk of a member that wrote ${copies} copies lacks samples until its first start`, async () => {
    const scene = await Scene.start();
    const { clock, node } = scene;
    const quorums = copies === 0 ? [] : [{ copies, zones: 1, untilMs: clock.nowMs() }];
    node.member.setState({ quorums });
    await scene.stop();
    const later = new TestClock(clock.nowMs() + 40 * MINUTE_MS);
    const startMs = later.nowMs();
    for (let start = 0; start < 2; start++) {
      const watch = { replicationFactor: 1 };
      const single = new RingNode("a", { clock: later, disk: node.disk, watch });
      await single.join();
      const plan = planReads(single.watch.view, 0, startMs - 10 * MINUTE_MS);
      assert.match(incompleteness(plan, []) ?? "", /a left the ring/);
      assert.equal(single.self.lostDataAtMs, startMs);
      await during(later, single.member.leave({ unregister: false }));
    }
  });
}

test("an upgrade does not move the loss of a single process that was a member long ago", async () => {
  const clock = new TestClock();
  const disk = new MemoryFileSystem();
  const progressMs = clock.nowMs() - 1000 * MINUTE_MS;
  const quorums = `1/1@${clock.nowMs()},2/1@${progressMs}`;
  const file = { tokens: Uint32Array.of(1), registeredAtMs: 1, progressMs, quorums };
  await writeTokenFile(disk, TOKENS_FILE, file);
  const single = new RingNode("a", { clock, disk, watch: { replicationFactor: 1 } });
  await single.join();
  assert.equal(single.self.lostDataAtMs, progressMs);
});

for (const id of ["a", "renamed"]) {
  test(`a read-only member that has unregistered takes writes again as "${id}"`, async () => {
    const scene = await Scene.start();
    scene.node.member.setReadOnly(true);
    await scene.stop({ unregister: true });
    await scene.restart(id, scene.node.disk.copy());
    assert.equal(scene.node.self.readOnly, false);
  });
}
