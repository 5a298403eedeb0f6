import type { Expr, ValueType } from "./ast.ts";
import { functionInfo } from "./functions.ts";

export function valueType(expr: Expr): ValueType {
  switch (expr.kind) {
    case "number":
      return "scalar";
    case "string":
      return "string";
    case "vector-selector":
    case "aggregate":
      return "vector";
    case "matrix-selector":
    case "subquery":
      return "matrix";
    case "paren":
    case "unary":
      return valueType(expr.expr);
    case "binary":
      return valueType(expr.left) === "scalar" && valueType(expr.right) === "scalar"
        ? "scalar"
        : "vector";
    case "call":
      return functionInfo(expr.name).returns;
  }
}
