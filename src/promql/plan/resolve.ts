import { assert } from "../../base/assert.ts";
import { METRIC_NAME } from "../../model/labels.ts";
import { type AtModifier, type Call, type Expr, inputsOf, unwrapParens } from "../syntax/ast.ts";
import { rewrite } from "./tree.ts";

export interface ResolveOptions {
  readonly startMs: number;
  readonly endMs: number;
  readonly subqueryStepMs: number;
}

/** Everything that the text leaves to the request becomes a number: `@ start()`, `@ end()`, and the step of `[1h:]`. */
export function resolved(expr: Expr, options: ResolveOptions): Expr {
  return rewrite(expr, (node) => {
    switch (node.kind) {
      case "vector-selector":
        return { ...node, at: resolvedAt(node.at, options) };
      case "matrix-selector": {
        const { selector } = node;
        return { ...node, selector: { ...selector, at: resolvedAt(selector.at, options) } };
      }
      case "subquery": {
        const stepMs = node.stepMs === 0 ? options.subqueryStepMs : node.stepMs;
        return { ...node, stepMs, at: resolvedAt(node.at, options) };
      }
      case "call":
        return node.name === "info" ? withInfoSelector(node) : node;
      default:
        return node;
    }
  });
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
  if (selector !== undefined && matchers.some(({ name }) => name === METRIC_NAME)) {
    return { ...call, args: [input, selector] };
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
