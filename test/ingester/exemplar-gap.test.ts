import assert from "node:assert/strict";
import { test } from "node:test";
import { CAPABILITIES } from "../../src/replication/capabilities.ts";
import { mergeHistories } from "../../src/replication/history.ts";
import { exemplarLosses } from "../../src/replication/losses.ts";
import { RepairCluster } from "./repair-fixture.ts";

for (const [when, lost] of [
  ["during", ["a"]],
  ["after", []],
] as const) {
  test(`a disk that is lost ${when} an upgrade from a release without exemplars leaves ${lost.length} warnings of them`, async () => {
    const cluster = await RepairCluster.start();
    for (const id of "bc") {
      await cluster.crash(id);
      cluster.member(id).setState({ capabilities: undefined, repair: undefined });
    }
    await cluster.clock.advance(1000);
    if (when === "during") await cluster.replaceDisk("a");
    for (const id of "bc") {
      cluster.member(id).setState({ capabilities: CAPABILITIES });
      await cluster.start(id);
    }
    await cluster.untilSafe();
    await cluster.clock.advance(1000);
    if (when === "after") await cluster.replaceDisk("a");
    await cluster.untilSafe();
    assert.deepEqual(cluster.ring.view.losses, []);
    assert.deepEqual(
      exemplarLosses(cluster.ring.descriptor).map(({ id }) => id),
      lost,
    );
  });
}

test("the next disk of a name learns that the last had only copies of exemplars", () => {
  assert.equal(mergeHistories([{ exemplarGapMs: 7 }, {}], false).exemplarGapMs, 7);
});

test("later losses of the same names do not end the warning of exemplars that are gone", async () => {
  const cluster = await RepairCluster.start();
  for (const ids of ["ab", "a", "b"]) {
    for (const id of ids) {
      cluster.member(id).setState({ goneBeforeMs: 0 });
      cluster.change(id, { lostDataAtMs: cluster.clock.nowMs() });
    }
    await cluster.untilSafe();
    await cluster.clock.advance(1000);
    assert.equal(exemplarLosses(cluster.ring.descriptor).length, 2, ids);
  }
});
