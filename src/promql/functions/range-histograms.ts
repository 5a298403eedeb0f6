/** What range functions do for a series that has native histograms. */

import { must } from "../../base/assert.ts";
import { HISTOGRAM_NOTE } from "../../kernel/host/query-histograms.ts";
import {
  isWindowFunction,
  type QueryKernel,
  type Windows,
} from "../../kernel/host/query-kernel.ts";
import { NOWHERE } from "../engine/annotations.ts";
import type { EvalContext } from "../engine/eval-context.ts";
import { type Group, newGroup } from "../engine/group.ts";
import { addHistogramNotes } from "../engine/histogram-notes.ts";
import { stepsByType } from "../engine/histogram-steps.ts";
import type { LabelSet } from "../engine/label-table.ts";
import { reportedNotes } from "../engine/reset-conflicts.ts";
import type { Row } from "../engine/rows.ts";
import { type Call, unwrapParens } from "../syntax/ast.ts";

/** They leave out no result. */
const MERGEABLE_NOTES = HISTOGRAM_NOTE.resetConflict | HISTOGRAM_NOTE.reconciledTotal;

/** Completes the kernel's result for the floats of the loaded series. Undefined if no step has a value. */
export function runOverHistograms(
  context: EvalContext,
  call: Call,
  windows: Windows,
  labels: LabelSet,
): Row | undefined {
  const { kernel } = context;
  const { name, args } = call;
  // double_exponential_smoothing is not the kernel's, and ignores histograms as deriv does.
  const fn = isWindowFunction(name) ? name : "deriv";
  const { histograms, notes } = kernel.runOverHistograms(fn, windows);
  const first = unwrapParens(must(args[0], "an argument"));
  const at = first.kind === "subquery" ? { from: NOWHERE } : first;
  addHistogramNotes(context, reportedNotes(context.plan, call, notes), labels, at);
  // A slice does not know what the rest of the range holds.
  const isUndecided =
    (notes & ~MERGEABLE_NOTES) !== 0 || fn === "min_over_time" || fn === "max_over_time";
  context.needsWhole ||= isUndecided && context.plan.options.slice !== undefined;
  const { values, presence } = kernel;
  if (!presence.includes(1)) return undefined;
  return { values: values.slice(), present: presence.slice(), histograms };
}

/** avg_over_time of a slice of its range: the mean histogram, and of how many. */
export function histogramAverage(
  context: EvalContext,
  call: Call,
  windows: Windows,
  labels: LabelSet,
): Group | undefined {
  const { kernel } = context;
  context.needsWhole ||= kernel.run("count_over_time", windows) > 0;
  kernel.runOverHistograms("count_over_time", windows);
  const counts = kernel.values.slice();
  const mean = runOverHistograms(context, call, windows, labels);
  if (mean === undefined) return undefined;
  context.budget.holdSeries(mean);
  const group = newGroup("avg", counts.length, {
    labels: context.labels.dropMetadata(labels),
    dropName: false,
  });
  return { ...group, ...mean, counts };
}

/** Loads the steps of a subquery's series as samples. `scratch` has room for all steps. */
export function loadPoints(
  kernel: QueryKernel,
  row: Row,
  timesMs: Float64Array,
  scratch: { readonly times: Float64Array; readonly values: Float64Array },
): void {
  const { values, histograms } = row;
  const steps = histograms && stepsByType(row);
  const floatSteps = steps?.floatSteps ?? row.present;
  let points = 0;
  for (let s = 0; s < floatSteps.length; s++) {
    if (floatSteps[s] === 0) continue;
    scratch.times[points] = timesMs[s]!;
    scratch.values[points++] = values[s]!;
  }
  kernel.loadColumns(scratch.times, scratch.values, points);
  if (histograms === undefined) return;
  const isHistogram = (_: number, s: number): boolean => steps?.histogramSteps[s] === 1;
  const times = timesMs.filter(isHistogram);
  kernel.histograms.setEntries(
    { times, offsets: histograms.offsets.filter(isHistogram) },
    histograms,
  );
}
