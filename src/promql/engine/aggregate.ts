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
  inputOrder,
  listed,
  notImplemented,
} from "./eval-context.ts";
import { foldOf } from "./group.ts";
import { GroupList } from "./group-list.ts";
import { grouped, groupKeys, groupLabels } from "./grouping.ts";
import { IdIndex } from "./hash-index.ts";
import { HistogramTotals } from "./histogram-totals.ts";
import { kept } from "./kept-arrays.ts";
import { byLabels } from "./label-order.ts";
import { newRow } from "./rows.ts";
import { type Emit, hasValue, type Series } from "./series.ts";
import type { SeriesList } from "./series-list.ts";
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
  const gather = (): GroupList => gatheredGroups(context, expr, grid);
  const groups = context.isWhole
    ? gather()
    : GroupList.of(
        expr.op,
        grid.count,
        context.groupsOf(expr, () => gather().toGroups()),
      );
  groups.finishTo(inputOrder(context, expr.expr, grid, groups), (series) => {
    if (hasValue(series.present)) emit(series);
    context.budget.releaseHistograms(series.histograms);
  });
  context.budget.release(groups.length * grid.count);
}

/** Not finished yet. */
function gatheredGroups(context: EvalContext, expr: Aggregate, grid: Grid): GroupList {
  const { op } = expr;
  const fold = foldOf(op);
  if (fold === undefined) throw notImplemented(op);
  const keyOf = groupKeys(context.labels, expr);
  const labelsOf = groupLabels(context.labels, expr);
  const index = new IdIndex();
  const groups = new GroupList(op, grid.count);
  const isTotal = op === "sum" || op === "avg";
  const totals = new HistogramTotals(context, expr, op === "avg");
  const keepsName = !expr.without && expr.grouping.includes(METRIC_NAME);
  const add: Emit = (series) => {
    const key = keyOf(series.labels);
    const number = index.add(key);
    if (number === groups.length) {
      const labels = labelsOf(series.labels);
      context.budget.holdLabelled(grid.count);
      context.lifetimes.hold(key);
      context.lifetimes.hold(labels);
      groups.add(labels, series.dropName && keepsName);
    }
    if (keepsName && series.dropName) groups.dropNames[number] = true;
    const hasTotal = isTotal && series.histograms !== undefined;
    const floatSteps = hasTotal ? totals.add(groups.group(number), series) : series.present;
    fold(groups.pageOf(number), groups.offsetOf(number), series.values, floatSteps);
  };
  const takesHistograms = isTotal || op === "count" || op === "group";
  const inform = (): void => informOfIgnored(context, op, unwrapParens(expr.expr));
  context.lifetimes.stream();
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
  const all = context.candidatesOf(expr, () => listed(context, expr.expr, grid, filter));
  if (isAsked) {
    chooseK(context, expr, grid, { all, counts }, emit);
    // A bad count at a step without series.
    const bad = counts.find((count) => !isCount(count));
    if (bad !== undefined) context.annotations.tolerate(badCount(bad), unwrapParens(expr.param!));
  }
  all.release(context.budget);
}

function isCount(count: number): boolean {
  return Math.abs(count) < 2 ** 63;
}

function badCount(count: number): string {
  if (Number.isNaN(count)) return "Parameter value is NaN";
  return `Scalar value ${formatShort(count)} ${count < 0 ? "underflows" : "overflows"} int64`;
}

interface Choice {
  readonly all: SeriesList;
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
  const table = context.labels;
  // Ties are broken by the order of the input, so that the same query answers the same.
  const idle = context.plan.isInstant ? groupsIfOrderIsIdle(context, expr, all, counts) : undefined;
  const groups = idle ?? grouped(table, expr, all, inputOrder(context, expr.expr, grid, all));
  const chosen = new ChosenSeries(all);
  const active = all.presentSteps();
  for (let s = 0; s < grid.count; s++) {
    context.budget.checkStop();
    if (active[s] === 0) continue;
    const wanted = counts[s]!;
    if (!isCount(wanted)) throw executionError(badCount(wanted));
    const k = Math.min(Math.trunc(wanted), all.length);
    if (k < 1) continue;
    for (const group of groups) {
      const best =
        expr.op === "limitk"
          ? group.filter((series) => all.isPresent(series, s)).subarray(0, k)
          : bestK(all, group, s, k, expr.op === "topk" ? 1 : -1);
      for (const series of best) chosen.stepsOf(series)[s] = 1;
    }
  }
  // In an instant query the order of choice is the order of the answer.
  chosen.emitTo(emit, context.plan.isInstant ? undefined : table);
}

/** The only group, unsorted, if the order of its series changes nothing. Sorting would be much of what an instant query does. */
function groupsIfOrderIsIdle(
  { labels: table }: EvalContext,
  expr: Aggregate,
  all: SeriesList,
  counts: Float64Array,
): Int32Array[] | undefined {
  const { op, grouping, without } = expr;
  const k = Math.trunc(counts[0]!);
  if (grouping.length > 0 || without || all.steps > 1 || op === "limitk" || !(k >= 1))
    return undefined;
  const groups = grouped(table, expr, all);
  const sign = op === "topk" ? 1 : -1;
  return groups.every((group) => isClearInOrder(all, group, 0, k, sign)) ? groups : undefined;
}

/** NaN if one is NaN. */
function greatestOf(values: Float64Array): number {
  return values.reduce((a, b) => Math.max(a, b), Number.NEGATIVE_INFINITY);
}

const NAN_RATIO = "Ratio value is NaN";

/** limit_ratio: a share of the series, chosen by the hash of their labels; a negative ratio is the rest of them. */
function limitRatio(context: EvalContext, expr: Aggregate, grid: Grid, emit: Emit): void {
  const ratios = context.scalar(expr.param!, grid);
  context.lifetimes.stream();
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
  const all = listed(context, expr.expr, grid, (keep) =>
    ignoringHistograms(keep, () => informOfIgnored(context, expr.op, unwrapParens(expr.expr))),
  );
  for (const q of quantileExtremes(quantiles)) {
    context.annotations.warn(
      `quantile value should be between 0 and 1, got ${formatShort(q)}`,
      unwrapParens(expr.param!),
    );
  }
  const labelsOf = groupLabels(context.labels, expr);
  const { values, present } = newRow(grid.count);
  for (const group of grouped(context.labels, expr, all)) {
    present.fill(0);
    const row = new Float64Array(group.length);
    for (let s = 0; s < grid.count; s++) {
      context.budget.checkStop();
      let size = 0;
      for (let i = 0; i < group.length; i++) {
        if (all.isPresent(group[i]!, s)) row[size++] = all.valueAt(group[i]!, s);
      }
      if (size === 0) continue;
      present[s] = 1;
      values[s] = quantileOfSorted(quantiles[s]!, sortValues(row.subarray(0, size)));
    }
    const keepsName = !expr.without && expr.grouping.includes(METRIC_NAME);
    const dropName = keepsName && group.some((one) => all.dropNames[one]);
    emit({ labels: labelsOf(all.labels[group[0]!]!), dropName, values, present });
  }
  all.release(context.budget);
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
          values: kept(Float64Array, grid.count),
          present: kept(Uint8Array, grid.count),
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
