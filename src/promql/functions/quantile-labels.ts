/** The label by which histogram_quantiles tells its quantiles apart. */
import { type EvalContext, executionError } from "../engine/eval-context.ts";
import type { Emit } from "../engine/series.ts";
import { formatShort } from "../syntax/go-text.ts";

/** Passes on each series with the quantile in `label`. A quantile that changes from step to step gives a series for each value. */
export function withQuantileLabel(
  { budget, labels: table }: Pick<EvalContext, "budget" | "labels">,
  label: string,
  quantiles: Float64Array,
  emit: Emit,
): Emit {
  if (label === "" || !label.isWellFormed()) {
    throw executionError(
      `invalid quantile label name in histogram_quantiles(): ${label.toWellFormed()}`,
    );
  }
  const present = new Uint8Array(quantiles.length);
  const pending = new Uint8Array(quantiles.length);
  return (series) => {
    pending.set(series.present);
    for (let first = pending.indexOf(1); first >= 0; first = pending.indexOf(1, first)) {
      budget.checkStop();
      // Adding 0 makes 0 of -0.
      const quantile = quantiles[first]! + 0;
      present.fill(0);
      for (let s = first; s < pending.length; s++) {
        if (pending[s] === 0 || !Object.is(quantiles[s]! + 0, quantile)) continue;
        present[s] = 1;
        pending[s] = 0;
      }
      const labels = table.with(series.labels, label, quantileText(quantile));
      emit({ ...series, labels, present });
    }
  };
}

/** As OpenMetrics writes floats: `1.0`, not `1`. */
function quantileText(quantile: number): string {
  const text = formatShort(quantile);
  return /^-?\d+$/.test(text) ? `${text}.0` : text;
}
