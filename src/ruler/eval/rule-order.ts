/**
 * The invariant: a rule sees its own series and those of later rules only up to before its sample time, as if the group ran once
 * and in order. A repeated evaluation, a rule that has waited, and a second owner would all show it more.
 */
import { compareText } from "../../base/text-order.ts";
import { type Labels, labelValue, METRIC_NAME } from "../../model/labels.ts";
import type { HiddenSamples } from "../../query/vector-service.ts";
import type { GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import type { EvaluatorDependencies } from "./evaluator-dependencies.ts";
import { labelsKey } from "./label-sets.ts";
import { alertSeriesOf, mayWrite, selectorOf } from "./recorded-series.ts";
import { fixedValueOf, mayRead, namesWrittenBy } from "./rule-inputs.ts";
import { queryOwn, type RuleResult } from "./rule-io.ts";
import type { RuleState } from "./rule-state.ts";

type Dependencies = Pick<EvaluatorDependencies, "io" | "namesakesOf">;

export interface Reading {
  readonly plan: GroupPlan;
  /** Of the reader among the plan's rules. */
  readonly position: number;
  readonly sampleMs: number;
  /** One for each rule of the plan. Absent before the group runs. */
  readonly states?: readonly RuleState[];
}

/** For a series that only the reader and later rules may write, but that none of them is known to have. */
type IsHidden = (key: string, writers: readonly Rule[]) => boolean;

const TENANT_LABEL = "__tenant_id__";
const RENAMED_TENANT_LABEL = /^original_((?:original_)*__tenant_id__)$/;

export function hiddenSamples(
  { namesakesOf }: Dependencies,
  { plan, position, sampleMs, states = [] }: Reading,
  isUnknownHidden: IsHidden = () => true,
): HiddenSamples {
  const of: HiddenSamples["of"] = (matchers) => {
    const name = fixedValueOf(matchers, METRIC_NAME);
    const isRead = (rule: Rule): boolean =>
      (name === undefined || namesWrittenBy(rule).includes(name)) &&
      mayRead([{ matchers, isRange: false }], rule);
    const laterStates = states
      .slice(position)
      .filter(({ rule, writtenBy }) => isRead(rule) || isRead(writtenBy));
    const later = new Set(plan.rules.slice(position).filter(isRead));
    for (const { rule, writtenBy } of laterStates) later.add(rule).add(writtenBy);
    if (later.size === 0) return undefined;
    const earlier = states.slice(0, position).filter(({ rule }) => isRead(rule));
    const others = [...later]
      .flatMap((rule) => namesakesOf?.(rule, plan) ?? [])
      .filter((rule) => !later.has(rule) && isRead(rule));
    return (shown) => {
      const labels = storedLabels(plan, shown);
      const writers = labels ? [...later].filter((rule) => writes(rule, labels)) : [];
      if (labels === undefined || writers.length === 0) return false;
      const key = labelsKey(labels);
      if (earlier.some(({ series }) => series.has(key))) return false;
      if (laterStates.some(({ series }) => series.has(key))) return true;
      return !others.some((rule) => writes(rule, labels)) && isUnknownHidden(key, writers);
    };
  };
  return { fromMs: sampleMs, of };
}

/** For an evaluation of an earlier owner, whose series are not known. */
export function hiddenFromRule(
  deps: Dependencies,
  plan: GroupPlan,
  rule: Rule,
  timeMs: number,
): HiddenSamples | undefined {
  const [position, sampleMs] = [plan.rules.indexOf(rule), timeMs - plan.offsetMs];
  return position < 0 ? undefined : hiddenSamples(deps, { plan, position, sampleMs });
}

/** Runs a rule's query. A series that turns out to be a sender's is not hidden, which takes a second query the first time. */
export async function queryInOrder(
  deps: Dependencies,
  reading: Required<Reading>,
  query: string,
  signal: AbortSignal,
): Promise<RuleResult> {
  const { plan, position, sampleMs, states } = reading;
  const reader = states[position];
  const senders = new Set<string>();
  const unknown = new Map<string, readonly Rule[]>();
  const hidden = hiddenSamples(deps, reading, (key, writers) => {
    if (reader?.senderSeries?.has(key)) senders.add(key);
    if (!senders.has(key)) unknown.set(key, writers);
    return !senders.has(key);
  });
  const run = () => deps.io.query(plan.stored, { query, timeMs: sampleMs, hidden }, signal);
  let result = await run();
  const found = unknown.size === 0 ? [] : await sendersAmong(deps, reading, unknown, signal);
  for (const key of found) senders.add(key);
  if (found.length > 0) result = await run();
  if (reader) reader.senderSeries = senders.size === 0 ? undefined : senders;
  return result;
}

/** A series is a sender's if it was live at the last evaluation of the rules that may write it, and they did not have it. */
async function sendersAmong(
  { io }: Dependencies,
  { plan, sampleMs, states }: Required<Reading>,
  unknown: ReadonlyMap<string, readonly Rule[]>,
  signal: AbortSignal,
): Promise<string[]> {
  const timeMs = sampleMs - plan.intervalMs;
  const current = new Set(
    states.flatMap(({ rule, writtenMs }) => (writtenMs === timeMs ? [rule] : [])),
  );
  const open = [...unknown].filter(([, writers]) => writers.every((rule) => current.has(rule)));
  const live = new Set<string>();
  for (const rule of new Set(open.flatMap(([, writers]) => writers))) {
    const query = rule.kind === "record" ? selectorOf(rule) : alertSeriesOf(rule);
    const request = { query, timeMs: sampleMs - 1 };
    const found = await queryOwn(io, plan.stored, request, signal).catch(() => undefined);
    for (const { labels } of found?.samples ?? []) live.add(labelsKey(labels));
  }
  return open.map(([key]) => key).filter((key) => live.has(key));
}

function writes(rule: Rule, labels: Labels): boolean {
  if (!namesWrittenBy(rule).includes(labelValue(labels, METRIC_NAME))) return false;
  if (rule.kind === "alert" && labelValue(labels, "alertname") !== rule.name) return false;
  return mayWrite(rule, labels);
}

/** Undoes what federation shows. Undefined: the series is another tenant's. */
function storedLabels({ stored }: GroupPlan, shown: Labels): Labels | undefined {
  if (stored.group.sourceTenants.length === 0) return shown;
  if (labelValue(shown, TENANT_LABEL) !== stored.tenant) return undefined;
  return shown
    .filter(({ name }) => name !== TENANT_LABEL)
    .map(({ name, value }) => ({ name: name.replace(RENAMED_TENANT_LABEL, "$1"), value }))
    .sort((a, b) => compareText(a.name, b.name));
}
