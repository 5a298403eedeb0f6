import assert from "node:assert/strict";
import { test } from "node:test";
import { mergeHistories } from "../../src/replication/history.ts";
import { exemplarLosses } from "../../src/replication/losses.ts";
import { RepairCluster } from "./repair-fixture.ts";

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
