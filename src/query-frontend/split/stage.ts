/** Decides whether a range query is split by interval, and admits it with all its splits. */
import type { QuerierOptions } from "../../query/options.ts";
import { type PlannedQuery, planRequest } from "../../query/planned-query.ts";
import type { QueryQueue } from "../../query/queue.ts";
import { readRange } from "../cache/cacheable.ts";
import type { FrontendCacheMetrics } from "../metrics.ts";
import type { Splits, Stage } from "../stage.ts";
import { bypassesCache, intervalFor, isSplittable, splitWindow } from "./intervals.ts";

export interface SplitOptions extends QuerierOptions {
  /** 0: queries are neither split nor cached. */
  readonly splitIntervalMs: number;
}

export function splitStage(
  options: SplitOptions,
  queue: QueryQueue,
  metrics: FrontendCacheMetrics | undefined,
): Stage {
  const { splitIntervalMs } = options;
  return async (query, next) => {
    const { tenant, request, limits, nowMs, signal, stats } = query;
    if (request.stepMs === 0 || splitIntervalMs <= 0) return await next(query);
    if (bypassesCache(request, nowMs - limits.maxCacheFreshnessMs, splitIntervalMs)) {
      metrics?.attempted.inc();
      metrics?.skipped.inc({ reason: "small" });
      return await next(query);
    }
    const planned = planRequest(request, limits, options, nowMs);
    if (!isSplittable(planned)) return await next(query);
    const timeoutMs = Math.min(options.timeoutMs, request.timeoutMs ?? Infinity);
    const splits = { ...splitsOf(planned, splitIntervalMs), timeoutMs };
    return await queue.run(
      { tenant, signal: signal, timeoutMs: request.timeoutMs, stats },
      (deadline) => {
        query.memory.onEviction(deadline.fail);
        return deadline.race(next({ ...query, signal: deadline.signal, splits }));
      },
    );
  };
}

function splitsOf(planned: PlannedQuery, configuredMs: number): Omit<Splits, "timeoutMs"> {
  const { window, plan } = planned;
  const step = readRange(plan, { ...window, endMs: window.startMs });
  const spanMs = step === undefined ? 0 : step.maxTimeMs - step.minTimeMs;
  const intervalMs = intervalFor(window, configuredMs, spanMs);
  return { planned, intervalMs, windows: splitWindow(window, intervalMs) };
}
