# Each test has series that must fire beside series that must not.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: MuninnDown
    interval: 1m
    input_series:
      - series: up{job="muninn", instance="a"}
        values: 0x10
      - series: up{job="muninn", instance="b"}
        values: 1 1 1 0 0 0 0 1x3
      - series: up{job="node", instance="c"}
        values: 0x10
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnDown", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - labels: '{job="muninn", instance="a"}'
            value: 1

  - name: MuninnRestarting
    interval: 1m
    input_series:
      - series: process_start_time_seconds{job="muninn", instance="a"}
        values: 1 1 2 2 3 3 4x4
      - series: process_start_time_seconds{job="muninn", instance="b"}
        values: 1 1 2x8
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnRestarting", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{job="muninn", instance="a"}'
            value: 1

  - name: MuninnIngesterUnhealthy
    interval: 1m
    input_series:
      - series: cortex_ring_members{job="muninn", instance="a", name="ingester", state="Unhealthy"}
        values: 1x10
      - series: cortex_ring_members{job="muninn", instance="b", name="ingester", state="Unhealthy"}
        values: 0x10
      - series: cortex_ring_members{job="muninn-b", name="ingester", state="Unhealthy"}
        values: 0x10
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnIngesterUnhealthy", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - labels: '{job="muninn"}'
            value: 1

  - name: MuninnTooFewIngesters
    interval: 1m
    input_series:
      - series: cortex_ring_members{job="muninn", name="ingester", state="ACTIVE"}
        values: 2x20
      - series: cortex_distributor_replication_factor{job="muninn"}
        values: 3x20
      - series: cortex_ring_members{job="muninn-b", name="ingester", state="ACTIVE"}
        values: 3x20
      - series: cortex_distributor_replication_factor{job="muninn-b"}
        values: 3x20
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnTooFewIngesters", alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - labels: '{job="muninn"}'
            value: 1

  - name: MuninnGossipSplit
    interval: 1m
    input_series:
      - series: memberlist_client_cluster_members_count{job="muninn", instance="a"}
        values: 1x20
      - series: memberlist_client_cluster_members_count{job="muninn", instance="b"}
        values: 2x20
      - series: memberlist_client_cluster_members_count{job="muninn-b", instance="a"}
        values: 2x20
      - series: memberlist_client_cluster_members_count{job="muninn-b", instance="b"}
        values: 2x20
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnGossipSplit", alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - labels: '{job="muninn"}'
            value: 1

  - name: MuninnRuntimeConfigInvalid
    interval: 1m
    input_series:
      - series: cortex_runtime_config_last_reload_successful{job="muninn", instance="a"}
        values: 0x10
      - series: cortex_runtime_config_last_reload_successful{job="muninn", instance="b"}
        values: 1x10
      - series: cortex_runtime_config_hash{job="muninn", instance="a", sha256="00"}
        values: 1x10
      - series: cortex_runtime_config_hash{job="muninn", instance="b", sha256="00"}
        values: 1x10
      - series: cortex_runtime_config_last_reload_successful{job="muninn", instance="no-file"}
        values: 0x10
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnRuntimeConfigInvalid", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - labels: '{job="muninn", instance="a"}'
            value: 1

  - name: MuninnFileReloadFailed
    interval: 1m
    input_series:
      - series: muninn_file_last_reload_successful{job="muninn", instance="a", setting="auth.credentials_file"}
        values: 0x10
      - series: muninn_file_last_reload_successful{job="muninn", instance="b", setting="auth.credentials_file"}
        values: 1 1 1 0 0 1x5
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnFileReloadFailed", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - labels: '{job="muninn", instance="a", setting="auth.credentials_file"}'
            value: 1

  - name: MuninnFilesDiffer
    interval: 1m
    input_series:
      - series: muninn_file_differs{job="muninn", instance="a", setting="auth.credentials_file"}
        values: 1x20
      - series: muninn_file_differs{job="muninn", instance="rollout", setting="auth.credentials_file"}
        values: 0x5 1x12 0x3
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnFilesDiffer", alertstate="firing"})
        eval_time: 17m
        exp_samples:
          - labels: '{job="muninn", instance="a", setting="auth.credentials_file"}'
            value: 1

  - name: MuninnCredentialExpiring
    interval: 1m
    input_series:
      - series: muninn_credential_expiry_timestamp_seconds{job="muninn", instance="a", name="soon"}
        values: 500000x10
      - series: muninn_credential_expiry_timestamp_seconds{job="muninn", instance="a", name="later"}
        values: 700000x10
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnCredentialExpiring", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - labels: '{job="muninn", name="soon"}'
            value: 1

  - name: MuninnRepairBehind
    interval: 1m
    input_series:
      - series: muninn_ingester_repair_pending_peers{job="muninn", instance="a"}
        values: 2x70
      - series: muninn_ingester_repair_pending_peers{job="muninn", instance="b"}
        values: 2x20 0x50
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnRepairBehind", alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - labels: '{job="muninn", instance="a"}'
            value: 1

  - name: MuninnRepairFailing
    interval: 1m
    input_series:
      - series: muninn_ingester_repair_failures_total{job="muninn", instance="a"}
        values: 0x10 1x29 2x29 3x29
      - series: muninn_ingester_repair_failures_total{job="muninn", instance="b"}
        values: 0x10 5x90
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnRepairFailing", alertstate="firing"})
        eval_time: 80m
        exp_samples:
          - labels: '{job="muninn", instance="a"}'
            value: 1

  - name: MuninnPushErrors
    interval: 1m
    input_series:
      - series: cortex_request_duration_seconds_count{job="muninn", route="api_v1_push", status_code="500"}
        values: 0+5x15
      - series: cortex_request_duration_seconds_count{job="muninn", route="api_v1_push", status_code="200"}
        values: 0+95x15
      - series: cortex_request_duration_seconds_count{job="muninn-b", route="api_v1_push", status_code="500"}
        values: 0+1x15
      - series: cortex_request_duration_seconds_count{job="muninn-b", route="api_v1_push", status_code="200"}
        values: 0+999x15
      - series: cortex_request_duration_seconds_count{job="muninn-b", route="api_v1_push", status_code="503"}
        values: 0+200x15
      - series: muninn_distributor_ha_standby_held_requests_total{job="muninn-b", user="x"}
        values: 0+200x15
      - series: cortex_request_duration_seconds_count{job="muninn-b", route="api_v1_push", status_code="400"}
        values: 0+500x15
      - series: cortex_request_duration_seconds_count{job="muninn-b", route="ready", status_code="503"}
        values: 0+500x15
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnPushErrors", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{job="muninn"}'
            value: 1

  - name: MuninnSamplesDiscarded
    interval: 1m
    input_series:
      - series: cortex_discarded_samples_total{job="muninn", user="x", reason="rate_limited"}
        values: 0+9x20
      - series: cortex_discarded_samples_total{job="muninn", user="y", reason="rate_limited"}
        values: 0 0 9x18
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnSamplesDiscarded", alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - labels: '{job="muninn", user="x", reason="rate_limited"}'
            value: 1

  - name: MuninnTenantNearSeriesLimit
    interval: 1m
    input_series:
      - series: cortex_ingester_active_series{job="muninn", instance="a", user="x"}
        values: 90x40
      - series: cortex_ingester_active_series{job="muninn", instance="b", user="x"}
        values: 90x40
      - series: cortex_ingester_active_series{job="muninn", instance="a", user="below"}
        values: 70x40
      - series: cortex_ingester_active_series{job="muninn", instance="b", user="below"}
        values: 70x40
      - series: cortex_ingester_active_series{job="muninn", instance="a", user="raised"}
        values: 90x40
      - series: cortex_ingester_active_series{job="muninn", instance="b", user="raised"}
        values: 90x40
      - series: cortex_ingester_active_series{job="muninn", instance="a", user="unlimited"}
        values: 90x40
      - series: cortex_ingester_active_series{job="muninn", instance="b", user="unlimited"}
        values: 90x40
      - series: cortex_distributor_replication_factor{job="muninn"}
        values: 2x40
      - series: cortex_limits_defaults{job="muninn", limit_name="max_global_series_per_user"}
        values: 100x40
      - series: cortex_limits_overrides{job="muninn", user="raised", limit_name="max_global_series_per_user"}
        values: 1000x40
      - series: cortex_limits_overrides{job="muninn", user="unlimited", limit_name="max_global_series_per_user"}
        values: 0x40
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnTenantNearSeriesLimit", alertstate="firing"})
        eval_time: 31m
        exp_samples:
          - labels: '{job="muninn", user="x"}'
            value: 1

  - name: MuninnIngesterNearLimit
    interval: 1m
    input_series:
      - series: cortex_ingester_memory_series{job="muninn", instance="a"}
        values: 90x20
      - series: cortex_ingester_memory_series{job="muninn", instance="b"}
        values: 90x20
      - series: cortex_ingester_instance_limits{job="muninn", instance="a", limit="max_series"}
        values: 100x20
      - series: cortex_ingester_instance_limits{job="muninn", instance="b", limit="max_series"}
        values: 0x20
      - series: cortex_ingester_memory_users{job="muninn", instance="a"}
        values: 1x20
      - series: cortex_ingester_memory_users{job="muninn", instance="b"}
        values: 9x20
      - series: cortex_ingester_instance_limits{job="muninn", instance="a", limit="max_tenants"}
        values: 10x20
      - series: cortex_ingester_instance_limits{job="muninn", instance="b", limit="max_tenants"}
        values: 10x20
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnIngesterNearLimit", alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - labels: '{job="muninn", instance="a", limit="max_series"}'
            value: 1
          - labels: '{job="muninn", instance="b", limit="max_tenants"}'
            value: 1

  - name: MuninnMemoryNearlyFull
    interval: 1m
    input_series:
      - series: muninn_memory_bytes{job="muninn", instance="a", owner="heads"}
        values: 60x20
      - series: muninn_memory_bytes{job="muninn", instance="a", owner="runtime"}
        values: 20x20
      - series: muninn_memory_capacity_bytes{job="muninn", instance="a"}
        values: 100x20
      - series: muninn_memory_bytes{job="muninn", instance="b", owner="heads"}
        values: 60x20
      - series: muninn_memory_bytes{job="muninn", instance="b", owner="caches"}
        values: 40x20
      - series: muninn_memory_capacity_bytes{job="muninn", instance="b"}
        values: 100x20
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnMemoryNearlyFull", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - labels: '{job="muninn", instance="a"}'
            value: 1

  - name: MuninnWalBlocked
    interval: 1m
    input_series:
      - series: muninn_wal_blocked{job="muninn", instance="a"}
        values: 1x5
      - series: muninn_wal_blocked{job="muninn", instance="b"}
        values: 0x5
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnWalBlocked", alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - labels: '{job="muninn", instance="a"}'
            value: 1

  - name: MuninnWalCorrupt
    interval: 1m
    input_series:
      - series: cortex_ingester_tsdb_wal_corruptions_total{job="muninn", instance="a"}
        values: 1x5
      - series: cortex_ingester_tsdb_wal_corruptions_total{job="muninn", instance="b"}
        values: 0x5
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnWalCorrupt", alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - labels: '{job="muninn", instance="a"}'
            value: 1

  - name: MuninnQueryErrors
    interval: 1m
    input_series:
      - series: cortex_request_duration_seconds_count{job="muninn", route="prometheus_api_v1_query_range", status_code="500"}
        values: 0+5x15
      - series: cortex_request_duration_seconds_count{job="muninn", route="prometheus_api_v1_query_range", status_code="200"}
        values: 0+95x15
      - series: cortex_request_duration_seconds_count{job="muninn-b", route="prometheus_api_v1_query_range", status_code="500"}
        values: 0+1x15
      - series: cortex_request_duration_seconds_count{job="muninn-b", route="prometheus_api_v1_query_range", status_code="200"}
        values: 0+999x15
      - series: cortex_request_duration_seconds_count{job="muninn-b", route="prometheus_api_v1_query_range", status_code="400"}
        values: 0+500x15
      - series: cortex_request_duration_seconds_count{job="muninn-b", route="ready", status_code="503"}
        values: 0+500x15
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnQueryErrors", alertstate="firing"})
        eval_time: 14m
        exp_samples:
          - labels: '{job="muninn"}'
            value: 1

  - name: MuninnBlocksUnreadable
    interval: 1m
    input_series:
      - series: cortex_querier_blocks_consistency_checks_failed_total{job="muninn", instance="a"}
        values: 0+1x10
      - series: cortex_querier_blocks_consistency_checks_failed_total{job="muninn", instance="b"}
        values: 3x10
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnBlocksUnreadable", alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - labels: '{job="muninn", instance="a"}'
            value: 1

  - name: MuninnSidecarNotUploading
    interval: 1m
    input_series:
      - series: muninn_sidecar_refused{job="muninn", instance="a"}
        values: 1x40
      - series: muninn_sidecar_refused{job="muninn", instance="b"}
        values: 0x40
      - series: thanos_sidecar_prometheus_up{job="muninn", instance="c"}
        values: 0x40
      - series: thanos_sidecar_prometheus_up{job="muninn", instance="b"}
        values: 1x40
      - series: thanos_shipper_dir_sync_failures_total{job="muninn", instance="d"}
        values: 0+1x40
      - series: thanos_shipper_dir_sync_failures_total{job="muninn", instance="b"}
        values: 0 1x39
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnSidecarNotUploading", alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - labels: '{job="muninn", instance="a"}'
            value: 1
          - labels: '{job="muninn", instance="c"}'
            value: 1
          - labels: '{job="muninn", instance="d"}'
            value: 1

  - name: MuninnHeadCompactionFailing
    interval: 1m
    input_series:
      - series: cortex_ingester_tsdb_compactions_failed_total{job="muninn", instance="a"}
        values: 0+1x30
      - series: cortex_ingester_tsdb_compactions_failed_total{job="muninn", instance="b"}
        values: 0 1x29
      - series: cortex_ingester_tsdb_checkpoint_creations_failed_total{job="muninn", instance="c"}
        values: 0+1x30
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnHeadCompactionFailing", alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - labels: '{job="muninn", instance="a"}'
            value: 1
          - labels: '{job="muninn", instance="c"}'
            value: 1

  - name: MuninnBlocksNotUploaded
    interval: 1m
    input_series:
      - series: cortex_ingester_oldest_unshipped_block_timestamp_seconds{job="muninn", instance="a"}
        values: 60x70
      - series: cortex_ingester_oldest_unshipped_block_timestamp_seconds{job="muninn", instance="b"}
        values: 0x70
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnBlocksNotUploaded", alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - labels: '{job="muninn", instance="a"}'
            value: 1

  - name: MuninnBucketErrors
    interval: 1m
    input_series:
      - series: thanos_objstore_bucket_operation_failures_total{job="muninn", operation="get"}
        values: 0+10x20
      - series: thanos_objstore_bucket_operations_total{job="muninn", operation="get"}
        values: 0+100x20
      - series: thanos_objstore_bucket_operation_failures_total{job="muninn", operation="iter"}
        values: 0+1x20
      - series: thanos_objstore_bucket_operations_total{job="muninn", operation="iter"}
        values: 0+100x20
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnBucketErrors", alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - labels: '{job="muninn", operation="get"}'
            value: 1

  - name: MuninnBucketIndexStale
    interval: 1m
    input_series:
      - series: cortex_bucket_index_last_successful_update_timestamp_seconds{job="muninn", instance="a", user="x"}
        values: 0x40
      - series: cortex_bucket_index_last_successful_update_timestamp_seconds{job="muninn", instance="b", user="x"}
        values: 0x40
      - series: cortex_bucket_index_last_successful_update_timestamp_seconds{job="muninn", instance="a", user="moved"}
        values: 0x40
      - series: cortex_bucket_index_last_successful_update_timestamp_seconds{job="muninn", instance="b", user="moved"}
        values: 0+60x40
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnBucketIndexStale", alertstate="firing"})
        eval_time: 38m
        exp_samples:
          - labels: '{job="muninn", user="x"}'
            value: 1

  - name: MuninnCompactionFailing
    interval: 1m
    input_series:
      - series: cortex_compactor_runs_failed_total{job="muninn", instance="a", reason="error"}
        values: 0+1x140
      - series: cortex_compactor_runs_failed_total{job="muninn", instance="b", reason="error"}
        values: 0+1x140
      - series: cortex_compactor_last_successful_run_timestamp_seconds{job="muninn", instance="a"}
        values: 0x140
      - series: cortex_compactor_last_successful_run_timestamp_seconds{job="muninn", instance="b"}
        values: 0+60x140
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnCompactionFailing", alertstate="firing"})
        eval_time: 140m
        exp_samples:
          - labels: '{job="muninn", instance="a", reason="error"}'
            value: 1

  - name: MuninnDeletionPaused
    interval: 1m
    input_series:
      - series: muninn_compactor_deletion_paused{job="muninn", user="a", reason="settings"}
        values: 1x20
      - series: muninn_compactor_deletion_paused{job="muninn", user="a", reason="clock"}
        values: _x14 1x5
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnDeletionPaused", alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - labels: '{job="muninn", reason="settings"}'
            value: 1

  - name: MuninnBlockVerificationFailed
    interval: 1m
    input_series:
      - series: muninn_ingester_block_verification_failures_total{job="muninn", instance="a"}
        values: 0 0 1x5
      - series: muninn_ingester_block_verification_failures_total{job="muninn", instance="b"}
        values: 0x7
      - series: muninn_compactor_block_verification_failures_total{job="muninn", instance="c"}
        values: 0 0 1x5
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnBlockVerificationFailed", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - labels: '{job="muninn", instance="a"}'
            value: 1
          - labels: '{job="muninn", instance="c"}'
            value: 1

  - name: MuninnRulesNotLoaded
    interval: 1m
    input_series:
      - series: cortex_ruler_config_last_reload_successful{job="muninn", user="a"}
        values: 0x20
      - series: cortex_ruler_config_last_reload_successful{job="muninn", user="b"}
        values: 1x14 0x5
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnRulesNotLoaded", alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - labels: '{job="muninn", user="a"}'
            value: 1

  - name: MuninnRulerStorageFailing
    interval: 1m
    input_series:
      - series: muninn_ruler_sync_rules_failed_total{job="muninn", instance="a"}
        values: 0+1x20
      - series: muninn_ruler_state_failures_total{job="muninn", instance="b"}
        values: 0 1x19
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnRulerStorageFailing", alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - labels: '{job="muninn", instance="a"}'
            value: 1

  - name: MuninnRuleEvaluationsFailing
    interval: 1m
    input_series:
      - series: cortex_prometheus_rule_evaluation_failures_total{job="muninn", user="a", rule_group="f;g", reason="user"}
        values: 0+1x20
      - series: cortex_prometheus_rule_evaluations_total{job="muninn", user="a", rule_group="f;g"}
        values: 0+10x20
      - series: cortex_prometheus_rule_evaluation_failures_total{job="muninn", user="a", rule_group="f;h", reason="user"}
        values: 0x20
      - series: cortex_prometheus_rule_evaluations_total{job="muninn", user="a", rule_group="f;h"}
        values: 0+10x20
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnRuleEvaluationsFailing", alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - labels: '{job="muninn", user="a", rule_group="f;g"}'
            value: 1

  - name: MuninnRuleEvaluationsMissed
    interval: 1m
    input_series:
      - series: cortex_prometheus_rule_group_iterations_missed_total{job="muninn", user="a", rule_group="f;g"}
        values: 0+1x20
      - series: cortex_prometheus_rule_group_iterations_missed_total{job="muninn", user="a", rule_group="f;h"}
        values: 0 9x19
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnRuleEvaluationsMissed", alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - labels: '{job="muninn", user="a", rule_group="f;g"}'
            value: 1

  - name: MuninnNotificationsFailing
    interval: 1m
    input_series:
      - series: cortex_prometheus_notifications_errors_total{job="muninn", user="a", alertmanager="x"}
        values: 0+9x20
      - series: cortex_prometheus_notifications_sent_total{job="muninn", user="a", alertmanager="x"}
        values: 0+10x20
      - series: cortex_prometheus_notifications_errors_total{job="muninn", user="a", alertmanager="y"}
        values: 0+1x20
      - series: cortex_prometheus_notifications_sent_total{job="muninn", user="a", alertmanager="y"}
        values: 0+10x20
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnNotificationsFailing", alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - labels: '{job="muninn", alertmanager="x"}'
            value: 1

  - name: MuninnNotificationsLost
    interval: 1m
    input_series:
      - series: cortex_prometheus_notifications_dropped_total{job="muninn", user="a"}
        values: 0+1x20
      - series: cortex_prometheus_notifications_queue_length{job="muninn", user="b"}
        values: 1x20
      - series: cortex_prometheus_notifications_alertmanagers_discovered{job="muninn", user="b"}
        values: 0x20
      - series: cortex_prometheus_notifications_queue_length{job="muninn", user="c"}
        values: 0x20
      - series: cortex_prometheus_notifications_alertmanagers_discovered{job="muninn", user="c"}
        values: 0x20
    promql_expr_test:
      - expr: sum without (alertname, alertstate, severity) (ALERTS{alertname="MuninnNotificationsLost", alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - labels: '{job="muninn", user="a"}'
            value: 1
          - labels: '{job="muninn", user="b"}'
            value: 1
