import { bool, choice, list } from "../../base/options/option.ts";

/** How a tenant's OTLP metrics are translated. */
export const OTLP_LIMITS = {
  otelTranslationStrategy: choice(
    [
      "",
      "UnderscoreEscapingWithSuffixes",
      "UnderscoreEscapingWithoutSuffixes",
      "NoUTF8EscapingWithSuffixes",
      "NoTranslation",
    ],
    {
      yaml: "limits.otel_translation_strategy",
      flag: "distributor.otel-translation-strategy",
      default: "",
      doc: "How OTLP metric and attribute names are translated ([OpenTelemetry](../send/opentelemetry.md#names)). Empty: underscores replace other characters, and `otel_metric_suffixes_enabled` decides on suffixes.",
    },
  ),
  otelMetricSuffixesEnabled: bool({
    yaml: "limits.otel_metric_suffixes_enabled",
    flag: "distributor.otel-metric-suffixes-enabled",
    default: false,
    doc: "Add unit and type suffixes to the names of OTLP metrics, as Prometheus does by default. Applies if `otel_translation_strategy` is empty.",
  }),
  otelLabelNameUnderscoreSanitization: bool({
    yaml: "limits.otel_label_name_underscore_sanitization",
    flag: "distributor.otel-label-name-underscore-sanitization",
    default: true,
    doc: "Prefix `key` to a translated attribute name that starts with a single underscore.",
  }),
  otelLabelNamePreserveMultipleUnderscores: bool({
    yaml: "limits.otel_label_name_preserve_multiple_underscores",
    flag: "distributor.otel-label-name-preserve-underscores",
    default: true,
    doc: "Keep consecutive underscores in translated attribute names.",
  }),
  otelCreatedTimestampZeroIngestionEnabled: bool({
    yaml: "limits.otel_created_timestamp_zero_ingestion_enabled",
    flag: "distributor.otel-created-timestamp-zero-ingestion-enabled",
    default: true,
    doc: "Store a [zero](../send/prometheus.md#created-timestamps) at the start time of an OTLP counter, histogram or summary. (Mimir's default is false.)",
  }),
  promoteOtelResourceAttributes: list({
    yaml: "limits.promote_otel_resource_attributes",
    flag: "distributor.otel-promote-resource-attributes",
    default: [],
    doc: "OTLP resource attributes that become labels.",
  }),
  otelKeepIdentifyingResourceAttributes: bool({
    yaml: "limits.otel_keep_identifying_resource_attributes",
    flag: "distributor.otel-keep-identifying-resource-attributes",
    default: false,
    doc: "Keep `service.name`, `service.namespace` and `service.instance.id` in `target_info`, besides `job` and `instance`.",
  }),
  otelDistinctSeriesEnabled: bool({
    yaml: "limits.otel_distinct_series_enabled",
    flag: "distributor.otel-distinct-series-enabled",
    default: true,
    doc: "Keep OTLP streams apart that would share a series: derive a missing `instance`, tell processes apart by their start times, and add `exported_*` ([OpenTelemetry](../send/opentelemetry.md#labels)). Prometheus and Mimir do not.",
  }),
  otelPromoteScopeMetadata: bool({
    yaml: "limits.otel_promote_scope_metadata",
    flag: "distributor.otel-promote-scope-metadata",
    default: true,
    doc: "Add the name, version, schema URL and attributes of the instrumentation scope as `otel_scope_*` labels. (Mimir's default is false.)",
  }),
  otelConvertHistogramsToNhcb: bool({
    yaml: "limits.otel_convert_histograms_to_nhcb",
    flag: "distributor.otel-convert-histograms-to-nhcb",
    default: false,
    doc: "Store OTLP histograms with explicit bounds as native histograms with custom buckets, instead of one series per bucket.",
  }),
  otelConvertDeltasToCumulative: bool({
    yaml: "limits.otel_convert_deltas_to_cumulative",
    flag: "distributor.otel-convert-deltas-to-cumulative",
    default: true,
    doc: "Accept OTLP sums and histograms with delta temporality, which `rate` and `increase` then add up ([OpenTelemetry](../send/opentelemetry.md#deltas)).",
  }),
  otelNativeDeltaIngestion: bool({
    yaml: "limits.otel_native_delta_ingestion",
    flag: "distributor.otel-native-delta-ingestion",
    default: false,
    doc: "Store OTLP metrics with delta temporality as gauges, without their starts. Query them with `sum_over_time`, not `rate`. Takes precedence over `otel_convert_deltas_to_cumulative`.",
  }),
};
