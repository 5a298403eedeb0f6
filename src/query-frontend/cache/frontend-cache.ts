import { OpError } from "../../base/errors.ts";
import type { Cache } from "../../cache/cache.ts";
import type { AnswerCacheMetrics } from "../metrics.ts";
import type { StoredHistories, StoredHistory } from "./invalidation-state.ts";
import type { ResultsCache } from "./results-cache.ts";

/** Where answers are kept, and who knows what has changed since. */
export interface AnswerCache {
  /** Of range queries. */
  readonly results: ResultsCache;
  /** Of label names, values and series. */
  readonly lists: Cache;
  readonly histories: Pick<StoredHistories, "of">;
  readonly metrics: AnswerCacheMetrics;
}

/** Undefined: nobody can say what has changed, so nothing that was kept may be used. */
export async function historyOf(
  { histories }: AnswerCache,
  tenant: string,
  signal: AbortSignal,
): Promise<StoredHistory | undefined> {
  try {
    return await histories.of(tenant, signal);
  } catch (error) {
    if (!(error instanceof OpError) || signal.aborted) throw error;
    return undefined;
  }
}
