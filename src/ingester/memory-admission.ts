/**
 * Keeps an ingester within the account of memory (decision 38): it admits tenants, series and samples as they have room, and cuts heads
 * early when that frees some. A refusal is to be retried while such a cut may help. After that it is final, so that the sender goes on.
 */
import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import { type Holding, ProcessMemory } from "../base/process-memory.ts";
import type { TimeSlicer } from "../base/time-slicer.ts";
import type { Refusal } from "../kernel/host/head-kernel.ts";
import type { RejectedSamples } from "../rpc/ingester.ts";
import { cutRoomBytes } from "../tsdb/cut/cut-room.ts";
import { HeadAccount, SERIES_BYTES, TENANT_BYTES } from "./head-account.ts";
import type { IngesterMetrics } from "./metrics.ts";
import type { PushSize } from "./push-rows.ts";
import type { Tenant, Tenants } from "./tenants.ts";

export interface MemoryAdmissionDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Pick<IngesterMetrics, "instanceRejected" | "earlyCompactions">;
  readonly memory?: ProcessMemory;
}

/** Cuts all samples, and keeps the series that have had a sample since `keepSinceMs`. */
export type CutEarly = (tenant: Tenant, keepSinceMs: number) => Promise<void>;

/** A series without a sample for this long gives up its place. Prometheus advises against scrape intervals above two minutes. */
const RESTING_MS = 3 * 60_000;
const PASS_PERIOD_MS = 10_000;
/** For this long, a pass that found nothing makes refusals final. */
const PASS_VALID_MS = 3 * PASS_PERIOD_MS;
/** A sender's other series wait no longer for a cut. One that frees much is sure to make room, and a large head takes minutes. */
const RETRIES_MS_MAX = { little: 60_000, much: 10 * 60_000 };
/** Of the capacity. It is more than the samples of a head that stays full can take. */
const MUCH_SHARE = 1 / 16;
/** Of the capacity: with less room a tenant is short, and a pass ends when it has freed four times as much. */
const SHORT_SHARE = 1 / 32;
/** A block has its own cost in memory, so a cut must gain this much, and a share of the head. Samples come back soon, so theirs is larger. */
const GAIN_BYTES_MIN = 256 * 1024;
const GAIN_SHARE_MIN = 1 / 32;
const SAMPLES_SHARE_MIN = 1 / 8;
/** Of the limit: what the rebuild of a head may borrow from the room for requests. */
const BORROWED_SHARE = 1 / 10;
const NO_HEAD = { seriesCount: 0, labelPairCount: 0, symbolTableBytes: 0 };

export class MemoryAdmission {
  readonly #deps: MemoryAdmissionDependencies;
  readonly #memory: ProcessMemory;
  readonly #tenants: Tenants;
  readonly #slicer: TimeSlicer;
  readonly #accounts = new Map<string, HeadAccount>();
  readonly #cuts: Holding;
  /** Tenants whose samples wait for a cut. */
  readonly #waiting = new Set<string>();
  #cutEarly: CutEarly | undefined;
  #isWanted = false;
  #pass: Promise<void> | undefined;
  #passEndMs = -Infinity;
  #cuttingSinceMs: number | undefined;
  /** What the cuts of this pass are expected to free. */
  #gainBytes = 0;

  constructor(deps: MemoryAdmissionDependencies, tenants: Tenants, slicer: TimeSlicer) {
    this.#deps = deps;
    this.#memory = deps.memory ?? new ProcessMemory();
    this.#tenants = tenants;
    this.#slicer = slicer;
    this.#cuts = this.#memory.hold("cuts");
  }

  start(cutEarly: CutEarly): void {
    this.#cutEarly = cutEarly;
    // The start goes on to apply series deletions, which ask for room.
    this.enterAll();
  }

  async stop(): Promise<void> {
    this.#cutEarly = undefined;
    await this.#pass;
  }

  /** Throws "memory-full"; the sender has no other series here, so it may retry for ever. */
  async openTenant(name: string): Promise<Tenant> {
    if (!this.#accounts.has(name) && this.#memory.roomToStart(name) < TENANT_BYTES) {
      this.#isWanted = true;
      this.#deps.metrics.instanceRejected.inc({ reason: "ingester_memory_full" });
      const what = `another tenant beside ${this.#accounts.size}`;
      throw this.#memory.refusal(name, what, "add ingesters and set ingestion_tenant_shard_size");
    }
    this.#accountOf(name);
    try {
      return await this.#tenants.openForPush(name);
    } finally {
      this.forgetIfClosed(name);
    }
  }

  /** Throws "memory-full" if the samples have to wait for a cut. Returns the most series that the head may have after this push. */
  admitPush({ name, head }: Tenant, { seriesCount, labelBytes }: PushSize): number {
    const memory = this.#memory;
    if (this.#accountOf(name).hasOutgrown && memory.roomForSamples(name) === 0) {
      this.#waiting.add(name);
      this.tick();
      this.#deps.metrics.instanceRejected.inc({ reason: "ingester_memory_full" });
      const what = "more samples until the tenant's head is written to a block; retry";
      throw memory.refusal(name, what, "send fewer series");
    }
    if (labelBytes === 0) return Infinity;
    // Texts lie in areas of a power of two.
    const eachBytes = SERIES_BYTES + (2 * labelBytes) / seriesCount;
    return head.seriesCount + Math.floor(memory.roomForSeriesNow(name) / eachBytes);
  }

  /** After each append. */
  enter(tenant: Tenant): void {
    const { name, head } = tenant;
    const account = this.#accountOf(name);
    const beforeBytes = account.headBytes;
    account.enterHead(tenant);
    if (account.headBytes <= beforeBytes || this.#memory.limitBytes === Infinity) return;
    this.#cuts.set(Math.max(this.#cuts.bytes, this.#cutBytes(head.stats)));
    this.#isWanted ||= this.#memory.roomFor(name) < SHORT_SHARE * this.#memory.capacityBytes;
  }

  /** After heads were replayed, cut or closed. */
  enterAll(): void {
    for (const name of this.#accounts.keys()) this.forgetIfClosed(name);
    let cutBytes = this.#cutBytes(NO_HEAD);
    for (const tenant of this.#tenants.all()) {
      this.#accountOf(tenant.name).enterAll(tenant);
      cutBytes = Math.max(cutBytes, this.#cutBytes(tenant.head.stats));
    }
    this.#cuts.set(cutBytes);
  }

  forgetIfClosed(name: string): void {
    if (this.#tenants.has(name)) return;
    this.#accounts.get(name)?.close();
    this.#accounts.delete(name);
  }

  /** The answer for new series beyond what `admitPush` allowed. `hasCreated`: the push got some in, and a retry may get more. */
  rejected({ name }: Tenant, refusal: Refusal, hasCreated: boolean): RejectedSamples {
    const memory = this.#memory;
    const nowMs = this.#deps.clock.monotonicMs();
    const gain = this.#gainBytes >= MUCH_SHARE * memory.capacityBytes ? "much" : "little";
    const mayFree =
      this.#cuttingSinceMs === undefined
        ? nowMs - this.#passEndMs > PASS_VALID_MS
        : nowMs - this.#cuttingSinceMs < RETRIES_MS_MAX[gain];
    const waitsForRequests = memory.roomForSeriesNow(name) < memory.roomForSeries(name);
    const isFinal = !mayFree && !hasCreated && !waitsForRequests;
    this.#isWanted = true;
    this.tick();
    this.#deps.metrics.instanceRejected.inc({ reason: "ingester_memory_full" });
    const cure = `send fewer series: those that end free their place within ${RESTING_MS / 60_000 + 1} minutes`;
    const { message: text } = memory.refusal(name, "new series", cure);
    return { ...refusal, reason: "memory-full", memory: { text, isFinal } };
  }

  /** Starts a pass over the heads if one is due. */
  tick(): void {
    if (this.#pass !== undefined || !(this.#isWanted || this.#waiting.size > 0)) return;
    const { clock, logger } = this.#deps;
    const periodMs = this.#waiting.size > 0 ? PASS_PERIOD_MS / 10 : PASS_PERIOD_MS;
    if (clock.monotonicMs() - this.#passEndMs < periodMs) return;
    this.#isWanted = false;
    this.#pass = this.#free()
      .catch((err: unknown) => logger.error({ err }, "early head compaction failed"))
      .finally(() => {
        this.#pass = undefined;
        this.#cuttingSinceMs = undefined;
        this.#gainBytes = 0;
        this.#passEndMs = clock.monotonicMs();
      });
  }

  async #free(): Promise<void> {
    const memory = this.#memory;
    const enoughBytes = memory.lastingBytes - 4 * SHORT_SHARE * memory.capacityBytes;
    const waiting = new Set(this.#waiting);
    this.#waiting.clear();
    const largestFirst = [...this.#accounts]
      .filter(([name, { headBytes }]) => headBytes >= GAIN_BYTES_MIN || waiting.has(name))
      .sort(([, a], [, b]) => b.headBytes - a.headBytes);
    for (const [name, account] of largestFirst) {
      const tenant = this.#tenants.getLive(name);
      const isStuck = waiting.has(name) && memory.roomForSamples(name) === 0;
      if (tenant === undefined || (!isStuck && memory.lastingBytes <= enoughBytes)) continue;
      await this.#cutIfGaining(tenant, account, isStuck);
    }
  }

  async #cutIfGaining(tenant: Tenant, account: HeadAccount, isStuck: boolean): Promise<void> {
    const { clock, logger, metrics } = this.#deps;
    const { name: user, head } = tenant;
    const keepSinceMs = clock.nowMs() - RESTING_MS;
    const census = await this.#slicer.budgetFor(user, undefined).run(head.census(keepSinceMs));
    const { headBytes, floorBytes } = account;
    const restingBytes =
      headBytes * (1 - census.activeSeries / Math.max(1, head.stats.countedSeries));
    const gains = (bytes: number, share: number): boolean =>
      bytes >= Math.max(GAIN_BYTES_MIN, share * headBytes);
    // Samples must not keep the room of small and new tenants.
    const isTight = this.#memory.roomFor() < 2 * SHORT_SHARE * this.#memory.capacityBytes;
    const isWorthIt =
      isStuck ||
      gains(headBytes - floorBytes, isTight ? GAIN_SHARE_MIN : SAMPLES_SHARE_MIN) ||
      gains(restingBytes, GAIN_SHARE_MIN);
    if (!isWorthIt || this.#cutEarly === undefined) return;
    this.#cuttingSinceMs ??= clock.monotonicMs();
    this.#gainBytes += Math.max(headBytes - floorBytes, restingBytes);
    metrics.earlyCompactions.inc();
    await this.#cutEarly(tenant, keepSinceMs);
    if (this.#accounts.get(user) === account) account.enterEmptied(tenant, headBytes);
    this.#waiting.delete(user);
    logger.info(
      { user, beforeBytes: headBytes, afterBytes: account.headBytes, series: head.seriesCount },
      "compacted the head early, because memory is short",
    );
  }

  #cutBytes(head: typeof NO_HEAD): number {
    const { limitBytes } = this.#memory;
    if (limitBytes === Infinity) return 0;
    const ownBytes = cutRoomBytes(limitBytes, head) - BORROWED_SHARE * limitBytes;
    return Math.max(cutRoomBytes(limitBytes, NO_HEAD), ownBytes);
  }

  #accountOf(name: string): HeadAccount {
    let account = this.#accounts.get(name);
    if (account === undefined) {
      account = new HeadAccount(this.#memory, name);
      this.#accounts.set(name, account);
    }
    return account;
  }
}
