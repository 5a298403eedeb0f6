export interface CompactorPageSource {
  status(): CompactorView;
  /** What there is to do for a tenant, whoever does it. Rejects with an OpError if the bucket does not answer. */
  plannedJobs(tenant: string): Promise<PlannedJobs>;
}

export interface CompactorView {
  readonly round: {
    /** Absent: there was none yet. */
    readonly beganAtMs?: number;
    /** Absent: it is under way. */
    readonly endedAtMs?: number;
    /** Tenants of which something failed. */
    readonly failures: number;
  };
  /** The end of the last round in which nothing failed; absent: there was none since the start. */
  readonly lastSuccessMs?: number;
  readonly running: readonly RunningJobView[];
  /** The last ones first. */
  readonly finished: readonly FinishedJobView[];
  /** Jobs that failed and wait for another try. */
  readonly waiting: readonly WaitingJobView[];
  /** As of each tenant's last cleanup by this compactor. */
  readonly deletions: readonly TenantDeletionsView[];
}

export interface TenantDeletionsView {
  readonly tenant: string;
  readonly pendingCount: number;
  readonly pendingBytes: number;
  readonly nextDueMs?: number;
  readonly pauseReasons: readonly PauseReasonView[];
  /** Keys of objects and folders that are not ours. */
  readonly foreign: readonly string[];
}

/** Why something is kept that might otherwise be deleted. */
export interface PauseReasonView {
  readonly reason: string;
  readonly message: string;
}

export interface PendingDeletionView {
  readonly ulid: string;
  readonly reason: string;
  readonly evidence: string;
  readonly sizeBytes: number;
  readonly dueAtMs: number;
  /** Why that time does not hold. */
  readonly heldBy?: string;
}

export interface JobView {
  readonly kind: "merge" | "split" | "rewrite" | "downsample";
  readonly key: string;
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  /** ULIDs. */
  readonly blocks: readonly string[];
}

export interface RunningJobView {
  readonly tenant: string;
  readonly job: JobView;
  readonly beganAtMs: number;
}

export interface FinishedJobView extends RunningJobView {
  readonly endedAtMs: number;
  /** "done" and "outdated" are fine. */
  readonly outcome: string;
  readonly message: string;
}

export interface WaitingJobView {
  readonly tenant: string;
  readonly key: string;
  readonly failures: number;
  readonly nextTryMs: number;
  readonly message: string;
}

export interface PlannedJobs {
  /** In the order in which they are done. */
  readonly jobs: readonly PlannedJob[];
  readonly pending: readonly PendingDeletionView[];
  readonly pauseReasons: readonly PauseReasonView[];
}

export interface PlannedJob extends JobView {
  /** This compactor's, as the ring has it. */
  readonly isOurs: boolean;
}
