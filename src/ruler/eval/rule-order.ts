/**
 * The invariant: a rule sees its own series and those of later rules only up to before its sample time, as if the group ran once
 * and in order. A repeated evaluation, a rule that has waited, and a second owner would all show it more.
 */

import { compareText } from "../../base/text-order.ts";
import { type Labels, labelValue, METRIC_NAME } from "../../model/labels.ts";
import { replicaLabelsFor } from "../../model/replica-labels.ts";
import type { HiddenSamples } from "../../query/vector-service.ts";
import type { GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import type { EvaluatorDependencies } from "./evaluator-dependencies.ts";
import { labelsKey } from "./label-sets.ts";
import { mayWrite } from "./recorded-series.ts";
import { fixedValueOf, mayRead, namesWrittenBy, TENANT_LABEL } from "./rule-inputs.ts";
import type { RuleState } from "./rule-state.ts";

type Dependencies = Pick<EvaluatorDependencies, "namesakesOf">;

export interface Reading {
  readonly plan: GroupPlan;
  /** Of the reader among the plan's rules. */
  readonly position: number;
  readonly sampleMs: number;
  /** One for each rule of the plan; none for an evaluation of an earlier owner. */
  readonly states: readonly RuleState[];
  /** As in `GroupWriter`. */
  readonly earlierUntilMs: number;
  /** A sample may be that of a rule with this name or another writer's, so the result may be wrong. */
  readonly onGuess?: ((name: string) => void) | undefined;
}

/** The reader or a later rule. `rule` may be what it was before an edit. */
interface Writer {
  readonly rule: Rule;
  readonly state: RuleState | undefined;
  readonly isReader: boolean;
}

const FEDERATED_LABEL = /^(?:original_)*__tenant_id__$/;

/** For the repetition of an evaluation that an earlier owner has made at `timeMs`. */
export function hiddenFromEarlier(
  deps: Dependencies,
  plan: GroupPlan,
  rule: Rule,
  timeMs: number,
  onGuess?: Reading["onGuess"],
): HiddenSamples {
  const [position, sampleMs] = [plan.rules.indexOf(rule), timeMs - plan.offsetMs];
  const unknown = { states: [], earlierUntilMs: Infinity };
  return hiddenSamples(deps, { plan, position, sampleMs, onGuess, ...unknown });
}

export function hiddenSamples({ namesakesOf }: Dependencies, reading: Reading): HiddenSamples {
  const { plan, position, sampleMs, states, earlierUntilMs, onGuess } = reading;
  const isFederated = plan.stored.group.sourceTenants.length > 0;
  // An earlier owner may also be running still, before the rules here have learnt their series.
  const mayHaveRun = ({ state }: Writer): boolean =>
    sampleMs <= earlierUntilMs + plan.intervalMs ||
    (state !== undefined && sampleMs <= Math.max(state.furthestMs, state.failedWriteMs));
  const of: HiddenSamples["of"] = (shownMatchers, maxTimeMs, entries = []) => {
    const replicaLabels = replicaLabelsFor(entries, plan.stored.tenant);
    // Deduplication reads further than the selector.
    if (maxTimeMs < sampleMs && replicaLabels.length === 0) return undefined;
    const matchers = shownMatchers.filter(
      ({ name }) => !isFederated || !FEDERATED_LABEL.test(name),
    );
    const name = fixedValueOf(matchers, METRIC_NAME);
    const isRead = (rule: Rule): boolean =>
      (name === undefined || namesWrittenBy(rule).includes(name)) &&
      mayRead([{ matchers, isRange: false }], rule);
    const later = writersOf(reading, isRead);
    if (later.length === 0) return undefined;
    const byName = Map.groupBy(later, ({ rule }) => rule.name);
    const earlier = states.slice(0, position).filter(({ rule }) => isRead(rule));
    // Only the group itself writes at its hashed millisecond, but anybody may at a whole second.
    const isOwnTime = sampleMs % 1000 !== 0 && maxTimeMs === sampleMs;
    const current = earlier.filter(({ writtenMs }) => writtenMs === sampleMs);
    const known = new Set([...plan.rules.slice(position), ...current.map(({ rule }) => rule)]);
    // Groups have no order, so another one's sample of the same time must show only if its offset is shorter.
    const mustShow = ({ offsetMs }: GroupPlan): boolean =>
      maxTimeMs > sampleMs || (!isOwnTime && offsetMs < plan.offsetMs);
    const others = later
      .flatMap(({ rule }) => namesakesOf?.(rule, plan, mustShow) ?? [])
      .filter((rule) => !known.has(rule));
    return (shown, lastMs) => {
      const labels = isFederated ? storedLabels(shown, plan.stored.tenant) : shown;
      const named = [METRIC_NAME, "alertname"]
        .flatMap((label) => byName.get(labelValue(labels, label)) ?? [])
        .filter(({ rule }) => hasNameOf(rule, labels));
      if (named[0] === undefined) return false;
      const key = labelsKey(labels);
      if (earlier.some((state) => hasSeries(state, key))) return false;
      if (named.some(({ state }) => state !== undefined && hasSeries(state, key))) return true;
      const isShared = others.some((rule) => hasNameOf(rule, labels) && mayWrite(rule, labels));
      const fits = ({ rule }: Writer): boolean => mayWrite(rule, labels);
      // Deduplication reads a sender's replicas beyond the sample time.
      const isAtOwnTime = isOwnTime && !labels.some(({ name }) => replicaLabels.includes(name));
      // A second owner may just have begun it. It is a sender's once the rule has passed one of its samples here without writing it.
      const isNew =
        named.some(fits) && states[position]?.isNewInput(key, lastMs, sampleMs, plan) === true;
      if (!isNew && !named.some(mayHaveRun)) return false;
      if (isShared || !isAtOwnTime) onGuess?.(named[0].rule.name);
      if (isShared) return false;
      // A later rule may have had other labels then.
      const mayHave = (one: Writer): boolean => fits(one) || (isAtOwnTime && !one.isReader);
      return (isNew && isAtOwnTime) || named.some((one) => mayHaveRun(one) && mayHave(one));
    };
  };
  return { fromMs: sampleMs, of };
}

function writersOf({ plan, position, states }: Reading, isRead: (rule: Rule) => boolean): Writer[] {
  const writers: Writer[] = [];
  for (const [at, rule] of plan.rules.entries()) {
    if (at < position) continue;
    const [state, isReader] = [states[at], at === position];
    const was = state?.writtenBy ?? rule;
    if (isRead(rule)) writers.push({ rule, state, isReader });
    if (was !== rule && isRead(was)) writers.push({ rule: was, state, isReader });
  }
  return writers;
}

function hasSeries({ series, ended }: RuleState, key: string): boolean {
  return series.has(key) || ended?.has(key) === true;
}

function hasNameOf(rule: Rule, labels: Labels): boolean {
  if (!namesWrittenBy(rule).includes(labelValue(labels, METRIC_NAME))) return false;
  return rule.kind === "record" || labelValue(labels, "alertname") === rule.name;
}

/** Undoes what federation shows. Empty for another tenant's series. */
function storedLabels(shown: Labels, tenant: string): Labels {
  if (labelValue(shown, TENANT_LABEL) !== tenant) return [];
  const stored = (name: string): string =>
    FEDERATED_LABEL.test(name) ? name.replace("original_", "") : name;
  return shown
    .filter(({ name }) => name !== TENANT_LABEL)
    .map(({ name, value }) => ({ name: stored(name), value }))
    .sort((a, b) => compareText(a.name, b.name));
}
