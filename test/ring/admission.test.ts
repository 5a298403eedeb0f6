import assert from "node:assert/strict";
import { test } from "node:test";
import { admissionText, awaitedBy } from "../../src/replication/admission.ts";
import { planReads } from "../../src/replication/completeness.ts";
import { REPLICA_RULES } from "../../src/replication/rules.ts";
import { ringOf } from "../../src/ring/descriptor.ts";
import type { Instance } from "../../src/ring/instance.ts";
import { RING_VALUE } from "../../src/ring/ring-value.ts";
import { shuffleShard } from "../../src/ring/shuffle-shard.ts";
import { ringNotices } from "../../src/ui/ring/ring-notices.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { alive, grow, instance, viewOf } from "./fixture.ts";
import { KEY, RingNode, TIMEOUT_MS } from "./member-fixture.ts";

const NEW = instance("new", { state: "JOINING", metadata: { admission_as: "new" } });

function subsets<Item>(items: readonly Item[]): Item[][] {
  return Array.from({ length: 2 ** items.length }, (_, bits) =>
    items.filter((_item, at) => (bits >> at) & 1),
  );
}

for (const zones of [[""], ["a", "b"], ["a", "b", "c"], ["a", "b", "c", "d"]]) {
  test(`every read quorum of every shard includes an ingester that knows: ${zones.length} zones`, () => {
    for (const replicationFactor of [1, 2, 3, 5]) {
      const options = { replicationFactor, zoneAware: zones.length > 1 };
      const old = alive(...grow({ count: 6, zones, tokenCount: 2 }));
      const before = viewOf(old, options);
      const own = { ...NEW, zone: zones[0] ?? "" };
      const after = viewOf([...old, ...alive(own)], options);
      const admitting = subsets(old).filter(
        (aware) => awaitedBy(after, own, (member) => aware.includes(member)).length === 0,
      );
      assert.ok(admitting.length > 0);
      for (const [at, size] of [0, 1, 1, 1, 1, 1, 1, 4].entries()) {
        const shard = before.subset(
          shuffleShard(before, { tenant: `t${at}`, size }, REPLICA_RULES).members,
        );
        const { ask, mayFail } = planReads(shard);
        for (const aware of admitting) {
          assert.ok(shard.countUnits(ask.filter((one) => aware.includes(one))) > mayFail);
        }
      }
    }
  });
}

test("only a renamed ingester counts itself among the old ring", () => {
  const others = alive(...grow({ count: 2, tokenCount: 2 }));
  const awaited = (as: string): number => {
    const own = { ...NEW, metadata: { admission_as: as } };
    return awaitedBy(viewOf([...others, ...alive(own)]), own, (one) => one === others[0]).length;
  };
  assert.deepEqual([awaited("new"), awaited("renamed")], [1, 0]);
});

test("the successor of a silent ingester serves reads, but needs all others for writes", () => {
  const others = alive(...grow({ count: 2, tokenCount: 2 }));
  const awaited = (serving: boolean, aware: number): number => {
    const own = { ...NEW, serving, metadata: { admission_as: "successor" } };
    const view = viewOf([...others, ...alive(own)]);
    return awaitedBy(view, own, (one) => others.slice(0, aware).includes(one)).length;
  };
  assert.deepEqual([awaited(false, 1), awaited(true, 1), awaited(true, 2)], [0, 1, 0]);
});

test("an ingester that waits for admission takes nobody's place in a shard", () => {
  const waiting = { ...NEW, tokens: Uint32Array.of(7) };
  const view = viewOf(alive(...grow({ count: 3, tokenCount: 2 }), waiting));
  for (let tenant = 0; tenant < 10; tenant++) {
    const { members } = shuffleShard(view, { tenant: `t${tenant}`, size: 3 }, REPLICA_RULES);
    assert.deepEqual(members.map((one) => one.instance.id).sort(), ["i-000", "i-001", "i-002"]);
  }
});

const OLD = grow({ count: 3, tokenCount: 16 });

/** Enters a ring of three, of which the last `dead` have no heartbeat. */
async function entering(clock: TestClock, dead = 0, earlier?: RingNode): Promise<RingNode> {
  const disk = earlier === undefined ? {} : { disk: earlier.disk };
  const node = new RingNode("new", { clock, member: { seeds: [] }, ...disk });
  const heard = (one: Instance, at: number): Instance => ({
    ...one,
    heartbeatMs: clock.nowMs() - (at < OLD.length - dead ? 0 : 2 * TIMEOUT_MS),
  });
  node.store.update(KEY, RING_VALUE, () => earlier?.watch.descriptor ?? ringOf(OLD.map(heard)));
  await node.member.enter("10.0.0.9:9095");
  void node.member.ready();
  await clock.advance(8_000);
  return node;
}

test("a new ingester says whom it waits for, and is ACTIVE once two of three know it", async () => {
  const clock = new TestClock();
  const node = await entering(clock);
  node.reaches.add("i-000");
  await clock.advance(2_000);
  assert.deepEqual([node.self.state, node.self.hasData], ["JOINING", true]);
  const text = /new takes no writes .* waiting for i-001, i-002\. .* forget them/;
  assert.match(admissionText(node.self) ?? "", text);
  assert.match(ringNotices(node.watch.status()).join(), text);
  assert.match(node.logger.lines.map(({ message }) => message).join("\n"), text);
  node.reaches.add("i-002");
  await clock.advance(2_000);
  assert.equal(node.self.state, "ACTIVE");
  assert.equal(admissionText(node.self), undefined);
});

test("the second ingester waits for the first, and makes no query succeed until then", () => {
  const own = { ...NEW, hasData: true };
  const view = viewOf(alive(instance("first", { hasData: true }), own));
  assert.equal(awaitedBy(view, own, () => false).length, 1);
  assert.equal(awaitedBy(view, own, () => true).length, 0);
  assert.match(planReads(view).fault ?? "", /too few instances/);
});

test("a restart neither ends the wait nor counts as a loss", async () => {
  const clock = new TestClock();
  const first = await entering(clock);
  await first.member.leave({ unregister: false });
  const second = await entering(clock, 0, first);
  assert.equal(second.self.state, "JOINING");
  assert.deepEqual(second.watch.view.losses, []);
});

test("forgetting dead ingesters admits a new one, on which no query depends until then", async () => {
  const clock = new TestClock();
  const node = await entering(clock, 2);
  node.reaches.add("i-000");
  assert.deepEqual([node.self.state, node.self.hasData], ["JOINING", false]);
  assert.match(admissionText(node.self) ?? "", /waiting for i-001, i-002/);
  node.watch.forget("i-001");
  node.watch.forget("i-002");
  await clock.advance(1_000);
  assert.equal(node.self.state, "ACTIVE");
});

test("an ingester that was forgotten while it ran is admitted again", async () => {
  const clock = new TestClock();
  const node = await entering(clock);
  for (const { id } of OLD) node.reaches.add(id);
  await clock.advance(2_000);
  assert.equal(node.self.state, "ACTIVE");
  node.reaches.clear();
  node.watch.forget("new");
  await clock.advance(2_000);
  assert.deepEqual([node.self.state, node.self.serving], ["JOINING", true]);
  for (const { id } of OLD) node.reaches.add(id);
  await clock.advance(2_000);
  assert.equal(node.self.state, "ACTIVE");
});
