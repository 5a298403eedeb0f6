/**
 * Saves bucket requests for tenants whose last review found nothing to do (docs/internals/compactor.md#idle-tenants). One listing
 * shows whether such a tenant has changed. This only postpones reviews: every action still rests on a full review.
 */
import { createHash } from "node:crypto";
import type { Clock } from "../base/clock.ts";
import { bucketIndexFile } from "../blocks/layout.ts";
import { COMPACTOR_DEFAULTS, type CompactorOptions } from "./options.ts";
import type { Review, ReviewDependencies, TenantReview } from "./review.ts";

/** How often an idle tenant is reviewed. The bundled alert calls a bucket index stale after 30 minutes. */
const REVIEW_PERIOD_MS = 25 * 60_000;
/** About one page of a listing. For a tenant with more files, only the top level is listed. */
const FILES_MAX = 900;
/** A larger drift between the wall clock and the monotonic clock means a sleep or a jump, and forces a review. */
const DRIFT_MS_MAX = 60_000;

export interface IdleTenantsOptions extends Pick<CompactorOptions, "firstLevelWaitMs"> {
  /** The time between reviews of an idle tenant. With 0, no tenant counts as idle. */
  readonly periodMs: number;
}

export interface IdleTenantsDependencies extends Pick<ReviewDependencies, "bucket" | "limits"> {
  readonly clock: Clock;
  readonly deletedTenants?: { markedAtMs(tenant: string): number | undefined };
}

interface Idle {
  /** What the review depended on, apart from the bucket and the time. */
  readonly inputs: readonly unknown[];
  readonly wallOffsetMs: number;
  /** When the next review is due, on the monotonic clock. */
  readonly dueMs: number;
  readonly isLarge: boolean;
  /** A hash of a listing from before the review, so that a change during the review is noticed. */
  fingerprint: string | undefined;
  /** When the tenant was last found idle, on the monotonic clock. */
  checkedMs: number;
}

/** Returns the review period for idle tenants. It is 0 if an operator has shortened an interval, and so expects every round. */
export function idleReviewPeriodMs(options: CompactorOptions): number {
  const { cleanupPeriodMs, compactionPeriodMs, indexStalePeriodMs } = options;
  const periodMs = Math.min(REVIEW_PERIOD_MS, indexStalePeriodMs / 2 - cleanupPeriodMs);
  const isShortened =
    cleanupPeriodMs < COMPACTOR_DEFAULTS.cleanupPeriodMs ||
    compactionPeriodMs < COMPACTOR_DEFAULTS.compactionPeriodMs;
  return isShortened || periodMs <= cleanupPeriodMs ? 0 : periodMs;
}

export class IdleTenants {
  readonly #periodMs: number;
  readonly #firstLevelWaitMs: number;
  readonly #deps: IdleTenantsDependencies;
  readonly #startedMs: number;
  readonly #tenants = new Map<string, Idle>();

  constructor({ periodMs, firstLevelWaitMs }: IdleTenantsOptions, deps: IdleTenantsDependencies) {
    this.#periodMs = periodMs;
    this.#firstLevelWaitMs = firstLevelWaitMs;
    this.#deps = deps;
    this.#startedMs = deps.clock.monotonicMs();
  }

  /** Calls `review` and returns its result, unless the tenant is idle and unchanged. */
  async visit(
    tenant: string,
    signal: AbortSignal,
    review: () => Promise<Review | undefined>,
  ): Promise<Review | undefined> {
    const { clock } = this.#deps;
    const known = this.#tenants.get(tenant);
    const beganMs = clock.monotonicMs();
    const [inputs, wallOffsetMs] = [this.#inputsOf(tenant), clock.nowMs() - beganMs];
    let fingerprint = known?.fingerprint;
    try {
      if (known !== undefined && beganMs < known.dueMs && this.#holds(tenant, known)) {
        fingerprint = await this.#fingerprintOf(tenant, known.isLarge, signal);
        if (fingerprint === known.fingerprint) {
          known.checkedMs = beganMs;
          return undefined;
        }
      }
      const found = await review();
      if (
        this.#periodMs === 0 ||
        found?.kind !== "tenant" ||
        hasWork(found, this.#firstLevelWaitMs)
      ) {
        this.forget(tenant);
        return found;
      }
      const dueMs = this.#dueMs(found, beganMs);
      const isLarge = fileCount(found) > FILES_MAX;
      const idle = { inputs, wallOffsetMs, dueMs, isLarge, fingerprint, checkedMs: beganMs };
      this.#tenants.set(tenant, idle);
      return found;
    } catch (error) {
      this.forget(tenant);
      throw error;
    }
  }

  /** Reports whether a visit within the last `withinMs` found the tenant idle. */
  wasIdle(tenant: string, withinMs: number): boolean {
    const known = this.#tenants.get(tenant);
    if (known === undefined || !this.#holds(tenant, known)) return false;
    return this.#deps.clock.monotonicMs() - known.checkedMs <= withinMs;
  }

  /** Makes the tenant's next visit a full review. */
  forget(tenant: string): void {
    this.#tenants.delete(tenant);
  }

  retain(tenants: readonly string[]): void {
    const kept = new Set(tenants);
    for (const tenant of this.#tenants.keys()) if (!kept.has(tenant)) this.forget(tenant);
  }

  /** Returns when to review next. Tenants are due together, to share one read of the bucket's clock, unless a deletion is earlier. */
  #dueMs({ plan, times }: TenantReview, beganMs: number): number {
    return plan.pending.reduce(
      (dueMs, { dueAtMs }) => Math.min(dueMs, beganMs + dueAtMs - (times.bucketNowMs ?? Infinity)),
      beganMs + this.#periodMs - ((beganMs - this.#startedMs) % this.#periodMs),
    );
  }

  #holds(tenant: string, { inputs, wallOffsetMs }: Idle): boolean {
    const { clock } = this.#deps;
    const driftMs = Math.abs(clock.nowMs() - clock.monotonicMs() - wallOffsetMs);
    return driftMs <= DRIFT_MS_MAX && this.#inputsOf(tenant).every((one, i) => one === inputs[i]);
  }

  #inputsOf(tenant: string): unknown[] {
    const { limits, deletedTenants } = this.#deps;
    const markedAtMs = deletedTenants?.markedAtMs(tenant);
    return [limits.forTenant(tenant), limits.pauseReason, markedAtMs];
  }

  async #fingerprintOf(tenant: string, isLarge: boolean, signal: AbortSignal): Promise<string> {
    const hash = createHash("sha256");
    const options = { signal, withBrokenLinks: true, ...(isLarge && { delimiter: "/" as const }) };
    for await (const { key, attributes } of this.#deps.bucket.list(`${tenant}/`, options)) {
      // Ignore changes of the index, which each cleanup rewrites.
      const version = key === bucketIndexFile(tenant) ? undefined : attributes;
      hash.update(`${key} ${version?.sizeBytes} ${version?.modifiedMs}\n`);
    }
    return hash.digest("base64");
  }
}

/** Reports whether the tenant has work now, or something that time alone turns into work, such as an unfinished upload. */
function hasWork({ plan, inventory, times }: TenantReview, firstLevelWaitMs: number): boolean {
  const { unmarks, marks, repairs, deletes, partial, pauseReasons, policy, compaction } = plan;
  const lists = [unmarks, marks, repairs, deletes, partial, pauseReasons, policy.deletions];
  return (
    [...lists, compaction.jobs].some(({ length }) => length > 0) ||
    plan.pending.some(({ heldBy }) => heldBy !== undefined) ||
    inventory.index.blocks.some(
      ({ compactionLevel, uploadedAtMs }) =>
        compactionLevel === 1 && Math.abs(times.nowMs - uploadedAtMs) < firstLevelWaitMs,
    ) ||
    inventory.index.hasDownsampledInRoot === true
  );
}

function fileCount({ inventory }: TenantReview): number {
  return inventory.listed
    .values()
    .reduce((sum, { files, marks }) => sum + files.size + marks.size, 0);
}
