/** The label by which histogram_quantiles tells its quantiles apart. */
import { type EvalContext, executionError } from "../engine/eval-context.ts";
import type { Emit } from "../engine/series.ts";
import { formatShort } from "../syntax/go-text.ts";

/** Passes on each series with the quantile in `label`. A quantile that changes from step to step gives a series for each value. */
export function withQuantileLabel(
  { budget, labels: table }: EvalContext,
  label: string,
  quantiles: Float64Array,
  emit: Emit,
): Emit {
  if (label === "" || !label.isWellFormed()) {
    throw executionError(
      `invalid quantile label name in histogram_quantiles(): ${label.toWellFormed()}`,
    );
  }
  const stepsByQuantile = Map.groupBy(quantiles.keys(), (step) => quantiles[step]!);
  const parts = Array.from(stepsByQuantile, ([q, steps]) => ({ text: quantileText(q), steps }));
  const present = new Uint8Array(quantiles.length);
  return (series) => {
    for (const { text, steps } of parts) {
      budget.checkStop();
      present.fill(0);
      for (const step of steps) present[step] = series.present[step]!;
      if (!present.includes(1)) continue;
      emit({ ...series, labels: table.with(series.labels, label, text), present });
    }
  };
}

/** As OpenMetrics writes floats: `1.0`, not `1`. */
function quantileText(quantile: number): string {
  const text = formatShort(quantile);
  return /^-?\d+$/.test(text) ? `${text}.0` : text;
}
