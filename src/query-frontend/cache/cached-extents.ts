/** Looks up and stores the cached extents of one range query. */

import { must } from "../../base/assert.ts";
import type { TimeRange } from "../../base/time-range.ts";
import type { RequestBudget } from "../../base/work.ts";
import type { PlannedQuery } from "../../query/planned-query.ts";
import type { QueryWindow } from "../../query/window.ts";
import type { Split } from "../split/intervals.ts";
import { cacheableWindow, readRange } from "./cacheable.ts";
import { coverSplit, type Extent, type Found, type Gap } from "./extents.ts";
import { type FrontendCache, invalidationStateOf } from "./frontend-cache.ts";
import type { InvalidationState } from "./invalidation-state.ts";
import { clippedExtent, entryKeys, type KnownExtent, provisionalExtent } from "./results-cache.ts";
import {
  changedFromMs,
  isSettled,
  isValid,
  LATE_MAX_MS,
  provisionalMs,
  type Validation,
} from "./validity.ts";

export interface CachedQuery {
  readonly tenant: string;
  readonly planned: PlannedQuery;
  readonly nowMs: number;
  readonly signal: AbortSignal;
  readonly budget?: RequestBudget | undefined;
}

/** What the cache has for one split. */
export interface Lookup {
  /** Undefined: the split is not cached. */
  readonly key: string | undefined;
  readonly known: readonly KnownExtent[];
  readonly found: readonly Found<KnownExtent>[];
  readonly gaps: readonly Gap[];
}

export class CachedExtents {
  readonly #query: CachedQuery;
  /** Undefined: caching is off. */
  readonly #cache: FrontendCache | undefined;
  /** Read before any gap runs. Undefined: this query is not cached. */
  #state: InvalidationState | undefined;

  constructor(query: CachedQuery, cache: FrontendCache | undefined) {
    this.#query = query;
    this.#cache = cache;
  }

  async lookUp(splits: readonly Split[], intervalMs: number): Promise<readonly Lookup[]> {
    const { tenant, planned, signal } = this.#query;
    const cache = this.#cache;
    if (cache === undefined || !this.#isEnabled) return splits.map(uncachedSplit);
    const cacheable = this.#isAligned ? splits.map((split) => this.#cacheable(split)) : [];
    const cacheableCount = cacheable.filter((window) => window !== undefined).length;
    this.#count(cache, splits.length, cacheableCount);
    if (cacheableCount === 0) return splits.map(uncachedSplit);
    const keys = entryKeys(tenant, planned, splits, intervalMs);
    const [entries, state] = await Promise.all([
      cache.results.read(keys),
      invalidationStateOf(cache, tenant, signal),
    ]);
    if (state === undefined) return splits.map(uncachedSplit);
    this.#state = state;
    const lookups = splits.map((split, i) => {
      const known = (entries[i] ?? [])
        .flatMap((extent) => this.#validPart(extent, state) ?? [])
        .flatMap((extent) => this.#notExpired(extent) ?? []);
      return { key: keys[i], known, ...coverSplit(known, split, cacheable[i]) };
    });
    const hits = lookups.filter(({ found }) => found.length > 0).length;
    cache.metrics.hits.inc({ request_type: "query_range" }, hits);
    return lookups;
  }

  /** A result from another state must not be stored: it would be validated against this one. */
  hasDigests(digests: Iterable<string>): boolean {
    return this.#state?.hasDigests(digests) === true;
  }

  /** `results`: the new extents, by the gap that they fill. Resolves when they are written. */
  async store(lookups: readonly Lookup[], results: ReadonlyMap<Gap, KnownExtent>): Promise<void> {
    const state = this.#state;
    if (state === undefined) return;
    const { planned, nowMs, budget } = this.#query;
    const options = {
      budget,
      stepMs: planned.window.stepMs,
      ttlMs: planned.limits.resultsCacheTtlMs,
      check: (extent: Extent): Validation => {
        const reads = must(this.#readsOf(extent), "only steps that read samples are cached");
        return { checkedAtMs: nowMs, blocks: state.blocksMark(reads) };
      },
    };
    const writes: (Promise<void> | undefined)[] = [];
    for (const { key, known, gaps } of lookups) {
      const added = gaps
        .filter(({ isCacheable }) => isCacheable)
        .map((gap) => results.get(gap))
        .filter((extent) => extent !== undefined)
        .map((extent) => (this.#isProvisional(extent) ? provisionalExtent(extent, nowMs) : extent));
      const isDue = added.length > 0 || known.some((extent) => this.#hasSettled(extent));
      if (key !== undefined && isDue)
        writes.push(this.#cache?.results.write(key, [...known, ...added], options));
    }
    await Promise.all(writes.filter((write) => write !== undefined));
  }

  get #isEnabled(): boolean {
    const { request, limits } = this.#query.planned;
    return request.noStore !== true && limits.resultsCacheTtlMs > 0;
  }

  get #isAligned(): boolean {
    const { window, limits } = this.#query.planned;
    return limits.cacheUnalignedRequests || window.startMs % window.stepMs === 0;
  }

  #count({ metrics }: FrontendCache, splits: number, cacheable: number): void {
    const reason = this.#isAligned ? "too-new" : "unaligned-time-range";
    metrics.attempted.inc(splits);
    metrics.skipped.inc({ reason }, splits - cacheable);
    metrics.requests.inc({ request_type: "query_range" }, cacheable);
  }

  /** The steps that read only between the lookback limit and the cache freshness. */
  #cacheable(split: Split): QueryWindow | undefined {
    const { planned, nowMs } = this.#query;
    const { limits } = planned;
    const isWindowCached = limits.resultsCacheTtlForOutOfOrderTimeWindowMs > 0;
    const maxTimeMs =
      nowMs - Math.max(limits.maxCacheFreshnessMs, isWindowCached ? 0 : provisionalMs(limits) + 1);
    return cacheableWindow(planned.plan, split, { minTimeMs: planned.earliestMs, maxTimeMs });
  }

  /** The valid part of the extent: late samples invalidate only steps from their time on. */
  #validPart(extent: KnownExtent, state: InvalidationState): KnownExtent | undefined {
    const { stored } = extent;
    const reads = this.#readsOf(extent);
    if (stored === undefined || reads === undefined) return undefined;
    const scope = { reads, lateMaxMs: LATE_MAX_MS };
    if (!isValid(stored, scope, state)) return undefined;
    const changedMs = changedFromMs(stored, reads, state);
    return changedMs === undefined ? extent : this.#before(extent, changedMs);
  }

  /** Whether any step reads the newest part of the out-of-order window. */
  #isProvisional(extent: Extent): boolean {
    const { planned, nowMs } = this.#query;
    const windowMs = provisionalMs(planned.limits);
    const reads = this.#readsOf(extent);
    return windowMs > 0 && reads !== undefined && reads.maxTimeMs >= nowMs - windowMs;
  }

  /** The unexpired part: provisional steps have a shorter TTL. */
  #notExpired(extent: KnownExtent): KnownExtent | undefined {
    const { planned, nowMs } = this.#query;
    const { provisionalSinceMs: sinceMs } = extent;
    const ttlMs = planned.limits.resultsCacheTtlForOutOfOrderTimeWindowMs;
    if (sinceMs === undefined || nowMs < sinceMs + ttlMs) return extent;
    const left = this.#before(extent, sinceMs - provisionalMs(planned.limits));
    return left && provisionalExtent(left, undefined);
  }

  /** The steps that read no sample at or after `timeMs`. */
  #before(extent: KnownExtent, timeMs: number): KnownExtent | undefined {
    const { plan, window } = this.#query.planned;
    const { startMs, endMs } = extent;
    const before = { minTimeMs: Number.NEGATIVE_INFINITY, maxTimeMs: timeMs - 1 };
    const left = cacheableWindow(plan, { startMs, endMs, stepMs: window.stepMs }, before);
    return left && clippedExtent(extent, left);
  }

  #readsOf({ startMs, endMs }: Extent): TimeRange | undefined {
    const { plan, window } = this.#query.planned;
    return readRange(plan, { startMs, endMs, stepMs: window.stepMs });
  }

  /** Whether the extent became too old for late samples since it was last validated. */
  #hasSettled(extent: KnownExtent): boolean {
    const reads = this.#readsOf(extent);
    if (reads === undefined || extent.stored === undefined) return false;
    const isSettledAt = (timeMs: number): boolean => isSettled(timeMs, reads, LATE_MAX_MS);
    return isSettledAt(this.#query.nowMs) && !isSettledAt(extent.stored.checkedAtMs);
  }
}

function uncachedSplit(split: Split): Lookup {
  return { key: undefined, known: [], ...coverSplit([], split, undefined) };
}
