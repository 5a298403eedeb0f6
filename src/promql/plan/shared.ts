/**
 * Common sub-expressions: what stands in a query more than once is evaluated once (src/promql/engine/memoized-results.ts). Two are the same if
 * they are written the same, read the same samples and are evaluated at the same times.
 */

import { type Expr, inputsOf, unwrapParens, type VectorSelector } from "../syntax/ast.ts";
import { functionInfo } from "../syntax/functions.ts";
import { valueType } from "../syntax/signatures.ts";
import { type Grid, subqueryGrid } from "./grid.ts";
import type { ReadPart } from "./reads.ts";
import { gridOf } from "./step-invariant.ts";

/** The places of an expression that stands in the query several times, in the order of evaluation. */
export type SharedExpr = readonly Expr[];

/** Where an expression of the map is found again, what is inside of it is not evaluated, and not in the map. */
export function sharedExprs(
  expr: Expr,
  grid: Grid,
  parts: ReadonlyMap<VectorSelector, ReadPart>,
): ReadonlyMap<Expr, SharedExpr> {
  if (isChain(expr)) return new Map();
  const finder = new Finder(parts);
  finder.visit(expr, grid);
  const shared = finder.found.filter((places) => places.length > 1);
  return new Map(shared.flatMap((places) => places.map((place) => [place, places] as const)));
}

/** Most queries have no branches, so nothing stands in them twice. */
function isChain(expr: Expr): boolean {
  const inputs = inputsOf(expr).filter(({ kind }) => kind !== "number" && kind !== "string");
  return inputs.length <= 1 && inputs.every(isChain);
}

class Finder {
  readonly #parts: ReadonlyMap<VectorSelector, ReadPart>;
  readonly #places = new Map<string, Expr[]>();
  /** Equal expressions have equal numbers, so that a text is made of a node and the numbers below it only. */
  readonly #numbers = new Map<string, number>();
  readonly #numberOf = new Map<Expr, number>();

  constructor(parts: ReadonlyMap<VectorSelector, ReadPart>) {
    this.#parts = parts;
  }

  get found(): SharedExpr[] {
    return [...this.#places.values()];
  }

  visit(expr: Expr, outer: Grid): void {
    const inner = unwrapParens(expr);
    const grid = gridOf(inner, outer);
    if (valueType(inner) === "vector") {
      const { startMs, stepMs, count } = grid;
      const key = [this.#number(inner), startMs, stepMs, count].join();
      const known = this.#places.get(key);
      if (known !== undefined) {
        known.push(inner);
        return;
      }
      this.#places.set(key, [inner]);
    }
    for (const input of evaluatedInputs(inner)) {
      this.visit(input, inner.kind === "subquery" ? subqueryGrid(inner, grid) : grid);
    }
  }

  #number(expr: Expr): number {
    let number = this.#numberOf.get(expr);
    if (number === undefined) {
      // From the leaves up, or else the text below would go as deep again.
      for (const input of inputsOf(expr)) this.#number(input);
      const text = this.#text(expr);
      number = this.#numbers.get(text) ?? this.#numbers.size;
      this.#numbers.set(text, number);
      this.#numberOf.set(expr, number);
    }
    return number;
  }

  #text(expr: Expr): string {
    const text = JSON.stringify(expr, (key, value: unknown) => {
      if (UNIMPORTANT.has(key)) return undefined;
      if (value !== expr && isExpr(value)) return this.#number(value);
      if (Object.is(value, -0)) return "-0";
      return typeof value === "number" && !Number.isInteger(value) ? String(value) : value;
    });
    const part = expr.kind === "vector-selector" ? this.#parts.get(expr) : undefined;
    return part === undefined ? text : `${part.index} ${text}`;
  }
}

/** Where it stands and how it was written. */
const UNIMPORTANT = new Set(
  "from to metric isDuration writtenGrouping rangeExpr stepExpr offsetExpr".split(" "),
);

function isExpr(value: unknown): value is Expr {
  return typeof value === "object" && value !== null && "kind" in value && "from" in value;
}

/** In the order of evaluation. */
function evaluatedInputs(expr: Expr): readonly Expr[] {
  const inputs = inputsOf(expr);
  if (expr.kind === "binary") {
    return expr.op === "and" || expr.op === "unless" ? inputs.toReversed() : inputs;
  }
  // The times of samples are no part of a result that could be kept.
  const sampled = expr.kind === "call" ? functionInfo(expr.name).sampledArg : undefined;
  return inputs.filter((one, i) => i !== sampled || unwrapParens(one).kind !== "vector-selector");
}
