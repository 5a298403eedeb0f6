/** Whatever has cost a replica samples, a result is complete or says that it is not. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cp, readdir, readFile, rename, rm, stat, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import protobuf from "protobufjs";
import { compressSync } from "snappy";
import { Cluster } from "./harness/cluster.ts";
import type { ClusterNode } from "./harness/cluster-node.ts";
import { compacted } from "./harness/compaction.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { type Answer, Muninn } from "./harness/muninn.ts";
import { CUMULATIVE, encodeOtlp, nanos, resourceMetrics } from "./harness/otlp.ts";
import { pollUntil } from "./harness/poll.ts";
import { unlessRoot } from "./harness/requirements.ts";
import { SmallDisk } from "./harness/small-disk.ts";

const TENANT = "complete";
const SERIES = 250;
const TIMEOUT_MS = 120_000;
const FLUSH_ON_SHUTDOWN = "-blocks-storage.tsdb.flush-blocks-on-shutdown=true";

const { root: PROTO } = protobuf.parse(`syntax = "proto3";
  message Label { string name = 1; string value = 2; }
  message Sample { double value = 1; int64 timestamp = 2; }
  message Exemplar { repeated Label labels = 1; double value = 2; int64 timestamp = 3; }
  message Series { repeated Label labels = 1; repeated Sample samples = 2; repeated Exemplar exemplars = 3; }
  message Metadata { int32 type = 1; string family = 2; string help = 4; }
  message WriteRequest { repeated Series timeseries = 1; repeated Metadata metadata = 3; }
  message Matcher { int32 type = 1; string name = 2; string value = 3; }
  message Query { int64 start = 1; int64 end = 2; repeated Matcher matchers = 3; }
  message ReadRequest { repeated Query queries = 1; }`);

function encode(type: string, message: object): Uint8Array {
  return compressSync(Buffer.from(PROTO.lookupType(type).encode(message).finish()));
}

let pushes = 0;

/** SERIES samples, each with an exemplar, and metadata of as many new metrics. */
async function push({ muninn }: { readonly muninn: Muninn }): Promise<void> {
  const sample = { value: ++pushes, timestamp: Date.now() };
  const indexes = Array.from({ length: SERIES }, (_, index) => `${pushes}_${index}`);
  const body = encode("WriteRequest", {
    timeseries: indexes.map((value) => ({
      labels: [
        { name: "__name__", value: "m" },
        { name: "index", value },
      ],
      samples: [sample],
      exemplars: [{ ...sample, labels: [{ name: "trace_id", value }] }],
    })),
    metadata: indexes.map((index) => ({ type: 1, family: `f_${index}`, help: "Help." })),
  });
  await pollUntil("a push to be acknowledged", TIMEOUT_MS, async () =>
    (await muninn.pushBody(TENANT, body)).status === 200 ? true : undefined,
  );
}

async function get<Data>(muninn: Muninn, path: string): Promise<{ data: Data; warning: string }> {
  const { status, body } = await muninn.request(`/prometheus/api/v1/${path}`, { tenant: TENANT });
  assert.equal(status, 200, body);
  const { data, warnings = [] } = JSON.parse(body) as { data: Data; warnings?: string[] };
  return { data, warning: warnings.join("; ") };
}

async function samples(muninn: Muninn): Promise<{ count: number; warning: string }> {
  const { data, warning } = await get<{ result: unknown[] }>(muninn, "query?query=m[1h]");
  return { count: data.result.length, warning };
}

async function assertComplete(nodes: readonly { muninn: Muninn }[], count: number): Promise<void> {
  for (const { muninn } of nodes) assert.deepEqual(await samples(muninn), { count, warning: "" });
}

async function assertExemplars({ muninn }: ClusterNode, count: number): Promise<void> {
  const exemplars = await get<unknown[]>(muninn, "query_exemplars?query=m");
  const metadata = await get<object>(muninn, "metadata");
  assert.deepEqual([exemplars.data.length, exemplars.warning], [count, ""]);
  assert.deepEqual([Object.keys(metadata.data).length, metadata.warning], [count, ""]);
}

function remoteRead(muninn: Muninn): Promise<Answer> {
  const matchers = [{ name: "__name__", value: "m" }];
  const queries = [{ start: Date.now() - 3_600_000, end: Date.now(), matchers }];
  return muninn.request("/prometheus/api/v1/read", {
    method: "POST",
    tenant: TENANT,
    headers: { "content-type": "application/x-protobuf", "content-encoding": "snappy" },
    body: encode("ReadRequest", { queries }),
  });
}

async function restartOf({ muninn }: ClusterNode): Promise<{ verdict: string; reasons: string[] }> {
  const headers = { accept: "application/json" };
  const { body } = await muninn.request("/ingester/ring", { headers });
  return (JSON.parse(body) as { restart: { verdict: string; reasons: string[] } }).restart;
}

async function untilSafe(nodes: readonly ClusterNode[]): Promise<void> {
  for (const node of nodes) {
    await pollUntil(`a safe restart at ${node.name}`, TIMEOUT_MS, async () =>
      (await restartOf(node)).verdict === "safe" ? true : undefined,
    );
  }
}

function three({ nodes }: Cluster): [ClusterNode, ClusterNode, ClusterNode] {
  return nodes as [ClusterNode, ClusterNode, ClusterNode];
}

async function segments({ dataDirectory }: { dataDirectory: string }): Promise<string[]> {
  const names = (await readdir(join(dataDirectory, "wal"))).filter((name) => /^\d+$/.test(name));
  return names.sort().map((name) => join(dataDirectory, "wal", name));
}

/** In the first record, so that the whole segment is quarantined. */
async function flipByte(disk: { dataDirectory: string }): Promise<void> {
  const [path = ""] = await segments(disk);
  const bytes = await readFile(path);
  bytes[200]! ^= 0xff;
  await writeFile(path, bytes);
}

function wipe({ dataDirectory }: { dataDirectory: string }): Promise<void> {
  return rm(dataDirectory, { recursive: true });
}

test("corrupt WALs and lost disks", async (t) => {
  const flags = ["-ingester.wal.on-corruption=quarantine"];
  await using cluster = await Cluster.start({ all: 3, flags });
  const [a, b, c] = three(cluster);
  await push(a);
  await push(a);
  await untilSafe([a, b, c]);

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
  });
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
    // Neither A's snapshot nor C knows that A has run since.
    await a.stop();
    await c.stop();
    await cp(a.dataDirectory, folder.path, { recursive: true });
    await a.start();
    await push(a);
    await Promise.all([a.kill(), b.kill()]);
    if (how === "a snapshot") {
      await wipe(a);
      await cp(folder.path, a.dataDirectory, { recursive: true });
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
  "its WAL is truncated between two records": truncateWal,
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

for (const [how, rollBack] of Object.entries(ROLLBACKS)) {
  test(`a killed ingester does not vouch if ${how}, although it has a witness`, async () => {
    await using folder = await temporaryFolder("snapshot");
    // As a rule, no heartbeat records the second push.
    const flags = ["-ingester.ring.heartbeat-period=5s", "-ingester.ring.heartbeat-timeout=1m"];
    await using cluster = await Cluster.start({
      all: 3,
      flags: [...flags, "-ingester.repair.enabled=false"],
    });
    const [a, b, c] = three(cluster);
    await c.stop();
    await push(a);
    await cp(a.dataDirectory, folder.path, { recursive: true });
    await push(a);
    await a.kill();
    await rollBack(a, folder.path);
    await a.start();
    await c.start();
    await b.kill();
    for (const { muninn } of [a, c]) {
      const { count, warning } = await samples(muninn);
      assert.equal(count, SERIES);
      assert.match(warning, /may be missing: all-1 .*no response from all-2/);
    }
  });
}

test("two truncated WALs warn although every member responds", async () => {
  await using cluster = await Cluster.start({ all: 3 });
  const [a, b, c] = three(cluster);
  await c.stop();
  await push(a);
  const paths = await Promise.all([a, b].map(async (node) => (await segments(node)).at(-1) ?? ""));
  const before = await Promise.all(paths.map((path) => stat(path)));
  await push(a);
  await Promise.all([a.kill(), b.kill()]);
  for (const [at, path] of paths.entries()) await truncate(path, before[at]?.size);
  await Promise.all([a.start(), b.start(), c.start()]);
  await cluster.settled();
  const { count, warning } = await samples(c.muninn);
  assert.equal(count, SERIES);
  assert.match(warning, /all-1, all-2 left the ring or lost the disk/);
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

test("with one member dead, the others vouch after a restart and after a kill", async () => {
  await using cluster = await Cluster.start({ all: 3 });
  const [a, b, c] = three(cluster);
  await push(a);
  await c.kill();
  let count = SERIES;
  for (const [node, end] of [
    [a, "kill"],
    [b, "stop"],
  ] as const) {
    await push(node);
    await node[end]();
    await node.start();
    await assertComplete([a, b], (count += SERIES));
    assert.equal((await remoteRead(node.muninn)).status, 200);
  }
});

test("a zero at a start time is stored only where no replica has a later sample", async () => {
  const flags = ["-distributor.otel-created-timestamp-zero-ingestion-enabled"];
  await using cluster = await Cluster.start({
    all: 3,
    flags: [...flags, "-ingester.repair.enabled=false"],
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

test("all members roll onto empty disks with a flush on shutdown, without a warning", async () => {
  await using bucket = await temporaryFolder("bucket");
  const flags = [FLUSH_ON_SHUTDOWN, `-blocks-storage.filesystem.dir=${bucket.path}`];
  await using cluster = await Cluster.start({ all: 3, flags });
  for (const [index, node] of cluster.nodes.entries()) {
    await push(node);
    await node.stop();
    await wipe(node);
    await node.start();
    await cluster.settled();
    await assertComplete(cluster.nodes, (index + 1) * SERIES);
  }
});

test("a single process and its bucket", async (t) => {
  await using folder = await temporaryFolder("single");
  const [dataDirectory, bucket] = [join(folder.path, "data"), join(folder.path, "bucket")];
  const shared = `-blocks-storage.filesystem.dir=${bucket}`;
  const start = (...flags: string[]): Promise<Muninn> =>
    Muninn.start({ dataDirectory, flags: [shared, ...flags] });
  const noCompactor = `-compactor.disabled-tenants=${TENANT}`;

  await t.test("blocks of a flush on shutdown are read before the index lists them", async () => {
    await using first = await start("-compactor.cleanup-interval=500ms");
    await push({ muninn: first });
    await first.flush();
    await compacted(first);
    await first.stop();
    await using second = await start(noCompactor, FLUSH_ON_SHUTDOWN);
    await push({ muninn: second });
    await second.stop();
    await wipe({ dataDirectory });
    await using third = await start(noCompactor);
    await assertComplete([{ muninn: third }], 2 * SERIES);
    await push({ muninn: third });
    await third.stop();
  });

  await t.test("a cluster that does not list it warns of its unflushed samples", async () => {
    await using cluster = await Cluster.start({ all: 3, flags: [shared] });
    for (const { muninn } of cluster.nodes) {
      const { count, warning } = await samples(muninn);
      assert.equal(count, 2 * SERIES);
      assert.match(warning, /the single process .* has not uploaded all its samples/);
    }
    await using again = await start(noCompactor, FLUSH_ON_SHUTDOWN);
    await again.stop();
    const [{ muninn }] = three(cluster);
    await pollUntil("the warning to end", TIMEOUT_MS, async () =>
      (await samples(muninn)).warning === "" ? true : undefined,
    );
    await assertComplete([{ muninn }], 3 * SERIES);
  });

  await t.test("it warns after a quarantine, also after the next restart", async () => {
    await wipe({ dataDirectory });
    await using first = await start(noCompactor);
    for (let round = 0; round < 2; round++) await push({ muninn: first });
    await first.stop();
    await flipByte({ dataDirectory });
    for (const flags of [["-ingester.wal.on-corruption=quarantine"], []]) {
      await using muninn = await start(noCompactor, ...flags);
      assert.match((await samples(muninn)).warning, /samples from before .* may be missing/);
      await muninn.stop();
    }
  });

  await t.test("it warns if its WAL was truncated between two records", async () => {
    await wipe({ dataDirectory });
    await using first = await start(noCompactor);
    await push({ muninn: first });
    const last = (await segments({ dataDirectory })).at(-1) ?? "";
    const { size } = await stat(last);
    await push({ muninn: first });
    await first.stop("SIGKILL");
    await truncate(last, size);
    for (const grace of ["10m", "3h"]) {
      await using muninn = await start(noCompactor, `-validation.create-grace-period=${grace}`);
      assert.match((await samples(muninn)).warning, /samples from before .* may be missing/);
      // A lost sample may be as far ahead of its arrival as the grace period allows.
      const { warning } = await get(muninn, `query?query=m&time=${Date.now() / 1000 + 7200}`);
      assert.equal(warning.includes("may be missing"), grace === "3h");
      await muninn.stop();
    }
  });

  await t.test("remote read fails if a meta.json is corrupt", async () => {
    await wipe({ dataDirectory });
    await rm(join(bucket, TENANT, "bucket-index.json.gz"));
    const [block = ""] = (await readdir(join(bucket, TENANT))).filter(
      ({ length }) => length === 26,
    );
    await writeFile(join(bucket, TENANT, block, "meta.json"), "{");
    await using muninn = await start(noCompactor);
    const { status, body } = await remoteRead(muninn);
    assert.equal(status, 503);
    assert.match(body, new RegExp(`samples of block ${block} may be missing`));
  });
});
