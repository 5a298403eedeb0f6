/** What the query API asks of whoever answers: a querier, or the query frontend before queriers. */

import type { Matcher } from "../model/matchers.ts";
import type { ExplainedPlan } from "../promql/plan/explain.ts";
import type { SelectorPlan } from "../promql/plan/reads.ts";
import type { TimeSlice } from "../promql/plan/sliceable.ts";
import type { SeriesShard } from "../storage/series-shard.ts";
import type { ReadRequest } from "../wire/remote-read.ts";
import type { QueryStats } from "./stats.ts";
import type { QueryWindow } from "./window.ts";

export interface QueryService {
  /** `stats` is filled in while the query runs. Rejects with an OpError for whatever the client or the operator can do something about. */
  query(
    tenant: string,
    request: QueryRequest,
    signal: AbortSignal,
    stats?: QueryStats,
  ): Promise<QueryResult>;
  /** How the query would be answered; nothing is read. */
  explain(tenant: string, request: QueryRequest): Explanation;
  labelNames(tenant: string, query: LabelsQuery, signal: AbortSignal): Promise<ListResult<string>>;
  labelValues(
    tenant: string,
    name: string,
    query: LabelsQuery,
    signal: AbortSignal,
  ): Promise<ListResult<string>>;
  series(tenant: string, query: LabelsQuery, signal: AbortSignal): Promise<SeriesResult>;
}

export interface QueryRequest extends QueryWindow {
  readonly query: string;
  /** In place of the configured one. */
  readonly lookbackMs: number | undefined;
  /** Can only shorten the configured one. */
  readonly timeoutMs: number | undefined;
  /** Series in the answer; 0 = all. */
  readonly limit: number;
  /** In place of the tenant's `query_replica_labels`; empty: no series are merged. */
  readonly replicaLabels?: readonly string[] | undefined;
  /** In place of the tenant's `query_partial_response`. */
  readonly partialResponse?: boolean | undefined;
  /** In place of the tenant's `query_max_source_resolution`. */
  readonly resolutionMaxMs?: number | "auto" | undefined;
  /** Neither an answer from a cache, nor this one in a cache. */
  readonly noStore?: boolean;
  /** Absent: this is no piece of another query. */
  readonly whole?: ParentQuery;
  /**
   * Only these series, or only this slice of the ranges of an instant query: the answer has what the parts of the query come to there
   * (src/promql/plan/shardable.ts, sliceable.ts), and no result yet.
   */
  readonly shard?: SeriesShard | undefined;
  readonly slice?: TimeSlice | undefined;
  /** Such answers, of all shards or slices; `slice` is then any of the slices. Nothing else is read. */
  readonly given?: readonly Uint8Array[] | undefined;
}

/** The range query that a piece belongs to. Whatever a query does by its own times, a piece does by these, so that pieces together are the whole. */
export interface ParentQuery {
  readonly startMs: number;
  readonly endMs: number;
  /** When it was asked. */
  readonly nowMs: number;
  /** That are asked for at the same time; absent: one. */
  readonly pieces?: number;
}

export interface QueryResult {
  /** `{"resultType":…,"result":…}`; for a shard or slice the bytes of src/promql/partial/partial-result.ts. Empty: those that were given leave it open. */
  readonly body: Uint8Array;
  readonly warnings: readonly string[];
  readonly infos: readonly string[];
}

export interface LabelsQuery {
  readonly matcherSets: readonly (readonly Matcher[])[];
  readonly startMs: number;
  readonly endMs: number;
  /** 0 = all. */
  readonly limit: number;
  /** As in a QueryRequest. */
  readonly partialResponse?: boolean | undefined;
  readonly noStore?: boolean;
}

export interface ListResult<Item> extends ListStatus {
  readonly items: readonly Item[];
}

export interface SeriesResult extends ListStatus {
  /** A list of objects, one for the labels of each series: there can be a million. */
  readonly body: Uint8Array;
}

export interface ListStatus {
  /** There was more than the limit. */
  readonly truncated: boolean;
  /** What may be missing. */
  readonly warnings: readonly string[];
}

export interface Explanation {
  readonly plan: ExplainedPlan;
  /** The same for people. */
  readonly text: string;
  /** As the plan's reads. */
  readonly selectors: readonly SelectorPlan[];
}

export interface ReadResult {
  readonly format: "samples" | "chunks";
  readonly bytes: Uint8Array;
}

export interface RemoteReadService {
  read(
    tenant: string,
    request: ReadRequest,
    signal: AbortSignal,
    stats: QueryStats,
  ): Promise<ReadResult>;
}
