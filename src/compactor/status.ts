/** What a compactor says of itself, for pages and for people. */
import type { DamagedBlock } from "../blocks/bucket-index.ts";
import type { PauseReason, PendingDeletion } from "./deletion/actions.ts";
import type { DeletionReport } from "./deletion/reports.ts";
import type { Job } from "./plan/job.ts";

export interface CompactorStatus {
  readonly round: RoundStatus;
  /** The end of the last round in which nothing failed; absent: there was none since the start. */
  readonly lastSuccessMs?: number;
  readonly running: readonly RunningJob[];
  /** The last ones first. */
  readonly finished: readonly FinishedJob[];
  /** Jobs that failed and wait for another try. */
  readonly waiting: readonly WaitingJob[];
  /** Of the tenants that this compactor cleans up. */
  readonly deletions: readonly DeletionReport[];
}

export interface RoundStatus {
  /** Absent: there was none yet. */
  readonly beganAtMs?: number;
  /** Absent: it is under way. */
  readonly endedAtMs?: number;
  readonly failures: number;
}

export interface RunningJob {
  readonly tenant: string;
  readonly job: JobView;
  readonly beganAtMs: number;
}

export interface FinishedJob extends RunningJob {
  readonly endedAtMs: number;
  readonly outcome: string;
  /** "2 blocks", or what went wrong. */
  readonly message: string;
}

export interface WaitingJob {
  readonly tenant: string;
  readonly key: string;
  readonly failures: number;
  readonly nextTryMs: number;
  readonly message: string;
}

/** A job without the metas of its blocks. */
export interface JobView {
  readonly kind: Job["kind"];
  readonly key: string;
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  readonly blocks: readonly string[];
}

export interface PlannedJob extends JobView {
  /** This compactor's, as the ring has it. */
  readonly isOurs: boolean;
}

export interface TenantJobs {
  readonly jobs: readonly PlannedJob[];
  readonly ofTheFuture: readonly string[];
  readonly damaged: readonly DamagedBlock[];
  readonly notToCompact: readonly string[];
  readonly pending: readonly PendingDeletion[];
  readonly pauseReasons: readonly PauseReason[];
}

export function viewOf({ kind, key, minTimeMs, maxTimeMs, blocks }: Job): JobView {
  return { kind, key, minTimeMs, maxTimeMs, blocks: blocks.map(({ ulid }) => ulid) };
}
