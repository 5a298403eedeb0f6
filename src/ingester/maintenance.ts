import { maxOf } from "../base/arrays.ts";
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import { Serial } from "../base/serial.ts";
import { pause } from "../base/time-slicer.ts";
import { ulidTimeMs } from "../base/ulid.ts";
import type { DeletedTenants } from "../blocks/deleted-tenants.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import type { BlockRemoval } from "../tsdb/data-remover.ts";
import type { Wal } from "../tsdb/wal/wal.ts";
import type { BlockCutter } from "./block-cutter.ts";
import type { Checkpoint } from "./checkpoint.ts";
import type { IngesterMetrics } from "./metrics.ts";
import type { IngesterOptions } from "./options.ts";
import { RECORD } from "./record-types.ts";
import { mayHaveLaterSamples } from "./tenant-deletion.ts";
import type { Tenant, Tenants } from "./tenants.ts";

interface MaintenanceDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: IngesterMetrics;
  readonly deletedTenants?: DeletedTenants;
  /** Awaited before acknowledged samples are dropped. */
  readonly onDataLoss?: () => Promise<void>;
  /** How long the block has been in the bucket; 0 while queries need it here. */
  readonly provenForMs: (tenant: string, meta: BlockMeta) => Promise<number>;
  /** Resolves when the uploads under way have ended. */
  readonly uploadsFinished: () => Promise<void>;
}

interface Expiry {
  readonly ulid: string;
  readonly why: BlockRemoval;
}

/** From then on the wall clock expires a tenant's blocks. Short, since the monotonic clock stands still during sleep. */
const IDLE_MS = 2 * 3_600_000;

/** A replay opens a head for every tenant in the log, closed or not, so a checkpoint follows after this many have closed. */
const CLOSED_TENANTS_LOGGED_MAX = 500;

/**
 * What an ingester does by the clock: cutting blocks, retention, idle chunks and tenants, checkpoints, active series. One run at a
 * time; a failure (a full disk, as a rule) is logged, counted and tried again in the next run.
 */
export class Maintenance {
  readonly #options: IngesterOptions;
  readonly #deps: MaintenanceDependencies;
  readonly #wal: Wal;
  readonly #tenants: Tenants;
  readonly #cutter: BlockCutter;
  readonly #checkpoint: Checkpoint;
  /** Until when a tenant's head was cut last; unknown after a restart. */
  readonly #cutUntilMs = new WeakMap<Tenant, number>();
  /** Taken for one tenant at a time, so that an early cut does not wait for thousands of others. */
  readonly #serial = new Serial();
  readonly #runs = new Serial();
  #removingDeleted: Promise<void> | undefined;
  #interruptions = 0;
  /** Since the last checkpoint. */
  #removed = { closed: 0, deleted: 0 };

  constructor(
    options: IngesterOptions,
    deps: MaintenanceDependencies,
    wal: Wal,
    tenants: Tenants,
    work: { readonly cutter: BlockCutter; readonly checkpoint: Checkpoint },
  ) {
    this.#options = options;
    this.#deps = deps;
    this.#wal = wal;
    this.#tenants = tenants;
    this.#cutter = work.cutter;
    this.#checkpoint = work.checkpoint;
  }

  /** Ends the runs and flushes that are under way after their present tenant. */
  async interrupt(): Promise<void> {
    this.#interruptions++;
    await this.#runs.idle;
    await this.#serial.idle;
  }

  async run(): Promise<void> {
    const interruptions = this.#interruptions;
    await this.#runs.run(async () => {
      // Not in `#serial`: a push may wait for a cut, and must not wait for the bucket.
      const expired = new Map<Tenant, Expiry[]>();
      for (const tenant of this.#tenants.allLive())
        expired.set(tenant, await this.#expired(tenant));
      for (const tenant of [...this.#tenants.all()]) {
        await this.#serial.run(() => this.#maintain(tenant, expired.get(tenant) ?? []));
        if (interruptions !== this.#interruptions) return;
      }
      await this.#serial.run(() => this.#checkpointIfDue());
    });
  }

  /** Cuts all that the heads have, of one tenant or (undefined) of all. Rejects with the first failure, when all were tried. */
  async flush(name?: string): Promise<void> {
    const interruptions = this.#interruptions;
    const failures: unknown[] = [];
    for (const tenant of [...this.#tenants.allLive()]) {
      if (name !== undefined && tenant.name !== name) continue;
      if (interruptions !== this.#interruptions)
        throw new OpError("stopping", "the ingester stopped before the flush had ended");
      await this.cutAll(tenant).catch((err: unknown) => {
        this.#deps.logger.error({ err, user: tenant.name }, "head compaction failed");
        failures.push(err);
      });
    }
    if (failures.length > 0) throw failures[0];
  }

  /** `keepSinceMs`: see memory-admission.ts. */
  async cutAll(tenant: Tenant, keepSinceMs?: number): Promise<void> {
    await this.#serial.run(async () => {
      if (this.#tenants.getLive(tenant.name) !== tenant) return;
      await this.#cutter.cut(tenant, Number.POSITIVE_INFINITY, keepSinceMs);
    });
  }

  /** Removes the heads and blocks of deleted tenants. A failure is logged, and the next call tries again. */
  async removeDeleted(): Promise<void> {
    // Queries miss their samples already, and the removal may fail or wait for another one.
    const noted = this.#deleted().map((tenant) => this.#tenants.noteDeleted(tenant));
    this.#removingDeleted ??= this.#removeDeleted().finally(() => {
      this.#removingDeleted = undefined;
    });
    await Promise.all([this.#removingDeleted, Promise.all(noted)]);
  }

  #deleted(): Tenant[] {
    return [...this.#tenants.all()].filter((tenant) => this.#tenants.isDeleted(tenant));
  }

  async #removeDeleted(): Promise<void> {
    const deleted = this.#deleted();
    if (deleted.length === 0) return;
    const removable: Tenant[] = [];
    for (const tenant of deleted) {
      await this.#try("reporting lost samples", undefined, async () => {
        await this.#reportLaterSamples(tenant);
        removable.push(tenant);
      });
    }
    await this.#deps.uploadsFinished();
    await this.#serial.run(async () => {
      for (const tenant of removable) {
        await this.#try("removing a deleted tenant", undefined, () => this.#remove(tenant));
      }
    });
  }

  async #reportLaterSamples(tenant: Tenant): Promise<void> {
    const { deletedTenants, clock, logger, onDataLoss } = this.#deps;
    if (!(await mayHaveLaterSamples(tenant, deletedTenants, clock))) return;
    logger.error(
      { user: tenant.name },
      "learned of the tenant's deletion only after it ended; samples accepted since then are dropped with the older ones and count as lost",
    );
    await onDataLoss?.();
  }

  async #remove(tenant: Tenant): Promise<void> {
    if (this.#tenants.get(tenant.name) !== tenant) return;
    await this.#cutter.finish(tenant);
    // Durable before the folder goes, or a replay would bring the samples back in a new folder.
    await this.#wal.append(tenant.name, RECORD.tenantClosed, new Uint8Array(0));
    await this.#wal.sync();
    this.#removed.deleted++;
    this.#forgetMetrics(tenant.name);
    await this.#tenants.closeDeleted(tenant);
    this.#deps.logger.info({ user: tenant.name }, "removed the data of a deleted tenant");
  }

  /** Frees the slot of a tenant that was opened for a push and has logged nothing. */
  async removeIfUnused(tenant: Tenant): Promise<void> {
    const { seriesCount, labelPairCount } = tenant.head.stats;
    if (seriesCount > 0 || labelPairCount > 0 || !tenant.blocks.isEmpty) return;
    if (this.#tenants.get(tenant.name) !== tenant) return;
    this.#forgetMetrics(tenant.name);
    await this.#tenants.closeEmpty(tenant.name, "failed-push");
  }

  async #maintain(tenant: Tenant, expired: readonly Expiry[]): Promise<void> {
    if (this.#tenants.getLive(tenant.name) !== tenant) return;
    await this.#try("head compaction", undefined, () => this.#cut(tenant));
    await this.#try("removing old blocks", undefined, async () => {
      for (const { ulid, why } of expired) await tenant.blocks.drop(ulid, why);
    });
    await this.#try("closing idle chunks", undefined, () => this.#closeIdleChunks(tenant));
    await this.#try("closing an idle tenant", undefined, () => this.#closeIfIdle(tenant));
    await this.#countActive(tenant);
  }

  async #checkpointIfDue(): Promise<void> {
    const { metrics } = this.#deps;
    await this.#try("writing a checkpoint", metrics.checkpointCreationsFailed, async () => {
      const { closed, deleted } = this.#removed;
      const mustPurge = deleted > 0 || closed >= CLOSED_TENANTS_LOGGED_MAX;
      if (this.#cutter.hasUnfinished || !(mustPurge || (await this.#checkpoint.isDue()))) return;
      metrics.checkpointCreations.inc();
      await this.#checkpoint.write(() => pause(this.#deps.clock));
      this.#removed = { closed: 0, deleted: 0 };
    });
  }

  async #try(
    what: string,
    failures: { inc(): void } | undefined,
    step: () => Promise<void>,
  ): Promise<void> {
    try {
      await step();
    } catch (err) {
      failures?.inc();
      this.#deps.logger.error({ err }, `${what} failed, trying again later`);
    }
  }

  /**
   * Each block range is cut when it has been over for half a range: then no sample comes for it but late ones, which go into the next
   * cut. The samples tell the time, so an import of old data is cut as it comes. A tenant that has stopped sending is cut to the end.
   */
  async #cut(tenant: Tenant): Promise<void> {
    await this.#cutter.finish(tenant);
    const { chunkRangeMs: rangeMs, chunkIdleTimeoutMs: idleMs } = this.#options;
    const { seriesCount, minTimeMs, maxTimeMs } = tenant.head.stats;
    if (seriesCount === 0) return;
    const isIdle = idleMs > 0 && this.#restedMs(tenant) >= Math.max(idleMs, rangeMs / 2);
    if (isIdle) return await this.#cutter.cut(tenant, Number.POSITIVE_INFINITY);
    if (minTimeMs === undefined || maxTimeMs === undefined) return;
    const untilMs = Math.floor((maxTimeMs - rangeMs / 2) / rangeMs) * rangeMs;
    if (minTimeMs >= untilMs || untilMs <= this.#lastCutMs(tenant)) return;
    await this.#cutter.cut(tenant, untilMs);
    this.#cutUntilMs.set(tenant, untilMs);
  }

  #restedMs({ lastPushMs }: Tenant): number {
    return this.#deps.clock.monotonicMs() - lastPushMs;
  }

  #lastCutMs(tenant: Tenant): number {
    return this.#cutUntilMs.get(tenant) ?? tenant.blocks.cutUntilMs;
  }

  /** Retention counts from the tenant's newest sample: imported old data lives as long as new data would. */
  async #expired(tenant: Tenant): Promise<Expiry[]> {
    const { retentionPeriodMs } = this.#options;
    const { metas } = tenant.blocks;
    if (retentionPeriodMs === 0 || metas.length === 0) return [];
    const nowMs = this.#deps.clock.nowMs();
    const newestMs = Math.max(
      tenant.head.maxTimeMs ?? Number.NEGATIVE_INFINITY,
      maxOf(metas.map(({ maxTimeMs }) => maxTimeMs)),
    );
    // The idle time before this start ends with the last sample or the last cut.
    const idleMs =
      tenant.lastPushMs > tenant.openSinceMs
        ? 0
        : nowMs - Math.max(newestMs, maxOf(metas.map(({ ulid }) => ulidTimeMs(ulid))));
    const isIdle = Math.max(idleMs, this.#restedMs(tenant)) >= Math.min(retentionPeriodMs, IDLE_MS);
    const expiredBeforeMs = (isIdle ? nowMs : Math.min(nowMs, newestMs)) - retentionPeriodMs;
    const expired: Expiry[] = [];
    for (const meta of metas.filter(({ maxTimeMs }) => maxTimeMs <= expiredBeforeMs)) {
      const { ulid, maxTimeMs } = meta;
      const shippedForMs = await this.#deps.provenForMs(tenant.name, meta);
      if (shippedForMs === 0) continue;
      expired.push({ ulid, why: { reason: "shipped", shippedForMs, maxTimeMs, expiredBeforeMs } });
    }
    return expired;
  }

  /**
   * While a tenant pushes, its newest sample tells the time: series of an import of old data are not idle because
   * their samples are old.
   */
  async #closeIdleChunks(tenant: Tenant): Promise<void> {
    const { chunkIdleTimeoutMs: idleMs } = this.#options;
    const newestMs = tenant.head.maxTimeMs;
    if (idleMs === 0 || newestMs === undefined) return;
    const nowMs = this.#deps.clock.nowMs();
    const pushes = this.#restedMs(tenant) < idleMs;
    const beforeMs = (pushes ? Math.min(nowMs, newestMs) : nowMs) - idleMs;
    const closed = await tenant.head.closeIdleChunks(beforeMs, () => pause(this.#deps.clock));
    if (closed > 0) this.#deps.metrics.idleChunksClosed.inc(closed);
  }

  /** A tenant that has sent nothing for long and of which nothing is left here. */
  async #closeIfIdle(tenant: Tenant): Promise<void> {
    const { closeIdleTimeoutMs } = this.#options;
    const isIdle = closeIdleTimeoutMs > 0 && this.#restedMs(tenant) >= closeIdleTimeoutMs;
    if (!isIdle || tenant.head.seriesCount > 0 || !tenant.blocks.isEmpty) return;
    // From here no push finds this head; one that comes now opens a new one, whose records follow this one.
    const closed = this.#wal.append(tenant.name, RECORD.tenantClosed, new Uint8Array(0));
    const removed = this.#tenants.closeEmpty(tenant.name, "idle");
    this.#removed.closed++;
    await Promise.all([closed, removed]);
    this.#forgetMetrics(tenant.name);
    this.#deps.logger.info({ user: tenant.name }, "closed an idle tenant");
  }

  #forgetMetrics(user: string): void {
    const { metrics } = this.#deps;
    for (const metric of [
      metrics.ingestedSamples,
      metrics.ingestedSamplesFailures,
      metrics.seriesCreated,
      metrics.seriesRemoved,
      metrics.outOfOrderSamples,
      metrics.activeSeries,
      metrics.activeHistogramSeries,
      metrics.activeHistogramBuckets,
    ]) {
      metric.remove({ user });
    }
  }

  async #countActive(tenant: Tenant): Promise<void> {
    const [{ clock, metrics }, user] = [this.#deps, tenant.name];
    const work = tenant.head.census(clock.nowMs() - this.#options.activeSeriesIdleTimeoutMs);
    let step = work.next();
    for (; step.done !== true; step = work.next()) await pause(this.#deps.clock);
    if (this.#tenants.get(user) !== tenant) return;
    metrics.activeSeries.set({ user }, step.value.activeSeries);
    metrics.activeHistogramSeries.set({ user }, step.value.activeHistograms);
    metrics.activeHistogramBuckets.set({ user }, step.value.activeBuckets);
  }
}
