import { Counter, Histogram, type Registry } from "prom-client";
import { type TenantCounter, tenantLabels } from "../query/tenant-labels.ts";

export interface FrontendCacheMetrics {
  readonly requests: Counter<"request_type">;
  readonly hits: Counter<"request_type">;
  readonly attempted: Counter;
  readonly skipped: Counter<"reason">;
}

export function frontendCacheMetrics(registry: Registry): FrontendCacheMetrics {
  const registers = [registry];
  return {
    requests: new Counter({
      name: "cortex_frontend_query_result_cache_requests_total",
      help: "Requests or split queries looked up in the results cache.",
      labelNames: ["request_type"],
      registers,
    }),
    hits: new Counter({
      name: "cortex_frontend_query_result_cache_hits_total",
      help: "Requests or split queries served fully or partly from a valid results cache entry.",
      labelNames: ["request_type"],
      registers,
    }),
    attempted: new Counter({
      name: "cortex_frontend_query_result_cache_attempted_total",
      help: "Split queries considered for the results cache.",
      registers,
    }),
    skipped: new Counter({
      name: "cortex_frontend_query_result_cache_skipped_total",
      help: "Split queries not cached, by reason: `unaligned-time-range` (start is not a multiple of the step), `too-new`, `small` (faster without the cache).",
      labelNames: ["reason"],
      registers,
    }),
  };
}

export type ShardingMetrics = ReturnType<typeof shardingMetrics>;

export function shardingMetrics(registry: Registry) {
  const registers = [registry];
  const tenants = tenantLabels(registry);
  const perUser = (name: string, help: string): TenantCounter =>
    tenants.counter(new Counter({ name, help, labelNames: ["user"], registers }));
  return {
    attempted: perUser(
      "cortex_frontend_query_sharding_rewrites_attempted_total",
      "Queries or split queries with enough series to attempt sharding.",
    ),
    succeeded: perUser(
      "cortex_frontend_query_sharding_rewrites_succeeded_total",
      "Queries or split queries that were sharded.",
    ),
    perQuery: new Histogram({
      name: "cortex_frontend_sharded_queries_per_query",
      help: "Shards per sharded query or split query.",
      buckets: [2, 4, 8, 16, 32, 64, 128, 256],
      registers,
    }),
  };
}
