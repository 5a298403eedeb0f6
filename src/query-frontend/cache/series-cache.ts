/**
 * Answers of `series`, kept by days as those about labels are. Taking them apart is work for the main thread, so this is done with small ones
 * only, and who asks for the first time gets what a querier says.
 */
import { LRUCache } from "lru-cache";
import type { LabelsQuery, Listed, SeriesAnswer } from "../../query/service.ts";
import { checkSelectLimits } from "../../storage/select-limits.ts";
import { KEPT_MIN_MS, type KeptLists, type ListQuestion } from "./labels-cache.ts";
import { joinSeriesLists, readSeriesList, writeSeriesList } from "./series-list.ts";

export interface SeriesQuestion
  extends Pick<ListQuestion, "tenant" | "query" | "limits" | "nowMs"> {
  readonly ask: (query: LabelsQuery, signal: AbortSignal) => Promise<SeriesAnswer>;
}

/** Some 3000 series: to join them takes 15 ms. */
const ANSWER_MAX_BYTES = 2 ** 19;
const QUESTIONS_MAX_CHARACTERS = 4 * 2 ** 20;

class TooLarge extends Error {}

export class KeptSeries {
  readonly #lists: KeptLists;
  /** Questions that had a small answer last time. */
  readonly #small = new LRUCache<string, true>({
    maxSize: QUESTIONS_MAX_CHARACTERS,
    sizeCalculation: (_, text) => text.length,
  });

  constructor(lists: KeptLists) {
    this.#lists = lists;
  }

  async get(question: SeriesQuestion, signal: AbortSignal): Promise<SeriesAnswer> {
    const { tenant, query, limits, ask } = question;
    const lengthMs = query.endMs - query.startMs;
    const isKept = lengthMs >= KEPT_MIN_MS && limits.resultsCacheTtlForLabelsQueryMs > 0;
    if (!isKept || query.noStore === true) return await ask(query, signal);
    const key = JSON.stringify([tenant, query.matcherSets, Math.round(lengthMs / KEPT_MIN_MS)]);
    const joined = this.#small.has(key) ? await this.#join(question, signal) : undefined;
    if (joined !== undefined) return joined;
    const answer = await ask(query, signal);
    const isSmall = !answer.truncated && answer.json.length <= ANSWER_MAX_BYTES;
    if (isSmall) this.#small.set(key, true);
    else this.#small.delete(key);
    return answer;
  }

  /** undefined: there is too much of it. */
  async #join(question: SeriesQuestion, signal: AbortSignal): Promise<SeriesAnswer | undefined> {
    const { query, limits, ask } = question;
    const { limit } = query;
    try {
      const { items, ...notes } = await this.#lists.get(
        {
          ...question,
          about: "series",
          // Without a limit it is known how many there are.
          query: { ...query, limit: 0 },
          join: joinSeriesLists,
          ask: async (part, shared) => listed(await ask(part, shared)),
        },
        signal,
      );
      const seriesMax = limits.maxFetchedSeriesPerQuery;
      checkSelectLimits({ series: items.length }, { seriesMax, chunksMax: 0, chunkBytesMax: 0 });
      const truncated = limit > 0 && items.length > limit;
      return {
        ...notes,
        truncated,
        json: writeSeriesList(truncated ? items.slice(0, limit) : items),
      };
    } catch (error) {
      if (error instanceof TooLarge) return undefined;
      throw error;
    }
  }
}

function listed({ json, ...notes }: SeriesAnswer): Listed<string> {
  if (json.length > ANSWER_MAX_BYTES) throw new TooLarge();
  return { ...notes, items: readSeriesList(json) };
}
