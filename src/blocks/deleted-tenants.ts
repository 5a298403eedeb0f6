/**
 * Which tenants were deleted, and when (docs/formats/deleted-tenants.md). A tenant's deletion mark is not enough for that:
 * watching it costs one request per tenant, and it may be gone before a stopped ingester comes back.
 */
import { type Clock, every, type Timer } from "../base/clock.ts";
import { errorMessage, OpError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import { SharedWork } from "../base/shared-work.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { readBucketTimeMs } from "./bucket-time.ts";
import type { BucketTrust } from "./bucket-trust.ts";
import { tenantDeletionMark } from "./layout.ts";

const PREFIX = "__mimir_cluster/muninn-deleted-tenants/";
const REFRESH_PERIOD_MS = 5_000;
/** A slow bucket delays a start or an upload by no more than this. */
const REFRESH_WAIT_MS = 2_000;
/** Far less than a deletion lasts, during which queriers hide the samples themselves. */
const CUT_OFF_AFTER_MS = 60_000;
const MARK_CHECKS_MAX = 8;

/** A deletion in a bucket that may be the wrong one. It removes nothing yet. */
interface Unconfirmed {
  readonly atMs: number;
  /** Undefined until it is checked. */
  hasMark?: boolean;
}

export interface DeletedTenantsDependencies {
  readonly bucket: Bucket;
  readonly trust?: BucketTrust;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The time of each tenant's latest deletion. */
export async function listDeletedTenants(
  bucket: Bucket,
  signal: AbortSignal,
): Promise<Map<string, number>> {
  const latest = new Map<string, number>();
  for await (const { key } of bucket.list(PREFIX, { signal })) {
    const [, tenant, time] = /^(.+)@(\d+)$/.exec(key.slice(PREFIX.length)) ?? [];
    if (tenant !== undefined) latest.set(tenant, Math.max(Number(time), latest.get(tenant) ?? 0));
  }
  return latest;
}

export async function hasDeletionMark(
  bucket: Bucket,
  tenant: string,
  signal: AbortSignal,
): Promise<boolean> {
  return (await bucket.attributes(tenantDeletionMark(tenant), signal)) !== undefined;
}

export class DeletedTenants {
  readonly #deps: DeletedTenantsDependencies;
  readonly #latest = new Map<string, { readonly atMs: number; isFinished: boolean }>();
  /** Tenants whose mark could not be read last time, so that this is logged once. */
  readonly #unreadable = new Set<string>();
  readonly #markChecks = new SharedWork<boolean>();
  readonly #listeners: (() => Promise<void>)[] = [];
  readonly #stopped = new AbortController();
  #unconfirmed: ReadonlyMap<string, Unconfirmed> = new Map();
  /** As of the last listing. `#latest` also keeps what an operator has removed since. */
  #listed: ReadonlyMap<string, number> = new Map();
  #listing: Promise<void> | undefined;
  #lastListing: "none" | "succeeded" | "failed" = "none";
  /** By the monotonic clock. */
  #listedAtMs = Number.NEGATIVE_INFINITY;
  #latestMs = -1;
  #tenants: ReadonlySet<string> | undefined;
  #timer: Timer | undefined;

  constructor(deps: DeletedTenantsDependencies) {
    this.#deps = deps;
  }

  async start(): Promise<void> {
    await this.refresh();
    this.#timer = every(this.#deps.clock, REFRESH_PERIOD_MS, () => this.refresh());
  }

  stop(): void {
    this.#timer?.cancel();
    this.#stopped.abort();
  }

  /** False while the bucket cannot be listed: deletions may be missing. */
  get isCurrent(): boolean {
    return this.#lastListing === "succeeded";
  }

  /** Why the bucket may be the wrong one. Deletions that were listed before the doubt still count here. */
  get doubt(): string | undefined {
    return this.#deps.trust?.doubt;
  }

  /** Why the bucket's deletions may not be meant for a peer's data. */
  get peerDoubt(): string | undefined {
    return this.#deps.trust?.peerDoubt;
  }

  /** Whether the right bucket has no deletion that this process does not know. */
  get isComplete(): boolean {
    return this.isCurrent && this.#unconfirmed.size === 0 && this.#deps.trust?.doubt === undefined;
  }

  /** Whether the bucket has been out of reach for so long that a deletion of any kind may be missed. */
  get isCutOff(): boolean {
    return this.#deps.clock.monotonicMs() - this.#listedAtMs >= CUT_OFF_AFTER_MS;
  }

  /** The time of the latest known deletion of any tenant, or -1. */
  get latestMs(): number {
    return this.#latestMs;
  }

  /** All that have ever been deleted. The same set until another deletion is known. */
  tenants(): ReadonlySet<string> {
    this.#tenants ??= new Set(this.#latest.keys());
    return this.#tenants;
  }

  /** Whether an outage keeps this process from learning of a deletion that another one knows. */
  hasMissed(atMs: number): boolean {
    return atMs > this.#latestMs && (!this.isCurrent || this.isCutOff);
  }

  /** When the tenant's latest deletion was requested, finished or not. */
  deletedAtMs(tenant: string): number | undefined {
    return this.#latest.get(tenant)?.atMs;
  }

  /** Whether the bucket, which may be the wrong one, has a later deletion of the tenant. */
  isUnconfirmed(tenant: string): boolean {
    return this.#unconfirmed.has(tenant);
  }

  /** Data that such a deletion would remove is kept, but must not be added to, copied or uploaded. */
  isHeld(tenant: string, createdAtMs = Infinity): boolean {
    const deletion = this.#unconfirmed.get(tenant);
    return deletion !== undefined && (createdAtMs <= deletion.atMs || deletion.hasMark !== false);
  }

  /** Also for a peer's data: this process may have taken the deletion for valid before it heard of the peer's hold. */
  mustNotBeHeld(tenant: string, createdAtMs = Infinity): void {
    const isDeleted = createdAtMs <= (this.deletedAtMs(tenant) ?? -1);
    const doubt = this.doubt ?? (isDeleted ? this.peerDoubt : undefined);
    if (isDeleted && createdAtMs > (this.#listed.get(tenant) ?? -1)) {
      throw new OpError(
        "unavailable",
        `the deletion of tenant ${tenant} is gone from the bucket; restart this ingester if it was removed to keep the data`,
      );
    }
    if (!this.isHeld(tenant, createdAtMs) && !(isDeleted && doubt !== undefined)) return;
    const cause = doubt ?? "its ID is being checked";
    throw new OpError(
      "unavailable",
      `tenant ${tenant} is on hold, because it was deleted in a bucket that may be the wrong one: ${cause}`,
    );
  }

  /** Whether the compactor still deletes whatever the tenant uploads. Asks the bucket only during a deletion. */
  async isDeleting(tenant: string): Promise<boolean> {
    const deletion = this.#latest.get(tenant);
    if (deletion === undefined || deletion.isFinished) return false;
    const key = `${tenant}@${deletion.atMs}`;
    return await this.#markChecks.get(key, this.#stopped.signal, async (signal) => {
      deletion.isFinished = !(await hasDeletionMark(this.#deps.bucket, tenant, signal));
      return !deletion.isFinished;
    });
  }

  /** As `isDeleting`, for loops over tenants, which one tenant must not stop. Undefined: the mark cannot be read. */
  async tryIsDeleting(tenant: string): Promise<boolean | undefined> {
    try {
      const isDeleting = await this.isDeleting(tenant);
      this.#unreadable.delete(tenant);
      return isDeleting;
    } catch (err) {
      if (!this.#unreadable.has(tenant) && !this.#stopped.signal.aborted) {
        this.#deps.logger.warn({ err, user: tenant }, "cannot check the tenant's deletion mark");
      }
      this.#unreadable.add(tenant);
      return undefined;
    }
  }

  /** A time for data that is created now: after every known deletion, or 0 if there is none. A guess unless `isComplete`. */
  creationTimeMs(tenant: string): number {
    const afterMs = (this.#unconfirmed.get(tenant)?.atMs ?? this.deletedAtMs(tenant) ?? -1) + 1;
    return this.isComplete ? afterMs : Math.max(afterMs, this.#deps.clock.nowMs());
  }

  /** Whether the bucket's clock shows that this deletion was requested after a time of our monotonic clock. */
  async wasDeletedSince(tenant: string, atMs: number, monotonicMs: number): Promise<boolean> {
    const { bucket, clock } = this.#deps;
    const { signal } = this.#stopped;
    const record = await bucket.attributes(`${PREFIX}${tenant}@${atMs}`, signal);
    const elapsedMs = clock.monotonicMs() - monotonicMs;
    const nowMs = await readBucketTimeMs(bucket, signal);
    if (record === undefined || record.modifiedMs >= nowMs) return false;
    // Either can be too late: the name by a wrong clock, the modification time by a restore from a backup.
    return Math.min(atMs, record.modifiedMs) >= nowMs - elapsedMs;
  }

  /** `listener` runs after each listing and each `record`. */
  onRefresh(listener: () => Promise<void>): void {
    this.#listeners.push(listener);
  }

  /** Announces a deletion whose mark is already in the bucket. Idempotent. */
  async record(tenant: string, requestedAtMs: number): Promise<void> {
    const atMs = Math.max(0, Math.floor(requestedAtMs));
    if (atMs > (this.deletedAtMs(tenant) ?? -1)) {
      await this.#deps.trust?.mustBeTrusted();
      await this.#deps.bucket.put(`${PREFIX}${tenant}@${atMs}`, new Uint8Array(0));
      this.#learn(tenant, atMs);
    }
    await this.#notify();
  }

  /** Never rejects: while the bucket is down, the last listing holds. */
  async refresh(): Promise<void> {
    this.#listing ??= this.#list().finally(() => {
      this.#listing = undefined;
    });
    const waited = Promise.withResolvers<void>();
    const timer = this.#deps.clock.after(REFRESH_WAIT_MS, waited.resolve);
    await Promise.race([this.#listing, waited.promise]);
    timer.cancel();
  }

  async #list(): Promise<void> {
    const { signal } = this.#stopped;
    try {
      // An operator may end a doubt by removing the deletions that this listing still shows.
      const earlierDoubt = this.#deps.trust?.doubt;
      const news = new Map<string, Unconfirmed>();
      this.#listed = await listDeletedTenants(this.#deps.bucket, signal);
      for (const [tenant, atMs] of this.#listed) {
        if (atMs <= (this.deletedAtMs(tenant) ?? -1)) continue;
        const known = this.#unconfirmed.get(tenant);
        news.set(tenant, known?.atMs === atMs ? known : { atMs });
      }
      this.#unconfirmed = news;
      if (news.size > 0) await this.#confirm(earlierDoubt);
      await this.#notify();
      this.#lastListing = "succeeded";
      this.#listedAtMs = this.#deps.clock.monotonicMs();
    } catch (err) {
      if (this.#lastListing !== "failed" && !signal.aborted) {
        this.#deps.logger.warn({ err }, "cannot check the bucket for deleted tenants");
      }
      this.#lastListing = "failed";
    }
  }

  async #confirm(earlierDoubt: string | undefined): Promise<void> {
    const { bucket, trust, logger } = this.#deps;
    const doubt = await trust?.mustBeTrusted().then(() => earlierDoubt, errorMessage);
    if (doubt === undefined) {
      for (const [tenant, { atMs }] of this.#unconfirmed) this.#learn(tenant, atMs);
      this.#unconfirmed = new Map();
      return;
    }
    const open = [...this.#unconfirmed].filter(([, { hasMark }]) => hasMark !== false);
    const tenants = open.filter(([, { hasMark }]) => hasMark === undefined).length;
    if (tenants > 0)
      logger.warn({ tenants, reason: doubt }, "tenant deletions are not applied yet");
    await mapConcurrently(open, MARK_CHECKS_MAX, async ([tenant, one]) => {
      one.hasMark = await hasDeletionMark(bucket, tenant, this.#stopped.signal);
    });
  }

  #learn(tenant: string, atMs: number): void {
    if (atMs <= (this.deletedAtMs(tenant) ?? -1)) return;
    this.#latest.set(tenant, { atMs, isFinished: false });
    this.#latestMs = Math.max(this.#latestMs, atMs);
    this.#tenants = undefined;
  }

  async #notify(): Promise<void> {
    await Promise.all(this.#listeners.map((listener) => listener()));
  }
}
