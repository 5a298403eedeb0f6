import { OpError } from "../../base/errors.ts";
import type { Cache } from "../../cache/cache.ts";
import type { FrontendCacheMetrics } from "../metrics.ts";
import type { InvalidationSource, InvalidationState } from "./invalidation-state.ts";
import type { ResultsCache } from "./results-cache.ts";

/** Where answers are kept, and who knows what has changed since. */
export interface FrontendCache {
  /** Of range queries. */
  readonly results: ResultsCache;
  /** Of label names, values and series. */
  readonly lists: Cache;
  readonly invalidation: Pick<InvalidationSource, "of">;
  readonly metrics: FrontendCacheMetrics;
}

/** Undefined: nobody can say what has changed, so nothing that was kept may be used. */
export async function invalidationStateOf(
  { invalidation }: FrontendCache,
  tenant: string,
  signal: AbortSignal,
): Promise<InvalidationState | undefined> {
  try {
    return await invalidation.of(tenant, signal);
  } catch (error) {
    if (!(error instanceof OpError) || signal.aborted) throw error;
    return undefined;
  }
}
