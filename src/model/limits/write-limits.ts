/** What one tenant may send: rates and validation, checked by the distributor before anything is stored. */

import {
  bool,
  choice,
  duration,
  float,
  int,
  list,
  structure,
  text,
} from "../../base/options/option.ts";
import { NO_LIMIT } from "./constants.ts";
import { OTLP_LIMITS } from "./otlp-limits.ts";
import { relabelConfigs } from "./relabel-configs.ts";

const labelName = {
  matches: /^[a-zA-Z_][a-zA-Z0-9_]{0,1023}$/,
  say: "is not a label name of at most 1024 bytes",
};

export const writeLimits = {
  requestRate: float({
    yaml: "limits.request_rate",
    flag: "distributor.request-rate-limit",
    default: 0,
    doc: "Push request rate limit per second, across all distributors. 0 means no limit.",
  }),
  requestBurstSize: int({
    yaml: "limits.request_burst_size",
    flag: "distributor.request-burst-size",
    default: 0,
    doc: "Burst size for push requests, per distributor. 0 is one second of the request rate.",
  }),
  ingestionRate: float({
    yaml: "limits.ingestion_rate",
    flag: "distributor.ingestion-rate-limit",
    default: NO_LIMIT,
    min: NO_LIMIT,
    basic: true,
    aliases: ["distributor.config.ingress_rate_limit_per_tenant"],
    doc: "Ingestion rate limit in samples per second, across all distributors. -1 means no limit; 0 rejects every push once the burst is used up.",
  }),
  ingestionBurstSize: int({
    yaml: "limits.ingestion_burst_size",
    flag: "distributor.ingestion-burst-size",
    default: NO_LIMIT,
    min: NO_LIMIT,
    basic: true,
    aliases: ["distributor.config.ingress_burst_size_per_tenant"],
    doc: "Burst size in samples, per distributor. A push with more samples is rejected entirely, so 0 rejects all. -1 is one second of `ingestion_rate`, and at least 200,000.",
  }),
  ingestionBurstFactor: float({
    yaml: "limits.ingestion_burst_factor",
    flag: "distributor.ingestion-burst-factor",
    default: 0,
    doc: "When 1 or more, the burst is this many times the rate, instead of `ingestion_burst_size`. 0 disables it.",
  }),
  ingestionArtificialDelayMs: duration({
    yaml: "limits.ingestion_artificial_delay",
    flag: "distributor.ingestion-artificial-delay",
    default: "0",
    waitsFor: "ingestion delay",
    doc: "Artificial delay added to push responses. 0 disables it.",
  }),
  serviceOverloadStatusCodeOnRateLimitEnabled: bool({
    yaml: "limits.service_overload_status_code_on_rate_limit_enabled",
    flag: "distributor.service-overload-status-code-on-rate-limit-enabled",
    default: false,
    doc: "Respond with 529 instead of 429 when a rate limit is hit.",
  }),
  acceptHaSamples: bool({
    yaml: "limits.accept_ha_samples",
    flag: "distributor.ha-tracker.enable-for-all-users",
    default: true,
    doc: "Accept samples from only one replica of each Prometheus HA pair: a series that has both labels below is stored without the replica label, from the elected replica of its cluster, or from another one if the elected one does not send it. That requires `distributor.ha_tracker.enable_ha_tracker`. Reads also deduplicate stored series by `__replica__` and `prometheus_replica`. Mimir's default is false.",
  }),
  haClusterLabel: text({
    yaml: "limits.ha_cluster_label",
    flag: "distributor.ha-tracker.cluster",
    default: "cluster",
    ...labelName,
    doc: "Label that names the pair (the cluster).",
  }),
  haReplicaLabel: text({
    yaml: "limits.ha_replica_label",
    flag: "distributor.ha-tracker.replica",
    default: "__replica__",
    ...labelName,
    doc: "Label that names the replica of the pair.",
  }),
  haMaxClusters: int({
    yaml: "limits.ha_max_clusters",
    flag: "distributor.ha-tracker.max-clusters",
    default: 0,
    doc: "Maximum number of HA clusters (pairs) tracked for the tenant; samples of further clusters are rejected. Replicas are limited to 16 times this number, and to 30,000. 0 means 60,000 clusters, which is also the upper bound; the series of further replicas then keep their replica label. So do those beyond 65,536 replicas of all tenants. Mimir's default is 100.",
  }),
  haTrackerUpdateTimeoutMs: duration({
    yaml: "limits.ha_tracker_update_timeout",
    flag: "distributor.ha-tracker.update-timeout",
    aliases: ["distributor.ha_tracker.ha_tracker_update_timeout"],
    default: "15s",
    doc: "How often the elected replica's last-seen timestamp is updated for the other distributors.",
  }),
  haTrackerUpdateTimeoutJitterMaxMs: duration({
    yaml: "limits.ha_tracker_update_timeout_jitter_max",
    flag: "distributor.ha-tracker.update-timeout-jitter-max",
    aliases: ["distributor.ha_tracker.ha_tracker_update_timeout_jitter_max"],
    default: "5s",
    doc: "Maximum jitter added to or subtracted from the update timeout. Each distributor picks its jitter at startup, so that usually only one of them writes the update.",
  }),
  haTrackerFailoverTimeoutMs: duration({
    yaml: "limits.ha_tracker_failover_timeout",
    flag: "distributor.ha-tracker.failover-timeout",
    aliases: ["distributor.ha_tracker.ha_tracker_failover_timeout"],
    default: "30s",
    doc: "Time without samples from the elected replica before failover to the next replica that sends, unless its scrapes are further apart. Also the least time after which a standby takes over a single series. At least the update timeout plus its maximum jitter plus 1s.",
  }),
  dropLabels: list({
    yaml: "limits.drop_labels",
    flag: "distributor.drop-label",
    default: [],
    doc: "Labels removed from every pushed series, after `metric_relabel_configs`.",
  }),
  metricRelabelConfigs: structure("list of relabel rules", relabelConfigs, {
    yaml: "limits.metric_relabel_configs",
    textKeys: ["separator", "regex", "replacement"],
    default: [],
    doc: "Prometheus relabel rules for every pushed series; see [relabelling](../send/limits.md#relabelling).",
  }),
  metricRelabelingEnabled: bool({
    yaml: "limits.metric_relabeling_enabled",
    flag: "distributor.metric-relabeling-enabled",
    default: true,
    doc: "False turns off `metric_relabel_configs` and `drop_labels`.",
  }),
  maxLabelNameLength: int({
    yaml: "limits.max_label_name_length",
    flag: "validation.max-length-label-name",
    default: 4096,
    doc: "Maximum length of a label name in bytes. 0 means no limit.",
  }),
  maxLabelValueLength: int({
    yaml: "limits.max_label_value_length",
    flag: "validation.max-length-label-value",
    default: 65_536,
    doc: "Maximum length of a label value in bytes. 0 means no limit.",
  }),
  maxLabelNamesPerSeries: int({
    yaml: "limits.max_label_names_per_series",
    flag: "validation.max-label-names-per-series",
    default: 512,
    doc: "Maximum number of labels of a series. 0 means no limit.",
  }),
  maxLabelNamesPerInfoSeries: int({
    yaml: "limits.max_label_names_per_info_series",
    flag: "validation.max-label-names-per-info-series",
    default: 512,
    doc: "Maximum number of labels of a series whose metric name ends in `_info`. 0 means no limit.",
  }),
  maxMetadataLength: int({
    yaml: "limits.max_metadata_length",
    flag: "validation.max-metadata-length",
    default: 16_384,
    doc: "Maximum length in bytes of a metric's name, help or unit in metadata. Longer help is truncated; a longer name or unit is rejected. 0 means 1MiB, the largest value.",
  }),
  enforceMetadataMetricName: bool({
    yaml: "limits.enforce_metadata_metric_name",
    flag: "validation.enforce-metadata-metric-name",
    default: true,
    doc: "Reject metadata without a metric name.",
  }),
  maxNativeHistogramBuckets: int({
    yaml: "limits.max_native_histogram_buckets",
    flag: "validation.max-native-histogram-buckets",
    default: 0,
    doc: "Maximum number of buckets of a native histogram. 0 means no limit.",
  }),
  reduceNativeHistogramOverMaxBuckets: bool({
    yaml: "limits.reduce_native_histogram_over_max_buckets",
    flag: "validation.reduce-native-histogram-over-max-buckets",
    default: true,
    doc: "Merge the buckets of a histogram that has too many, instead of rejecting it.",
  }),
  createdTimestampZeroIngestionEnabled: bool({
    yaml: "limits.created_timestamp_zero_ingestion_enabled",
    flag: "distributor.created-timestamp-zero-ingestion-enabled",
    default: true,
    doc: "Store a zero at the created timestamp of a remote write 2.0 counter or histogram.",
  }),
  maxExemplarsPerSeriesPerRequest: int({
    yaml: "limits.max_exemplars_per_series_per_request",
    flag: "distributor.max-exemplars-per-series-per-request",
    default: 0,
    doc: "Maximum exemplars per series in one push. 0 means no limit.",
  }),
  creationGracePeriodMs: duration({
    yaml: "limits.creation_grace_period",
    flag: "validation.create-grace-period",
    default: "10m",
    doc: "Samples further in the future than this are rejected, also with 0. After raising it, lower it only when the samples that it let in are in the past: otherwise queries may miss them after an ingester has left.",
  }),
  pastGracePeriodMs: duration({
    yaml: "limits.past_grace_period",
    flag: "validation.past-grace-period",
    default: "0",
    doc: "Samples further in the past than this and the out-of-order window together are rejected. 0 disables it.",
  }),
  nameValidationScheme: choice(["legacy", "utf8"], {
    yaml: "limits.name_validation_scheme",
    flag: "validation.name-validation-scheme",
    default: "utf8",
    doc: "`legacy`: metric and label names of letters, digits and `_` (`:` in metrics). `utf8`: any text.",
  }),
  separateMetricsGroupLabel: text({
    yaml: "limits.separate_metrics_group_label",
    flag: "validation.separate-metrics-group-label",
    default: "",
    waitsFor: "counts by label",
    doc: "Label by which Muninn's own counts of received and discarded samples are split.",
  }),
  ingestionTenantShardSize: int({
    yaml: "limits.ingestion_tenant_shard_size",
    flag: "distributor.ingestion-tenant-shard-size",
    default: 0,
    doc: "Number of ingesters that hold the tenant's series (shuffle sharding), across all zones. 0 means all.",
  }),
  ...OTLP_LIMITS,
};
