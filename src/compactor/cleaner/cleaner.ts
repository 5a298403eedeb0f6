/**
 * Keeps a tenant's part of the bucket in order, and its index up to date. Each step can be broken off and done again:
 *
 *     blocks that have expired or were superseded    are marked for deletion
 *     what there is                                  is written into the bucket index, marks included
 *     blocks whose mark is old enough                are deleted
 *     uploads that were given up                     are deleted
 *     wishes to delete series that are fulfilled     are forgotten
 */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { listBlockFiles } from "../../blocks/block-listing.ts";
import type { BucketIndex } from "../../blocks/bucket-index.ts";
import { writeBucketIndex } from "../../blocks/bucket-index-json.ts";
import type { DeletedTenants } from "../../blocks/deleted-tenants.ts";
import { finishDeletions, readDeletions } from "../../blocks/deletions/deletions-store.ts";
import type { SeriesDeletion } from "../../blocks/deletions/series-deletions.ts";
import { blockFolders, META_FILE } from "../../blocks/layout.ts";
import { markForDeletion } from "../../blocks/marks.ts";
import type { Limits } from "../../model/limits.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import type { Inventories, Inventory } from "../inventory.ts";
import type { CompactorMetrics } from "../metrics.ts";
import type { CompactorOptions } from "../options.ts";
import { planTenant, type TenantPlan } from "../plan/tenant-plan.ts";
import { planOptionsOf } from "../policy.ts";
import { deleteBlock } from "./delete-block.ts";
import { finishedDeletions } from "./finished-deletions.ts";
import { deleteTenantBlocks, readTenantDeletion } from "./tenant-deletion.ts";

export interface CleanerDependencies {
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: CompactorMetrics;
  readonly limits: { forTenant(tenant: string): Limits };
  readonly inventories: Inventories;
  readonly deletedTenants?: Pick<DeletedTenants, "record">;
  /** Members that cannot read `downsampled/`. Absent: there are none. */
  readonly oldMembers?: () => readonly string[];
}

type MarkReason = "retention" | "superseded";

export class Cleaner {
  readonly #options: CompactorOptions;
  readonly #deps: CleanerDependencies;
  readonly #startedAtMs: number;

  constructor(options: CompactorOptions, deps: CleanerDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#startedAtMs = deps.clock.monotonicMs();
  }

  /** Rejects with what the bucket threw, or the signal's reason; what was done until then stays done. */
  async clean(tenant: string, signal: AbortSignal): Promise<void> {
    const { bucket, clock, inventories, logger } = this.#deps;
    const deletion = await readTenantDeletion(bucket, tenant, signal);
    if (deletion !== undefined) {
      // The mark may be Mimir's, or that of a request that failed halfway.
      await this.#deps.deletedTenants?.record(tenant, deletion.requestedAtMs);
      const step = { nowMs: clock.nowMs(), cleanupDelayMs: this.#options.tenantCleanupDelayMs };
      const deleted = await deleteTenantBlocks(bucket, tenant, step, signal);
      inventories.forget(tenant);
      this.#forgetMetrics(tenant);
      if (deleted > 0) logger.info({ user: tenant, blocks: deleted }, "blocks of a deleted tenant");
      return;
    }
    const deletions = await readDeletions(bucket, tenant, signal);
    const inventory = await inventories.take(tenant, clock.nowMs(), signal);
    const plan = this.#plan(tenant, inventory, deletions);
    const marked = await this.#mark(tenant, plan, signal);
    const due = this.#dueMarks(inventory);
    const index = indexAfter(inventory.index, marked, new Set(due));
    // First: deleting may take hours, and nobody should look for what is about to go.
    await writeBucketIndex(bucket, tenant, index);
    await this.#delete(tenant, due, signal);
    await this.#deletePartial(tenant, inventory, signal);
    await this.#forgetDeletions(tenant, inventory, deletions);
    this.#measure(tenant, { index, plan, partial: inventory.partial.length });
  }

  /** Of a tenant that is somebody else's now. */
  forget(tenant: string): void {
    this.#deps.inventories.forget(tenant);
    this.#forgetMetrics(tenant);
  }

  #plan(
    tenant: string,
    { metas, markedForDeletion, ...marks }: Inventory,
    deletions: readonly SeriesDeletion[],
  ): TenantPlan {
    const { clock, limits } = this.#deps;
    const blocks = metas.filter(({ ulid }) => !markedForDeletion.has(ulid));
    const options = planOptionsOf(limits.forTenant(tenant), this.#options, deletions);
    const hasOldMembers = (this.#deps.oldMembers?.().length ?? 0) > 0;
    return planTenant({ ...marks, blocks }, { ...options, hasOldMembers }, clock.nowMs());
  }

  /** ULIDs, and when they were marked. */
  async #mark(
    tenant: string,
    plan: TenantPlan,
    signal: AbortSignal,
  ): Promise<ReadonlyMap<string, number>> {
    const marked = new Map<string, number>();
    const mark = async (ulid: string, reason: MarkReason, details: string): Promise<void> => {
      signal.throwIfAborted();
      const nowMs = this.#deps.clock.nowMs();
      await markForDeletion(this.#deps.bucket, { tenant, ulid }, { nowMs, details });
      this.#deps.metrics.markedForDeletion.inc({ reason });
      marked.set(ulid, nowMs);
    };
    for (const { ulid, reason } of plan.expired) await mark(ulid, "retention", reason);
    for (const ulid of plan.superseded) {
      await mark(ulid, "superseded", "all of its samples are in other blocks");
    }
    return marked;
  }

  /** ULIDs of blocks that were marked long enough ago. */
  #dueMarks({ index }: Inventory): string[] {
    const beforeMs = this.#deps.clock.nowMs() - this.#options.deletionDelayMs;
    const due = index.deletionMarks.filter(({ deletionTimeMs }) => deletionTimeMs <= beforeMs);
    return due.map(({ ulid }) => ulid);
  }

  /** Without meta.json, and nothing has come for long: nobody will end the upload. */
  async #deletePartial(
    tenant: string,
    { partial, markedForDeletion }: Inventory,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, limits } = this.#deps;
    const delayMs = limits.forTenant(tenant).compactorPartialBlockDeletionDelayMs;
    if (delayMs === 0) return;
    for (const ulid of partial) {
      if (markedForDeletion.has(ulid)) continue;
      if (await this.#isGivenUp(tenant, ulid, clock.nowMs() - delayMs, signal)) {
        // At once: somebody may go on with the upload.
        await this.#delete(tenant, [ulid], signal);
      }
    }
  }

  /** The inventory may be hours old by now, and the upload have come to its end since. */
  async #isGivenUp(
    tenant: string,
    ulid: string,
    beforeMs: number,
    signal: AbortSignal,
  ): Promise<boolean> {
    for (const folder of blockFolders(tenant)) {
      const files = await listBlockFiles(this.#deps.bucket, folder, ulid, signal);
      const isNew = files.values().some(({ modifiedMs }) => modifiedMs > beforeMs);
      if (isNew || files.has(META_FILE)) return false;
    }
    return true;
  }

  /** One that cannot be deleted now is tried again next time, and keeps nobody else. */
  async #delete(tenant: string, ulids: readonly string[], signal: AbortSignal): Promise<void> {
    const { bucket, logger, metrics } = this.#deps;
    for (const ulid of ulids) {
      signal.throwIfAborted();
      try {
        await deleteBlock(bucket, { tenant, ulid });
        metrics.blocksCleaned.inc();
      } catch (error) {
        metrics.cleanupFailures.inc();
        logger.warn({ user: tenant, block: ulid, err: error }, "failed to delete block");
      }
    }
  }

  async #forgetDeletions(
    tenant: string,
    { metas }: Inventory,
    deletions: readonly SeriesDeletion[],
  ): Promise<void> {
    const { bucket, clock, logger } = this.#deps;
    if (clock.monotonicMs() - this.#startedAtMs < this.#options.deletionUptimeMinMs) return;
    const settlingMs = this.#options.deletionSettlingMs;
    const finished = finishedDeletions(deletions, metas, { nowMs: clock.nowMs(), settlingMs });
    if (finished.length === 0) return;
    await finishDeletions(bucket, tenant, finished, clock.nowMs());
    for (const { id, selectors } of finished) {
      logger.info({ user: tenant, deletion: id, selectors }, "series permanently deleted");
    }
  }

  #measure(
    tenant: string,
    { index, plan, partial }: { index: BucketIndex; plan: TenantPlan; partial: number },
  ): void {
    const { metrics } = this.#deps;
    const user = tenant;
    metrics.blocks.set({ user }, index.blocks.length);
    metrics.blocksMarked.set({ user }, index.deletionMarks.length);
    metrics.blocksPartial.set({ user }, partial);
    metrics.indexUpdated.set({ user }, index.updatedAtMs / 1000);
    for (const type of ["merge", "split", "rewrite", "downsample"]) {
      const count = plan.jobs.filter(({ kind }) => kind === type).length;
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
    for (const type of ["merge", "split", "rewrite", "downsample"]) {
      metrics.jobsEstimated.remove({ user, type });
    }
  }
}

/** Its time stays that of the look at the bucket: what has come since is not in it. */
function indexAfter(
  { blocks, deletionMarks, damagedBlocks, ...rest }: BucketIndex,
  marked: ReadonlyMap<string, number>,
  going: ReadonlySet<string>,
): BucketIndex {
  const isLeft = ({ ulid }: { readonly ulid: string }): boolean => !going.has(ulid);
  const marks = [
    ...deletionMarks,
    ...[...marked].map(([ulid, deletionTimeMs]) => ({ ulid, deletionTimeMs })),
  ];
  return {
    blocks: blocks.filter(isLeft),
    deletionMarks: marks.filter(isLeft),
    ...(damagedBlocks && { damagedBlocks: damagedBlocks.filter(isLeft) }),
    ...rest,
  };
}
