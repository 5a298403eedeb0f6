/**
 * Merges, splits, rewrites and downsamples blocks, and keeps the bucket clean, for the tenants and jobs that the ring gives to this
 * process. Two loops, so that a backlog of compaction never holds up retention and the bucket indexes:
 *
 *     compaction    each tenant in turn: look, plan, do a few jobs, next tenant; round after round until there is nothing to do
 *     cleaning      each tenant that is this process's: cleaner.ts
 *
 * Nothing that goes wrong with a block, a job or a tenant stops the others.
 */

import { type Clock, every, type Timer } from "../base/clock.ts";
import { errorMessage } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { DeletedTenants } from "../blocks/deleted-tenants.ts";
import { listTenants } from "../blocks/tenants.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { Cleaner, type CleanerDependencies } from "./cleaner.ts";
import { ClockCheck } from "./deletion/clock-check.ts";
import { DISK_RECORDS, planDiskRecordExpiry } from "./deletion/disk-record-expiry.ts";
import { Executor } from "./deletion/executor.ts";
import { MarkAges } from "./deletion/mark-ages.ts";
import { planMeteringExpiry } from "./deletion/metering-expiry.ts";
import { planUsageExpiry } from "./deletion/usage-expiry.ts";
import { VerifyBudget } from "./deletion/verified-plan.ts";
import { IdleTenants, idleReviewPeriodMs } from "./idle-tenants.ts";
import { Inventories } from "./inventory.ts";
import { JobDispatcher } from "./jobs/job-dispatcher.ts";
import type { JobRunner } from "./jobs/job-runner.ts";
import type { CompactorMetrics } from "./metrics.ts";
import { Migration, planMigration } from "./migration.ts";
import type { CompactorOptions } from "./options.ts";
import type { Ownership } from "./ownership.ts";
import { type Job, mergesTwins } from "./plan/job.ts";
import {
  isEnabled,
  type Review,
  type ReviewDependencies,
  reviewTenant,
  type TenantReview,
} from "./review.ts";
import { type CompactorStatus, type RoundStatus, type TenantJobs, viewOf } from "./status.ts";

/** Jobs of one tenant before the next one has its turn, for each that may run at the same time. */
const JOBS_A_TURN = 4;
const MIGRATIONS_A_TURN = 16;
const EXPIRY_PERIOD_MS = 24 * 3_600_000;

export interface CompactorDependencies
  extends Pick<CleanerDependencies, "awaitedIngesters" | "ruleHold"> {
  readonly bucket: Bucket;
  readonly runner: JobRunner;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: CompactorMetrics;
  readonly limits: ReviewDependencies["limits"];
  readonly ownership: Ownership;
  readonly deletedTenants?: Pick<DeletedTenants, "suspend" | "erase" | "markedAtMs">;
}

export class Compactor {
  readonly #options: CompactorOptions;
  readonly #deps: CompactorDependencies;
  readonly #cleaner: Cleaner;
  readonly #reviewDeps: ReviewDependencies;
  readonly #dispatcher: JobDispatcher;
  /** As the cleanups and the compaction rounds found them. */
  readonly #idle: Readonly<Record<"cleanup" | "compaction", IdleTenants>>;
  /** All tenants, as the last cleanup listed them at a monotonic time. */
  #listed: { readonly tenants: readonly string[]; readonly atMs: number } | undefined;
  readonly #stopping = new AbortController();
  /** Tenants that were cleaned here last. */
  #cleaned: ReadonlySet<string> = new Set();
  /** The last tenant that had time to verify blocks. The next cleanup starts after it, so that none is starved. */
  #verifiedLast: string | undefined;
  /** By tenant. */
  readonly #cleaning = new Map<string, Promise<TenantReview | undefined>>();
  #round: RoundStatus = { failures: 0 };
  #lastSuccessMs: number | undefined;
  /** Monotonic. */
  #expiredMs = -Infinity;
  #timers: Timer[] = [];
  #underWay = new Set<Promise<void>>();

  constructor(options: CompactorOptions, deps: CompactorDependencies) {
    this.#options = options;
    this.#deps = deps;
    const times = new ClockCheck(options, deps);
    const withInventories = () => ({
      ...deps,
      times,
      inventories: new Inventories(deps.bucket, deps.clock, "background"),
    });
    this.#reviewDeps = withInventories();
    this.#cleaner = new Cleaner(options, { ...withInventories(), markAges: new MarkAges() });
    this.#dispatcher = new JobDispatcher(deps);
    const periodMs = idleReviewPeriodMs(options);
    this.#idle = {
      cleanup: new IdleTenants({ ...options, periodMs }, deps),
      // Of tenants that others clean. No index depends on it.
      compaction: new IdleTenants({ ...options, periodMs: 2 * periodMs }, deps),
    };
  }

  async start(): Promise<void> {
    await this.#deps.runner.start();
    const { compactionPeriodMs, cleanupPeriodMs } = this.#options;
    const skipsIdle = idleReviewPeriodMs(this.#options) > 0;
    this.#repeat(cleanupPeriodMs, () => this.clean({ skipsIdle }));
    this.#repeat(compactionPeriodMs, () => this.compact({ skipsIdle }));
  }

  /** Jobs under way are broken off; what they have uploaded is found and finished, or cleaned away, by the next life. */
  async stop(): Promise<void> {
    for (const timer of this.#timers) timer.cancel();
    this.#stopping.abort(new Error("the compactor is stopping"));
    await Promise.all(this.#underWay);
  }

  /** One round over all tenants. Never rejects. */
  async compact({ skipsIdle = false } = {}): Promise<void> {
    const { metrics, clock, logger } = this.#deps;
    metrics.runsStarted.inc();
    this.#round = { beganAtMs: clock.nowMs(), failures: 0 };
    let failures = 0;
    try {
      failures = await this.#compactTenants(skipsIdle);
    } catch (error) {
      if (this.#stopping.signal.aborted) {
        metrics.runsFailed.inc({ reason: "shutdown" });
        return;
      }
      failures = 1;
      logger.warn({ err: error }, "failed to list tenants");
    }
    this.#round = { ...this.#round, endedAtMs: clock.nowMs(), failures };
    if (failures > 0) metrics.runsFailed.inc({ reason: "error" });
    else {
      metrics.runsCompleted.inc();
      this.#lastSuccessMs = clock.nowMs();
      metrics.lastSuccess.set(this.#lastSuccessMs / 1000);
    }
  }

  /** One round of cleaning. Never rejects. */
  async clean({ skipsIdle = false } = {}): Promise<void> {
    const { metrics, clock, logger } = this.#deps;
    metrics.cleanupsStarted.inc();
    let failures = 1;
    try {
      failures = await this.#cleanTenants(skipsIdle);
    } catch (error) {
      if (this.#stopping.signal.aborted) return;
      logger.warn({ err: error }, "failed to list tenants");
    }
    if (failures > 0) metrics.cleanupsFailed.inc();
    else {
      metrics.cleanupsCompleted.inc();
      metrics.lastCleanup.set(clock.nowMs() / 1000);
    }
  }

  /** Gives the number of tenants of which something failed. */
  async #cleanTenants(skipsIdle: boolean): Promise<number> {
    const { bucket, clock, logger, ownership } = this.#deps;
    const { signal } = this.#stopping;
    const all = await listTenants(bucket, signal);
    this.#listed = { tenants: all, atMs: clock.monotonicMs() };
    const tenants = all.filter((tenant) => ownership.ownsTenant(tenant));
    this.#idle.cleanup.retain(skipsIdle ? tenants : []);
    for (const tenant of this.#cleaned) {
      if (!tenants.includes(tenant)) this.#cleaner.forget(tenant);
    }
    this.#cleaned = new Set(tenants);
    let failures = 0;
    const budget = new VerifyBudget();
    const first = tenants.indexOf(this.#verifiedLast ?? "") + 1;
    for (const tenant of [...tenants.slice(first), ...tenants.slice(0, first)]) {
      if (budget.leftMs > 0) this.#verifiedLast = tenant;
      try {
        await this.#idle.cleanup.visit(tenant, signal, () => this.#cleanTenant(tenant, budget));
      } catch (error) {
        signal.throwIfAborted();
        failures++;
        logger.warn({ user: tenant, err: error }, "failed to clean up the tenant's blocks");
      }
    }
    if (budget.leftMs > 0) this.#verifiedLast = undefined;
    await this.#expireRecords(new Set(all)).catch((error: unknown) => {
      signal.throwIfAborted();
      failures++;
      logger.warn({ err: error }, "failed to delete expired records of usage or of disks");
    });
    return failures;
  }

  async #expireRecords(withData: ReadonlySet<string>): Promise<void> {
    const { bucket, clock, ownership } = this.#deps;
    const { signal } = this.#stopping;
    if (clock.monotonicMs() - this.#expiredMs < EXPIRY_PERIOD_MS) return;
    const { times } = this.#reviewDeps;
    const isKept = (tenant: string): boolean =>
      withData.has(tenant) || !isEnabled(tenant, this.#options) || !ownership.ownsTenant(tenant);
    const executor = new Executor(this.#deps);
    for await (const [tenant, action] of planUsageExpiry(bucket, times, isKept, signal)) {
      await executor.apply(tenant, action, signal);
    }
    if (ownership.ownsTenant(DISK_RECORDS) && this.#deps.limits.pauseReason === undefined) {
      for (const plan of [planDiskRecordExpiry, planMeteringExpiry]) {
        for await (const action of plan(bucket, times, signal)) {
          await executor.apply("", action, signal);
        }
      }
    }
    this.#expiredMs = clock.monotonicMs();
  }

  /** Cleans a tenant and writes its bucket index ahead of the next round, if that is for this compactor to do. */
  async cleanNow(tenant: string): Promise<void> {
    if (!this.#deps.ownership.ownsTenant(tenant)) return;
    // One that is under way may have listed the bucket too early.
    await this.#cleaning.get(tenant)?.catch(() => undefined);
    this.#idle.cleanup.forget(tenant);
    await this.#cleanTenant(tenant, new VerifyBudget());
  }

  #cleanTenant(tenant: string, budget: VerifyBudget): Promise<TenantReview | undefined> {
    const cleaning =
      this.#cleaning.get(tenant) ??
      this.#cleaner.clean(tenant, budget, this.#stopping.signal).finally(() => {
        this.#cleaning.delete(tenant);
      });
    this.#cleaning.set(tenant, cleaning);
    return cleaning;
  }

  get status(): CompactorStatus {
    const lastSuccessMs = this.#lastSuccessMs;
    return {
      round: this.#round,
      ...(lastSuccessMs === undefined ? {} : { lastSuccessMs }),
      ...this.#dispatcher.status,
      deletions: this.#cleaner.reports.all,
    };
  }

  /** What there is to do for a tenant now, whoever does it. Rejects with what the bucket threw. */
  async plannedJobs(tenant: string): Promise<TenantJobs> {
    const review = await this.#review(tenant);
    const { pending = [], pauseReasons = [] } = "plan" in review ? review.plan : {};
    if (review.kind !== "tenant")
      return { jobs: [], ofTheFuture: [], damaged: [], notToCompact: [], pending, pauseReasons };
    const { plan, inventory } = review;
    const { ownership } = this.#deps;
    const holds = this.#cleaner.holdsOf(tenant);
    const due = new Set(plan.deletes.map(({ ulid }) => ulid));
    return {
      jobs: plan.compaction.jobs.map((job) => ({
        ...viewOf(job),
        isOurs: ownership.ownsJob(tenant, job.key),
      })),
      ofTheFuture: plan.compaction.ofTheFuture,
      damaged: inventory.damaged,
      notToCompact: [...inventory.notToCompact],
      pending: [...pending, ...holds.pending.filter(({ ulid }) => due.has(ulid))],
      pauseReasons: [...pauseReasons, ...holds.pauseReasons],
    };
  }

  /** Gives the number of tenants of which something failed. */
  async #compactTenants(skipsIdle: boolean): Promise<number> {
    const { bucket, clock, metrics } = this.#deps;
    const { signal } = this.#stopping;
    // What the last cleanup saw serves here too, unless the cleanups are behind.
    const sharedMs = skipsIdle ? 1.5 * this.#options.cleanupPeriodMs : -1;
    const listed = this.#listed;
    const isShared = listed !== undefined && clock.monotonicMs() - listed.atMs <= sharedMs;
    const all = isShared ? listed.tenants : await listTenants(bucket, signal);
    const failed = new Set<string>();
    const enabled = all.filter((tenant) => isEnabled(tenant, this.#options));
    metrics.tenantsDiscovered.set(all.length);
    metrics.tenantsSkipped.set(all.length - enabled.length);
    // Work that is not repeated in this round, so that what fails does not hold up the rest.
    const tried = new Set<string>();
    let tenants = enabled.filter((tenant) => !this.#idle.cleanup.wasIdle(tenant, sharedMs));
    this.#idle.compaction.retain(skipsIdle ? tenants : []);
    while (tenants.length > 0) {
      const again: string[] = [];
      for (const tenant of tenants) {
        signal.throwIfAborted();
        const turn = await this.#turnOf(tenant, tried);
        if (turn.hasFailed) failed.add(tenant);
        if (turn.hasMore) again.push(tenant);
      }
      tenants = again;
    }
    metrics.tenantsFailed.set(failed.size);
    metrics.tenantsSucceeded.set(enabled.length - failed.size);
    return failed.size;
  }

  async #turnOf(
    tenant: string,
    tried: Set<string>,
  ): Promise<{ hasFailed: boolean; hasMore: boolean }> {
    const { logger } = this.#deps;
    const { signal } = this.#stopping;
    const { concurrency } = this.#options;
    try {
      const review = await this.#idle.compaction.visit(tenant, signal, () => this.#review(tenant));
      if (review?.kind !== "tenant") return { hasFailed: false, hasMore: false };
      const { compaction, policy, pauseReasons } = review.plan;
      const corrupt = pauseReasons.find(({ reason }) => reason === "series-deletions");
      if (corrupt !== undefined) throw new Error(corrupt.message);
      const jobs = compaction.jobs.filter(
        (job) => this.#isOurs(tenant, job) && !tried.has(`${tenant}/${job.key}`),
      );
      const turn = jobs.slice(0, JOBS_A_TURN * concurrency);
      const migrated = await this.#migrate(tenant, review, tried);
      const done = await mapConcurrently(turn, concurrency, async (job) => {
        const work = {
          tenant,
          job,
          policy,
          plannedAtMs: review.times.nowMs,
          listed: review.inventory.listed,
        };
        const isDone = await this.#dispatcher.run(work, signal);
        if (!isDone || mergesTwins(job)) tried.add(`${tenant}/${job.key}`);
        return isDone;
      });
      const results = [...migrated, ...done];
      // What was done may have made room for more.
      const hasMore = results.includes(true) || jobs.length > turn.length;
      return { hasFailed: results.includes(false), hasMore };
    } catch (error) {
      signal.throwIfAborted();
      logger.warn(
        { user: tenant, reason: errorMessage(error) },
        "failed to compact the tenant's blocks",
      );
      return { hasFailed: true, hasMore: false };
    }
  }

  /** Whether each step succeeded. */
  async #migrate(
    tenant: string,
    { inventory, times }: TenantReview,
    tried: Set<string>,
  ): Promise<boolean[]> {
    const { bucket, logger, ownership } = this.#deps;
    const { signal } = this.#stopping;
    const migration = new Migration(bucket, new Executor(this.#deps), tenant, signal);
    const nowMs = (times.pauseReason === undefined ? times.bucketNowMs : undefined) ?? -Infinity;
    const dropBeforeMs = nowMs - this.#options.deletionDelayMs;
    const results: boolean[] = [];
    let doneCount = 0;
    for (const step of planMigration(tenant, inventory, dropBeforeMs)) {
      const about = { user: tenant, block: step.block.ulid, step: step.kind };
      const key = JSON.stringify(about);
      if (tried.has(key) || !ownership.ownsJob(tenant, `migrate ${about.block}`)) continue;
      tried.add(key);
      try {
        await migration.run(step);
        logger.info(about, "migrating a downsampled block");
        results.push(true);
        if (++doneCount === MIGRATIONS_A_TURN) break;
      } catch (error) {
        signal.throwIfAborted();
        logger.warn({ ...about, err: error }, "failed to migrate downsampled block");
        results.push(false);
      }
    }
    return results;
  }

  #isOurs(tenant: string, { key }: Job): boolean {
    return this.#deps.ownership.ownsJob(tenant, key) && this.#dispatcher.isDue(tenant, key);
  }

  async #review(tenant: string): Promise<Review> {
    const { clock, metrics } = this.#deps;
    const beganAtMs = clock.monotonicMs();
    metrics.syncs.inc();
    try {
      return await reviewTenant(tenant, this.#options, this.#reviewDeps, this.#stopping.signal);
    } catch (error) {
      metrics.syncFailures.inc();
      throw error;
    } finally {
      metrics.syncSeconds.observe((clock.monotonicMs() - beganAtMs) / 1000);
    }
  }

  /** Now and then every `periodMs`, never twice at the same time. */
  #repeat(periodMs: number, run: () => Promise<void>): void {
    const tracked = async (): Promise<void> => {
      const running = run();
      this.#underWay.add(running);
      await running.finally(() => this.#underWay.delete(running));
    };
    const first = this.#deps.clock.after(0, () => {
      void tracked().then(() => {
        if (this.#stopping.signal.aborted) return;
        this.#timers.push(every(this.#deps.clock, periodMs, tracked));
      });
    });
    this.#timers.push(first);
  }
}
