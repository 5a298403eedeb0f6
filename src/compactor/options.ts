import { CLOCK_SKEW_MAX_MS } from "../base/clock.ts";
import { SETTLING_MS } from "../blocks/deletions/series-deletions.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

export interface CompactorOptions {
  /** Blocks under work lie in a directory of this one, which is emptied at each start. */
  readonly directory: string;
  /** Ascending; each is a multiple of the one before. */
  readonly blockRangesMs: readonly number[];
  readonly firstLevelWaitMs: number;
  /** Blocks that one job reads at once. */
  readonly jobBlocksMax: number;
  readonly compactionPeriodMs: number;
  readonly cleanupPeriodMs: number;
  /** Queriers do not use a bucket index that is this old. */
  readonly indexStalePeriodMs: number;
  /** Jobs at the same time. */
  readonly concurrency: number;
  /** Uploaded blocks that are validated at the same time. */
  readonly uploadValidationsMax: number;
  /** How long a block stays after it was marked for deletion. */
  readonly deletionDelayMs: number;
  /** The same when more than a day's worth expired at once. Never less than `deletionDelayMs`. */
  readonly retentionChangeDelayMs: number;
  /** Nothing is deleted this soon after a start. */
  readonly deleteUptimeMinMs: number;
  /** The bucket is a directory, whose modification times may come from our own clock. */
  readonly sharesBucketClock: boolean;
  /** How long the mark of a deleted tenant stays. */
  readonly tenantCleanupDelayMs: number;
  /** Empty: all. */
  readonly enabledTenants: readonly string[];
  readonly disabledTenants: readonly string[];
  /** A series deletion becomes final by itself at this age. Until then it can be abandoned, and also takes late samples. */
  readonly deletionSettlingMs: number;
  /** The longest deletion delay of a block that holds up a final series deletion. Queriers have found its successor by then. */
  readonly finalDeletionDelayMs: number;
  /** How far an ingester's clock may be from this one. The end of a series deletion takes twice as long. */
  readonly clockSkewMs: number;
}

/** As the keys under `compactor` of docs/reference/configuration.md, except for the directory. */
export const COMPACTOR_DEFAULTS: Omit<CompactorOptions, "directory"> = {
  blockRangesMs: [2 * HOUR_MS, 12 * HOUR_MS, 24 * HOUR_MS],
  firstLevelWaitMs: 25 * MINUTE_MS,
  clockSkewMs: CLOCK_SKEW_MAX_MS,
  jobBlocksMax: 64,
  compactionPeriodMs: 10 * MINUTE_MS,
  cleanupPeriodMs: 5 * MINUTE_MS,
  indexStalePeriodMs: HOUR_MS,
  concurrency: 1,
  uploadValidationsMax: 1,
  deletionDelayMs: 12 * HOUR_MS,
  retentionChangeDelayMs: 7 * 24 * HOUR_MS,
  deleteUptimeMinMs: 0,
  sharesBucketClock: false,
  tenantCleanupDelayMs: 6 * HOUR_MS,
  enabledTenants: [],
  disabledTenants: [],
  deletionSettlingMs: SETTLING_MS,
  finalDeletionDelayMs: 25 * MINUTE_MS,
};
