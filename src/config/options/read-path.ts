/** Querier and query frontend: how questions are answered. */
import { bool, duration, int } from "../option.ts";
import { cacheOptions } from "./cache.ts";

export const querierOptions = {
  maxConcurrent: int({
    yaml: "querier.max_concurrent",
    default: 20,
    min: 1,
    doc: "Queries evaluated at once in this process; more wait their turn.",
  }),
  timeoutMs: duration({
    yaml: "querier.timeout",
    default: "2m",
    min: 1,
    scope: "cluster",
    doc: "Longest time a query may take.",
  }),
  maxSamples: int({
    yaml: "querier.max_samples",
    default: 50_000_000,
    min: 1,
    scope: "cluster",
    doc: "Most samples a query may hold in memory at once.",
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
    doc: "Step of a subquery that names none.",
  }),
  enableDelayedNameRemoval: bool({
    yaml: "querier.enable_delayed_name_removal",
    default: false,
    scope: "cluster",
    doc: "Drop metric names at the end of a query and not in each function, so that functions on the way still see them. Prometheus' feature `promql-delayed-name-removal`.",
  }),
  shuffleShardingIngestersEnabled: bool({
    yaml: "querier.shuffle_sharding_ingesters_enabled",
    default: true,
    doc: "Ask only the ingesters that hold the tenant, where `ingestion_tenant_shard_size` limits them.",
  }),
  minimizeIngesterRequests: bool({
    yaml: "querier.minimize_ingester_requests",
    default: true,
    doc: "Ask only as many replicas as an answer needs, and more when one fails or takes long. False asks all at once.",
  }),
  minimizeIngesterRequestsHedgingDelayMs: duration({
    yaml: "querier.minimize_ingester_requests_hedging_delay",
    default: "3s",
    doc: "With `minimize_ingester_requests`: after so long another replica is asked beside one that has not answered.",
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
    doc: "Queries of one tenant that may wait for their turn; more are refused with 429.",
  }),
  cacheResults: bool({
    yaml: "frontend.cache_results",
    flag: "query-frontend.cache-results",
    default: true,
    aliases: ["query_frontend.cache_results"],
    doc: "Keep answers of range queries. What a late sample, a deletion or another block has changed since is asked for again. (Mimir's default is false.)",
  }),
  resultsCache: cacheOptions("frontend.results_cache", {
    flag: "query-frontend.results-cache",
    what: "answers of range queries",
    sizeMax: "256MiB",
  }),
  splitQueriesByIntervalMs: duration({
    yaml: "frontend.split_queries_by_interval",
    flag: "query-frontend.split-queries-by-interval",
    default: "24h",
    aliases: ["query_frontend.split_queries_by_interval"],
    doc: "Range queries are cut into pieces of this length, which run side by side and are cached apart. 0 is never.",
  }),
  parallelizeShardableQueries: bool({
    yaml: "frontend.parallelize_shardable_queries",
    flag: "query-frontend.parallelize-shardable-queries",
    default: false,
    doc: "Aggregations over very many series are calculated in shards, side by side. That takes more CPU in all, and less time where queriers have cores to spare.",
  }),
  queryShardingTargetSeriesPerShard: int({
    yaml: "frontend.query_sharding_target_series_per_shard",
    flag: "query-frontend.query-sharding-target-series-per-shard",
    default: 25_000,
    doc: "A query has as many shards as its series need at so many a shard, and none below two. They are counted in its last answer, or else in the index. 0: always all that it may have. (Mimir's default is 0.)",
  }),
  smallQuerySamples: int({
    yaml: "frontend.small_query_samples",
    flag: "query-frontend.small-query-samples",
    default: 75_000,
    noEffect: "a range query bypasses the results cache when less than half of it could be cached",
    doc: "Deprecated.",
  }),
  logQueriesLongerThanMs: duration({
    yaml: "frontend.log_queries_longer_than",
    flag: "query-frontend.log-queries-longer-than",
    default: "0",
    min: Number.MIN_SAFE_INTEGER,
    aliases: ["query_frontend.log_queries_longer_than"],
    doc: "Queries that take longer are logged with what they cost. 0 is off, less than 0 is every query.",
  }),
};

export const tenantFederationOptions = {
  enabled: bool({
    yaml: "tenant_federation.enabled",
    default: true,
    doc: "Reads may name several tenants, as in `X-Scope-OrgID: a|b`. Whoever sets the header decides what may be read in any case.",
  }),
  maxTenants: int({
    yaml: "tenant_federation.max_tenants",
    default: 100,
    doc: "Tenants in one request. 0 is any number.",
  }),
};
