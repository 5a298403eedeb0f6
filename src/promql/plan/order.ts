/** Which expressions give their series in an order that an instant query must keep, as in Prometheus. */
import type { Expr } from "../syntax/ast.ts";
import { functionInfo } from "../syntax/functions.ts";
import { valueType } from "../syntax/signatures.ts";

/** Every operator of a deeply nested query asks about its inputs. */
const known = new WeakMap<Expr, boolean>();

/** True for the sorting functions, `topk` and `bottomk`, and for whatever passes their order on. Other results are sorted by labels. */
export function isOrdered(expr: Expr): boolean {
  let result = known.get(expr);
  if (result === undefined) {
    result = sorts(expr) || orderSources(expr).some(isOrdered);
    known.set(expr, result);
  }
  return result;
}

function sorts(expr: Expr): boolean {
  if (expr.kind === "aggregate") return expr.op === "topk" || expr.op === "bottomk";
  return expr.kind === "call" && functionInfo(expr.name).sorts;
}

/** The inputs whose order becomes that of the result. */
function orderSources(expr: Expr): readonly Expr[] {
  switch (expr.kind) {
    case "paren":
    case "unary":
      return [expr.expr];
    case "aggregate":
      return expr.op === "count_values" ? [] : [expr.expr];
    case "call":
      return functionInfo(expr.name).name === "none" ? [] : expr.args;
    case "binary": {
      const { op, left, right, matching } = expr;
      if (op === "or") return [left, right];
      return matching?.card === "one-to-many" || valueType(left) === "scalar" ? [right] : [left];
    }
    default:
      return [];
  }
}
