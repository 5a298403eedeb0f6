/** Instant queries with typed results, for callers in the querier's own process. */
import type { Labels } from "../model/labels.ts";
import type { Matcher } from "../model/matchers.ts";
import type { Sample } from "../promql/engine/result-vector.ts";
import type { EncodedSeriesSet } from "../storage/encoded-series.ts";
import type { QueryStats } from "./stats.ts";

export interface VectorRequest {
  readonly query: string;
  readonly timeMs: number;
  /** Asks for each step from `timeMs` on, or for that time alone if `stepMs` is 0. Such queries give way to quick rules. */
  readonly range?: { readonly endMs: number; readonly stepMs: number };
  /** From when max_query_lookback counts, if not by this machine's clock. */
  readonly nowMs?: number;
  /** Overrides the configured lookback delta. */
  readonly lookbackMs?: number;
  /** Overrides the tenant's labels by which series are deduplicated. */
  readonly replicaLabels?: readonly string[];
  /** Whose share of threads and memory it uses, if not that of the tenant that it reads. */
  readonly owner?: string;
  /** Is told about what the result will take, before it is unpacked. It may throw. */
  readonly checkSize?: ((bytes: number, series: number) => void) | undefined;
  readonly hidden?: HiddenSamples | undefined;
}

/** The samples from `fromMs` on of some series, which the query must not see. */
export interface HiddenSamples {
  readonly fromMs: number;
  /** Tells those series among those of a selector that reads up to `maxTimeMs`. Undefined: it has none. */
  of(
    matchers: readonly Matcher[],
    maxTimeMs: number,
    replicaLabels?: readonly string[],
  ): ((labels: Labels) => boolean) | undefined;
}

export interface VectorResult {
  readonly samples: readonly Sample[];
  readonly warnings: readonly string[];
  /** Storage has warned, as it does while too few copies of some samples can be read. */
  readonly mayLackSamples?: boolean;
}

export interface VectorService {
  /**
   * A source that fails is never left out. The caller limits its own concurrency: these queries do not wait
   * in the querier's queue, and take turns for threads and memory apart from the tenant's others.
   */
  vector(
    tenant: string,
    request: VectorRequest,
    signal: AbortSignal,
    stats?: QueryStats,
  ): Promise<VectorResult>;
}

export interface StoredSeriesRequest {
  readonly matchers: readonly Matcher[];
  /** Both bounds are inclusive. */
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
}

/** No route leads here, because the series have their hidden labels. */
export interface StoredSeriesService {
  /** Each revision is a series of its own, and replicas are not deduplicated. A warning means that samples may be missing. */
  storedSeries(
    tenant: string,
    request: StoredSeriesRequest,
    signal: AbortSignal,
  ): Promise<EncodedSeriesSet>;
}
