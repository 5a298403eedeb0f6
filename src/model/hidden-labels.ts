/**
 * Muninn stores some series in parts that differ only in a hidden label, and the reader joins them
 * (docs/internals/formats/hidden-labels.md). No sender may use these labels, and no result shows them.
 */

/** A correction of a recorded series has this label, with a number from 1. At each timestamp the highest revision wins. */
export const REVISION_LABEL = "__revision__";

/** OTLP points whose start times matter have this label, with a value of `OTLP_PART`. */
export const OTLP_LABEL = "__otlp__";

/** The names are sorted. */
export const HIDDEN_LABELS: readonly string[] = [OTLP_LABEL, REVISION_LABEL];

/** Each sample of a `…Starts` series describes the sample with the same timestamp in its sibling (model/point-times.ts). */
export const OTLP_PART = {
  /** Each sample is one delta. */
  deltas: "deltas",
  deltaStarts: "delta-starts",
  /** These are gauges and cumulative values of a resource without identity, which several processes may send. */
  shared: "shared",
  sharedStarts: "shared-starts",
} as const;

export type OtlpPart = (typeof OTLP_PART)[keyof typeof OTLP_PART];

export function isHiddenLabel(name: string): boolean {
  return HIDDEN_LABELS.includes(name);
}

export function isStartsPart(value: string): boolean {
  return value === OTLP_PART.deltaStarts || value === OTLP_PART.sharedStarts;
}
