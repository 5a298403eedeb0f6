import { LRUCache } from "lru-cache";
import type { Clock } from "./clock.ts";

export interface TtlCacheOptions<Value> {
  readonly ttlMs: number;
  readonly entriesMax: number;
  readonly load: (key: string) => Promise<Value>;
  readonly onEvict?: (key: string) => void;
}

/** `load` with its results cached. Concurrent calls share one load, and a failure is not cached. */
export function withTtlCache<Value extends {}>(
  clock: Clock,
  { ttlMs, entriesMax, load, onEvict }: TtlCacheOptions<Value>,
): (key: string) => Promise<Value> {
  const cache = new LRUCache<string, Value>({
    max: entriesMax,
    // The library expires an entry after its TTL rather than at it, and never one that was set at time 0.
    ttl: ttlMs - 1,
    perf: { now: () => clock.monotonicMs() + 1 },
    ttlResolution: 0,
    // An eviction must not fail the request that waits for the entry.
    ignoreFetchAbort: true,
    fetchMethod: (key) => load(key),
    dispose: (_value, key, reason) => {
      if (reason === "evict") onEvict?.(key);
    },
  });
  return (key) => cache.forceFetch(key);
}
