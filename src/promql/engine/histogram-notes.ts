/** Prometheus' annotations about native histograms. */

import { HISTOGRAM_NOTE } from "../../kernel/host/query-histograms.ts";
import { METRIC_NAME } from "../../model/labels.ts";
import { quoteGo } from "../syntax/go-text.ts";
import type { Note } from "./annotations.ts";
import type { EvalContext } from "./eval-context.ts";
import type { LabelSet } from "./label-table.ts";

/** The quoted metric name follows each text. */
const MESSAGES: Readonly<Record<keyof typeof HISTOGRAM_NOTE, readonly [Note["kind"], string]>> = {
  mixedSchemas: [
    "warning",
    "vector contains a mix of histograms with exponential and custom buckets schemas for metric name",
  ],
  otherBounds: [
    "warning",
    "vector contains histograms with incompatible custom buckets for metric name",
  ],
  mixedTypes: ["warning", "encountered a mix of histograms and floats for metric name"],
  notCounter: ["warning", "this native histogram metric is not a counter:"],
  notGauge: ["warning", "this native histogram metric is not a gauge:"],
  ignored: [
    "info",
    "ignored histograms in a range containing both floats and histograms for metric name",
  ],
  nanResult: [
    "info",
    "input to histogram_quantile has NaN observations, result is NaN for metric name",
  ],
  nanSkew: [
    "info",
    "input to histogram_quantile has NaN observations, result is skewed higher for metric name",
  ],
  nanFraction: [
    "info",
    "input to histogram_fraction has NaN observations, which are excluded from all fractions for metric name",
  ],
};

/** `notes`: the HISTOGRAM_NOTE bits that the kernel gave for the series with these labels. */
export function addHistogramNotes(
  { annotations, labels: table }: Pick<EvalContext, "annotations" | "labels">,
  notes: number,
  labels: LabelSet,
  { from }: { readonly from: number },
): void {
  if (notes === 0) return;
  const metric = quoteGo(table.value(labels, METRIC_NAME));
  for (const [name, bit] of Object.entries(HISTOGRAM_NOTE)) {
    const [kind, text] = MESSAGES[name as keyof typeof HISTOGRAM_NOTE];
    if ((notes & bit) !== 0) annotations.add({ kind, message: `${text} ${metric}`, from });
  }
}

/** The end of an annotation that leaves out an empty metric name. */
export function forMetric(name: string): string {
  return name === "" ? "" : ` for metric name ${quoteGo(name)}`;
}
