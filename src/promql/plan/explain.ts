/**
 * A plan as people read it: what is evaluated on which steps, what is held in memory for it, and what is read from the storage.
 * `explainPlan` gives it as a tree for programs, `explainText` (explain-text.ts) makes lines of that.
 */

import { timeText } from "../../base/time-text.ts";
import type { Binary, Call, Expr, Subquery, VectorSelector } from "../syntax/ast.ts";
import { isSetOp, unwrapParens } from "../syntax/ast.ts";
import { functionInfo } from "../syntax/functions.ts";
import {
  aggregateText,
  durationText,
  operatorText,
  printLine,
  selectorText,
  subqueryText,
} from "../syntax/printer.ts";
import { valueType } from "../syntax/signatures.ts";
import { type Grid, subqueryGrid } from "./grid.ts";
import type { QueryPlan } from "./plan.ts";
import type { SelectorPlan } from "./reads.ts";
import type { SharedExpr } from "./shared.ts";
import { gridOf } from "./step-invariant.ts";

export interface ExplainedPlan {
  readonly start: string;
  readonly end: string;
  /** Absent in an instant query. */
  readonly step?: string;
  readonly steps: number;
  readonly tree: ExplainedNode;
  /** What is read from the storage; nodes count from 1. */
  readonly reads: readonly ExplainedRead[];
}

export interface ExplainedNode {
  /** As in PromQL, with `…` in place of inputs. */
  readonly operator: string;
  /** Values that each series has at most. */
  readonly steps: number;
  /** The result is the same at all steps of the query, and calculated for one. */
  readonly once?: true;
  /** What stays in memory until the operator is done. Absent: series pass through one at a time. */
  readonly holds?: "groups" | "series";
  /** Where a selector takes its samples from. */
  readonly read?: number;
  /** The query has the same expression again: the result is kept under this number. */
  readonly keeps?: number;
  /** The same expression was evaluated at another place: its result is taken. */
  readonly repeats?: number;
  readonly inputs?: readonly ExplainedNode[];
}

export interface ExplainedRead {
  readonly selector: string;
  readonly start: string;
  readonly end: string;
  /** Other labels can stay where they are. Absent: all are needed. */
  readonly labels?: readonly string[];
  /** The coarsest downsampled data that will do, "raw" if none does. */
  readonly resolution: string;
}

export function explainPlan(plan: QueryPlan): ExplainedPlan {
  const { options, grid, isInstant, selectors, parts } = plan;
  const readers = new Map([...parts].map(([selector, { index }]) => [index, selector]));
  return {
    start: timeOrSeconds(options.startMs),
    end: timeOrSeconds(options.endMs),
    ...(isInstant ? {} : { step: durationText(options.stepMs) }),
    steps: grid.count,
    tree: new Explainer(plan).explain(plan.expr, grid),
    reads: selectors.map((selector, index) => explainRead(selector, readers.get(index))),
  };
}

function explainRead(plan: SelectorPlan, reader: VectorSelector | undefined): ExplainedRead {
  const { minTimeMs, maxTimeMs, labelsWanted, hints } = plan;
  return {
    selector: reader === undefined ? "" : selectorText(reader),
    start: timeOrSeconds(minTimeMs),
    end: timeOrSeconds(maxTimeMs),
    ...(labelsWanted === undefined ? {} : { labels: labelsWanted }),
    resolution: hints.resolutionMaxMs === 0 ? "raw" : durationText(hints.resolutionMaxMs),
  };
}

/** RFC 3339 as far as the calendar goes, then seconds. */
function timeOrSeconds(timeMs: number): string {
  return timeText(timeMs, `${timeMs / 1000}`);
}

const INPUT = "…";

class Explainer {
  readonly #plan: QueryPlan;
  readonly #results: readonly SharedExpr[];

  constructor(plan: QueryPlan) {
    this.#plan = plan;
    this.#results = [...new Set(plan.shared.values())];
  }

  explain(expr: Expr, outer: Grid): ExplainedNode {
    const grid = gridOf(expr, outer);
    const node = { steps: grid.count, ...this.#kept(unwrapParens(expr), grid) };
    return grid.count < outer.count ? { ...node, once: true } : node;
  }

  #kept(expr: Expr, grid: Grid): Omit<ExplainedNode, "steps"> & { steps?: number } {
    const node = this.#node(expr, grid);
    const shared = this.#plan.shared.get(expr);
    if (shared === undefined) return node;
    const result = this.#results.indexOf(shared) + 1;
    if (shared[0] === expr) return { ...node, keeps: result };
    return { operator: node.operator, repeats: result };
  }

  #node(expr: Expr, grid: Grid): Omit<ExplainedNode, "steps"> & { steps?: number } {
    switch (expr.kind) {
      case "vector-selector":
        return { operator: printLine(expr), ...this.#read(expr) };
      case "matrix-selector":
        return { operator: printLine(expr), ...this.#read(expr.selector) };
      case "subquery":
        return this.#subquery(expr, grid);
      case "unary":
        return { operator: expr.op, ...this.#inputs([expr.expr], grid) };
      case "binary":
        return { ...binaryNode(expr), ...this.#inputs([expr.left, expr.right], grid) };
      case "aggregate": {
        const all = expr.param === undefined ? [expr.expr] : [expr.param, expr.expr];
        const inputs = expr.param === undefined ? "" : `(${listText(all)})`;
        const operator = (aggregateText(expr) + inputs).trimEnd();
        const holds = FOLDING.has(expr.op) ? "groups" : "series";
        return { operator, holds, ...this.#inputs(all, grid) };
      }
      case "call":
        return { ...callNode(expr), ...this.#inputs(expr.args, grid) };
      default:
        return { operator: printLine(expr) };
    }
  }

  /** Constants stand in the text of the operator. */
  #inputs(all: readonly Expr[], grid: Grid): Pick<ExplainedNode, "inputs"> {
    const inputs = all.filter((one) => !isConstant(one)).map((one) => this.explain(one, grid));
    return inputs.length === 0 ? {} : { inputs };
  }

  #subquery(expr: Subquery, grid: Grid): ExplainedNode {
    const inner = subqueryGrid(expr, grid);
    const inputs = [this.explain(expr.expr, inner)];
    const operator = `subquery ${subqueryText(expr)}`;
    return { operator, steps: inner.count, holds: "series", inputs };
  }

  #read(selector: VectorSelector): Pick<ExplainedNode, "read"> {
    const part = this.#plan.parts.get(selector);
    return part === undefined ? {} : { read: part.index + 1 };
  }
}

/** Aggregations that need one number for each group and step. */
const FOLDING = new Set("sum avg min max count group stddev stdvar".split(" "));

function binaryNode(expr: Binary): Pick<ExplainedNode, "operator" | "holds"> {
  const { left, right, op } = expr;
  const text = operatorText(expr);
  const hasConstant = isConstant(left) || isConstant(right);
  const operator = hasConstant ? `${inputText(left)} ${text} ${inputText(right)}` : text;
  const hasScalar = valueType(left) === "scalar" || valueType(right) === "scalar";
  // `and` and `unless` hold no values, only where there are some.
  const holdsSeries = !hasScalar && (!isSetOp(op) || op === "or");
  return holdsSeries ? { operator, holds: "series" } : { operator };
}

function callNode({ name, args }: Call): Pick<ExplainedNode, "operator" | "holds"> {
  const isPlain = args.length === 1 && !args.some(isConstant);
  const operator = isPlain ? name : `${name}(${listText(args)})`;
  return functionInfo(name).holdsSeries ? { operator, holds: "series" } : { operator };
}

function listText(args: readonly Expr[]): string {
  return args.map(inputText).join(", ");
}

function inputText(expr: Expr): string {
  return isConstant(expr) ? printLine(unwrapParens(expr)) : INPUT;
}

function isConstant(expr: Expr): boolean {
  const { kind } = unwrapParens(expr);
  return kind === "number" || kind === "string";
}
