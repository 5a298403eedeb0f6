/** Prometheus' annotations about native histograms. */

import { HISTOGRAM_NOTE } from "../../kernel/host/query-histograms.ts";
import { METRIC_NAME } from "../../model/labels.ts";
import { quoteGo } from "../syntax/go-text.ts";
import type { Note } from "./annotations.ts";
import type { EvalContext } from "./eval-context.ts";
import type { LabelSet } from "./label-table.ts";

type Message = readonly [Note["kind"], (metric: string) => string];

const named =
  (text: string) =>
  (metric: string): string =>
    `${text} ${quoteGo(metric)}`;
const maybeNamed =
  (text: string) =>
  (metric: string): string =>
    text + forMetric(metric);
const reconciled = (operation: string) => (): string =>
  `mismatched custom buckets were reconciled during ${operation}`;

const MESSAGES: Readonly<Record<keyof typeof HISTOGRAM_NOTE, Message>> = {
  mixedSchemas: [
    "warning",
    named(
      "vector contains a mix of histograms with exponential and custom buckets schemas for metric name",
    ),
  ],
  resetConflict: ["warning", () => resetConflictWarning("aggregation")],
  mixedTypes: ["warning", named("encountered a mix of histograms and floats for metric name")],
  notCounter: ["warning", named("this native histogram metric is not a counter:")],
  notGauge: ["warning", named("this native histogram metric is not a gauge:")],
  ignored: [
    "info",
    named("ignored histograms in a range containing both floats and histograms for metric name"),
  ],
  nanResult: [
    "info",
    maybeNamed("input to histogram_quantile has NaN observations, result is NaN"),
  ],
  nanSkew: [
    "info",
    maybeNamed("input to histogram_quantile has NaN observations, result is skewed higher"),
  ],
  nanFraction: [
    "info",
    maybeNamed(
      "input to histogram_fraction has NaN observations, which are excluded from all fractions",
    ),
  ],
  reconciledAdd: ["info", reconciled("addition")],
  reconciledSubtract: ["info", reconciled("subtraction")],
  reconciledTotal: ["info", reconciled("aggregation")],
};

export function resetConflictWarning(operation: string): string {
  return `conflicting counter resets during histogram ${operation}`;
}

/** `notes`: the HISTOGRAM_NOTE bits that the kernel gave for the series with these labels. */
export function addHistogramNotes(
  { annotations, labels: table }: Pick<EvalContext, "annotations" | "labels">,
  notes: number,
  labels: LabelSet,
  { from }: { readonly from: number },
): void {
  if (notes === 0) return;
  const metric = table.value(labels, METRIC_NAME);
  for (const [name, bit] of Object.entries(HISTOGRAM_NOTE)) {
    const [kind, text] = MESSAGES[name as keyof typeof HISTOGRAM_NOTE];
    if ((notes & bit) !== 0) annotations.add({ kind, message: text(metric), from });
  }
}

/** The end of an annotation that leaves out an empty metric name. */
export function forMetric(name: string): string {
  return name === "" ? "" : ` for metric name ${quoteGo(name)}`;
}
