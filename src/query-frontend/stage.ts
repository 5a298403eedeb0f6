/** What passes through the frontend's stages (frontend.ts has the list). */
import type { RequestBudget } from "../base/work.ts";
import type { Limits } from "../model/limits.ts";
import type { PlannedQuery } from "../query/planned-query.ts";
import type { QueryRequest, QueryResult } from "../query/service.ts";
import type { QueryStats } from "../query/stats.ts";
import type { ResultMemory } from "./result-memory.ts";
import type { Split } from "./split/intervals.ts";

export interface FrontendQuery {
  readonly tenant: string;
  readonly request: QueryRequest;
  /** Read once, so that all splits and shards of a query see the same limits and time. */
  readonly limits: Limits;
  readonly nowMs: number;
  readonly signal: AbortSignal;
  readonly stats: QueryStats;
  /** Never cancelled: other queries and cache writes may wait for its work. */
  readonly budget?: RequestBudget | undefined;
  readonly memory: ResultMemory;
  /** Set by the split stage for the cache stage, which passes each missing window on as a query of its own. */
  readonly splits?: Splits | undefined;
  /** It covers several splits. */
  readonly isJoined?: boolean;
}

export interface Splits {
  readonly planned: PlannedQuery;
  readonly intervalMs: number;
  readonly windows: readonly Split[];
  /** Of the whole query. */
  readonly timeoutMs: number;
}

export type Handler = (query: FrontendQuery) => Promise<QueryResult>;

/** Calls `next` any number of times, with the query or with parts of it. */
export type Stage = (query: FrontendQuery, next: Handler) => Promise<QueryResult>;

export function chain(stages: readonly Stage[], last: Handler): Handler {
  return stages.reduceRight<Handler>((next, stage) => (query) => stage(query, next), last);
}
