/**
 * Caches label names and values for the whole days of a long range. The two ends are always fetched
 * and the cached part is validated, so no label is missed.
 *
 *     start ── fetched ──┬── cached: whole days ──┬── fetched ── end
 */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { OpError } from "../../base/errors.ts";
import { tryParseJson } from "../../base/parse-json.ts";
import { SharedWork } from "../../base/shared-work.ts";
import type { TimeRange } from "../../base/time-range.ts";
import { TIME_MIN_MS } from "../../http/time-parameter.ts";
import { policyKey } from "../../model/label-policy.ts";
import type { Limits } from "../../model/limits.ts";
import type { LabelsQuery, ListResult } from "../../query/service.ts";
import { labelsWindow } from "../../query/window.ts";
import { type FrontendCache, invalidationStateOf } from "./frontend-cache.ts";
import type { InvalidationState } from "./invalidation-state.ts";
import { changedFromMs, isValid, LATE_MAX_MS, type Validation } from "./validity.ts";

export interface ListRequest {
  readonly tenant: string;
  /** What is listed; part of the cache key. */
  readonly about: string;
  readonly query: LabelsQuery;
  readonly limits: Limits;
  readonly nowMs: number;
  readonly load: (query: LabelsQuery, signal: AbortSignal) => Promise<ListResult<string>>;
  /** Merges and deduplicates lists returned by `load`. */
  readonly join: (
    lists: readonly (readonly string[])[],
    signal: AbortSignal,
  ) => Promise<readonly string[]>;
}

/** The cacheable days of a request. */
interface Middle {
  readonly days: TimeRange;
  readonly cache: FrontendCache;
  readonly state: InvalidationState;
}

interface StoredList extends Validation {
  readonly list: ListResult<string>;
}

const REQUEST = { request_type: "label_names_and_values" } as const;
const DAY_MS = 86_400_000;
/** Shorter ranges are not worth a separate request. */
export const CACHED_MIN_MS = 2 * DAY_MS;

/** An entry is written and parsed in one step, which takes a few milliseconds at this size. */
const ENTRY_CHARACTERS_MAX = 2 ** 20;

export class LabelsCache {
  /** Undefined: caching is off. */
  readonly #cache: FrontendCache | undefined;
  readonly #inFlight = new SharedWork<ListResult<string>>();

  constructor(cache: FrontendCache | undefined) {
    this.#cache = cache;
  }

  /** Identical concurrent requests are coalesced. */
  async get(request: ListRequest, signal: AbortSignal): Promise<ListResult<string>> {
    const { tenant, about, query, load } = request;
    if (query.noStore === true) return await load(query, signal);
    const key = JSON.stringify([tenant, about, query]);
    return await this.#inFlight.get(key, signal, (shared) => this.#find(request, shared));
  }

  async #find(request: ListRequest, signal: AbortSignal): Promise<ListResult<string>> {
    const { query, limits, nowMs, load } = request;
    const window = labelsWindow(query, limits, nowMs);
    const middle = window && (await this.#middle(request, window, signal));
    if (window === undefined || middle === undefined) return await load(query, signal);
    const { minTimeMs, maxTimeMs } = middle.days;
    const ends = [
      { ...query, startMs: window.minTimeMs, endMs: minTimeMs - 1 },
      { ...query, startMs: maxTimeMs + 1 },
    ].filter(({ startMs, endMs }) => startMs <= endMs);
    const lists = await allParts([
      () => this.#ofDays(request, middle, signal),
      ...ends.map((end) => () => load(end, signal)),
    ]);
    return await joined(request, lists, signal);
  }

  async #middle(
    { tenant, about, limits, nowMs }: ListRequest,
    window: TimeRange,
    signal: AbortSignal,
  ): Promise<Middle | undefined> {
    const cache = this.#cache;
    const days = wholeDays(window, nowMs - limits.maxCacheFreshnessMs);
    if (cache === undefined || days === undefined) return undefined;
    if (limits.resultsCacheTtlForLabelsQueryMs <= 0) return undefined;
    const state = await invalidationStateOf(cache, tenant, signal);
    // A series is left out only if it is deleted for all of a request's time, so the parts would not add up.
    if (about === "series" && state?.isDeleting) return undefined;
    return state && { days, cache, state };
  }

  async #ofDays(
    request: ListRequest,
    { days, cache, state }: Middle,
    signal: AbortSignal,
  ): Promise<ListResult<string>> {
    const { lists, metrics } = cache;
    const { query, limits, nowMs, load } = request;
    metrics.requests.inc(REQUEST);
    const key = keyOf(request, days);
    const [entry] = await lists.get([key]);
    const stored = entry && readEntry(entry);
    if (stored !== undefined && isValidList(stored, days, state)) {
      metrics.hits.inc(REQUEST);
      return stored.list;
    }
    const ofDays = { ...query, startMs: days.minTimeMs, endMs: days.maxTimeMs };
    const { views = [], ...list } = await load(ofDays, signal);
    // A list with warnings may be incomplete.
    if (list.warnings.length === 0 && state.hasDigests(views) && isSmall(list.items)) {
      const blocks = state.blocksMark(days);
      const cached: StoredList = { checkedAtMs: nowMs, blocks, list };
      lists.set(key, Buffer.from(JSON.stringify(cached)), limits.resultsCacheTtlForLabelsQueryMs);
    }
    return list;
  }
}

/** The parts compete for the memory budget. Those that lose run again, one at a time, once the others have ended. */
async function allParts<List>(parts: readonly (() => Promise<List>)[]): Promise<List[]> {
  const unlessExhausted = (error: unknown): undefined => {
    if (!(error instanceof OpError) || error.code !== "memory-exhausted") throw error;
  };
  const first = await Promise.all(parts.map((part) => part().catch(unlessExhausted)));
  const lists: List[] = [];
  for (const [at, part] of parts.entries()) lists.push(first[at] ?? (await part()));
  return lists;
}

function isSmall(items: readonly string[]): boolean {
  let characters = 0;
  return items.every(({ length }) => {
    characters += length + 3;
    return characters <= ENTRY_CHARACTERS_MAX;
  });
}

/** The window's UTC days that ended by `cacheableMs`; undefined if too few. */
function wholeDays(
  { minTimeMs, maxTimeMs }: TimeRange,
  cacheableMs: number,
): TimeRange | undefined {
  const isFromEver = minTimeMs === TIME_MIN_MS;
  const fromMs = isFromEver ? minTimeMs : Math.ceil(minTimeMs / DAY_MS) * DAY_MS;
  const toMs = Math.floor(Math.min(maxTimeMs + 1, cacheableMs) / DAY_MS) * DAY_MS;
  return toMs - fromMs < CACHED_MIN_MS ? undefined : { minTimeMs: fromMs, maxTimeMs: toMs - 1 };
}

async function joined(
  { join, query: { limit } }: ListRequest,
  lists: readonly ListResult<string>[],
  signal: AbortSignal,
): Promise<ListResult<string>> {
  const all = await join(
    lists.map(({ items }) => items),
    signal,
  );
  const items = limit > 0 ? all.slice(0, limit) : all;
  return {
    items,
    truncated: items.length < all.length || lists.some(({ truncated }) => truncated),
    warnings: [...new Set(lists.flatMap(({ warnings }) => warnings))],
  };
}

function keyOf(
  { tenant, about, query: { matcherSets, limit, policy } }: ListRequest,
  days: TimeRange,
): string {
  const identity = JSON.stringify([about, matcherSets, limit, days]) + policyKey(policy);
  return `lists:${tenant}:${createHash("sha256").update(identity).digest("base64url")}`;
}

function isValidList(stored: Validation, reads: TimeRange, state: InvalidationState): boolean {
  const scope = { reads, lateMaxMs: LATE_MAX_MS };
  const isSame = isValid(stored, scope, state);
  return isSame && changedFromMs(stored, reads, state) === undefined;
}

/** Undefined if corrupt. */
function readEntry(entry: Uint8Array): StoredList | undefined {
  return tryParseJson(Buffer.from(entry).toString()) as StoredList | undefined;
}
