/** A restart of the whole cluster after a long time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { Cluster } from "./harness/cluster.ts";
import type { ClusterNode } from "./harness/cluster-node.ts";
import { pollUntil } from "./harness/poll.ts";

const TENANT = "outage";
const SERIES = 100;

test("a cluster that was down for longer than tombstones last still expects all its members", async () => {
  const flags = ["-memberlist.left-ingesters-timeout=5s"];
  await using cluster = await Cluster.start({ all: 4, flags });
  const [a, b, c, d] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode, ClusterNode];
  const series = Array.from({ length: SERIES }, (_, index) => ({
    labels: { __name__: "m", index: String(index) },
    samples: [{ value: 1, timestampMs: Date.now() }],
  }));
  await pollUntil("a push to succeed", 30_000, async () =>
    (await a.muninn.push(TENANT, series)).status === 200 ? true : undefined,
  );
  await Promise.all([a, b, c, d].map((node) => node.stop()));
  await setTimeout(6_000);

  await Promise.all([a.start(), b.start()]);
  const query = () => a.muninn.request("/prometheus/api/v1/query?query=m[1h]", { tenant: TENANT });
  const { status, body } = await query();
  assert.equal(status, 500, body);
  for (const { name } of [c, d]) assert.ok(body.includes(name), body);

  await Promise.all([c.start(), d.start()]);
  const result = await pollUntil("a result without a warning", 120_000, async () => {
    const { data, warnings } = JSON.parse((await query()).body) as {
      data?: { result: unknown[] };
      warnings?: string[];
    };
    return warnings === undefined ? data?.result : undefined;
  });
  assert.equal(result.length, SERIES);
});
