/**
 * Collects what invalidates cached results: late samples, deletions, and any change to the blocks
 * of a result's time range. A result is stored only under the state that it was computed from, and
 * served only while that state holds, so it does not matter which changes came and went meanwhile.
 */

import { createHash } from "node:crypto";
import { minOf } from "../../base/arrays.ts";
import type { Clock } from "../../base/clock.ts";
import { SharedRounds } from "../../base/shared-rounds.ts";
import { sparseLru } from "../../base/sparse-lru.ts";
import { overlaps, type TimeRange } from "../../base/time-range.ts";
import { blockFacts } from "../../blocks/block-facts.ts";
import type { BucketIndex } from "../../blocks/bucket-index.ts";
import type { DeletedTenants } from "../../blocks/deleted-tenants.ts";
import type { KnownState } from "../../blocks/deletions/known-deletions.ts";
import { blocksDigest, type DigestedState, isOwnState } from "../../blocks/state-digests.ts";
import type { Limits } from "../../model/limits.ts";
import { tenantsOf } from "../../query/tenants.ts";
import { HOUR_MS, type LateSamples, mergeLateSamples } from "../../storage/late-samples.ts";

export interface InvalidationState {
  readonly late: LateSamples;
  /** A digest of the deletions and of the blocks in the range, or `NEVER_VALID`. */
  blocksMark(range: TimeRange): string;
  /** A series deletion is pending. */
  readonly isDeleting?: boolean;
  /** Whether a querier that reports these state digests has computed its result from this state. */
  hasDigests(digests: Iterable<string>): boolean;
}

export const NEVER_VALID = "";

/** Covers clock skew between ingesters and frontends. */
export const CLOCK_MARGIN_MS = 60_000;

export interface InvalidationSourceDependencies {
  readonly ingesters: { lateSamples(tenant: string, signal: AbortSignal): Promise<LateSamples> };
  readonly indexes: {
    getSoon(tenant: string, options: { mayBeStale: boolean }): Promise<BucketIndex | undefined>;
  };
  readonly deletions: {
    of(tenant: string): Promise<Omit<KnownState, "cuts"> & Partial<KnownState>>;
  };
  readonly deletedTenants?: Pick<DeletedTenants, "markedAtMs" | "isSuspended">;
  /** Whether a query from this time on warns of samples that the ring knows to be out of reach. */
  readonly warnsFrom?: (tenant: string, minTimeMs: number) => boolean;
  /** Whether other processes serve reads. */
  readonly isInCluster?: boolean;
  readonly limits?: { forTenant(tenant: string): Limits };
  readonly clock: Clock;
}

/** A forgotten tenant's deletion is only waited for once more. */
const TENANTS_MAX = 10_000;

/** Every process hides a deleted tenant within this time. */
const TENANT_DELETION_MS = 60_000;

/** Ingesters have dropped their copies of blocks by this age. */
const INGESTED_MS = 2 * 86_400_000;

interface TenantState extends DigestedState {
  readonly tenant: string;
  readonly isDeleting: boolean;
  /** Undefined: results for the range can change while this state stays the same. */
  readonly textOf: (range: TimeRange) => string | undefined;
}

export class InvalidationSource {
  readonly #deps: InvalidationSourceDependencies;
  /** Coalesces a dashboard's concurrent queries into one read of the ingesters. */
  readonly #rounds: SharedRounds<InvalidationState | undefined>;
  /** When each deletion of a tenant was first seen, by the monotonic clock. */
  readonly #deletionsSeenAtMs = sparseLru<number>(TENANTS_MAX);

  constructor(dependencies: InvalidationSourceDependencies) {
    this.#deps = dependencies;
    this.#rounds = new SharedRounds(dependencies.clock);
  }

  /** Undefined if the blocks or the deletions are unknown, or our clock is ahead of the ingesters'. Rejects without ingester quorum. */
  of(name: string, signal: AbortSignal): Promise<InvalidationState | undefined> {
    return this.#rounds.get(name, signal, (shared) => this.#fetch(name, shared));
  }

  async #fetch(name: string, signal: AbortSignal): Promise<InvalidationState | undefined> {
    const tenants = tenantsOf(name);
    const askedAtMs = this.#deps.clock.nowMs();
    const [late, known] = await Promise.all([
      Promise.all(tenants.map((tenant) => this.#deps.ingesters.lateSamples(tenant, signal))),
      Promise.all(tenants.map((tenant) => this.#stateOf(tenant))),
    ]);
    const all = known.filter((state) => state !== undefined);
    if (all.length < known.length) return undefined;
    // Samples that arrive from now on would look earlier than the result.
    if (late.some(({ nowMs = Infinity }) => askedAtMs > nowMs + CLOCK_MARGIN_MS)) return undefined;
    const byTenant = new Map(all.map((state) => [state.tenant, state]));
    return {
      late: mergeLateSamples(late),
      isDeleting: all.some(({ isDeleting }) => isDeleting),
      hasDigests: (digests) => [...digests].every((one) => isOwnState(one, byTenant)),
      blocksMark: (range) => {
        if (tenants.some((one) => this.#deps.warnsFrom?.(one, range.minTimeMs))) return NEVER_VALID;
        const texts = all.map(({ textOf }) => textOf(range));
        if (texts.includes(undefined)) return NEVER_VALID;
        return createHash("sha256").update(JSON.stringify(texts)).digest("base64url");
      },
    };
  }

  async #stateOf(tenant: string): Promise<TenantState | undefined> {
    const { indexes, deletions, deletedTenants, limits, clock } = this.#deps;
    const [index, { cuts, version, warning }] = await Promise.all([
      // Queriers would read a newer one, so cached results would differ from theirs.
      indexes.getSoon(tenant, { mayBeStale: false }),
      deletions.of(tenant),
    ]);
    if (index === undefined || warning !== undefined) return undefined;
    // A restore changes the results, and nothing that they are cached by.
    if (deletedTenants?.isSuspended(tenant)) return undefined;
    const deletedAtMs = deletedTenants?.markedAtMs(tenant);
    const isJustDeleted = deletedAtMs !== undefined && this.#isNewDeletion(tenant, deletedAtMs);
    const { facts, removed } = blockFacts(index);
    const nowMs = clock.nowMs();
    const ingested = { minTimeMs: nowMs - INGESTED_MS, maxTimeMs: Infinity };
    const periodMs = minOf(limits ? retentionPeriodsMs(limits.forTenant(tenant)) : []);
    // Ingesters serve what the bucket has lost until they drop it too, and do not say when.
    const fading = [{ minTimeMs: -Infinity, maxTimeMs: nowMs - periodMs }, ...removed]
      .map(({ minTimeMs, maxTimeMs }) => ({
        minTimeMs: Math.max(minTimeMs, ingested.minTimeMs),
        maxTimeMs,
      }))
      .filter(({ minTimeMs, maxTimeMs }) => minTimeMs < maxTimeMs);
    // After an outage, an ingester can hold older samples, whose block comes and goes between two queries.
    const isBare = (range: TimeRange): boolean =>
      range.minTimeMs < nowMs - periodMs && !facts.some((fact) => overlaps(fact, range));
    const textOf = (range: TimeRange): string | undefined => {
      const lost = [...fading, ...(isBare(range) ? removed : [])];
      if (isJustDeleted || lost.some((one) => overlaps(one, range))) return undefined;
      return [
        version,
        deletedAtMs,
        overlaps(ingested, range),
        blocksDigest(index, range),
        ...(isBare(range) ? [Math.floor(nowMs / HOUR_MS)] : []),
      ].join();
    };
    return {
      tenant,
      index,
      deletionsVersion: version,
      isDeleting: cuts?.areNone === false,
      textOf,
    };
  }

  /** Ingesters drop a deleted tenant on their own, which no view shows. */
  #isNewDeletion(tenant: string, deletedAtMs: number): boolean {
    if (this.#deps.isInCluster !== true) return false;
    const key = `${tenant} ${deletedAtMs}`;
    const nowMs = this.#deps.clock.monotonicMs();
    const seenAtMs = this.#deletionsSeenAtMs.get(key) ?? nowMs;
    this.#deletionsSeenAtMs.set(key, seenAtMs);
    return nowMs - seenAtMs < TENANT_DELETION_MS;
  }
}

function retentionPeriodsMs(limits: Limits): number[] {
  return [
    limits.compactorBlocksRetentionPeriodMs,
    limits.compactorRetentionRawMs,
    ...limits.compactorSeriesRetention.map(({ periodMs }) => periodMs),
  ].filter((periodMs) => periodMs > 0);
}
