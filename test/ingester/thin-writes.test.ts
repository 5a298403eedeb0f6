/** Samples that were taken under a weaker quorum: repair ends their warning, but only once they are copied. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { planReads, ReadQuorum } from "../../src/replication/completeness.ts";
import { requestMarks } from "../../src/replication/repair/marks.ts";
import type { Quorum } from "../../src/replication/state/quorums.ts";
import { ReplicaStatePublisher } from "../../src/replication/state-publisher.ts";
import { SINGLE_REPLICA } from "../../src/replication/write-quorums.ts";
import { RingView } from "../../src/ring/ring-view.ts";
import { HOUR_MS, RepairCluster, samples } from "./repair-fixture.ts";

const NOW = 1_700_000_000_000;
const TWO_COPIES: Quorum = { copies: 2, zones: 1 };

/** Ingester "a" has taken a push alone, and distributors still use that quorum. */
class Scene {
  readonly cluster: RepairCluster;
  readonly #holdings: ReplicaStatePublisher;
  quorum: Quorum = SINGLE_REPLICA;

  private constructor(cluster: RepairCluster) {
    this.cluster = cluster;
    const member = cluster.member("a");
    this.#holdings = new ReplicaStatePublisher({
      ...{ clock: cluster.clock, ring: cluster.ring, retentionPeriodMs: 13 * HOUR_MS },
      member: {
        get instance() {
          return member.instance;
        },
        publishState: async (facts) => member.setState(facts),
      },
      tenants: () => ["t"],
      quorum: () => this.quorum,
      localBlocks: async () => undefined,
    });
  }

  static async start(): Promise<Scene> {
    const scene = new Scene(await RepairCluster.start());
    await scene.pushAlone("first");
    await scene.#holdings.start();
    return scene;
  }

  async pushAlone(name: string): Promise<void> {
    const before = this.quorum;
    this.quorum = SINGLE_REPLICA;
    const told = this.#holdings.notePush("t");
    this.quorum = before;
    await told;
    await this.cluster.push("a", "t", samples(name, 5, [NOW - 1000]));
  }

  get warnsWithoutA(): boolean {
    const plan = planReads(this.cluster.ring.view);
    const quorum = new ReadQuorum(plan);
    for (const member of plan.ask) {
      if (member.instance.id === "a") quorum.failed(member);
      else quorum.answered(member);
    }
    return quorum.warning !== undefined;
  }

  async assertCopiedWhenWarningEnds(seriesCount: number): Promise<void> {
    await this.cluster.until(() => !this.warnsWithoutA || this.cluster.safety.verdict === "safe");
    assert.equal(this.warnsWithoutA, false, "not safe while it warns");
    for (const id of "bc") {
      assert.equal(Object.keys(await this.cluster.read(id, "t")).length, seriesCount);
    }
    await this.cluster.untilSafe();
  }

  async assertKeepsWarning(): Promise<void> {
    for (let step = 0; step < 200; step++) await this.cluster.clock.advance(100);
    assert.ok(this.warnsWithoutA);
  }
}

test("the warning ends when all have copied, and a restart is not safe before [slow]", async () => {
  const scene = await Scene.start();
  await scene.assertKeepsWarning();
  assert.equal(scene.cluster.safety.verdict, "wait");
  scene.quorum = TWO_COPIES;
  await scene.assertCopiedWhenWarningEnds(5);

  await scene.pushAlone("later");
  assert.ok(scene.warnsWithoutA, "another such push brings it back");
  await scene.cluster.clock.advance(1000);
  await scene.assertCopiedWhenWarningEnds(10);
});

test("a weak push during the comparison makes it start again", async () => {
  const scene = await Scene.start();
  const { cluster } = scene;
  scene.quorum = TWO_COPIES;
  const slow = Promise.withResolvers<void>();
  cluster.onPage = (_, to) => (to === "c" ? slow.promise : undefined);
  await cluster.until(() => cluster.member("b").instance?.metadata["repair_copied"] !== undefined);
  await scene.pushAlone("late");
  slow.resolve();
  await scene.assertCopiedWhenWarningEnds(10);
});

test("the warning stays while one ingester has not copied", async () => {
  const scene = await Scene.start();
  await scene.cluster.crash("c");
  scene.quorum = TWO_COPIES;
  await scene.assertKeepsWarning();
  await scene.cluster.start("c");
  await scene.assertCopiedWhenWarningEnds(5);
});

test("the warning stays if the only copy was lost [slow]", async () => {
  const scene = await Scene.start();
  scene.cluster.change("a", { lostDataAtMs: scene.cluster.clock.nowMs() });
  scene.quorum = TWO_COPIES;
  await scene.assertKeepsWarning();
});

test("the warning stays while unreadable series deletions keep samples from being copied", async () => {
  const scene = await Scene.start();
  await scene.cluster.bucket.put("t/series-deletions-finished.json", Buffer.from("{"));
  scene.quorum = TWO_COPIES;
  await scene.assertKeepsWarning();
  assert.equal(scene.cluster.safety.verdict, "wait");
});

test("copies made by another replication factor or set of owners do not count", async () => {
  const cluster = await RepairCluster.start();
  cluster.member("a").setState({ repairRequest: 5 });
  const { members, options } = cluster.ring.view;
  const marks = [
    new RingView(members, options),
    new RingView(members, { ...options, replicationFactor: 1 }),
    new RingView(members.slice(0, 2), options),
  ].map((view) => requestMarks(view).get("a"));
  assert.equal(new Set(marks).size, 3);
});
