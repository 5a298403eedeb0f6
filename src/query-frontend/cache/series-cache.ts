/**
 * Caches `series` results by day, through the labels cache. Merging them runs on the main thread,
 * so only requests whose last result was small use the cache.
 */
import { LRUCache } from "lru-cache";
import type { LabelsQuery, ListResult, SeriesResult } from "../../query/service.ts";
import { checkSelectLimits } from "../../storage/select-limits.ts";
import { CACHED_MIN_MS, type LabelsCache, type ListRequest } from "./labels-cache.ts";
import { joinSeriesLists, readSeriesList, writeSeriesList } from "./series-list.ts";

export interface SeriesListRequest
  extends Pick<ListRequest, "tenant" | "query" | "limits" | "nowMs"> {
  readonly load: (query: LabelsQuery, signal: AbortSignal) => Promise<SeriesResult>;
}

/** About 3,000 series, which take 15 ms to merge. */
const RESULT_MAX_BYTES = 2 ** 19;
const KEYS_MAX_CHARACTERS = 4 * 2 ** 20;

class TooLarge extends Error {}

export class SeriesCache {
  readonly #lists: LabelsCache;
  /** Requests whose last result was small. */
  readonly #small = new LRUCache<string, true>({
    maxSize: KEYS_MAX_CHARACTERS,
    sizeCalculation: (_, text) => text.length,
  });

  constructor(lists: LabelsCache) {
    this.#lists = lists;
  }

  async get(request: SeriesListRequest, signal: AbortSignal): Promise<SeriesResult> {
    const { tenant, query, limits, load } = request;
    const lengthMs = query.endMs - query.startMs;
    const isCacheable = lengthMs >= CACHED_MIN_MS && limits.resultsCacheTtlForLabelsQueryMs > 0;
    if (!isCacheable || query.noStore === true) return await load(query, signal);
    const { matcherSets, policy } = query;
    const key = JSON.stringify([tenant, matcherSets, policy, Math.round(lengthMs / CACHED_MIN_MS)]);
    const joined = this.#small.has(key) ? await this.#join(request, signal) : undefined;
    if (joined !== undefined) return joined;
    const result = await load(query, signal);
    const isSmall = !result.truncated && result.body.length <= RESULT_MAX_BYTES;
    if (isSmall) this.#small.set(key, true);
    else this.#small.delete(key);
    return result;
  }

  /** Undefined if the result is too large. */
  async #join(request: SeriesListRequest, signal: AbortSignal): Promise<SeriesResult | undefined> {
    const { query, limits, load } = request;
    const { limit } = query;
    try {
      const { items, ...status } = await this.#lists.get(
        {
          ...request,
          about: "series",
          // Unlimited, so the total can be checked against the series limit.
          query: { ...query, limit: 0 },
          join: async (lists) => joinSeriesLists(lists),
          load: async (part, shared) => listed(await load(part, shared)),
        },
        signal,
      );
      const seriesMax = limits.maxFetchedSeriesPerQuery;
      checkSelectLimits({ series: items.length }, { seriesMax, chunksMax: 0, chunkBytesMax: 0 });
      const truncated = limit > 0 && items.length > limit;
      return {
        ...status,
        truncated,
        body: writeSeriesList(truncated ? items.slice(0, limit) : items),
      };
    } catch (error) {
      if (error instanceof TooLarge) return undefined;
      throw error;
    }
  }
}

function listed({ body, ...status }: SeriesResult): ListResult<string> {
  if (body.length > RESULT_MAX_BYTES) throw new TooLarge();
  return { ...status, items: readSeriesList(body) };
}
