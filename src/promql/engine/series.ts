import type { LabelSet } from "./label-table.ts";
import { keptRow, type Row } from "./rows.ts";

/**
 * One series on a grid of steps: a value where `present` is 1. Operators push series to an `Emit`; arrays of a pushed
 * series belong to the callee until it returns (it may write to them) and to the operator again afterwards.
 */
export interface Series extends Row {
  readonly labels: LabelSet;
  /** The metric name is to go at the end of the query (delayed name removal). */
  readonly dropName: boolean;
}

export interface Emit {
  (series: Series): void;
  /** True: it would drop a series of only these floats, so the caller need not make its labels. It may filter them already. */
  readonly ignores?: (values: Float64Array, present: Uint8Array) => boolean;
}

export function copySeries(series: Series): Series {
  const { values, present } = keptRow(series.values.length);
  values.set(series.values);
  present.set(series.present);
  const { labels, dropName, histograms } = series;
  return { labels, dropName, values, present, histograms };
}

/** The same row under other labels. */
export function relabelled(row: Row, labels: LabelSet, dropName: boolean): Series {
  return { labels, dropName, values: row.values, present: row.present, histograms: row.histograms };
}

export function hasValue(present: Uint8Array): boolean {
  for (let i = 0; i < present.length; i++) if (present[i] === 1) return true;
  return false;
}

export function countPresent(present: Uint8Array): number {
  let count = 0;
  for (let i = 0; i < present.length; i++) count += present[i]!;
  return count;
}
