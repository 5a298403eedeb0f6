/**
 * The querier's side of PromQL: text to plan, plan and data to a worker's job, a worker's answer back. The only file of
 * this folder that knows how src/promql says things.
 */
import { OpError } from "../base/errors.ts";
import { newStopFlag } from "../base/stop-flag.ts";
import type { Limits } from "../model/limits.ts";
import type { Matcher } from "../model/matchers.ts";
import type { Expr } from "../promql/ast.ts";
import type { EvaluateLimits } from "../promql/budget.ts";
import { nearbyMs, withSurroundings } from "../promql/dedup/surroundings.ts";
import { type ExplainedPlan, explainPlan } from "../promql/explain.ts";
import { explainText } from "../promql/explain-text.ts";
import { type ParseOptions, parseExpr } from "../promql/parser.ts";
import { checkSubqueries } from "../promql/plan/memory.ts";
import type { SelectorPlan } from "../promql/plan/reads.ts";
import type { TimeSlice } from "../promql/plan/sliceable.ts";
import { planQuery, type QueryOptions, type QueryPlan, type WholeRange } from "../promql/plan.ts";
import { parseSeriesSelector } from "../promql/series-selector.ts";
import type { QueryAnswer, QueryJob, QuerySuccess } from "../promql/worker.ts";
import type { EncodedSeriesSet } from "../storage/encoded-series.ts";
import { invalidParameter } from "./parameters.ts";
import type { QueryRequest } from "./query-service.ts";
import type { QueryWindow } from "./query-window.ts";

export interface EvaluationOptions extends Pick<QueryOptions, "autoResolutionMaxMs" | "lacksRaw"> {
  readonly lookbackMs: number;
  readonly samplesMax: number;
  readonly defaultSubqueryStepMs: number;
  readonly delayedNameRemoval: boolean;
  /** Series that differ in these alone are one. */
  readonly replicaLabels: readonly string[];
  /** Of downsampled data; undefined: `auto`. */
  readonly resolutionMaxMs: number | undefined;
  /** Of a piece of a query. */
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

export interface Explanation {
  readonly plan: ExplainedPlan;
  /** The same for people. */
  readonly text: string;
  /** As the plan's reads. */
  readonly selectors: readonly SelectorPlan[];
}

export function explained(query: QueryPlan): Explanation {
  const plan = explainPlan(query);
  return { plan, text: explainText(plan), selectors: query.selectors };
}

/** What to select where replicas are to be merged: all labels tell them apart, and the time around says which one to take. */
export function withReplicas({
  matchers,
  minTimeMs,
  maxTimeMs,
  hints,
}: SelectorPlan): SelectorPlan {
  return {
    matchers,
    ...withSurroundings({ minTimeMs, maxTimeMs }, nearbyMs(hints)),
    hints: { ...hints, newestOnly: undefined },
  };
}

const LIMIT_RESOLUTIONS_MS = { auto: undefined, "0s": 0, "5m": 300_000, "1h": 3_600_000 } as const;

/** The coarsest data that a query reads: as the request has it, or else the tenant. */
export function resolutionMaxMs(
  asked: number | "auto" | undefined,
  limits: Limits,
): number | undefined {
  if (asked === undefined) return LIMIT_RESOLUTIONS_MS[limits.queryMaxSourceResolution];
  return asked === "auto" ? undefined : asked;
}

/** The tree of a query that is not going to be asked. Throws as `planned` does. */
export function parsedQuery(query: string, limits: Limits): Expr {
  return refusing(
    (reason) => invalidParameter("query", reason),
    () => parseExpr(query, parseOptions(limits)),
  );
}

/** The selectors of `match[]` parameters. `refuse` makes the error of the endpoint out of what is wrong with one. */
export function parseMatcherSets(
  selectors: readonly string[],
  refuse: (reason: string) => OpError,
): Matcher[][] {
  return selectors.map((selector) => parseSeriesSelector(selector, refuse));
}

function refusing<Result>(refuse: (reason: string) => OpError, run: () => Result): Result {
  try {
    return run();
  } catch (error) {
    if (error instanceof OpError && error.code === "bad-data") throw refuse(error.message);
    throw error;
  }
}

/** The sets stand in the order of the plan's selectors. */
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

/** Takes the answer of src/promql/worker.ts apart: a failure there is a value. Undefined: the query needs finer data. */
export function readAnswer(answer: QueryAnswer): QuerySuccess | undefined {
  if (answer.ok) return answer;
  if (answer.kind === "needs-finer-data") return undefined;
  // A bug or corrupt data: not for the eyes of the client, and logged as an error where it is answered.
  if (answer.kind === "internal") throw new Error(answer.message);
  throw new OpError(answer.kind, answer.message);
}

function evaluateLimits(limits: Limits, { samplesMax }: EvaluationOptions): EvaluateLimits {
  return { samplesMax, memoryBytesMax: limits.maxEstimatedMemoryConsumptionPerQueryBytes };
}

/** Prometheus' name for arithmetic in durations, which stands in the same list as experimental functions. */
const DURATION_EXPRESSIONS = "promql-duration-expr";

export function parseOptions({
  enabledPromqlExperimentalFunctions: enabled,
}: Limits): ParseOptions {
  return {
    experimentalFunctions: enabled,
    durationExpressions: enabled.includes("all") || enabled.includes(DURATION_EXPRESSIONS),
  };
}

function engineOptions(
  options: EvaluationOptions,
): Omit<QueryOptions, "startMs" | "endMs" | "stepMs"> {
  return {
    lookbackMs: options.lookbackMs,
    subqueryStepMs: options.defaultSubqueryStepMs,
    delayedNameRemoval: options.delayedNameRemoval,
    replicaLabels: options.replicaLabels,
    resolutionMaxMs: options.resolutionMaxMs,
    autoResolutionMaxMs: options.autoResolutionMaxMs,
    lacksRaw: options.lacksRaw,
    whole: options.whole,
    slice: options.slice,
  };
}
