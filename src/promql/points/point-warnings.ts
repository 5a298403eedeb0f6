/** Warns of the uses of OTLP points that cannot give what the query's author expects. */
import type { EvalContext } from "../engine/eval-context.ts";
import type { LabelSet } from "../engine/label-table.ts";
import { type Expr, inputsOf, type VectorSelector } from "../syntax/ast.ts";
import { type FunctionName, functionInfo } from "../syntax/functions.ts";
import { quoteGo } from "../syntax/go-text.ts";
import { valueType } from "../syntax/signatures.ts";
import { dropsStartLabel, START_LABEL } from "./point-groups.ts";

/** These functions compare a series' values with each other, as if they were running totals. */
const OF_TOTALS: readonly FunctionName[] = ["delta", "idelta", "deriv", "predict_linear", "resets"];

/** These functions take each step of a subquery for a new sample. */
const OF_STEPS: readonly FunctionName[] = ["rate", "increase", "irate", "sum_over_time"];

/** This is what the operators above a selector do with its series. */
interface Use {
  /** This is the nearest function of a range. */
  readonly fn?: FunctionName | undefined;
  readonly isInSubquery?: boolean;
  /** An operator looks for a partner with the same `otel_start_time`. */
  readonly isJoined?: boolean;
}

export class PointWarnings {
  readonly #context: EvalContext;
  readonly #selector: VectorSelector;
  readonly #uses: Use[] = [];

  constructor(context: EvalContext, selector: VectorSelector) {
    this.#context = context;
    this.#selector = selector;
    this.#visit(context.plan.expr, {});
  }

  ofDeltas(labels: LabelSet): void {
    for (const { fn, isInSubquery = false } of this.#uses) {
      if (fn === undefined) continue;
      if (!OF_TOTALS.includes(fn) && !(isInSubquery && OF_STEPS.includes(fn))) continue;
      const metric = quoteGo(this.#context.labels.value(labels, "__name__"));
      const what = isInSubquery ? `${fn} of a subquery` : fn;
      this.#warn(
        `the samples of ${metric} are OTLP deltas, which ${what} misreads: apply increase or sum_over_time directly to the metric`,
      );
    }
  }

  /** The points cannot tell a replica's pause from its failure, nor when within a delta something happened. */
  ofShares(labels: LabelSet): void {
    const job = quoteGo(this.#context.labels.value(labels, "job"));
    this.#warn(
      `the HA replicas of job ${job} measure at their own times, so their deltas are estimated where one fails or pauses: export cumulative totals`,
    );
  }

  ofOverlap(labels: LabelSet): void {
    if (this.#uses.some(({ isJoined }) => isJoined === true))
      this.ofProcesses(labels, "their series cannot be matched between metrics");
  }

  ofProcesses(labels: LabelSet, consequence: string): void {
    const job = quoteGo(this.#context.labels.value(labels, "job"));
    this.#warn(
      `several processes of job ${job} send the same resource, so ${consequence}: set service.instance.id`,
    );
  }

  #warn(message: string): void {
    this.#context.annotations.warn(message, this.#selector);
  }

  /** Equal expressions are evaluated once, so the uses of all of them count. */
  #visit(expr: Expr, use: Use): void {
    const selector = expr.kind === "matrix-selector" ? expr.selector : expr;
    if (selector.kind === "vector-selector") {
      const { parts } = this.#context.plan;
      if (parts.get(selector)?.index === parts.get(this.#selector)?.index) this.#uses.push(use);
      return;
    }
    const below = useBelow(expr, use);
    for (const input of inputsOf(expr)) this.#visit(input, below);
  }
}

function useBelow(expr: Expr, use: Use): Use {
  switch (expr.kind) {
    case "subquery":
      return { ...use, isInSubquery: true };
    case "call":
      if (functionInfo(expr.name).range === undefined) return use;
      return { ...use, fn: expr.name, isInSubquery: false };
    case "aggregate":
      return dropsStartLabel(expr) ? { ...use, isJoined: false } : use;
    case "binary": {
      const { matching } = expr;
      if (inputsOf(expr).some((side) => valueType(side) === "scalar")) return use;
      const isListed = matching?.labels.includes(START_LABEL) === true;
      return isListed === (matching?.on === true) ? { ...use, isJoined: true } : use;
    }
    default:
      return use;
  }
}
