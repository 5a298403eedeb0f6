/** Carries out a tenant's deletion plan and writes its bucket index. Each step can be interrupted and done again. */
import { type Clock, sleep } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import type { BucketIndex } from "../blocks/bucket-index.ts";
import { indexedMark } from "../blocks/bucket-index-builder.ts";
import { writeBucketIndex } from "../blocks/bucket-index-json.ts";
import type { DeletedTenants } from "../blocks/deleted-tenants.ts";
import { finalizeDeletions } from "../blocks/deletions/deletions-store.ts";
import { storeUploadEnds } from "../blocks/upload-ends-store.ts";
import { BlockMeter } from "./block-meter.ts";
import type { DeleteAction, PauseReason } from "./deletion/actions.ts";
import { Executor } from "./deletion/executor.ts";
import type { MarkAges } from "./deletion/mark-ages.ts";
import type { DeletionPlan } from "./deletion/planner.ts";
import { DeletionReports } from "./deletion/reports.ts";
import { type Holds, type VerifyBudget, verifiedPlan } from "./deletion/verified-plan.ts";
import type { CompactorMetrics } from "./metrics.ts";
import type { CompactorOptions } from "./options.ts";
import { type Review, type ReviewDependencies, reviewTenant, type TenantReview } from "./review.ts";

const JOB_KINDS = ["merge", "split", "rewrite", "downsample"];

export interface CleanerDependencies extends ReviewDependencies {
  readonly markAges: MarkAges;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: CompactorMetrics;
  readonly deletedTenants?: Pick<DeletedTenants, "suspend" | "erase">;
  /** Asks the ingesters to confirm final series deletions, and names those that have not. */
  readonly awaitedIngesters: (
    tenant: string,
    ids: readonly string[],
    signal: AbortSignal,
  ) => Promise<readonly string[]>;
}

export class Cleaner {
  readonly reports: DeletionReports;
  readonly #options: CompactorOptions;
  readonly #deps: CleanerDependencies;
  readonly #executor: Executor;
  readonly #meter: BlockMeter;
  readonly #holds = new Map<string, Holds>();

  constructor(options: CompactorOptions, deps: CleanerDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#executor = new Executor(deps);
    this.#meter = new BlockMeter(options, deps);
    this.reports = new DeletionReports(deps);
  }

  /** Returns the review that it acted on, if the tenant has blocks. Rejects with what the bucket threw, or the signal's reason; what was done stays done. */
  async clean(
    tenant: string,
    budget: VerifyBudget,
    signal: AbortSignal,
  ): Promise<TenantReview | undefined> {
    const review = await this.#confirmedReview(tenant, signal);
    if (review.kind === "tenant") {
      const { plan, holds } = await verifiedPlan(tenant, review, this.#deps, budget, signal);
      const { confirmed, pauseReasons } = await this.#confirmRequests(tenant, plan, signal);
      this.#holds.set(tenant, { ...holds, pauseReasons: [...holds.pauseReasons, ...pauseReasons] });
      this.reports.note(tenant, {
        ...review,
        plan: { ...plan, pauseReasons: [...plan.pauseReasons, ...pauseReasons] },
      });
      await this.#cleanBlocks(tenant, { ...review, plan }, signal);
      await this.#meter.count(tenant, review, signal);
      const hasDeleted = plan.deletes.length > 0;
      if (confirmed.some((id) => hasDeleted || plan.erased.some((one) => one.id === id)))
        await this.#finishRequests(tenant, confirmed, signal);
      // Not the verified plan, which lacks the work that had to wait.
      return review;
    }
    this.#holds.delete(tenant);
    this.reports.note(tenant, review);
    this.#deps.inventories.forget(tenant);
    this.#meter.forget(tenant);
    this.#forgetMetrics(tenant);
    if (review.kind !== "deleted" || review.mark === "unreadable") return undefined;
    // The mark may be Mimir's, or that of a request that failed halfway.
    const { requestedAtMs, finishedAtMs } = review.mark;
    const { deletedTenants } = this.#deps;
    if (finishedAtMs === undefined) await deletedTenants?.suspend(tenant, requestedAtMs);
    else await deletedTenants?.erase(tenant, requestedAtMs, finishedAtMs);
    const { action } = review.plan;
    if (action) await this.#executor.apply(tenant, action, signal);
    if (action && action.kind !== "renew-tenant-mark")
      await this.#meter.close(tenant, this.#deps.clock.nowMs(), signal);
    return undefined;
  }

  /** As the tenant's last cleanup here found them. */
  holdsOf(tenant: string): Holds {
    return this.#holds.get(tenant) ?? { pending: [], pauseReasons: [] };
  }

  /** Of a tenant that is somebody else's now. */
  forget(tenant: string): void {
    this.#holds.delete(tenant);
    this.#deps.inventories.forget(tenant);
    this.#deps.markAges.forget(tenant);
    this.#meter.forget(tenant);
    this.reports.forget(tenant);
    this.#forgetMetrics(tenant);
  }

  /** A listing can show a mark and miss the successor that was uploaded before it, so a restore needs a second one. */
  async #confirmedReview(tenant: string, signal: AbortSignal): Promise<Review> {
    const first = await reviewTenant(tenant, this.#options, this.#deps, signal);
    if (first.kind !== "tenant" || first.plan.unmarks.length === 0) return first;
    const suspects = new Set(first.plan.unmarks.map(({ ulid }) => ulid));
    this.#deps.inventories.forgetMarks(tenant);
    const second = await reviewTenant(tenant, this.#options, this.#deps, signal);
    if (second.kind !== "tenant") return second;
    const unmarks = second.plan.unmarks.filter(({ ulid }) => suspects.has(ulid));
    const deletes = unmarks.length === second.plan.unmarks.length ? second.plan.deletes : [];
    return { ...second, plan: { ...second.plan, unmarks, deletes } };
  }

  async #cleanBlocks(tenant: string, review: TenantReview, signal: AbortSignal): Promise<void> {
    const { bucket, clock } = this.#deps;
    const { inventory, plan } = review;
    for (const action of [...plan.unmarks, ...plan.marks, ...plan.repairs]) {
      await this.#executor.apply(tenant, action, signal);
    }
    if (plan.misdated.length > 0) {
      await this.#executor.apply(
        tenant,
        { kind: "redate-deletions", deletions: plan.misdated },
        signal,
      );
    }
    const index = indexAfter(inventory.index, plan, clock.nowMs());
    // First: deleting may take hours, and nobody should look for what is about to go.
    await writeBucketIndex(bucket, tenant, index);
    this.#deps.inventories.noteIndexWritten(tenant);
    await storeUploadEnds(bucket, tenant, index);
    await this.#delete(tenant, review, signal);
    this.#measure(tenant, index, review);
  }

  /** Makes the erased requests final, and asks the ingesters to apply all final ones. */
  async #confirmRequests(
    tenant: string,
    { erased, policy }: DeletionPlan,
    signal: AbortSignal,
  ): Promise<{
    readonly confirmed: readonly string[];
    readonly pauseReasons: readonly PauseReason[];
  }> {
    const due = erased.filter(({ isFinal }) => !isFinal).map(({ id }) => id);
    const { deletions: pending } =
      due.length > 0 ? await finalizeDeletions(this.#deps.bucket, tenant, due) : policy;
    const ids = pending.filter(({ isFinal }) => isFinal).map(({ id }) => id);
    const awaited = ids.length > 0 ? await this.#deps.awaitedIngesters(tenant, ids, signal) : [];
    const pauseReasons = awaited.map(
      (who): PauseReason => ({
        reason: "ingester",
        message: `series deletion ${ids[0]} waits for ${who}`,
      }),
    );
    return { confirmed: awaited.length === 0 ? ids : [], pauseReasons };
  }

  async #finishRequests(
    tenant: string,
    confirmed: readonly string[],
    signal: AbortSignal,
  ): Promise<void> {
    const { clock } = this.#deps;
    const { clockSkewMs } = this.#options;
    // Ingesters compare the end with their own clocks. By each, it must follow the confirmation and precede the first backfill.
    const endedAtMs = Math.ceil(clock.nowMs() + clockSkewMs);
    if (clockSkewMs > 0) await sleep(clock, 2 * clockSkewMs, signal);
    // An ingester may have uploaded the samples just before it confirmed.
    const review = await reviewTenant(tenant, this.#options, this.#deps, signal);
    const erased = review.kind === "tenant" ? review.plan.erased : [];
    const deletions = erased.filter(({ id }) => confirmed.includes(id));
    if (deletions.length === 0) return;
    await this.#executor.apply(tenant, { kind: "finish-deletions", deletions, endedAtMs }, signal);
  }

  /** A block that cannot be deleted now is tried again next time, and holds up only its successors. */
  async #delete(tenant: string, review: TenantReview, signal: AbortSignal): Promise<void> {
    const { limits, logger, metrics, inventories } = this.#deps;
    const gone = new Set<string>();
    const isReady = ({ after }: DeleteAction): boolean => after.every((ulid) => gone.has(ulid));
    for (const action of review.plan.deletes) {
      // A rule that is corrected now saves what is left.
      if (
        limits.forTenant(tenant) !== review.limits ||
        limits.pauseReason !== review.limitsPauseReason
      )
        return;
      try {
        if (!isReady(action)) continue;
        if (await this.#executor.apply(tenant, action, signal)) gone.add(action.ulid);
        else inventories.forgetMarks(tenant);
      } catch (error) {
        signal.throwIfAborted();
        metrics.cleanupFailures.inc();
        logger.warn({ user: tenant, block: action.ulid, err: error }, "failed to delete block");
      }
    }
  }

  #measure(user: string, index: BucketIndex, { inventory, plan }: TenantReview): void {
    const { metrics } = this.#deps;
    metrics.blocks.set({ user }, index.blocks.length);
    metrics.blocksMarked.set({ user }, index.deletionMarks.length);
    metrics.blocksPartial.set({ user }, inventory.partial.length);
    metrics.indexUpdated.set({ user }, index.updatedAtMs / 1000);
    for (const type of JOB_KINDS) {
      const count = plan.compaction.jobs.filter(({ kind }) => kind === type).length;
      metrics.jobsEstimated.set({ user, type }, count);
    }
  }

  #forgetMetrics(user: string): void {
    const { metrics } = this.#deps;
    for (const gauge of [
      metrics.blocks,
      metrics.blocksMarked,
      metrics.blocksPartial,
      metrics.indexUpdated,
    ]) {
      gauge.remove({ user });
    }
    for (const type of JOB_KINDS) metrics.jobsEstimated.remove({ user, type });
  }
}

/** Its time stays that of the listing: what has come since is not in it. */
function indexAfter(
  { blocks, deletionMarks, damagedBlocks, ...rest }: BucketIndex,
  { marks, unmarks, deletes, partial, emptied }: DeletionPlan,
  nowMs: number,
): BucketIndex {
  const without = <Item extends { readonly ulid: string }>(
    items: readonly Item[],
    others: readonly { readonly ulid: string }[],
  ): Item[] => {
    const ulids = new Set(others.map(({ ulid }) => ulid));
    return items.filter(({ ulid }) => !ulids.has(ulid));
  };
  const added = marks.flatMap(
    ({ ulid, cause }) => indexedMark(ulid, { timeMs: nowMs, details: "", cause }) ?? [],
  );
  return {
    blocks: without(blocks, deletes),
    deletionMarks: [...without(deletionMarks, [...marks, ...unmarks, ...deletes]), ...added],
    ...(damagedBlocks && { damagedBlocks: without(damagedBlocks, deletes) }),
    ...(partial.length > 0 && { partialBlocks: partial }),
    ...(emptied.length > 0 && { emptiedBlocks: emptied }),
    ...rest,
  };
}
