/** The blocks of Mimir's configuration that occur in several places. Notation: names.ts. */
export const SHARED_SECTIONS: string = `
blocks_storage ruler_storage alertmanager_storage
  backend storage_prefix
blocks_storage.azure ruler_storage.azure alertmanager_storage.azure common.storage.azure
  account_name account_key container_name endpoint_suffix max_retries msi_resource user_assigned_id
  connection_string http.idle_conn_timeout http.response_header_timeout http.insecure_skip_verify!
  http.tls_handshake_timeout=tls-handshake-timeout
  http.expect_continue_timeout=expect-continue-timeout
  http.max_idle_connections=max-idle-connections
  http.max_idle_connections_per_host=max-idle-connections-per-host
  http.max_connections_per_host=max-connections-per-host http.tls_ca_path http.tls_cert_path
  http.tls_key_path http.tls_server_name http.force_attempt_http2!
blocks_storage.bucket_store.index_cache common.storage
  backend
blocks_storage.filesystem ruler_storage.filesystem alertmanager_storage.filesystem
common.storage.filesystem
  dir
blocks_storage.gcs ruler_storage.gcs alertmanager_storage.gcs common.storage.gcs
  bucket_name service_account http.idle_conn_timeout http.response_header_timeout
  http.insecure_skip_verify! http.tls_handshake_timeout=tls-handshake-timeout
  http.expect_continue_timeout=expect-continue-timeout
  http.max_idle_connections=max-idle-connections
  http.max_idle_connections_per_host=max-idle-connections-per-host
  http.max_connections_per_host=max-connections-per-host http.tls_ca_path http.tls_cert_path
  http.tls_key_path http.tls_server_name enable_upload_retries! max_retries
  http.force_attempt_http2!
blocks_storage.s3 ruler_storage.s3 alertmanager_storage.s3 common.storage.s3
  endpoint region bucket_name secret_access_key access_key_id insecure! signature_version sse.type
  sse.kms_key_id sse.kms_encryption_context http.idle_conn_timeout http.response_header_timeout
  http.insecure_skip_verify! http.tls_handshake_timeout=tls-handshake-timeout
  http.expect_continue_timeout=expect-continue-timeout
  http.max_idle_connections=max-idle-connections
  http.max_idle_connections_per_host=max-idle-connections-per-host
  http.max_connections_per_host=max-connections-per-host storage_class list_objects_version
  native_aws_auth_enabled! part_size send_content_md5! sts_endpoint bucket_lookup_type
  http.tls_ca_path http.tls_cert_path http.tls_key_path http.tls_server_name session_token
  dualstack_enabled! trace.enabled! http.force_attempt_http2!
blocks_storage.swift ruler_storage.swift alertmanager_storage.swift common.storage.swift
  auth_version auth_url username user_domain_name user_domain_id user_id password domain_id
  domain_name project_id project_name project_domain_id project_domain_name region_name
  container_name max_retries connect_timeout request_timeout application_credential_id
  application_credential_name application_credential_secret
common.client_cluster_validation
frontend.client_cluster_validation=query-frontend.client-cluster-validation
runtime_config.http_client_cluster_validation
  label
distributor.ha_tracker.kvstore=distributor.ha-tracker distributor.ring.kvstore=distributor.ring
ingester.ring.kvstore=ingester.ring compactor.sharding_ring.kvstore=compactor.ring
store_gateway.sharding_ring.kvstore=store-gateway.sharding-ring ruler.ring.kvstore=ruler.ring
alertmanager.sharding_ring.kvstore=alertmanager.sharding-ring
query_scheduler.ring.kvstore=query-scheduler.ring
overrides_exporter.ring.kvstore=overrides-exporter.ring
ingester.partition_ring.kvstore=ingester.partition-ring querier.ring.kvstore=querier.ring
  store prefix consul.host=consul.hostname consul.acl_token
  consul.http_client_timeout=consul.client-timeout consul.consistent_reads! consul.watch_rate_limit
  consul.watch_burst_size etcd.endpoints etcd.dial_timeout etcd.max_retries etcd.tls_enabled!
  etcd.tls_cert_path etcd.tls_key_path etcd.tls_ca_path etcd.tls_server_name
  etcd.tls_insecure_skip_verify! etcd.username etcd.password multi.primary multi.secondary
  multi.mirror_enabled! multi.mirror_timeout consul.cas_retry_delay etcd.tls_cipher_suites
  etcd.tls_min_version
frontend.results_cache=query-frontend.results-cache
querier.mimir_query_engine.range_vector_splitting.intermediate_results_cache=querier.mimir-query-engine.range-vector-splitting
  backend compression
frontend.results_cache.memcached=query-frontend.results-cache.memcached
blocks_storage.bucket_store.index_cache.memcached blocks_storage.bucket_store.chunks_cache.memcached
blocks_storage.bucket_store.metadata_cache.memcached ruler_storage.cache.memcached
querier.mimir_query_engine.range_vector_splitting.intermediate_results_cache.memcached=querier.mimir-query-engine.range-vector-splitting.memcached
blocks_storage.bucket_store.index_header_cache.memcached
compactor.scheduler_client.metadata_cache.memcached
  addresses timeout max_idle_connections max_async_concurrency max_async_buffer_size
  max_get_multi_concurrency max_get_multi_batch_size max_item_size
  min_idle_connections_headroom_percentage connect_timeout tls_enabled! tls_cert_path tls_key_path
  tls_ca_path tls_server_name tls_insecure_skip_verify! tls_cipher_suites tls_min_version
  write_buffer_size_bytes read_buffer_size_bytes addresses_provider dns_ignore_startup_failures!
  addresses_lookup_period addresses_lookup_pool_size
frontend.results_cache.redis=query-frontend.results-cache.redis
blocks_storage.bucket_store.index_cache.redis blocks_storage.bucket_store.chunks_cache.redis
blocks_storage.bucket_store.metadata_cache.redis ruler_storage.cache.redis
  endpoint username password db master_name dial_timeout read_timeout write_timeout
  connection_pool_size min_idle_connections idle_timeout max_connection_age max_item_size
  max_async_concurrency max_async_buffer_size max_get_multi_concurrency max_get_multi_batch_size
  tls_enabled! tls_cert_path tls_key_path tls_ca_path tls_server_name tls_insecure_skip_verify!
  tls_cipher_suites tls_min_version connection_pool_timeout
ingester.push_circuit_breaker ingester.read_circuit_breaker
  enabled! failure_threshold_percentage failure_execution_threshold thresholding_period
  cooldown_period initial_delay request_timeout
ingester.push_reactive_limiter ingester.read_reactive_limiter
  enabled! short_window_min_duration short_window_max_duration short_window_min_samples long_window
  sample_quantile min_inflight_limit max_inflight_limit initial_inflight_limit max_limit_factor
  correlation_window initial_rejection_factor max_rejection_factor min_limit max_limit initial_limit
  recent_window_min_duration recent_window_max_duration recent_window_min_samples recent_quantile
  baseline_window_age max_limit_factor_decay min_limit_factor
querier.store_gateway_client ingester_client.grpc_client_config=ingester.client
frontend_worker.grpc_client_config=querier.frontend-client
frontend.grpc_client_config=query-frontend.grpc-client-config ruler.ruler_client=ruler.client
alertmanager.alertmanager_client query_scheduler.grpc_client_config
ruler.query_frontend.grpc_client_config distributor.forwarding.grpc_client
frontend_worker.query_scheduler_grpc_client_config=querier.scheduler-client
compactor.scheduler_client.grpc_client_config ruler.distributor.grpc_client_config
  tls_enabled! tls_cert_path tls_key_path tls_ca_path tls_server_name tls_insecure_skip_verify!
  tls_cipher_suites tls_min_version cluster_validation.label
  max_recv_msg_size=grpc-max-recv-msg-size max_send_msg_size=grpc-max-send-msg-size grpc_compression
  rate_limit=grpc-client-rate-limit rate_limit_burst=grpc-client-rate-limit-burst
  backoff_on_ratelimits! backoff_config.min_period=backoff-min-period
  backoff_config.max_period=backoff-max-period backoff_config.max_retries=backoff-retries
  initial_stream_window_size initial_connection_window_size connect_timeout
  connect_backoff_base_delay connect_backoff_max_delay health_check_grace_period keepalive_time
  keepalive_timeout remote_timeout
query_scheduler.ring querier.ring
  heartbeat_period heartbeat_timeout instance_id instance_interface_names instance_port
  instance_addr instance_enable_ipv6! auto_forget_unhealthy_periods
ruler.alertmanager_client.oauth2=ruler.alertmanager-client.oauth
limits.ruler_alertmanager_client_config.oauth2=ruler.alertmanager-client.oauth
  client_id=client_id client_secret=client_secret token_url=token_url scopes endpoint_params
ruler.tenant_federation compartments
  enabled!
`;
