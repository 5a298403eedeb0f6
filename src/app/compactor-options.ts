import { BUCKET_INDEXES_DEFAULTS } from "../blocks/bucket-indexes.ts";
import type { CompactorComponentOptions } from "../compactor/component.ts";
import { COMPACTOR_DEFAULTS } from "../compactor/options.ts";
import type { Config } from "../config/config.ts";

/** Time for a machine that started with a wrong clock to correct it. */
const CLOCK_GRACE_MS = 10 * 60_000;

/** Where Mimir has no limit: each validation takes a thread. */
const VALIDATIONS_MAX = 16;

export function compactorOptions(config: Config): CompactorComponentOptions {
  const { compactor, storage, storeGateway } = config;
  return {
    directory: compactor.dataDir,
    blockRangesMs: compactor.blockRangesMs,
    firstLevelWaitMs: compactor.firstLevelCompactionWaitPeriodMs,
    compactionPeriodMs: compactor.compactionIntervalMs,
    cleanupPeriodMs: compactor.cleanupIntervalMs,
    indexStalePeriodMs: storeGateway.bucketIndexMaxStalePeriodMs,
    concurrency: compactor.compactionConcurrency,
    uploadValidationsMax: compactor.maxBlockUploadValidationConcurrency || VALIDATIONS_MAX,
    deletionDelayMs: compactor.deletionDelayMs,
    retentionChangeDelayMs: compactor.retentionChangeDeletionDelayMs,
    deleteUptimeMinMs: Math.min(compactor.deletionDelayMs, CLOCK_GRACE_MS),
    sharesBucketClock: storage.backend === "filesystem",
    tenantCleanupDelayMs: compactor.tenantCleanupDelayMs,
    enabledTenants: compactor.enabledTenants,
    disabledTenants: compactor.disabledTenants,
    deletionSettlingMs: Math.max(COMPACTOR_DEFAULTS.deletionSettlingMs, compactor.deletionDelayMs),
    // One cleanup writes the bucket index, then queriers refresh it. The second cleanup is a margin.
    finalDeletionDelayMs:
      Math.min(storeGateway.syncIntervalMs, BUCKET_INDEXES_DEFAULTS.refreshPeriodMs) +
      2 * compactor.cleanupIntervalMs,
    // The wait for it must not outlast a cleanup interval.
    clockSkewMs: Math.min(COMPACTOR_DEFAULTS.clockSkewMs, compactor.cleanupIntervalMs / 2),
  };
}
