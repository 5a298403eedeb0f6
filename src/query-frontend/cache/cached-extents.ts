/** What the results cache has of a query, and what is put there after it. */
import { maxOf } from "../../base/arrays.ts";
import { must } from "../../base/assert.ts";
import type { QueryWork } from "../../query/planned-query.ts";
import type { QueryWindow } from "../../query/window.ts";
import type { Piece } from "../split/intervals.ts";
import { readRange, steadyWindow, type TimeRange } from "./cacheable.ts";
import { coverPiece, type Extent, type Found, type Gap } from "./extents.ts";
import { type AnswerCache, historyOf } from "./frontend-cache.ts";
import type { StoredHistory } from "./invalidation-state.ts";
import { clippedExtent, entryKeys, type KnownExtent, provisionalExtent } from "./results-cache.ts";
import {
  type CheckedAnswer,
  changedFromMs,
  isSettled,
  isStillRight,
  lateMaxMs,
} from "./validity.ts";

export interface CachedQuestion {
  readonly tenant: string;
  readonly work: QueryWork;
  readonly nowMs: number;
  readonly signal: AbortSignal;
}

/** A piece of the query, and what the cache has of it. */
export interface Lookup {
  /** undefined: nothing of it is kept. */
  readonly key: string | undefined;
  readonly known: readonly KnownExtent[];
  readonly found: readonly Found<KnownExtent>[];
  readonly gaps: readonly Gap[];
}

/** Of one query. */
export class KeptAnswers {
  readonly #question: CachedQuestion;
  /** undefined: nothing is kept. */
  readonly #cache: AnswerCache | undefined;
  /** Before anything was asked for; undefined: nothing is kept of this query. */
  #storedHistory: StoredHistory | undefined;

  constructor(question: CachedQuestion, cache: AnswerCache | undefined) {
    this.#question = question;
    this.#cache = cache;
  }

  async lookUp(pieces: readonly Piece[], intervalMs: number): Promise<readonly Lookup[]> {
    const { tenant, work, signal } = this.#question;
    const cache = this.#cache;
    if (cache === undefined || !this.#isWanted) return pieces.map(unknownPiece);
    const steady = this.#isAligned ? pieces.map((piece) => this.#steady(piece)) : [];
    const steadyCount = steady.filter((window) => window !== undefined).length;
    this.#count(cache, pieces.length, steadyCount);
    if (steadyCount === 0) return pieces.map(unknownPiece);
    const keys = entryKeys(tenant, work, pieces, intervalMs);
    const [entries, history] = await Promise.all([
      cache.results.read(keys),
      historyOf(cache, tenant, signal),
    ]);
    if (history === undefined) return pieces.map(unknownPiece);
    this.#storedHistory = history;
    const lookups = pieces.map((piece, i) => {
      const known = (entries[i] ?? [])
        .flatMap((extent) => this.#stillRight(extent, history) ?? [])
        .flatMap((extent) => this.#notExpired(extent) ?? []);
      return { key: keys[i], known, ...coverPiece(known, piece, steady[i]) };
    });
    const hits = lookups.filter(({ found }) => found.length > 0).length;
    cache.metrics.hits.inc({ request_type: "query_range" }, hits);
    return lookups;
  }

  /** `answers`: new ones, by the gap that they fill. */
  keep(lookups: readonly Lookup[], answers: ReadonlyMap<Gap, KnownExtent>): void {
    const history = this.#storedHistory;
    if (history === undefined) return;
    const { work, nowMs } = this.#question;
    const options = {
      stepMs: work.window.stepMs,
      ttlMs: work.limits.resultsCacheTtlMs,
      check: (extent: Extent): CheckedAnswer => {
        const reads = must(this.#readsOf(extent), "only steps that read samples are kept");
        return { checkedAtMs: nowMs, blocks: history.blocksMark(reads, this.#resolutionMaxMs) };
      },
    };
    for (const { key, known, gaps } of lookups) {
      const added = gaps
        .filter(({ isSteady }) => isSteady)
        .map((gap) => answers.get(gap))
        .filter((extent) => extent !== undefined)
        .map((extent) => (this.#isProvisional(extent) ? provisionalExtent(extent, nowMs) : extent));
      const isDue = added.length > 0 || known.some((extent) => this.#hasSettled(extent));
      if (key !== undefined && isDue)
        this.#cache?.results.write(key, [...known, ...added], options);
    }
  }

  get #isWanted(): boolean {
    const { request, limits } = this.#question.work;
    return request.noStore !== true && limits.resultsCacheTtlMs > 0;
  }

  get #isAligned(): boolean {
    const { window, limits } = this.#question.work;
    return limits.cacheUnalignedRequests || window.startMs % window.stepMs === 0;
  }

  #count({ metrics }: AnswerCache, pieces: number, steady: number): void {
    const reason = this.#isAligned ? "too-new" : "unaligned-time-range";
    metrics.attempted.inc(pieces);
    metrics.skipped.inc({ reason }, pieces - steady);
    metrics.requests.inc({ request_type: "query_range" }, steady);
  }

  /** The steps that look at nothing so new that more of it may come, nor at what is about to be out of reach. */
  #steady(piece: Piece): QueryWindow | undefined {
    const { work, nowMs } = this.#question;
    const { limits } = work;
    const isWindowKept = limits.resultsCacheTtlForOutOfOrderTimeWindowMs > 0;
    const maxTimeMs =
      nowMs -
      Math.max(limits.maxCacheFreshnessMs, isWindowKept ? 0 : limits.outOfOrderTimeWindowMs + 1);
    return steadyWindow(work.plan, piece, { minTimeMs: work.earliestMs, maxTimeMs });
  }

  /** The extent, or what is left of it: late samples change nothing before their time. */
  #stillRight(extent: KnownExtent, history: StoredHistory): KnownExtent | undefined {
    const { stored } = extent;
    const reads = this.#readsOf(extent);
    if (stored === undefined || reads === undefined) return undefined;
    const reading = { reads, resolutionMaxMs: this.#resolutionMaxMs, lateMaxMs: this.#lateMaxMs };
    if (!isStillRight(stored, reading, history)) return undefined;
    const changedMs = changedFromMs(stored, reads, history);
    return changedMs === undefined ? extent : this.#before(extent, changedMs);
  }

  /** Whether some of its steps look into the out-of-order window. */
  #isProvisional(extent: Extent): boolean {
    const { work, nowMs } = this.#question;
    const windowMs = work.limits.outOfOrderTimeWindowMs;
    const reads = this.#readsOf(extent);
    return windowMs > 0 && reads !== undefined && reads.maxTimeMs >= nowMs - windowMs;
  }

  /** The extent, or what is left of it: steps that looked into the out-of-order window have a short life, the rest of the day has not. */
  #notExpired(extent: KnownExtent): KnownExtent | undefined {
    const { work, nowMs } = this.#question;
    const { provisionalSinceMs: sinceMs } = extent;
    const ttlMs = work.limits.resultsCacheTtlForOutOfOrderTimeWindowMs;
    if (sinceMs === undefined || nowMs < sinceMs + ttlMs) return extent;
    const left = this.#before(extent, sinceMs - work.limits.outOfOrderTimeWindowMs);
    return left && provisionalExtent(left, undefined);
  }

  /** Its steps that look at no sample from `timeMs` on. */
  #before(extent: KnownExtent, timeMs: number): KnownExtent | undefined {
    const { plan, window } = this.#question.work;
    const { startMs, endMs } = extent;
    const before = { minTimeMs: Number.NEGATIVE_INFINITY, maxTimeMs: timeMs - 1 };
    const left = steadyWindow(plan, { startMs, endMs, stepMs: window.stepMs }, before);
    return left && clippedExtent(extent, left);
  }

  get #lateMaxMs(): number {
    return lateMaxMs(this.#question.work.limits);
  }

  #readsOf({ startMs, endMs }: Extent): TimeRange | undefined {
    const { plan, window } = this.#question.work;
    return readRange(plan, { startMs, endMs, stepMs: window.stepMs });
  }

  get #resolutionMaxMs(): number {
    const { selectors } = this.#question.work.plan;
    return Math.max(0, maxOf(selectors.map(({ hints }) => hints.resolutionMaxMs)));
  }

  /** It is old enough by now that nothing more can come, which the entry does not say yet. */
  #hasSettled(extent: KnownExtent): boolean {
    const reads = this.#readsOf(extent);
    if (reads === undefined || extent.stored === undefined) return false;
    const isSettledAt = (timeMs: number): boolean => isSettled(timeMs, reads, this.#lateMaxMs);
    return isSettledAt(this.#question.nowMs) && !isSettledAt(extent.stored.checkedAtMs);
  }
}

function unknownPiece(piece: Piece): Lookup {
  return { key: undefined, known: [], ...coverPiece([], piece, undefined) };
}
