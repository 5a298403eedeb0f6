/** A filtering comparison can hide an ambiguous match, by dropping all but one of the results. */
import { type Binary, isComparison } from "../syntax/ast.ts";
import type { EvalContext } from "./eval-context.ts";
import type { Row } from "./rows.ts";

export function ambiguousMatch({ matching }: Binary): string {
  return matching?.card === "one-to-one"
    ? "multiple matches for labels: many-to-one matching must be explicit (group_left/group_right)"
    : "multiple matches for labels: grouping labels must ensure unique matches";
}

export function canHideMatches({ op, returnBool, matching }: Binary): boolean {
  if (!isComparison(op) || returnBool || matching === undefined) return false;
  // The results of a group modifier keep the labels by which they differ, unless it overwrites some.
  return matching.card === "one-to-one" || matching.include.length > 0;
}

/** Warns if two pairs of one match group have the same `resultKey` and a step in common, whatever their values. */
export function warnOfHiddenMatches<Side extends Row>(
  { annotations, budget }: Pick<EvalContext, "annotations" | "budget">,
  expr: Binary,
  { manys, ones }: { readonly manys: readonly Side[]; readonly ones: readonly Side[] },
  resultKey: (many: Side, one: Side) => string | number,
): void {
  const isOneToOne = expr.matching?.card === "one-to-one";
  for (const one of ones) {
    const matched = new Map<string | number, Uint8Array>();
    for (const many of manys) {
      budget.checkStop();
      const key = isOneToOne ? "" : resultKey(many, one);
      const before = matched.get(key);
      if (before?.some((isTaken, s) => isTaken & many.present[s]! & one.present[s]!)) {
        annotations.tolerate(ambiguousMatch(expr), expr);
        return;
      }
      matched.set(key, before?.map((isTaken, s) => isTaken | many.present[s]!) ?? many.present);
    }
  }
}
