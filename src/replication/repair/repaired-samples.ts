/**
 * Turns copied samples into a local block of their tenant. A block, unlike the head, takes samples of any age and is subject to
 * no ingestion limit. It is written outside of the tenant's folder and moved in, so a crash leaves all of it or nothing.
 */

import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import type { Logger } from "../../base/logger.ts";
import type { Random } from "../../base/random.ts";
import { newUlid } from "../../base/ulid.ts";
import { finish } from "../../base/work.ts";
import type { DeletedTenants } from "../../blocks/deleted-tenants.ts";
import { withoutCuts } from "../../blocks/deletions/cut-series.ts";
import { DeletedIntervals } from "../../blocks/deletions/deleted-intervals.ts";
import { type PastDeletion, readDeletionHistory } from "../../blocks/deletions/deletions-store.ts";
import type { LimitsSource } from "../../model/limits.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { oldBeforeMs } from "../../storage/late-log.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { discardBlockOutput } from "../../tsdb/data-remover.ts";
import type { LocalData } from "./local-data.ts";
import type { RepairMetrics } from "./metrics.ts";
import type { WriteRepairedBlock } from "./write-repaired-block.ts";

/** Samples from one page of a peer. */
export interface RepairedSamples {
  readonly set: EncodedSeriesSet;
  /** Of the tenant on that peer. */
  readonly createdAtMs: number;
}

/** A tenant's series deletions, as they were before any of the samples to store were fetched. */
export interface DeletionsBefore {
  /** Peers may still have their samples, although this ingester has confirmed them. */
  readonly final: readonly PastDeletion[];
  /** Every peer has applied these, so what it has in their ranges was written again. */
  readonly finishedIds: readonly string[];
}

export interface RepairedSampleStoreDependencies {
  readonly local: LocalData;
  readonly files: FileSystem;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly limits: LimitsSource;
  readonly bucket: Bucket;
  readonly deletedTenants: DeletedTenants;
  readonly metrics: RepairMetrics;
  readonly writeRepairedBlock: WriteRepairedBlock;
}

export class RepairedSampleStore {
  readonly #staging: string;
  readonly #deps: RepairedSampleStoreDependencies;

  constructor(directory: string, deps: RepairedSampleStoreDependencies) {
    this.#staging = `${directory}/block`;
    this.#deps = deps;
  }

  async removeUnfinished(): Promise<void> {
    await discardBlockOutput(this.#deps.files, this.#staging);
  }

  async readDeletions(tenant: string): Promise<DeletionsBefore> {
    const { bucket } = this.#deps;
    const history = await readDeletionHistory(bucket, tenant).catch((cause: unknown) => {
      if (!(cause instanceof OpError && cause.code === "object-storage-unavailable")) throw cause;
      throw new OpError(
        "object-storage-unavailable",
        `cannot check the bucket for series deletions: ${cause.message}`,
      );
    });
    const pending = history.filter(({ inForceUntilMs }) => inForceUntilMs === Infinity);
    return {
      final: pending.filter(({ isFinal }) => isFinal),
      finishedIds: history.slice(pending.length).map(({ id }) => id),
    };
  }

  /** Leaves out what is deleted, and rejects if the bucket cannot say what that is. */
  async store(
    tenant: string,
    repaired: readonly RepairedSamples[],
    deletions: DeletionsBefore,
    pause: () => Promise<void>,
  ): Promise<void> {
    const { clock, random, deletedTenants, writeRepairedBlock } = this.#deps;
    await deletedTenants.refresh();
    if (!deletedTenants.isCurrent) {
      throw new OpError(
        "object-storage-unavailable",
        "cannot check the bucket for deleted tenants",
      );
    }
    const deletedAtMs = deletedTenants.deletedAtMs(tenant);
    const live = repaired.filter(({ createdAtMs }) => createdAtMs > (deletedAtMs ?? -1));
    if (live.length === 0) return;
    // The peer drops these within seconds.
    if (await deletedTenants.isErasing(tenant)) {
      throw new OpError("unavailable", `a peer still has tenant ${tenant}, which is being deleted`);
    }
    const cuts = new DeletedIntervals(deletions.final);
    const sets: EncodedSeriesSet[] = [];
    for (const { set } of live) {
      if (!cuts.areNone) await pause();
      const kept = cuts.areNone ? set : finish(withoutCuts(set, cuts));
      if (kept.seriesCount > 0) sets.push(kept);
    }
    if (sets.length === 0) return await this.#mustBeAsBefore(tenant, deletions);
    const ulid = newUlid(clock.nowMs(), random);
    const job = { sets, isClipped: !cuts.areNone, ulid, directory: this.#staging };
    try {
      const meta = await writeRepairedBlock(job);
      if (meta.stats.numSamples > 0) await this.#publish(tenant, meta, deletedAtMs, deletions);
      else await this.#mustBeAsBefore(tenant, deletions);
    } finally {
      await this.removeUnfinished();
    }
  }

  async #publish(
    name: string,
    meta: BlockMeta,
    deletedAtMs: number | undefined,
    deletions: DeletionsBefore,
  ): Promise<void> {
    const { local, files, limits, deletedTenants, metrics, logger } = this.#deps;
    const { ulid, minTimeMs, maxTimeMs, stats } = meta;
    local.mustRun();
    const tenant = await local.tenants.mustOpen(name);
    await local.admit?.(name);
    const mustBeUnchanged = (): void => {
      const isSame = local.tenants.getLive(name) === tenant;
      if (isSame && deletedTenants.deletedAtMs(name) === deletedAtMs) return;
      throw new OpError("unavailable", `tenant ${name} was closed or deleted during its repair`);
    };
    const publish = async (): Promise<void> => {
      await this.#mustBeAsBefore(name, deletions);
      mustBeUnchanged();
      await files.rename(this.#staging, tenant.blocks.unfinishedDirectory(ulid));
      await tenant.blocks.publish(ulid);
    };
    await (local.shipping?.deletions.exclusively(publish) ?? publish());
    // Cached results of this time were computed without these samples.
    const newestMs = Math.min(
      maxTimeMs,
      oldBeforeMs(limits.forTenant(name), local.lateLog.nowMs()),
    );
    if (minTimeMs <= newestMs) local.lateLog.note(name, { oldestMs: minTimeMs, newestMs });
    local.tenants.arrivals.noteRepair(name, { minTimeMs, maxTimeMs });
    mustBeUnchanged();
    metrics.blocks.inc();
    metrics.samples.inc(stats.numSamples);
    logger.info(
      { user: name, block: ulid, minTimeMs, maxTimeMs, ...stats },
      "wrote a block of samples copied from other replicas",
    );
  }

  /** If a request has become final, the repaired samples may include those it deletes. If one has finished, those left out may be a backfill. */
  async #mustBeAsBefore(tenant: string, before: DeletionsBefore): Promise<void> {
    if (isDeepStrictEqual(await this.readDeletions(tenant), before)) return;
    throw new OpError(
      "unavailable",
      `a series deletion of tenant ${tenant} ended during its repair`,
    );
  }
}
