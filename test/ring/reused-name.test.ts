/** An empty disk under the name of an ingester that has left and was repaired. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { inherited, lacksHistoryOf } from "../../src/replication/history.ts";
import { exemplarLosses, lossMark } from "../../src/replication/losses.ts";
import { publishReplacedEntries } from "../../src/replication/replaced-entries.ts";
import { stateOf } from "../../src/replication/state.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { KEY, RingNode } from "./member-fixture.ts";
import { Scene } from "./scene.ts";

async function departed(): Promise<Scene> {
  const scene = await Scene.start();
  await scene.push(5);
  await scene.stop({ unregister: true });
  // The epoch moves when the ingester becomes ACTIVE.
  scene.prepare = ({ member }) => {
    const ready = member.ready.bind(member);
    member.ready = () => scene.clock.advance(1500).then(ready);
  };
  return scene;
}

const lostExemplars = ({ witness }: Scene): string[] =>
  exemplarLosses(witness.watch.descriptor).map(({ id }) => id);

test("it has lost neither samples nor exemplars, until its own disk is damaged", async () => {
  const scene = await departed();
  await scene.repair();
  await scene.restart("a", new MemoryFileSystem());
  assert.deepEqual([scene.gone, lostExemplars(scene)], [[], []]);
  await scene.stop();
  await scene.restart("a", scene.node.disk);
  assert.deepEqual([scene.gone, lostExemplars(scene)], [[], []]);
  await scene.node.member.reportLoss(true);
  await scene.clock.advance(400);
  assert.deepEqual(lostExemplars(scene), ["a"]);
});

test("it has lost no samples under a new name", async () => {
  const scene = await departed();
  publishReplacedEntries(scene.witness.store, KEY);
  await scene.repair();
  await scene.restart("a", new MemoryFileSystem());
  await scene.stop();
  await scene.restart("b", scene.node.disk);
  assert.deepEqual(scene.gone, []);
});

test("its own unrepaired departure is a loss for the next empty disk", async () => {
  const scene = await departed();
  await scene.repair();
  await scene.restart("a", new MemoryFileSystem());
  await scene.stop({ unregister: true });
  await scene.restart("a", new MemoryFileSystem());
  assert.deepEqual([scene.gone, lostExemplars(scene)], [["a"], ["a"]]);
});

test("it has lost exemplars if repair could not vouch for them", async () => {
  const scene = await departed();
  scene.witness.member.setState({ closed: scene.witness.watch.view.losses.map(lossMark) });
  await scene.clock.advance(400);
  await scene.restart("a", new MemoryFileSystem());
  assert.deepEqual([scene.gone, lostExemplars(scene)], [[], ["a"]]);
  assert.ok(stateOf(scene.node.self).exemplarGapMs, "so repair cannot vouch for them now either");
});

test("it has lost no samples if it is flushed and replaced", async () => {
  const scene = await departed();
  publishReplacedEntries(scene.witness.store, KEY);
  await scene.repair();
  await scene.restart("a", new MemoryFileSystem());
  await scene.push(5);
  await scene.stop({ drain: async () => true });
  await scene.restart("a", new MemoryFileSystem());
  assert.deepEqual([scene.gone, lostExemplars(scene)], [[], ["a"]]);
});

for (const [later, missed] of [
  ["", "an empty disk"],
  ["a restart", "an empty disk"],
  ["a flush and a new disk", "an empty disk"],
  ["a removal and a new disk", "an empty disk"],
  ["", "a return of the old disk"],
  ["", "a return with a slow clock"],
] as const) {
  test(`it does not hide ${missed} that its ring has missed${later && `, even after ${later}`}`, async () => {
    const scene = await departed();
    await scene.repair();
    const { clock, witness } = scene;
    const unseen = new RingNode("a", {
      clock: missed.includes("slow") ? new TestClock(clock.nowMs() - 120_000) : clock,
      member: { seeds: [] },
      ...(missed !== "an empty disk" && { disk: scene.node.disk }),
    });
    unseen.store.mergeRemoteState(witness.store.localState());
    unseen.reaches.add("w");
    await unseen.join();
    const { store } = new RingNode("absent", { clock });
    store.mergeRemoteState(unseen.store.localState());
    publishReplacedEntries(store, KEY);
    await clock.advance(2000);
    await scene.restart("a", new MemoryFileSystem());
    if (later === "a restart") {
      await scene.stop();
      await scene.restart("a", scene.node.disk);
    } else if (later !== "") {
      await scene.stop({ unregister: later.includes("removal"), drain: async () => true });
      await scene.restart("a", new MemoryFileSystem());
    }
    assert.deepEqual(scene.gone, []);
    store.mergeRemoteState(witness.store.localState());
    await clock.advance(0);
    witness.store.mergeRemoteState(store.localState());
    await clock.advance(400);
    assert.deepEqual([scene.gone, lostExemplars(scene)], [["a"], ["a"]]);
    // The note expires, so the ingester must take it over.
    const [own, shown] = [scene.node.member.instance!, witness.watch.descriptor.get("a")!];
    assert.ok(lacksHistoryOf(own, shown));
    assert.equal(inherited(own, shown).goneBeforeMs, stateOf(shown).goneBeforeMs);
  });
}

test("a member that registers again after its eviction has more progress than its tombstone", async () => {
  const scene = await Scene.start();
  const progressMs = () => Number(stateOf(scene.witness.watch.descriptor.get("a")!).progressMs);
  await scene.evict();
  const evictedMs = progressMs();
  scene.node.isCut = false;
  await scene.clock.advance(6000);
  assert.equal(scene.witness.watch.descriptor.get("a")?.state, "ACTIVE");
  assert.ok(progressMs() > evictedMs);
});

for (const how of ["registers again", "restarts"]) {
  test(`an evicted member that ${how} acknowledges no push before it has published that run`, async () => {
    const scene = await Scene.start();
    await scene.evict();
    const { disk, self } = scene.node;
    const progressAtAck: unknown[] = [];
    scene.prepare = ({ member, store }) => {
      const update = store.update.bind(store);
      let hasRequested = false;
      store.update = (...args) => {
        const { admission } = stateOf(member.instance!);
        if (hasRequested && admission === undefined) {
          void Promise.resolve().then(async () => {
            await member.noteWrite();
            return progressAtAck.push(stateOf(member.instance!).progressMs);
          });
        }
        hasRequested = admission !== undefined;
        return update(...args);
      };
    };
    const write = disk.writeFileAtomic.bind(disk);
    disk.writeFileAtomic = async (...args) => {
      await new Promise<void>((done) => scene.clock.after(700, done));
      return write(...args);
    };
    if (how === "restarts") await scene.restart("a", disk);
    else {
      scene.prepare(scene.node);
      scene.node.isCut = false;
    }
    await scene.clock.advance(6000);
    assert.equal(progressAtAck.length, 1);
    assert.ok(Number(progressAtAck[0]) > Number(stateOf(self).progressMs));
  });
}
