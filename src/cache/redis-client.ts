/** The Redis that operators have: one server, servers that sentinels watch, or a cluster. The library is loaded when it is wanted. */
import type { Cluster, Redis } from "ioredis";
import { errorMessage } from "../base/errors.ts";
import { type CacheClient, type CacheTls, tlsOptions } from "./cache-client.ts";
import { deferredClient } from "./deferred-client.ts";

export interface RedisClientOptions {
  /** A server or members of a cluster, or the sentinels if `masterName` is set. */
  readonly endpoints: readonly RedisEndpoint[];
  readonly masterName: string;
  readonly username: string;
  readonly password: string;
  /** Empty: `username` and `password`, if the sentinels ask for a password. */
  readonly sentinelUsername: string;
  readonly sentinelPassword: string;
  readonly database: number;
  readonly connectTimeoutMs: number;
  readonly commandTimeoutMs: number;
  readonly tls?: CacheTls | undefined;
}

export interface RedisEndpoint {
  readonly host: string;
  readonly port: number;
}

const RECONNECT_MAX_MS = 5_000;

/**
 * Resolves when it is known whether there is a connection; later ones are found in the background.
 * Calls reject at once while there is none.
 */
export async function openRedis(options: RedisClientOptions): Promise<CacheClient> {
  const ioredis = await import("ioredis");
  const connection = connectionOptions(options);
  const { endpoints, masterName } = options;
  if (masterName !== "") return wrap(viaSentinels(ioredis.Redis, options));
  const openCluster = (): Promise<CacheClient> =>
    wrap(
      new ioredis.Cluster([...endpoints], {
        redisOptions: connection,
        enableAutoPipelining: true,
        enableOfflineQueue: false,
        clusterRetryStrategy: retry,
        slotsRefreshTimeout: options.connectTimeoutMs,
        // By default a name is replaced by its address, which the certificate does not have.
        ...(options.tls && { dnsLookup: (name, done) => done(null, name) }),
      }),
    );
  const [endpoint] = endpoints;
  if (endpoint === undefined || endpoints.length > 1) return openCluster();
  const server = await wrap(
    new ioredis.Redis({ ...connection, ...endpoint, retryStrategy: retry }),
  );
  return clusterIfMoved(server, deferredClient(openCluster));
}

function retry(attempt: number): number {
  return Math.min(100 * 2 ** attempt, RECONNECT_MAX_MS);
}

/** One address may be a server or the way into a cluster. A cluster says so by redirecting a key. */
function clusterIfMoved(server: CacheClient, cluster: CacheClient): CacheClient {
  let isCluster = false;
  const call = async <Answer>(run: (client: CacheClient) => Promise<Answer>): Promise<Answer> => {
    try {
      if (!isCluster) return await run(server);
    } catch (error) {
      if (!isCluster && !errorMessage(error).startsWith("MOVED ")) throw error;
      isCluster = true;
      server.close();
    }
    return await run(cluster);
  };
  return {
    get: (key) => call((client) => client.get(key)),
    set: (key, value, ttlMs) => call((client) => client.set(key, value, ttlMs)),
    onError: (listener) => {
      server.onError(listener);
      cluster.onError(listener);
    },
    close: () => {
      server.close();
      cluster.close();
    },
  };
}

/**
 * Sentinels usually have the password and TLS of their master, but may have neither. They get the
 * master's credentials when they ask for some, and never in plain text if TLS is on.
 */
function viaSentinels(Client: typeof Redis, options: RedisClientOptions): Redis {
  const connection = connectionOptions(options);
  const { tls } = connection;
  const redis = new Client({
    ...connection,
    sentinels: [...options.endpoints],
    name: options.masterName,
    sentinelUsername: options.sentinelUsername,
    sentinelPassword: options.sentinelPassword,
    sentinelCommandTimeout: options.connectTimeoutMs,
    retryStrategy: retry,
    sentinelRetryStrategy: retry,
    ...(tls && { enableTLSForSentinelMode: true, sentinelTLS: tls }),
  });
  const used = redis.options;
  redis.on("sentinelError", (error: unknown) => {
    const isExposed = tls !== undefined && used.sentinelTLS === undefined;
    if (used.sentinelPassword || isExposed || !errorMessage(error).includes("NOAUTH")) return;
    used.sentinelUsername = options.username;
    used.sentinelPassword = options.password;
  });
  redis.on("error", ({ message }: Error) => {
    if (used.sentinelPassword || !message.startsWith("All sentinels are unreachable")) return;
    used.sentinelTLS = used.sentinelTLS === undefined ? tls : undefined;
  });
  return redis;
}

function connectionOptions(options: RedisClientOptions) {
  const { username, password, database, tls } = options;
  return {
    ...(username === "" ? {} : { username }),
    ...(password === "" ? {} : { password }),
    db: database,
    connectTimeout: options.connectTimeoutMs,
    commandTimeout: options.commandTimeoutMs,
    // A command's timeout leaves a silent connection open. One slow reply is no reason to drop it.
    socketTimeout: options.commandTimeoutMs + options.connectTimeoutMs,
    // After a switchover the address leads to the new primary, but this connection still to the old one.
    reconnectOnError: ({ message }: Error) => /^(?:READONLY|MASTERDOWN) /.test(message),
    // A read must not wait for a server that is away.
    enableOfflineQueue: false,
    maxRetriesPerRequest: 0,
    autoResendUnfulfilledCommands: false,
    // The keys of one read go out together, and in a cluster each to its server.
    enableAutoPipelining: true,
    connectionName: "muninn",
    ...(tls === undefined ? {} : { tls: tlsOptions(tls) }),
  };
}

/** Resolves when there is a connection, or none for now: the first call would find none in any case. */
async function wrap(redis: Redis | Cluster): Promise<CacheClient> {
  let listener: (error: Error) => void = () => undefined;
  await new Promise<void>((resolve) => {
    redis.once("ready", resolve);
    // Without a listener ioredis prints errors by itself.
    redis.on("error", (error: Error) => {
      listener(error);
      resolve();
    });
  });
  return {
    get: async (key) => {
      const found = await redis.getBuffer(key);
      // Parts of a Buffer share its memory, also those that `slice` gives; readers count on copies.
      return found && new Uint8Array(found.buffer, found.byteOffset, found.length);
    },
    set: async (key, value, ttlMs) => {
      await redis.set(key, Buffer.from(value.buffer, value.byteOffset, value.length), "PX", ttlMs);
    },
    onError: (told) => {
      listener = told;
    },
    close: () => redis.disconnect(),
  };
}

/** "redis:6379,other:6379"; the port may be left out. Undefined: it is none. */
export function parseEndpoints(text: string): readonly RedisEndpoint[] | undefined {
  const endpoints = text.split(",").map((part) => {
    const match = /^(?:\[([0-9a-fA-F:]+)\]|([^:\s]+))(?::(\d{1,5}))?$/.exec(part.trim());
    const host = match?.[1] ?? match?.[2];
    const port = Number(match?.[3] ?? REDIS_PORT);
    return host === undefined || port > 65_535 ? undefined : { host, port };
  });
  return endpoints.includes(undefined) ? undefined : (endpoints as RedisEndpoint[]);
}

const REDIS_PORT = 6379;
