/** Metadata has no series and no time, so it is tied to series by its family's name. */
import type { MetricMetadata } from "../../../model/exemplars-metadata.ts";

/** Metadata comes with samples, and is kept for far less than this. */
export const RECENT_MS = 86_400_000;

/** What the names of a family's series add to its own, by type. */
const SUFFIXES: Readonly<Record<string, readonly string[]>> = {
  counter: ["", "_total", "_created"],
  histogram: ["", "_bucket", "_sum", "_count", "_created"],
  gaugehistogram: ["", "_bucket", "_gsum", "_gcount", "_sum", "_count"],
  summary: ["", "_sum", "_count", "_created"],
  info: ["", "_info"],
};

export function hasSeries(
  { metricFamily, type }: MetricMetadata,
  metricNames: ReadonlySet<string>,
): boolean {
  return (SUFFIXES[type] ?? [""]).some((suffix) => metricNames.has(metricFamily + suffix));
}

const ALL_SUFFIXES = [...new Set(Object.values(SUFFIXES).flat())];

/** Whatever its type, which a sender may have got wrong. */
export function mayHaveSeries(
  { metricFamily }: MetricMetadata,
  metricNames: ReadonlySet<string>,
): boolean {
  return ALL_SUFFIXES.some((suffix) => metricNames.has(metricFamily + suffix));
}
