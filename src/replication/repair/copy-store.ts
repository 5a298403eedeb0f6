/**
 * Turns copied samples into a local block of their tenant. A block, unlike the head, takes samples of any age and is subject to
 * no ingestion limit. It is written outside of the tenant's folder and moved in, so a crash leaves all of it or nothing.
 */

import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import type { Logger } from "../../base/logger.ts";
import type { Random } from "../../base/random.ts";
import { newUlid } from "../../base/ulid.ts";
import { finish } from "../../base/work.ts";
import type { DeletedTenants } from "../../blocks/deleted-tenants.ts";
import { withoutCuts } from "../../blocks/deletions/cut-series.ts";
import { type PastDeletion, readDeletionHistory } from "../../blocks/deletions/deletions-store.ts";
import { SeriesCuts } from "../../blocks/deletions/series-cuts.ts";
import type { LimitsSource } from "../../model/limits.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import { APPLIED_DELETIONS_MAX } from "../../rpc/repair.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { oldBeforeMs } from "../../storage/late-log.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import type { SampleCodec } from "../../tsdb/block/sample-codec.ts";
import { chunksOf } from "../../tsdb/block/series-chunks.ts";
import { discardBlockOutput } from "../../tsdb/data-remover.ts";
import type { LocalData } from "./local-data.ts";
import type { RepairMetrics } from "./metrics.ts";
import type { WriteCopies } from "./write-copies.ts";

/** Samples from one page of a peer. */
export interface Copy {
  readonly set: EncodedSeriesSet;
  /** Of the tenant on that peer. */
  readonly createdAtMs: number;
  readonly origin: Origin;
  /** Queries read these samples from the bucket, so leaving them out loses nothing. */
  readonly isInBucket: boolean;
}

/** A peer's head or one of its blocks. Its pages share this object. */
export interface Origin {
  readonly peerId: string;
  /** Ids of finished series deletions that the peer had dealt with before. */
  readonly applied: readonly string[];
  /** The time of the block; Infinity for the head. */
  readonly writtenByMs: number;
}

export interface CopyStoreDependencies {
  readonly local: LocalData;
  readonly files: FileSystem;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly limits: LimitsSource;
  readonly bucket: Bucket;
  readonly deletedTenants: DeletedTenants;
  readonly metrics: RepairMetrics;
  readonly writeCopies: WriteCopies;
}

export class CopyStore {
  readonly #staging: string;
  readonly #deps: CopyStoreDependencies;

  constructor(directory: string, deps: CopyStoreDependencies) {
    this.#staging = `${directory}/block`;
    this.#deps = deps;
  }

  async removeUnfinished(): Promise<void> {
    await discardBlockOutput(this.#deps.files, this.#staging);
  }

  /**
   * Leaves out what may be deleted, and rejects if the bucket cannot say what that is. Resolves to the peers of which it left out
   * samples that may have to stay, each with the reason.
   */
  async store(
    tenant: string,
    copies: readonly Copy[],
    codec: SampleCodec,
    pause: () => Promise<void>,
  ): Promise<Map<string, string>> {
    const unsure = new Map<string, string>();
    const { clock, random, bucket, deletedTenants, writeCopies } = this.#deps;
    await deletedTenants.refresh();
    if (!deletedTenants.isCurrent) {
      throw new OpError(
        "object-storage-unavailable",
        "cannot check the bucket for deleted tenants",
      );
    }
    const deletedAtMs = deletedTenants.deletedAtMs(tenant);
    const live = copies.filter(({ createdAtMs }) => createdAtMs > (deletedAtMs ?? -1));
    if (live.length === 0) return unsure;
    // The peer drops these within seconds.
    if (await deletedTenants.isErasing(tenant)) {
      throw new OpError("unavailable", `a peer still has tenant ${tenant}, which is being deleted`);
    }
    // Before the read: a deletion that finishes later applies only to blocks with an earlier time.
    const ulid = newUlid(clock.nowMs(), random);
    const history = await readDeletionHistory(bucket, tenant);
    const reasonOf = ({ peerId }: Origin): string =>
      `cannot tell whether samples of tenant ${tenant} on ${peerId} were written before or after a series deletion`;
    const sets: EncodedSeriesSet[] = [];
    let isClipped = false;
    for (const [origin, ofOrigin] of Map.groupBy(live, (copy) => copy.origin)) {
      const cuts = new SeriesCuts(unapplied(history.filter(isFinished), origin));
      isClipped ||= !cuts.areNone;
      for (const { set, isInBucket } of ofOrigin) {
        if (!cuts.areNone) await pause();
        const kept = cuts.areNone ? set : finish(withoutCuts(set, cuts));
        if (kept !== set && !isInBucket && hasSamplesIn(set, cuts, codec))
          unsure.set(origin.peerId, reasonOf(origin));
        if (kept.seriesCount > 0) sets.push(kept);
      }
    }
    if (sets.length === 0) return unsure;
    const job = { sets, isClipped, ulid, directory: this.#staging };
    try {
      const meta = await writeCopies(job);
      if (meta.stats.numSamples > 0) await this.#publish(tenant, meta, deletedAtMs, history);
    } finally {
      await this.removeUnfinished();
    }
    return unsure;
  }

  async #publish(
    name: string,
    meta: BlockMeta,
    deletedAtMs: number | undefined,
    history: readonly PastDeletion[],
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
      await this.#mustStillBePending(name, history);
      mustBeUnchanged();
      await files.rename(this.#staging, tenant.blocks.unfinishedDirectory(ulid));
      await tenant.blocks.publish(ulid);
    };
    await (local.shipping?.addCopies(name, ulid, publish) ?? publish());
    // Cached results of this time were computed without these samples.
    const newestMs = Math.min(
      maxTimeMs,
      oldBeforeMs(limits.forTenant(name), local.lateLog.nowMs()),
    );
    if (minTimeMs <= newestMs) local.lateLog.note(name, { oldestMs: minTimeMs, newestMs });
    mustBeUnchanged();
    metrics.blocks.inc();
    metrics.samples.inc(stats.numSamples);
    logger.info(
      { user: name, block: ulid, minTimeMs, maxTimeMs, ...stats },
      "wrote a block of samples copied from other replicas",
    );
  }

  /** The ingester applies a finished deletion only once, and may have done so while the block was written. */
  async #mustStillBePending(tenant: string, before: readonly PastDeletion[]): Promise<void> {
    if (before.every(isFinished)) return;
    const leftOut = new Set(before.filter(isFinished).map(({ id }) => id));
    const now = await readDeletionHistory(this.#deps.bucket, tenant);
    if (now.filter(isFinished).every(({ id }) => leftOut.has(id))) return;
    throw new OpError(
      "unavailable",
      `a series deletion of tenant ${tenant} finished during its repair`,
    );
  }
}

/**
 * Samples count as written again only if the peer has dealt with the deletion and their block is newer than its end. A peer
 * that was frozen still has the deleted ones, and so has one that could not prove a block to be older. `finished`: newest first.
 */
function unapplied(
  finished: readonly PastDeletion[],
  { applied, writtenByMs }: Origin,
): PastDeletion[] {
  const ids = new Set(applied);
  const oldest =
    ids.size < APPLIED_DELETIONS_MAX ? -1 : finished.findLastIndex(({ id }) => ids.has(id));
  const isApplied = (id: string, at: number): boolean =>
    ids.has(id) || (oldest >= 0 && at > oldest);
  return finished
    .filter((one, at) => !isApplied(one.id, at) || one.inForceUntilMs > writtenByMs)
    .map((one) => ({ ...one, maxTimeMs: Math.min(one.maxTimeMs, one.inForceUntilMs) }))
    .filter(({ minTimeMs, maxTimeMs }) => minTimeMs <= maxTimeMs);
}

/** Decodes, because a chunk may span a range that the peer has already emptied. */
function hasSamplesIn(set: EncodedSeriesSet, cuts: SeriesCuts, codec: SampleCodec): boolean {
  for (let series = 0; series < set.seriesCount; series++) {
    for (const span of cuts.of(set, series)) {
      if (codec.decode(chunksOf(set, series, span)).times.length > 0) return true;
    }
  }
  return false;
}

function isFinished({ inForceUntilMs }: PastDeletion): boolean {
  return inForceUntilMs !== Infinity;
}
