import { Counter, Histogram, type Registry } from "prom-client";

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
      help: "Requests, or pieces of them, of which an answer could be kept already.",
      labelNames: ["request_type"],
      registers,
    }),
    hits: new Counter({
      name: "cortex_frontend_query_result_cache_hits_total",
      help: "Requests, or pieces of them, of which an answer was kept and still right, for a part of the time at least.",
      labelNames: ["request_type"],
      registers,
    }),
    attempted: new Counter({
      name: "cortex_frontend_query_result_cache_attempted_total",
      help: "Pieces of range queries that came to the results cache.",
      registers,
    }),
    skipped: new Counter({
      name: "cortex_frontend_query_result_cache_skipped_total",
      help: "Pieces of range queries of which nothing is kept: `unaligned-time-range` (steps are no multiples of the step), `too-new`, `small` (quicker without the cache).",
      labelNames: ["reason"],
      registers,
    }),
  };
}

export type ShardingMetrics = ReturnType<typeof shardingMetrics>;

export function shardingMetrics(registry: Registry) {
  const registers = [registry];
  const perUser = (name: string, help: string): Counter<"user"> =>
    new Counter({ name, help, labelNames: ["user"], registers });
  return {
    attempted: perUser(
      "cortex_frontend_query_sharding_rewrites_attempted_total",
      "Queries and pieces of queries over enough series for shards.",
    ),
    succeeded: perUser(
      "cortex_frontend_query_sharding_rewrites_succeeded_total",
      "Those of them that were sharded; the others have parts that cannot be.",
    ),
    perQuery: new Histogram({
      name: "cortex_frontend_sharded_queries_per_query",
      help: "Shards of a query, or of a piece of one, that was sharded.",
      buckets: [2, 4, 8, 16, 32, 64, 128, 256],
      registers,
    }),
  };
}
