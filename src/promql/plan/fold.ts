import type { Expr } from "../syntax/ast.ts";
import { scalarBinary, scalarExtreme } from "./operators.ts";
import { rewrite } from "./tree.ts";

/** Scalars that are known before the query runs become numbers: `-(2 * 50)`, but not `2 * time()`. */
export function folded(expr: Expr): Expr {
  return rewrite(expr, (node) => {
    const value = constantOf(node);
    if (value === undefined) return node;
    // Annotations speak of what stands in the parentheses.
    const { from, to } = node.kind === "paren" ? node.expr : node;
    return { kind: "number", value, isDuration: false, from, to };
  });
}

/** Of a node whose inputs are folded. A number by itself stays as it was written. */
function constantOf(node: Expr): number | undefined {
  switch (node.kind) {
    case "paren":
      return numberOf(node.expr);
    case "unary": {
      const value = numberOf(node.expr);
      return value === undefined || node.op === "+" ? value : -value;
    }
    case "binary": {
      const left = numberOf(node.left);
      const right = numberOf(node.right);
      if (left === undefined || right === undefined) return undefined;
      return scalarBinary(node.op, Float64Array.of(left), Float64Array.of(right))[0];
    }
    case "call": {
      if (node.name === "pi") return Math.PI;
      if (node.name !== "min_of" && node.name !== "max_of") return undefined;
      const [left, right] = node.args.map(numberOf);
      if (left === undefined || right === undefined) return undefined;
      return scalarExtreme(node.name, Float64Array.of(left), Float64Array.of(right))[0];
    }
    default:
      return undefined;
  }
}

function numberOf(expr: Expr): number | undefined {
  return expr.kind === "number" ? expr.value : undefined;
}
