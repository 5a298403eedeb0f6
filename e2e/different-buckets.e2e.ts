/** Members that do not share a bucket say so, and lose no block once that is corrected. */
import assert from "node:assert/strict";
import { mkdir, readdir, rm, symlink } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { Cluster } from "./harness/cluster.ts";
import type { ClusterNode } from "./harness/cluster-node.ts";
import {
  assertComplete,
  push,
  remoteRead,
  restartOf,
  SERIES,
  samples,
  TENANT,
  TIMEOUT_MS,
  three,
  untilSafe,
  wipe,
} from "./harness/completeness.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { pollUntil } from "./harness/poll.ts";

const bucketAt = (...path: string[]) => [`-blocks-storage.filesystem.dir=${join(...path)}`];

async function flush({ muninn }: ClusterNode): Promise<void> {
  assert.ok((await muninn.request("/ingester/flush", { method: "POST" })).status < 300);
}

/** A push returns at its quorum, which may not include this member. */
function untilIngested(node: ClusterNode, count: number): Promise<unknown> {
  return pollUntil(
    `${count} samples`,
    TIMEOUT_MS,
    async () => (await node.metric("cortex_ingester_ingested_samples_total")) >= count || undefined,
  );
}

function untilWarning({ muninn }: ClusterNode, text: RegExp): Promise<unknown> {
  return pollUntil(
    `the warning ${text}`,
    TIMEOUT_MS,
    async () => text.test((await samples(muninn)).warning) || undefined,
  );
}

test("a member on another bucket warns, and uploads its blocks again to the right one", async () => {
  await using folder = await temporaryFolder("buckets");
  const [shared, bare] = [join(folder.path, "shared"), join(folder.path, "bare")];
  await mkdir(bare);
  await using cluster = await Cluster.start({
    all: 3,
    flags: bucketAt(shared),
    flagsOf: { "all-3": bucketAt(bare) },
  });
  const [a, b, c] = three(cluster);
  await push(a);
  await untilIngested(a, SERIES);
  await flush(a);
  await untilWarning(c, /not that of all-1, all-2;/);
  assert.equal((await remoteRead(c.muninn)).status, 503);
  assert.match((await c.muninn.request("/status")).body, /not that of/);
  await pollUntil("the verdict", TIMEOUT_MS, async () =>
    (await restartOf(a)).reasons.find((one) => one.startsWith("all-3 has another bucket")),
  );
  await untilWarning(b, /not that of all-3;/);

  await push(c);
  await untilIngested(c, 2 * SERIES);
  await flush(c);
  await untilWarning(a, /not that of all-3;/);
  for (const [method, path] of [
    ["POST", "/prometheus/api/v1/admin/tsdb/delete_series?match[]=m"],
    ["POST", "/compactor/delete_tenant"],
    ["POST", "/prometheus/config/v1/backfill"],
    ["DELETE", "/prometheus/config/v1/rules/ns"],
  ] as const) {
    const { status, body } = await c.muninn.request(path, { method, tenant: TENANT });
    assert.deepEqual([status, body.includes("changes are refused")], [503, true], path);
  }
  const misplaced = (await readdir(join(bare, TENANT))).filter((name) => name.startsWith("0"));
  assert.ok(misplaced.length > 0);
  await c.stop();
  await rm(bare, { recursive: true });
  await symlink(shared, bare);
  await c.start();
  await flush(c);
  const stored = await readdir(join(shared, TENANT));
  assert.deepEqual(
    misplaced.filter((name) => !stored.includes(name)),
    [],
  );
  await untilSafe([a, b, c]);
  await assertComplete([a, b, c], 2 * SERIES);

  for (const name of [TENANT, "__mimir_cluster/muninn-bucket-id"])
    await rm(join(shared, name), { recursive: true, maxRetries: 5 });
  await flush(c);
  const again = await readdir(join(shared, TENANT));
  assert.ok(misplaced.every((name) => again.includes(name)));
});

test("a flush to a directory that is not shared does not vouch for a disk", async () => {
  await using folder = await temporaryFolder("buckets");
  const names = ["all-1", "all-2", "all-3"];
  await using cluster = await Cluster.start({
    all: 3,
    flags: ["-blocks-storage.tsdb.flush-blocks-on-shutdown=true"],
    flagsOf: Object.fromEntries(names.map((name) => [name, bucketAt(folder.path, name)])),
  });
  const [a, b, c] = three(cluster);
  await push(a);
  await untilSafe([a, b, c]);
  for (const node of [a, b]) {
    await node.stop();
    await wipe(node);
    await rm(join(folder.path, node.name), { recursive: true });
  }
  await Promise.all([a.start(), b.start()]);
  await untilWarning(c, /all-1, all-2 left the ring or lost the disk/);
});

test("nor does a flush to the bucket that all ingesters had before", async () => {
  await using folder = await temporaryFolder("buckets");
  await using cluster = await Cluster.start({
    ingesters: 1,
    distributors: 1,
    queriers: 1,
    flags: [
      ...bucketAt(folder.path, "shared"),
      "-ingester.ring.replication-factor=1",
      "-blocks-storage.tsdb.flush-blocks-on-shutdown=true",
    ],
    flagsOf: { "ingester-1": bucketAt(folder.path, "own") },
  });
  const [ingester, querier] = [cluster.node("ingester-1"), cluster.node("querier-1")];
  await push(cluster.node("distributor-1"));
  await ingester.stop();
  await wipe(ingester);
  await rm(join(folder.path, "own"), { recursive: true });
  await ingester.start();
  await cluster.settled();
  await untilWarning(querier, /ingester-1 left the ring or lost the disk/);
});

test("nor does one by ingesters that agreed on a wrong bucket and have left", async () => {
  await using folder = await temporaryFolder("buckets");
  await using cluster = await Cluster.start({
    ingesters: 4,
    distributors: 1,
    queriers: 1,
    flags: bucketAt(folder.path, "shared"),
    flagsOf: {
      "ingester-1": bucketAt(folder.path, "wrong"),
      "ingester-2": bucketAt(folder.path, "wrong"),
    },
  });
  const right = [cluster.node("ingester-3"), cluster.node("ingester-4")];
  for (const node of right) await node.stop();
  await push(cluster.node("distributor-1"));
  for (const node of [cluster.node("ingester-1"), cluster.node("ingester-2")]) {
    await node.muninn.request("/ingester/prepare-shutdown", { method: "POST" });
    await node.stop();
  }
  await Promise.all(right.map((node) => node.start()));
  await untilWarning(cluster.node("querier-1"), /ingester-1, ingester-2 left .* another bucket/);
});
