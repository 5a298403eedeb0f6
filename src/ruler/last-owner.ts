/**
 * How far the last owner came, by the series that its rules wrote. The state may be unreadable, or old
 * because that owner could not store it (docs/ruler.md#when-the-state-cannot-be-stored).
 */
import { maxOf } from "../base/arrays.ts";
import { type Labels, METRIC_NAME } from "../model/labels.ts";
import type { Sample } from "../promql/engine/result-vector.ts";
import { alertsOf } from "./eval/adopted-alerts.ts";
import { matchAlerts } from "./eval/alert-templates.ts";
import type { Match } from "./eval/alerts.ts";
import type { GroupEvaluator } from "./eval/group-evaluator.ts";
import { labelsKey } from "./eval/label-sets.ts";
import { pacer } from "./eval/pace.ts";
import { selectorOf } from "./eval/recorded-series.ts";
import { queryOwn } from "./eval/rule-io.ts";
import type { RuleState } from "./eval/rule-state.ts";
import { evaluationTimeMs, type GroupPlan } from "./plan.ts";
import type { Rule } from "./rules/types.ts";
import type { RunnerDependencies, RunnerOptions } from "./runner-types.ts";
import type { Found } from "./state-reader.ts";
import { isDowntime } from "./takeover.ts";

/** Each costs a query. Series with one name seldom end at more different times. */
const TIMES_TRIED_MAX = 8;

interface Context extends Pick<RunnerDependencies, "io" | "clock" | "namesakesOf"> {
  readonly options: RunnerOptions;
  readonly signal: AbortSignal;
}

interface Times {
  /** After which the group continues. */
  readonly doneMs: number;
  /** When this ruler got the group. */
  readonly ownedMs: number;
}

/** After a failure, a rule goes by what was found of the state. */
export async function followLastOwner(
  context: Context,
  { plan, rules, alertsLastMs }: GroupEvaluator,
  { progress, whole }: Found,
  { doneMs, ownedMs }: Times,
): Promise<void> {
  const { io, clock, options, signal } = context;
  const isUnread = progress.hasFailed === true;
  const sinceMs = Math.max(isUnread ? -Infinity : doneMs, ownedMs - alertsLastMs);
  const follow = async (state: RuleState): Promise<void> => {
    const timeMs = await lastWrittenMs(context, plan, state, sinceMs);
    if (timeMs === undefined) return;
    if (whole === undefined) return await addUnstored(context, plan, state, timeMs);
    const { backlog } = state;
    const nextMs = timeMs + plan.intervalMs;
    state.inherited ??= {
      timeMs: Math.min(timeMs, evaluationTimeMs(plan, doneMs)),
      limit: plan.limit,
    };
    // A head may refuse samples before its last, so these times are recorded now or never.
    if (nextMs <= doneMs) backlog.owedMs = nextMs;
    if (isDowntime(plan, timeMs, ownedMs)) {
      if (backlog.outage === undefined)
        backlog.inherit("unreadable", nextMs, clock.nowMs() + options.forGracePeriodMs);
    } else if (!isUnread) {
      // The rules that read it have no alerts to send while they wait with it.
      backlog.outage = undefined;
    }
  };
  const kind = whole === undefined ? "alert" : "record";
  for (const state of rules) {
    if (state.rule.kind !== kind || (!isUnread && state.backlog.outage === undefined)) continue;
    await io.inTurn(plan.stored.tenant, signal, () => follow(state), false).catch(() => undefined);
  }
}

/** The last evaluation time that has left a sample, if it lies after `sinceMs` and the known alerts. */
async function lastWrittenMs(
  context: Context,
  plan: GroupPlan,
  state: RuleState,
  sinceMs: number,
): Promise<number | undefined> {
  const { io, clock, namesakesOf, signal } = context;
  const { rule } = state;
  const nowMs = clock.nowMs();
  const knownMs = Math.max(sinceMs, state.alertsAtMs, state.provisional?.alertsAtMs ?? sinceMs);
  if (nowMs <= knownMs) return undefined;
  const query = `timestamp(${selectorOf(rule)})`;
  const request = { query, timeMs: nowMs - plan.offsetMs, lookbackMs: nowMs - knownMs };
  const lastMs = new Map<string, number>();
  let scheduledMs: number | undefined;
  for (const { labels, value } of (await queryOwn(io, plan.stored, request, signal)).samples) {
    if (typeof value !== "number") continue;
    const writtenMs = Math.round(value * 1000) + plan.offsetMs;
    const timeMs = evaluationTimeMs(plan, writtenMs);
    lastMs.set(labelsKey(labels), timeMs);
    if (timeMs === writtenMs) scheduledMs = Math.max(scheduledMs ?? timeMs, timeMs);
  }
  const times = [...new Set(lastMs.values())].sort((a, b) => b - a);
  // Only its result tells the rule's series from those of other rules and of senders.
  for (const timeMs of times.slice(0, TIMES_TRIED_MAX)) {
    const own = await resultAt(context, plan, state, timeMs).catch(() => undefined);
    if (own === undefined) break;
    const written = own.flatMap(({ labels }) => {
      return lastMs.get(labelsKey(labels.filter(({ name }) => name !== METRIC_NAME))) ?? [];
    });
    if (written.length > 0) return maxOf(written);
  }
  // The rule fails now, or an edit has replaced its series.
  const isShared = namesakesOf(rule, plan).some((other) => mayShareSelector(rule, other));
  return isShared ? undefined : scheduledMs;
}

/** Whether the selector of `rule` may match series of another rule with its name. */
function mayShareSelector(rule: Rule, other: Rule): boolean {
  return other.labels.every(({ name, value }) => {
    const own = rule.labels.find((label) => label.name === name)?.value ?? value;
    return own === value || (rule.kind === "alert" && `${own} ${value}`.includes("{{"));
  });
}

/** The series or alerts of an evaluation, which changes nothing. */
async function resultAt(
  context: Context,
  plan: GroupPlan,
  state: RuleState,
  timeMs: number,
): Promise<readonly { readonly labels: Labels }[]> {
  const { io, clock, signal } = context;
  if (state.rule.kind === "alert") return await matchesAt(context, plan, state.rule, timeMs);
  const request = { query: state.rule.expr, timeMs: timeMs - plan.offsetMs };
  const { samples } = await io.query(plan.stored, request, signal);
  return [...(await state.record(samples, pacer(clock, signal))).values()];
}

async function matchesAt(
  { io, clock, options: { externalUrl }, signal }: Context,
  { stored, offsetMs, externalLabels }: GroupPlan,
  rule: Rule,
  timeMs: number,
): Promise<readonly Match[]> {
  const read = async (query: string, atMs: number): Promise<readonly Sample[]> =>
    (await io.query(stored, { query, timeMs: atMs }, signal)).samples;
  return await matchAlerts(
    rule,
    await read(rule.expr, timeMs - offsetMs),
    { externalLabels, externalUrl, timeMs, query: (expr) => read(expr, timeMs) },
    { clock, tenant: stored.tenant, signal, warnings: [] },
  );
}

/** Repeats the last owner's evaluation at `timeMs`, since only that gives the annotations. */
async function addUnstored(
  context: Context,
  plan: GroupPlan,
  state: RuleState,
  timeMs: number,
): Promise<void> {
  const { io, signal } = context;
  const { stored, offsetMs, intervalMs } = plan;
  const { rule, alerts } = state;
  const matches = await matchesAt(context, plan, rule, timeMs);
  const request = { query: selectorOf(rule), timeMs: timeMs - offsetMs, lookbackMs: intervalMs };
  const { samples } = await queryOwn(io, stored, request, signal);
  const firing = alerts.active.filter(({ firedAtMs }) => firedAtMs !== undefined);
  const known = new Set(firing.map(({ labels }) => labelsKey(labels)));
  const unstored = alertsOf(samples, matches, plan, rule.forMs, timeMs).filter(
    ({ labels }) => !known.has(labelsKey(labels)),
  );
  if (unstored.length > 0) state.addProvisional(unstored, timeMs);
}
