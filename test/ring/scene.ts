/** One ingester that restarts, and a witness that stays up. */
import { lossMark } from "../../src/replication/losses.ts";
import type { RingMember } from "../../src/replication/ring-member.ts";
import { during } from "../app/app-fixture.ts";
import type { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { exchange, RingNode } from "./member-fixture.ts";

export class Scene {
  readonly clock = new TestClock();
  readonly witness = new RingNode("w", { clock: this.clock });
  readonly #nodes = [this.witness];
  node = this.witness;
  /** Applied to each process before it starts. */
  prepare: (node: RingNode) => void = () => {};

  static async start(disk?: MemoryFileSystem): Promise<Scene> {
    const scene = new Scene();
    exchange(scene.clock, scene.#nodes);
    await scene.witness.join("10.0.0.9:9095");
    await scene.restart("a", disk);
    return scene;
  }

  /** Kills the process, if it runs, and starts another at its address by default. */
  async restart(id: string, disk?: MemoryFileSystem, address?: string): Promise<void> {
    if (this.node !== this.witness) this.node.isCut = true;
    this.node = new RingNode(id, {
      clock: this.clock,
      member: { seeds: [], walDirectory: "/wal" },
      ...(disk && { disk }),
    });
    this.node.reaches.add("w");
    this.prepare(this.node);
    this.node.store.mergeRemoteState(this.witness.store.localState());
    this.#nodes.push(this.node);
    if (address === undefined) await this.node.join();
    else {
      // At another address it first waits for a heartbeat of its earlier name.
      const { member } = this.node;
      const joined = member.enter(address).then(() => member.ready());
      await this.clock.advance(20_000);
      await during(this.clock, joined);
    }
    await this.clock.advance(400);
  }

  async push(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      void this.node.member.noteWrite();
      await this.clock.advance(1000);
    }
  }

  async stop(how: Partial<Parameters<RingMember["leave"]>[0]> = {}): Promise<void> {
    await during(this.clock, this.node.member.leave({ unregister: false, ...how }));
    await this.clock.advance(400);
  }

  async evict(): Promise<void> {
    this.node.isCut = true;
    this.witness.watch.forget(this.node.self.id);
    await this.clock.advance(400);
  }

  /** Closes every loss, and lets a heartbeat pass. */
  async repair(): Promise<void> {
    const closed = this.witness.watch.view.losses.map(lossMark);
    this.witness.member.setState({ closed, closedExemplars: closed });
    await this.clock.advance(5400);
  }

  get gone(): string[] {
    const { losses } = this.witness.watch.view;
    return losses.filter(({ goneBeforeMs }) => goneBeforeMs !== 0).map(({ id }) => id);
  }
}
