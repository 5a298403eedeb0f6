import type { OpError } from "../../base/errors.ts";
import { type Expr, inputsOf } from "./ast.ts";
import { parseError } from "./syntax-error.ts";

/** Deeper nesting than this is refused, so that no recursion over text or tree can pass the stack. */
export const DEPTH_MAX = 1000;

/** Operators, operands and arguments of a query. Each takes the main thread some ten microseconds until it is planned. */
export const PARTS_MAX = 10_000;

export function nestedTooDeeply(input: string, offset: number): OpError {
  return parseError(input, offset, "expression is nested too deeply");
}

/** Of the tree itself: chains of operators add to the depth of what they begin with, which the parser does not see. */
export function refuseDeepTree(expr: Expr, input: string): void {
  let level = [expr];
  for (let depth = 0; level[0] !== undefined; depth++) {
    if (depth > DEPTH_MAX) throw nestedTooDeeply(input, level[0].from);
    level = level.flatMap(inputsOf);
  }
}
