/**
 * How far the last owner came, by the series that its rules wrote. The state may be unreadable, or old
 * because that owner could not store it (docs/ruler.md#when-the-state-cannot-be-stored).
 */
import type { Sample } from "../promql/engine/result-vector.ts";
import { alertsOf } from "./eval/adopted-alerts.ts";
import { matchAlerts } from "./eval/alert-templates.ts";
import type { GroupEvaluator } from "./eval/group-evaluator.ts";
import { labelsKey } from "./eval/label-sets.ts";
import { selectorOf } from "./eval/recorded-series.ts";
import { queryOwn } from "./eval/rule-io.ts";
import type { RuleState } from "./eval/rule-state.ts";
import { evaluationTimeMs, type GroupPlan } from "./plan.ts";
import type { RunnerDependencies, RunnerOptions } from "./runner-types.ts";
import type { Found } from "./state-reader.ts";
import { isDowntime } from "./takeover.ts";

interface Context extends Pick<RunnerDependencies, "io" | "clock"> {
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
  { io, clock, signal }: Context,
  plan: GroupPlan,
  state: RuleState,
  sinceMs: number,
): Promise<number | undefined> {
  const nowMs = clock.nowMs();
  const knownMs = Math.max(sinceMs, state.alertsAtMs, state.provisional?.alertsAtMs ?? sinceMs);
  if (nowMs <= knownMs) return undefined;
  const query = `max(timestamp(${selectorOf(state.rule)}))`;
  const request = { query, timeMs: nowMs - plan.offsetMs, lookbackMs: nowMs - knownMs };
  const [last] = await queryOwn(io, plan.stored, request, signal);
  if (typeof last?.value !== "number") return undefined;
  return evaluationTimeMs(plan, Math.round(last.value * 1000) + plan.offsetMs);
}

/** Repeats the last owner's evaluation at `timeMs`, since only that gives the annotations. */
async function addUnstored(
  { io, clock, options: { externalUrl }, signal }: Context,
  plan: GroupPlan,
  state: RuleState,
  timeMs: number,
): Promise<void> {
  const { stored, offsetMs, intervalMs, externalLabels } = plan;
  const { rule, alerts } = state;
  const read = async (query: string, atMs: number): Promise<readonly Sample[]> =>
    (await io.query(stored, { query, timeMs: atMs }, signal)).samples;
  const matches = await matchAlerts(
    rule,
    await read(rule.expr, timeMs - offsetMs),
    { externalLabels, externalUrl, timeMs, query: (expr) => read(expr, timeMs) },
    { clock, tenant: stored.tenant, signal, warnings: [] },
  );
  const request = { query: selectorOf(rule), timeMs: timeMs - offsetMs, lookbackMs: intervalMs };
  const samples = await queryOwn(io, stored, request, signal);
  const firing = alerts.active.filter(({ firedAtMs }) => firedAtMs !== undefined);
  const known = new Set(firing.map(({ labels }) => labelsKey(labels)));
  const unstored = alertsOf(samples, matches, plan, rule.forMs, timeMs).filter(
    ({ labels }) => !known.has(labelsKey(labels)),
  );
  if (unstored.length > 0) state.addProvisional(unstored, timeMs);
}
