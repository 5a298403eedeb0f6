/** A loss is repaired only when all ingesters have compared under the same owners of keys. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { RepairCluster, samples } from "./repair-fixture.ts";

const NOW = 1_700_000_000_000;
const IDS = ["a", "b", "c", "d", "e"];
const SERIES = 100;

/** Only one of the tenant's shard has its samples. The other two have yet to copy them, and the rest are done. */
async function halfRepaired() {
  const cluster = await RepairCluster.start({ count: 5, limits: { ingestionTenantShardSize: 3 } });
  const { members } = cluster.ring.shard({ tenant: "t", size: 3 });
  const [lost = "", behind = "", holder = ""] = members.map(({ instance }) => instance.id);
  const slow = [lost, behind];
  await cluster.push(lost + holder, "t", samples("m", SERIES, [NOW]));
  cluster.onPage = (_, to) => {
    if (slow.includes(to)) throw new Error("timed out");
  };
  await cluster.replaceDisk(lost);
  await cluster.clock.advance(1000);
  await cluster.until(() =>
    IDS.every((id) => slow.includes(id) || cluster.stateOf(id)?.phase === "done"),
  );
  return { cluster, slow };
}

async function assertThreeCopiesWhenSafe(cluster: RepairCluster): Promise<void> {
  cluster.onPage = () => undefined;
  await cluster.untilSafe();
  assert.deepEqual(cluster.ring.view.losses, []);
  const held = await Promise.all(IDS.map((id) => cluster.read(id, "t")));
  const copies = Map.groupBy(held.flatMap(Object.keys), (name) => name);
  assert.equal(copies.size, SERIES);
  assert.equal(Math.min(...copies.values().map(({ length }) => length)), 3);
}

test("ingesters that turn read-only during a repair leave it to the new owners", async () => {
  const { cluster, slow } = await halfRepaired();
  for (const id of slow) cluster.change(id, { readOnly: true });
  await assertThreeCopiesWhenSafe(cluster);
});

test("so do those of a shard that grows", async () => {
  const { cluster } = await halfRepaired();
  for (const id of IDS) cluster.setShardSize(id, 0);
  await assertThreeCopiesWhenSafe(cluster);
});

test("a loss stays open while only some ingesters have the new shard size", async () => {
  const { cluster, slow } = await halfRepaired();
  cluster.onPage = () => undefined;
  for (const id of slow) cluster.setShardSize(id, 0);
  await cluster.clock.advance(120_000);
  assert.equal(cluster.ring.view.losses.length, 1);
  assert.match(cluster.safety.reasons.join(), /has other shard sizes/);
  for (const id of IDS.filter((one) => !slow.includes(one))) {
    await cluster.crash(id);
    cluster.setShardSize(id, 0);
    await cluster.start(id);
  }
  await assertThreeCopiesWhenSafe(cluster);
});

test("an unverified ingester that has lost its keys meanwhile leaves them to the new owners", async () => {
  const cluster = await RepairCluster.start({ count: 5, limits: { ingestionTenantShardSize: 3 } });
  const { members } = cluster.ring.shard({ tenant: "t", size: 3 });
  const [cut = "", behind = "", holder = ""] = members.map(({ instance }) => instance.id);
  for (const id of [cut, behind]) await cluster.crash(id);
  // The other copy went with a power cut.
  await cluster.push(holder, "t", samples("m", SERIES, [NOW]));
  for (const id of IDS) cluster.setShardSize(id, 0);
  for (const id of [cut, behind]) await cluster.start(id);
  cluster.member(cut).setState({ unverifiedMs: cluster.clock.nowMs() });
  await cluster.clock.advance(1000);
  await assertThreeCopiesWhenSafe(cluster);
});
