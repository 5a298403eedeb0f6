import { assert } from "../../base/assert.ts";
import { OpError } from "../../base/errors.ts";
import { METRIC_NAME } from "../../model/labels.ts";
import {
  type AtModifier,
  type Call,
  type DurationExpr,
  type Expr,
  inputsOf,
  unwrapParens,
  type VectorSelector,
} from "../syntax/ast.ts";
import { durationMs } from "../syntax/duration-expr.ts";
import { functionInfo } from "../syntax/functions.ts";
import { rewrite } from "./tree.ts";

/** Of the whole query, also where only a piece of it is planned. */
export interface ResolveOptions {
  readonly startMs: number;
  readonly endMs: number;
  readonly stepMs: number;
  readonly subqueryStepMs: number;
}

/**
 * Everything that the text leaves to the request becomes a number: `start()`, `end()`, `range()`, `step()`, durations made of them, and
 * the step of `[1h:]`. The printed result therefore identifies what is calculated, which the results cache relies on.
 * Throws OpError "bad-data" for a duration that is invalid in this request.
 */
export function resolved(expr: Expr, options: ResolveOptions): Expr {
  return rewrite(expr, (node) => {
    switch (node.kind) {
      case "vector-selector":
        return resolvedSelector(node, options);
      case "matrix-selector": {
        const { rangeExpr, ...rest } = node;
        const rangeMs = resolvedMs(rangeExpr, false, options) ?? node.rangeMs;
        return { ...rest, rangeMs, selector: resolvedSelector(node.selector, options) };
      }
      case "subquery": {
        const { offsetExpr, stepExpr, rangeExpr, ...rest } = node;
        const offsetMs = resolvedMs(offsetExpr, true, options) ?? node.offsetMs;
        const ownStepMs = resolvedMs(stepExpr, false, options) ?? node.stepMs;
        const rangeMs = resolvedMs(rangeExpr, false, options) ?? node.rangeMs;
        const stepMs = ownStepMs === 0 ? options.subqueryStepMs : ownStepMs;
        return { ...rest, offsetMs, stepMs, rangeMs, at: resolvedAt(node.at, options) };
      }
      case "call": {
        if (node.name === "info") return withInfoSelector(node);
        if (functionInfo(node.name).dependsOn !== "request") return node;
        const { from, to } = node;
        const value = requestMs(node, options) / 1000;
        return { kind: "number", value, isDuration: false, from, to };
      }
      default:
        return node;
    }
  });
}

function resolvedSelector(selector: VectorSelector, options: ResolveOptions): VectorSelector {
  const { offsetExpr, ...rest } = selector;
  const offsetMs = resolvedMs(offsetExpr, true, options) ?? selector.offsetMs;
  return { ...rest, offsetMs, at: resolvedAt(selector.at, options) };
}

function resolvedMs(
  expr: DurationExpr | undefined,
  isOffset: boolean,
  { startMs, endMs, stepMs }: ResolveOptions,
): number | undefined {
  if (expr === undefined) return undefined;
  const result = durationMs(expr, isOffset, { stepMs, rangeMs: endMs - startMs });
  if (typeof result === "number") return result;
  throw new OpError("bad-data", `${result.at.from}:${result.at.to}: ${result.problem}`);
}

function requestMs({ name }: Call, { startMs, endMs, stepMs }: ResolveOptions): number {
  if (name === "start") return startMs;
  if (name === "end") return endMs;
  if (name === "range") return endMs - startMs;
  assert(name === "step", "a function of the request");
  // As in Prometheus; within a duration, step() is the step of such a query too.
  return startMs === endMs ? 0 : stepMs;
}

/** Whether `@ start()` or `@ end()` stands in it. */
export function usesBounds(expr: Expr): boolean {
  const node = expr.kind === "matrix-selector" ? expr.selector : expr;
  const at = "at" in node ? node.at : undefined;
  return (at !== undefined && at.kind !== "time") || inputsOf(expr).some(usesBounds);
}

/** `info(v)` is `info(v, target_info)`, and labels without a metric are those of target_info too. */
function withInfoSelector(call: Call): Call {
  const [input, written] = call.args;
  assert(input !== undefined, "info has a vector");
  const selector = written === undefined ? undefined : unwrapParens(written);
  const matchers = selector?.kind === "vector-selector" ? selector.matchers : [];
  const ofNames = matchers.filter(({ name }) => name === METRIC_NAME);
  if (selector?.kind === "vector-selector" && ofNames.length > 0) {
    if (ofNames.some(({ type }) => type === "=" || type === "=~")) {
      return { ...call, args: [input, selector] };
    }
    // Negative matchers alone choose among the metrics whose names end in _info.
    const anyInfo = { type: "=~", name: METRIC_NAME, value: ".+_info" } as const;
    return { ...call, args: [input, { ...selector, matchers: [anyInfo, ...matchers] }] };
  }
  const { from, to } = selector ?? call;
  const metric = "target_info";
  return {
    ...call,
    args: [
      input,
      {
        kind: "vector-selector",
        metric,
        matchers: [...matchers, { type: "=", name: METRIC_NAME, value: metric }],
        offsetMs: 0,
        at: undefined,
        from,
        to,
      },
    ],
  };
}

function resolvedAt(at: AtModifier | undefined, options: ResolveOptions): AtModifier | undefined {
  if (at === undefined || at.kind === "time") return at;
  return { kind: "time", timeMs: at.kind === "start" ? options.startMs : options.endMs };
}
