import { must } from "../../base/assert.ts";
import { type Repairs, rowKernel } from "../../kernel/host/row-kernel.ts";
import { METRIC_NAME } from "../../model/labels.ts";
import { SeriesMerger } from "../engine/duplicates.ts";
import { type EvalContext, listed } from "../engine/eval-context.ts";
import { oncePerId } from "../engine/hash-index.ts";
import { addHistogramNotes, forMetric } from "../engine/histogram-notes.ts";
import { floatsOf } from "../engine/histogram-steps.ts";
import type { LabelSet } from "../engine/label-table.ts";
import { addRepairs, MONOTONICITY_INFO, repairsText } from "../engine/monotonicity-info.ts";
import { newRow } from "../engine/rows.ts";
import type { Emit, Series } from "../engine/series.ts";
import type { SeriesList } from "../engine/series-list.ts";
import type { Grid } from "../plan/grid.ts";
import { type Call, type Expr, stringValue, unwrapParens } from "../syntax/ast.ts";
import { formatShort, parseFloatGo, quoteGo } from "../syntax/go-text.ts";
import { measured } from "./native-histogram.ts";
import { Buckets, bucketFraction } from "./quantile.ts";
import { withQuantileLabel } from "./quantile-labels.ts";

/** Series of one classic histogram, by upper bound. */
interface ClassicHistogram {
  readonly labels: LabelSet;
  /** For annotations. Empty unless names are dropped late, as in Prometheus. */
  readonly name: string;
  /** `series`: an index of `all`. */
  readonly buckets: { readonly upperBound: number; readonly series: number }[];
  readonly all: SeriesList;
}

/** One number to calculate of each histogram. */
interface Estimate {
  /** The quantile, or the two bounds of a fraction. */
  readonly scalars: readonly Float64Array[];
  /** The first of their arguments. */
  readonly at: Expr;
  readonly emit: Emit;
}

function estimatesOf(context: EvalContext, call: Call, grid: Grid, emit: Emit): Estimate[] {
  const { name, args } = call;
  if (name !== "histogram_quantiles") {
    const scalars = args.slice(0, -1).map((arg) => context.scalar(arg, grid));
    return [{ scalars, at: unwrapParens(must(args[0], "a scalar argument")), emit }];
  }
  const label = must(stringValue(args[1]), "a label name");
  return args.slice(2).map((arg) => {
    const quantiles = context.scalar(arg, grid);
    const labelled = withQuantileLabel(context, label, quantiles, emit);
    return { scalars: [quantiles], at: unwrapParens(arg), emit: labelled };
  });
}

/** histogram_quantile, histogram_quantiles and histogram_fraction over classic and native histograms. */
export function evaluateHistogramFunction(
  context: EvalContext,
  call: Call,
  grid: Grid,
  emit: Emit,
): void {
  const isQuantile = call.name !== "histogram_fraction";
  const vector = call.args.at(call.name === "histogram_quantiles" ? 0 : -1);
  const input = unwrapParens(must(vector, "a vector argument"));
  const delayed = context.plan.options.delayedNameRemoval;
  const merger = new SeriesMerger(context.budget);
  const estimates = estimatesOf(context, call, grid, (series) => merger.add(series));
  const resultLabels = (labels: LabelSet): LabelSet =>
    delayed ? labels : context.labels.dropMetadata(labels);
  // Native histograms are measured as they stream by; only the results are held.
  const natives: { readonly estimate: Estimate; readonly series: Series }[] = [];
  const fn = isQuantile ? "histogram_quantile" : "histogram_fraction";
  const all = listed(context, input, grid, (keep) => (series) => {
    for (const estimate of estimates) {
      const native = measured(context, fn, series, estimate.scalars);
      if (native === undefined) break;
      // Prometheus points at the first argument of each of these functions.
      const at = unwrapParens(must(call.args[0], "an argument"));
      addHistogramNotes(context, native.notes, resultLabels(series.labels), at);
      context.budget.holdSeries(native.series);
      natives.push({ estimate, series: native.series });
    }
    const floats = floatsOf(series);
    if (floats !== undefined) keep(floats);
  });
  if (isQuantile) for (const estimate of estimates) warnOfQuantiles(context, estimate);
  const classics = classicHistograms(context, input, all);
  // Before any is dropped: each quantile of a native histogram has the same steps.
  const common = natives.map(({ series }) => {
    const classic = classics.get(series.labels);
    return classic && { classic, steps: commonSteps(series, classic) };
  });
  for (const [i, { estimate, series: native }] of natives.entries()) {
    const shared = common[i];
    if (shared !== undefined) dropSteps(context, input, native, shared.classic, shared.steps);
    context.budget.releaseSeries(native);
    if (!native.present.includes(1)) continue;
    estimate.emit({ ...native, labels: resultLabels(native.labels), dropName: true });
  }
  const repairs = new Map<string, Repairs>();
  const { values, present } = newRow(grid.count);
  const buckets = new Buckets();
  const kernel = rowKernel();
  const estimateClassic = (histogram: ClassicHistogram, estimate: Estimate): void => {
    const [first, second] = estimate.scalars;
    const quantiles = must(first, "a scalar argument");
    present.fill(0);
    for (let s = 0; s < grid.count; s++) {
      readBuckets(histogram, s, buckets);
      if (buckets.length === 0) continue;
      present[s] = 1;
      values[s] = isQuantile
        ? kernel.bucketQuantile(quantiles[s]!, buckets, grid.startMs + s * grid.stepMs)
        : bucketFraction(quantiles[s]!, must(second, "two bounds")[s]!, buckets);
    }
    const raised = kernel.takeRepairs();
    if (raised) repairs.set(histogram.name, addRepairs(repairs.get(histogram.name), raised));
    if (!present.includes(1)) return;
    estimate.emit({ labels: resultLabels(histogram.labels), dropName: true, values, present });
  };
  for (const estimate of estimates) {
    for (const histogram of classics.values()) estimateClassic(histogram, estimate);
  }
  for (const [name, total] of repairs) {
    context.annotations.inform(MONOTONICITY_INFO + forMetric(name) + repairsText(total), input);
  }
  all.release(context.budget);
  merger.emitTo(emit);
}

function commonSteps({ present }: Series, { all, buckets }: ClassicHistogram): number[] {
  const hasBuckets = (s: number): boolean => buckets.some(({ series }) => all.isPresent(series, s));
  return [...present.keys()].filter((s) => present[s] === 1 && hasBuckets(s));
}

/** Where a classic and a native histogram have the same labels, neither has a result. */
function dropSteps(
  context: EvalContext,
  input: { readonly from: number },
  { present }: Series,
  classic: ClassicHistogram,
  steps: readonly number[],
): void {
  for (const s of steps) {
    present[s] = 0;
    const { all, buckets } = classic;
    for (const { series } of buckets) all.pageOf(series).present[all.offsetOf(series) + s] = 0;
    context.annotations.warn(
      `vector contains a mix of classic and native histograms${forMetric(classic.name)}`,
      input,
    );
  }
}

function warnOfQuantiles(context: EvalContext, { scalars, at }: Estimate): void {
  let previous: number | undefined;
  for (const q of scalars[0] ?? []) {
    if ((q >= 0 && q <= 1) || Object.is(q, previous)) continue;
    previous = q;
    context.budget.checkStop();
    context.annotations.warn(`quantile value should be between 0 and 1, got ${formatShort(q)}`, at);
  }
}

function classicHistograms(
  context: EvalContext,
  input: { readonly from: number },
  all: SeriesList,
): Map<LabelSet, ClassicHistogram> {
  const table = context.labels;
  const le = table.symbols.ofText("le");
  const { delayedNameRemoval } = context.plan.options;
  const nameOf = (labels: LabelSet): string =>
    delayedNameRemoval ? table.value(labels, METRIC_NAME) : "";
  const dropBound = table.dropping(["le"]);
  const boundOf = oncePerId((value: number) => parseFloatGo(table.symbols.text(value)));
  const histograms = new Map<LabelSet, ClassicHistogram>();
  for (let series = 0; series < all.length; series++) {
    const own = all.labels[series]!;
    const upperBound = boundOf(table.valueSymbol(own, le));
    if (upperBound === undefined) {
      const [name, text] = [nameOf(own), table.value(own, "le")];
      context.annotations.warn(
        `bucket label "le" is missing or has a malformed value of ${quoteGo(text)}${forMetric(name)}`,
        input,
      );
      continue;
    }
    const labels = dropBound(own);
    let histogram = histograms.get(labels);
    if (histogram === undefined) {
      histogram = { labels, name: nameOf(own), buckets: [], all };
      histograms.set(labels, histogram);
    }
    histogram.buckets.push({ upperBound, series });
  }
  for (const { buckets } of histograms.values()) {
    buckets.sort((a, b) =>
      a.upperBound === b.upperBound ? 0 : a.upperBound < b.upperBound ? -1 : 1,
    );
  }
  return histograms;
}

function readBuckets({ all, buckets }: ClassicHistogram, step: number, into: Buckets): void {
  into.length = 0;
  for (const { upperBound, series } of buckets) {
    if (all.isPresent(series, step)) into.add(upperBound, all.valueAt(series, step));
  }
}
