/** Which series an aggregation puts together. */
import { compareLabels, type Labels, METRIC_NAME } from "../../model/labels.ts";
import type { Aggregate } from "../syntax/ast.ts";
import { dropLabels, keepLabels, keyOf, keyWithout } from "./label-ops.ts";
import type { Series } from "./series.ts";

export function groupKey(expr: Aggregate, labels: Labels): string {
  return expr.without ? keyWithout(labels, expr.grouping) : keyOf(labels, expr.grouping);
}

export function groupLabels(expr: Aggregate, labels: Labels): Labels {
  return expr.without
    ? dropLabels(labels, [METRIC_NAME, ...expr.grouping])
    : keepLabels(labels, expr.grouping);
}

/** In the order of their first series. */
export function grouped(expr: Aggregate, series: readonly Series[]): Series[][] {
  const groups = new Map<string, Series[]>();
  for (const one of series) {
    const key = groupKey(expr, one.labels);
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [one]);
    else group.push(one);
  }
  return [...groups.values()];
}

/** Sorts. Sums depend on the order of series in their last bits, and that must not depend on which steps are asked for. */
export function byLabels<Labelled extends { readonly labels: Labels }>(
  all: Labelled[],
): Labelled[] {
  return all.sort((left, right) => compareLabels(left.labels, right.labels));
}
