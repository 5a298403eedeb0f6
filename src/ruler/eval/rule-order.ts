/** Keeps the order of a group's rules where an evaluation is repeated, or has waited while later rules went on. */
import { METRIC_NAME } from "../../model/labels.ts";
import type { Matcher } from "../../model/matchers.ts";
import type { GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import type { EvaluatorDependencies } from "./evaluator-dependencies.ts";
import { fixedValueOf, mayRead } from "./rule-inputs.ts";
import type { RuleState } from "./rule-state.ts";

type Writer = Pick<RuleState, "rule" | "furthestMs" | "failedWriteMs">;

interface Reading {
  readonly plan: GroupPlan;
  readonly rules: readonly Writer[];
  /** Of the reader among `rules`. */
  readonly position: number;
  readonly sampleMs: number;
  /** As in `GroupWriter`. */
  readonly earlierUntilMs: number;
}

/**
 * Whether a selector must see only samples from before the evaluation: no rule writes its series but those that come after the
 * reader's query, and one of them may have written this time already.
 */
export function readsLaterResults(
  { namesakesOf }: Pick<EvaluatorDependencies, "namesakesOf">,
  { plan, rules, position, sampleMs, earlierUntilMs }: Reading,
  matchers: readonly Matcher[],
): boolean {
  if (plan.stored.group.sourceTenants.length > 0) return false;
  const isRead = (rule: Rule): boolean =>
    rule.name === fixedValueOf(matchers, rule.kind === "alert" ? "alertname" : METRIC_NAME) &&
    mayRead([{ matchers, isRange: false }], rule);
  const ahead = rules.find(
    ({ rule, furthestMs, failedWriteMs }, at) =>
      // A recording rule with the name of its input may read a sender's series.
      (at > position || (at === position && rule.kind === "alert")) &&
      sampleMs <= Math.max(furthestMs, failedWriteMs, earlierUntilMs) &&
      isRead(rule),
  );
  if (ahead === undefined) return false;
  const later = new Set(rules.slice(position).map(({ rule }) => rule));
  return !namesakesOf?.(ahead.rule, plan).some((rule) => !later.has(rule) && isRead(rule));
}
