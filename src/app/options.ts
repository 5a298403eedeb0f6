/** From the keys of the configuration to the options of each component. What has no key keeps the component's default. */

import { BUCKET_INDEXES_DEFAULTS, type BucketIndexesOptions } from "../blocks/bucket-indexes.ts";
import type { Config } from "../config/config.ts";
import { inside } from "../config/defaults.ts";
import { tlsMinVersion } from "../config/tls-version.ts";
import { DISTRIBUTOR_DEFAULTS, type DistributorOptions } from "../distributor/options.ts";
import { HTTP_DEFAULTS, type HttpOptions } from "../http/options.ts";
import type { LifecyclerOptions } from "../ingester/lifecycler.ts";
import { DEFAULT_INGESTER_OPTIONS, type IngesterOptions } from "../ingester/options.ts";
import type { IngesterQueryableOptions } from "../querier/sources/ingesters/ingester-queryable.ts";
import { QUERIER_DEFAULTS, type QuerierOptions } from "../query/options.ts";
import type { StoreGatewayComponentOptions } from "../store-gateway/component.ts";
import { DEFAULT_WAL_OPTIONS, type EndMarkOptions } from "../tsdb/wal/options.ts";
import { httpListenAddress } from "./listen-address.ts";

export function httpOptions(config: Config): HttpOptions {
  const { server, auth } = config;
  return {
    ...HTTP_DEFAULTS,
    listenAddress: httpListenAddress(config),
    allowedHosts: server.httpAllowedHosts,
    listenPort: server.httpListenPort,
    pathPrefix: server.pathPrefix,
    prometheusPrefix: server.prometheusHttpPrefix,
    multitenancyEnabled: auth.multitenancyEnabled,
    noAuthTenant: auth.noAuthTenant,
    readTimeoutMs: server.httpReadTimeoutMs,
    writeTimeoutMs: server.httpWriteTimeoutMs,
    idleTimeoutMs: server.httpIdleTimeoutMs,
    shutdownTimeoutMs: server.gracefulShutdownTimeoutMs,
    credentialsFile: auth.credentialsFile,
    tls: httpTlsOptions(server),
  };
}

function httpTlsOptions(server: Config["server"]): HttpOptions["tls"] {
  const { clientAuthType: type, ...files } = server.httpTls;
  const clientAuth = type === "RequireClientCert" ? "RequireAnyClientCert" : type || "NoClientCert";
  const minVersion = tlsMinVersion(server);
  return files.certFile === "" ? undefined : { ...files, clientAuth, minVersion };
}

export function distributorOptions(
  { distributor, server, tsdb }: Config,
  replicationFactor: number,
): DistributorOptions {
  return {
    ...DISTRIBUTOR_DEFAULTS,
    replicationFactor,
    frameBytesMax: server.rpcMaxRecvMsgSizeBytes,
    blockRangeMs: tsdb.blockRangeMs,
    // The intake kernel has 32-bit addresses and holds a body several times over.
    maxRecvMsgSizeBytes: Math.min(distributor.maxRecvMsgSizeBytes, 2 ** 30),
    maxOtlpRequestSizeBytes: Math.min(distributor.maxOtlpRequestSizeBytes, 2 ** 30),
    remoteTimeoutMs: distributor.remoteTimeoutMs,
  };
}

export function ingesterOptions(
  { ingester, tsdb }: Config,
  endMark?: EndMarkOptions,
): IngesterOptions {
  const { wal } = ingester;
  return {
    ...DEFAULT_INGESTER_OPTIONS,
    tsdbDirectory: tsdb.dir,
    wal: {
      ...DEFAULT_WAL_OPTIONS,
      commitDelayMsMax: 4,
      directory: wal.dir,
      endMark,
      segmentBytes: wal.segmentSizeBytes,
      sync: wal.sync === "auto" ? "commit" : wal.sync,
      syncIntervalMs: wal.syncIntervalMs,
      onCorruption: wal.onCorruption,
    },
    chunkRangeMs: tsdb.blockRangeMs,
    retentionPeriodMs: tsdb.retentionPeriodMs,
    maintenancePeriodMs: tsdb.headCompactionIntervalMs,
    chunkIdleTimeoutMs: tsdb.headChunkIdleTimeoutMs,
    headChunkWriteBufferBytes: tsdb.headChunksWriteBufferSizeBytes,
    closeIdleTimeoutMs: tsdb.closeIdleTsdbTimeoutMs,
    shipIntervalMs: tsdb.shipIntervalMs,
    shipConcurrency: tsdb.shipConcurrency,
    flushOnShutdown: tsdb.flushBlocksOnShutdown,
  };
}

export function querierOptions({ querier, queryFrontend }: Config): QuerierOptions {
  return {
    ...QUERIER_DEFAULTS,
    concurrentMax: querier.maxConcurrent,
    waitingPerTenantMax: queryFrontend.maxOutstandingPerTenant,
    timeoutMs: querier.timeoutMs,
    lookbackMs: querier.lookbackDeltaMs,
    samplesMax: querier.maxSamples,
    defaultSubqueryStepMs: querier.defaultEvaluationIntervalMs,
    delayedNameRemoval: querier.enableDelayedNameRemoval,
    logLongerThanMs: queryFrontend.logQueriesLongerThanMs,
  };
}

export function lifecyclerOptions(config: Config): LifecyclerOptions {
  const { ring, dataDir } = config;
  return {
    flushOnShutdown: ingesterOptions(config).flushOnShutdown,
    unregisterOnShutdown: ring.unregisterOnShutdown,
    preparedFile: inside(dataDir, "shutdown-requested"),
    minReadyDurationMs: ring.minReadyDurationMs,
  };
}

export function ingesterReadOptions(
  { querier, tsdb, ring }: Config,
  localInstanceId: string,
): Partial<IngesterQueryableOptions> {
  return {
    shuffleShardingEnabled: querier.shuffleShardingIngestersEnabled,
    minimizeRequests: querier.minimizeIngesterRequests,
    hedgingDelayMs: querier.minimizeIngesterRequestsHedgingDelayMs,
    lookBackMs: tsdb.retentionPeriodMs,
    localInstanceId,
    localZone: ring.instanceAvailabilityZone,
  };
}

export function bucketIndexesOptions({ storeGateway }: Config): BucketIndexesOptions {
  const { syncIntervalMs, bucketIndexMaxStalePeriodMs } = storeGateway;
  return {
    ...BUCKET_INDEXES_DEFAULTS,
    refreshPeriodMs: Math.min(syncIntervalMs, BUCKET_INDEXES_DEFAULTS.refreshPeriodMs),
    stalePeriodMaxMs: bucketIndexMaxStalePeriodMs,
  };
}

export function storeGatewayOptions({
  storeGateway,
  storage,
}: Config): StoreGatewayComponentOptions {
  return {
    directory: storeGateway.syncDir,
    syncPeriodMs: storeGateway.syncIntervalMs,
    syncsAtOnceMax: storeGateway.blockSyncConcurrency,
    ignoreBlocksWithinMs: storeGateway.ignoreBlocksWithinMs,
    ignoreDeletionMarksDelayMs: storeGateway.ignoreDeletionMarksDelayMs,
    headerIdleTimeoutMs: storeGateway.indexHeaderIdleTimeoutMs,
    concurrentMax: storeGateway.maxConcurrent,
    waitMaxMs: storeGateway.maxConcurrentQueueTimeoutMs,
    selectionCacheBytes: storeGateway.selectionCacheBytes,
    isBucketLocal: storage.backend === "filesystem",
  };
}
