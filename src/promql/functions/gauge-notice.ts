/** The info about a function of counters that is given something else. */
import { METRIC_NAME } from "../../model/labels.ts";
import { NOWHERE } from "../engine/annotations.ts";
import type { EvalContext } from "../engine/eval-context.ts";
import type { LabelSet, LabelTable } from "../engine/label-table.ts";
import type { MatrixSelector, Subquery } from "../syntax/ast.ts";
import { quoteGo } from "../syntax/go-text.ts";

const COUNTER_SUFFIXES = ["_total", "_sum", "_count", "_bucket"];
const COUNTER_TYPES = ["counter", "histogram"];

export function hasCounterSuffix(metric: string): boolean {
  return COUNTER_SUFFIXES.some((suffix) => metric.endsWith(suffix));
}

/** The function gives the info for a series, if it needs one. Neighbours are mostly of one metric, so it remembers the last. */
export function gaugeInfo(
  table: LabelTable,
  input: MatrixSelector | Subquery,
): (labels: LabelSet) => string | undefined {
  // The label may have been left out of the set; then the selector names the metric.
  const fixed =
    input.kind === "matrix-selector"
      ? input.selector.matchers.find(({ name, type }) => name === METRIC_NAME && type === "=")
          ?.value
      : undefined;
  const type = table.symbols.ofText("__type__");
  let known = "";
  let info: string | undefined;
  return (labels) => {
    const metric = table.symbols.text(table.valueSymbol(labels, table.metricName)) || (fixed ?? "");
    if (metric !== known) {
      known = metric;
      info =
        metric === "" || hasCounterSuffix(metric)
          ? undefined
          : `metric might not be a counter, name does not end in _total/_sum/_count/_bucket: ${quoteGo(metric)}`;
    }
    if (info === undefined) return undefined;
    return COUNTER_TYPES.includes(table.symbols.text(table.valueSymbol(labels, type)))
      ? undefined
      : info;
  };
}

/** The function is to be told of each series with a result. */
export function gaugeNotice(
  { labels: table, annotations }: EvalContext,
  input: MatrixSelector | Subquery,
): (labels: LabelSet) => void {
  const infoOf = gaugeInfo(table, input);
  const at = input.kind === "subquery" ? { from: NOWHERE } : input;
  let told: string | undefined;
  return (labels) => {
    const info = infoOf(labels);
    if (info !== undefined && info !== told) annotations.inform((told = info), at);
  };
}
