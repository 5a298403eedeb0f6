/**
 * How functions read downsampled data, and how coarse it may be. docs/query/downsampling.md has the table for people.
 *
 * The kernel shows windows as samples (src/kernel/assembly/query/aggregates.ts), so a function needs no second form. It needs the right aggregate;
 * two functions are calculated from others. `rate`, `increase` and `irate` use spans (spans/span-rate.ts).
 */

import type {
  ShownAggregate,
  WindowFunction,
  Windows,
  WindowView,
} from "../../kernel/host/query-kernel.ts";
import type { Aggregate, SelectHints } from "../../storage/queryable.ts";
import type { VectorSelector } from "../syntax/ast.ts";
import { type FunctionName, functionInfo, type RangeInfo } from "../syntax/functions.ts";

export interface WindowUse {
  /** What has to be selected. */
  readonly aggregates: readonly Aggregate[];
  readonly shown: ShownAggregate;
  /** Runs over what is shown in place of the function. */
  readonly run?: WindowFunction;
  /** Calculated from raw samples, as long as there are any. */
  readonly needsRaw?: boolean;
}

const MEAN: WindowUse = { aggregates: ["count", "sum"], shown: "mean" };
const COUNTER: WindowUse = { aggregates: ["counter"], shown: "counter" };
const APPROXIMATE: WindowUse = { ...MEAN, needsRaw: true };

const WINDOW_USES: Readonly<Record<RangeInfo["downsampled"], WindowUse>> = {
  raw: APPROXIMATE,
  mean: MEAN,
  counter: COUNTER,
  presence: { aggregates: ["count"], shown: "count" },
  count: { aggregates: ["count"], shown: "count", run: "sum_over_time" },
  sum: { aggregates: ["sum"], shown: "sum" },
  // Divided by the same of the counts.
  avg: { aggregates: ["count", "sum"], shown: "sum", run: "sum_over_time" },
  min: { aggregates: ["min"], shown: "min" },
  max: { aggregates: ["max"], shown: "max" },
};

/** Of a function of range vectors. `selector`: its argument, unless that is a subquery. */
export function windowUse(name: FunctionName, selector?: VectorSelector): WindowUse {
  const use = WINDOW_USES[functionInfo(name).range?.downsampled ?? "raw"];
  if (selector?.modifier === undefined) return use;
  // Downsampled windows do not have the samples around the edges of a range.
  return { aggregates: use.aggregates, shown: use.shown, needsRaw: true };
}

/** Of an instant vector selector. `needsRaw`: a mean that is near the value is not good enough. */
export function selectorUse(needsRaw: boolean): WindowUse {
  return needsRaw ? APPROXIMATE : MEAN;
}

/** 5 minutes and an hour, as blocks have them. */
const RESOLUTIONS_MS = [3_600_000, 300_000];
/** A range spans at least so many windows. */
const WINDOWS_MIN = 2;

/** For a request that accepts resolutions up to `askedMs`. `rangeMs` 0: an instant vector selector. */
export function selectHints(use: WindowUse, rangeMs: number, askedMs: number): SelectHints {
  const limitMs = rangeMs === 0 ? askedMs : Math.min(askedMs, rangeMs / WINDOWS_MIN);
  const found = RESOLUTIONS_MS.find((resolutionMs) => !use.needsRaw && resolutionMs <= limitMs);
  return { resolutionMaxMs: found ?? 0, aggregates: use.aggregates };
}

/** In a range, the part of a window that lies outside is known to so much of the range. */
const SAMPLES_PER_RANGE = 24;

/** Of an instant vector selector: wherever it looks back from, there is a sample. */
export function selectorView(use: WindowUse, lookbackMs: number): WindowView {
  return { shown: use.shown, spacingMs: lookbackMs };
}

export function rangeView(use: WindowUse, windows: Windows): WindowView {
  return { shown: use.shown, spacingMs: windows.rangeMs / SAMPLES_PER_RANGE, windows };
}
