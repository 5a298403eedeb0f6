import assert from "node:assert/strict";
import { mkdir } from "node:fs/promises";
import { userInfo } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryFolder } from "./harness/folder.ts";
import { freePort } from "./harness/free-port.ts";
import { Muninn } from "./harness/muninn.ts";
import { Program } from "./harness/program.ts";
import { boundsFrom, writeBlocks } from "./harness/promtool-blocks.ts";
import { Api } from "./harness/query.ts";
import { unlessInstalled } from "./harness/requirements.ts";
import { startWarm } from "./harness/start-warm.ts";

const TENANT = "team-a";
const CACHES = {
  "index-cache": "-blocks-storage.bucket-store.index-cache",
  "chunks-cache": "-blocks-storage.bucket-store.chunks-cache",
  "results-cache": "-query-frontend.results-cache",
};

test("processes share every cache through Memcached, and do without it when it hangs or dies", {
  skip: unlessInstalled("promtool", "memcached"),
}, async () => {
  await using folder = await temporaryFolder("memcached");
  const ports = [await freePort(), await freePort()];
  const servers = ports.map((port) => {
    const words = ["-l", "127.0.0.1", "-p", `${port}`, "-u", userInfo().username];
    return new Program({ name: "memcached", command: "memcached", arguments: words });
  });
  const bucket = join(folder.path, "blocks");
  await mkdir(bucket);
  const bounds = boundsFrom(await writeBlocks(folder.path, join(bucket, TENANT)));
  const start = (life: string): Promise<Muninn> =>
    startWarm(TENANT, {
      dataDirectory: join(folder.path, life),
      flags: [
        `-blocks-storage.filesystem.dir=${bucket}`,
        `-compactor.disabled-tenants=${TENANT}`,
        "-query-frontend.cache-unaligned-requests=true",
        ...Object.values(CACHES).flatMap((flag) => [
          `${flag}.backend=memcached`,
          `${flag}.memcached.addresses=127.0.0.1:${ports[0]},dns+127.0.0.1:${ports[1]}`,
          `${flag}.memcached.timeout=2s`,
          `${flag}.memcached.connect-timeout=2s`,
        ]),
      ],
    });
  const ask = (muninn: Muninn, suffix = "") =>
    new Api(`${muninn.url}/prometheus`, TENANT).range(
      `max by (room) (temperature)${suffix}`,
      bounds,
    );
  try {
    await using first = await start("first");
    const expected = await ask(first);
    assert.equal(expected.result.length, 3);
    await using second = await start("second");
    assert.deepEqual(await ask(second), expected);
    // Another query over the same chunks.
    assert.deepEqual(await ask(second, " * 1"), expected);
    const { body } = await second.request("/metrics");
    for (const name of Object.keys(CACHES)) {
      assert.match(body, new RegExp(`^thanos_cache_hits_total\\{name="${name}"\\} [1-9]`, "m"));
    }
    for (const server of servers) server.signal("SIGSTOP");
    assert.deepEqual(await ask(second), expected);
    for (const server of servers) await server.stop("SIGKILL");
    assert.deepEqual(await ask(second, " + 0"), expected);
    assert.ok((await second.metric("thanos_cache_operation_failures_total")) > 0);
  } finally {
    for (const server of servers) if (server.exit === undefined) await server.stop("SIGKILL");
  }
});
