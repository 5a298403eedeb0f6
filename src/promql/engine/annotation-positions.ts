import { type Expr, inputsOf } from "../syntax/ast.ts";
import { signedNumber } from "../syntax/printer.ts";
import { offsetOf, position } from "../syntax/syntax-error.ts";

/**
 * Converts an annotation's source position, `(1:5)`, to an AST node number, `(#2)`, and back, so
 * that it applies to the same query in another formatting. Nodes are numbered by start offset; 0 is
 * the start of the text.
 */
export class AnnotationPositions {
  readonly #query: string;
  readonly #expr: Expr;
  #beginnings: readonly number[] | undefined;

  /** `expr`: the planned expression. */
  constructor(query: string, expr: Expr) {
    this.#query = query;
    this.#expr = expr;
  }

  /** Undefined if no node starts at the position. */
  toNode(annotation: string): string | undefined {
    const found = /^(PromQL .*) \((\d+:\d+)\)$/s.exec(annotation);
    if (found === null) return annotation;
    const node = this.#offsets.indexOf(offsetOf(this.#query, found[2] as string));
    return node < 0 ? undefined : `${found[1]} (#${node})`;
  }

  toPosition(annotation: string): string {
    return annotation.replace(
      /\(#(\d+)\)$/,
      (_, node) => `(${position(this.#query, this.#offsets[Number(node)] ?? 0)})`,
    );
  }

  get #offsets(): readonly number[] {
    this.#beginnings ??= [...new Set([0, ...beginningsOf(this.#expr)])].sort(
      (left, right) => left - right,
    );
    return this.#beginnings;
  }
}

/** Skips numbers, because `- -1` may be written as `1` in an equivalent query. */
function beginningsOf(expr: Expr): number[] {
  if (signedNumber(expr) !== undefined) return [];
  return [expr.from, ...inputsOf(expr).flatMap(beginningsOf)];
}
