/**
 * What one tenant may do. Mimir's limits with Mimir's names (`ingestionRate` is `ingestion_rate` in YAML),
 * units last where Mimir's name has none. 0 means unlimited unless the comment says otherwise.
 * Read through `LimitsSource` on every use: overrides change while the process runs.
 * Defaults and the texts of the reference are in config/options/limits.ts; docs/reference/configuration.md says which of these
 * wait for a feature that is not there yet.
 */
export interface Limits
  extends WriteLimits,
    SeriesLimits,
    QueryLimits,
    RulerLimits,
    StorageLimits {}

/** For the limits where 0 allows nothing. */
export const NO_LIMIT = -1;

/** Checked by the distributor before anything is stored. */
export interface WriteLimits extends OtlpLimits {
  /** Requests a second and burst. */
  readonly requestRate: number;
  readonly requestBurstSize: number;
  /** Samples a second over all distributors; the burst is per distributor. Either may be NO_LIMIT. */
  readonly ingestionRate: number;
  readonly ingestionBurstSize: number;
  /** >= 1: burst = factor x rate in place of ingestionBurstSize. */
  readonly ingestionBurstFactor: number;
  readonly ingestionArtificialDelayMs: number;
  /** 429 (false) or 529 (true) on rate limits. */
  readonly serviceOverloadStatusCodeOnRateLimitEnabled: boolean;
  readonly acceptHaSamples: boolean;
  readonly haClusterLabel: string;
  readonly haReplicaLabel: string;
  readonly haMaxClusters: number;
  readonly haTrackerUpdateTimeoutMs: number;
  readonly haTrackerUpdateTimeoutJitterMaxMs: number;
  readonly haTrackerFailoverTimeoutMs: number;
  readonly dropLabels: readonly string[];
  readonly metricRelabelConfigs: readonly MetricRelabelConfig[];
  readonly metricRelabelingEnabled: boolean;
  readonly maxLabelNameLength: number;
  readonly maxLabelValueLength: number;
  readonly maxLabelNamesPerSeries: number;
  /** For metrics whose name ends in `_info`. */
  readonly maxLabelNamesPerInfoSeries: number;
  readonly maxMetadataLength: number;
  readonly enforceMetadataMetricName: boolean;
  readonly maxNativeHistogramBuckets: number;
  readonly reduceNativeHistogramOverMaxBuckets: boolean;
  readonly createdTimestampZeroIngestionEnabled: boolean;
  readonly maxExemplarsPerSeriesPerRequest: number;
  /** Samples further than this in the future are refused. */
  readonly creationGracePeriodMs: number;
  /** 0 = off: samples further than this (plus the out-of-order window) in the past are refused. */
  readonly pastGracePeriodMs: number;
  /** "legacy": [a-zA-Z_:][a-zA-Z0-9_:]* ; "utf8": any non-empty UTF-8. */
  readonly nameValidationScheme: "legacy" | "utf8";
  readonly separateMetricsGroupLabel: string;
  readonly ingestionTenantShardSize: number;
}

/** How a tenant's OTLP metrics are translated. */
export interface OtlpLimits {
  readonly otelTranslationStrategy:
    | ""
    | "UnderscoreEscapingWithSuffixes"
    | "UnderscoreEscapingWithoutSuffixes"
    | "NoUTF8EscapingWithSuffixes"
    | "NoTranslation";
  readonly otelLabelNameUnderscoreSanitization: boolean;
  readonly otelLabelNamePreserveMultipleUnderscores: boolean;
  readonly otelKeepIdentifyingResourceAttributes: boolean;
  readonly otelDistinctSeriesEnabled: boolean;
  readonly otelPromoteScopeMetadata: boolean;
  readonly otelConvertHistogramsToNhcb: boolean;
  readonly otelConvertDeltasToCumulative: boolean;
  readonly otelNativeDeltaIngestion: boolean;
  readonly otelMetricSuffixesEnabled: boolean;
  readonly otelCreatedTimestampZeroIngestionEnabled: boolean;
  readonly promoteOtelResourceAttributes: readonly string[];
}

/** What the ingester holds for a tenant. */
export interface SeriesLimits {
  readonly maxGlobalSeriesPerUser: number;
  readonly maxGlobalSeriesPerMetric: number;
  readonly maxActiveSeriesPerUser: number;
  readonly maxGlobalMetadataPerUser: number;
  readonly maxGlobalMetadataPerMetric: number;
  /** 0 = exemplars are not kept. May be NO_LIMIT. */
  readonly maxGlobalExemplarsPerUser: number;
  readonly ignoreOooExemplars: boolean;
  readonly nativeHistogramsIngestionEnabled: boolean;
  /** Name to series selector. */
  readonly activeSeriesCustomTrackers: Readonly<Record<string, string>>;
  /** 0 = samples must come in order. */
  readonly outOfOrderTimeWindowMs: number;
  readonly outOfOrderBlocksExternalLabelEnabled: boolean;
}

/** What a query may cost. */
export interface QueryLimits {
  readonly maxFetchedSeriesPerQuery: number;
  readonly maxFetchedChunksPerQuery: number;
  readonly maxEstimatedFetchedChunksPerQueryMultiplier: number;
  readonly maxFetchedChunkBytesPerQuery: number;
  readonly maxFetchedExemplarsPerQuery: number;
  readonly maxEstimatedMemoryConsumptionPerQueryBytes: number;
  /** Longest range of a query; 0 = any. */
  readonly maxTotalQueryLengthMs: number;
  readonly maxPartialQueryLengthMs: number;
  readonly maxQueryLookbackMs: number;
  readonly maxQueryExpressionSizeBytes: number;
  readonly maxLabelsQueryLengthMs: number;
  /** Never unlimited. */
  readonly maxQueryParallelism: number;
  readonly maxCacheFreshnessMs: number;
  readonly maxQueriersPerTenant: number;
  readonly queryShardingTotalShards: number;
  readonly queryShardingMaxShardedQueries: number;
  readonly queryShardingMaxRegexpSizeBytes: number;
  readonly splitInstantQueriesByIntervalMs: number;
  readonly queryIngestersWithinMs: number;
  readonly resultsCacheTtlMs: number;
  readonly resultsCacheTtlForOutOfOrderTimeWindowMs: number;
  readonly resultsCacheTtlForCardinalityQueryMs: number;
  readonly resultsCacheTtlForLabelsQueryMs: number;
  readonly resultsCacheTtlForErrorsMs: number;
  readonly cacheUnalignedRequests: boolean;
  readonly alignQueriesWithStep: boolean;
  readonly blockedQueries: readonly BlockedQuery[];
  /** Comma list in configuration: names of experimental PromQL functions, or "all". */
  readonly enabledPromqlExperimentalFunctions: readonly string[];
  readonly enabledPromqlExtendedRangeSelectors: readonly string[];
  /** Names; series that differ in these alone are one. Empty: no series are merged. */
  readonly queryReplicaLabels: readonly string[];
  readonly queryPartialResponse: boolean;
  /** Coarsest downsampled data that answers a query which does not say; auto is 0s. */
  readonly queryMaxSourceResolution: "auto" | "0s" | "5m" | "1h";
  readonly cardinalityAnalysisEnabled: boolean;
  readonly labelNamesAndValuesResultsMaxSizeBytes: number;
  readonly labelValuesMaxCardinalityLabelNamesPerRequest: number;
  readonly activeSeriesResultsMaxSizeBytes: number;
}

/** Prometheus sends a sample within 5 s of its scrape. */
export const DEFAULT_RULE_OFFSET_MS = 10_000;

export interface RulerLimits {
  readonly rulerEvaluationDelayDurationMs: number;
  readonly rulerMaxRulesPerRuleGroup: number;
  readonly rulerMaxRuleGroupsPerTenant: number;
  readonly rulerMaxRulesPerRuleGroupByNamespace: Readonly<Record<string, number>>;
  readonly rulerMaxRuleGroupsPerTenantByNamespace: Readonly<Record<string, number>>;
  readonly rulerTenantShardSize: number;
  readonly rulerRecordingRulesEvaluationEnabled: boolean;
  readonly rulerAlertingRulesEvaluationEnabled: boolean;
  readonly rulerBackfillEnabled: boolean;
  readonly rulerProtectedNamespaces: readonly string[];
  readonly rulerMinRuleEvaluationIntervalMs: number;
  readonly rulerMaxRuleEvaluationResults: number;
  readonly rulerAlertmanagerClientConfig: AlertmanagerOverrides;
  readonly rulerExternalLabels: Readonly<Record<string, string>>;
  readonly rulerAlertRelabelConfigs: readonly MetricRelabelConfig[];
  readonly rulerGrafanaDatasourceUid: string;
}

/** With Mimir's keys. An absent one has the process's value. */
export interface AlertmanagerOverrides {
  readonly alertmanager_url?: string;
  readonly tls_enabled?: boolean;
  readonly tls_cert_path?: string;
  readonly tls_key_path?: string;
  readonly tls_ca_path?: string;
  readonly tls_server_name?: string;
  readonly tls_insecure_skip_verify?: boolean;
  readonly tls_cipher_suites?: string;
  readonly tls_min_version?: string;
  readonly basic_auth_username?: string;
  readonly basic_auth_password?: string;
  readonly bearer_token?: string;
  readonly bearer_token_file?: string;
  readonly proxy_url?: string;
  readonly oauth2?: {
    readonly client_id?: string;
    readonly client_secret?: string;
    readonly token_url?: string;
    /** Comma-separated. */
    readonly scopes?: string;
    readonly endpoint_params?: Readonly<Record<string, string>>;
  };
}

/** What happens to a tenant's blocks. */
export interface StorageLimits {
  readonly storeGatewayTenantShardSize: number;
  readonly compactorBlocksRetentionPeriodMs: number;
  /** Of blocks of one resolution; 0: as compactorBlocksRetentionPeriodMs. */
  readonly compactorRetentionRawMs: number;
  readonly compactorRetention5mMs: number;
  readonly compactorRetention1hMs: number;
  readonly compactorSeriesRetention: readonly SeriesRetention[];
  readonly compactorDownsamplingEnabled: boolean;
  readonly adminApiEnabled: boolean;
  readonly compactorSplitAndMergeShards: number;
  readonly compactorSplitGroups: number;
  readonly compactorTenantShardSize: number;
  readonly compactorPartialBlockDeletionDelayMs: number;
  readonly compactorBlockUploadEnabled: boolean;
  readonly compactorBlockUploadValidationEnabled: boolean;
  readonly compactorBlockUploadVerifyChunks: boolean;
  readonly compactorBlockUploadMaxBlockSizeBytes: number;
  readonly compactorMaxLookbackMs: number;
  readonly compactorMaxPerBlockUploadConcurrency: number;
  readonly s3SseType: "" | "SSE-KMS" | "SSE-S3";
  readonly s3SseKmsKeyId: string;
  readonly s3SseKmsEncryptionContext: string;
}

/** Series with a period of their own. 0: for ever. */
export interface SeriesRetention {
  /** As in `match[]`. */
  readonly selector: string;
  readonly periodMs: number;
}

/** One rule with Prometheus' names; an absent field has Prometheus' default. */
export interface MetricRelabelConfig {
  readonly source_labels?: readonly string[];
  readonly separator?: string;
  readonly regex?: string;
  readonly modulus?: number;
  readonly target_label?: string;
  readonly replacement?: string;
  readonly action?:
    | "replace"
    | "keep"
    | "drop"
    | "keepequal"
    | "dropequal"
    | "hashmod"
    | "labelmap"
    | "labeldrop"
    | "labelkeep"
    | "lowercase"
    | "uppercase";
}

/** A query is refused if all that is said here is true of it. */
export interface BlockedQuery {
  /** Its text, or a regular expression that matches it; empty: any. */
  readonly pattern: string;
  readonly regex?: boolean;
  /** For whoever asks it. */
  readonly reason?: string;
  /** Of range queries. */
  readonly timeRangeLongerThanMs?: number;
  readonly stepSizeShorterThanMs?: number;
}

export interface LimitsSource {
  forTenant(tenant: string): Limits;
  /** Grows whenever any tenant's limits may have changed: caches of validation results compare it. */
  readonly version: number;
  /** Why the limits may not be the intended ones. Nothing expires while this is set. */
  readonly doubt?: string | undefined;
}
