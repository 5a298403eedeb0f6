/** Applies the tenant's limits to a request's time range. */
import { OpError } from "../base/errors.ts";
import { TIME_MAX_MS, TIME_MIN_MS } from "../http/time-parameter.ts";
import type { Limits } from "../model/limits.ts";
import { badData } from "./errors.ts";

export interface QueryWindow {
  readonly startMs: number;
  readonly endMs: number;
  /** 0: an instant query, startMs = endMs. */
  readonly stepMs: number;
}

export interface WindowedQuery extends QueryWindow {
  readonly query: string;
}

/** With align_queries_with_step, rounds start and end down to multiples of the step. */
export function alignWindow<Window extends QueryWindow>(window: Window, limits: Limits): Window {
  const { startMs, endMs, stepMs } = window;
  if (!limits.alignQueriesWithStep || stepMs === 0 || "keepsSteps" in window) return window;
  const floor = (timeMs: number): number => Math.floor(timeMs / stepMs) * stepMs;
  return { ...window, startMs: floor(startMs), endMs: floor(endMs) };
}

/** The oldest time that max_query_lookback allows. */
export function earliestMs(limits: Limits, nowMs: number): number {
  return limits.maxQueryLookbackMs > 0 ? nowMs - limits.maxQueryLookbackMs : TIME_MIN_MS;
}

/** The steps within max_query_lookback, if any. Unlike Mimir, this keeps the step grid. */
export function clampWindow(window: QueryWindow, earliest: number): QueryWindow | undefined {
  if (window.startMs >= earliest) return window;
  if (window.endMs < earliest || window.stepMs === 0) return undefined;
  const stepsLost = Math.ceil((earliest - window.startMs) / window.stepMs);
  const startMs = window.startMs + stepsLost * window.stepMs;
  return startMs > window.endMs ? undefined : { ...window, startMs };
}

/** `queriedMs`: the length of a range query, or the longest selector range of an instant query. */
export function checkQueryLength(queriedMs: number, limits: Limits): void {
  const limitMs = limits.maxTotalQueryLengthMs;
  if (limitMs <= 0 || queriedMs <= limitMs) return;
  throw badData(
    `the query covers ${queriedMs / 1000}s, more than the tenant's limit of ${limitMs / 1000}s: shorten its time range, or raise -query-frontend.max-total-query-length (err-mimir-max-total-query-length)`,
  );
}

/** The limit for one split, or for an unsplit query. */
export function checkPartialQueryLength(queriedMs: number, limits: Limits): void {
  const limitMs = limits.maxPartialQueryLengthMs;
  if (limitMs <= 0 || queriedMs <= limitMs) return;
  throw new OpError(
    "max-query-length",
    `the query, after any splitting, covers ${queriedMs / 1000}s, more than the tenant's limit of ${limitMs / 1000}s: shorten its time range, or raise -querier.max-partial-query-length (err-mimir-max-query-length)`,
  );
}

export function checkExpressionSize(sizeBytes: number, limits: Limits): void {
  const limitBytes = limits.maxQueryExpressionSizeBytes;
  if (limitBytes <= 0 || sizeBytes <= limitBytes) return;
  throw badData(
    `the query expression has ${sizeBytes} bytes, more than the tenant's limit of ${limitBytes}: shorten it, or raise -query-frontend.max-query-expression-size-bytes (err-mimir-max-query-expression-size-bytes)`,
  );
}

/** The allowed range of a labels or series request; undefined if empty. */
export function labelsWindow(
  request: { readonly startMs: number; readonly endMs: number },
  limits: Limits,
  nowMs: number,
): { minTimeMs: number; maxTimeMs: number } | undefined {
  let minTimeMs = Math.max(request.startMs, earliestMs(limits, nowMs));
  if (limits.maxLabelsQueryLengthMs > 0) {
    const end = request.endMs === TIME_MAX_MS ? nowMs : request.endMs;
    minTimeMs = Math.max(minTimeMs, end - limits.maxLabelsQueryLengthMs);
  }
  return minTimeMs > request.endMs ? undefined : { minTimeMs, maxTimeMs: request.endMs };
}
