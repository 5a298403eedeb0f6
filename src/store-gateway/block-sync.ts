/**
 * Keeps the index headers of the blocks that this gateway looks after on its disk, so that queries find them there, and lets the others
 * go. Compares with the bucket now and then, and when the ring has changed.
 */
import { type Clock, every, type Timer } from "../base/clock.ts";
import { errorMessage } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { BucketIndex } from "../blocks/bucket-index.ts";
import { listTenants } from "../blocks/tenants.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type { StoreGatewayMetrics } from "./metrics.ts";
import type { StoreGatewayOptions } from "./options.ts";
import { ReadTally } from "./read-tally.ts";
import type { StoredBlocks } from "./stored-blocks.ts";

export interface BlockSyncDependencies {
  readonly bucket: Bucket;
  readonly indexes: { get(tenant: string): Promise<BucketIndex> };
  /** Whether this gateway is one of those that look after the block. */
  readonly owns: (tenant: string, ulid: string) => boolean;
  readonly onOwnersChange: (listener: () => void) => void;
  readonly stored: StoredBlocks;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: StoreGatewayMetrics;
}

const UPKEEP_PERIOD_MS = 60_000;
/** A ring that changes once changes more: joining takes a while, and others follow. */
const SETTLING_MS = 30_000;

export class BlockSync {
  readonly #options: StoreGatewayOptions;
  readonly #deps: BlockSyncDependencies;
  readonly #stopped = new AbortController();
  #timer: Timer | undefined;
  #dueAtMs = 0;
  #running: Promise<void> = Promise.resolve();
  lastSyncMs: number | undefined;
  /** Of the last run. */
  failure: string | undefined;

  constructor(options: StoreGatewayOptions, deps: BlockSyncDependencies) {
    this.#options = options;
    this.#deps = deps;
  }

  start(): void {
    const { clock, onOwnersChange } = this.#deps;
    onOwnersChange(() => {
      this.#dueAtMs = Math.min(this.#dueAtMs, clock.monotonicMs() + SETTLING_MS);
    });
    // Not at once: where all gateways start together, the first to look would take all blocks for its own.
    this.#timer = every(clock, UPKEEP_PERIOD_MS, () => {
      this.#running = this.#tick();
      return this.#running;
    });
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    this.#stopped.abort();
    await this.#running;
  }

  async #tick(): Promise<void> {
    const { clock, logger, stored } = this.#deps;
    try {
      await stored.unloadIdle();
      if (clock.monotonicMs() < this.#dueAtMs) return;
      this.#dueAtMs = clock.monotonicMs() + this.#options.syncPeriodMs;
      await this.#syncAll();
      this.failure = undefined;
    } catch (error) {
      if (this.#stopped.signal.aborted) return;
      this.failure = errorMessage(error);
      this.#dueAtMs = clock.monotonicMs() + UPKEEP_PERIOD_MS;
      logger.warn({ err: error }, "failed to sync blocks with the bucket");
    }
  }

  /** Rejects with the first failure, when all tenants were looked at. */
  async #syncAll(): Promise<void> {
    const { bucket, stored, metrics, clock } = this.#deps;
    const tenants = await listTenants(bucket, this.#stopped.signal);
    metrics.tenantsDiscovered.set(tenants.length);
    const gone = [...stored.tenants].filter((tenant) => !tenants.includes(tenant));
    for (const tenant of gone) await stored.retain(tenant, new Set());
    const failures: unknown[] = [];
    for (const tenant of tenants) {
      this.#stopped.signal.throwIfAborted();
      // The others are looked after all the same.
      await this.#syncTenant(tenant).catch((error: unknown) => failures.push(error));
    }
    this.#stopped.signal.throwIfAborted();
    if (failures.length > 0) throw failures[0];
    this.lastSyncMs = clock.nowMs();
    metrics.lastSync.set(this.lastSyncMs / 1000);
    metrics.tenantsSynced.set([...stored.tenants].length);
  }

  async #syncTenant(tenant: string): Promise<void> {
    const { indexes, owns, stored, logger } = this.#deps;
    const { blocks, deletionMarks } = await indexes.get(tenant);
    const nowMs = this.#deps.clock.nowMs();
    const { ignoreBlocksWithinMs, ignoreDeletionMarksDelayMs, syncsAtOnceMax } = this.#options;
    const leaving = new Set(
      deletionMarks
        .filter(({ deletionTimeMs }) => deletionTimeMs < nowMs - ignoreDeletionMarksDelayMs)
        .map(({ ulid }) => ulid),
    );
    const owned = blocks.filter(({ ulid }) => !leaving.has(ulid) && owns(tenant, ulid));
    await stored.retain(tenant, new Set(owned.map(({ ulid }) => ulid)));
    const settled = owned.filter(({ minTimeMs }) => minTimeMs < nowMs - ignoreBlocksWithinMs);
    // What people look at most is the latest.
    const latestFirst = settled.toSorted((left, right) => right.maxTimeMs - left.maxTimeMs);
    await mapConcurrently(latestFirst, syncsAtOnceMax, async ({ ulid }) => {
      this.#stopped.signal.throwIfAborted();
      try {
        await stored.get(tenant, ulid).prepare(new ReadTally());
      } catch (error) {
        // The others are fetched all the same.
        const fields = { user: tenant, block: ulid, reason: errorMessage(error) };
        logger.warn(fields, "failed to fetch the index header of a block");
      }
    });
  }
}
