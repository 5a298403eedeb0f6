/** The procedures of docs/operate/backup.md. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cp, mkdir, readdir, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { Cluster } from "./harness/cluster.ts";
import type { ClusterNode } from "./harness/cluster-node.ts";
import { get, pushValue, TIMEOUT_MS } from "./harness/completeness.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { push } from "./harness/installed.ts";
import { blocksOf } from "./harness/manual.ts";
import { ages, ManualSite, QUICK_COMPACTOR, untilAges } from "./harness/manual-site.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Api } from "./harness/query.ts";
import { unlessInstalled } from "./harness/requirements.ts";
import { LACKS_BLOCKS, runCure } from "./harness/warnings.ts";

const HOUR_MS = 3_600_000;

async function storedTimes(muninn: Muninn): Promise<number[]> {
  const series = await new Api(`${muninn.url}/prometheus`, "team-a").samples(
    "installed[7d]",
    Date.now(),
  );
  return [...series.values()].flatMap((samples) => [...samples.keys()]);
}

const skip = unlessInstalled("curl");
const [backUp, copyBack, accept] = blocksOf("operate/backup.md", "Back up and restore");

for (const disk of ["an empty disk", "the old disk"]) {
  test(`a backup restores everything up to the flush, on ${disk}`, { skip }, async () => {
    await using site = await ManualSite.create();
    await site.fillBucket([[3]]);
    await using original = await site.start();
    for (const days of [0.8, 0.1, 0.01]) await site.push(original, days);
    assert.match(await site.run(backUp), /ok: [1-9]\d* block/);
    await original.stop("SIGKILL");
    const copied = await readdir(site.at("backup"), { recursive: true });
    assert.doesNotMatch(copied.join(), /bucket-index|muninn-(bucket-id|clock|writers)/);
    // The backup's directory has an identity of its own.
    for (const name of await readdir(join(site.data, "blocks")))
      assert.ok(!name.startsWith("~muninn") || !copied.includes(name), name);

    if (disk === "an empty disk") {
      await rm(site.data, { recursive: true });
      // The package starts a server as soon as it is installed.
      await using installed = await site.start();
      await installed.stop();
    }
    await site.run(copyBack);
    await using restored = await site.start();
    const { days, warning } = await ages(restored);
    assert.deepEqual(days, [3, 0.8, 0.1, 0.01]);
    if (disk === "an empty disk") {
      assert.match(warning, LACKS_BLOCKS);
      const before = "/prometheus/api/v1/query?query=m[9d]+offset+5h";
      assert.doesNotMatch((await restored.request(before, { tenant: "team-a" })).body, /warnings/);
      assert.match((await ages(restored, "created-since")).warning, LACKS_BLOCKS);
      await site.run(accept);
      await untilAges(restored, days);
    } else assert.equal(warning, "");
    await site.push(restored, 0);
    assert.deepEqual((await ages(restored)).days, [3, 0.8, 0.1, 0.01, 0]);
  });
}

test("blocks that retention has deleted return from a backup", { skip }, async () => {
  await using site = await ManualSite.create();
  await site.fillBucket([[30], [3]]);
  await using original = await site.start(["-compactor.disabled-tenants=team-a"]);
  await site.run(backUp);
  await original.stop();
  await site.override("overrides:\n  team-a:\n    compactor_blocks_retention_period: 10d\n");
  await using muninn = await site.start([
    ...QUICK_COMPACTOR,
    "-compactor.deletion-delay=2ms",
    "-compactor.downsampling-enabled=false",
  ]);
  await pollUntil(
    "the old block to be deleted",
    TIMEOUT_MS,
    async () => (await muninn.metric("cortex_compactor_blocks_cleaned_total")) > 0 || undefined,
  );
  await untilAges(muninn, [3]);
  assert.match(await site.run(backUp), /^Moved 1 block /m);

  await site.override("overrides: {}\n");
  await pollUntil("the period to be corrected", TIMEOUT_MS, async () => {
    const { body } = await muninn.request("/runtime_config");
    return body.includes("team-a") ? undefined : true;
  });
  await site.run(blocksOf("operate/backup.md", "Restore single blocks")[0]);
  await untilAges(muninn, [30, 3]);
});

test("a snapshot of a running process's directory restores the head too, lock file and all", async () => {
  await using folder = await temporaryFolder("snapshot");
  const [data, snapshot] = [join(folder.path, "data"), join(folder.path, "snapshot")];
  const times = [Date.now() - 48 * HOUR_MS, Date.now()];
  await using original = await Muninn.start({ dataDirectory: data });
  await push(original.url, times.slice(0, 1));
  await original.flush();
  await push(original.url, times.slice(1));
  // Nothing changes during the copy, as in an atomic snapshot.
  original.program.signal("SIGSTOP");
  await cp(data, snapshot, { recursive: true });
  await using restored = await Muninn.start({ dataDirectory: snapshot });
  assert.deepEqual(await storedTimes(restored), times);
});

test("an ingester that kept its disk uploads its blocks again to a restored bucket", async () => {
  await using folder = await temporaryFolder("reupload");
  const [data, restored] = [join(folder.path, "data"), join(folder.path, "restored")];
  const times = [Date.now() - 4 * HOUR_MS];
  await using original = await Muninn.start({ dataDirectory: data });
  await push(original.url, times);
  await original.flush();
  await original.stop();

  const flags = [`-blocks-storage.filesystem.dir=${restored}`];
  await using survivor = await Muninn.start({ dataDirectory: data, flags });
  await survivor.flush();
  await survivor.stop();
  await using reader = await Muninn.start({ dataDirectory: join(folder.path, "empty"), flags });
  assert.deepEqual(await storedTimes(reader), times);
});

for (const kind of ["with its ID", "without its ID"]) {
  test(`restore a backup of the default bucket directory to a new path, ${kind}`, async () => {
    await using folder = await temporaryFolder("restore");
    const at = (path: string): string => join(folder.path, path);
    const nowMs = Date.now();
    const pushAged = async (muninn: Muninn, hours: number): Promise<void> =>
      assert.equal(await pushValue(muninn, hours, nowMs - hours * HOUR_MS), 200);
    const hoursOld = async (muninn: Muninn, range = "7d") => {
      type Data = { result: { values: [number, string][] }[] };
      const { data, warning } = await get<Data>(muninn, `query?query=m[${range}]`);
      return {
        hours: data.result.flatMap(({ values }) => values.map(([, v]) => Number(v))),
        warning,
      };
    };
    await using first = await Muninn.start({ dataDirectory: at("old") });
    await pushAged(first, 72);
    await first.flush();
    await first.stop();
    const filter = (path: string): boolean =>
      kind === "with its ID" || !/muninn-(bucket-id|writers)/.test(path);
    await cp(at("old/blocks"), at("restored"), { recursive: true, filter });
    await using second = await Muninn.start({ dataDirectory: at("old") });
    await pushAged(second, 48);
    await second.flush();
    await second.stop();
    // As after the local retention, only the bucket has those two blocks.
    await mkdir(at("data"));
    await rename(at("old/blocks"), at("data/blocks"));
    await using third = await Muninn.start({ dataDirectory: at("data") });
    await pushAged(third, 4);
    await third.flush();
    await pushAged(third, 0);
    await third.stop();

    const flags = [`-blocks-storage.filesystem.dir=${at("restored")}`];
    await rm(at("data/blocks"), { recursive: true });
    await using restored = await Muninn.start({ dataDirectory: at("data"), flags });
    const { hours, warning } = await hoursOld(restored);
    assert.deepEqual(hours, [72, 4, 0]);
    assert.match(warning, LACKS_BLOCKS);
    assert.deepEqual(await hoursOld(restored, "1d"), { hours: [4, 0], warning: "" });
    await runCure(warning, ...flags);
    await pollUntil(
      "the warning to end",
      TIMEOUT_MS,
      async () => (await hoursOld(restored)).warning === "" || undefined,
    );
    await restored.flush();
    await restored.stop();
    await using reader = await Muninn.start({ dataDirectory: at("empty"), flags });
    assert.deepEqual(await hoursOld(reader), { hours: [72, 4, 0], warning: "" });
  });
}

test("a snapshot of the bucket restores a deleted tenant, whose blocks the ingesters have dropped", async () => {
  await using folder = await temporaryFolder("undelete");
  const [bucket, snapshot] = [join(folder.path, "bucket"), join(folder.path, "snapshot")];
  await using cluster = await Cluster.start({
    all: 2,
    flags: [
      `-common.storage.filesystem.dir=${bucket}`,
      "-validation.create-grace-period=3h",
      "-memberlist.gossip-interval=40ms",
    ],
  });
  const onAll = (act: (node: ClusterNode) => Promise<unknown>) =>
    Promise.all(cluster.nodes.map(act));
  const first = cluster.node("all-1");
  // A new ring leaves only the time after its first hour to the ingesters.
  const timestampMs = Date.now() + 2 * HOUR_MS;
  await first.muninn.deliver("t", [
    { labels: { __name__: "m" }, samples: [{ timestampMs, value: 1 }] },
  ]);
  await onAll(({ muninn }) => muninn.flush());
  await onAll((node) => node.stop());
  // The ingestion stamp stays valid only if modification times are kept exactly.
  execFileSync("cp", ["-a", bucket, snapshot]);
  const usual = new Map(cluster.nodes.map((node) => [node, node.flags]));
  const quick = ["-compactor.deletion-delay=1s", "-compactor.cleanup-interval=1s"];
  for (const [node, flags] of usual) node.flags = [...flags, ...quick];
  await onAll((node) => node.start());

  await first.muninn.request("/compactor/delete_tenant", { method: "POST", tenant: "t" });
  await onAll(({ muninn }) =>
    pollUntil("the tenant to be dropped", 60_000, () =>
      muninn.program.output.includes("removed the data of a deleted tenant") ? true : undefined,
    ),
  );
  await onAll((node) => node.stop());
  await rm(bucket, { recursive: true });
  await rename(snapshot, bucket);
  for (const [node, flags] of usual) node.flags = flags;
  await onAll((node) => node.start());
  await cluster.settled();
  const found = await first.api("t").samples("m[1m]", timestampMs);
  assert.deepEqual([...found.values()], [new Map([[timestampMs, 1]])]);
});
