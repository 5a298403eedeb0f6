/**
 * Another group may write a rule's series at other steps. A sample can only be replaced, and a stale marker in its place would hide
 * that group's value until its next step. So the sample is replaced by that value.
 */
import { mayWrite } from "../eval/rule-inputs.ts";
import type { PlannedRule } from "../inputs.ts";
import type { GroupPlan } from "../plan.ts";
import { type EvaluationContext, type Expected, expectedOf } from "./expected.ts";
import { type Span, stepUpTo } from "./steps.ts";
import type { StoredSeries, Value } from "./stored-samples.ts";

/** Returns the value that another group has given a series at its last step before this time. */
export type OtherValue = (key: string, timeMs: number) => Value | undefined;

const OTHERS_MAX = 32;

/** Rejects if storage fails, or if a result may lack samples. */
export async function otherValues(
  { plan, namesakes }: PlannedRule & { readonly namesakes: readonly PlannedRule[] },
  steps: Span,
  { stored, expected }: { stored: ReadonlyMap<string, StoredSeries>; expected: Expected },
  context: EvaluationContext,
): Promise<OtherValue> {
  const rules = namesakes.filter((one) => one.plan.stored.id !== plan.stored.id);
  const isStep = (of: GroupPlan, timeMs: number): boolean => stepUpTo(of, timeMs) === timeMs;
  const shared = (rules.length === 0 ? [] : [...stored]).flatMap(([key, { labels, samples }]) => {
    const times = [...samples.keys()];
    const foreign = times.filter((timeMs) => !isStep(plan, timeMs));
    const isOwn = expected.series.has(key) || foreign.length < times.length;
    return isOwn && foreign.length > 0 ? { labels, foreign } : [];
  });
  const writers = rules.filter((one) =>
    shared.some(
      ({ labels, foreign }) =>
        mayWrite(one.rule, labels) && foreign.some((timeMs) => isStep(one.plan, timeMs)),
    ),
  );
  const others: { plan: GroupPlan; expected: Expected }[] = [];
  for (const one of writers.slice(0, OTHERS_MAX)) {
    const theirs: Span = [stepUpTo(one.plan, steps[0]), stepUpTo(one.plan, steps[1])];
    others.push({ ...one, expected: await expectedOf(one.plan, one.rule, theirs, context) });
  }
  return (key, timeMs) => {
    let [lastMs, last]: [number, Value | undefined] = [timeMs - plan.lookbackMs, undefined];
    for (const other of others) {
      const stepMs = stepUpTo(other.plan, timeMs);
      const value = stored.get(key)?.samples.get(stepMs)?.value ?? "stale";
      // A sample that its own rule no longer gives is about to be withdrawn, or is itself such a copy.
      const isGiven = other.expected.series.get(key)?.values.has(stepMs) === true;
      if (isGiven && value !== "stale" && lastMs < stepMs && !isStep(plan, stepMs))
        [lastMs, last] = [stepMs, value];
    }
    return last;
  };
}
