/** Builds the job for a worker thread and unwraps its result. */

import { OpError } from "../base/errors.ts";
import { newStopFlag } from "../base/stop-flag.ts";
import type { Limits } from "../model/limits.ts";
import { dedupMarginMs, withDedupMargin } from "../promql/dedup/margin.ts";
import type { QueryAnswer, QueryJob, QuerySuccess } from "../promql/engine/worker.ts";
import type { SelectorPlan } from "../promql/plan/reads.ts";
import {
  type EvaluationOptions,
  engineOptions,
  evaluateLimits,
  parseOptions,
} from "../query/planning.ts";
import type { QueryRequest } from "../query/service.ts";
import type { QueryWindow } from "../query/window.ts";
import { type EncodedSeriesSet, transferList } from "../storage/encoded-series.ts";

/** Widens a selector for deduplication, which needs all labels and a time margin. */
export function withReplicas({
  matchers,
  minTimeMs,
  maxTimeMs,
  hints,
}: SelectorPlan): SelectorPlan {
  return {
    matchers,
    ...withDedupMargin({ minTimeMs, maxTimeMs }, dedupMarginMs(hints)),
    hints: { ...hints, newestOnly: undefined },
  };
}

/** `sets` are in the order of the plan's selectors. */
export function jobFor(
  { query, shard, slice, given }: QueryRequest,
  window: QueryWindow,
  sets: readonly EncodedSeriesSet[],
  limits: Limits,
  options: EvaluationOptions,
): QueryJob {
  const { startMs, endMs, stepMs } = window;
  return {
    query,
    isPart: given === undefined && (shard ?? slice) !== undefined,
    given,
    startMs,
    endMs,
    stepMs,
    ...engineOptions(options),
    ...parseOptions(limits),
    limits: { ...evaluateLimits(limits, options), stop: newStopFlag() },
    sets,
  };
}

export function queryJobBuffers({ sets }: QueryJob): ArrayBuffer[] {
  return sets.flatMap((set) => transferList(set));
}

/** Throws the worker's failure, if any. */
export function unwrapResult(result: QueryAnswer): QuerySuccess {
  if (result.ok) return result;
  // A bug: logged, and hidden from the client.
  if (result.kind === "internal") throw new Error(result.message);
  throw new OpError(result.kind, result.message);
}
