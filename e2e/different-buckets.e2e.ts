/** A member that does not share the others' bucket does not start, and no block is lost once that is corrected. */
import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { mkdir, rm, symlink } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { Cluster } from "./harness/cluster.ts";
import type { ClusterNode } from "./harness/cluster-node.ts";
import {
  assertComplete,
  push,
  SERIES,
  TENANT,
  TIMEOUT_MS,
  three,
  untilSafe,
  wipe,
} from "./harness/completeness.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { pollUntil } from "./harness/poll.ts";
import { assertNotSilent, runCure, untilComplete, untilProblem } from "./harness/warnings.ts";

const bucketAt = (...path: string[]) => [`-blocks-storage.filesystem.dir=${join(...path)}`];

/** Resolves with the output of a start that is refused. */
async function refusalOf({ muninn }: ClusterNode): Promise<string> {
  const { code } = await pollUntil("the refusal", TIMEOUT_MS, () => muninn.program.exit);
  assert.equal(code, 1, muninn.program.output);
  return muninn.program.output;
}

/** Restarts the first member of a cluster on an empty bucket, with the command that its refusal prints. */
async function adoptAndStart(node: ClusterNode, bucket: string): Promise<void> {
  await node.launch();
  await runCure(await refusalOf(node), ...bucketAt(bucket));
  await node.start();
}

function blocksIn(bucket: string): string[] {
  return globSync("*/meta.json", { cwd: join(bucket, TENANT) });
}

function untilUploaded(bucket: string, blocks: readonly string[]): Promise<unknown> {
  return pollUntil("the uploads", TIMEOUT_MS, () => {
    const stored = blocksIn(bucket);
    return blocks.every((name) => stored.includes(name)) || undefined;
  });
}

/** A member may need a moment to learn which bucket its peers have. */
function untilFlushed({ muninn }: ClusterNode): Promise<unknown> {
  return pollUntil("a flush", TIMEOUT_MS, () => muninn.flush().then(() => true), 500);
}

/** A push returns at its quorum, which may not include this member. */
function untilIngested(node: ClusterNode, count: number): Promise<unknown> {
  return pollUntil(
    `${count} samples`,
    TIMEOUT_MS,
    async () => (await node.metric("cortex_ingester_ingested_samples_total")) >= count || undefined,
  );
}

test("of members that first start together, the one on another bucket is refused", async () => {
  await using folder = await temporaryFolder("buckets");
  const [shared, bare] = [join(folder.path, "shared"), join(folder.path, "bare")];
  await mkdir(bare);
  await using cluster = await Cluster.launch({
    all: 3,
    flags: bucketAt(shared),
    flagsOf: { "all-3": bucketAt(bare) },
  });
  const nodes = three(cluster);
  const [a, , c] = nodes;
  assert.match(await refusalOf(c), /is not the bucket of all-1, all-2, /);

  await rm(bare, { recursive: true });
  await symlink(shared, bare);
  await c.start();
  await cluster.settled();
  await push(a);
  for (const node of nodes) await untilIngested(node, SERIES);
  for (const node of nodes) await untilFlushed(node);
  assert.equal(blocksIn(shared).length, 3);
  await untilSafe(nodes);
  for (const { muninn } of nodes) await untilComplete(muninn, SERIES);
});

test("a running cluster and its bucket", async (t) => {
  await using folder = await temporaryFolder("buckets");
  const [shared, bare] = [join(folder.path, "shared"), join(folder.path, "bare")];
  await mkdir(bare);
  // Compaction would change the blocks that are counted.
  const flags = [...bucketAt(shared), `-compactor.disabled-tenants=${TENANT}`];
  await using cluster = await Cluster.start({ all: 3, flags });
  const nodes = three(cluster);
  const [a, b, c] = nodes;
  await push(a);
  await untilIngested(a, SERIES);
  await a.muninn.flush();

  await t.test(
    "a member that restarts on another one is refused, and writes nothing there",
    async () => {
      await untilIngested(c, SERIES);
      await c.stop();
      c.flags = [...c.flags, ...bucketAt(bare)];
      await c.launch();
      assert.match(await refusalOf(c), /is not the bucket of all-1, all-2, /);
      await push(a);
      await assertComplete([a, b], 2 * SERIES);
      assert.deepEqual(blocksIn(bare), []);
    },
  );

  await t.test("it uploads its blocks once that is corrected", async () => {
    const before = blocksIn(shared).length;
    c.flags = [...c.flags, ...bucketAt(shared)];
    await c.start();
    await c.muninn.flush();
    assert.ok(blocksIn(shared).length > before);
    await untilSafe(nodes);
    await assertComplete(nodes, 2 * SERIES);
  });

  await t.test("all members upload their blocks again when it is emptied", async () => {
    const before = blocksIn(shared);
    for (const name of [TENANT, "__mimir_cluster"])
      await rm(join(shared, name), { recursive: true, maxRetries: 5 });
    await untilFlushed(c);
    await untilUploaded(shared, before);
    for (const { muninn } of nodes) await untilComplete(muninn, 2 * SERIES);
  });

  await t.test("a rolling restart onto a new one goes through once that is adopted", async () => {
    const [before, moved] = [blocksIn(shared), join(folder.path, "new")];
    for (const node of nodes) {
      await untilSafe([node]);
      await node.stop();
      node.flags = [...node.flags, ...bucketAt(moved)];
      await (node === a ? adoptAndStart(a, moved) : node.start());
      await cluster.settled();
      for (const { muninn } of nodes) await assertNotSilent(muninn, 2 * SERIES);
    }
    await untilUploaded(moved, before);
    for (const { muninn } of nodes) await untilComplete(muninn, 2 * SERIES);
  });
});

test("a flush to a directory that is not shared does not vouch for a disk", async () => {
  await using folder = await temporaryFolder("buckets");
  const [shared, own] = [join(folder.path, "shared"), join(folder.path, "own")];
  await using cluster = await Cluster.start({
    all: 3,
    flags: ["-blocks-storage.tsdb.flush-blocks-on-shutdown=true", ...bucketAt(shared)],
  });
  const [a, b, c] = three(cluster);
  for (const node of [a, b]) {
    await node.stop();
    node.flags = [...node.flags, ...bucketAt(own)];
    await (node === a ? adoptAndStart(a, own) : node.start());
  }
  await cluster.settled();
  await push(a);
  for (const node of [a, b, c]) await untilIngested(node, SERIES);
  for (const node of [a, b]) {
    await node.stop();
    await wipe(node);
    node.flags = [...node.flags, ...bucketAt(shared)];
  }
  await rm(own, { recursive: true });
  await Promise.all([a.start(), b.start()]);
  await untilProblem(c.muninn, /all-1, all-2 left the ring or lost the disk/);
});

test("nor does a flush to the bucket that all ingesters had before", async () => {
  await using folder = await temporaryFolder("buckets");
  await using cluster = await Cluster.start({
    ingesters: 1,
    distributors: 1,
    queriers: 1,
    flags: [
      ...bucketAt(folder.path, "own"),
      "-ingester.ring.replication-factor=1",
      "-blocks-storage.tsdb.flush-blocks-on-shutdown=true",
    ],
  });
  const [ingester, querier] = [cluster.node("ingester-1"), cluster.node("querier-1")];
  await push(cluster.node("distributor-1"));
  await ingester.stop();
  await wipe(ingester);
  await rm(join(folder.path, "own"), { recursive: true });
  await querier.stop();
  for (const node of [ingester, querier])
    node.flags = [...node.flags, ...bucketAt(folder.path, "shared")];
  await querier.start();
  await ingester.start();
  await cluster.settled();
  await untilProblem(querier.muninn, /ingester-1 left the ring or lost the disk/);
});

test("nor does one by ingesters that agreed on a wrong bucket and have left", async () => {
  await using folder = await temporaryFolder("buckets");
  await using cluster = await Cluster.start({
    ingesters: 4,
    distributors: 1,
    queriers: 1,
    flags: bucketAt(folder.path, "shared"),
  });
  const wrong = [cluster.node("ingester-1"), cluster.node("ingester-2")];
  const right = [cluster.node("ingester-3"), cluster.node("ingester-4")];
  for (const node of [...right, ...wrong]) await node.stop();
  for (const node of wrong) node.flags = [...node.flags, ...bucketAt(folder.path, "wrong")];
  await Promise.all(wrong.map((node) => node.start()));
  await push(cluster.node("distributor-1"));
  for (const node of wrong) {
    await node.muninn.request("/ingester/prepare-shutdown", { method: "POST" });
    await node.stop();
  }
  await Promise.all(right.map((node) => node.start()));
  await untilProblem(
    cluster.node("querier-1").muninn,
    /ingester-1, ingester-2 left .* another bucket/,
  );
});
