import {
  type Expr,
  hasFixedName,
  isSetOp,
  keepsMetricName,
  stringValue,
  unwrapParens,
} from "../syntax/ast.ts";
import { functionInfo } from "../syntax/functions.ts";
import { valueType } from "../syntax/signatures.ts";

/** False where series of the expression may differ in their metric names alone. */
export function isDistinctWithoutNames(expr: Expr): boolean {
  const inner = unwrapParens(expr);
  switch (inner.kind) {
    case "vector-selector":
      return hasFixedName(inner);
    case "matrix-selector":
      return hasFixedName(inner.selector);
    case "subquery":
    case "unary":
      return isDistinctWithoutNames(inner.expr);
    case "aggregate":
      return inner.op === "topk" || inner.op === "bottomk" || inner.op.startsWith("limit")
        ? isDistinctWithoutNames(inner.expr)
        : !inner.grouping.includes("__name__") &&
            !(inner.op === "count_values" && stringValue(inner.param) === "__name__");
    case "binary": {
      if (isSetOp(inner.op)) return inner.op !== "or" && isDistinctWithoutNames(inner.left);
      if (inner.matching?.include.includes("__name__") === true) return false;
      if (!keepsMetricName(inner)) return true;
      // A filled operand has no name.
      if (inner.matching?.fill !== undefined) return false;
      return [inner.left, inner.right].every(
        (side) => valueType(side) === "scalar" || isDistinctWithoutNames(side),
      );
    }
    case "call": {
      const { name } = functionInfo(inner.name);
      if (name !== "keeps") return name !== "rewrites";
      return inner.args[0] === undefined || isDistinctWithoutNames(inner.args[0]);
    }
    default:
      return true;
  }
}
