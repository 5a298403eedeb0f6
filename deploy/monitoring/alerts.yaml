# Alerts for Muninn, for scrape jobs with "muninn" in their name. docs/operate/runbook.md says what to do.
# Test: promtool test rules alerts.test.yaml
groups:
  - name: muninn-processes
    rules:
      - alert: MuninnDown
        expr: up{job=~".*muninn.*"} == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes."
          runbook: docs/operate/runbook.md#muninndown

      - alert: MuninnRestarting
        expr: changes(process_start_time_seconds{job=~".*muninn.*"}[30m]) >= 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has restarted {{ $value }} times in 30 minutes."
          runbook: docs/operate/runbook.md#muninnrestarting

      - alert: MuninnIngesterUnhealthy
        expr: max by (namespace, job) (cortex_ring_members{job=~".*muninn.*", name="ingester", state="Unhealthy"}) > 0
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} ingesters have stopped sending heartbeats."
          runbook: docs/operate/runbook.md#muninningesterunhealthy

      - alert: MuninnTooFewIngesters
        expr: |
          max by (namespace, job) (cortex_ring_members{job=~".*muninn.*", name="ingester", state="ACTIVE"})
            < max by (namespace, job) (cortex_distributor_replication_factor{job=~".*muninn.*"})
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "Only {{ $value }} ingesters are active, fewer than the replication factor."
          runbook: docs/operate/runbook.md#muninntoofewingesters

      - alert: MuninnGossipSplit
        expr: |
          min by (namespace, job) (memberlist_client_cluster_members_count{job=~".*muninn.*"})
            < count by (namespace, job) (memberlist_client_cluster_members_count{job=~".*muninn.*"})
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "A process sees only {{ $value }} gossip members, fewer than are running."
          runbook: docs/operate/runbook.md#muninngossipsplit

      - alert: MuninnRuntimeConfigInvalid
        expr: |
          cortex_runtime_config_last_reload_successful{job=~".*muninn.*"} == 0
            and on (namespace, job, instance) cortex_runtime_config_hash{job=~".*muninn.*"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot load its runtime file."
          runbook: docs/operate/runbook.md#muninnruntimeconfiginvalid

      - alert: MuninnFileReloadFailed
        expr: muninn_file_last_reload_successful{job=~".*muninn.*"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot reload the file of {{ $labels.setting }}."
          runbook: docs/operate/runbook.md#muninnfilereloadfailed

      - alert: MuninnFilesDiffer
        expr: muninn_file_differs{job=~".*muninn.*"} == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has another version of {{ $labels.setting }} than other members."
          runbook: docs/operate/runbook.md#muninnfilesdiffer

      - alert: MuninnCredentialExpiring
        expr: min by (namespace, job, name) (muninn_credential_expiry_timestamp_seconds{job=~".*muninn.*"}) - time() < 7 * 86400
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The credential {{ $labels.name }} is in use, and expires within a week or has expired."
          runbook: docs/operate/runbook.md#muninncredentialexpiring

  - name: muninn-writes
    rules:
      - alert: MuninnRepairBehind
        expr: muninn_ingester_repair_pending_peers{job=~".*muninn.*"} > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has not caught up with {{ $value }} of its peers for an hour."
          runbook: docs/operate/runbook.md#muninnrepairbehind

      - alert: MuninnRepairFailing
        expr: increase(muninn_ingester_repair_failures_total{job=~".*muninn.*"}[45m]) > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} keeps failing to compare its samples with its peers."
          runbook: docs/operate/runbook.md#muninnrepairfailing

      - alert: MuninnPushErrors
        expr: |
          sum by (namespace, job) (rate(cortex_request_duration_seconds_count{job=~".*muninn.*", route=~"api_v1_push|.*otlp_v1_metrics", status_code=~"5.."}[5m])
            or -rate(muninn_distributor_ha_standby_held_requests_total{job=~".*muninn.*"}[5m]))
            / sum by (namespace, job) (rate(cortex_request_duration_seconds_count{job=~".*muninn.*", route=~"api_v1_push|.*otlp_v1_metrics"}[5m])) > 0.01
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of pushes fail with a server error."
          runbook: docs/operate/runbook.md#muninnpusherrors

      - alert: MuninnSamplesDiscarded
        expr: sum by (namespace, job, user, reason) (rate(cortex_discarded_samples_total{job=~".*muninn.*"}[5m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Samples of tenant {{ $labels.user }} are rejected: {{ $labels.reason }}."
          runbook: docs/operate/runbook.md#muninnsamplesdiscarded

      - alert: MuninnTenantNearSeriesLimit
        expr: |
          (
            sum by (namespace, job, user) (cortex_ingester_active_series{job=~".*muninn.*"})
              / on (namespace, job) group_left () max by (namespace, job) (cortex_distributor_replication_factor{job=~".*muninn.*"})
          ) / (
            (
              max by (namespace, job, user) (cortex_limits_overrides{job=~".*muninn.*", limit_name="max_global_series_per_user"})
              or group by (namespace, job, user) (cortex_ingester_active_series{job=~".*muninn.*"})
                * on (namespace, job) group_left () max by (namespace, job) (cortex_limits_defaults{job=~".*muninn.*", limit_name="max_global_series_per_user"})
            ) > 0
          ) > 0.8
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "Tenant {{ $labels.user }} uses {{ $value | humanizePercentage }} of its series limit."
          runbook: docs/operate/runbook.md#muninntenantnearserieslimit

      - alert: MuninnIngesterNearLimit
        expr: |
          cortex_ingester_memory_series{job=~".*muninn.*"}
            / ignoring (limit) group_right () (cortex_ingester_instance_limits{job=~".*muninn.*", limit="max_series"} > 0) > 0.8
          or cortex_ingester_memory_users{job=~".*muninn.*"}
            / ignoring (limit) group_right () (cortex_ingester_instance_limits{job=~".*muninn.*", limit="max_tenants"} > 0) > 0.8
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is at {{ $value | humanizePercentage }} of {{ $labels.limit }}."
          runbook: docs/operate/runbook.md#muninningesternearlimit

      - alert: MuninnMemoryNearlyFull
        expr: |
          sum without (owner) (muninn_memory_bytes{job=~".*muninn.*", owner!~"caches|requests"})
            / muninn_memory_capacity_bytes{job=~".*muninn.*"} > 0.75
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has taken {{ $value | humanizePercentage }} of its memory for lasting data."
          runbook: docs/operate/runbook.md#muninnmemorynearlyfull

      - alert: MuninnWalBlocked
        expr: muninn_wal_blocked{job=~".*muninn.*"} == 1 or muninn_exemplars_wal_blocked{job=~".*muninn.*"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot write its WAL and refuses pushes."
          runbook: docs/operate/runbook.md#muninnwalblocked

      # No increase(): the damage is counted at the start, before the first scrape.
      - alert: MuninnWalCorrupt
        expr: cortex_ingester_tsdb_wal_corruptions_total{job=~".*muninn.*"} > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} found damage in its WAL."
          runbook: docs/operate/runbook.md#muninnwalcorrupt

  - name: muninn-queries
    rules:
      - alert: MuninnQueryErrors
        expr: |
          sum by (namespace, job) (rate(cortex_request_duration_seconds_count{job=~".*muninn.*", route=~".*api_v1_(query|query_range|series|labels|label_.*|read)", status_code=~"5.."}[5m]))
            / sum by (namespace, job) (rate(cortex_request_duration_seconds_count{job=~".*muninn.*", route=~".*api_v1_(query|query_range|series|labels|label_.*|read)"}[5m])) > 0.01
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of queries fail with a server error."
          runbook: docs/operate/runbook.md#muninnqueryerrors

      - alert: MuninnBlocksUnreadable
        expr: increase(cortex_querier_blocks_consistency_checks_failed_total{job=~".*muninn.*"}[10m]) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Queries on {{ $labels.instance }} fail because no store-gateway returns a block."
          runbook: docs/operate/runbook.md#muninnblocksunreadable

  - name: muninn-blocks
    rules:
      - alert: MuninnSidecarNotUploading
        expr: |
          muninn_sidecar_refused{job=~".*muninn.*"} == 1
            or thanos_sidecar_prometheus_up{job=~".*muninn.*"} == 0
            or increase(thanos_shipper_dir_sync_failures_total{job=~".*muninn.*"}[10m]) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "The sidecar {{ $labels.instance }} does not upload the blocks of its Prometheus."
          runbook: docs/operate/runbook.md#muninnsidecarnotuploading

      - alert: MuninnHeadCompactionFailing
        expr: |
          increase(cortex_ingester_tsdb_compactions_failed_total{job=~".*muninn.*"}[15m]) > 0
            or increase(cortex_ingester_tsdb_checkpoint_creations_failed_total{job=~".*muninn.*"}[15m]) > 0
        for: 20m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} keeps failing to write blocks or WAL checkpoints."
          runbook: docs/operate/runbook.md#muninnheadcompactionfailing

      - alert: MuninnBlocksNotUploaded
        expr: time() - (cortex_ingester_oldest_unshipped_block_timestamp_seconds{job=~".*muninn.*"} > 0) > 3600
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has a block that has waited {{ $value | humanizeDuration }} for its upload."
          runbook: docs/operate/runbook.md#muninnblocksnotuploaded

      - alert: MuninnBucketErrors
        expr: |
          sum by (namespace, job, operation) (rate(thanos_objstore_bucket_operation_failures_total{job=~".*muninn.*"}[10m]))
            / sum by (namespace, job, operation) (rate(thanos_objstore_bucket_operations_total{job=~".*muninn.*"}[10m])) > 0.05
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of {{ $labels.operation }} operations on the bucket fail."
          runbook: docs/operate/runbook.md#muninnbucketerrors

      - alert: MuninnBucketIndexStale
        expr: time() - max by (namespace, job, user) (cortex_bucket_index_last_successful_update_timestamp_seconds{job=~".*muninn.*"}) > 1800
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The bucket index of tenant {{ $labels.user }} is {{ $value | humanizeDuration }} old."
          runbook: docs/operate/runbook.md#muninnbucketindexstale

      - alert: MuninnCompactionFailing
        expr: |
          increase(cortex_compactor_runs_failed_total{job=~".*muninn.*", reason="error"}[2h]) >= 3
            and ignoring (reason) time() - cortex_compactor_last_successful_run_timestamp_seconds{job=~".*muninn.*"} > 7200
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The compactor on {{ $labels.instance }} has had no run without a failure for two hours."
          runbook: docs/operate/runbook.md#muninncompactionfailing

      - alert: MuninnDeletionPaused
        expr: count by (namespace, job, reason) (muninn_compactor_deletion_paused{job=~".*muninn.*"} == 1)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Compactors have paused deletion for {{ $value }} tenants (reason: {{ $labels.reason }})."
          runbook: docs/operate/runbook.md#muninndeletionpaused

      - alert: MuninnBlockVerificationFailed
        expr: |
          increase(muninn_ingester_block_verification_failures_total{job=~".*muninn.*"}[1h]) > 0
            or increase(muninn_compactor_block_verification_failures_total{job=~".*muninn.*"}[1h]) > 0
        labels:
          severity: critical
        annotations:
          summary: "A block written by {{ $labels.instance }} did not match its sources."
          runbook: docs/operate/runbook.md#muninnblockverificationfailed

  - name: muninn-rules
    rules:
      - alert: MuninnRulesNotLoaded
        expr: min by (namespace, job, user) (cortex_ruler_config_last_reload_successful{job=~".*muninn.*"}) == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Some rules of tenant {{ $labels.user }} cannot be loaded."
          runbook: docs/operate/runbook.md#muninnrulesnotloaded

      - alert: MuninnRulerStorageFailing
        expr: |
          rate(muninn_ruler_sync_rules_failed_total{job=~".*muninn.*"}[5m]) > 0
            or rate(muninn_ruler_state_failures_total{job=~".*muninn.*"}[5m]) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The ruler on {{ $labels.instance }} cannot read rules or keep alert state."
          runbook: docs/operate/runbook.md#muninnrulerstoragefailing

      - alert: MuninnRuleEvaluationsFailing
        expr: |
          sum by (namespace, job, user, rule_group) (rate(cortex_prometheus_rule_evaluation_failures_total{job=~".*muninn.*"}[5m]))
            / sum by (namespace, job, user, rule_group) (rate(cortex_prometheus_rule_evaluations_total{job=~".*muninn.*"}[5m])) > 0.01
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the evaluations in group {{ $labels.rule_group }} of tenant {{ $labels.user }} fail."
          runbook: docs/operate/runbook.md#muninnruleevaluationsfailing

      - alert: MuninnRuleEvaluationsMissed
        expr: sum by (namespace, job, user, rule_group) (rate(cortex_prometheus_rule_group_iterations_missed_total{job=~".*muninn.*"}[5m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.rule_group }} of tenant {{ $labels.user }} keeps missing evaluations."
          runbook: docs/operate/runbook.md#muninnruleevaluationsmissed

      - alert: MuninnNotificationsFailing
        expr: |
          sum by (namespace, job, alertmanager) (rate(cortex_prometheus_notifications_errors_total{job=~".*muninn.*"}[5m]))
            / sum by (namespace, job, alertmanager) (rate(cortex_prometheus_notifications_sent_total{job=~".*muninn.*"}[5m])) > 0.5
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Most requests to {{ $labels.alertmanager }} fail."
          runbook: docs/operate/runbook.md#muninnnotificationsfailing

      - alert: MuninnNotificationsLost
        expr: |
          sum by (namespace, job, user) (rate(cortex_prometheus_notifications_dropped_total{job=~".*muninn.*"}[5m])) > 0
            or max by (namespace, job, user) (
              cortex_prometheus_notifications_queue_length{job=~".*muninn.*"} > 0
                and cortex_prometheus_notifications_alertmanagers_discovered{job=~".*muninn.*"} == 0
            )
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "Alerts of tenant {{ $labels.user }} do not reach an Alertmanager."
          runbook: docs/operate/runbook.md#muninnnotificationslost
