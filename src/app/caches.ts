/** The caches of this process, as the configuration describes them. */
import { addressText } from "../base/network.ts";
import type { Cache } from "../cache/cache.ts";
import type { CacheClient, CacheTls } from "../cache/cache-client.ts";
import { deferredClient } from "../cache/deferred-client.ts";
import { MemcachedCache } from "../cache/memcached-cache.ts";
import { openMemcached, valueBytesMax } from "../cache/memcached-client.ts";
import { MemoryCache } from "../cache/memory-cache.ts";
import { type CacheMetrics, countHits, newCacheMetrics } from "../cache/metrics.ts";
import { openRedis, parseEndpoints } from "../cache/redis-client.ts";
import {
  REMOTE_CACHE_DEFAULTS,
  RemoteCache,
  type RemoteCacheOptions,
} from "../cache/remote-cache.ts";
import type { Config } from "../config/config.ts";
import type { Context } from "../process/context.ts";

type CacheConfig = Config["storeGateway"]["indexCache"];

export class Caches {
  readonly #context: Context;
  readonly #metrics: CacheMetrics;
  readonly #opened: Cache[] = [];

  constructor(context: Context) {
    this.#context = context;
    this.#metrics = newCacheMetrics(context.registry);
  }

  /** For what comes from the bucket. Undefined where that is a directory: no memory is nearer than the system's own cache of files. */
  openForBucket(name: string, config: CacheConfig): Cache | undefined {
    const isNear = this.#context.config.storage.backend === "filesystem";
    return isNear && isInMemory(config) ? undefined : this.open(name, config);
  }

  /** `name`: in metrics and the log, "index-cache". Undefined: the configuration wants none. */
  open(name: string, config: CacheConfig): Cache | undefined {
    if (isInMemory(config) && config.inmemorySizeMaxBytes === 0) return undefined;
    const cache = this.#backend(name, config);
    this.#opened.push(cache);
    const metrics = this.#metrics;
    return {
      async get(keys) {
        const found = await cache.get(keys);
        countHits(metrics, name, found);
        return found;
      },
      set: (key, value, ttlMs) => cache.set(key, value, ttlMs),
      close: () => cache.close(),
    };
  }

  async close(): Promise<void> {
    for (const cache of this.#opened.splice(0)) await cache.close();
  }

  #backend(name: string, config: CacheConfig): Cache {
    if (config.backend === "redis") return this.#redis(name, config.redis);
    if (config.backend === "memcached") return this.#memcached(name, config.memcached);
    const sizeMaxBytes = config.inmemorySizeMaxBytes;
    const { clock, memory } = this.#context.machine;
    return new MemoryCache({ sizeMaxBytes }, clock, memory);
  }

  #redis(name: string, config: CacheConfig["redis"]): Cache {
    const options = {
      name,
      timeoutMs: config.readTimeoutMs,
      itemMaxBytes: config.maxItemSizeBytes,
    };
    return this.#remote(options, config.endpoint, async () =>
      openRedis({
        ...config,
        // The configuration was checked at start.
        endpoints: parseEndpoints(config.endpoint) ?? [],
        database: config.db,
        connectTimeoutMs: config.dialTimeoutMs,
        commandTimeoutMs: config.readTimeoutMs,
        tls: await this.#tls(config),
      }),
    );
  }

  #memcached(name: string, config: CacheConfig["memcached"]): Cache {
    const { clock, logger, network } = this.#context.machine;
    const { timeoutMs, connectTimeoutMs } = config;
    const options = { name, timeoutMs, itemMaxBytes: valueBytesMax(config.maxItemSizeBytes) };
    return new MemcachedCache(config.addresses, {
      clock,
      logger: logger.child({ component: "cache", cache: name }),
      resolver: network,
      open: (server) =>
        this.#remote(options, addressText(server), async () => {
          const tls = await this.#tls(config);
          return openMemcached({ server, connectTimeoutMs, commandTimeoutMs: timeoutMs, tls });
        }),
    });
  }

  #remote(
    options: Pick<RemoteCacheOptions, "name" | "timeoutMs" | "itemMaxBytes">,
    server: string,
    connect: () => Promise<CacheClient>,
  ): Cache {
    const { clock, logger } = this.#context.machine;
    return new RemoteCache(
      { ...REMOTE_CACHE_DEFAULTS, ...options },
      {
        client: deferredClient(connect),
        clock,
        logger: logger.child({ component: "cache", server }),
        metrics: this.#metrics,
      },
    );
  }

  async #tls(config: CacheConfig["redis" | "memcached"]): Promise<CacheTls | undefined> {
    if (!config.tlsEnabled) return undefined;
    const [ca, cert, key] = await Promise.all(
      [config.tlsCaPath, config.tlsCertPath, config.tlsKeyPath].map((path) => this.#pem(path)),
    );
    const serverName = config.tlsServerName === "" ? undefined : config.tlsServerName;
    return { ca, cert, key, serverName, insecureSkipVerify: config.tlsInsecureSkipVerify };
  }

  async #pem(path: string): Promise<string | undefined> {
    if (path === "") return undefined;
    return new TextDecoder().decode(await this.#context.machine.fileSystem.readFile(path));
  }
}

function isInMemory({ backend }: CacheConfig): boolean {
  return backend === "inmemory" || backend === "";
}
