/** A group's state in the form of the rules API. */
import { timeText } from "../base/time-text.ts";
import { type Work } from "../base/work.ts";
import { type Expr, inputsOf } from "../promql/syntax/ast.ts";
import { printLine } from "../promql/syntax/printer.ts";
import { parsedQuery } from "../query/planning.ts";
import type { AlertStatus, GroupStatus, RuleFilter, RuleStatus } from "../query/rules-service.ts";
import type { RuleCorrections } from "./corrections/steps.ts";
import type { Alerts } from "./eval/alerts.ts";
import type { GroupEvaluator } from "./eval/group-evaluator.ts";
import { recordOfLabels } from "./eval/label-sets.ts";
import { ITEMS_PER_STEP } from "./eval/pace.ts";
import type { RuleState } from "./eval/rule-state.ts";
import type { GroupCounts } from "./metrics.ts";
import type { GroupPlan } from "./plan.ts";
import type { Rule } from "./rules/types.ts";
import { STALE_ANNOTATION } from "./stale-warning.ts";
import type { GroupName } from "./store/source.ts";
import type { StoredAlert } from "./store/state-format.ts";

/** Go's zero time. */
const NEVER = "0001-01-01T00:00:00Z";

export function isSelected({ namespace, name }: GroupName, filter: RuleFilter): boolean {
  return admits(filter.files, namespace) && admits(filter.groups, name);
}

function admits(names: readonly string[], name: string): boolean {
  return names.length === 0 || names.includes(name);
}

interface Runner {
  readonly counts: GroupCounts;
  readonly wait: string | undefined;
  readonly shown: { readonly warning: string | undefined };
}

export function* groupStatus(
  { plan, rules }: Pick<GroupEvaluator, "plan" | "rules">,
  runner: Runner | undefined,
  filter: RuleFilter,
  corrections?: ReadonlyMap<string, RuleCorrections>,
): Work<GroupStatus> {
  const { namespace, name, group } = plan.stored;
  const { last, missed = 0 } = runner?.counts ?? {};
  const statuses: RuleStatus[] = [];
  for (const state of rules) {
    const { kind, name: ruleName } = state.rule;
    if ((filter.type !== "" && filter.type !== kind) || !admits(filter.rules, ruleName)) continue;
    statuses.push(
      yield* ruleStatus(
        state,
        plan,
        filter,
        runner,
        kind === "record" ? corrections?.get(ruleName) : undefined,
      ),
    );
    yield;
  }
  return {
    name,
    file: namespace,
    rules: statuses,
    interval: plan.intervalMs / 1000,
    limit: plan.limit,
    lastEvaluation: timeOrNever(last?.timeMs),
    evaluationTime: (last?.durationMs ?? 0) / 1000,
    sourceTenants: group.sourceTenants,
    ...(missed > 0 && { missedEvaluations: missed }),
  };
}

function* ruleStatus(
  { rule, last, alerts }: RuleState,
  plan: GroupPlan,
  filter: RuleFilter,
  runner: Runner | undefined,
  corrections: RuleCorrections | undefined,
): Work<RuleStatus> {
  const warnings = (last?.warnings ?? []).concat(runner?.wait ?? [], corrections?.warnings ?? []);
  const { text, hasSelector } = queryOf(rule, plan);
  const common = {
    name: rule.name,
    query: text,
    labels: recordOfLabels(rule.labels),
    health: last === undefined ? "unknown" : last.error === undefined ? "ok" : "err",
    lastError: last?.error ?? "",
    lastEvaluation: timeOrNever(last?.timeMs),
    evaluationTime: (last?.durationMs ?? 0) / 1000,
    ...(warnings.length > 0 && { warnings }),
    ...(hasSelector && last?.fetchedSeries === 0 && { matchesNoSeries: true as const }),
  } as const;
  if (rule.kind === "record") {
    const { span, steps = 0 } = corrections?.dirty ?? {};
    const correcting = span && { from: timeText(span[0]), to: timeText(span[1]), steps };
    return { ...common, ...(correcting && { correcting }), type: "recording" };
  }
  const { active } = alerts;
  const idle = last === undefined ? "unknown" : "inactive";
  const isFiring = active.values().some(({ firedAtMs }) => firedAtMs !== undefined);
  return {
    state: isFiring ? "firing" : active.size > 0 ? "pending" : idle,
    ...common,
    duration: rule.forMs / 1000,
    keepFiringFor: rule.keepFiringForMs / 1000,
    annotations: recordOfLabels(rule.annotations),
    alerts: filter.excludeAlerts ? [] : yield* alertStatuses(active, runner?.shown.warning),
    type: "alerting",
  };
}

/** Requests share these, even while they are made, so their number does not multiply the memory. */
const listed = new WeakMap<
  Alerts["active"],
  { rest: Iterator<StoredAlert>; all: AlertStatus[]; warning: string | undefined }
>();

function* alertStatuses(
  active: Alerts["active"],
  warning: string | undefined,
): Work<readonly AlertStatus[]> {
  let list = listed.get(active);
  if (list === undefined || list.warning !== warning)
    list = { rest: active.values(), all: [], warning };
  listed.set(active, list);
  for (let next = list.rest.next(); next.done !== true; next = list.rest.next())
    if (list.all.push(alertStatus(next.value, warning)) % ITEMS_PER_STEP === 0) yield;
  return list.all;
}

function alertStatus(alert: StoredAlert, warning: string | undefined): AlertStatus {
  const { keepFiringSinceMs } = alert;
  const own = recordOfLabels(alert.annotations);
  return {
    labels: recordOfLabels(alert.labels),
    annotations: warning === undefined ? own : { [STALE_ANNOTATION]: warning, ...own },
    state: alert.firedAtMs === undefined ? "pending" : "firing",
    activeAt: timeOrNever(alert.activeAtMs),
    ...(keepFiringSinceMs !== undefined && { keepFiringSince: timeOrNever(keepFiringSinceMs) }),
    value: alert.value,
  };
}

interface Query {
  readonly text: string;
  readonly hasSelector: boolean;
}

const printed = new WeakMap<Rule, Query>();

/** Reprinted, as in Prometheus. A stored expression may be invalid here; its rule shows the error. */
function queryOf(rule: Rule, { limits }: GroupPlan): Query {
  let query = printed.get(rule);
  if (query !== undefined) return query;
  try {
    const expr = parsedQuery(rule.expr, limits);
    query = { text: printLine(expr), hasSelector: selects(expr) };
  } catch {
    query = { text: rule.expr, hasSelector: false };
  }
  printed.set(rule, query);
  return query;
}

function selects(expr: Expr): boolean {
  const { kind } = expr;
  return kind === "vector-selector" || kind === "matrix-selector" || inputsOf(expr).some(selects);
}

function timeOrNever(timeMs: number | undefined): string {
  return timeMs === undefined ? NEVER : timeText(timeMs);
}

export function unreadWarning(groups: number): string {
  const which = groups === 1 ? "1 rule group" : `${groups} rule groups`;
  return `the alerts of ${which} are missing: the stored state cannot be read from the bucket; see the ruler's log`;
}
