import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { markNotToCompact } from "../../blocks/marks.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import type { CompactorMetrics } from "../metrics.ts";
import type { Wishes } from "../plan/edits.ts";
import type { Job } from "../plan/job.ts";
import { type CompactorStatus, type FinishedJob, type RunningJob, viewOf } from "../status.ts";
import type { JobOutcome, JobRunner } from "./job-runner.ts";
import { Retries } from "./retries.ts";

const FINISHED_KEPT = 200;

export interface JobDeskDependencies {
  readonly bucket: Bucket;
  readonly runner: JobRunner;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: CompactorMetrics;
}

export interface TenantJob {
  readonly tenant: string;
  readonly job: Job;
  readonly wishes: Wishes;
}

/** Gives jobs to the runner, keeps the books, and decides what becomes of those that fail. */
export class JobDesk {
  readonly #deps: JobDeskDependencies;
  readonly #retries = new Retries();
  readonly #running = new Set<RunningJob>();
  readonly #finished: FinishedJob[] = [];
  /** ULIDs of blocks that could not be read once: the network may have been at fault. */
  readonly #suspects = new Set<string>();

  constructor(deps: JobDeskDependencies) {
    this.#deps = deps;
  }

  isDue(tenant: string, key: string): boolean {
    return this.#retries.isDue(tenant, key, this.#deps.clock.nowMs());
  }

  /** False: it failed, and is not due again for a while. Rejects only with the signal's reason. */
  async run(work: TenantJob, signal: AbortSignal): Promise<boolean> {
    const { runner, clock, metrics } = this.#deps;
    const { tenant, job, wishes } = work;
    const running = { tenant, job: viewOf(job), beganAtMs: clock.nowMs() };
    const startMs = clock.monotonicMs();
    this.#running.add(running);
    metrics.jobsStarted.inc();
    metrics.jobBlocks.observe(job.blocks.length);
    try {
      const outcome = await runner.run(tenant, job, wishes, signal);
      metrics.jobSeconds.observe({ kind: job.kind }, (clock.monotonicMs() - startMs) / 1000);
      const message = messageOf(outcome);
      const endedAtMs = clock.nowMs();
      this.#finished.unshift({ ...running, endedAtMs, outcome: outcome.kind, message });
      this.#finished.length = Math.min(this.#finished.length, FINISHED_KEPT);
      return await this.#settle(work, outcome, message);
    } finally {
      this.#running.delete(running);
    }
  }

  get status(): Omit<CompactorStatus, "round"> {
    return {
      running: [...this.#running],
      finished: this.#finished,
      waiting: this.#retries.list,
    };
  }

  async #settle(
    { tenant, job }: TenantJob,
    outcome: JobOutcome,
    message: string,
  ): Promise<boolean> {
    const { clock, logger, metrics } = this.#deps;
    const about = { user: tenant, job: job.key, blocks: job.blocks.map(({ ulid }) => ulid) };
    if (outcome.kind === "done" || outcome.kind === "outdated") {
      this.#retries.succeeded(tenant, job.key);
      if (outcome.kind === "outdated") return true;
      metrics.jobsCompleted.inc();
      metrics.blockMaxTimeDelta.observe(Math.max(0, clock.nowMs() - job.maxTimeMs) / 1000);
      if (job.kind !== "downsample") {
        metrics.markedForDeletion.inc({ reason: "compaction" }, job.blocks.length);
      }
      logger.info({ ...about, made: outcome.blocks.map(({ ulid }) => ulid) }, "blocks compacted");
      return true;
    }
    metrics.jobsFailed.inc();
    if (outcome.kind === "disk-full") metrics.diskFull.inc();
    if (outcome.kind === "failed") {
      if (outcome.code === "block-verification") metrics.verificationFailures.inc();
      if (outcome.code === "unsupported-chunk-encoding") metrics.unsupportedChunks.inc();
      // A rewrite has no other blocks to free, and succeeds once the deletion covers the whole chunk.
      if (outcome.unsupported !== undefined && job.kind !== "rewrite") {
        await this.#excludeUnsupported(tenant, outcome.unsupported, message);
        return true;
      }
    }
    logger.warn({ ...about, reason: message }, "compaction job failed and will be retried");
    if (outcome.kind === "damaged" && (await this.#setAside(tenant, outcome))) return true;
    this.#retries.failed(tenant, job.key, clock.nowMs(), message);
    return false;
  }

  /** A retry would fail the same way, so the other blocks of the job go on without these. */
  async #excludeUnsupported(
    tenant: string,
    ulids: readonly string[],
    details: string,
  ): Promise<void> {
    const { bucket, clock, logger, metrics } = this.#deps;
    const mark = { nowMs: clock.nowMs(), reason: "unsupported-chunk-encoding" as const, details };
    logger.error(
      { user: tenant, blocks: ulids, reason: details },
      "the job failed on chunks that cannot be decoded; their blocks are kept and marked no-compact",
    );
    for (const ulid of ulids) {
      await markNotToCompact(bucket, { tenant, ulid }, mark);
      metrics.markedNotToCompact.inc({ reason: mark.reason });
    }
  }

  /** True: the block is left as it is from now on, and the others can go on without it. */
  async #setAside(
    tenant: string,
    { ulid, message }: Extract<JobOutcome, { kind: "damaged" }>,
  ): Promise<boolean> {
    const { bucket, clock, logger, metrics } = this.#deps;
    if (!this.#suspects.delete(ulid)) {
      this.#suspects.add(ulid);
      return false;
    }
    const mark = { nowMs: clock.nowMs(), reason: "critical" as const, details: message };
    await markNotToCompact(bucket, { tenant, ulid }, mark);
    metrics.markedNotToCompact.inc({ reason: mark.reason });
    logger.error(
      { user: tenant, block: ulid, reason: message },
      "block is corrupt; marking it no-compact",
    );
    return true;
  }
}

function messageOf(outcome: JobOutcome): string {
  switch (outcome.kind) {
    case "done":
      return `${outcome.blocks.length} blocks`;
    case "outdated":
      return "its source blocks were replaced concurrently";
    case "disk-full":
    case "damaged":
    case "failed":
      return outcome.message;
  }
}
