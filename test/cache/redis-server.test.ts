/** The client library against a real server: connecting late, losing the connection, finding it again. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";
import { temporaryFolder } from "../../e2e/harness/folder.ts";
import { freePort } from "../../e2e/harness/free-port.ts";
import { pollUntil } from "../../e2e/harness/poll.ts";
import { Program } from "../../e2e/harness/program.ts";
import { unlessInstalled } from "../../e2e/harness/requirements.ts";
import { deferredClient } from "../../src/cache/deferred-client.ts";
import { newCacheMetrics } from "../../src/cache/metrics.ts";
import { openRedis } from "../../src/cache/redis-client.ts";
import { REMOTE_CACHE_DEFAULTS, RemoteCache } from "../../src/cache/remote-cache.ts";
import { SystemClock } from "../../src/sys/system-clock.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { REDIS_OPTIONS } from "../testkit/redis-options.ts";

const SECRET = "open sesame";

test("a cache goes on without its Redis, and with it again", {
  skip: unlessInstalled("redis-server"),
}, async () => {
  await using folder = await temporaryFolder("redis");
  const port = await freePort();
  const servers: Program[] = [];
  const start = (): Program => {
    const server = new Program({
      name: "redis",
      command: "redis-server",
      arguments: [
        ...["--bind", "127.0.0.1", "--port", String(port), "--dir", folder.path],
        ...["--save", "", "--requirepass", SECRET],
      ],
    });
    servers.push(server);
    return server;
  };
  const clock = new SystemClock();
  const cache = new RemoteCache(
    { ...REMOTE_CACHE_DEFAULTS, name: "test", timeoutMs: 2_000, cooldownMs: 50 },
    {
      client: deferredClient(() =>
        openRedis({
          ...REDIS_OPTIONS,
          endpoints: [{ host: "127.0.0.1", port }],
          password: SECRET,
        }),
      ),
      clock,
      logger: new MemoryLogger(),
      metrics: newCacheMetrics(new Registry()),
    },
  );
  const value = Uint8Array.from({ length: 100_000 }, (_, i) => i);
  const isKept = (key: string): Promise<true> =>
    pollUntil(`Redis to keep ${key}`, 30_000, async () => {
      cache.set(key, value, 60_000);
      const [found] = await cache.get([key]);
      if (found === undefined) return undefined;
      assert.deepEqual(found, value);
      return true;
    });
  try {
    assert.deepEqual(await cache.get(["a"]), [undefined]);
    const first = start();
    await isKept("a");
    await first.stop("SIGKILL");
    assert.deepEqual(await cache.get(["a"]), [undefined]);
    start();
    await isKept("b");
  } finally {
    for (const server of servers) {
      if (server.exit === undefined) await server.stop("SIGKILL");
    }
    await cache.close();
  }
});
