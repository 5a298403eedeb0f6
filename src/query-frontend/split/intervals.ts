/** Splits range queries at multiples of an interval, so overlapping ones share cache entries. */

import { type Expr, inputsOf } from "../../promql/syntax/ast.ts";
import { functionInfo } from "../../promql/syntax/functions.ts";
import type { PlannedQuery } from "../../query/planned-query.ts";
import type { QueryRequest } from "../../query/service.ts";
import type { QueryWindow } from "../../query/window.ts";

/** Each split is planned again. */
const QUERY_MAX_LENGTH = 16_384;

/**
 * Whether each step's result is independent of the other steps. It is not with info(), which looks
 * up labels by the series of the whole query, nor with delayed name removal, where a series' first
 * step decides its name and duplicates are checked across the whole query.
 */
export function isSplittable({ request, plan, isWithinLookback }: PlannedQuery): boolean {
  if (request.stepMs === 0 || request.query.length > QUERY_MAX_LENGTH) return false;
  return isWithinLookback && !plan.options.delayedNameRemoval && hasIndependentSteps(plan.expr);
}

function hasIndependentSteps(expr: Expr): boolean {
  if (expr.kind === "call" && !functionInfo(expr.name).splittable) return false;
  return inputsOf(expr).every(hasIndependentSteps);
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

/** Longer queries get longer splits. */
const SPLITS_MAX = 128;

export interface Split extends QueryWindow {
  /** Index of its interval since the Unix epoch. */
  readonly interval: number;
}

/**
 * Doubles the configured interval until there are few enough splits and it covers `spanMs`, the
 * time that one step reads: daily splits of `rate(m[30d])` would each read a month.
 */
export function intervalFor(window: QueryWindow, configuredMs: number, spanMs: number): number {
  const leastMs = Math.max((window.endMs - window.startMs) / SPLITS_MAX, spanMs);
  let intervalMs = configuredMs;
  while (intervalMs < leastMs) intervalMs *= 2;
  return intervalMs;
}

/** One split per interval that contains a step. */
export function splitWindow({ startMs, endMs, stepMs }: QueryWindow, intervalMs: number): Split[] {
  const splits: Split[] = [];
  for (let fromMs = startMs; fromMs <= endMs;) {
    const interval = Math.floor(fromMs / intervalMs);
    const lastMs = Math.min(endMs, (interval + 1) * intervalMs - 1);
    const steps = Math.floor((lastMs - fromMs) / stepMs);
    const toMs = fromMs + steps * stepMs;
    splits.push({ startMs: fromMs, endMs: toMs, stepMs, interval });
    fromMs = toMs + stepMs;
  }
  return splits;
}
