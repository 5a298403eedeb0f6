/** A run on the wrong bucket costs no data, whatever was deleted in either. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { globSync } from "node:fs";
import { cp, mkdir, readFile, rm, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { Cluster } from "./harness/cluster.ts";
import {
  assertComplete,
  get,
  push,
  restartOf,
  SERIES,
  samples,
  TENANT,
  TIMEOUT_MS,
  three,
  wipe,
} from "./harness/completeness.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { buildRelease, unlessHistory } from "./upgrade/release.ts";

const RULES = "/prometheus/config/v1/rules/ns";

const bucketFlag = (root: string, name: string): string =>
  `-blocks-storage.filesystem.dir=${join(root, name)}`;

function start(root: string, disk: string, bucket: string, flags: string[] = []): Promise<Muninn> {
  return Muninn.start({
    dataDirectory: join(root, disk),
    flags: [bucketFlag(root, bucket), ...flags],
  });
}

const DELETE = {
  tenant: { path: "/compactor/delete_tenant", status: 200 },
  series: { path: "/prometheus/api/v1/admin/tsdb/delete_series?match[]=m", status: 204 },
};

/** Another installation, which has deleted its tenant of the same name, or its series, and kept another. */
async function writeStaging(root: string, { path, status } = DELETE.tenant): Promise<void> {
  await using muninn = await start(root, "staging-disk", "staging", ["-admin-api.enabled=true"]);
  await push({ muninn });
  await muninn.deliver("kept", [
    {
      labels: { __name__: "m" },
      samples: [{ timestampMs: Date.now() - 3 * 86_400_000, value: 1 }],
    },
  ]);
  await muninn.flush();
  assert.equal((await muninn.request(path, { method: "POST", tenant: TENANT })).status, status);
  await muninn.stop();
}

async function untilComplete(muninn: Muninn, count: number): Promise<void> {
  await pollUntil(
    "no warning",
    TIMEOUT_MS,
    async () => (await samples(muninn)).warning === "" || undefined,
  );
  await assertComplete([{ muninn }], count);
}

test("a single process on another installation's bucket deletes nothing of either", async () => {
  await using folder = await temporaryFolder("foreign");
  const root = folder.path;
  const flags = [
    `-ruler-storage.filesystem.dir=${join(root, "rules")}`,
    "-compactor.blocks-retention-period=1d",
    "-compactor.cleanup-interval=1s",
  ];
  await using first = await start(root, "disk", "right", flags);
  await push({ muninn: first });
  await first.flush();
  await push({ muninn: first });
  const body = "name: g\nrules: [{record: a, expr: vector(1)}]";
  assert.equal((await first.request(RULES, { method: "POST", tenant: TENANT, body })).status, 202);
  await first.stop();
  await writeStaging(root);

  await using wrong = await start(root, "disk", "staging", flags);
  await pollUntil(
    "retention to pause",
    TIMEOUT_MS,
    async () =>
      /deletion_paused\{user="kept",reason="settings"\} 1/.exec(
        (await wrong.request("/metrics")).body,
      ) ?? undefined,
  );
  await wrong.stop();
  assert.deepEqual(globSync(join(root, "staging/kept/*/deletion-mark.json")), []);

  await using back = await start(root, "disk", "right", flags);
  await untilComplete(back, 2 * SERIES);
  assert.match((await back.request(RULES, { tenant: TENANT })).body, /record: a/);
});

test("nor does a cluster, although it still has all its blocks on its disks", async () => {
  await using folder = await temporaryFolder("foreign");
  await using cluster = await Cluster.start({ all: 3, flags: [bucketFlag(folder.path, "right")] });
  const nodes = three(cluster);
  await push(nodes[0]);
  for (const { muninn } of nodes) await muninn.flush();
  await push(nodes[0]);
  await writeStaging(folder.path);
  const moveTo = async (bucket: string): Promise<void> => {
    await Promise.all(nodes.map((node) => node.stop()));
    for (const node of nodes) node.flags = [...node.flags, bucketFlag(folder.path, bucket)];
    await Promise.all(nodes.map((node) => node.start()));
    await cluster.settled();
  };
  await moveTo("staging");
  assert.match((await samples(nodes[0].muninn)).warning, /last used with another bucket/);
  await moveTo("right");
  for (const { muninn } of nodes) await untilComplete(muninn, 2 * SERIES);
});

test("samples that arrive on the wrong bucket outlive an old deletion in the right one", async () => {
  await using folder = await temporaryFolder("foreign");
  const records = join(folder.path, "right/__mimir_cluster/muninn-deleted-tenants");
  await mkdir(records, { recursive: true });
  await writeFile(join(records, `${TENANT}@${Date.now() - 86_400_000}`), "");
  await using first = await start(folder.path, "disk", "right");
  await first.deliver("other", [
    { labels: { __name__: "m" }, samples: [{ timestampMs: Date.now(), value: 1 }] },
  ]);
  await first.flush();
  await first.stop();
  await using wrong = await start(folder.path, "disk", "typo");
  await push({ muninn: wrong });
  await wrong.stop();
  await using back = await start(folder.path, "disk", "right");
  await untilComplete(back, SERIES);
});

const GROUP = {
  method: "POST",
  tenant: TENANT,
  body: "name: g\nrules: [{record: a, expr: up}]",
} as const;

async function heldNotice(muninn: Muninn): Promise<string> {
  const notice = new RegExp(
    `this data directory may have been last used[^"<]* data of ${TENANT};[^"<]*`,
  );
  const [text] = await pollUntil(
    "the notice of a hold",
    TIMEOUT_MS,
    async () => notice.exec((await muninn.request("/status")).body) ?? undefined,
  );
  const change = await muninn.request(`${RULES}/none`, { method: "DELETE", tenant: "other" });
  assert.equal(change.status, 503);
  assert.doesNotMatch(change.body, new RegExp(TENANT));
  return text;
}

for (const when of ["before its first upload", "on leaving the default directory"]) {
  test(`a process keeps its samples and rules on a foreign bucket ${when}`, async () => {
    await using folder = await temporaryFolder("foreign");
    const root = folder.path;
    const flags = [`-ruler-storage.filesystem.dir=${join(root, "rules")}`];
    const isDefault = when.includes("default");
    const own = (): Promise<Muninn> =>
      isDefault
        ? Muninn.start({ dataDirectory: join(root, "disk"), flags })
        : start(root, "disk", "right", flags);
    await using first = await own();
    await push({ muninn: first });
    if (isDefault) await first.flush();
    await push({ muninn: first });
    assert.equal((await first.request(RULES, GROUP)).status, 202);
    await first.stop();
    await writeStaging(root);

    await using wrong = await start(root, "disk", "staging", flags);
    await heldNotice(wrong);
    assert.match((await samples(wrong)).warning, /samples may be missing: .* another bucket/);
    await wrong.stop();

    await using back = await own();
    assert.equal((await samples(back)).count, 2 * SERIES);
    assert.match((await back.request(RULES, { tenant: TENANT })).body, /record: a/);
  });
}

test("a disk of 0.2.0 keeps its samples if the upgrade starts it on a foreign bucket", {
  skip: unlessHistory(),
}, async () => {
  await using folder = await temporaryFolder("foreign");
  const root = folder.path;
  await using old = await Muninn.start({
    dataDirectory: join(root, "disk"),
    flags: [bucketFlag(root, "right")],
    checkout: await buildRelease("0.2.0"),
  });
  await push({ muninn: old });
  await old.flush();
  await push({ muninn: old });
  await old.stop();
  await writeStaging(root);

  await using wrong = await start(root, "disk", "staging");
  await heldNotice(wrong);
  await wrong.stop();
  await using back = await start(root, "disk", "right");
  // The first bucket ID that the disk has seen is the wrong one's.
  const { count, warning } = await samples(back);
  assert.equal(count, 2 * SERIES);
  const [, record = ""] = /exchanged.* overwrite (\S+) in/.exec(warning) ?? assert.fail(warning);
  await writeFile(join(root, "right", record), "");
  await untilComplete(back, 2 * SERIES);
});

for (const release of ["0.1.0", "0.2.0"] as const) {
  test(`so does one of ${release} before its first upload`, { skip: unlessHistory() }, async () => {
    await using folder = await temporaryFolder("foreign");
    const root = folder.path;
    await using old = await Muninn.start({
      dataDirectory: join(root, "disk"),
      flags: [bucketFlag(root, "right")],
      checkout: await buildRelease(release),
    });
    await push({ muninn: old });
    await old.stop();
    await writeStaging(root);

    // Even its default directory may be left over from a trial.
    await cp(join(root, "staging"), join(root, "disk/blocks"), { recursive: true });
    await using wrong = await (release === "0.1.0"
      ? start(root, "disk", "staging")
      : Muninn.start({ dataDirectory: join(root, "disk") }));
    assert.match((await samples(wrong)).warning, /samples may be missing/);
    await heldNotice(wrong);
    await wrong.stop();
    await using back = await start(root, "disk", "right");
    assert.equal((await samples(back)).count, SERIES);
  });
}

for (const origin of ["registered", "adopted"]) {
  test(`${origin} rules outlive a foreign deletion of a tenant without local samples`, async () => {
    await using folder = await temporaryFolder("foreign");
    const root = folder.path;
    const flags = [`-ruler-storage.filesystem.dir=${join(root, "rules")}`];
    await using first = await start(root, "disk", "right", flags);
    assert.equal((await first.request(RULES, GROUP)).status, 202);
    const name = await pollUntil("rule storage to be registered", TIMEOUT_MS, async () =>
      globSync(join(root, "rules/__mimir_cluster/muninn-registration")).at(0),
    );
    await first.stop();
    if (origin === "adopted") await rm(name);
    await writeStaging(root);
    await using wrong = await start(root, "empty-disk", "staging", flags);
    await pollUntil(
      "the ruler to keep them",
      TIMEOUT_MS,
      async () =>
        /rule storage may have been last used.*would remove/.exec(
          (await wrong.request("/status")).body,
        ) ?? undefined,
    );
    await wrong.stop();
    await using back = await start(root, "disk", "right", flags);
    assert.match((await back.request(RULES, { tenant: TENANT })).body, /record: a/);
  });
}

/** A loop of links fails the check, as an outage does. */
async function failChecks(root: string): Promise<void> {
  const registered = join(root, "staging/__mimir_cluster/muninn-writers/registered");
  await rm(registered, { recursive: true });
  await symlink(registered, registered);
}

test("a separate querier warns until the ingester has checked the bucket", async () => {
  await using folder = await temporaryFolder("foreign");
  const root = folder.path;
  const flags = [bucketFlag(root, "right"), "-ingester.ring.replication-factor=1"];
  await using cluster = await Cluster.start({ ingesters: 1, distributors: 1, queriers: 1, flags });
  await push(cluster.distributors[0]!);
  await Promise.all(cluster.nodes.map((node) => node.stop()));
  await writeStaging(root);
  await failChecks(root);
  for (const node of cluster.nodes) node.flags = [...node.flags, bucketFlag(root, "staging")];
  await Promise.all(cluster.nodes.map((node) => node.start()));
  await cluster.settled();
  const { muninn } = cluster.targets("querier")[0]!;
  for (const path of ["query?query=m", "labels", "query_exemplars?query=m", "metadata"])
    assert.match((await get(muninn, path)).warning, /may be missing: .* has not confirmed/, path);
});

test("so do the peers of a former single process, which has the only copies", async () => {
  await using folder = await temporaryFolder("foreign");
  const root = folder.path;
  await using single = await start(root, "disk", "right");
  await push({ muninn: single });
  await single.stop();
  await writeStaging(root);
  await failChecks(root);
  await using cluster = await Cluster.start({
    all: 2,
    flags: [bucketFlag(root, "staging")],
    dataDirectories: { "all-1": join(root, "disk") },
  });
  const { muninn } = cluster.node("all-2");
  const assertWarns = async (): Promise<void> => {
    const { count, warning } = await samples(muninn);
    assert.equal(count, 0);
    assert.match(warning, /may be missing: .* has not confirmed/);
  };
  await assertWarns();
  await cluster.node("all-1").stop();
  await cluster.seen({ "all-1": "UNHEALTHY" });
  await assertWarns();
  await muninn.request("/ingester/ring?forget=all-1&force=true", { method: "POST" });
  await cluster.seen({ "all-1": undefined });
  await assertWarns();
});

for (const [kind, deletion] of Object.entries(DELETE)) {
  test(`so do the peers of one whose other copy was lost, and repair waits for it (${kind})`, async () => {
    await using folder = await temporaryFolder("foreign");
    const root = folder.path;
    await using cluster = await Cluster.start({ all: 3, flags: [bucketFlag(root, "right")] });
    const [unchecked, lost, absent] = three(cluster);
    await absent.stop();
    await push(unchecked);
    await Promise.all([unchecked.stop(), lost.stop()]);
    await wipe(lost);
    await writeStaging(root, deletion);
    const [name = ""] = globSync(join(unchecked.dataDirectory, "*/~registration"));
    const hash = createHash("sha256").update(await readFile(name));
    const registered = join(root, "staging/__mimir_cluster/muninn-writers/registered");
    const key = join(registered, hash.digest("hex").slice(0, 16));
    await symlink(key, key);
    for (const node of cluster.nodes) node.flags = [...node.flags, bucketFlag(root, "staging")];
    await Promise.all(cluster.nodes.map((node) => node.start()));
    await cluster.settled();
    const reasons = await pollUntil("repair to wait or end", TIMEOUT_MS, async () => {
      const { verdict, reasons: all } = await restartOf(absent);
      return verdict === "safe" || /on hold|not confirmed/.test(all.join())
        ? all.join()
        : undefined;
    });
    assert.match(reasons, /all-1 has not confirmed/);
    assert.match((await samples(absent.muninn)).warning, /may be missing: .* has not confirmed/);
  });
}

for (const choice of ["keep", "apply"]) {
  test(`an adopted bucket's deletion waits until the operator chooses to ${choice}`, async () => {
    await using folder = await temporaryFolder("foreign");
    const root = folder.path;
    await using first = await start(root, "disk", "right");
    await push({ muninn: first });
    await first.flush();
    await first.stop();
    await writeStaging(root);

    await using moved = await start(root, "disk", "staging");
    const own = join(root, "staging/__mimir_cluster");
    const record = await pollUntil("the record of the exchange", TIMEOUT_MS, async () =>
      globSync(join(own, "muninn-writers/bucket-*.json")).at(0),
    );
    await writeFile(record, "");
    const notice = await heldNotice(moved);
    if (choice === "keep") {
      // The records are listed every 10 s, and the deletions every 5 s.
      await setTimeout(16_000);
      await rm(join(root, "staging", TENANT, "markers/tenant-deletion-mark.json"));
      await rm(join(own, "muninn-deleted-tenants"), { recursive: true });
    } else await writeFile(join(root, "staging", /empty object (\S+)/.exec(notice)?.[1] ?? ""), "");
    // The other installation's samples reappear too.
    const expected = choice === "keep" ? 2 * SERIES : 0;
    await pollUntil("the hold to end", TIMEOUT_MS, async () => {
      const { count, warning } = await samples(moved);
      return (warning === "" && count === expected) || undefined;
    });
  });
}

test("a bucket made from a backup is another one, and gets no uploads that it would delete", async () => {
  await using folder = await temporaryFolder("foreign");
  const root = folder.path;
  await using first = await Muninn.start({ dataDirectory: join(root, "disk") });
  await push({ muninn: first });
  await first.flush();
  const filter = (path: string): boolean => !/muninn-(bucket-id|writers)|~muninn\./.test(path);
  await cp(join(root, "disk/blocks"), join(root, "copy"), { recursive: true, filter });
  await push({ muninn: first });
  await first.stop();
  await using staging = await start(root, "staging-disk", "copy", ["-admin-api.enabled=true"]);
  const path = "/prometheus/api/v1/admin/tsdb/delete_series?match[]=m";
  assert.equal((await staging.request(path, { method: "POST", tenant: TENANT })).status, 204);
  await staging.stop();

  await using wrong = await start(root, "disk", "copy");
  await heldNotice(wrong);
  assert.match((await samples(wrong)).warning, /samples may be missing/);
  await assert.rejects(wrong.flush());
  assert.equal(globSync(join(root, "copy", TENANT, "*/meta.json")).length, 1);
  await rm(join(root, "copy", TENANT, "series-deletions.json"));
  await pollUntil("all samples", TIMEOUT_MS, async () =>
    (await samples(wrong)).count === 2 * SERIES ? true : undefined,
  );
});
