/**
 * Where a range query is cut. Pieces end before multiples of an interval (midnight, UTC), whatever the query begins with, so that tomorrow's
 * query has the same ones. Pure functions.
 */
import { type Expr, inputsOf } from "../../promql/syntax/ast.ts";
import type { PlannedQuery } from "../../query/planned-query.ts";
import type { QueryRequest } from "../../query/service.ts";
import type { QueryWindow } from "../../query/window.ts";

/** Each split is planned again. */
const QUERY_MAX_LENGTH = 16_384;

/**
 * Whether the answer to a step is the same whatever other steps are asked for. Not so
 *   - with info(), which looks for labels by those that any series of the whole query has;
 *   - with delayed name removal: the first step of a series decides whether it loses its name, and no two series of the whole query may
 *     become equal by that.
 */
export function isSplittable({ request, plan, isWithinLookback }: PlannedQuery): boolean {
  if (request.stepMs === 0 || request.query.length > QUERY_MAX_LENGTH) return false;
  return isWithinLookback && !plan.options.delayedNameRemoval && !callsInfo(plan.expr);
}

function callsInfo(expr: Expr): boolean {
  return (expr.kind === "call" && expr.name === "info") || inputsOf(expr).some(callsInfo);
}

/**
 * A query bypasses the results cache if it is shorter than a split and less than half of it is older than `cacheableMs`: validating the
 * cached part would take as long as evaluating it. With an offset or `@` a step may read any time, so those never bypass it.
 */
export function bypassesCache(
  { query, startMs, endMs }: QueryRequest,
  cacheableMs: number,
  intervalMs: number,
): boolean {
  const isMostlyNew = cacheableMs - startMs < endMs - cacheableMs;
  return endMs - startMs < intervalMs && isMostlyNew && !/offset|@/i.test(query);
}

/** A longer query has longer pieces, so that no setting makes a thousand of them. */
const SPLITS_MAX = 128;

export interface Split extends QueryWindow {
  /** Which interval it lies in, counted from 1970. */
  readonly interval: number;
}

/**
 * The configured interval, doubled until there are few enough pieces, and none reads much more than its own time: pieces of a day would
 * each read the month of `rate(m[30d])`.
 *
 * `spanMs`: how much time a single step reads.
 */
export function intervalFor(window: QueryWindow, configuredMs: number, spanMs: number): number {
  const leastMs = Math.max((window.endMs - window.startMs) / SPLITS_MAX, spanMs);
  let intervalMs = configuredMs;
  while (intervalMs < leastMs) intervalMs *= 2;
  return intervalMs;
}

/** All steps of the window, each in the piece of its interval. Intervals without a step have none. */
export function splitWindow({ startMs, endMs, stepMs }: QueryWindow, intervalMs: number): Split[] {
  const splits: Split[] = [];
  for (let fromMs = startMs; fromMs <= endMs; ) {
    const interval = Math.floor(fromMs / intervalMs);
    const lastMs = Math.min(endMs, (interval + 1) * intervalMs - 1);
    const steps = Math.floor((lastMs - fromMs) / stepMs);
    const toMs = fromMs + steps * stepMs;
    splits.push({ startMs: fromMs, endMs: toMs, stepMs, interval });
    fromMs = toMs + stepMs;
  }
  return splits;
}
