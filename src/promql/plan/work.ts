/** Bounds the work of an evaluation by counts, so that a cold or busy process decides like any other. */
import { type Expr, inputsOf, unwrapParens, type VectorSelector } from "../syntax/ast.ts";
import type { QueryPlan } from "./plan.ts";

export interface PlanWork {
  /** Each passes once over the steps of each series. */
  readonly operators: number;
  /** This says for each read of the plan how often its samples are visited. */
  readonly passes: readonly number[];
}

/** Their work depends on label text or on values. */
const UNBOUNDED = new Set(
  "label_replace label_join info sort_by_label sort_by_label_desc count_values limit_ratio".split(
    " ",
  ),
);

/** These visit every sample of every window. */
const BY_WINDOW = new Set([
  "quantile_over_time",
  "mad_over_time",
  "deriv",
  "predict_linear",
  "double_exponential_smoothing",
  "ts_of_min_over_time",
  "ts_of_max_over_time",
]);

export function visitsEachWindow(name: string): boolean {
  return BY_WINDOW.has(name);
}

/** Returns undefined if the numbers of series, steps and samples do not bound the work. */
export function workOf({ expr, grid, selectors, parts }: QueryPlan): PlanWork | undefined {
  const passes = selectors.map(() => 0);
  const pass = (selector: VectorSelector, count: number): void => {
    passes[parts.get(selector)!.index]! += count;
  };
  const nodes: Expr[] = [expr];
  for (const node of nodes) {
    const name = node.kind === "call" ? node.name : node.kind === "aggregate" ? node.op : "";
    if (node.kind === "subquery" || UNBOUNDED.has(name)) return undefined;
    if (node.kind === "vector-selector") pass(node, 1);
    if (node.kind === "matrix-selector") pass(node.selector, 1);
    for (const input of inputsOf(node).map(unwrapParens)) {
      if (input.kind !== "number") nodes.push(input);
      if (input.kind !== "matrix-selector" || !visitsEachWindow(name)) continue;
      const { selector, rangeMs } = input;
      pass(selector, Math.min(grid.count, selector.at ? Infinity : rangeMs / grid.stepMs));
    }
  }
  return { operators: nodes.length, passes };
}
