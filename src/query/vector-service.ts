/** Instant queries with typed results, for callers in the querier's own process. */
import type { Sample } from "../promql/engine/result-vector.ts";
import type { QueryStats } from "./stats.ts";

export interface VectorRequest {
  readonly query: string;
  readonly timeMs: number;
  /** Overrides the configured lookback delta. */
  readonly lookbackMs?: number;
}

export interface VectorResult {
  readonly samples: readonly Sample[];
  readonly warnings: readonly string[];
}

export interface VectorService {
  /**
   * The result is never partial. The caller limits its own concurrency: these queries do not wait
   * in the querier's queue, and take turns for threads and memory apart from the tenant's others.
   */
  vector(
    tenant: string,
    request: VectorRequest,
    signal: AbortSignal,
    stats?: QueryStats,
  ): Promise<VectorResult>;
}
