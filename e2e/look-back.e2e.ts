/** Samples that are older than the look-back but were never uploaded. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Cluster } from "./harness/cluster.ts";
import type { ClusterNode } from "./harness/cluster-node.ts";
import { get, push, SERIES, TIMEOUT_MS, three, untilSafe, wipe } from "./harness/completeness.ts";
import { pollUntil } from "./harness/poll.ts";

const AGE_MS = 16 * 3_600_000;
const EXCLUDED = "-ingester.ring.excluded-zones=1";

async function lastDay({ muninn }: ClusterNode) {
  const { data, warning } = await get<{ result: unknown[] }>(muninn, "query?query=m[1d]");
  return { count: data.result.length, warning };
}

test("an excluded ingester counts beyond the look-back, also in its own process", async () => {
  await using cluster = await Cluster.start({
    all: 3,
    clockOffsetMs: -AGE_MS,
    flags: ["-ingester.ring.zone-awareness-enabled=true"],
    flagsOf: Object.fromEntries(
      [1, 2, 3].map((at) => [`all-${at}`, [`-ingester.ring.instance-availability-zone=${at}`]]),
    ),
  });
  const [a, b, c] = three(cluster);
  await push(a, Date.now() - AGE_MS);
  await c.stop();
  await push(a, Date.now() - AGE_MS);
  await Promise.all([a.stop(), b.stop()]);
  await wipe(b);
  for (const node of [a, b, c]) {
    node.clockOffsetMs = 0;
    node.flags = [...node.flags, EXCLUDED];
  }
  await Promise.all([a.start(), b.start(), c.start()]);
  await cluster.seen({ "all-2": "ACTIVE", "all-3": "ACTIVE" });
  assert.match((await lastDay(a)).warning, /all-1, all-2 left/);
  await a.kill();
  for (const node of [b, c]) assert.match((await lastDay(node)).warning, /all-1, all-2 left/);

  await Promise.all([b.stop(), c.stop()]);
  for (const node of [a, b, c]) node.flags = node.flags.filter((one) => one !== EXCLUDED);
  await Promise.all([a.start(), b.start(), c.start()]);
  await cluster.settled();
  const { count } = await pollUntil("the warning to end", TIMEOUT_MS, async () => {
    const result = await lastDay(c);
    return result.warning === "" ? result : undefined;
  });
  assert.equal(count, 2 * SERIES);
});

test("only copies are read and repaired if the replication factor is raised after a long stop", async () => {
  // A block in a member's own bucket would cause another warning.
  const flags = ["-ingester.ring.replication-factor=1", "-blocks-storage.tsdb.ship-interval=15m"];
  await using cluster = await Cluster.start({ all: 3, clockOffsetMs: -AGE_MS, flags });
  const nodes = three(cluster);
  const [a] = nodes;
  const assertCount = async (count: number) => {
    for (const node of nodes) assert.deepEqual(await lastDay(node), { count, warning: "" });
  };
  const restartWith = async (factor: number) => {
    await Promise.all(nodes.map((node) => node.stop()));
    for (const node of nodes) {
      node.clockOffsetMs = 0;
      node.flags = [...node.flags, `-ingester.ring.replication-factor=${factor}`];
    }
    await Promise.all(nodes.map((node) => node.start()));
    await cluster.settled();
  };
  await push(a, Date.now() - AGE_MS);
  await restartWith(3);
  await assertCount(SERIES);
  await untilSafe(nodes);
  await a.kill();
  await wipe(a);
  await a.start();
  await untilSafe(nodes);
  await assertCount(SERIES);

  // New only copies do not open the repaired loss again.
  await restartWith(1);
  await push(a);
  await assertCount(2 * SERIES);
});

// A stored ring that is over a day old is merged only after the join.
test("an empty disk that registers before it hears a ring of 48 h ago learns that only copies are lost", async () => {
  const ageMs = 48 * 3_600_000;
  const flags = ["-ingester.ring.replication-factor=1"];
  await using cluster = await Cluster.start({ all: 3, clockOffsetMs: -ageMs, flags });
  const [a, b, c] = three(cluster);
  await push(a, Date.now() - ageMs);
  await Promise.all([a.stop(), b.stop(), c.stop()]);
  await wipe(a);
  for (const node of [a, b, c]) {
    node.clockOffsetMs = 0;
    node.flags = [...node.flags, "-ingester.ring.replication-factor=3"];
  }
  await a.start();
  await Promise.all([b.start(), c.start()]);
  await untilSafe([a, b, c]);
  const { warning } = await get(b.muninn, "query?query=m[3d]");
  assert.match(warning, /fewer copies, and those on all-1/);
});
