import { recordAt } from "../../kernel/host/histogram-row.ts";
import { METRIC_NAME } from "../../model/labels.ts";
import { histogramText } from "../functions/native-histogram.ts";
import { quantileOfSorted, sortValues } from "../functions/quantile.ts";
import type { Grid } from "../plan/grid.ts";
import type { Aggregate } from "../syntax/ast.ts";
import { stringValue, unwrapParens } from "../syntax/ast.ts";
import { formatFloat, formatShort, quoteGo } from "../syntax/go-text.ts";
import { SeriesMerger } from "./duplicates.ts";
import {
  type EvalContext,
  executionError,
  ignoringHistograms,
  materialized,
  notImplemented,
  releaseAll,
} from "./eval-context.ts";
import { FOLDS, finishGroup, type Group, newGroup } from "./group.ts";
import { grouped, groupKeys, groupLabels } from "./grouping.ts";
import { IdIndex } from "./hash-index.ts";
import { HistogramTotals } from "./histogram-totals.ts";
import { byLabels } from "./label-order.ts";
import { type Emit, hasValue, type Series } from "./series.ts";
import { bestK, ChosenSeries, isClearInOrder } from "./top-k.ts";
import { labelsHash } from "./xxhash64.ts";

/**
 * Aggregations. Those that need one number per group and step (sum, avg, ...) fold series as they stream by, so only
 * the groups are held; topk, quantile and the like need all series of a step at a time and hold them.
 */
export function evaluateAggregate(
  context: EvalContext,
  expr: Aggregate,
  grid: Grid,
  emit: Emit,
): void {
  switch (expr.op) {
    case "topk":
    case "bottomk":
    case "limitk":
      selectK(context, expr, grid, emit);
      return;
    case "quantile":
      quantile(context, expr, grid, emit);
      return;
    case "count_values":
      countValues(context, expr, grid, emit);
      return;
    case "limit_ratio":
      limitRatio(context, expr, grid, emit);
      return;
    default:
      foldGroups(context, expr, grid, emit);
  }
}

function foldGroups(context: EvalContext, expr: Aggregate, grid: Grid, emit: Emit): void {
  const groups = context.groupsOf(expr, () => gatheredGroups(context, expr, grid));
  for (const group of byLabels(context.labels, [...groups])) {
    finishGroup(expr.op, group);
    const { labels, dropName, values, present, histograms } = group;
    if (hasValue(present)) emit({ labels, dropName, values, present, histograms });
    context.budget.releaseHistograms(histograms);
  }
  context.budget.release(groups.length * grid.count);
}

/** Not finished yet. */
function gatheredGroups(context: EvalContext, expr: Aggregate, grid: Grid): Group[] {
  const { op } = expr;
  const fold = FOLDS[op];
  if (fold === undefined) throw notImplemented(op);
  const keyOf = groupKeys(context.labels, expr);
  const labelsOf = groupLabels(context.labels, expr);
  const index = new IdIndex();
  const groups: Group[] = [];
  const isTotal = op === "sum" || op === "avg";
  const totals = new HistogramTotals(context, expr, op === "avg");
  const keepsName = !expr.without && expr.grouping.includes(METRIC_NAME);
  const add: Emit = (series) => {
    let group = groups[index.add(keyOf(series.labels))];
    if (group === undefined) {
      context.budget.holdLabelled(grid.count);
      const labels = labelsOf(series.labels);
      group = newGroup(op, grid.count, { labels, dropName: series.dropName && keepsName });
      groups.push(group);
    }
    if (keepsName && series.dropName) group.dropName ||= context.attempt.mayCorrect();
    if (series.histograms === undefined || !isTotal) {
      fold(group, series.values, series.present);
      return;
    }
    fold(group, series.values, totals.add(group, series));
  };
  const takesHistograms = isTotal || op === "count" || op === "group";
  const inform = (): void => informOfIgnored(context, op, unwrapParens(expr.expr));
  context.vector(expr.expr, grid, takesHistograms ? add : ignoringHistograms(add, inform));
  totals.finish();
  // The other shards must not give a result at these steps either.
  context.needsWhole ||= totals.needsWhole;
  return groups;
}

function informOfIgnored(context: EvalContext, op: string, at: { readonly from: number }): void {
  context.annotations.inform(`ignored histogram in ${op} aggregation`, at);
}

/** topk, bottomk and limitk: the series themselves, present at the steps where they are among the k. */
function selectK(context: EvalContext, expr: Aggregate, grid: Grid, emit: Emit): void {
  const counts = context.scalar(expr.param!, grid);
  // A count that is out of range is an error only if another one asks for something.
  const isAsked = Number.isNaN(greatestOf(counts)) || greatestOf(counts) >= 1;
  const inform = (steps: Uint8Array): void => {
    const isSeen = counts.some((count, s) => count >= 1 && steps[s] === 1);
    if (isSeen) informOfIgnored(context, expr.op, expr);
  };
  const filter = (keep: Emit): Emit =>
    expr.op === "limitk" ? keep : ignoringHistograms(keep, inform);
  const all = context.candidatesOf(expr, () => materialized(context, expr.expr, grid, filter));
  if (isAsked) {
    chooseK(context, expr, grid, { all, counts }, emit);
    // A bad count at a step without series.
    const bad = counts.find((count) => !isCount(count));
    if (bad !== undefined) context.annotations.tolerate(badCount(bad), unwrapParens(expr.param!));
  }
  releaseAll(context, all);
}

function isCount(count: number): boolean {
  return Math.abs(count) < 2 ** 63;
}

function badCount(count: number): string {
  if (Number.isNaN(count)) return "Parameter value is NaN";
  return `Scalar value ${formatShort(count)} ${count < 0 ? "underflows" : "overflows"} int64`;
}

interface Choice {
  readonly all: Series[];
  /** How many, at each step. */
  readonly counts: Float64Array;
}

function chooseK(
  context: EvalContext,
  expr: Aggregate,
  grid: Grid,
  { all, counts }: Choice,
  emit: Emit,
): void {
  // Ties are broken by the order of labels, so that the same query answers the same.
  const isIdle = context.plan.isInstant && isOrderIdle(expr, grid, all, counts);
  if (!isIdle) byLabels(context.labels, all);
  const groups = grouped(context.labels, expr, all);
  const chosen = new ChosenSeries();
  for (let s = 0; s < grid.count; s++) {
    context.budget.checkStop();
    if (!all.some(({ present }) => present[s] === 1)) continue;
    const wanted = counts[s]!;
    if (!isCount(wanted)) throw executionError(badCount(wanted));
    const k = Math.min(Math.trunc(wanted), all.length);
    if (k < 1) continue;
    for (const group of groups) {
      const best =
        expr.op === "limitk"
          ? group.filter(({ present }) => present[s] === 1).slice(0, k)
          : bestK(group, s, k, expr.op === "topk" ? 1 : -1);
      for (const series of best) chosen.stepsOf(series)[s] = 1;
    }
  }
  // In an instant query the order of choice is the order of the answer.
  const answer = chosen.series();
  for (const series of context.plan.isInstant ? answer : byLabels(context.labels, answer))
    emit(series);
}

/** Ordering ten thousand series by their labels takes longer than all else that an instant query does with them. */
function isOrderIdle(
  { op, grouping, without }: Aggregate,
  grid: Grid,
  all: readonly Series[],
  counts: Float64Array,
): boolean {
  const isOneGroup = grouping.length === 0 && !without;
  const k = Math.trunc(counts[0]!);
  if (!isOneGroup || grid.count > 1 || op === "limitk" || !(k >= 1)) return false;
  return isClearInOrder(all, 0, k, op === "topk" ? 1 : -1);
}

/** NaN if one is NaN. */
function greatestOf(values: Float64Array): number {
  return values.reduce((a, b) => Math.max(a, b), Number.NEGATIVE_INFINITY);
}

const NAN_RATIO = "Ratio value is NaN";

/** limit_ratio: a share of the series, chosen by the hash of their labels; a negative ratio is the rest of them. */
function limitRatio(context: EvalContext, expr: Aggregate, grid: Grid, emit: Emit): void {
  const ratios = context.scalar(expr.param!, grid);
  context.vector(expr.expr, grid, (series) => {
    const place =
      Number(labelsHash(context.labels.toLabels(series.labels))) / Number(2n ** 64n - 1n);
    const { present } = series;
    for (let s = 0; s < present.length; s++) {
      if (present[s] === 0) continue;
      const ratio = ratios[s]!;
      if (Number.isNaN(ratio)) throw executionError(NAN_RATIO);
      const capped = Math.max(-1, Math.min(1, ratio));
      // Zero is neither a share nor a rest.
      const chosen = capped >= 0 ? place < capped : place >= 1 + capped;
      if (!chosen) present[s] = 0;
    }
    if (present.includes(1)) emit(series);
  });
  const greatest = greatestOf(ratios);
  if (Number.isNaN(greatest)) context.annotations.tolerate(NAN_RATIO, unwrapParens(expr.param!));
  const least = ratios.reduce((a, b) => Math.min(a, b), Number.POSITIVE_INFINITY);
  for (const [ratio, bound] of [
    [greatest, 1],
    [least, -1],
  ] as const) {
    if (ratio * bound <= 1 || Number.isNaN(ratio)) continue;
    context.annotations.warn(
      `ratio value should be between -1 and 1, got ${formatShort(ratio)}, capping to ${bound}`,
      unwrapParens(expr.param!),
    );
  }
}

function quantile(context: EvalContext, expr: Aggregate, grid: Grid, emit: Emit): void {
  const quantiles = context.scalar(expr.param!, grid);
  const all = materialized(context, expr.expr, grid, (keep) =>
    ignoringHistograms(keep, () => informOfIgnored(context, expr.op, unwrapParens(expr.expr))),
  );
  for (const q of quantileExtremes(quantiles)) {
    context.annotations.warn(
      `quantile value should be between 0 and 1, got ${formatShort(q)}`,
      unwrapParens(expr.param!),
    );
  }
  const labelsOf = groupLabels(context.labels, expr);
  for (const group of grouped(context.labels, expr, all)) {
    const first = group[0]!;
    const values = new Float64Array(grid.count);
    const present = new Uint8Array(grid.count);
    const row = new Float64Array(group.length);
    for (let s = 0; s < grid.count; s++) {
      context.budget.checkStop();
      let size = 0;
      for (const series of group) if (series.present[s] === 1) row[size++] = series.values[s]!;
      if (size === 0) continue;
      present[s] = 1;
      values[s] = quantileOfSorted(quantiles[s]!, sortValues(row.subarray(0, size)));
    }
    const keepsName = !expr.without && expr.grouping.includes(METRIC_NAME);
    const dropName = keepsName && group.some((one) => one.dropName) && context.attempt.mayCorrect();
    emit({ labels: labelsOf(first.labels), dropName, values, present });
  }
  releaseAll(context, all);
}

/** The parameters that Prometheus warns of: NaN, the greatest above 1, the least below 0. */
function quantileExtremes(quantiles: Float64Array): number[] {
  const found: number[] = [];
  let least = Number.POSITIVE_INFINITY;
  let greatest = Number.NEGATIVE_INFINITY;
  let hasNaN = false;
  for (const q of quantiles) {
    if (Number.isNaN(q)) hasNaN = true;
    else {
      least = Math.min(least, q);
      greatest = Math.max(greatest, q);
    }
  }
  if (hasNaN) found.push(Number.NaN);
  if (greatest > 1) found.push(greatest);
  if (least < 0) found.push(least);
  return found;
}

function countValues(context: EvalContext, expr: Aggregate, grid: Grid, emit: Emit): void {
  const label = stringValue(expr.param) ?? "";
  if (label === "" || !label.isWellFormed()) {
    throw executionError(`invalid label name ${quoteGo(label)}`);
  }
  const counted: Aggregate = expr.without
    ? expr
    : { ...expr, grouping: [...new Set([...expr.grouping, label])].sort() };
  const table = context.labels;
  const keyOf = groupKeys(table, counted);
  const labelsOf = groupLabels(table, counted);
  // `without` may drop the label again.
  const isKept = !expr.without || !(label === METRIC_NAME || expr.grouping.includes(label));
  const index = new IdIndex();
  const rows: Series[] = [];
  let held = 0;
  context.vector(expr.expr, grid, (series) => {
    // Grouped first, so that the table gets a label set for each result, not for each sample.
    const key = keyOf(series.labels);
    for (let s = 0; s < grid.count; s++) {
      if (series.present[s] === 0) continue;
      const record = recordAt(series.histograms, s);
      const text = record ? histogramText(context, record) : formatFloat(series.values[s]!);
      let row = rows[index.add(isKept ? table.with(key, label, text) : key)];
      if (row === undefined) {
        context.budget.holdLabelled(grid.count);
        held += grid.count;
        if (record !== undefined) context.budget.holdText(2 * text.length);
        row = {
          labels: isKept ? table.with(labelsOf(series.labels), label, text) : key,
          dropName: false,
          values: new Float64Array(grid.count),
          present: new Uint8Array(grid.count),
        };
        rows.push(row);
      }
      row.values[s]! += 1;
      row.present[s] = 1;
    }
  });
  const merger = new SeriesMerger(context.budget);
  context.budget.release(held);
  for (const row of byLabels(context.labels, rows)) merger.add(row);
  merger.emitTo(emit);
}
