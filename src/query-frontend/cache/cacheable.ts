/** Finds the cacheable steps of a query: those that read no samples that may still change. */

import { maxOf, minOf } from "../../base/arrays.ts";
import type { TimeRange } from "../../base/time-range.ts";
import { type QueryPlan, readTimes } from "../../promql/plan/plan.ts";
import type { QueryWindow } from "../../query/window.ts";

/** The range of samples that the window's steps read; undefined if they read none. */
export function readRange(plan: QueryPlan, window: QueryWindow): TimeRange | undefined {
  const reads = readTimes(plan, window);
  if (reads.length === 0) return undefined;
  return {
    minTimeMs: minOf(reads.map(({ minTimeMs }) => minTimeMs)),
    maxTimeMs: maxOf(reads.map(({ maxTimeMs }) => maxTimeMs)),
  };
}

/**
 * The steps that read only samples within `range`, allowing for range selectors, offsets,
 * subqueries and `@`; undefined if there are none. May drop a few steps too many.
 */
export function cacheableWindow(
  plan: QueryPlan,
  window: QueryWindow,
  range: TimeRange,
): QueryWindow | undefined {
  const { stepMs } = window;
  let { startMs, endMs } = window;
  // Usually one pass suffices. Subqueries move in jumps and `@` never, so the stride doubles.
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
