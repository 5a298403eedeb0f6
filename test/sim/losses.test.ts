/** Variants of a replica's loss. e2e/cluster-completeness.e2e.ts has each cause once with real processes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { Scenario } from "./scenario.ts";
import { TOKENS_FILE } from "./sim-cluster.ts";

type RollBack = (snapshot: MemoryFileSystem, disk: MemoryFileSystem) => Promise<void>;

const rollBackWal: RollBack = async (snapshot, disk) => {
  for (const name of await snapshot.list("data/wal")) {
    await disk.writeFileAtomic(`data/wal/${name}`, await snapshot.readFile(`data/wal/${name}`));
  }
};

const ROLLBACKS: Record<string, RollBack> = {
  "its WAL ends early, between two records": rollBackWal,
  "its WAL ends early and its tokens file is removed": async (snapshot, disk) => {
    await rollBackWal(snapshot, disk);
    await disk.remove(TOKENS_FILE);
  },
};

for (const [how, rollBack] of Object.entries(ROLLBACKS)) {
  test(`a killed ingester hides no sample and does not vouch if ${how} [slow]`, () =>
    Scenario.run({}, async (it) => {
      const [a, b, c] = it.ingesters;
      await it.stop(c);
      await it.push();
      const snapshot = a.disk.copy();
      await it.push();
      it.cluster.kill(a);
      await rollBack(snapshot, a.disk);
      await it.start(a, c);
      for (let query = 0; query < 10; query++) {
        assert.deepEqual(await it.read(), { pushes: 2, warning: "" });
      }
      it.cluster.kill(b);
      const { pushes, warning } = await it.read();
      assert.equal(pushes, 1);
      assert.match(warning, /may be missing: ingester-0 .*no response from ingester-1/);
    }));
}

test("two WALs that end early warn although every member responds [slow]", () =>
  Scenario.run({}, async (it) => {
    const [a, b, c] = it.ingesters;
    await it.stop(c);
    await it.push();
    const snapshots = [a, b].map((node) => ({ node, snapshot: node.disk.copy() }));
    await it.push();
    for (const { node, snapshot } of snapshots) {
      it.cluster.kill(node);
      await rollBackWal(snapshot, node.disk);
    }
    await it.start(a, b, c);
    const { pushes, warning } = await it.read();
    assert.equal(pushes, 1);
    assert.match(warning, /ingester-0, ingester-1 left the ring or lost the disk/);
  }));

test("a disk restored from a snapshot counts as lost, and a killed one as intact [slow]", () =>
  Scenario.run({}, async (it) => {
    const [a, b, c] = it.ingesters;
    await it.push();
    it.cluster.kill(a);
    const snapshot = a.disk.copy();
    await it.start(a);
    await it.stop(c);
    await it.push();
    assert.deepEqual(await it.read(), { pushes: 2, warning: "" });
    it.cluster.loseDisk(a, snapshot);
    await it.start(c);
    await it.start(a);
    assert.deepEqual(await it.read(), { pushes: 2, warning: "" });
    await it.stop(b);
    const { warning } = await it.read();
    assert.match(warning, /may be missing: ingester-0 left the ring or lost the disk/);
  }));

test("with one member dead, the others vouch after a restart and after a kill [slow]", () =>
  Scenario.run({}, async (it) => {
    const [a, b, c] = it.ingesters;
    await it.push();
    it.cluster.kill(c);
    await it.push();
    it.cluster.kill(a);
    await it.start(a);
    assert.deepEqual(await it.read(), { pushes: 2, warning: "" });
    await it.push();
    await it.stop(b);
    await it.start(b);
    assert.deepEqual(await it.read(), { pushes: 3, warning: "" });
  }));

test("an empty disk that registers before it hears the ring learns that only copies are lost [slow]", () =>
  Scenario.run({ replicationFactor: 1, repairs: true }, async (it) => {
    const [a] = it.ingesters;
    await it.push();
    await it.stop(...it.cluster.nodes);
    it.cluster.loseDisk(a);
    it.cluster.settings.replicationFactor = 3;
    await it.start(a);
    await it.start(...it.cluster.nodes);
    await it.untilSafe();
    assert.match((await it.read()).warning, /fewer copies, and those on ingester-0/);
  }));
