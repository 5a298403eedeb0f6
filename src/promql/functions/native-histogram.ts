/** Functions that make a number or a text of each native histogram. */
import { countAndSumOf, type HistogramRecord } from "../../kernel/host/histogram-row.ts";
import type { HistogramMeasure } from "../../kernel/host/query-histograms.ts";
import { droppingNames, type EvalContext } from "../engine/eval-context.ts";
import { stepsByType } from "../engine/histogram-steps.ts";
import type { Emit, Series } from "../engine/series.ts";
import type { Grid } from "../plan/grid.ts";
import type { Expr } from "../syntax/ast.ts";
import { formatShort } from "../syntax/go-text.ts";

/** histogram_count and the others that take only a vector. They ignore floats. */
export function evaluateMeasure(
  context: EvalContext,
  name: HistogramMeasure,
  input: Expr,
  grid: Grid,
  emit: Emit,
): void {
  const dropping = droppingNames(context, input, emit);
  context.vector(input, grid, (series) => {
    const result = measured(context, name, series, []);
    if (result !== undefined) dropping.emit(result.series);
  });
  dropping.finish();
}

/** A new series, and HISTOGRAM_NOTE bits. Undefined if `series` has no histogram. */
export function measured(
  { kernel }: EvalContext,
  name: HistogramMeasure,
  series: Series,
  [first, second]: readonly Float64Array[],
): { series: Series; notes: number } | undefined {
  const { labels, dropName, histograms: left } = series;
  if (left === undefined) return undefined;
  const { histogramSteps: mask } = stepsByType(series);
  if (!mask.includes(1)) return undefined;
  const { values, notes } = kernel.histograms.measure(name, { mask, left, first, second });
  return { series: { labels, dropName, values, present: mask }, notes };
}

/** By the API's boundary rule. */
const BRACKETS = ["(]", "[)", "()", "[]"];

/** The label value that count_values gives a histogram: `{count:3, sum:1.5, (0.5,1]:3}`. */
export function histogramText({ kernel }: EvalContext, record: HistogramRecord): string {
  const [count, sum] = countAndSumOf(record);
  const buckets = kernel.histograms.buckets(record);
  let text = `{count:${formatShort(count)}, sum:${formatShort(sum)}`;
  for (let at = 0; at < buckets.length; at += 4) {
    if (buckets[at + 2] === 0) continue;
    const [lower, upper, observations] = Array.from(buckets.subarray(at, at + 3), formatShort);
    const [open, close] = BRACKETS[buckets[at + 3]!]!;
    text += `, ${open}${lower},${upper}${close}:${observations}`;
  }
  return `${text}}`;
}
