import { must } from "../../base/assert.ts";
import type { OpError } from "../../base/errors.ts";
import { compileAnchored } from "../../model/compiled-matcher.ts";
import { expandTemplate } from "../../model/regex-template.ts";
import {
  droppingNames,
  type EvalContext,
  executionError,
  ignoringHistograms,
  inputOrder,
  listed,
  mergingEquals,
  notImplemented,
  stepTimesMs,
} from "../engine/eval-context.ts";
import { labelOrder } from "../engine/label-order.ts";
import { type LabelSet, type LabelTable, NO_LABELS } from "../engine/label-table.ts";
import { countPresent, type Emit, relabelled, type Series } from "../engine/series.ts";
import type { Grid } from "../plan/grid.ts";
import type { Call, Expr } from "../syntax/ast.ts";
import { rangeSelector, stringValue, unwrapParens } from "../syntax/ast.ts";
import { DATE_FUNCTIONS } from "./dates.ts";
import { coshGo, maxGo, minGo, sinhGo } from "./go-math.ts";
import { sortGo } from "./go-sort.ts";
import { evaluateHistogramFunction } from "./histogram.ts";
import { evaluateInfo } from "./info.ts";
import { evaluateMeasure } from "./native-histogram.ts";
import { comesBefore } from "./natural-order.ts";

/** Functions of instant vectors (range functions are in range-functions.ts). */
export function evaluateVectorFunction(
  context: EvalContext,
  call: Call,
  grid: Grid,
  emit: Emit,
): void {
  const { name, args } = call;
  const math = MATH_FUNCTIONS[name];
  if (math !== undefined) {
    mapValues(context, must(args[0], "one argument"), grid, emit, (value) => math(value));
    return;
  }
  const date = DATE_FUNCTIONS[name];
  if (date !== undefined) {
    dateFunction(context, call, grid, emit, date);
    return;
  }
  switch (name) {
    case "round":
      return round(context, call, grid, emit);
    case "clamp":
    case "clamp_min":
    case "clamp_max":
      return clamp(context, call, grid, emit);
    case "vector":
      return emit({
        labels: NO_LABELS,
        dropName: false,
        values: context.scalar(args[0]!, grid).slice(),
        present: new Uint8Array(grid.count).fill(1),
      });
    case "timestamp":
      return timestamp(context, args[0]!, grid, emit);
    case "absent":
      return absent(context, args[0]!, grid, emit);
    case "sort":
    case "sort_desc":
      return sortByValue(context, call, grid, emit);
    case "sort_by_label":
    case "sort_by_label_desc":
      return sortByLabel(context, call, grid, emit);
    case "info":
      return evaluateInfo(context, call, grid, emit);
    case "label_replace":
      return labelReplace(context, call, grid, emit);
    case "label_join":
      return labelJoin(context, call, grid, emit);
    case "histogram_quantile":
    case "histogram_quantiles":
    case "histogram_fraction":
      return evaluateHistogramFunction(context, call, grid, emit);
    case "histogram_avg":
    case "histogram_count":
    case "histogram_sum":
    case "histogram_stddev":
    case "histogram_stdvar":
      return evaluateMeasure(context, name, args[0]!, grid, emit);
    default:
      throw notImplemented(name);
  }
}

const MATH_FUNCTIONS: Readonly<Record<string, ((value: number) => number) | undefined>> = {
  abs: Math.abs,
  ceil: Math.ceil,
  floor: Math.floor,
  exp: Math.exp,
  sqrt: Math.sqrt,
  ln: Math.log,
  log2: Math.log2,
  log10: Math.log10,
  sin: Math.sin,
  cos: Math.cos,
  tan: Math.tan,
  asin: Math.asin,
  acos: Math.acos,
  atan: Math.atan,
  sinh: sinhGo,
  cosh: coshGo,
  tanh: Math.tanh,
  asinh: Math.asinh,
  acosh: Math.acosh,
  atanh: Math.atanh,
  rad: (value) => (value * Math.PI) / 180,
  deg: (value) => (value * 180) / Math.PI,
  sgn: (value) => (value < 0 ? -1 : value > 0 ? 1 : value),
};

function mapValues(
  context: EvalContext,
  input: Expr,
  grid: Grid,
  emit: Emit,
  map: (value: number, step: number) => number,
): void {
  const dropping = droppingNames(context, input, emit);
  const apply: Emit = (series) => {
    const { values, present } = series;
    for (let s = 0; s < present.length; s++) if (present[s] === 1) values[s] = map(values[s]!, s);
    dropping.emit(series);
  };
  context.vector(input, grid, ignoringHistograms(apply));
  dropping.finish();
}

/** Without an argument: of the evaluation time. */
function dateFunction(
  context: EvalContext,
  call: Call,
  grid: Grid,
  emit: Emit,
  of: (seconds: number) => number,
): void {
  const [input] = call.args;
  if (input !== undefined) {
    mapValues(context, input, grid, emit, of);
    return;
  }
  const values = stepTimesMs(grid).map((timeMs) => of(timeMs / 1000));
  emit({ labels: NO_LABELS, dropName: false, values, present: new Uint8Array(grid.count).fill(1) });
}

function round(context: EvalContext, call: Call, grid: Grid, emit: Emit): void {
  const [input, nearestArg] = call.args;
  const nearest = nearestArg === undefined ? undefined : context.scalar(nearestArg, grid);
  mapValues(context, must(input, "round has an argument"), grid, emit, (value, step) => {
    // The inverse has fewer rounding errors, says Prometheus.
    const inverse = 1 / (nearest === undefined ? 1 : nearest[step]!);
    return Math.floor(value * inverse + 0.5) / inverse;
  });
}

function clamp(context: EvalContext, call: Call, grid: Grid, emit: Emit): void {
  const [input, first, second] = call.args;
  const bound = context.scalar(must(first, "clamp has a bound"), grid);
  const infinite = (value: number) => new Float64Array(grid.count).fill(value);
  const least = call.name === "clamp_max" ? infinite(Number.NEGATIVE_INFINITY) : bound;
  let greatest = bound;
  if (call.name === "clamp_min") greatest = infinite(Number.POSITIVE_INFINITY);
  if (call.name === "clamp") greatest = context.scalar(must(second, "clamp has two bounds"), grid);
  const vector = must(input, "clamp has a vector");
  const dropping = droppingNames(context, vector, emit);
  const apply: Emit = (series) => {
    const { values, present } = series;
    for (let s = 0; s < present.length; s++) {
      if (present[s] === 0) continue;
      // Bounds the wrong way round leave nothing; NaN bounds give NaN.
      if (greatest[s]! < least[s]!) present[s] = 0;
      else values[s] = maxGo(least[s]!, minGo(greatest[s]!, values[s]!));
    }
    if (countPresent(present) > 0) dropping.emit(series);
  };
  context.vector(vector, grid, ignoringHistograms(apply));
  dropping.finish();
}

/** The time of the sample for a plain selector (see evaluator.ts), the evaluation time for everything else. */
function timestamp(context: EvalContext, input: Expr, grid: Grid, emit: Emit): void {
  const dropping = droppingNames(context, input, emit);
  const seconds = stepTimesMs(grid).map((timeMs) => timeMs / 1000);
  context.vector(input, grid, ({ labels, dropName, values, present }) => {
    values.set(seconds);
    dropping.emit({ labels, dropName, values, present });
  });
  dropping.finish();
}

function absent(context: EvalContext, input: Expr, grid: Grid, emit: Emit): void {
  const present = new Uint8Array(grid.count).fill(1);
  context.vector(input, grid, (series) => {
    for (let s = 0; s < present.length; s++) if (series.present[s] === 1) present[s] = 0;
  });
  if (countPresent(present) === 0) return;
  emit({
    labels: absentLabels(context.labels, input),
    dropName: false,
    values: new Float64Array(grid.count).fill(1),
    present,
  });
}

/** Labels that the absent series would have had: those that the selector fixes, once. */
export function absentLabels(table: LabelTable, input: Expr): LabelSet {
  const inner = unwrapParens(input);
  const selector = inner.kind === "vector-selector" ? inner : rangeSelector(inner);
  let labels = NO_LABELS;
  const seen = new Set<string>();
  for (const { type, name, value } of selector?.matchers ?? []) {
    if (name === "__name__") continue;
    const first = type === "=" && !seen.has(name);
    labels = table.with(labels, name, first ? value : "");
    if (first) seen.add(name);
  }
  return labels;
}

/** Also in a range query of one step, so that the warning does not depend on how a query is split. */
function warnIfUnordered({ plan, annotations }: EvalContext, call: Call, grid: Grid): void {
  if (plan.isInstant && grid.count === 1) return;
  annotations.warn(
    "sort is ineffective for range queries since results are always ordered by labels",
    call,
  );
}

/** Order matters in instant queries only. */
function sortByValue(context: EvalContext, call: Call, grid: Grid, emit: Emit): void {
  const input = must(call.args[0], "sort has an argument");
  warnIfUnordered(context, call, grid);
  if (!context.plan.isInstant || grid.count !== 1) {
    context.lifetimes.stream();
    context.vector(input, grid, ignoringHistograms(emit));
    return;
  }
  const sign = call.name === "sort_desc" ? -1 : 1;
  const all = listed(context, input, grid, ignoringHistograms);
  const keys = Float64Array.from(all.labels, (_, series) => all.valueAt(series, 0) * sign);
  // NaN comes last in both directions, and before itself.
  const isBefore = (a: number, b: number): boolean => Number.isNaN(keys[b]!) || keys[a]! < keys[b]!;
  all.emitTo(emit, sortGo(Array.from(inputOrder(context, input, grid, all)), isBefore));
  all.release(context.budget);
}

function sortByLabel(context: EvalContext, call: Call, grid: Grid, emit: Emit): void {
  const [input, ...names] = call.args;
  const table = context.labels;
  const { symbols } = table;
  const keys = names.map((name) => symbols.ofText(stringValue(name) ?? ""));
  warnIfUnordered(context, call, grid);
  const isDescending = call.name === "sort_by_label_desc";
  const all = listed(context, must(input, "sort has an argument"), grid);
  const { labels } = all;
  const isBefore = (a: number, b: number): boolean => {
    for (const key of keys) {
      const left = table.valueSymbol(labels[a]!, key);
      const right = table.valueSymbol(labels[b]!, key);
      if (left === right) continue;
      return comesBefore(symbols.text(left), symbols.text(right)) !== isDescending;
    }
    return table.compare(labels[a]!, labels[b]!) < 0 !== isDescending;
  };
  all.emitTo(emit, sortGo(Array.from(labelOrder(table, labels)), isBefore));
  all.release(context.budget);
}

function labelReplace(context: EvalContext, call: Call, grid: Grid, emit: Emit): void {
  const [input, ...rest] = call.args;
  const [target = "", replacement = "", source = "", pattern = ""] = rest.map(
    (arg) => stringValue(arg) ?? "",
  );
  let regex: ReturnType<typeof compileAnchored>;
  try {
    regex = compileAnchored(pattern);
  } catch {
    throw executionError(`invalid regular expression in label_replace(): ${pattern}`);
  }
  if (target === "" || !target.isWellFormed()) {
    throw invalidLabelName("destination", "label_replace", target);
  }
  const table = context.labels;
  const { symbols } = table;
  const sourceName = symbols.ofText(source);
  const replaced = table.cached((value: number) => {
    const matcher = regex.matcher(symbols.text(value));
    if (!matcher.find()) return undefined;
    return symbols.ofValue(expandTemplate(replacement, matcher, checkValueLength));
  });
  relabel(context, must(input, "label_replace has a vector"), grid, emit, target, (labels) =>
    replaced(table.valueSymbol(labels, sourceName)),
  );
}

/** Of a label value that a query makes. Calls within each other can double it each time. */
const VALUE_LENGTH_MAX = 1 << 16;
/** Stored ones are not longer, unless the tenant may write such. Longer ones count as memory. */
const USUAL_LENGTH_MAX = 2048;

function checkValueLength(length: number): void {
  if (length <= VALUE_LENGTH_MAX) return;
  throw executionError(`a label value would have more than ${VALUE_LENGTH_MAX} characters`);
}

function labelJoin(context: EvalContext, call: Call, grid: Grid, emit: Emit): void {
  const [input, ...rest] = call.args;
  const [target = "", separator = "", ...sources] = rest.map((arg) => stringValue(arg) ?? "");
  if (target === "" || !target.isWellFormed()) {
    throw invalidLabelName("destination", "label_join", target);
  }
  for (const source of sources) {
    if (source === "" || !source.isWellFormed()) {
      throw invalidLabelName("source", "label_join", source);
    }
  }
  const table = context.labels;
  const keepSources = table.keeping(sources);
  const joined = table.cached((labels: LabelSet) => {
    const values = sources.map((source) => table.value(labels, source));
    checkValueLength(values.reduce((sum, { length }) => sum + length + separator.length, 0));
    return table.symbols.ofValue(values.join(separator));
  });
  relabel(context, must(input, "label_join has a vector"), grid, emit, target, (labels) =>
    joined(keepSources(labels)),
  );
}

/** Sets `target` to the symbol that `valueFor` gives (undefined: leave it), and merges series whose labels become equal. */
function relabel(
  context: EvalContext,
  input: Expr,
  grid: Grid,
  emit: Emit,
  target: string,
  valueFor: (labels: LabelSet) => number | undefined,
): void {
  const merging = mergingEquals(context, grid, emit);
  const table = context.labels;
  const name = table.symbols.ofText(target);
  context.vector(input, grid, (series: Series) => {
    const value = valueFor(series.labels);
    const length = value === undefined ? 0 : table.symbols.text(value).length;
    if (length > USUAL_LENGTH_MAX) context.budget.holdText(length);
    const labels =
      value === undefined ? series.labels : table.withSymbol(series.labels, name, value);
    const dropName = series.dropName && !(value !== undefined && target === "__name__");
    merging.emit(relabelled(series, labels, dropName));
  });
  merging.finish();
}

function invalidLabelName(role: string, name: string, label: string): OpError {
  return executionError(`invalid ${role} label name in ${name}(): ${label.toWellFormed()}`);
}
