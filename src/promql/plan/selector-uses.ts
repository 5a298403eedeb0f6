/**
 * What each selector of a query has to read: which samples can change the result, which labels the operators above look at, and how coarse
 * downsampled data may be.
 */

import { compareText } from "../../base/text-order.ts";
import { METRIC_NAME } from "../../model/labels.ts";
import {
  type Aggregate,
  type Call,
  type Expr,
  hasFixedName,
  keepsMetricName,
  rangeSelector,
  unwrapParens,
  type VectorSelector,
} from "../syntax/ast.ts";
import { functionInfo } from "../syntax/functions.ts";
import { valueType } from "../syntax/signatures.ts";
import { isDistinctWithoutNames } from "./distinct.ts";
import { selectHints, selectorUse, type WindowUse, windowUse } from "./downsampled.ts";
import { type Grid, sampleBounds, subqueryGrid, windowEnds } from "./grid.ts";
import type { SelectorUse } from "./reads.ts";

export interface SelectOptions {
  readonly lookbackMs: number;
  readonly replicaLabels?: readonly string[];
  readonly resolutionMaxMs?: number | undefined;
}

/** Aggregations that only look at grouping labels and values. */
const LABEL_BLIND_AGGREGATIONS = new Set(
  "sum avg min max count group stddev stdvar quantile".split(" "),
);

function withName(labels: readonly string[]): string[] {
  return [...new Set([METRIC_NAME, ...labels])].sort(compareText);
}

function isSubquery(expr: Expr): boolean {
  return unwrapParens(expr).kind === "subquery";
}

/** What a parent needs of the series below it. */
interface Needs {
  /** undefined: all labels. */
  readonly labels: readonly string[] | undefined;
  /** Some operator on the way drops the metric name, by which series may become equal. */
  readonly namesDropped: boolean;
  /** Values are compared for equality, or the times of samples are asked for: means of downsampled windows will not do. */
  readonly rawValues: boolean;
  /** What reads the range vector below. */
  readonly range?: WindowUse;
}

const ALL_LABELS = { labels: undefined, namesDropped: false } as const;
const EVERYTHING: Needs = { ...ALL_LABELS, rawValues: false };

/** One for each selector of the tree, in the order in which they are evaluated. */
export function selectorUses(expr: Expr, grid: Grid, options: SelectOptions): SelectorUse[] {
  const planner = new UsePlanner(options);
  planner.visit(expr, grid, EVERYTHING);
  return planner.uses;
}

class UsePlanner {
  readonly uses: SelectorUse[] = [];
  readonly #options: SelectOptions;

  constructor(options: SelectOptions) {
    this.#options = options;
  }

  visit(expr: Expr, grid: Grid, needs: Needs): void {
    switch (expr.kind) {
      case "number":
      case "string":
        return;
      case "vector-selector":
        this.#select(expr, grid, 0, needs);
        return;
      case "matrix-selector":
        this.#select(expr.selector, grid, expr.rangeMs, needs);
        return;
      case "subquery":
        this.visit(expr.expr, subqueryGrid(expr, grid), {
          labels: needs.labels,
          namesDropped: needs.namesDropped,
          rawValues: needs.range?.needsRaw === true,
        });
        return;
      case "paren":
        this.visit(expr.expr, grid, needs);
        return;
      case "unary":
        this.visit(expr.expr, grid, expr.op === "-" ? { ...needs, namesDropped: true } : needs);
        return;
      case "binary": {
        const bothVectors = valueType(expr.left) === "vector" && valueType(expr.right) === "vector";
        const keepsNames = keepsMetricName(expr);
        const labels = bothVectors
          ? ALL_LABELS
          : { labels: needs.labels, namesDropped: needs.namesDropped || !keepsNames };
        const isEquality = expr.op === "==" || expr.op === "!=";
        const passed = { ...labels, rawValues: needs.rawValues || isEquality };
        this.visit(expr.left, grid, passed);
        this.visit(expr.right, grid, passed);
        return;
      }
      case "aggregate":
        this.#aggregate(expr, grid, needs.rawValues);
        return;
      case "call":
        this.#call(expr, grid, needs);
        return;
    }
  }

  #aggregate(expr: Aggregate, grid: Grid, rawWanted: boolean): void {
    if (expr.param !== undefined) this.visit(expr.param, grid, EVERYTHING);
    const blind =
      LABEL_BLIND_AGGREGATIONS.has(expr.op) &&
      !expr.without &&
      !expr.grouping.includes(METRIC_NAME);
    const rawValues = rawWanted || expr.op === "count_values";
    // A warning about incompatible histograms names their metric.
    const isNamed = (expr.op === "sum" || expr.op === "avg") && !isDistinctWithoutNames(expr.expr);
    const wanted = isNamed ? withName(expr.grouping) : expr.grouping;
    const labels = blind ? { labels: wanted, namesDropped: false } : ALL_LABELS;
    this.visit(expr.expr, grid, { ...labels, rawValues });
  }

  #call(expr: Call, grid: Grid, needs: Needs): void {
    const info = functionInfo(expr.name);
    const rawValues = needs.rawValues || expr.name === "timestamp";
    for (const arg of expr.args) {
      if (valueType(arg) === "string") continue;
      let labels: Pick<Needs, "labels" | "namesDropped"> = needs;
      if (info.labels === "ignores") labels = { labels: [], namesDropped: false };
      else if (info.labels === "reads") labels = ALL_LABELS;
      else if (info.name !== "keeps") labels = { ...needs, namesDropped: true };
      // Metrics that are no counters are told of by name; a selector knows its own, a subquery passes on that of its series.
      if (info.range?.counter === "named" && labels.labels !== undefined && isSubquery(arg)) {
        labels = { ...labels, labels: withName(labels.labels) };
      }
      const range =
        valueType(arg) === "matrix" ? { range: windowUse(expr.name, rangeSelector(arg)) } : {};
      this.visit(arg, grid, { ...labels, rawValues, ...range });
    }
  }

  /** `rangeMs` 0: an instant vector selector. */
  #select(selector: VectorSelector, grid: Grid, rangeMs: number, needs: Needs): void {
    const { lookbackMs, resolutionMaxMs = 0, replicaLabels = [] } = this.#options;
    const ends = windowEnds(selector, grid);
    // Without a fixed metric name, dropping the name may make two series equal, which is an error that must be seen.
    const canDrop = needs.labels !== undefined && (!needs.namesDropped || hasFixedName(selector));
    const labels = canDrop ? { labelsWanted: needs.labels } : {};
    // A range vector that nothing reads is shown as it is stored.
    const isSmoothed = selector.modifier === "smoothed";
    const use =
      rangeMs === 0
        ? selectorUse(needs.rawValues || isSmoothed)
        : (needs.range ?? selectorUse(true));
    const hints = selectHints(withCounts(use, replicaLabels), rangeMs, resolutionMaxMs);
    const isInstant = rangeMs === 0 && !isSmoothed && ends.firstEndMs === ends.lastEndMs;
    this.uses.push({
      selector,
      matchers: selector.matchers,
      ...sampleBounds(selector, rangeMs, grid, lookbackMs),
      ...labels,
      hints: isInstant ? { ...hints, newestOnly: true } : hints,
    });
  }
}

/** Of two replicas' windows the one with more samples is taken (dedup/fuller-windows.ts). */
function withCounts(use: WindowUse, replicaLabels: readonly string[]): WindowUse {
  const { aggregates } = use;
  const isKnown = replicaLabels.length === 0 || !aggregates.includes("sum");
  return isKnown || aggregates.includes("count")
    ? use
    : { ...use, aggregates: ["count", ...aggregates] };
}
