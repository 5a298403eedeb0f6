/** Applies the tenant's limits to a request and plans it, without reading data. */
import { Buffer } from "node:buffer";
import { maxOf } from "../base/arrays.ts";
import type { Limits } from "../model/limits.ts";
import type { QueryPlan } from "../promql/plan/plan.ts";
import type { QuerierOptions } from "./options.ts";
import { type EvaluationOptions, planned, resolutionMaxMs } from "./planning.ts";
import type { QueryRequest, QueryResult } from "./service.ts";
import {
  alignWindow,
  checkExpressionSize,
  checkQueryLength,
  clampWindow,
  earliestMs,
  type QueryWindow,
} from "./window.ts";

export interface PlannedQuery {
  readonly request: QueryRequest;
  /** The request's window, clamped to max_query_lookback. */
  readonly window: QueryWindow;
  /** False if the whole window is before max_query_lookback. */
  readonly isWithinLookback: boolean;
  readonly plan: QueryPlan;
  readonly limits: Limits;
  /** No sample before this is read. */
  readonly earliestMs: number;
  readonly options: EvaluationOptions;
}

/** Throws OpError "bad-data" or "not-implemented" for an invalid query. */
export function planRequest(
  original: QueryRequest,
  limits: Limits,
  configured: QuerierOptions,
  nowMs: number,
): PlannedQuery {
  const request = alignWindow(original, limits);
  checkExpressionSize(Buffer.byteLength(request.query), limits);
  const earliest = earliestMs(limits, request.whole?.nowMs ?? nowMs);
  const options = {
    ...configured,
    lookbackMs: request.lookbackMs ?? configured.lookbackMs,
    replicaLabels: request.replicaLabels ?? limits.queryReplicaLabels,
    resolutionMaxMs: resolutionMaxMs(request.resolutionMaxMs, limits),
    whole: request.whole,
    slice: request.slice,
  };
  const reachable = clampWindow(request, earliest);
  // An invalid query is an error even outside the lookback limit.
  const window = reachable ?? request;
  const plan = planned(request.query, window, limits, options);
  const isWithinLookback = reachable !== undefined;
  if (isWithinLookback) checkQueryLength(queriedMs({ window, plan }), limits);
  return { request, window, isWithinLookback, plan, limits, earliestMs: earliest, options };
}

export function emptyResult({ request }: PlannedQuery): QueryResult {
  const resultType = request.stepMs === 0 ? "vector" : "matrix";
  const body = Buffer.from(`{"resultType":"${resultType}","result":[]}`);
  return { body, warnings: [], infos: [] };
}

/** The length of a range query, or the longest selector range of an instant query. */
export function queriedMs({ window, plan }: Pick<PlannedQuery, "window" | "plan">): number {
  if (window.stepMs > 0) return window.endMs - window.startMs;
  return Math.max(
    0,
    maxOf([...plan.parts.values()].map(({ minTimeMs, maxTimeMs }) => maxTimeMs - minTimeMs)),
  );
}
