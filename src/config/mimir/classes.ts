/**
 * What happens to each key and flag of Mimir (names.ts):
 *
 * 1. Honoured: src/config/options declares it. A declared option is never looked up here, unless
 *    it rejects the value, so implementing a key needs no change in this table.
 * 2. Not applicable: accepted and listed at start. `warned` rows get a warning of their own, because
 *    the operator loses something.
 * 3. Unsafe to ignore: refused, with what to use instead.
 *
 * The first matching row decides. `*` matches any text. A flag has the class of its key.
 */

export interface ClassRow {
  readonly keys: readonly string[];
  /** The row applies only to these values. */
  readonly when?: Condition;
  readonly verdict: "ignored" | "warned" | "refused";
  readonly reason: string;
}

interface Condition {
  readonly say: string;
  readonly matches: RegExp;
  /** It names particular values, so it also applies to a declared option that rejects them. */
  readonly isExact?: boolean;
}

const ON: Condition = { say: "true", matches: /^(?!(false|f|0|no|n|off|)$)/i };
const ON_OR_SET: Condition = { ...ON, say: "neither empty nor false" };
const SET: Condition = { say: "not empty", matches: /./s };
const ZERO: Condition = { say: "0", matches: /^0(ms|s|m|h)?$/, isExact: true };

function oneOf(...values: readonly string[]): Condition {
  return { say: values.join(", "), matches: new RegExp(`^(${values.join("|")})$`), isExact: true };
}

function rowOf(verdict: ClassRow["verdict"]) {
  return (keys: string, reason: string, when?: Condition): ClassRow => ({
    keys: keys.trim().split(/\s+/),
    verdict,
    reason,
    ...(when === undefined ? {} : { when }),
  });
}

const refused = rowOf("refused");
const warned = rowOf("warned");
const ignored = rowOf("ignored");

export const NO_ALERTMANAGER: string =
  "Muninn has no Alertmanager; run Prometheus' Alertmanager and name it in ruler.alertmanager_url";

export const CLASS_ROWS: readonly ClassRow[] = [
  refused(
    `ingester.ring.kvstore.store distributor.ring.kvstore.store querier.ring.kvstore.store
     store_gateway.sharding_ring.kvstore.store compactor.sharding_ring.kvstore.store`,
    "rings are not stored in Consul or etcd; use memberlist and list some members in memberlist.join_members, or use inmemory for a single process",
    oneOf("consul", "etcd", "multi"),
  ),
  refused(
    "blocks_storage.backend ruler_storage.backend common.storage.backend",
    "this bucket backend is not supported; use s3 (Swift needs its S3 API), azure, gcs or filesystem",
    oneOf("swift"),
  ),
  refused(
    "ingest_storage.enabled compartments.enabled",
    "Kafka ingest storage is not supported; set it to false and let distributors replicate to ingesters (ingester.ring.replication_factor: 3)",
    ON,
  ),
  refused(
    "memberlist.tls_enabled",
    "gossip has no TLS; encrypt it with memberlist.encryption_keys",
    ON,
  ),
  refused(
    "server.*_tls_config.cert server.*_tls_config.key server.*_tls_config.client_ca",
    "inline PEM text is not supported; put it in files and use cert_file, key_file and client_ca_file",
    SET,
  ),
  refused("vault.enabled", "Vault is not supported; mount certificates and keys as files", ON),
  refused(
    "server.proxy_protocol_enabled",
    "the PROXY protocol is not supported; turn it off here and in the load balancer",
    ON,
  ),
  refused(
    "server.*_listen_network",
    "Muninn listens on TCP only; use a loopback listen address",
    oneOf("unix", "unixpacket"),
  ),
  refused(
    "label_access_control_enabled",
    "label-based access control is not supported, so callers would see every series of their tenant; use separate tenants",
    ON,
  ),
  refused(
    "limits.blocked_requests",
    "these requests would be served; use blocked_queries, or block them in a proxy",
    SET,
  ),
  refused(
    "distributor.forwarding.enabled",
    "series are not forwarded; add a second remote_write to the sender",
    ON,
  ),
  refused(
    "frontend.downstream_url",
    "the query frontend cannot proxy to another server; remove it to query Muninn's own data",
    SET,
  ),
  refused(
    "blocks_storage.s3.session_token ruler_storage.s3.session_token common.storage.s3.session_token",
    "pass temporary credentials in AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN",
    SET,
  ),
  refused(
    "blocks_storage.s3.signature_version ruler_storage.s3.signature_version common.storage.s3.signature_version",
    "S3 requests are signed with version 4 only; use v4",
    oneOf("v2"),
  ),
  refused(
    "blocks_storage.s3.list_objects_version ruler_storage.s3.list_objects_version common.storage.s3.list_objects_version",
    "buckets are listed with ListObjectsV2, and a server without it would hide blocks; use v2",
    oneOf("v1"),
  ),
  refused(
    "ruler.alertmanager_client.oauth2.endpoint_params limits.ruler_alertmanager_client_config.oauth2.endpoint_params",
    "set OAuth2 endpoint parameters in the file, not by flag",
    { say: "not empty", matches: /^(?!$|\{\}$)/ },
  ),
  refused("modules", "-help lists the targets", ON),

  warned(
    "alertmanager.* alertmanager_storage.* limits.alertmanager_* api.alertmanager_*",
    NO_ALERTMANAGER,
  ),
  ignored(
    "ruler.query_frontend.* ruler.distributor.* ruler.ruler_client.*",
    "rulers evaluate queries in their own process, and write to the ingesters directly",
  ),
  ignored(
    `ruler.* ruler_storage.* limits.ruler_alertmanager_* limits.ruler_*concurrency* limits.ruler_*consistency*
     limits.ruler_sync_*`,
    "tunes Mimir's ruler; here the rules of a group run in order, and changes apply at once",
  ),
  warned(
    "distributor.ha_tracker.kvstore.store",
    "the elected replicas of HA pairs are shared by gossip, not through Consul or etcd",
    oneOf("consul", "etcd", "multi"),
  ),
  warned("distributor.*influx*", "Influx pushes are not supported; send remote write or OTLP"),
  warned(
    "api.otlp_translation_headers_enabled",
    "request headers cannot change the OTLP translation; set otel_translation_strategy for the tenant",
    ON,
  ),
  ignored(
    "api.*otel* api.otlp_* distributor.*otlp* distributor.start_time_quiet_zero",
    "OTLP has one translation, which always stores metadata",
  ),
  warned(
    `limits.limited_queries limits.max_series_query_limit limits.max_label_names_limit
     limits.max_label_values_limit limits.cardinality_analysis_max_results
     limits.enforce_out_of_order_window_on_distributor limits.active_series_limit_response_code
     ingester.read_path_*_limit server.*_conn_limit frontend.max_body_size
     querier.max_query_into_future querier.max_concurrent_remote_read_queries`,
    "this limit is not enforced",
  ),
  warned(
    "limits.label_value_length_over_limit_strategy",
    "series with a label value over max_label_value_length are rejected, not shortened",
    oneOf("truncate", "drop"),
  ),
  warned("api.skip_label_*", "requests cannot skip validation; raise the tenant's limits"),
  warned(
    "querier.promql_experimental_functions_enabled frontend.block_promql_experimental_functions",
    "experimental functions are enabled by limits.enabled_promql_experimental_functions alone",
  ),
  warned(
    "limits.enable_delayed_name_removal querier.enable_delayed_name_removal_prometheus_engine",
    "delayed name removal is enabled by querier.enable_delayed_name_removal, for all tenants",
    ON,
  ),
  warned("limits.prom2_range_compat", "this PromQL extension is not supported"),
  warned(
    "store_gateway.enabled_tenants store_gateway.disabled_tenants",
    "store-gateways serve every tenant",
    SET,
  ),
  warned(
    "server.cluster_validation.*.enabled",
    "cluster labels of requests are not checked; server.rpc_secret keeps other clusters out",
    ON,
  ),
  warned(
    "*.tls_min_version *.tls_cipher_suites server.tls_* *.tls_insecure_skip_verify",
    "Node's TLS defaults apply: its cipher suites, version 1.2 or later, and certificates verified",
    ON_OR_SET,
  ),
  warned(
    "server.grpc_tls_config.client_auth_type",
    "callers need a verified certificate if client_ca_file is set, and none otherwise",
    SET,
  ),
  warned(
    "blocks_storage.s3.sts_endpoint common.storage.s3.sts_endpoint",
    "set the STS endpoint in AWS_ENDPOINT_URL_STS",
    SET,
  ),
  warned("shutdown_delay", "shutdown begins at once; delay SIGTERM with a preStop hook"),

  ignored(
    "*.heartbeat_period *.heartbeat_timeout",
    "heartbeats cannot be turned off, so the default applies",
    ZERO,
  ),
  ignored(
    `blocks_storage.bucket_store.max_concurrent_queue_timeout *.lazy_loading_idle_timeout
     *.index_header_lazy_loading_idle_timeout *.max_item_size *.response_header_timeout
     *.tls_handshake_timeout memberlist.pull_push_interval ingester.ring.num_tokens`,
    "this cannot be turned off, so the default applies",
    ZERO,
  ),
  ignored("*.kvstore.* multi_kv_config", "rings and HA pairs share one gossiped store"),
  ignored(
    "*.swift.* ingest_storage.* ingester.partition_ring.* vault.* compartments.* *_compartment_id limits.ingest_storage_* limits.ingestion_partitions_* *forwarding* *ephemeral* block_builder* *usage_tracker* label_access_control_enabled limits.blocked_requests",
    "belongs to a backend or feature that is not in use",
  ),
  ignored(
    `server.grpc_* server.*grpc_codes* *cluster_validation.* ingester_client.*
     querier.store_gateway_client.* *.grpc_client_config.* distributor.pool.* ingester.*grpc*
     ingester.stream-chunks-when-using-blocks ingester_stream_chunks_when_using_blocks`,
    "members call each other over HTTP, not gRPC; ingester_client configures all of these calls",
  ),
  ignored(
    "query_scheduler.* frontend_worker.* frontend.scheduler_* frontend.address frontend.port frontend.instance_* frontend.querier_forget_delay",
    "there is no query scheduler; frontends queue queries and find queriers in the querier ring",
  ),
  ignored("usage_stats.*", "no usage statistics are sent"),
  ignored("overrides_exporter.*", "every process exports the limits as metrics"),
  ignored(
    "*cost_attribution* *active_series_*tracker* ingester.active_series_metrics_* max_separate_metrics_groups_per_user",
    "series are not counted by label or selector",
  ),
  ignored(
    "*_cache.memcached.* *_cache.redis.* *.metadata_cache.* *.index_header_cache.* *.chunks_cache.* frontend.results_cache.*",
    "tunes a cache or cache client that Muninn does not have",
  ),
  ignored(
    "*.ring.* *.sharding_ring.* memberlist.*",
    "tunes Mimir's rings or gossip; the port and zone of ingester.ring apply to every ring",
  ),
  ignored("*.s3.* *.azure.* *.gcs.*", "tunes Mimir's object storage client"),
  ignored(
    `server.* api.* log.* debug.* activity_tracker.* runtime_config.* *instrument_ref_leaks.* tests
     flusher.* modules mem-ballast-size-bytes enable_go_runtime_metrics include_tenant_id_in_profile_labels`,
    "tunes Mimir's server, logging, tracing or Go runtime",
  ),
  ignored(
    "distributor.* ingester.* blocks_storage.tsdb.* timeseries_unmarshal_caching_optimization_enabled",
    "tunes Mimir's write path",
  ),
  ignored("querier.* frontend.* tenant_federation.*", "tunes Mimir's query path"),
  ignored(
    "blocks_storage.bucket_store.* store_gateway.* compactor.* compactor_scheduler.*",
    "tunes Mimir's store-gateway or compactor",
  ),
  ignored("limits.*", "tunes a Mimir feature that Muninn does not have"),
];

const matchers = CLASS_ROWS.map((row) => {
  const patterns = row.keys.map((key) => key.replaceAll(".", "\\.").replaceAll("*", ".*"));
  return { row, keys: new RegExp(`^(${patterns.join("|")})$`) };
});

/** The row of a key that no option declares. `text` is called only if the value matters. */
export function classOfKey(key: string, text: () => string): ClassRow | undefined {
  return matchers.find(
    ({ row, keys }) => keys.test(key) && (row.when?.matches.test(text()) ?? true),
  )?.row;
}

/** The row of a value that Mimir accepts for a key and the declared option rejects. */
export function classOfValue(key: string, text: string): ClassRow | undefined {
  return matchers.find(
    ({ row, keys }) => row.when?.isExact === true && keys.test(key) && row.when.matches.test(text),
  )?.row;
}
