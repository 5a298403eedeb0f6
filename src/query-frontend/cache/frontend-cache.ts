import { OpError } from "../../base/errors.ts";
import type { Cache } from "../../cache/cache.ts";
import type { FrontendCacheMetrics } from "../metrics.ts";
import type { InvalidationSource, InvalidationState } from "./invalidation-state.ts";
import type { ResultsCache } from "./results-cache.ts";

export interface FrontendCache {
  /** Range queries. */
  readonly results: ResultsCache;
  /** Label names, label values and series. */
  readonly lists: Cache;
  readonly invalidation: Pick<InvalidationSource, "of">;
  readonly metrics: FrontendCacheMetrics;
}

/** Undefined if the state is unavailable; the cache must then be bypassed. */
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
