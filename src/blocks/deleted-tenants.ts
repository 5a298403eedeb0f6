/**
 * Which tenants were deleted, and when (docs/internals/formats/deleted-tenants.md). A tenant's deletion mark is not enough for that:
 * watching it costs one request per tenant, and it may be gone before a stopped ingester comes back.
 *
 *     request ── suspended: hidden, nothing is removed ── purge ── erasing ── the mark goes: the ID is free
 *                   └── restore: the mark goes
 */

import { type Clock, every, type Timer } from "../base/clock.ts";
import { within } from "../base/deadline.ts";
import { OpError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import { SharedWork } from "../base/shared-work.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { readBucketTimeMs } from "./bucket-time.ts";
import type { BucketTrust } from "./bucket-trust.ts";
import { tenantDeletionMark } from "./layout.ts";

const PREFIX = "__mimir_cluster/muninn-deleted-tenants/";
const SUSPENDED_SUFFIX = ".suspended";
const MARKS_READ_AT_ONCE = 4;
/** How often deletions are listed. Compactors also announce them in their ring, so a listing is rarely the first to tell. */
const POLL_MS = 5 * 60_000;
/** The period after a failed listing. */
const RETRY_MS = 5_000;
/** A slow bucket delays a start or an upload by no more than this. */
const REFRESH_WAIT_MS = 2_000;
const PUSH_WAIT_MS = 500;
/** After this long without a listing, a deletion may be missed. A deletion lasts far longer, and queriers hide its samples meanwhile. */
const CUT_OFF_AFTER_MS = 60_000;

export interface DeletedTenantsDependencies {
  readonly bucket: Bucket;
  readonly trust?: BucketTrust;
  /** Returns a value that changes with each announced deletion. */
  readonly announced?: () => string;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface DeletionRecord {
  readonly tenant: string;
  readonly atMs: number;
  readonly isSuspension: boolean;
}

function keyOf({ tenant, atMs, isSuspension }: DeletionRecord): string {
  return `${PREFIX}${tenant}@${atMs}${isSuspension ? SUSPENDED_SUFFIX : ""}`;
}

/** Oldest first. */
async function listRecords(bucket: Bucket, signal?: AbortSignal): Promise<DeletionRecord[]> {
  const records: DeletionRecord[] = [];
  for await (const { key } of bucket.list(PREFIX, signal && { signal })) {
    const [, tenant, time, suffix] =
      /^(.+)@(\d+)(\.suspended)?$/.exec(key.slice(PREFIX.length)) ?? [];
    if (tenant !== undefined) records.push({ tenant, atMs: Number(time), isSuspension: !!suffix });
  }
  return records.sort((left, right) => left.atMs - right.atMs);
}

/** The time of each tenant's latest deletion that cannot be taken back. */
export async function listDeletedTenants(
  bucket: Bucket,
  signal: AbortSignal,
): Promise<Map<string, number>> {
  const final = (await listRecords(bucket, signal)).filter(({ isSuspension }) => !isSuspension);
  return new Map(final.map(({ tenant, atMs }) => [tenant, atMs]));
}

/** Whether ingesters and rulers were told to erase the tenant. `requestedAtMs`: of its mark, if that can be read. */
export async function wasErased(
  bucket: Bucket,
  tenant: string,
  requestedAtMs: number | undefined,
): Promise<boolean> {
  const own = (await listRecords(bucket)).filter((one) => one.tenant === tenant);
  const sinceMs = requestedAtMs ?? own.at(-1)?.atMs ?? 0;
  return own.some(({ atMs, isSuspension }) => !isSuspension && atMs >= sinceMs);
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
  readonly #latest = new Map<string, DeletionRecord & { isFinished: boolean }>();
  readonly #deletedAtMs = new Map<string, number>();
  /** Tenants whose mark could not be read last time, so that this is logged once. */
  readonly #unreadable = new Set<string>();
  readonly #markChecks = new SharedWork<boolean>();
  readonly #listeners: (() => Promise<void>)[] = [];
  readonly #stopped = new AbortController();
  #listing: Promise<void> | undefined;
  #lastListing: "none" | "succeeded" | "failed" = "none";
  /** Since when listings have failed, on the monotonic clock. */
  #awaitedSinceMs: number | undefined = Number.NEGATIVE_INFINITY;
  /** When the last listing began, by both clocks: the monotonic one stands still during sleep. */
  #began = { wallMs: 0, monotonicMs: 0, announced: undefined as string | undefined };
  #latestMs = -1;
  #tenants: ReadonlySet<string> | undefined;
  #timer: Timer | undefined;

  constructor(deps: DeletedTenantsDependencies) {
    this.#deps = deps;
  }

  async start(): Promise<void> {
    await this.refresh();
    this.#timer = every(this.#deps.clock, RETRY_MS, async () => {
      // Listeners retry, and wait for marks to go.
      if (!(await this.poll()) && this.#latest.size > 0)
        await this.#notify().catch(() => undefined);
    });
  }

  /** Lists the deletions if that is due. Call it when `announced` may have changed. */
  async poll(): Promise<boolean> {
    const { clock, announced } = this.#deps;
    if (this.#stopped.signal.aborted) return false;
    const { wallMs, monotonicMs, announced: before } = this.#began;
    const ageMs = Math.max(clock.nowMs() - wallMs, clock.monotonicMs() - monotonicMs);
    const isQuiet = this.isCurrent && before !== undefined;
    if (ageMs < (isQuiet ? POLL_MS : RETRY_MS / 2) && before === announced?.()) return false;
    await this.refresh();
    return true;
  }

  stop(): void {
    this.#timer?.cancel();
    this.#stopped.abort();
  }

  /** False while the bucket cannot be listed: deletions may be missing. */
  get isCurrent(): boolean {
    return this.#lastListing === "succeeded";
  }

  /** Whether no bucket that this disk may return to has a deletion that this process does not know. */
  get isComplete(): boolean {
    return this.isCurrent && this.#deps.trust?.hasMoved !== true;
  }

  /** Whether the bucket has been out of reach for so long that a deletion of any kind may be missed. */
  get isCutOff(): boolean {
    return this.#deps.clock.monotonicMs() - (this.#awaitedSinceMs ?? Infinity) >= CUT_OFF_AFTER_MS;
  }

  /** The time of the latest known deletion of any tenant, or -1. */
  get latestMs(): number {
    return this.#latestMs;
  }

  /** Returns all tenants that were ever deleted. The set is the same object until another deletion is known. */
  tenants(): ReadonlySet<string> {
    this.#tenants ??= new Set(this.#latest.keys());
    return this.#tenants;
  }

  /** Whether an outage keeps this process from learning of a deletion that another one knows. */
  hasMissed(atMs: number): boolean {
    return atMs > this.#latestMs && (!this.isCurrent || this.isCutOff);
  }

  /** The tenant's data from before this time is deleted for good. */
  deletedAtMs(tenant: string): number | undefined {
    return this.#deletedAtMs.get(tenant);
  }

  /** When the tenant was last suspended or deleted for good. */
  markedAtMs(tenant: string): number | undefined {
    return this.#latest.get(tenant)?.atMs;
  }

  /** Whether the tenant was in its deletion delay when its mark was last read. */
  isSuspended(tenant: string): boolean {
    const latest = this.#latest.get(tenant);
    return latest?.isSuspension === true && !latest.isFinished;
  }

  /** As `isSuspended`, but it notices a restore at once. Rejects if the bucket cannot tell. */
  async isHidden(tenant: string): Promise<boolean> {
    return this.isSuspended(tenant) && (await this.isDeleting(tenant));
  }

  /** Whether the deletion can no longer be taken back, and has not finished. */
  async isErasing(tenant: string): Promise<boolean> {
    return !this.isSuspended(tenant) && (await this.isDeleting(tenant));
  }

  /** Whether the tenant is suspended or being erased. Asks the bucket only during a deletion. */
  async isDeleting(tenant: string): Promise<boolean> {
    const deletion = this.#latest.get(tenant);
    if (deletion === undefined || deletion.isFinished) return false;
    const key = `${tenant}@${deletion.atMs}`;
    return await this.#markChecks.get(key, this.#stopped.signal, async (signal) => {
      deletion.isFinished = !(await hasDeletionMark(this.#deps.bucket, tenant, signal));
      return !deletion.isFinished;
    });
  }

  /** As `isDeleting`, but rejects rather than keep a push waiting. */
  async isDeletingForPush(tenant: string): Promise<boolean> {
    if (this.#latest.get(tenant)?.isFinished !== false) return false;
    const isDeleting = await within(this.#deps.clock, PUSH_WAIT_MS, this.isDeleting(tenant));
    if (isDeleting !== undefined) return isDeleting;
    const message = `the bucket does not tell whether the deletion of tenant ${tenant} has finished; retry`;
    throw new OpError("object-storage-unavailable", message);
  }

  /** As `isErasing`, for loops over tenants, which one tenant must not stop. Undefined: the mark cannot be read. */
  async tryIsErasing(tenant: string): Promise<boolean | undefined> {
    try {
      const isErasing = await this.isErasing(tenant);
      this.#unreadable.delete(tenant);
      return isErasing;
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
    const afterMs = (this.deletedAtMs(tenant) ?? -1) + 1;
    return this.isComplete ? afterMs : Math.max(afterMs, this.#deps.clock.nowMs());
  }

  /** Whether the bucket's clock shows that this deletion was requested after a time of our monotonic clock. */
  async wasDeletedSince(tenant: string, atMs: number, monotonicMs: number): Promise<boolean> {
    const { bucket, clock } = this.#deps;
    const { signal } = this.#stopped;
    const record = await bucket.attributes(keyOf({ tenant, atMs, isSuspension: false }), signal);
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

  /** Announces a request whose mark is already in the bucket. Idempotent. */
  async suspend(tenant: string, requestedAtMs: number): Promise<void> {
    // The mark has whole seconds, and other compactors take the time from it.
    const atMs = Math.max(0, Math.floor(requestedAtMs / 1000) * 1000);
    await this.#announce({ tenant, atMs, isSuspension: true });
  }

  /** Makes the deletion that was requested then final, unless it is. The record is later than the request, so that the ring changes. */
  async erase(tenant: string, requestedAtMs: number, nowMs: number): Promise<void> {
    const finalAtMs = this.deletedAtMs(tenant) ?? -1;
    const isFinal = finalAtMs >= requestedAtMs;
    await this.record(tenant, isFinal ? finalAtMs : Math.max(nowMs, requestedAtMs + 1));
  }

  /** Has every member erase the tenant's data from before this time. Its mark is already in the bucket. Idempotent. */
  async record(tenant: string, atMs: number): Promise<void> {
    await this.#announce({ tenant, atMs: Math.max(0, Math.floor(atMs)), isSuspension: false });
  }

  async #announce(record: DeletionRecord): Promise<void> {
    if (this.#isNews(record)) {
      await this.#deps.trust?.mustBeTrusted();
      await this.#deps.bucket.put(keyOf(record), new Uint8Array(0));
      this.#learn(record);
    }
    await this.#notify();
  }

  /** Lists the deletions now. Never rejects: while the bucket is down, the last listing stays valid. */
  async refresh(): Promise<void> {
    this.#listing ??= this.#list().finally(() => {
      this.#listing = undefined;
    });
    await within(this.#deps.clock, REFRESH_WAIT_MS, this.#listing);
  }

  async #list(): Promise<void> {
    const { bucket, trust, clock, announced, logger } = this.#deps;
    const { signal } = this.#stopped;
    this.#began = {
      wallMs: clock.nowMs(),
      monotonicMs: clock.monotonicMs(),
      announced: announced?.(),
    };
    this.#awaitedSinceMs ??= clock.monotonicMs();
    try {
      const news = (await listRecords(bucket, signal)).filter((one) => this.#isNews(one));
      if (news.length > 0) await trust?.mustBeTrusted();
      for (const one of news) this.#learn(one);
      // A tenant that was restored long ago must not depend on the bucket at its first request.
      void mapConcurrently(news, MARKS_READ_AT_ONCE, ({ tenant }) =>
        this.isHidden(tenant).catch(() => undefined),
      );
      await this.#notify();
      this.#lastListing = "succeeded";
      this.#awaitedSinceMs = undefined;
    } catch (err) {
      if (this.#lastListing !== "failed" && !signal.aborted) {
        logger.warn({ err }, "cannot check the bucket for deleted tenants");
      }
      this.#lastListing = "failed";
    }
  }

  #isNews({ tenant, atMs, isSuspension }: DeletionRecord): boolean {
    return atMs > ((isSuspension ? this.markedAtMs(tenant) : this.deletedAtMs(tenant)) ?? -1);
  }

  #learn(record: DeletionRecord): void {
    const { tenant, atMs, isSuspension } = record;
    if (!this.#isNews(record)) return;
    if (!isSuspension) this.#deletedAtMs.set(tenant, atMs);
    if (atMs < (this.markedAtMs(tenant) ?? -1)) return;
    this.#latest.set(tenant, { ...record, isFinished: false });
    this.#latestMs = Math.max(this.#latestMs, atMs);
    this.#tenants = undefined;
  }

  async #notify(): Promise<void> {
    await Promise.all(this.#listeners.map((listener) => listener()));
  }
}
