/** Querier and query frontend: how questions are answered. */
import { bool, duration, int } from "../../base/options/option.ts";
import { cacheOptions } from "./cache.ts";

export const querierOptions = {
  maxConcurrent: int({
    yaml: "querier.max_concurrent",
    default: 20,
    min: 1,
    doc: "Maximum number of queries evaluated concurrently in this process; the rest are queued.",
  }),
  timeoutMs: duration({
    yaml: "querier.timeout",
    default: "2m",
    min: 1,
    scope: "cluster",
    doc: "Query timeout.",
  }),
  maxSamples: int({
    yaml: "querier.max_samples",
    default: 50_000_000,
    min: 1,
    scope: "cluster",
    doc: "Maximum number of samples a query may hold in memory at once.",
  }),
  lookbackDeltaMs: duration({
    yaml: "querier.lookback_delta",
    default: "5m",
    min: 1,
    scope: "cluster",
    doc: "How far back an instant vector looks for a series' last sample.",
  }),
  defaultEvaluationIntervalMs: duration({
    yaml: "querier.default_evaluation_interval",
    default: "1m",
    min: 1,
    scope: "cluster",
    doc: "Default step of a subquery.",
  }),
  enableDelayedNameRemoval: bool({
    yaml: "querier.enable_delayed_name_removal",
    default: false,
    scope: "cluster",
    doc: "Drop metric names at the end of a query and not in each function, so that intermediate functions still see them. Prometheus' feature `promql-delayed-name-removal`.",
  }),
  shuffleShardingIngestersEnabled: bool({
    yaml: "querier.shuffle_sharding_ingesters_enabled",
    default: true,
    doc: "Query only the ingesters in the tenant's shard, if `ingestion_tenant_shard_size` is set.",
  }),
  minimizeIngesterRequests: bool({
    yaml: "querier.minimize_ingester_requests",
    default: true,
    doc: "Query only as many replicas as a quorum needs, and more when one fails or is slow. False queries all at once.",
  }),
  minimizeIngesterRequestsHedgingDelayMs: duration({
    yaml: "querier.minimize_ingester_requests_hedging_delay",
    default: "3s",
    doc: "With `minimize_ingester_requests`: delay before a hedged request goes to another replica when one has not responded.",
  }),
};

export const queryFrontendOptions = {
  maxOutstandingPerTenant: int({
    yaml: "frontend.max_outstanding_per_tenant",
    flag: "querier.max-outstanding-requests-per-tenant",
    default: 100,
    min: 1,
    aliases: ["query_frontend.max_outstanding_requests_per_tenant"],
    inherits: "query_scheduler.max_outstanding_requests_per_tenant",
    doc: "Maximum queued queries per tenant; further ones are rejected with 429.",
  }),
  cacheResults: bool({
    yaml: "frontend.cache_results",
    flag: "query-frontend.cache-results",
    default: true,
    aliases: ["query_frontend.cache_results"],
    doc: "Enable the results cache for range queries. Late samples, deletions and block changes invalidate the affected results. (Mimir's default is false.)",
  }),
  resultsCache: cacheOptions("frontend.results_cache", {
    flag: "query-frontend.results-cache",
    what: "range query results",
    sizeMax: "256MiB",
  }),
  splitQueriesByIntervalMs: duration({
    yaml: "frontend.split_queries_by_interval",
    flag: "query-frontend.split-queries-by-interval",
    default: "24h",
    aliases: ["query_frontend.split_queries_by_interval"],
    doc: "Split range queries by this interval. Splits are cached separately, and adjacent ones run together if they are small. 0 disables it.",
  }),
  parallelizeShardableQueries: bool({
    yaml: "frontend.parallelize_shardable_queries",
    flag: "query-frontend.parallelize-shardable-queries",
    default: false,
    doc: "Enable query sharding: aggregations over very many series are evaluated in concurrent shards. This uses more CPU in total, and lowers latency when queriers have spare cores.",
  }),
  queryShardingTargetSeriesPerShard: int({
    yaml: "frontend.query_sharding_target_series_per_shard",
    flag: "query-frontend.query-sharding-target-series-per-shard",
    default: 25_000,
    doc: "Target number of series per shard; a query that needs fewer than two shards is not sharded. The series count is estimated from the query's last result, or else from the index. 0 always uses the maximum number of shards. (Mimir's default is 0.)",
  }),
  logQueriesLongerThanMs: duration({
    yaml: "frontend.log_queries_longer_than",
    flag: "query-frontend.log-queries-longer-than",
    default: "0",
    min: Number.MIN_SAFE_INTEGER,
    aliases: ["query_frontend.log_queries_longer_than"],
    doc: "Queries slower than this are logged with their statistics. 0 disables it; a negative value logs every query.",
  }),
};

export const tenantFederationOptions = {
  enabled: bool({
    yaml: "tenant_federation.enabled",
    default: true,
    doc: "Reads may name several tenants, as in `X-Scope-OrgID: a|b`. In any case, the client or proxy that sets the header controls what may be read.",
  }),
  maxTenants: int({
    yaml: "tenant_federation.max_tenants",
    default: 100,
    doc: "Maximum number of tenants in one request. 0 means no limit.",
  }),
};
