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
import { labelsKey, merged, overlaid } from "./label-sets.ts";
import { type Pace, pacer } from "./pace.ts";
import { mayWrite } from "./recorded-series.ts";
import { fixedValueOf, mayRead, namesWrittenBy } from "./rule-inputs.ts";
import { isTransient, type RuleResult } from "./rule-io.ts";
import type { RuleState } from "./rule-state.ts";

type Dependencies = Pick<EvaluatorDependencies, "io" | "clock" | "namesakesOf">;

export interface Reading {
  readonly plan: GroupPlan;
  /** Of the reader among the plan's rules. */
  readonly position: number;
  readonly sampleMs: number;
  /** One for each rule of the plan. Absent for an evaluation of an earlier owner. */
  readonly states?: readonly RuleState[];
}

/** The reader or a later rule. `rule` may be what it was before an edit. */
interface Writer {
  readonly rule: Rule;
  readonly position: number;
}

/** A series that fits these writers, none of which had it at its last evaluation here. */
interface Unknown {
  readonly key: string;
  readonly writers: readonly Writer[];
  /** It also fits an earlier rule, or one of another group. */
  readonly isShared: boolean;
  /** The selector reaches beyond the sample time. */
  readonly isReadLater: boolean;
}

const TENANT_LABEL = "__tenant_id__";
const FEDERATED_LABEL = /^(?:original_)*__tenant_id__$/;

export function hiddenSamples(
  { namesakesOf }: Pick<Dependencies, "namesakesOf">,
  { plan, position, sampleMs, states = [] }: Reading,
  isHidden: (series: Unknown) => boolean = ({ isShared }) => !isShared,
): HiddenSamples {
  const isFederated = plan.stored.group.sourceTenants.length > 0;
  const of: HiddenSamples["of"] = (shownMatchers, maxTimeMs) => {
    if (maxTimeMs < sampleMs) return undefined;
    const matchers = shownMatchers.filter(
      ({ name }) => !isFederated || !FEDERATED_LABEL.test(name),
    );
    const name = fixedValueOf(matchers, METRIC_NAME);
    const isRead = (rule: Rule): boolean =>
      (name === undefined || namesWrittenBy(rule).includes(name)) &&
      mayRead([{ matchers, isRange: false }], rule);
    const later: Writer[] = [];
    for (const [at, rule] of plan.rules.entries()) {
      if (at < position) continue;
      const was = states[at]?.writtenBy ?? rule;
      if (isRead(rule)) later.push({ rule, position: at });
      if (was !== rule && isRead(was)) later.push({ rule: was, position: at });
    }
    if (later.length === 0) return undefined;
    const byName = Map.groupBy(later, ({ rule }) => rule.name);
    const earlier = states.slice(0, position).filter(({ rule }) => isRead(rule));
    const laterRules = new Set(plan.rules.slice(position));
    const others = later
      .flatMap(({ rule }) => namesakesOf?.(rule, plan) ?? [])
      .filter((rule) => !laterRules.has(rule));
    return (shown) => {
      const labels = isFederated ? storedLabels(shown, plan.stored.tenant) : shown;
      const writers = [METRIC_NAME, "alertname"]
        .flatMap((label) => byName.get(labelValue(labels, label)) ?? [])
        .filter(({ rule }) => writes(rule, labels));
      if (writers.length === 0) return false;
      const key = labelsKey(labels);
      if (earlier.some(({ series, ended }) => series.has(key) || ended?.has(key))) return false;
      if (writers.some((one) => states[one.position]?.series.has(key))) return true;
      const isShared = others.some((rule) => writes(rule, labels));
      return isHidden({ key, writers, isShared, isReadLater: maxTimeMs > sampleMs });
    };
  };
  return { fromMs: sampleMs, of };
}

/** Runs the reader's query. Where a series may be another writer's, the results of the recording rules that it fits decide. */
export async function queryInOrder(
  deps: Dependencies,
  reading: Reading,
  query: string,
  signal: AbortSignal,
): Promise<RuleResult> {
  const { plan, sampleMs, states } = reading;
  const run = (isHidden: (series: Unknown) => boolean): Promise<RuleResult> => {
    const hidden = hiddenSamples(deps, reading, isHidden);
    return deps.io.query(plan.stored, { query, timeMs: sampleMs, hidden }, signal);
  };
  const doubtful = new Map<string, Unknown>();
  const result = await run((series) => {
    // No sender writes at the group's hashed millisecond, but one may at a whole second.
    const mayBeOthers = series.isShared || series.isReadLater || sampleMs % 1000 === 0;
    if (mayBeOthers && series.writers[0]?.rule.kind === "record") doubtful.set(series.key, series);
    return !series.isShared;
  });
  if (doubtful.size === 0) return result;
  const writers = doubtful.values().flatMap((series) => series.writers);
  const own = new Set<string>();
  for (const [rule, position] of new Map(writers.map((one) => [one.rule, one.position]))) {
    const isReader = position === reading.position && rule.expr === query;
    const resultAt = async (atMs: number): Promise<RuleResult> => {
      if (isReader && atMs === sampleMs) return result;
      const hidden = hiddenSamples(deps, { plan, position, sampleMs: atMs });
      return await deps.io.query(plan.stored, { query: rule.expr, timeMs: atMs, hidden }, signal);
    };
    // The series of the time before have a sample or a stale marker now.
    const beforeMs = sampleMs - plan.intervalMs;
    const isKnown = states?.[position]?.writtenMs === beforeMs;
    for (const atMs of isKnown ? [sampleMs] : [sampleMs, beforeMs])
      await addRecorded(own, rule, plan, resultAt(atMs), pacer(deps.clock, signal));
  }
  if (doubtful.values().every(({ key, isShared }) => own.has(key) !== isShared)) return result;
  return await run(({ key, isShared }) => (doubtful.has(key) ? own.has(key) : !isShared));
}

async function addRecorded(
  keys: Set<string>,
  rule: Rule,
  { limit }: GroupPlan,
  result: Promise<RuleResult>,
  pace: Pace,
): Promise<void> {
  const { samples } = await result.catch((error: unknown) => {
    if (isTransient(error)) throw error;
    // A rule that fails by itself writes nothing.
    return { samples: [] };
  });
  if (limit > 0 && samples.length > limit) return;
  const over = merged(rule.labels, [{ name: METRIC_NAME, value: rule.name }]);
  for (const [at, { labels }] of samples.entries()) {
    if (at % 256 === 255) await pace();
    keys.add(labelsKey(overlaid(labels, over)));
  }
}

function writes(rule: Rule, labels: Labels): boolean {
  if (!namesWrittenBy(rule).includes(labelValue(labels, METRIC_NAME))) return false;
  if (rule.kind === "alert" && labelValue(labels, "alertname") !== rule.name) return false;
  return mayWrite(rule, labels);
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
