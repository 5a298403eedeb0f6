/** A cache in a Redis of its own. */
import assert from "node:assert/strict";
import { Registry } from "prom-client";
import { temporaryFolder } from "../../e2e/harness/folder.ts";
import { freePort } from "../../e2e/harness/free-port.ts";
import { pollUntil } from "../../e2e/harness/poll.ts";
import { Program } from "../../e2e/harness/program.ts";
import type { CacheClient } from "../../src/cache/cache-client.ts";
import { newCacheMetrics } from "../../src/cache/metrics.ts";
import { openRedis } from "../../src/cache/redis-client.ts";
import { REMOTE_CACHE_DEFAULTS, RemoteCache } from "../../src/cache/remote-cache.ts";
import { SystemClock } from "../../src/sys/system-clock.ts";
import { MemoryLogger } from "../../test/testkit/loggers.ts";
import { REDIS_OPTIONS } from "../../test/testkit/redis-options.ts";

export class TestRedis implements AsyncDisposable {
  readonly cache: RemoteCache;
  readonly #client: CacheClient;
  readonly #open: AsyncDisposableStack;

  private constructor(client: CacheClient, open: AsyncDisposableStack) {
    this.#client = client;
    this.#open = open;
    this.cache = new RemoteCache(
      { ...REMOTE_CACHE_DEFAULTS, name: "bench" },
      {
        client,
        clock: new SystemClock(),
        logger: new MemoryLogger(),
        metrics: newCacheMetrics(new Registry()),
      },
    );
  }

  static async start(): Promise<TestRedis> {
    await using open = new AsyncDisposableStack();
    const folder = open.use(await temporaryFolder("redis"));
    const port = await freePort();
    const place = ["--bind", "127.0.0.1", "--port", `${port}`, "--dir", folder.path, "--save", ""];
    const program = new Program({ name: "redis", command: "redis-server", arguments: place });
    open.defer(async () => {
      await program.stop("SIGKILL");
    });
    const client = await openRedis({ ...REDIS_OPTIONS, endpoints: [{ host: "127.0.0.1", port }] });
    await pollUntil("Redis to answer", 30_000, async () => {
      assert.equal(await client.get("nothing"), null);
      return true;
    });
    return new TestRedis(client, open.move());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#client.close();
    await this.#open.disposeAsync();
  }
}
