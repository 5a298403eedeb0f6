/**
 * One Memcached server, by its text protocol: https://github.com/memcached/memcached/blob/master/doc/protocol.txt
 * The library is loaded when it is wanted. It carries text only, so values are stored in base64.
 */
import { hash } from "node:crypto";
import { errorMessage } from "../base/errors.ts";
import { type CacheClient, type CacheTls, tlsOptions } from "./cache-client.ts";
import type { MemcachedServer } from "./memcached-servers.ts";

export interface MemcachedClientOptions {
  readonly server: MemcachedServer;
  readonly connectTimeoutMs: number;
  readonly commandTimeoutMs: number;
  readonly tls?: CacheTls | undefined;
}

/** A longer time is read as a Unix timestamp, which is long past. */
const TTL_SECONDS_MAX = 30 * 86_400;
const PENDING_COMMANDS_MAX = 25_000;
/** The server's item header, the key and our entry header, generously. */
const ITEM_OVERHEAD_BYTES = 256;

/** The largest value that fits an item of this size; 0 is no limit. */
export function valueBytesMax(itemBytesMax: number): number {
  if (itemBytesMax === 0) return Number.POSITIVE_INFINITY;
  return Math.floor((itemBytesMax - ITEM_OVERHEAD_BYTES) * 0.75);
}

export async function openMemcached(options: MemcachedClientOptions): Promise<CacheClient> {
  const { MemcacheNode } = await import("memcache");
  const { server, tls } = options;
  const isAddress = /^[\d.]+$|:/.test(server.name);
  const serverName = tls?.serverName ?? (isAddress ? undefined : server.name);
  const node = new MemcacheNode(server.host, server.port, {
    maxPendingCommands: PENDING_COMMANDS_MAX,
    ...(tls && { tls: tlsOptions({ ...tls, serverName }) }),
  });
  // Commands reject with the same errors.
  node.on("error", () => undefined);
  let isClosed = false;
  const connected = async (): Promise<void> => {
    if (isClosed) throw new Error("the cache is closed");
    if (node.isConnected()) return;
    node.timeout = options.connectTimeoutMs;
    await node.connect();
    node.timeout = options.commandTimeoutMs;
  };
  return {
    get: async (key) => {
      await connected();
      const found: unknown = await node.command(`get ${itemKey(key)}`, { isMultiline: true });
      // A copy: small Buffers share a pool.
      return Array.isArray(found) ? new Uint8Array(Buffer.from(String(found[0]), "base64")) : null;
    },
    set: async (key, value, ttlMs) => {
      await connected();
      const data = Buffer.from(value.buffer, value.byteOffset, value.length).toString("base64");
      const seconds = Math.min(TTL_SECONDS_MAX, Math.max(1, Math.ceil(ttlMs / 1000)));
      try {
        await node.command(`set ${itemKey(key)} 0 ${seconds} ${data.length}`, { data });
      } catch (error) {
        // The server is well, and must not be paused for this.
        if (!errorMessage(error).includes("object too large")) throw error;
      }
    },
    onError: () => undefined,
    close: () => {
      isClosed = true;
      void node.disconnect();
    },
  };
}

/** Keys may have 250 bytes and no spaces or control characters; ours contain users' queries. */
function itemKey(key: string): string {
  return `muninn:${hash("sha256", key, "base64url")}`;
}
