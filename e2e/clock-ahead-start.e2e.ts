/** To a process whose clock is ahead, the heartbeats that it finds at its start all look expired. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Cluster, PATIENT_WRITES } from "./harness/cluster.ts";
import { assertComplete, push, pushValue, SERIES, three } from "./harness/completeness.ts";

test("a member that starts with its clock 2 minutes ahead serves as soon as it is ready", async () => {
  await using cluster = await Cluster.start({
    all: 3,
    flags: [
      PATIENT_WRITES,
      "-ingester.ring.heartbeat-period=10s",
      "-ingester.ring.heartbeat-timeout=1m",
    ],
  });
  const [node] = three(cluster);
  await push(node);
  await node.stop();
  node.clockOffsetMs = 120_000;
  await node.start();
  assert.deepEqual(await node.unhealthyMembers(), []);
  assert.equal(await pushValue(node.muninn, 1, Date.now()), 200);
  await assertComplete([node], SERIES + 1);
});
