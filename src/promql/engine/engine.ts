import { assert } from "../../base/assert.ts";
import { type HistogramRecord, recordAt } from "../../kernel/host/histogram-row.ts";
import type { QueryKernel } from "../../kernel/host/query-kernel.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { overSamplesWithEdges } from "../functions/extended-ranges.ts";
import { overColumns, pointUse } from "../functions/range-functions.ts";
import { MergedGroups, PartialGroups } from "../partial/partial-groups.ts";
import { type Grid, windowEnds } from "../plan/grid.ts";
import { isOrdered } from "../plan/order.ts";
import { type QueryPlan, queryParts } from "../plan/plan.ts";
import { overPoints } from "../points/over-points.ts";
import { overSubqueryWindows } from "../points/subquery-windows.ts";
import type { Expr, MatrixSelector, Subquery } from "../syntax/ast.ts";
import { unwrapParens } from "../syntax/ast.ts";
import { valueType } from "../syntax/signatures.ts";
import { Attempt } from "./attempt.ts";
import type { EvaluateLimits, QueryBudget } from "./budget.ts";
import { DuplicateGuard } from "./duplicates.ts";
import { mergingEquals } from "./eval-context.ts";
import { Evaluator } from "./evaluator.ts";
import type { Group } from "./group.ts";
import { floatsOf } from "./histogram-steps.ts";
import { kept } from "./kept-arrays.ts";
import { byLabels, labelOrder } from "./label-order.ts";
import { type LabelSet, type LabelTable, NO_LABELS } from "./label-table.ts";
import { newValues } from "./rows.ts";
import { countPresent, type Emit, hasValue, relabelled, type Series } from "./series.ts";

export type ResultData =
  | { readonly kind: "scalar"; readonly timeMs: number; readonly value: number }
  | { readonly kind: "string"; readonly timeMs: number; readonly value: string }
  | VectorData
  /** Range query, sorted by labels. */
  | {
      readonly kind: "grid";
      readonly table: LabelTable;
      readonly grid: Grid;
      readonly series: readonly GridSeries[];
    }
  /** Range vector in an instant query: samples as they are stored. */
  | {
      readonly kind: "matrix";
      readonly table: LabelTable;
      readonly series: readonly MatrixSeries[];
    };

/** An instant vector, as columns in the order of the answer. */
export interface VectorData {
  readonly kind: "vector";
  readonly table: LabelTable;
  readonly timeMs: number;
  readonly labels: readonly LabelSet[];
  readonly values: Float64Array;
  /** By index, in place of the value. */
  readonly histograms: ReadonlyMap<number, HistogramRecord>;
}

export interface HistogramPoint {
  readonly timeMs: number;
  readonly record: HistogramRecord;
}

/** Points of a range query: values[i] stands at step steps[i] of the grid. */
export interface GridSeries {
  readonly labels: LabelSet;
  readonly steps: Uint32Array;
  readonly values: Float64Array;
  readonly histograms?: readonly HistogramPoint[];
}

export interface MatrixSeries {
  readonly labels: LabelSet;
  readonly timesMs: Float64Array;
  readonly values: Float64Array;
  readonly histograms?: readonly HistogramPoint[];
}

export interface QueryResult extends Outcome {
  readonly data: ResultData;
}

/** What an evaluation says besides its result. */
interface Outcome {
  readonly warnings: readonly string[];
  readonly infos: readonly string[];
  /** What there is room for while the result is used. */
  readonly budget: QueryBudget;
}

export interface RestResult extends Outcome {
  /** undefined: topk chooses between equal series, or histograms of different parts conflict. The query has to be evaluated whole. */
  readonly data: ResultData | undefined;
}

export interface PartResult extends Outcome {
  readonly table: LabelTable;
  readonly groups: readonly (readonly Group[])[];
  /** Its histograms conflict: the query has to be evaluated whole. */
  readonly needsWhole: boolean;
}

/**
 * Evaluates a planned query over the sets that its selectors asked for (one set per entry of `plan.selectors`, in
 * their order). Pure computation: no clock, no IO. Throws OpError "execution" (the query cannot be answered),
 * "not-implemented", or "corruption" (malformed chunks).
 */
export function evaluate(
  query: string,
  plan: QueryPlan,
  sets: readonly EncodedSeriesSet[],
  kernel: QueryKernel,
  limits: EvaluateLimits,
): QueryResult {
  return Attempt.run(kernel, (attempt) => {
    const evaluator = new Evaluator(query, plan, sets, kernel, limits);
    evaluator.attempt = attempt;
    return { data: evaluateData(evaluator), ...outcomeOf(evaluator) };
  });
}

/** The groups of each part of the query, made of one shard of the series or one slice of the time: `sets` have no others. */
export function evaluatePart(
  query: string,
  plan: QueryPlan,
  sets: readonly EncodedSeriesSet[],
  kernel: QueryKernel,
  limits: EvaluateLimits,
): PartResult {
  const evaluator = new Evaluator(query, plan, sets, kernel, limits);
  const partial = new PartialGroups(plan, evaluator.budget, evaluator.labels);
  evaluator.groups = partial;
  const parts = queryParts(plan);
  for (const { expr, grid } of parts) evaluator.vector(expr, grid, () => {});
  return {
    table: evaluator.labels,
    groups: parts.map(({ expr }) => partial.keptOf(expr)),
    needsWhole: evaluator.needsWhole,
    ...outcomeOf(evaluator),
  };
}

/** The rest of a query whose parts were evaluated before; `answers` has one for each shard or slice. */
export function evaluateRest(
  query: string,
  plan: QueryPlan,
  answers: readonly Uint8Array[],
  kernel: QueryKernel,
  limits: EvaluateLimits,
): RestResult {
  return Attempt.run(kernel, (attempt) => {
    const evaluator = new Evaluator(query, plan, [], kernel, limits);
    evaluator.attempt = attempt;
    const given = new MergedGroups(evaluator, answers);
    evaluator.groups = given;
    const data = evaluateData(evaluator);
    return { data: given.needsWhole ? undefined : data, ...outcomeOf(evaluator) };
  });
}

function outcomeOf({ annotations, budget }: Evaluator): Outcome {
  return { warnings: annotations.warnings(), infos: annotations.infos(), budget };
}

function evaluateData(evaluator: Evaluator): ResultData {
  const { plan, labels: table } = evaluator;
  const { expr, grid } = plan;
  const timeMs = grid.startMs;
  switch (valueType(expr)) {
    case "scalar": {
      const values = evaluator.scalar(expr, grid);
      if (plan.isInstant) return { kind: "scalar", timeMs, value: values[0]! };
      return {
        kind: "grid",
        table,
        grid,
        series: [{ labels: NO_LABELS, steps: allSteps(grid.count), values }],
      };
    }
    case "string": {
      const inner = unwrapParens(expr);
      assert(inner.kind === "string", "a string expression is a literal");
      return { kind: "string", timeMs, value: inner.value };
    }
    case "matrix":
      return { kind: "matrix", table, series: storedSamples(evaluator, unwrapParens(expr), grid) };
    case "vector":
      if (plan.isInstant) return instantVector(evaluator, expr, grid);
      return { kind: "grid", table, grid, series: gridSeries(evaluator, expr, grid) };
  }
}

/** Calls `keep` for each series of the result that has points, with its final labels. */
function forEachResult(
  evaluator: Evaluator,
  expr: Expr,
  grid: Grid,
  keep: (series: Series, labels: LabelSet, points: number) => void,
): void {
  const held: Emit = (series) => {
    const points = countPresent(series.present);
    if (points === 0) return;
    evaluator.budget.holdLabelled(points);
    evaluator.budget.holdHistograms(series.histograms);
    keep(series, series.labels, points);
  };
  if (!evaluator.plan.options.delayedNameRemoval) {
    evaluator.vector(expr, grid, held);
    return;
  }
  const { dropMetadata } = evaluator.labels;
  const merging = mergingEquals(evaluator, grid, held);
  evaluator.vector(expr, grid, (series) => {
    if (!hasValue(series.present)) return;
    merging.emit(series.dropName ? relabelled(series, dropMetadata(series.labels), true) : series);
  });
  merging.finish();
}

function instantVector(evaluator: Evaluator, expr: Expr, grid: Grid): VectorData {
  const table = evaluator.labels;
  const sets: LabelSet[] = [];
  const numbers: number[] = [];
  const records = new Map<number, HistogramRecord>();
  forEachResult(evaluator, expr, grid, (series, labels) => {
    const record = recordAt(series.histograms, 0);
    if (record !== undefined) records.set(sets.length, record);
    sets.push(labels);
    numbers.push(series.values[0]!);
  });
  const order = isOrdered(expr) ? undefined : labelOrder(table, sets);
  const labels = sets.slice();
  const values = new Float64Array(sets.length);
  const histograms = new Map<number, HistogramRecord>();
  for (let i = 0; i < sets.length; i++) {
    const from = order === undefined ? i : order[i]!;
    labels[i] = sets[from]!;
    values[i] = numbers[from]!;
    const record = records.size === 0 ? undefined : records.get(from);
    if (record !== undefined) histograms.set(i, record);
  }
  return { kind: "vector", table, timeMs: grid.startMs, labels, values, histograms };
}

/** Only points are kept: series that come and go may be many, each with few points. */
function gridSeries(evaluator: Evaluator, expr: Expr, grid: Grid): GridSeries[] {
  const all: GridSeries[] = [];
  const everyStep = allSteps(grid.count);
  forEachResult(evaluator, expr, grid, (series, labels, points) => {
    if (series.histograms !== undefined) all.push({ labels, ...pointsByType(series, grid) });
    else if (points < grid.count) all.push({ labels, ...packed(series, points) });
    else {
      const values = newValues(points);
      values.set(series.values);
      all.push({ labels, steps: everyStep, values });
    }
  });
  return byLabels(evaluator.labels, all);
}

function allSteps(count: number): Uint32Array {
  const steps = new Uint32Array(count);
  for (let s = 0; s < count; s++) steps[s] = s;
  return steps;
}

function pointsByType(series: Series, grid: Grid): Omit<GridSeries, "labels"> {
  const histograms: HistogramPoint[] = [];
  for (let s = 0; s < grid.count; s++) {
    const record = series.present[s] === 1 ? recordAt(series.histograms, s) : undefined;
    if (record !== undefined) histograms.push({ timeMs: grid.startMs + s * grid.stepMs, record });
  }
  const floats = floatsOf(series) ?? { ...series, present: new Uint8Array(0) };
  return { ...packed(floats, countPresent(floats.present)), histograms };
}

function packed(series: Series, points: number): { steps: Uint32Array; values: Float64Array } {
  const steps = kept(Uint32Array, points);
  const values = kept(Float64Array, points);
  let next = 0;
  for (let s = 0; s < series.present.length; s++) {
    if (series.present[s] === 0) continue;
    steps[next] = s;
    values[next++] = series.values[s]!;
  }
  return { steps, values };
}

function storedSamples(evaluator: Evaluator, expr: Expr, grid: Grid): MatrixSeries[] {
  assert(expr.kind === "matrix-selector" || expr.kind === "subquery", "a range vector");
  const all: MatrixSeries[] = [];
  const evaluate = (): void => addStoredSamples(evaluator, expr, grid, all);
  if (expr.kind === "subquery") overSubqueryWindows(evaluator, expr, grid, evaluate, () => {});
  else {
    evaluate();
    overPoints(evaluator, { ...pointUse(expr, grid), isShown: true, evaluate }, () => {});
  }
  return byLabels(evaluator.labels, all);
}

function addStoredSamples(
  evaluator: Evaluator,
  input: MatrixSelector | Subquery,
  grid: Grid,
  all: MatrixSeries[],
): void {
  const ends = windowEnds(input.kind === "subquery" ? input : input.selector, grid);
  const afterMs = ends.firstEndMs - input.rangeMs;
  if (input.kind === "matrix-selector" && input.selector.modifier !== undefined) {
    overSamplesWithEdges(evaluator, input, grid, (labels, samples) => {
      evaluator.budget.holdLabelled(samples.values.length);
      all.push({ labels, ...samples });
    });
    return;
  }
  const guard = new DuplicateGuard();
  overColumns(evaluator, input, grid, (full, dropName) => {
    const histograms = storedHistograms(evaluator, afterMs, ends.firstEndMs);
    const { times, values } = evaluator.kernel.columns();
    let low = 0;
    let high = times.length;
    while (low < high && times[low]! <= afterMs) low++;
    while (high > low && times[high - 1]! > ends.firstEndMs) high--;
    if (low === high && histograms.length === 0) return;
    evaluator.budget.holdLabelled(high - low);
    const labels = dropName ? evaluator.labels.dropMetadata(full) : full;
    guard.check(labels);
    const floats = {
      labels,
      timesMs: keptCopy(times.subarray(low, high)),
      values: keptCopy(values.subarray(low, high)),
    };
    all.push(histograms.length === 0 ? floats : { ...floats, histograms });
  });
}

function keptCopy(numbers: Float64Array): Float64Array {
  const copy = kept(Float64Array, numbers.length);
  copy.set(numbers);
  return copy;
}

/** Those of the loaded series in (afterMs, untilMs]. */
function storedHistograms(
  { kernel, budget }: Evaluator,
  afterMs: number,
  untilMs: number,
): HistogramPoint[] {
  const points: HistogramPoint[] = [];
  if (kernel.histograms.sampleCount === 0) return points;
  const { times, offsets } = kernel.histograms.entries();
  for (const [i, timeMs] of times.entries()) {
    if (timeMs <= afterMs || timeMs > untilMs) continue;
    const record = kernel.histograms.record(offsets[i]!);
    budget.holdHistogramBytes(record.length);
    points.push({ timeMs, record });
  }
  return points;
}
