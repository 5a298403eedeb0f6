/** Parses and plans queries with the API's options and errors. */

import { OpError } from "../base/errors.ts";
import { finish } from "../base/work.ts";
import type { Limits } from "../model/limits.ts";
import type { Matcher } from "../model/matchers.ts";
import type { EvaluateLimits } from "../promql/engine/budget.ts";
import { explainPlan } from "../promql/plan/explain.ts";
import { explainText } from "../promql/plan/explain-text.ts";
import { checkSubqueries } from "../promql/plan/memory.ts";
import {
  planQuery,
  type QueryOptions,
  type QueryPlan,
  type WholeRange,
} from "../promql/plan/plan.ts";
import type { TimeSlice } from "../promql/plan/sliceable.ts";
import type { Expr } from "../promql/syntax/ast.ts";
import { type ParseOptions, parseExpr } from "../promql/syntax/parser.ts";
import { parseSelectors } from "../promql/syntax/series-selector.ts";
import { invalidParameter } from "./errors.ts";
import { enabledExperiments } from "./experiments.ts";
import type { Explanation } from "./service.ts";
import type { QueryWindow } from "./window.ts";

export interface EvaluationOptions extends Pick<QueryOptions, "lacksRaw"> {
  readonly lookbackMs: number;
  readonly samplesMax: number;
  readonly defaultSubqueryStepMs: number;
  readonly delayedNameRemoval: boolean;
  /** Series that differ only in these labels are deduplicated. */
  readonly replicaLabels: readonly string[];
  readonly resolutionMaxMs: number;
  /** The parent query's range, for a split. */
  readonly whole?: WholeRange | undefined;
  readonly slice?: TimeSlice | undefined;
}

/** Throws OpError "bad-data" with Prometheus' text and the position, or "not-implemented". */
export function planned(
  query: string,
  window: QueryWindow,
  limits: Limits,
  options: EvaluationOptions,
): QueryPlan {
  return refusing(
    (reason) => invalidParameter("query", reason),
    () => {
      const { startMs, endMs, stepMs } = window;
      const expr = parseExpr(query, parseOptions(limits));
      const plan = planQuery(expr, { startMs, endMs, stepMs, ...engineOptions(options) });
      checkSubqueries(plan, evaluateLimits(limits, options));
      return plan;
    },
  );
}

export function explained(query: QueryPlan): Explanation {
  const plan = explainPlan(query);
  return { plan, text: explainText(plan), selectors: query.selectors };
}

const LIMIT_RESOLUTIONS_MS = { auto: 0, "0s": 0, "5m": 300_000, "1h": 3_600_000 } as const;

/** The coarsest resolution to read: the request's, or else the tenant's. */
export function resolutionMaxMs(requested: number | "auto" | undefined, limits: Limits): number {
  if (requested === undefined) return LIMIT_RESOLUTIONS_MS[limits.queryMaxSourceResolution];
  return requested === "auto" ? 0 : requested;
}

/** Parses without planning. Throws like `planned`. */
export function parsedQuery(query: string, limits: Limits): Expr {
  return refusing(
    (reason) => invalidParameter("query", reason),
    () => parseExpr(query, parseOptions(limits)),
  );
}

/** Parses `match[]` parameters. `refuse` builds the endpoint's error. */
export function parseMatcherSets(
  selectors: readonly string[],
  refuse: (reason: string) => OpError,
): Matcher[][] {
  return finish(parseSelectors(selectors, refuse));
}

function refusing<Result>(refuse: (reason: string) => OpError, run: () => Result): Result {
  try {
    return run();
  } catch (error) {
    if (error instanceof OpError && error.code === "bad-data") throw refuse(error.message);
    throw error;
  }
}

export function evaluateLimits(limits: Limits, { samplesMax }: EvaluationOptions): EvaluateLimits {
  return { samplesMax, memoryBytesMax: limits.maxEstimatedMemoryConsumptionPerQueryBytes };
}

const SYNTAXES = new WeakMap<Limits, ParseOptions>();

export function parseOptions(limits: Limits): ParseOptions {
  return SYNTAXES.getOrInsertComputed(limits, syntaxOf);
}

function syntaxOf(limits: Limits): ParseOptions {
  return { experimentalFunctions: enabledExperiments(limits) };
}

export function engineOptions(
  options: EvaluationOptions,
): Omit<QueryOptions, "startMs" | "endMs" | "stepMs"> {
  return {
    lookbackMs: options.lookbackMs,
    subqueryStepMs: options.defaultSubqueryStepMs,
    delayedNameRemoval: options.delayedNameRemoval,
    replicaLabels: options.replicaLabels,
    resolutionMaxMs: options.resolutionMaxMs,
    lacksRaw: options.lacksRaw,
    whole: options.whole,
    slice: options.slice,
  };
}
