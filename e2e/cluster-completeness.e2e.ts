/** Whatever has cost a replica samples, a result is complete or says that it is not. test/sim/losses.test.ts has more variants. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cp, readdir, readFile, rename, rm, stat, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { Cluster } from "./harness/cluster.ts";
import type { ClusterNode } from "./harness/cluster-node.ts";
import {
  assertComplete,
  FLUSH_ON_SHUTDOWN,
  flipByte,
  get,
  push,
  pushValue,
  remoteRead,
  restartOf,
  SERIES,
  samples,
  segments,
  TENANT,
  TIMEOUT_MS,
  three,
  untilSafe,
  wipe,
} from "./harness/completeness.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { CUMULATIVE, encodeOtlp, nanos, resourceMetrics } from "./harness/otlp.ts";
import { pollUntil } from "./harness/poll.ts";
import { unlessRoot } from "./harness/requirements.ts";
import { SmallDisk } from "./harness/small-disk.ts";
import { snapshotDisk } from "./harness/snapshot-disk.ts";
import { runCure, untilComplete } from "./harness/warnings.ts";

async function assertExemplars({ muninn }: ClusterNode, count: number): Promise<void> {
  const exemplars = await get<unknown[]>(muninn, "query_exemplars?query=m");
  const metadata = await get<object>(muninn, "metadata");
  assert.deepEqual([exemplars.data.length, exemplars.warning], [count, ""]);
  assert.deepEqual([Object.keys(metadata.data).length, metadata.warning], [count, ""]);
}

test("corrupt WALs and lost disks", async (t) => {
  const flags = ["-ingester.wal.on-corruption=quarantine"];
  await using cluster = await Cluster.start({ all: 3, flags });
  const [a, b, c] = three(cluster);
  // The first catch-up would copy samples that are still in flight into a block, which outlives the WAL.
  await untilSafe([a, b, c]);
  await push(a);
  await push(a);

  await t.test("a quarantined WAL is a loss, and is repaired before the next restart", async () => {
    for (const node of [a, b]) {
      await node.stop();
      await flipByte(node);
      await node.start();
      await assertComplete([a, b, c], 2 * SERIES);
      await untilSafe([node]);
      assert.equal(await node.metric("muninn_ingester_repair_samples_total"), 2 * SERIES);
    }
    await c.stop();
    await assertComplete([a, b], 2 * SERIES);
  });

  await t.test("exemplars and metadata survive disks that are lost in turn", async () => {
    await push(a);
    await c.start();
    for (const node of [a, b]) {
      await untilSafe([a, b, c]);
      await node.kill();
      await wipe(node);
      await node.start();
    }
    await untilSafe([a, b, c]);
    for (const node of [a, b, c]) await assertExemplars(node, 3 * SERIES);
    await assertComplete([a, b, c], 3 * SERIES);
    assert.equal((await remoteRead(a.muninn)).status, 200);
  });

  await t.test("after two disks are lost at once, remote read fails", async () => {
    await Promise.all([a.kill(), b.kill()]);
    await Promise.all([wipe(a), wipe(b)]);
    await Promise.all([a.start(), b.start()]);
    assert.match((await samples(c.muninn)).warning, /all-1, all-2 left the ring or lost the disk/);
    const { status, body } = await remoteRead(c.muninn);
    assert.equal(status, 503);
    assert.match(body, /may be missing/);
    for (const path of [
      "status/tsdb",
      "user_stats",
      "metadata",
      "cardinality/label_names",
      "cardinality/active_series?selector=m",
    ]) {
      assert.match((await get(c.muninn, path)).warning, /may be missing/, path);
    }
  });
});

test("a value that only one replica took does not replace the acknowledged one", async () => {
  await using cluster = await Cluster.start({ all: 3, flags: ["-ingester.repair.enabled=false"] });
  const [a, b, c] = three(cluster);
  const timestamp = Date.now();
  await a.stop();
  assert.equal(await pushValue(b.muninn, 5, timestamp), 200);
  await a.start();
  await pollUntil("the first member to store the second value", TIMEOUT_MS, async () => {
    assert.notEqual(await pushValue(a.muninn, 9, timestamp), 200);
    return (await a.metric("cortex_ingester_memory_series")) === 1 ? true : undefined;
  });
  for (const { muninn } of [a, b, c]) {
    const { data } = await get<{ result: { value: [number, string] }[] }>(muninn, "query?query=m");
    assert.equal(data.result[0]?.value[1], "5");
  }
  await c.stop();
  assert.match((await samples(a.muninn)).warning, /different values for one timestamp/);
});

test("a full disk makes a restart wait, and is repaired", { skip: unlessRoot() }, async () => {
  await using disk = await SmallDisk.mount(64);
  const dataDirectories = { "all-1": `${disk.path}/data` };
  await using cluster = await Cluster.start({ all: 3, dataDirectories });
  const [a, b, c] = three(cluster);
  await push(b);
  await untilSafe([b]);
  disk.fill();
  await push(b);
  await push(b);
  const restart = await pollUntil("the verdict to change", TIMEOUT_MS, async () => {
    const now = await restartOf(b);
    return now.reasons.join().includes("all-1 cannot catch up yet") ? now : undefined;
  });
  assert.equal(restart.verdict, "wait");
  disk.free();
  await untilSafe([b]);
  assert.ok((await a.metric("muninn_ingester_repair_samples_total")) >= SERIES);
  await c.stop();
  await push(b);
  await assertComplete([a, b], 4 * SERIES);
});

for (const how of ["a snapshot", "a power cut"]) {
  test(`an ingester back from ${how} warns until the other copy is back`, async () => {
    await using folder = await temporaryFolder("snapshot");
    await using cluster = await Cluster.start({ all: 3 });
    const [a, b, c] = three(cluster);
    await push(a);
    await untilSafe([a]);
    // Neither A's snapshot, nor its record in the bucket, nor C knows that A has run since.
    await a.stop();
    await c.stop();
    await cp(a.dataDirectory, folder.path, { recursive: true });
    const { disk_id: id } = JSON.parse(await readFile(join(folder.path, "tokens"), "utf8"));
    const record = join(cluster.bucket, `__mimir_cluster/muninn-writers/disk-${id}.json`);
    const earlierRecord = await readFile(record);
    await a.start();
    await push(a);
    await Promise.all([a.kill(), b.kill()]);
    if (how === "a snapshot") {
      await wipe(a);
      await cp(folder.path, a.dataDirectory, { recursive: true });
      await writeFile(record, earlierRecord);
    } else {
      const last = (await segments(a)).at(-1) ?? "";
      await truncate(last, Math.min(100, (await stat(last)).size));
      // The end mark is not synced either.
      await cp(join(folder.path, "tsdb/~wal-end"), join(a.dataDirectory, "tsdb/~wal-end"));
    }
    await Promise.all([a.start(), c.start()]);
    for (const { muninn } of [a, c]) {
      const { count, warning } = await samples(muninn);
      assert.equal(count, SERIES);
      assert.match(warning, /all-1.* restarted and has not been compared.*no response from all-2/);
    }
    await b.start();
    await cluster.settled();
    await assertComplete([a, b, c], 2 * SERIES);
    await untilSafe([a, b, c]);
    await b.stop();
    await assertComplete([a, c], 2 * SERIES);
  });
}

async function truncateWal(node: ClusterNode, snapshot: string): Promise<void> {
  const earlier = (await segments({ dataDirectory: snapshot })).at(-1) ?? "";
  await truncate((await segments(node)).at(-1) ?? "", (await stat(earlier)).size);
}

const ROLLBACKS: Record<string, (node: ClusterNode, snapshot: string) => Promise<unknown>> = {
  "a snapshot is copied over its files": async ({ dataDirectory }, snapshot) =>
    execFileSync("cp", ["-R", `${snapshot}/.`, dataDirectory]),
  "its WAL is truncated and the next start fails after the replay": async (node, snapshot) => {
    await truncateWal(node, snapshot);
    const exemplars = join(node.dataDirectory, "tsdb", "~exemplars");
    await rename(exemplars, `${exemplars}.away`);
    await writeFile(exemplars, "");
    await assert.rejects(node.start(), /~exemplars/);
    await rm(exemplars);
    await rename(`${exemplars}.away`, exemplars);
  },
};

async function assertRollbackWarns(
  snapshot: (node: ClusterNode) => unknown,
  rollBack: (node: ClusterNode) => unknown,
  dataDirectories = {},
): Promise<void> {
  // As a rule, no heartbeat records the second push.
  const flags = ["-ingester.ring.heartbeat-period=5s", "-ingester.ring.heartbeat-timeout=1m"];
  await using cluster = await Cluster.start({
    all: 3,
    flags: [...flags, "-ingester.repair.enabled=false"],
    dataDirectories,
  });
  const [a, b, c] = three(cluster);
  await c.stop();
  await push(a);
  await snapshot(a);
  await push(a);
  await a.kill();
  await rollBack(a);
  await a.start();
  await c.start();
  await b.kill();
  for (const { muninn } of [a, c]) {
    const { count, warning } = await samples(muninn);
    assert.equal(count, SERIES);
    assert.match(warning, /may be missing: all-1 .*no response from all-2/);
  }
}

for (const [how, rollBack] of Object.entries(ROLLBACKS)) {
  test(`a killed ingester does not vouch if ${how}, although it has a witness`, async () => {
    await using folder = await temporaryFolder("snapshot");
    await assertRollbackWarns(
      ({ dataDirectory }) => cp(dataDirectory, folder.path, { recursive: true }),
      (node) => rollBack(node, folder.path),
    );
  });
}

test("nor does it if its block device is rolled back", { skip: unlessRoot() }, async () => {
  await using disk = await snapshotDisk();
  await assertRollbackWarns(disk.snapshot, disk.restore, { "all-1": `${disk.path}/data` });
});

test("uploaded blocks that are deleted on two members are read before the index lists them", async () => {
  await using bucket = await temporaryFolder("bucket");
  const flags = ["-ingester.repair.enabled=false", `-blocks-storage.filesystem.dir=${bucket.path}`];
  await using cluster = await Cluster.start({ all: 3, flags });
  const [a, b, c] = three(cluster);
  await c.stop();
  await push(a);
  await c.start();
  await assertComplete([a, b, c], SERIES);
  for (const node of [a, b]) {
    await node.muninn.flush();
    await node.stop();
    const folder = join(node.dataDirectory, "tsdb", TENANT);
    for (const name of await readdir(folder)) {
      if (name.length === 26) await rm(join(folder, name), { recursive: true });
    }
    await node.start();
  }
  await assertComplete([a, b, c], SERIES);
});

test("samples that only the bucket has are still read after later losses are repaired", async () => {
  await using bucket = await temporaryFolder("bucket");
  const flags = [FLUSH_ON_SHUTDOWN, `-blocks-storage.filesystem.dir=${bucket.path}`];
  // In a young ring, queries read the bucket anyway.
  await using cluster = await Cluster.start({ all: 3, flags, clockOffsetMs: -5 * 3_600_000 });
  const [a, b, c] = three(cluster);
  await Promise.all([a.stop(), b.stop(), c.stop()]);
  for (const node of [a, b, c]) node.clockOffsetMs = 0;
  await Promise.all([a.start(), b.start()]);
  await push(a);
  await Promise.all([a, b].map((node) => node.stop().then(() => wipe(node))));
  await Promise.all([a.start(), b.start(), c.start()]);
  await untilSafe([a, b, c]);
  for (const node of [a, b]) {
    await node.kill();
    await wipe(node);
    await node.start();
    await untilSafe([a, b, c]);
  }
  await assertComplete([a, b, c], SERIES);
});

test("a zero at a start time is stored only where no replica has a later sample", async () => {
  const flags = ["-distributor.otel-created-timestamp-zero-ingestion-enabled"];
  await using cluster = await Cluster.start({
    all: 3,
    // These pushes wait for a read from peers, and skip the zero after half of the timeout.
    flags: [...flags, "-ingester.repair.enabled=false", "-distributor.remote-timeout=20s"],
  });
  const [a, , c] = three(cluster);
  const nowMs = Date.now();
  const post = async (
    name: string,
    agoMs: number,
    startAgoMs: number,
    asInt: number,
  ): Promise<void> => {
    const times = {
      timeUnixNano: nanos(nowMs - agoMs),
      startTimeUnixNano: nanos(nowMs - startAgoMs),
    };
    const sum = {
      aggregationTemporality: CUMULATIVE,
      isMonotonic: true,
      dataPoints: [{ ...times, asInt }],
    };
    const { status } = await a.muninn.request("/otlp/v1/metrics", {
      method: "POST",
      tenant: TENANT,
      headers: { "content-type": "application/x-protobuf" },
      body: encodeOtlp({ resourceMetrics: [resourceMetrics({}, [{ name, sum }])] }),
    });
    assert.equal(status, 200);
  };
  await c.stop();
  await post("behind", 15_000, 15_000, 1000);
  await c.start();
  await cluster.settled();
  await post("behind", 0, 17_000, 5);
  await post("fresh", 0, 17_000, 5);
  for (const { muninn } of cluster.nodes) {
    for (const [name, expected] of [
      ["behind", ["1000", "5"]],
      ["fresh", ["0", "5"]],
    ] as const) {
      const { data } = await get<{ result: { values: [number, string][] }[] }>(
        muninn,
        `query?query=${name}[1h]`,
      );
      assert.deepEqual(
        data.result[0]?.values.map(([, value]) => value),
        expected,
      );
    }
  }
});

test("members on empty disks warn only of what the last ones had not uploaded", async (t) => {
  await using bucket = await temporaryFolder("bucket");
  const flags = [FLUSH_ON_SHUTDOWN, `-blocks-storage.filesystem.dir=${bucket.path}`];
  await using cluster = await Cluster.start({ all: 3, flags });
  const { nodes } = cluster;
  const [a] = three(cluster);
  const replaceAll = async (end: "stop" | "kill"): Promise<void> => {
    await push(a);
    await Promise.all(nodes.map((node) => node[end]()));
    await Promise.all(nodes.map(wipe));
    await Promise.all(nodes.map((node) => node.start()));
    await cluster.settled();
  };

  await t.test("in turn, with a flush on shutdown", async () => {
    for (const [index, node] of nodes.entries()) {
      await push(node);
      await node.stop();
      await wipe(node);
      await node.start();
      await cluster.settled();
      await assertComplete(nodes, (index + 1) * SERIES);
    }
  });

  await t.test("all at once, with a flush on shutdown", async () => {
    await replaceAll("stop");
    await assertComplete(nodes, 4 * SERIES);
  });

  await t.test("all at once, after a kill", async () => {
    await replaceAll("kill");
    for (const { muninn } of nodes) {
      const { count, warning } = await samples(muninn);
      assert.equal(count, 4 * SERIES);
      assert.match(warning, /a data directory of all-.* has not uploaded all its samples/);
    }
    assert.equal((await remoteRead(a.muninn)).status, 503);
    await runCure(
      (await samples(a.muninn)).warning,
      `-blocks-storage.filesystem.dir=${bucket.path}`,
    );
    for (const { muninn } of nodes) await untilComplete(muninn, 4 * SERIES);
  });
});
