/** The compactor of this process. Its limits per tenant are in storage-limits.ts. */
import { duration, int, list, path, ranges } from "../option.ts";

export const compactorOptions = {
  dataDir: path({
    yaml: "compactor.data_dir",
    default: "",
    underDataDir: "compactor",
    doc: "Blocks under work. It needs room for twice the blocks of one day of the biggest tenant, for each job at a time; nothing in it has to outlive a restart.",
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
    doc: "How often all tenants are looked at for something to compact. (Mimir's default is 1h; here a look at a tenant without news costs two listings.)",
  }),
  compactionConcurrency: int({
    yaml: "compactor.compaction_concurrency",
    default: 1,
    min: 1,
    doc: "Jobs at the same time, each in a thread of its own.",
  }),
  firstLevelCompactionWaitPeriodMs: duration({
    yaml: "compactor.first_level_compaction_wait_period",
    default: "25m",
    doc: "How long a block that an ingester has uploaded waits for those of the other replicas.",
  }),
  cleanupIntervalMs: duration({
    yaml: "compactor.cleanup_interval",
    default: "5m",
    doc: "How often expired blocks are deleted and the bucket indexes written. (Mimir's default is 15m.)",
  }),
  deletionDelayMs: duration({
    yaml: "compactor.deletion_delay",
    default: "12h",
    doc: "How long a block stays in the bucket after it was replaced or has expired, for queries that still know it.",
  }),
  tenantCleanupDelayMs: duration({
    yaml: "compactor.tenant_cleanup_delay",
    default: "6h",
    doc: "How long the mark of a deleted tenant stays after its last block was deleted.",
  }),
  maxBlockUploadValidationConcurrency: int({
    yaml: "compactor.max_block_upload_validation_concurrency",
    default: 1,
    doc: "Uploaded blocks that are verified at the same time; more get 429. 0 is 16.",
  }),
  enabledTenants: list({
    yaml: "compactor.enabled_tenants",
    default: [],
    doc: "Tenants that this compactor works for. Empty: all.",
  }),
  disabledTenants: list({
    yaml: "compactor.disabled_tenants",
    default: [],
    doc: "Tenants that this compactor does not work for.",
  }),
};
