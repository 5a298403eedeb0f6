import type { Clock } from "../../base/clock.ts";
import { errorMessage } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { sizesId } from "../../blocks/block-version.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import { Executor } from "../deletion/executor.ts";
import { planReplacement } from "../deletion/planner.ts";
import type { CompactorMetrics } from "../metrics.ts";
import { type CompactorStatus, type FinishedJob, type RunningJob, viewOf } from "../status.ts";
import type { JobOutcome, JobRunner, TenantJob } from "./job-runner.ts";
import { Retries } from "./retries.ts";
import { errorCode } from "./task.ts";

const FINISHED_KEPT = 200;

export interface JobDispatcherDependencies {
  readonly bucket: Bucket;
  readonly runner: JobRunner;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: CompactorMetrics;
}

/** Gives jobs to the runner, records their outcomes, and retries or gives up those that fail. */
export class JobDispatcher {
  readonly #deps: JobDispatcherDependencies;
  readonly #executor: Executor;
  readonly #retries = new Retries();
  readonly #running = new Set<RunningJob>();
  readonly #finished: FinishedJob[] = [];
  /** ULIDs of blocks that could not be read once: the network may have been at fault. */
  readonly #suspects = new Set<string>();

  constructor(deps: JobDispatcherDependencies) {
    this.#deps = deps;
    this.#executor = new Executor(deps);
  }

  isDue(tenant: string, key: string): boolean {
    return this.#retries.isDue(tenant, key, this.#deps.clock.nowMs());
  }

  /** False: it failed, and is not due again for a while. Rejects only with the signal's reason. */
  async run(work: TenantJob, signal: AbortSignal): Promise<boolean> {
    const { clock, metrics } = this.#deps;
    const { tenant, job } = work;
    const running = { tenant, job: viewOf(job), beganAtMs: clock.nowMs() };
    const startMs = clock.monotonicMs();
    this.#running.add(running);
    metrics.jobsStarted.inc();
    metrics.jobBlocks.observe(job.blocks.length);
    try {
      const outcome = await this.#replace(work, signal);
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

  get status(): Omit<CompactorStatus, "round" | "deletions"> {
    return {
      running: [...this.#running],
      finished: this.#finished,
      waiting: this.#retries.list,
    };
  }

  async #replace(work: TenantJob, signal: AbortSignal): Promise<JobOutcome> {
    const { tenant, job, policy, plannedAtMs } = work;
    const outcome = await this.#deps.runner.run(work, signal);
    if (outcome.kind !== "done") return outcome;
    try {
      for (const mark of planReplacement(job, outcome.blocks, policy, plannedAtMs)) {
        await this.#executor.apply(tenant, mark);
      }
      return outcome;
    } catch (error) {
      return { kind: "failed", code: errorCode(error), message: errorMessage(error) };
    }
  }

  async #settle(work: TenantJob, outcome: JobOutcome, message: string): Promise<boolean> {
    const { clock, logger, metrics } = this.#deps;
    const { tenant, job } = work;
    const about = { user: tenant, job: job.key, blocks: job.blocks.map(({ ulid }) => ulid) };
    if (outcome.kind === "done" || outcome.kind === "outdated") {
      this.#retries.succeeded(tenant, job.key);
      if (outcome.kind === "outdated") return true;
      metrics.jobsCompleted.inc();
      metrics.blockMaxTimeDelta.observe(Math.max(0, clock.nowMs() - job.maxTimeMs) / 1000);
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
    if (outcome.kind === "damaged" && (await this.#setAside(work, outcome))) return true;
    this.#retries.failed(tenant, job.key, clock.nowMs(), message);
    return false;
  }

  /** A retry would fail the same way, so the other blocks of the job go on without these. */
  async #excludeUnsupported(
    tenant: string,
    ulids: readonly string[],
    details: string,
  ): Promise<void> {
    const { logger, metrics } = this.#deps;
    const mark = {
      kind: "no-compact",
      reason: "unsupported-chunk-encoding",
      evidence: details,
    } as const;
    logger.error(
      { user: tenant, blocks: ulids, reason: details },
      "the job failed on chunks that cannot be decoded; their blocks are kept and marked no-compact",
    );
    for (const ulid of ulids) {
      await this.#executor.apply(tenant, { ...mark, ulid });
      metrics.markedNotToCompact.inc({ reason: mark.reason });
    }
  }

  /** True: the block is left as it is until its files change, and the others can go on without it. */
  async #setAside(
    { tenant, job, listed }: TenantJob,
    { ulid, message }: Extract<JobOutcome, { kind: "damaged" }>,
  ): Promise<boolean> {
    const { logger, metrics } = this.#deps;
    // The blocks that it replaced could be deleted before a second attempt.
    const replaced = job.blocks.find((block) => block.ulid === ulid)?.origin?.replaces ?? [];
    if (!this.#suspects.delete(ulid) && !replaced.some((one) => listed?.has(one))) {
      this.#suspects.add(ulid);
      return false;
    }
    const mark = { kind: "no-compact", reason: "critical", evidence: message } as const;
    // It may be half copied in. The sizes are from before the read, in case the rest has arrived since.
    const files = listed?.get(ulid)?.files;
    await this.#executor.apply(tenant, { ...mark, ulid, ...(files && { sizes: sizesId(files) }) });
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
