/** Says which samples a step of a rule reads. */
import { METRIC_NAME } from "../../model/labels.ts";
import type { Matcher } from "../../model/matchers.ts";
import { SHIFT_MS_MAX } from "../../model/point-times.ts";
import { type Expr, inputsOf } from "../../promql/syntax/ast.ts";
import { type EvaluationOptions, parsedQuery, planned } from "../../query/planning.ts";
import { nameTest } from "../../storage/name-filter.ts";
import { fixedValueOf, mayRead } from "../eval/rule-inputs.ts";
import { type GroupPlan, tenantsReadBy } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import type { Span } from "./steps.ts";

/** These are the querier's options, which say how far back a rule reads. */
export type Evaluation = Omit<EvaluationOptions, "replicaLabels" | "resolutionMaxMs">;

/** A selector reads the samples from `backMs` before a step to `aheadMs` after it. With `offset`, `aheadMs` is negative. */
export interface Read {
  readonly matchers: readonly Matcher[];
  /** This is undefined if the selector allows several metric names. */
  readonly name: string | undefined;
  readonly mayBeIn: (names: readonly number[] | undefined) => boolean;
  readonly backMs: number;
  readonly aheadMs: number;
  /** With `@`, every step reads these times instead. */
  readonly fixed: Span | undefined;
}

/** The plans of two distant times show which selectors do not move. */
const [FIRST_MS, SECOND_MS] = [1e12, 2e12];

const KNOWN = new WeakMap<Rule, readonly Read[]>();

/** A rule whose expression is invalid reads nothing. */
export function readsOf(
  { limits }: GroupPlan,
  rule: Rule,
  evaluation: Evaluation,
): readonly Read[] {
  return KNOWN.getOrInsertComputed(rule, () => {
    const options = { ...evaluation, replicaLabels: [], resolutionMaxMs: 0 };
    const readsAt = (timeMs: number) => {
      const plan = planned(
        rule.expr,
        { startMs: timeMs, endMs: timeMs, stepMs: 0 },
        limits,
        options,
      );
      return Array.from(plan.parts.values(), (part) => ({
        ...plan.selectors[part.index]!,
        ...part,
      }));
    };
    try {
      const second = readsAt(SECOND_MS);
      const slackMs = alignmentMs(parsedQuery(rule.expr, limits), evaluation);
      return readsAt(FIRST_MS).map(({ matchers, minTimeMs, maxTimeMs }, at): Read => {
        const name = fixedValueOf(matchers, METRIC_NAME);
        const aheadMs = maxTimeMs - FIRST_MS;
        return {
          matchers,
          name,
          mayBeIn: name === undefined ? () => true : nameTest(name),
          // An OTLP point may be stored a little before its time.
          backMs: FIRST_MS - minTimeMs + slackMs + SHIFT_MS_MAX,
          aheadMs: aheadMs > 0 ? aheadMs + slackMs : Math.min(0, aheadMs + slackMs),
          fixed: second[at]?.maxTimeMs === maxTimeMs ? [minTimeMs, maxTimeMs] : undefined,
        };
      });
    } catch {
      return [];
    }
  });
}

/** Subqueries evaluate at multiples of their step, so their reach differs by this much from one time to another. */
function alignmentMs(expr: Expr, evaluation: Evaluation): number {
  const ownMs = expr.kind === "subquery" ? expr.stepMs || evaluation.defaultSubqueryStepMs : 0;
  return inputsOf(expr).reduce(
    (most, one) => Math.max(most, ownMs + alignmentMs(one, evaluation)),
    ownMs,
  );
}

/** Returns the times of the steps that read any of these times. */
export function timesReading({ backMs, aheadMs, fixed }: Read, [fromMs, toMs]: Span): Span {
  if (fixed === undefined) return [fromMs - aheadMs, toMs + backMs];
  return fixed[0] <= toMs && fromMs <= fixed[1] ? [-Infinity, Infinity] : [Infinity, -Infinity];
}

export function readsOwnTenant(plan: GroupPlan): boolean {
  return tenantsReadBy(plan).includes(plan.stored.tenant);
}

/** Tells whether a rule may read its own results or a later rule's, which it sees only up to the step before. */
export function readsBack(plan: GroupPlan, rule: Rule, evaluation: Evaluation): boolean {
  const selectors = readsOf(plan, rule, evaluation).map(({ matchers }) => matchers);
  const later = plan.rules.slice(plan.rules.indexOf(rule));
  return readsOwnTenant(plan) && later.some((other) => mayRead(selectors, other));
}
