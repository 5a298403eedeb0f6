/**
 * Collects what invalidates cached results: late samples, deletions, and any change to the blocks
 * of a result's time range. Checked before every cache hit is served.
 */
import { createHash } from "node:crypto";
import { LRUCache } from "lru-cache";
import { minOf } from "../../base/arrays.ts";
import type { Clock } from "../../base/clock.ts";
import { SharedRounds } from "../../base/shared-rounds.ts";
import type { BucketIndex } from "../../blocks/bucket-index.ts";
import type { KnownState } from "../../blocks/deletions/known-deletions.ts";
import type { Limits } from "../../model/limits.ts";
import { tenantsOf } from "../../query/tenants.ts";
import { HOUR_MS, type LateSamples, mergeLateSamples } from "../../storage/late-samples.ts";
import { blockFacts, overlaps } from "./block-facts.ts";
import type { TimeRange } from "./cacheable.ts";
import { type Propagation, RecentChanges, STAGE } from "./recent-changes.ts";

export interface InvalidationState {
  readonly late: LateSamples;
  /** A digest of the deletions and of the blocks in the range, for `isSameOrLater`. */
  blocksMark(range: TimeRange): string;
  hasBlock(ulid: string): boolean;
  /** Changes for good when any block is removed without a replacement. */
  readonly lastRemovals?: string;
}

export interface InvalidationSourceDependencies {
  readonly ingesters: { lateSamples(tenant: string, signal: AbortSignal): Promise<LateSamples> };
  readonly indexes: {
    getSoon(tenant: string, options: { mayBeStale: boolean }): Promise<BucketIndex | undefined>;
  };
  readonly deletions: { of(tenant: string): Promise<Pick<KnownState, "version" | "warning">> };
  readonly deletedTenants?: { deletedAtMs(tenant: string): number | undefined };
  /** Whether an older release serves reads. Their results must not outlive the upgrade. */
  readonly hasOldReaders?: () => boolean;
  /** Absent: queries are evaluated in this process, with the same index and deletions. */
  readonly propagation?: Propagation | undefined;
  readonly limits?: { forTenant(tenant: string): Limits };
  readonly clock: Clock;
}

/** A forgotten tenant's new entries are only evaluated once more. */
const TENANTS_MAX = 10_000;

/** Ingesters have dropped their copies of blocks by this age. */
const INGESTED_MS = 2 * 86_400_000;

interface TenantState {
  readonly lastRemovalMs: number;
  readonly ulids: ReadonlySet<string>;
  readonly textOf: (range: TimeRange) => string;
  readonly stageOf: (range: TimeRange) => number;
}

export class InvalidationSource {
  readonly #deps: InvalidationSourceDependencies;
  /** Coalesces a dashboard's concurrent queries into one read of the ingesters. */
  readonly #rounds: SharedRounds<InvalidationState | undefined>;
  readonly #changes = new LRUCache<string, RecentChanges>({ max: TENANTS_MAX });

  constructor(dependencies: InvalidationSourceDependencies) {
    this.#deps = dependencies;
    this.#rounds = new SharedRounds(dependencies.clock);
  }

  /** Undefined if the blocks or the deletions are unknown. Rejects without ingester quorum. */
  of(name: string, signal: AbortSignal): Promise<InvalidationState | undefined> {
    return this.#rounds.get(name, signal, (shared) => this.#fetch(name, shared));
  }

  async #fetch(name: string, signal: AbortSignal): Promise<InvalidationState | undefined> {
    const tenants = tenantsOf(name);
    const [late, known] = await Promise.all([
      Promise.all(tenants.map((tenant) => this.#deps.ingesters.lateSamples(tenant, signal))),
      Promise.all(tenants.map((tenant) => this.#stateOf(tenant))),
    ]);
    const all = known.filter((state) => state !== undefined);
    if (all.length < known.length) return undefined;
    const isMixed = this.#deps.hasOldReaders?.() === true;
    return {
      late: mergeLateSamples(late),
      lastRemovals: all.map(({ lastRemovalMs }) => lastRemovalMs || "").join(),
      hasBlock: (ulid) => all.some(({ ulids }) => ulids.has(ulid)),
      blocksMark: (range) => {
        const text = JSON.stringify([isMixed, all.map(({ textOf }) => textOf(range))]);
        const stage = minOf(all.map(({ stageOf }) => stageOf(range)));
        return `${stage}${createHash("sha256").update(text).digest("base64url")}`;
      },
    };
  }

  async #stateOf(tenant: string): Promise<TenantState | undefined> {
    const { indexes, deletions, deletedTenants, limits, propagation, clock } = this.#deps;
    const [index, { version, warning }] = await Promise.all([
      // Queriers would read a newer one, so a result would be stored under the wrong blocks.
      indexes.getSoon(tenant, { mayBeStale: false }),
      deletions.of(tenant),
    ]);
    if (index === undefined || warning !== undefined) return undefined;
    const deleted = [version, deletedTenants?.deletedAtMs(tenant)].filter(Boolean).join("@");
    const { facts, removed, ulids } = blockFacts(index);
    const changes = propagation && (this.#changes.get(tenant) ?? new RecentChanges(propagation));
    this.#changes.set(tenant, changes);
    const stageOf = changes?.observe(facts, deleted, clock.monotonicMs());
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
    return {
      ulids,
      lastRemovalMs: index.lastRemovalMs ?? 0,
      textOf: (range) =>
        [
          deleted,
          overlaps(ingested, range),
          ...facts.filter((fact) => overlaps(fact, range)).map(({ text }) => text),
          ...(isBare(range) ? [Math.floor(nowMs / HOUR_MS)] : []),
        ].join(),
      stageOf: (range) =>
        [...fading, ...(isBare(range) ? removed : [])].some((one) => overlaps(one, range))
          ? STAGE.unusable
          : (stageOf?.(range) ?? STAGE.final),
    };
  }
}

/** Whether a result stored under `stored` was computed from the same state, and no earlier in its propagation. */
export function isSameOrLater(stored: string, current: string): boolean {
  const stage = Number(stored.charAt(0));
  return (
    stored.slice(1) === current.slice(1) &&
    stage > STAGE.unusable &&
    stage >= Number(current.charAt(0))
  );
}

function retentionPeriodsMs(limits: Limits): number[] {
  return [
    limits.compactorBlocksRetentionPeriodMs,
    limits.compactorRetentionRawMs,
    ...limits.compactorSeriesRetention.map(({ periodMs }) => periodMs),
  ].filter((periodMs) => periodMs > 0);
}
