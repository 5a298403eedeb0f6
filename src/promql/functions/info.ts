import { assert } from "../../base/assert.ts";
import { compileMatcher } from "../../model/compiled-matcher.ts";
import { type Label, type Labels, METRIC_NAME } from "../../model/labels.ts";
import { SeriesMerger } from "../engine/duplicates.ts";
import { type EvalContext, executionError, withMaterialized } from "../engine/eval-context.ts";
import { printLabels } from "../engine/label-ops.ts";
import type { LabelMapper, LabelSet, LabelTable } from "../engine/label-table.ts";
import type { Emit, Series } from "../engine/series.ts";
import type { Grid } from "../plan/grid.ts";
import type { Call, SelectorMatcher, VectorSelector } from "../syntax/ast.ts";

/** What a series and its info series have in common. */
const IDENTIFYING_LABELS = ["instance", "job"];

/**
 * `info(v, {selector})`: v with the labels of the info metrics (constant series such as target_info) that share its
 * identifying labels. Matchers of the selector say which info metrics, and which of their labels. The planner has put the
 * selector there if it was not written, and target_info into it if no metric was named (plan/resolve.ts).
 */
export function evaluateInfo(context: EvalContext, call: Call, grid: Grid, emit: Emit): void {
  const [input, selector] = call.args;
  assert(input !== undefined && selector?.kind === "vector-selector", "info has a selector");
  const ofLabels = selector.matchers.filter(({ name }) => name !== METRIC_NAME);
  const ofNames = selector.matchers.filter(({ name }) => name === METRIC_NAME);
  const infoNames = ofNames.map((matcher) => compileMatcher(matcher));
  const table = context.labels;
  const identity = table.signature(IDENTIFYING_LABELS, true);
  const merger = new SeriesMerger(context.budget);
  withMaterialized(context, input, grid, (all) => {
    // Info series themselves are left alone.
    const isInfo = ({ labels }: Series): boolean => {
      const name = table.value(labels, METRIC_NAME);
      return infoNames.every((matcher) => matcher.matches(name));
    };
    for (const series of all) if (isInfo(series)) merger.add({ ...series, dropName: false });
    const enriched = all.filter((series) => !isInfo(series));
    const infos = infoMetrics(context, selector, grid, enriched, identity);
    for (const series of enriched)
      enrich(context, series, partnersOf(identity(series.labels), infos), ofLabels, merger);
  });
  merger.emitTo(emit);
}

/** The info series of one metric, by its identifying labels. */
type InfoMetric = ReadonlyMap<LabelSet, Current>;

/** Which series of a metric with the same identifying labels is the newest, step by step. */
interface Current {
  readonly labels: (LabelSet | undefined)[];
  readonly times: Float64Array;
}

/** By name. Undefined if no series has an identifying label. */
function infoMetrics(
  context: EvalContext,
  selector: VectorSelector,
  grid: Grid,
  enriched: readonly Series[],
  identity: LabelMapper,
): Map<string, InfoMetric> | undefined {
  const table = context.labels;
  const known = IDENTIFYING_LABELS.map((name) => {
    const values = new Set(enriched.map(({ labels }) => table.value(labels, name)));
    values.delete("");
    return { name, values };
  }).filter(({ values }) => values.size > 0);
  if (known.length === 0) return undefined;
  const active = new Uint8Array(grid.count);
  for (const { present } of enriched) {
    for (let s = 0; s < active.length; s++) active[s]! |= present[s]!;
  }
  const metrics = new Map<string, Map<LabelSet, Current>>();
  context.sampleTimes(selector, grid, ({ labels, values, present }) => {
    if (!known.every(({ name, values: wanted }) => wanted.has(table.value(labels, name)))) return;
    if (context.kernel.histograms.sampleCount > 0) {
      throw executionError(
        `this should be an info metric, with float samples: ${printLabels(table.toLabels(labels))}`,
      );
    }
    const name = table.value(labels, METRIC_NAME);
    const metric = metrics.get(name) ?? new Map<LabelSet, Current>();
    metrics.set(name, metric);
    const key = identity(labels);
    const current = metric.get(key) ?? {
      labels: Array.from<LabelSet | undefined>({ length: grid.count }),
      times: new Float64Array(grid.count),
    };
    metric.set(key, current);
    for (let s = 0; s < grid.count; s++) {
      if (present[s] === 0) continue;
      if (current.labels[s] !== undefined) {
        if (current.times[s]! > values[s]!) continue;
        if (current.times[s] === values[s] && active[s] === 1) {
          throw executionError(`found duplicate series for info metric ${name}`);
        }
      }
      current.labels[s] = labels;
      current.times[s] = values[s]!;
    }
  });
  return metrics;
}

function partnersOf(key: LabelSet, infos: ReadonlyMap<string, InfoMetric> | undefined): Current[] {
  return [...(infos?.values() ?? [])].flatMap((metric) => metric.get(key) ?? []);
}

/** Labels may change from one step to the next; for each set of them there is a series. */
function enrich(
  { labels: table }: EvalContext,
  series: Series,
  partners: readonly Current[],
  wanted: readonly SelectorMatcher[],
  merger: SeriesMerger,
): void {
  const allMatchEmpty = wanted.every((matcher) => compileMatcher(matcher).matchesEmpty);
  const parts: { from: (LabelSet | undefined)[]; part: Series | undefined }[] = [];
  for (let s = 0; s < series.present.length; s++) {
    if (series.present[s] === 0) continue;
    const from = partners.map(({ labels }) => labels[s]);
    let found = parts.find((one) => one.from.every((labels, i) => labels === from[i]));
    if (found === undefined) {
      const added = addedLabels(table, series.labels, from, wanted);
      let part: Series | undefined;
      const isMatched = from.some((labels) => labels !== undefined);
      if (allMatchEmpty || isMatched) {
        let { labels } = series;
        for (const { name, value } of added) labels = table.with(labels, name, value);
        const present = new Uint8Array(series.present.length);
        part = { ...series, labels, dropName: false, present };
      }
      found = { from, part };
      parts.push(found);
    }
    if (found.part !== undefined) found.part.present[s] = 1;
  }
  for (const { part } of parts) if (part !== undefined) merger.add(part);
}

function addedLabels(
  table: LabelTable,
  own: LabelSet,
  from: readonly (LabelSet | undefined)[],
  wanted: readonly SelectorMatcher[],
): Label[] {
  const added = new Map<string, string>();
  for (const { name, value } of from.flatMap(
    (labels): Labels => (labels === undefined ? [] : table.toLabels(labels)),
  )) {
    if (name === METRIC_NAME) continue;
    if (wanted.length > 0 && !wanted.some((matcher) => matcher.name === name)) continue;
    if ((added.get(name) ?? value) !== value) throw executionError(`conflicting label: ${name}`);
    if (table.value(own, name) === "") added.set(name, value);
  }
  return Array.from(added, ([name, value]) => ({ name, value }));
}
