import { type Expr, inputsOf } from "../syntax/ast.ts";
import { signedNumber } from "../syntax/printer.ts";
import { offsetOf, position } from "../syntax/syntax-error.ts";

/**
 * What is said about a query names a place in its text: `PromQL info: … (1:5)`. Here it names the part of the query that stands there, `(#2)`, so
 * that it can be said about the same query in another text.
 *
 * Parts are counted by where they begin; 0 is the beginning of the text.
 */
export class AnnotationPositions {
  readonly #query: string;
  readonly #expr: Expr;
  #beginnings: readonly number[] | undefined;

  /** `expr`: as it was planned. */
  constructor(query: string, expr: Expr) {
    this.#query = query;
    this.#expr = expr;
  }

  /** undefined: no part of the query begins there. */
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

/** But for numbers: `- -1` is 1 in another text. */
function beginningsOf(expr: Expr): number[] {
  if (signedNumber(expr) !== undefined) return [];
  return [expr.from, ...inputsOf(expr).flatMap(beginningsOf)];
}
