import type { Expr } from "../syntax/ast.ts";

/** Replaces nodes from the leaves up. Where `change` gives back what it got, the tree stays as it is. */
export function rewrite(expr: Expr, change: (expr: Expr) => Expr): Expr {
  return change(withChildren(expr, (child) => rewrite(child, change)));
}

function withChildren(node: Expr, map: (child: Expr) => Expr): Expr {
  switch (node.kind) {
    case "number":
    case "string":
    case "vector-selector":
    case "matrix-selector":
      return node;
    case "paren":
    case "unary":
    case "subquery": {
      const expr = map(node.expr);
      return expr === node.expr ? node : { ...node, expr };
    }
    case "binary": {
      const left = map(node.left);
      const right = map(node.right);
      return left === node.left && right === node.right ? node : { ...node, left, right };
    }
    case "aggregate": {
      const expr = map(node.expr);
      const param = node.param === undefined ? undefined : map(node.param);
      return expr === node.expr && param === node.param ? node : { ...node, expr, param };
    }
    case "call": {
      const args = node.args.map(map);
      return args.every((arg, i) => arg === node.args[i]) ? node : { ...node, args };
    }
  }
}
