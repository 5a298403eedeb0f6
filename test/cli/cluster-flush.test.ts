/** One request flushes a cluster, and the tools that promise everything send it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { CommandMachine } from "../../src/cli/command.ts";
import { flushOf } from "../../src/cli/tool/bucket/flush.ts";
import { exportTenant } from "../../src/cli/tool/export/exporter.ts";
import { tool } from "../../src/cli/tool/tool.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { adopt } from "../../src/replication/adoption.ts";
import type { HttpRequest } from "../../src/sys/http-client.ts";
import { during, newApp, push } from "../app/app-fixture.ts";
import {
  addressOf,
  blocksOf,
  copy,
  HOUR_MS,
  MISSING,
  newSite,
  TENANT,
} from "../app/bucket-fixture.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import type { TestClock } from "../testkit/test-clock.ts";

/** Its requests reach only the servers at `urls`. */
function machineOf(clock: TestClock, fileSystem: MemoryFileSystem, urls: readonly string[]) {
  const lines: string[] = [];
  const print = (line: string): void => void lines.push(line);
  const request = async ({ url, method }: HttpRequest) => {
    if (!urls.some((one) => url.startsWith(`${one}/`))) throw new Error("connect ECONNREFUSED");
    const response = await fetch(url, { method });
    return { status: response.status, body: await response.text() };
  };
  const machine: CommandMachine = {
    clock,
    fileSystem,
    env: {},
    http: { request },
    out: print,
    err: print,
  };
  return { machine, lines };
}

test("one request flushes every ingester, or names those that it could not [slow]", async () => {
  const site = newSite();
  const [bucket, copied] = [site.newBucket(), site.newBucket()];
  const join = ["a", "b", "c"].map((id) => addressOf(id));
  const launch = (id: string) => site.launch(bucket, { endpoint: "s3:443", member: { id, join } });
  const [a, b, c] = [launch("a"), launch("b"), launch("c")];
  await during(site.clock, Promise.all([a, b, c].map(({ app }) => app.start())));
  await site.clock.advance(5000);
  const pushToAll = async (): Promise<void> => {
    await a.push();
    await site.clock.advance(1000);
  };
  const { machine } = machineOf(site.clock, new MemoryFileSystem(), [a.app.parts.http?.url ?? ""]);
  const flush = (await flushOf({}, machine)) ?? assert.fail();
  await pushToAll();
  assert.equal(await during(site.clock, flush(bucket, TENANT)), undefined);
  assert.equal((await blocksOf(bucket)).length, 3);

  await pushToAll();
  await copy(bucket, copied);
  assert.match((await during(site.clock, flush(copied))) ?? "", /could not be flushed/);
  assert.equal((await blocksOf(bucket)).length, 6);

  await pushToAll();
  await c.stop();
  const { status, body } = await a.call("/ingester/flush-all", { method: "POST" }, "");
  assert.equal(status, 503, body);
  assert.match(body, /these have not flushed: c \(/);
  assert.equal((await blocksOf(bucket)).length, 8);
});

test("an export and a backup have the samples that were not flushed, or fail [slow]", async () => {
  const disk = new MemoryFileSystem();
  const { app, server, clock } = newApp({ disk });
  await during(clock, app.start());
  const run = async (urls: readonly string[], ...words: string[]): Promise<string> => {
    const { machine, lines } = machineOf(clock, disk, urls);
    const flag = `-blocks-storage.filesystem.dir=${defaultConfig().storage.filesystem.dir}`;
    return `${await during(clock, tool([...words, flag], machine))} ${lines.join("\n")}`;
  };
  const pushOne = async (): Promise<void> => {
    await clock.advance(1000);
    assert.equal((await during(clock, push(server, TENANT, clock.nowMs()))).status, 200);
  };
  const backUp = ["bucket", "copy", "--backup", "--to=/backup"];
  await pushOne();
  assert.match(await run([server.url], "export", TENANT, "/a"), /^0 .*: 1 samples/s);
  await pushOne();
  assert.match(
    await run([], "export", TENANT, "/b"),
    /^1 .*only the ingesters have.*--url.*: 1 samples/s,
  );
  assert.match(await run([], "export", TENANT, "/c", "--no-flush"), /^0 .*: 1 samples/s);
  assert.match(await run([], ...backUp), /^1 .*the backup lacks samples that only the ingesters/s);
  assert.match(await run([server.url], ...backUp), /^0 .*ok: 2 blocks, of which 1 was copied/s);
  assert.match(await run([], "export", TENANT, "/d"), /^0 .*: 2 samples/s);
});

test("an export fails while the bucket lacks blocks that it had, also after a stop [slow]", async () => {
  const site = newSite();
  const [first, second] = [site.newBucket(), site.newBucket()];
  const before = await site.start(first);
  await before.upload();
  await before.stop();
  for (const ulid of await before.localBlocks())
    await before.disk.removeDirectory(`${defaultConfig().tsdb.dir}/${TENANT}/${ulid}`);
  await site.clock.advance(HOUR_MS);
  const sinceMs = site.clock.nowMs();
  const after = await site.start(second, { disk: before.disk });
  await after.upload();
  await after.upload("other");
  const urls = [after.app.parts.http?.url ?? ""];
  const run = async (tenant = TENANT, minTimeMs = -Infinity): Promise<string> => {
    const files = new MemoryFileSystem();
    const { machine, lines } = machineOf(site.clock, files, urls);
    const job = {
      bucket: second,
      whole: second,
      tenant,
      matchers: [],
      range: { minTimeMs, maxTimeMs: Infinity },
      onlyExpired: false,
      flush: await flushOf({}, machine),
      directory: "/out",
      scratch: { files, newPath: () => "/out/tmp", collectGarbage: () => undefined },
    };
    return `${await during(site.clock, exportTenant(job, machine))} ${lines.join("\n")}`;
  };
  assert.match((await after.read()).warning, MISSING);
  assert.match(await run(), /^1 .*lacks blocks that it had.*: 1 samples/s);
  assert.match(await run(TENANT, sinceMs), /^0 /);
  assert.match(await run("other"), /^0 /);
  await after.stop();
  assert.match(await run(), /^1 .*lacks blocks that it had/s);
  await site.clock.advance(1000);
  await adopt(second, {});
  assert.match(await run(), /^0 /);
  const again = await site.start(second, { disk: before.disk });
  await again.upload();
  assert.match(await run(), /^0 .*: 2 samples/s);
});
