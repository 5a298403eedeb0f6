/**
 * Where Muninn follows Prometheus 3.14 and the installed Prometheus may be older. A fix is excused only if the installed one lacks it,
 * so each exception ends by itself when the reference moves on.
 */
import { isAtLeast } from "./requirements.ts";

/** The version that brought each fix. */
const SINCE = {
  "histogram rates stop at a count of zero": "3.6",
  "annotations leave out empty metric names": "3.7",
  "custom bounds are reconciled": "3.8",
  "histogram_fraction takes in a bucket without a lower bound": "3.8",
  "equal label sets that do not overlap in time are merged": "3.9",
  "the mean of infinite histograms is infinite": "3.10",
  "sorting in a range query warns": "3.12",
} as const;

export function referenceLacks(fix: keyof typeof SINCE): boolean {
  return !isAtLeast("prometheus", SINCE[fix]);
}

export interface Annotated {
  readonly warnings?: readonly string[];
  readonly infos?: readonly string[];
  readonly error?: string;
}

/** Whether Prometheus fails with an error that Muninn gives as a warning, because release 0.2.0 answers the query. */
export function isTolerated(ours: Annotated, theirs: Annotated): boolean {
  const warning = `PromQL warning: Prometheus 3.14 rejects this query: ${theirs.error}`;
  return (
    theirs.error !== undefined && ours.warnings?.some((text) => text.startsWith(warning)) === true
  );
}

/** The annotations of both, without what an older reference says differently. */
export function comparableNotes(
  query: string,
  ours: Annotated,
  theirs: Annotated,
): [Set<string>, Set<string>] {
  const notesOf = ({ warnings = [], infos = [] }: Annotated): string[] => [...warnings, ...infos];
  let [own, others] = [notesOf(ours), notesOf(theirs)];
  if (referenceLacks("sorting in a range query warns")) {
    own = own.filter((text) => !text.includes("sort is ineffective"));
  }
  // Whether Prometheus knows of a reset depends on which samples its iterators happen to read.
  const isConflict = (text: string): boolean => text.includes("conflicting counter resets");
  own = own.filter((text) => !isConflict(text));
  others = others.filter((text) => !isConflict(text));
  // Where Prometheus reads only counts and sums, it has no bounds to reconcile.
  if (/histogram_(count|sum|avg)\(/.test(query)) {
    own = own.filter((text) => !text.includes("were reconciled") || others.includes(text));
  }
  if (referenceLacks("annotations leave out empty metric names")) {
    const named =
      /((?:bucket label|NaN observations|classic and native).*) for metric name "[^"]*"/;
    others = others.map((text) => text.replace(named, "$1"));
  }
  return [new Set(own), new Set(others)];
}
