/** Disks that come back under each other's names. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { during } from "../app/app-fixture.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { ids } from "./fixture.ts";
import { exchange, RingNode } from "./member-fixture.ts";

const NAMES = ["a", "b", "c"];

class Scene {
  readonly clock = new TestClock();
  readonly witness = new RingNode("w", { clock: this.clock });
  readonly #nodes = [this.witness];
  #running: RingNode[] = [];

  static async start(): Promise<Scene> {
    const scene = new Scene();
    exchange(scene.clock, scene.#nodes);
    await scene.witness.join();
    await scene.start(
      NAMES.map(() => new MemoryFileSystem()),
      "in turn",
    );
    return scene;
  }

  /** The disks get NAMES in this order. */
  async start(disks: readonly MemoryFileSystem[], how: "in turn" | "at once"): Promise<void> {
    const started: Promise<void>[] = [];
    for (const [at, disk] of disks.entries()) {
      const options = { clock: this.clock, disk: disk.copy(), member: { seeds: [] } };
      const node = new RingNode(NAMES[at] ?? "", options);
      for (const id of [...NAMES, "w"]) node.reaches.add(id);
      node.store.mergeRemoteState(this.witness.store.localState());
      this.#nodes.push(node);
      this.#running.push(node);
      started.push(node.member.enter(`10.0.1.${at}:9095`).then(() => node.member.ready()));
      if (how === "in turn") await this.clock.advance(5000);
    }
    await this.clock.advance(10_000);
    await Promise.all(started);
  }

  /** Returns their disks. */
  async stop(): Promise<MemoryFileSystem[]> {
    const nodes = this.#running.splice(0);
    for (const { member } of nodes) await during(this.clock, member.leave({ unregister: false }));
    await this.clock.advance(400);
    for (const node of nodes) node.isCut = true;
    return nodes.map(({ disk }) => disk);
  }

  get gone(): string[] {
    const { losses } = this.witness.watch.view;
    return losses.filter(({ goneBeforeMs }) => goneBeforeMs !== 0).map(({ id }) => id);
  }
}

for (const how of ["in turn", "at once"] as const) {
  for (const order of [
    [1, 0, 2],
    [1, 2, 0],
    [2, 0, 1],
  ]) {
    test(`disks ${order.join()} under the names ${NAMES.join()}, started ${how}, have lost nothing [slow]`, async () => {
      const scene = await Scene.start();
      const disks = await scene.stop();
      await scene.start(
        order.map((at) => disks[at]!),
        how,
      );
      assert.deepEqual(ids(scene.witness.watch.view.members), [...NAMES, "w"]);
      assert.deepEqual(scene.gone, []);
      await scene.start(await scene.stop(), how);
      assert.deepEqual(scene.gone, [], "nor after the next restart");
    });
  }

  test(`a disk whose name was taken is lost if it does not return, started ${how} [slow]`, async () => {
    const scene = await Scene.start();
    const [, b, c] = await scene.stop();
    await scene.start([b!, new MemoryFileSystem(), c!], how);
    assert.ok(scene.gone.includes("a"));
  });

  test(`a disk whose name was taken is lost if it returns from a snapshot, started ${how} [slow]`, async () => {
    const scene = await Scene.start();
    const old = await scene.stop();
    await scene.start(old, how);
    const [, b, c] = await scene.stop();
    await scene.start([b!, old[0]!, c!], how);
    assert.notDeepEqual(scene.gone, []);
  });
}
