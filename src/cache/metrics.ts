import { Counter, Histogram, type Registry } from "prom-client";

/** Of all caches of a process, by their names, under the names that Mimir and Thanos have. */
export interface CacheMetrics {
  readonly requests: Counter<"name">;
  readonly hits: Counter<"name">;
  readonly operations: Counter<"name" | "operation">;
  readonly failures: Counter<"name" | "operation" | "reason">;
  readonly durationSeconds: Histogram<"name" | "operation">;
}

export function newCacheMetrics(registry: Registry): CacheMetrics {
  const registers = [registry];
  return {
    requests: new Counter({
      name: "thanos_cache_requests_total",
      help: "Entries requested from a cache.",
      labelNames: ["name"],
      registers,
    }),
    hits: new Counter({
      name: "thanos_cache_hits_total",
      help: "Entries requested from a cache that were hits.",
      labelNames: ["name"],
      registers,
    }),
    operations: new Counter({
      name: "thanos_cache_operations_total",
      help: "Calls to a cache server.",
      labelNames: ["name", "operation"],
      registers,
    }),
    failures: new Counter({
      name: "thanos_cache_operation_failures_total",
      help: "Calls to a cache server that failed or were skipped: `timeout`, `network`, `server-error`, `circuit-open` (skipped after recent failures), `queue-full`, `damaged` (corrupt entry).",
      labelNames: ["name", "operation", "reason"],
      registers,
    }),
    durationSeconds: new Histogram({
      name: "thanos_cache_operation_duration_seconds",
      help: "Time (in seconds) spent on calls to a cache server.",
      labelNames: ["name", "operation"],
      buckets: [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.2, 0.5, 1, 3, 6, 10],
      registers,
    }),
  };
}

/** Counts what goes through. */
export function countHits(
  metrics: CacheMetrics,
  name: string,
  found: readonly (Uint8Array | undefined)[],
): void {
  metrics.requests.inc({ name }, found.length);
  metrics.hits.inc({ name }, found.filter((value) => value !== undefined).length);
}
