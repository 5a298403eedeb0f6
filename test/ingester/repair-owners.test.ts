/** A loss is repaired only when all ingesters have compared under the same owners of keys. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { stateOf } from "../../src/replication/state.ts";
import { RepairCluster, samples } from "./repair-fixture.ts";

const NOW = 1_700_000_000_000;
const IDS = ["a", "b", "c", "d", "e"];
const SERIES = 100;
const SHARDED = { count: 5, limits: { ingestionTenantShardSize: 3 } };

/** Only one of the tenant's shard has its samples. The other two have yet to copy them, and the rest are done. */
async function halfRepaired() {
  const cluster = await RepairCluster.start(SHARDED);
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

test("ingesters that turn read-only during a repair leave it to the new owners [slow]", async () => {
  const { cluster, slow } = await halfRepaired();
  for (const id of slow) cluster.change(id, { readOnly: true });
  await assertThreeCopiesWhenSafe(cluster);
});

test("so do those of a shard that grows [slow]", async () => {
  const { cluster } = await halfRepaired();
  for (const id of IDS) cluster.setShardSize(id, 0);
  await assertThreeCopiesWhenSafe(cluster);
});

test("a loss stays open while only some ingesters have the new shard size [slow]", async () => {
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

test("a read-only mode that is taken back between two checks makes it skip nothing [slow]", async () => {
  const cluster = await RepairCluster.start();
  for (const tenant of ["s", "t"]) await cluster.push("ac", tenant, samples("m", SERIES, [NOW]));
  cluster.onWrite = () => {
    cluster.onWrite = () => undefined;
    cluster.change("a", { readOnly: true });
    cluster.clock.after(200, () => cluster.change("a", { readOnly: false }));
  };
  await cluster.replaceDisk("a");
  await cluster.clock.advance(1000);
  await cluster.untilSafe();
  assert.equal(Object.keys(await cluster.read("a", "t")).length, SERIES);
});

/** One of the shard is down during a push, and a power cut takes it from another. Those in `grown` then get a larger shard. */
async function cutPower(cluster: RepairCluster, grown: (down: string[]) => string[] = () => IDS) {
  const { members } = cluster.ring.shard({ tenant: "t", size: 3 });
  const [cut = "", behind = "", holder = ""] = members.map(({ instance }) => instance.id);
  const down = [cut, behind];
  for (const id of down) await cluster.crash(id);
  await cluster.push(holder, "t", samples("m", SERIES, [NOW]));
  for (const id of grown(down)) cluster.setShardSize(id, 0);
  for (const id of down) await cluster.start(id);
  cluster.member(cut).setState({ unverifiedMs: cluster.clock.nowMs() });
  await cluster.clock.advance(1000);
  return cut;
}

function isVerified(cluster: RepairCluster, id: string): boolean {
  return stateOf(cluster.member(id).instance ?? {}).unverifiedMs === undefined;
}

test("an unverified ingester that has lost its keys meanwhile leaves them to the new owners", async () => {
  const cluster = await RepairCluster.start(SHARDED);
  await cutPower(cluster);
  await assertThreeCopiesWhenSafe(cluster);
});

test("also if those were the owners at an earlier gap [slow]", async () => {
  const cluster = await RepairCluster.start(SHARDED);
  for (const id of IDS) cluster.setShardSize(id, 0);
  await cluster.replaceDisk("a");
  await cluster.clock.advance(1000);
  await cluster.untilSafe();
  for (const id of IDS) cluster.setShardSize(id, 3);
  await cluster.clock.advance(1000);
  await cutPower(cluster);
  await assertThreeCopiesWhenSafe(cluster);
});

test("it stays unverified while only some ingesters have the new shard size [slow]", async () => {
  const cluster = await RepairCluster.start(SHARDED);
  const cut = await cutPower(cluster, (down) => down);
  await cluster.clock.advance(120_000);
  assert.equal(isVerified(cluster, cut), false);
  assert.match(cluster.safety.reasons.join(), /has other shard sizes/);
  for (const id of IDS) cluster.setShardSize(id, 0);
  await assertThreeCopiesWhenSafe(cluster);
});

test("and while a new owner has not noticed the gap [slow]", async () => {
  const cluster = await RepairCluster.start(SHARDED);
  const { members } = cluster.ring.shard({ tenant: "t", size: 3 });
  const late = IDS.find((id) => !members.some(({ instance }) => instance.id === id)) ?? "";
  await cluster.node(late).repair.stop();
  const cut = await cutPower(cluster);
  await cluster.clock.advance(120_000);
  assert.equal(isVerified(cluster, cut), false);
  await cluster.crash(late);
  await cluster.start(late);
  await assertThreeCopiesWhenSafe(cluster);
});

test("and while too few ingesters own keys to hold a quorum of copies [slow]", async () => {
  const cluster = await RepairCluster.start();
  await cluster.push("c", "t", samples("m", SERIES, [NOW]));
  for (const id of "ab") cluster.change(id, { readOnly: true });
  cluster.member("a").setState({ unverifiedMs: cluster.clock.nowMs() });
  await cluster.clock.advance(120_000);
  assert.equal(isVerified(cluster, "a"), false);
  assert.match(cluster.stateOf("a")?.detail ?? "", /too few ingesters or zones take writes/);
  cluster.change("a", { readOnly: false });
  await cluster.until(() => isVerified(cluster, "a"));
  assert.equal(Object.keys(await cluster.read("a", "t")).length, SERIES);
});

test("the owners catch up with an unverified ingester's peers, wherever distributors wrote [slow]", async () => {
  const cluster = await RepairCluster.start({ count: 5 });
  await cluster.replaceDisk("e");
  await cluster.clock.advance(1000);
  await cluster.untilSafe();
  // By another shard size it went to "a" too, which has lost it.
  await cluster.push("c", "t", samples("m", SERIES, [cluster.clock.nowMs()]));
  await cluster.crash("a");
  await cluster.start("a");
  cluster.member("a").setState({ unverifiedMs: cluster.clock.nowMs() });
  await cluster.clock.advance(1000);
  await assertThreeCopiesWhenSafe(cluster);
});
