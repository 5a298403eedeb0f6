/** Which steps of a query may be kept: those that look at nothing that may still change by itself. Pure functions. */
import { maxOf, minOf } from "../../base/arrays.ts";
import { type QueryPlan, readTimes } from "../../promql/plan/plan.ts";
import type { QueryWindow } from "../../query/window.ts";

/** Inclusive bounds. */
export interface TimeRange {
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
}

/** When the samples lie that the steps of a window look at; undefined: they look at none. */
export function readRange(plan: QueryPlan, window: QueryWindow): TimeRange | undefined {
  const reads = readTimes(plan, window);
  if (reads.length === 0) return undefined;
  return {
    minTimeMs: minOf(reads.map(({ minTimeMs }) => minTimeMs)),
    maxTimeMs: maxOf(reads.map(({ maxTimeMs }) => maxTimeMs)),
  };
}

/**
 * The steps of the window that look at samples of the range only; undefined if there are none. Ranges, offsets, subqueries and `@` count as
 * what they read. May leave out a few steps more.
 */
export function cacheableWindow(
  plan: QueryPlan,
  window: QueryWindow,
  range: TimeRange,
): QueryWindow | undefined {
  const { stepMs } = window;
  let { startMs, endMs } = window;
  // What moves with the steps is inside after so many of them. Subqueries move in leaps, and `@` never: then it takes longer strides.
  for (let stride = 1; startMs <= endMs; stride *= 2) {
    const reads = readRange(plan, { startMs, endMs, stepMs });
    if (reads === undefined) return undefined;
    const earlyMs = Math.max(0, range.minTimeMs - reads.minTimeMs);
    const lateMs = Math.max(0, reads.maxTimeMs - range.maxTimeMs);
    if (earlyMs === 0 && lateMs === 0) return { startMs, endMs, stepMs };
    startMs += Math.ceil(earlyMs / stepMs) * stride * stepMs;
    endMs -= Math.ceil(lateMs / stepMs) * stride * stepMs;
  }
  return undefined;
}
