/** Replica repair, and what the ring page says of a process that was killed. */
import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { test } from "node:test";
import { Cluster } from "./harness/cluster.ts";
import type { ClusterNode } from "./harness/cluster-node.ts";
import { pollUntil } from "./harness/poll.ts";

const TENANT = "repair";
const SERIES = 300;
const TIMEOUT_MS = 120_000;

interface RingJson {
  readonly shards: readonly {
    readonly id: string;
    readonly state: string;
    readonly gossip?: string;
    readonly repair?: { readonly state: string; readonly progress: number };
  }[];
  readonly restart: { readonly safe: boolean; readonly reasons: readonly string[] };
  readonly events: readonly { readonly text: string }[];
}

async function ringAt({ muninn }: ClusterNode): Promise<RingJson> {
  const answer = await muninn.request("/ingester/ring", {
    headers: { accept: "application/json" },
  });
  assert.equal(answer.status, 200, answer.body);
  return JSON.parse(answer.body) as RingJson;
}

async function untilSafe(cluster: Cluster): Promise<void> {
  for (const node of cluster.running) {
    await pollUntil(`a safe restart at ${node.name}`, TIMEOUT_MS, async () =>
      (await ringAt(node)).restart.safe ? true : undefined,
    );
  }
}

async function push(node: ClusterNode, timestampMs: number): Promise<void> {
  const series = Array.from({ length: SERIES }, (_, index) => ({
    labels: { __name__: "m", index: String(index) },
    samples: [{ timestampMs, value: index }],
  }));
  await pollUntil("a push to be acknowledged", TIMEOUT_MS, async () =>
    (await node.muninn.push(TENANT, series)).status === 200 ? true : undefined,
  );
}

async function replaceDisk(cluster: Cluster, node: ClusterNode): Promise<void> {
  await node.kill();
  await rm(node.dataDirectory, { recursive: true });
  await node.start();
  await cluster.settled();
}

async function assertComplete(node: ClusterNode, timesMs: readonly number[]): Promise<void> {
  const { status, body } = await node.muninn.request("/prometheus/api/v1/query?query=m[12h]", {
    headers: { "x-scope-orgid": TENANT },
  });
  assert.equal(status, 200, body);
  const { data, warnings } = JSON.parse(body) as {
    data: { result: { metric: { index: string }; values: unknown }[] };
    warnings?: string[];
  };
  assert.equal(warnings, undefined);
  assert.equal(data.result.length, SERIES);
  for (const { metric, values } of data.result) {
    assert.deepEqual(
      values,
      timesMs.map((timeMs) => [timeMs / 1000, metric.index]),
    );
  }
}

test("A is down, B loses its disk, after repair C loses its disk: nothing is lost, no warning remains", async () => {
  // Heartbeats do not time out, so only gossip can tell the page of a death.
  const flags = ["-ingester.ring.heartbeat-timeout=10m", "-ingester.out-of-order-time-window=0s"];
  await using cluster = await Cluster.start({ all: 3, flags });
  const [a, b, c] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
  const times = [300, 200, 100, 1].map((minutes) => Date.now() - minutes * 60_000);
  await push(b, times[0] as number);
  await untilSafe(cluster);
  assert.match((await b.muninn.request("/ingester/ring")).body, /The next restart is safe/);

  await a.kill();
  await push(b, times[1] as number);
  await push(b, times[2] as number);
  const ring = await pollUntil("gossip to give A up", TIMEOUT_MS, async () => {
    const seen = await ringAt(b);
    return seen.shards[0]?.gossip === "dead" ? seen : undefined;
  });
  assert.equal(ring.shards[0]?.state, "ACTIVE");
  assert.deepEqual(ring.restart.reasons, ["all-1 does not respond"]);
  assert.equal(ring.events[0]?.text, "all-1 is unreachable: gossip declared it dead");
  const page = (await b.muninn.request("/ingester/ring")).body;
  assert.doesNotMatch(page, /all writes and reads have quorum/);
  assert.match(page, /UNREACHABLE.*Changes.*all-1 is unreachable/s);

  await a.start();
  await cluster.settled();
  await push(a, times[3] as number);
  await replaceDisk(cluster, b);
  // The first "safe" must come after the copies.
  await pollUntil("B to report a safe restart", TIMEOUT_MS, async () =>
    (await ringAt(b)).restart.safe ? true : undefined,
  );
  assert.equal(await b.metric("muninn_ingester_repair_samples_total"), 4 * SERIES);
  await untilSafe(cluster);
  assert.ok((await a.metric("muninn_ingester_repair_samples_total")) >= 2 * SERIES);
  assert.ok(
    (await ringAt(c)).events.some(({ text }) => text === "all-2 came back without its samples"),
  );
  assert.deepEqual(
    (await ringAt(c)).shards.map(({ repair }) => repair?.state),
    ["done", "done", "done"],
  );

  await replaceDisk(cluster, c);
  for (const node of cluster.nodes) await assertComplete(node, times);
  await untilSafe(cluster);
  // What is left are the two that lost their disks.
  await a.kill();
  await assertComplete(b, times);
});
