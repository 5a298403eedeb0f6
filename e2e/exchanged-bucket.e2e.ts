/** Queries warn when all ingesters have changed to a bucket that may lack earlier blocks. */
import assert from "node:assert/strict";
import { cp, rename, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { Cluster } from "./harness/cluster.ts";
import { ClusterNode, type NodePlace } from "./harness/cluster-node.ts";
import {
  assertComplete,
  FLUSH_ON_SHUTDOWN,
  get,
  push,
  remoteRead,
  SERIES,
  samples,
  TENANT,
  TIMEOUT_MS,
  three,
  wipe,
} from "./harness/completeness.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { type Answer, Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";

const EXCHANGED = /the bucket was emptied or exchanged.* overwrite (\S+) in the bucket/;

function untilWarning(muninn: Muninn, text: RegExp): Promise<RegExpExecArray> {
  return pollUntil(
    `the warning ${text}`,
    TIMEOUT_MS,
    async () => text.exec((await samples(muninn)).warning) ?? undefined,
  );
}

function deleteTenant(muninn: Muninn): Promise<Answer> {
  return muninn.request("/compactor/delete_tenant", { method: "POST", tenant: TENANT });
}

test("a single process whose bucket is exchanged", async (t) => {
  await using folder = await temporaryFolder("exchanged");
  const at = (...path: string[]): string => join(folder.path, ...path);
  const dataDirectory = at("data");
  const start = (bucket: string): Promise<Muninn> =>
    Muninn.start({
      dataDirectory,
      flags: [`-blocks-storage.filesystem.dir=${at(bucket)}`, FLUSH_ON_SHUTDOWN],
    });
  await using first = await start("right");
  await push({ muninn: first });
  await first.stop();
  // Now only the bucket has those samples.
  await wipe({ dataDirectory });
  await using second = await start("right");
  await second.stop();

  await t.test("warns of earlier times only, also after a restart", async () => {
    for (const pushes of [1, 2]) {
      await using muninn = await start("typo");
      await push({ muninn });
      const { count, warning } = await samples(muninn);
      assert.equal(count, pushes * SERIES);
      assert.match(warning, EXCHANGED);
      assert.equal((await remoteRead(muninn)).status, 503);
      const warningIn = async (minutes: number): Promise<string> =>
        (await get(muninn, `query?query=m[1s]&time=${Date.now() / 1000 + 60 * minutes}`)).warning;
      // The earlier bucket may have samples from the future.
      assert.match(await warningIn(8), EXCHANGED);
      assert.equal(await warningIn(17), "");
      const deletion = await deleteTenant(muninn);
      assert.equal(deletion.status, 503);
      assert.match(deletion.body, EXCHANGED);
      const { body: page } = await muninn.request("/status");
      assert.match(page, EXCHANGED);
      assert.match(page, /This may be the wrong bucket/);
      await muninn.stop();
    }
  });

  await t.test("is complete on the original bucket, and on a whole copy", async () => {
    await using back = await start("right");
    await assertComplete([{ muninn: back }], 3 * SERIES);
    await back.stop();
    await cp(at("right"), at("copy"), { recursive: true });
    await using muninn = await start("copy");
    await assertComplete([{ muninn }], 3 * SERIES);
    await muninn.stop();
  });

  await t.test("notices that it is emptied, and warns until the record is ended", async () => {
    await using muninn = await start("copy");
    for (const name of [TENANT, "__mimir_cluster"]) await rename(at("copy", name), at(name));
    await muninn.flush();
    const [, key = ""] = await untilWarning(muninn, EXCHANGED);
    await pollUntil("the record", TIMEOUT_MS, () => stat(at("copy", key)).catch(() => undefined));
    await writeFile(at("copy", key), "");
    await untilWarning(muninn, /^$/);
    await muninn.stop();
    await using again = await start("copy");
    await assertComplete([{ muninn: again }], 2 * SERIES);
  });
});

test("a cluster warns while all its members have another bucket", async () => {
  await using folder = await temporaryFolder("exchanged");
  const [bucket, aside] = [join(folder.path, "bucket"), join(folder.path, "aside")];
  await using cluster = await Cluster.start({
    all: 3,
    flags: [`-blocks-storage.filesystem.dir=${bucket}`],
  });
  const nodes = three(cluster);
  await push(nodes[0]);
  for (const { muninn } of nodes) await muninn.flush();
  await Promise.all(nodes.map((node) => node.stop()));
  await rename(bucket, aside);
  await Promise.all(nodes.map((node) => node.start()));
  await cluster.settled();
  await push(nodes[0]);
  for (const { muninn } of nodes) await muninn.flush();
  for (const { muninn } of nodes) assert.match((await samples(muninn)).warning, EXCHANGED);

  await Promise.all(nodes.map((node) => node.stop()));
  await rm(bucket, { recursive: true });
  await rename(aside, bucket);
  await Promise.all(nodes.map((node) => node.start()));
  await cluster.settled();
  for (const { muninn } of nodes) await untilWarning(muninn, /^$/);
  await assertComplete(nodes, 2 * SERIES);
});

test("a restored backup, which has no ID, is remembered before the first upload", async () => {
  await using folder = await temporaryFolder("exchanged");
  const start = (disk: string, bucket: string): Promise<Muninn> =>
    Muninn.start({
      dataDirectory: join(folder.path, disk),
      flags: [`-blocks-storage.filesystem.dir=${join(folder.path, bucket)}`, FLUSH_ON_SHUTDOWN],
    });
  await using first = await start("old", "right");
  await push({ muninn: first });
  await first.stop();
  await rm(join(folder.path, "right", "__mimir_cluster"), { recursive: true });
  await using restored = await start("new", "right");
  await assertComplete([{ muninn: restored }], SERIES);
  await restored.stop();
  await using muninn = await start("new", "typo");
  assert.match((await samples(muninn)).warning, EXCHANGED);
});

test("a deletion right after the bucket is exchanged under a process is refused", async () => {
  await using folder = await temporaryFolder("exchanged");
  const at = (...path: string[]): string => join(folder.path, ...path);
  await using muninn = await Muninn.start({
    dataDirectory: at("data"),
    flags: [`-blocks-storage.filesystem.dir=${at("bucket")}`],
  });
  await push({ muninn });
  await muninn.flush();
  for (const name of [TENANT, "__mimir_cluster"]) await rename(at("bucket", name), at(name));
  const { status, body } = await deleteTenant(muninn);
  assert.equal(status, 503);
  assert.match(body, EXCHANGED);
});

test("a compactor accepts a deletion only once it has heard from the cluster", async () => {
  await using folder = await temporaryFolder("exchanged");
  const [own, seed] = [await ClusterNode.freePlace(), await ClusterNode.freePlace()];
  const member = (target: string, place: NodePlace): ClusterNode =>
    new ClusterNode({
      name: target,
      target,
      place,
      dataDirectory: join(folder.path, target),
      flags: [
        `-blocks-storage.filesystem.dir=${join(folder.path, "bucket")}`,
        `-memberlist.join=${seed.host}:${seed.gossipPort}`,
      ],
    });
  await using compactor = member("compactor", own);
  await compactor.launch();
  const early = await pollUntil("a response", TIMEOUT_MS, () => deleteTenant(compactor.muninn));
  assert.equal(early.status, 503);
  await compactor.muninn.ready();
  const { status, body } = await deleteTenant(compactor.muninn);
  assert.equal(status, 503);
  assert.match(body, /memberlist\.join/);

  await using ingester = member("ingester", seed);
  await ingester.launch();
  await pollUntil("the deletion", TIMEOUT_MS, async () =>
    (await deleteTenant(compactor.muninn)).status === 200 ? true : undefined,
  );
});
