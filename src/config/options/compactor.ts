/** The compactor of this process. Its limits per tenant are in storage-limits.ts. */
import { duration, int, list, path, ranges } from "../../base/options/option.ts";

export const compactorOptions = {
  dataDir: path({
    yaml: "compactor.data_dir",
    default: "",
    underDataDir: "compactor",
    doc: "Working directory for compaction. Each concurrent job needs space for twice one day of blocks of the largest tenant. It need not persist across restarts.",
  }),
  blockRangesMs: ranges({
    yaml: "compactor.block_ranges",
    default: "2h,12h,24h",
    scope: "cluster",
    doc: "Time ranges of compacted blocks, ascending, each a multiple of the one before.",
  }),
  compactionIntervalMs: duration({
    yaml: "compactor.compaction_interval",
    default: "10m",
    doc: "How often the compactor scans all tenants for blocks to compact. (Mimir's default is 1h; here scanning an unchanged tenant costs two bucket listings.)",
  }),
  compactionConcurrency: int({
    yaml: "compactor.compaction_concurrency",
    default: 1,
    min: 1,
    doc: "Maximum number of concurrent compaction jobs, each in its own thread.",
  }),
  firstLevelCompactionWaitPeriodMs: duration({
    yaml: "compactor.first_level_compaction_wait_period",
    default: "25m",
    doc: "How long the compactor waits for the other replicas' blocks before compacting a block uploaded by an ingester.",
  }),
  cleanupIntervalMs: duration({
    yaml: "compactor.cleanup_interval",
    default: "5m",
    doc: "How often expired blocks are deleted and the bucket indexes of changed tenants written. (Mimir's default is 15m.)",
  }),
  deletionDelayMs: duration({
    yaml: "compactor.deletion_delay",
    default: "12h",
    doc: "Delay before a marked block, or all data of a deleted tenant, is erased. Until then it can be restored.",
  }),
  retentionChangeDeletionDelayMs: duration({
    yaml: "compactor.retention_change_deletion_delay",
    default: "7d",
    follows: "compactor.deletion_delay",
    doc: "The deletion delay when more than a day's worth of data expires at once, as after a change of retention. A shorter value than compactor.deletion_delay has no effect.",
  }),
  tenantCleanupDelayMs: duration({
    yaml: "compactor.tenant_cleanup_delay",
    default: "6h",
    doc: "How long a tenant deletion mark is retained after the tenant's last block is deleted.",
  }),
  maxBlockUploadValidationConcurrency: int({
    yaml: "compactor.max_block_upload_validation_concurrency",
    default: 1,
    doc: "Maximum number of uploaded blocks validated concurrently; further requests get 429. 0 means 16.",
  }),
  enabledTenants: list({
    yaml: "compactor.enabled_tenants",
    default: [],
    doc: "Tenants that this compactor compacts. Empty: all.",
  }),
  disabledTenants: list({
    yaml: "compactor.disabled_tenants",
    default: [],
    doc: "Tenants that this compactor skips.",
  }),
};
