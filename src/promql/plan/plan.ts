import { maxOf } from "../../base/arrays.ts";
import { must } from "../../base/assert.ts";
import { OpError } from "../../base/errors.ts";
import { dedupMarginMs, withDedupMargin } from "../dedup/margin.ts";
import type { Expr, VectorSelector } from "../syntax/ast.ts";
import { valueType } from "../syntax/signatures.ts";
import { folded } from "./fold.ts";
import { type Grid, queryGrid } from "./grid.ts";
import {
  joinedReads,
  type ReadPart,
  type SelectorPlan,
  type SelectorUse,
  separateReads,
} from "./reads.ts";
import { resolved, usesBounds } from "./resolve.ts";
import { selectorUses } from "./selector-uses.ts";
import { type QueryPart, shardableParts } from "./shardable.ts";
import { type SharedExpr, sharedExprs } from "./shared.ts";
import { sliceableParts, sliced, type TimeSlice } from "./sliceable.ts";

export interface QueryOptions {
  readonly startMs: number;
  /** Equal to `startMs` for an instant query. */
  readonly endMs: number;
  /** 0: an instant query. */
  readonly stepMs: number;
  readonly lookbackMs: number;
  /** Resolution of `[1h:]`: Prometheus' evaluation interval. */
  readonly subqueryStepMs: number;
  /** Metric names are dropped at the end of the query (Prometheus' promql-delayed-name-removal), not by each function. */
  readonly delayedNameRemoval: boolean;
  /**
   * Series that differ in these labels only are what the replicas of a Prometheus pair saw of one series, and count as one. Whoever
   * selects leaves out no labels then, and has the samples around them too (`withDedupMargin`).
   */
  readonly replicaLabels?: readonly string[];
  /** The coarsest downsampled data that may be read, as the request wants it. Absent: samples, wherever they are left. */
  readonly resolutionMaxMs?: number | undefined;
  /** The storage had only downsampled data for part of the time. */
  readonly lacksRaw?: boolean | undefined;
  /** Absent: this is no piece of another query. */
  readonly whole?: WholeRange | undefined;
  /** Of an instant query: its sliceable parts are about this slice of their ranges. */
  readonly slice?: TimeSlice | undefined;
}

/** The range query that a piece belongs to: `start()`, `end()`, `range()` and the choice of downsampled data are that one's. */
export interface WholeRange {
  readonly startMs: number;
  readonly endMs: number;
}

export interface QueryPlan {
  readonly expr: Expr;
  readonly options: QueryOptions;
  readonly isInstant: boolean;
  /** `@ start()` or `@ end()` stands in it: the same steps of a query with other bounds answer something else. */
  readonly usesBounds: boolean;
  readonly grid: Grid;
  /** What has to be read from the storage before the evaluation. */
  readonly selectors: readonly SelectorPlan[];
  /** Which of that a selector of the tree looks at. */
  readonly parts: ReadonlyMap<VectorSelector, ReadPart>;
  /** Expressions that stand in the query more than once. */
  readonly shared: ReadonlyMap<Expr, SharedExpr>;
}

/** What can be left out without changing any answer; tests do. */
export interface PlanPasses {
  readonly foldsConstants: boolean;
  readonly joinsReads: boolean;
  readonly sharesResults: boolean;
}

const ALL_PASSES: PlanPasses = { foldsConstants: true, joinsReads: true, sharesResults: true };

/** Throws OpError "bad-data" if the expression cannot be asked over a range. */
export function planQuery(query: Expr, options: QueryOptions, passes = ALL_PASSES): QueryPlan {
  const { startMs, endMs, stepMs } = options;
  const isInstant = stepMs === 0;
  if (!isInstant) refuseRanges(query);
  const grid = queryGrid(startMs, endMs, stepMs);
  const complete = resolved(query, { ...options, ...options.whole });
  const whole = passes.foldsConstants ? folded(complete) : complete;
  const { slice } = options;
  const expr = slice === undefined ? whole : sliced(whole, slice);
  const ownUses = usesOf(expr, whole, grid, options);
  const uses = slice === undefined ? ownUses : ownUses.map(withEveryLabel);
  const reads = passes.joinsReads ? joinedReads(uses) : separateReads(uses);
  const shared = passes.sharesResults ? sharedExprs(expr, grid, reads.parts) : new Map();
  return {
    expr,
    options,
    isInstant,
    usesBounds: usesBounds(query),
    grid,
    ...reads,
    shared,
  };
}

/** What can be evaluated elsewhere, for shards of the series or for slices of the time. */
export function queryParts({ expr, grid, options }: QueryPlan): readonly QueryPart[] {
  return options.slice === undefined ? shardableParts(expr, grid) : sliceableParts(expr, grid);
}

/** When the samples lie that a planned query reads for a part of its steps; one entry for each selector. */
export function readTimes(
  { expr, options, selectors }: QueryPlan,
  { startMs, endMs }: WholeRange,
): readonly Pick<SelectorPlan, "minTimeMs" | "maxTimeMs">[] {
  const uses = selectorUses(expr, queryGrid(startMs, endMs, options.stepMs), options);
  if ((options.replicaLabels ?? []).length === 0) return uses;
  const nearMs = maxOf(selectors.map(({ hints }) => dedupMarginMs(hints)));
  return uses.map((use) => withDedupMargin(use, nearMs));
}

/** By which a series of one slice is found in the others. */
function withEveryLabel(use: SelectorUse): SelectorUse {
  const { labelsWanted: _, ...everyLabel } = use;
  return everyLabel;
}

/** A piece chooses downsampled data as the whole query does. */
function usesOf(
  expr: Expr,
  whole: Expr,
  grid: Grid,
  options: QueryOptions,
): readonly SelectorUse[] {
  const uses = selectorUses(expr, grid, options);
  if (options.whole === undefined) return uses;
  const { startMs, endMs } = options.whole;
  const ofWhole = selectorUses(whole, queryGrid(startMs, endMs, options.stepMs), options);
  return uses.map((use, i) => ({ ...use, hints: must(ofWhole[i], "the same selectors").hints }));
}

function refuseRanges(expr: Expr): void {
  const type = valueType(expr);
  if (type !== "string" && type !== "matrix") return;
  const name = type === "matrix" ? "range vector" : type;
  throw new OpError(
    "bad-data",
    `invalid expression type ${JSON.stringify(name)} for range query, must be Scalar or instant Vector`,
  );
}
