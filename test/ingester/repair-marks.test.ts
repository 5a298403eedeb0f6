/** More losses than one ring entry can list. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { incompleteness, planReads } from "../../src/replication/completeness.ts";
import { openLosses } from "../../src/replication/repair/marks.ts";
import { MARKS_MAX } from "../../src/replication/state/codec.ts";
import { withState } from "../../src/replication/state.ts";
import { RepairCluster } from "./repair-fixture.ts";

async function depart(cluster: RepairCluster, ids: readonly string[], isFlushed: boolean) {
  for (const id of ids) {
    cluster.addDeparture(id, isFlushed);
    await cluster.clock.advance(1);
  }
  await cluster.clock.advance(1000);
}

function names(count: number): string[] {
  return Array.from({ length: count }, (_, index) => `left-${index}`);
}

function warningOf({ ring }: RepairCluster): string {
  return incompleteness(planReads(ring.view), []) ?? "";
}

test("later departures do not end the warning of two lost disks", async () => {
  const cluster = await RepairCluster.start();
  await depart(cluster, ["x", "y"], false);
  await depart(cluster, names(MARKS_MAX - 1), true);
  await cluster.clock.advance(10_000);
  assert.match(warningOf(cluster), /x, y left the ring/);
});

test("repaired losses stay closed [slow]", async () => {
  const cluster = await RepairCluster.start();
  for (const id of ["x", "y"]) {
    await depart(cluster, [id], false);
    await cluster.untilSafe();
  }
  await depart(cluster, names(MARKS_MAX + 10), true);
  await cluster.clock.advance(10_000);
  assert.equal(warningOf(cluster), "");
  assert.deepEqual(cluster.safety, { verdict: "safe", reasons: [] });
  await cluster.replaceDisk("b");
  await cluster.clock.advance(1000);
  await cluster.untilSafe();
  assert.deepEqual(openLosses(cluster.ring.view, cluster.ring.descriptor), []);
});

for (const [bucketId, open] of [
  ["ours", []],
  ["other", ["y"]],
] as const) {
  test(`a loss is closed only beside a flush to our bucket: ${bucketId} [slow]`, async () => {
    const cluster = await RepairCluster.start();
    await depart(cluster, ["x"], true);
    for (const [id, { metadata }] of cluster.ring.descriptor) {
      const state = { bucketId: id === "x" ? bucketId : "ours" };
      cluster.change(id, { metadata: withState(metadata, state) });
    }
    await cluster.untilSafe();
    await depart(cluster, ["y"], false);
    await cluster.clock.advance(60_000);
    const { view, descriptor } = cluster.ring;
    assert.deepEqual(
      openLosses(view, descriptor).map(({ id }) => id),
      open,
    );
    assert.equal(view.lastLossMs, descriptor.get("y")?.lostDataAtMs);
  });
}
