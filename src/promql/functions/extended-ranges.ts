/** `anchored` and `smoothed` selectors. The kernel calculates them (assembly/query/window-edges.ts). */

import { assert } from "../../base/assert.ts";
import { isWindowFunction, type WindowFunction } from "../../kernel/host/query-kernel.ts";
import { type EvalContext, executionError } from "../engine/eval-context.ts";
import { addHistogramNotes } from "../engine/histogram-notes.ts";
import type { LabelSet } from "../engine/label-table.ts";
import type { Row } from "../engine/rows.ts";
import type { Emit } from "../engine/series.ts";
import { rangeView, selectorUse, selectorView, windowUse } from "../plan/downsampled.ts";
import { type Grid, sampleBounds, windowEnds } from "../plan/grid.ts";
import { overPoints } from "../points/over-points.ts";
import type { Call, MatrixSelector, RangeModifier, VectorSelector } from "../syntax/ast.ts";
import { FUNCTION_NAMES, type FunctionName, functionInfo } from "../syntax/functions.ts";

/** The row is valid until the kernel is used again. */
type UseRow = (labels: LabelSet, row: Row) => void;

/** Throws if the function does not take the modifier. */
export function checkModifier({ name }: Call, modifier: RangeModifier): void {
  const takes = (fn: FunctionName): boolean =>
    functionInfo(fn).range?.modifiers?.includes(modifier) === true;
  if (takes(name)) return;
  const names = FUNCTION_NAMES.filter(takes).join(", ");
  throw executionError(`${modifier} modifier can only be used with: ${names} - not with ${name}`);
}

/** `rate(m[5m] anchored)` and the like. */
export function overExtendedRange(
  context: EvalContext,
  { name }: Call,
  input: MatrixSelector,
  grid: Grid,
  use: UseRow,
): void {
  assert(isWindowFunction(name), "the function takes a modifier");
  const { selector, rangeMs } = input;
  const windows = { ...windowEnds(selector, grid), rangeMs, evalStartMs: 0, evalStepMs: 0 };
  // A downsampled counter gets a sample at the first millisecond of each window. Here that is the edge itself.
  const closed = { ...windows, rangeMs: rangeMs + 1 };
  const view = { ...rangeView(windowUse(name, selector), windows), windows: closed };
  const isCounter = functionInfo(name).range?.counter !== undefined;
  overEdges(context, { fn: name, selector, rangeMs, load: { ...view, isCounter } }, grid, use);
}

/** `m smoothed`. */
export function evaluateSmoothed(
  context: EvalContext,
  selector: VectorSelector,
  grid: Grid,
  emit: Emit,
): void {
  const load = selectorView(selectorUse(true), context.plan.options.lookbackMs);
  const evaluate = (part: Grid, _: number, each: Emit): void =>
    overEdges(context, { fn: "instant", selector, rangeMs: 0, load }, part, (labels, row) => {
      each({ labels, dropName: false, ...row });
    });
  evaluate(grid, 0, emit);
  const use = { selector, rangeMs: 0, grid, load: { ...load, keepStale: false }, evaluate };
  overPoints(context, use, emit);
}

interface EdgeRun {
  readonly fn: WindowFunction;
  readonly selector: VectorSelector;
  readonly rangeMs: number;
  readonly load: ReturnType<typeof rangeView> & { readonly isCounter?: boolean };
}

function overEdges(context: EvalContext, run: EdgeRun, grid: Grid, use: UseRow): void {
  const { fn, selector, rangeMs } = run;
  const { kernel, plan } = context;
  const { lookbackMs } = plan.options;
  const reader = context.readerOf(selector);
  const isSmoothed = selector.modifier === "smoothed";
  const windows = { ...windowEnds(selector, grid), rangeMs, lookbackMs, isSmoothed };
  const bounds = sampleBounds(selector, rangeMs, grid, lookbackMs);
  const range = { ...run.load, ...bounds, keepStale: false };
  kernel.prepare(grid.count);
  for (let i = 0; i < reader.seriesCount; i++) {
    context.budget.checkStop();
    if (reader.load(kernel, i, range) === 0) continue;
    const { histograms, notes } = kernel.runAtEdges(fn, windows);
    const { values, presence: present } = kernel;
    if (notes === 0 && !present.includes(1)) continue;
    const labels = reader.labels(i);
    addHistogramNotes(context, notes, labels, selector);
    if (!present.includes(1)) continue;
    // Operators on histograms may grow the kernel's memory, which detaches its views.
    if (histograms === undefined) use(labels, { values, present });
    else use(labels, { values: values.slice(), present: present.slice(), histograms });
  }
}

interface Samples {
  readonly timesMs: Float64Array;
  readonly values: Float64Array;
}

/** The result of `m[5m] anchored` by itself: for each series the samples within the range, and one at each edge. */
export function overSamplesWithEdges(
  context: EvalContext,
  input: MatrixSelector,
  grid: Grid,
  use: (labels: LabelSet, samples: Samples) => void,
): void {
  const { kernel, plan } = context;
  const { lookbackMs } = plan.options;
  const reader = context.readerOf(input.selector);
  const bounds = sampleBounds(input.selector, input.rangeMs, grid, lookbackMs);
  const range = { ...selectorView(selectorUse(true), lookbackMs), ...bounds, keepStale: false };
  kernel.prepare(grid.count);
  for (let i = 0; i < reader.seriesCount; i++) {
    context.budget.checkStop();
    if (reader.load(kernel, i, range) === 0) continue;
    const samples = withEdges(context, input, grid);
    if (samples !== undefined) use(reader.labels(i), samples);
  }
}

function withEdges(
  { kernel, plan }: EvalContext,
  { selector, rangeMs }: MatrixSelector,
  grid: Grid,
): Samples | undefined {
  const { minTimeMs, maxTimeMs } = sampleBounds(selector, rangeMs, grid, plan.options.lookbackMs);
  const isRead = (timeMs: number): boolean => timeMs >= minTimeMs && timeMs <= maxTimeMs;
  if (kernel.histograms.sampleCount > 0 && kernel.histograms.entries().times.some(isRead)) {
    throw executionError(`${selector.modifier} modifier is not supported with histograms`);
  }
  const columns = kernel.columns();
  const times = columns.times.filter(isRead);
  const values = columns.values.filter((_, i) => isRead(columns.times[i]!));
  const endMs = windowEnds(selector, grid).firstEndMs;
  const startMs = endMs - rangeMs;
  if (!times.some((timeMs) => timeMs > startMs)) return undefined;
  const valueAt = (edgeMs: number): number => {
    const i = times.findLastIndex((timeMs) => timeMs <= edgeMs);
    if (i < 0) return values[0]!;
    const isBetween =
      selector.modifier === "smoothed" && times[i]! < edgeMs && i + 1 < times.length;
    if (!isBetween) return values[i]!;
    const growth = values[i + 1]! - values[i]!;
    return values[i]! + (growth * (edgeMs - times[i]!)) / (times[i + 1]! - times[i]!);
  };
  const isInside = (_: number, i: number): boolean => times[i]! > startMs && times[i]! < endMs;
  return {
    timesMs: Float64Array.from([startMs, ...times.filter(isInside), endMs]),
    values: Float64Array.from([valueAt(startMs), ...values.filter(isInside), valueAt(endMs)]),
  };
}
