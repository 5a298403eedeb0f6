import { Counter, Gauge, Histogram, type Registry } from "prom-client";

const JOB_BUCKETS = [1, 5, 10, 30, 60, 120, 300, 600, 1200, 1800, 3600, 7200];

export type CompactorMetrics = ReturnType<typeof compactorMetrics>;

/** Mimir's names, which its dashboards and alerts read. */
export function compactorMetrics(registry: Registry) {
  const registers = [registry];
  const counter = (name: string, help: string): Counter => new Counter({ name, help, registers });
  const gauge = (name: string, help: string): Gauge => new Gauge({ name, help, registers });
  const byUser = (name: string, help: string): Gauge<"user"> =>
    new Gauge({ name, help, labelNames: ["user"], registers });
  return {
    runsStarted: counter("cortex_compactor_runs_started_total", "Compaction runs started."),
    runsCompleted: counter(
      "cortex_compactor_runs_completed_total",
      "Compaction runs that covered every tenant.",
    ),
    runsFailed: new Counter({
      name: "cortex_compactor_runs_failed_total",
      help: "Compaction runs that failed, by reason: error, shutdown.",
      labelNames: ["reason"],
      registers,
    }),
    lastSuccess: gauge(
      "cortex_compactor_last_successful_run_timestamp_seconds",
      "Unix timestamp of the last successful compaction run.",
    ),
    tenantsDiscovered: gauge("cortex_compactor_tenants_discovered", "Tenants in the bucket."),
    tenantsSkipped: gauge(
      "cortex_compactor_tenants_skipped",
      "Tenants skipped in the current run: owned by another compactor, or excluded from compaction.",
    ),
    tenantsSucceeded: gauge(
      "cortex_compactor_tenants_processing_succeeded",
      "Tenants processed successfully in the current run.",
    ),
    tenantsFailed: gauge(
      "cortex_compactor_tenants_processing_failed",
      "Tenants with a failed job in the current run.",
    ),
    jobsStarted: counter(
      "cortex_compactor_group_compaction_runs_started_total",
      "Compaction jobs started.",
    ),
    jobsCompleted: counter(
      "cortex_compactor_group_compaction_runs_completed_total",
      "Compaction jobs completed, with their blocks uploaded.",
    ),
    jobsFailed: counter(
      "cortex_compactor_group_compactions_failures_total",
      "Compaction jobs that failed.",
    ),
    verificationFailures: counter(
      "muninn_compactor_block_verification_failures_total",
      "Jobs whose new block did not match its sources. Nothing was uploaded and the sources are kept.",
    ),
    unsupportedChunks: counter(
      "muninn_compactor_unsupported_chunk_failures_total",
      "Jobs that would have had to merge or cut a chunk of an unsupported encoding. The sources are kept.",
    ),
    jobSeconds: new Histogram({
      name: "cortex_compactor_compaction_job_duration_seconds",
      help: "Time (in seconds) spent on a job, by kind.",
      labelNames: ["kind"],
      buckets: JOB_BUCKETS,
      registers,
    }),
    jobBlocks: new Histogram({
      name: "cortex_compactor_compaction_job_blocks",
      help: "Source blocks per job.",
      buckets: [1, 2, 4, 8, 16, 32, 64, 128],
      registers,
    }),
    blockMaxTimeDelta: new Histogram({
      name: "cortex_compactor_block_max_time_delta_seconds",
      help: "Age (in seconds) of the newest sample of a compacted block.",
      buckets: [3600, 7200, 14_400, 28_800, 43_200, 86_400, 172_800, 604_800],
      registers,
    }),
    markedForDeletion: new Counter({
      name: "cortex_compactor_blocks_marked_for_deletion_total",
      help: "Blocks marked for deletion, by reason: compaction, retention, superseded, partial.",
      labelNames: ["reason"],
      registers,
    }),
    blocksRestored: counter(
      "muninn_compactor_blocks_restored_total",
      "Deletion marks removed because their reason no longer holds.",
    ),
    deletionPaused: new Gauge({
      name: "muninn_compactor_deletion_paused",
      help: "1 while the tenant's data is kept in doubt, by reason: clock, settings, series-deletions, tenant-mark, block, labels, successor, restore, no-compact, ingester, rules.",
      labelNames: ["user", "reason"],
      registers,
    }),
    markedNotToCompact: new Counter({
      name: "cortex_compactor_blocks_marked_for_no_compaction_total",
      help: "Blocks marked no-compact, by reason.",
      labelNames: ["reason"],
      registers,
    }),
    diskFull: counter(
      "cortex_compactor_disk_out_of_space_errors_total",
      "Jobs that failed for lack of local disk space.",
    ),
    syncs: counter("cortex_compactor_meta_syncs_total", "Syncs of a tenant's block metadata."),
    syncFailures: counter(
      "cortex_compactor_meta_sync_failures_total",
      "Syncs of a tenant's block metadata that failed.",
    ),
    syncSeconds: new Histogram({
      name: "cortex_compactor_meta_sync_duration_seconds",
      help: "Time (in seconds) spent syncing a tenant's block metadata.",
      buckets: [0.01, 0.1, 0.3, 0.6, 1, 3, 6, 9, 20, 30, 60, 120],
      registers,
    }),
    cleanupsStarted: counter(
      "cortex_compactor_block_cleanup_started_total",
      "Block cleanup runs started.",
    ),
    cleanupsCompleted: counter(
      "cortex_compactor_block_cleanup_completed_total",
      "Block cleanup runs completed successfully.",
    ),
    cleanupsFailed: counter(
      "cortex_compactor_block_cleanup_failed_total",
      "Block cleanup runs that failed for at least one tenant.",
    ),
    lastCleanup: gauge(
      "cortex_compactor_block_cleanup_last_successful_run_timestamp_seconds",
      "Unix timestamp of the last successful block cleanup run.",
    ),
    blocksCleaned: counter("cortex_compactor_blocks_cleaned_total", "Blocks deleted."),
    cleanupFailures: counter(
      "cortex_compactor_block_cleanup_failures_total",
      "Blocks that could not be deleted, or read to prove a deletion.",
    ),
    blocks: byUser("cortex_bucket_blocks_count", "Blocks in the bucket, marked ones included."),
    blocksMarked: byUser(
      "cortex_bucket_blocks_marked_for_deletion_count",
      "Blocks in the bucket that are marked for deletion.",
    ),
    blocksPartial: byUser(
      "cortex_bucket_blocks_partials_count",
      "Partial blocks (no meta.json) in the bucket: uploads and deletions in progress or interrupted.",
    ),
    indexUpdated: byUser(
      "cortex_bucket_index_last_successful_update_timestamp_seconds",
      "Unix timestamp of the last bucket index update.",
    ),
    jobsEstimated: new Gauge({
      name: "cortex_bucket_index_estimated_compaction_jobs",
      help: "Pending jobs, by type: merge, split, rewrite, downsample.",
      labelNames: ["user", "type"],
      registers,
    }),
    jobsEstimatedErrors: counter(
      "cortex_bucket_index_estimated_compaction_jobs_errors_total",
      "Failures to plan compaction jobs.",
    ),
  };
}
