import { OpError } from "../../base/errors.ts";
import type { QueryKernel } from "../../kernel/host/query-kernel.ts";
import { isDistinctWithoutNames } from "../plan/distinct.ts";
import type { Grid } from "../plan/grid.ts";
import { isOrdered } from "../plan/order.ts";
import type { QueryPlan } from "../plan/plan.ts";
import type { PointGroups } from "../points/point-groups.ts";
import type { Aggregate, Call, Expr, VectorSelector } from "../syntax/ast.ts";
import type { Annotations } from "./annotations.ts";
import type { Attempt } from "./attempt.ts";
import type { QueryBudget } from "./budget.ts";
import { DuplicateGuard, HashedDuplicateGuard, SeriesMerger } from "./duplicates.ts";
import type { Group } from "./group.ts";
import { floatsOf } from "./histogram-steps.ts";
import type { LabelLifetimes } from "./label-lifetimes.ts";
import { labelOrder } from "./label-order.ts";
import type { LabelSet, LabelTable } from "./label-table.ts";
import { copySeries, type Emit, relabelled, type Series } from "./series.ts";
import { SeriesList } from "./series-list.ts";
import type { SeriesReader } from "./set-reader.ts";

/** What operators see of the evaluation that they are a part of. */
export interface EvalContext {
  readonly plan: QueryPlan;
  readonly kernel: QueryKernel;
  readonly annotations: Annotations;
  readonly budget: QueryBudget;
  readonly attempt: Attempt;
  readonly labels: LabelTable;
  readonly lifetimes: LabelLifetimes;
  /** Set where a shard or slice cannot give its part of the result, so that the query is evaluated whole. */
  needsWhole: boolean;
  /** The reader leaves out the series of OTLP points. */
  readerOf(selector: VectorSelector): SeriesReader;
  /** Undefined if the selector has found no OTLP points. `overPoints` evaluates them. */
  pointsOf(selector: VectorSelector): PointGroups | undefined;
  /** It has the selectors of OTLP points that a running subquery collects. */
  readonly subqueryWindows: Map<VectorSelector, SubqueryWindows>;
  /** While `run` runs, the selector's reader is what `narrow` makes of it. */
  withNarrowedReader<Result>(selector: VectorSelector, narrow: Narrow, run: () => Result): Result;
  /** Pushes the series of an instant vector expression. */
  vector(expr: Expr, grid: Grid, emit: Emit): void;
  /** The times, in seconds, of the samples that a selector finds. */
  sampleTimes(selector: VectorSelector, grid: Grid, emit: Emit): void;
  /** Values of a scalar expression, one per step. */
  scalar(expr: Expr, grid: Grid): Float64Array;
  /** False if the query is evaluated in shards or slices. */
  readonly isWhole: boolean;
  /** As `gather` finds them, unless they were gathered elsewhere. */
  groupsOf(expr: Aggregate | Call, gather: () => readonly Group[]): readonly Group[];
  /** Of which topk and the like choose: as `gather` finds them, unless they were looked for elsewhere. */
  candidatesOf(expr: Aggregate, gather: () => SeriesList): SeriesList;
}

export interface SubqueryWindows {
  /** Each grid has the steps at which the selector is evaluated for one window of the subquery. */
  readonly grids: readonly Grid[];
  /** The selector adds each window that disagrees with those before it. The evaluation is then void, and is repeated in parts. */
  readonly splits: Set<number>;
}

export type Narrow = (reader: SeriesReader) => SeriesReader;

export function executionError(message: string): OpError<"execution"> {
  return new OpError("execution", message);
}

export function notImplemented(name: string): OpError<"not-implemented"> {
  return new OpError("not-implemented", `not implemented: ${name}`);
}

/** Passes on only the floats of each series. */
export function ignoringHistograms(emit: Emit, onHistograms?: (steps: Uint8Array) => void): Emit {
  return (series) => {
    const floats = floatsOf(series, onHistograms);
    if (floats !== undefined) emit(floats);
  };
}

/** Runs `use` on all series of an expression, held in memory for that long. `listed` is faster for many series. */
export function withMaterialized<Result>(
  context: EvalContext,
  expr: Expr,
  grid: Grid,
  use: (series: Series[]) => Result,
): Result {
  const all: Series[] = [];
  context.vector(expr, grid, (series) => {
    context.budget.holdSeries(series);
    all.push(copySeries(series));
  });
  const result = use(all);
  for (const series of all) context.budget.releaseSeries(series);
  return result;
}

/** All series of an expression, for the caller to release. Rows are held whole, whatever is present in them. */
export function listed(
  context: EvalContext,
  expr: Expr,
  grid: Grid,
  filter: (emit: Emit) => Emit = (emit) => emit,
): SeriesList {
  const list = new SeriesList(grid.count);
  const keep: Emit = (series) => {
    context.budget.holdSeries(series);
    list.push(series);
  };
  context.vector(expr, grid, filter(keep));
  return list;
}

/** Whether the order in which `expr` emits its series is part of the result. Never in a range query or a subquery. */
export function keepsOrder({ plan }: EvalContext, expr: Expr, grid: Grid): boolean {
  return plan.isInstant && grid === plan.grid && isOrdered(expr);
}

/** Indexes of series that come from `expr`: in its own order if it has one, and else by labels, because storage has no fixed order. */
export function inputOrder(
  context: EvalContext,
  expr: Expr,
  grid: Grid,
  all: { readonly labels: readonly LabelSet[] },
): Int32Array {
  if (!keepsOrder(context, expr, grid)) return labelOrder(context.labels, all.labels);
  return Int32Array.from(all.labels.keys());
}

/** Pushes the series of `expr` in `inputOrder`. */
export function emitInOrder(context: EvalContext, expr: Expr, grid: Grid, emit: Emit): void {
  if (keepsOrder(context, expr, grid)) {
    context.vector(expr, grid, emit);
    return;
  }
  const all = listed(context, expr, grid);
  all.emitTo(emit, labelOrder(context.labels, all.labels));
  all.release(context.budget);
}

/** Like `listed`, in `inputOrder`. */
export function listedInOrder(context: EvalContext, expr: Expr, grid: Grid): SeriesList {
  const list = new SeriesList(grid.count);
  emitInOrder(context, expr, grid, (series) => {
    context.budget.holdSeries(series);
    list.push(series);
  });
  return list;
}

export function stepTimesMs(grid: Grid): Float64Array {
  const times = new Float64Array(grid.count);
  for (let s = 0; s < times.length; s++) times[s] = grid.startMs + s * grid.stepMs;
  return times;
}

/**
 * Passes series on without their metric names. Without delayed name removal two series may become equal by that:
 * then they are gathered and merged, which is where Prometheus finds duplicate label sets. The caller keeps no label set.
 */
export function droppingNames(
  context: EvalContext,
  input: Expr,
  emit: Emit,
): { emit: Emit; finish: () => void } {
  if (context.plan.options.delayedNameRemoval) {
    context.lifetimes.stream();
    return { emit: (series) => emit(relabelled(series, series.labels, true)), finish: () => {} };
  }
  const { dropMetadata } = context.labels;
  const drop = (series: Series): Series =>
    relabelled(series, dropMetadata(series.labels), series.dropName);
  if (isDistinctWithoutNames(input)) {
    context.lifetimes.stream();
    return { emit: (series) => emit(drop(series)), finish: () => {} };
  }
  const merger = new SeriesMerger(context.budget);
  return {
    emit: (series) => merger.add(drop(series)),
    finish: () => merger.emitTo(emit),
  };
}

/** Passes on series that may have equal labels. They become one series, or an error if they have a step in common. The caller keeps no label set. */
export function mergingEquals(
  { attempt, budget, labels, lifetimes }: EvalContext,
  grid: Grid,
  emit: Emit,
): { emit: Emit; finish: () => void } {
  if (attempt.mergesSeries && grid.count > 1) {
    const merger = new SeriesMerger(budget);
    return { emit: (series) => merger.add(series), finish: () => merger.emitTo(emit) };
  }
  const guard = lifetimes.stream() ? new HashedDuplicateGuard(labels) : new DuplicateGuard();
  const checked: Emit = (series) => {
    try {
      guard.check(series.labels);
    } catch (error) {
      attempt.mergesSeries ||= grid.count > 1;
      throw error;
    }
    emit(series);
  };
  return { emit: checked, finish: () => {} };
}
