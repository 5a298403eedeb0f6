/**
 * How far the last owner came, by the series that its rules wrote. The state may be unreadable, or old
 * because that owner could not store it (docs/ruler-failures.md#when-the-state-cannot-be-stored).
 */

import { beginCheck, type CheckContext } from "./check-deadline.ts";
import type { GroupEvaluator } from "./eval/group-evaluator.ts";
import { lastWritten } from "./eval/last-written.ts";
import { pacer } from "./eval/pace.ts";
import { hiddenFromEarlier } from "./eval/rule-order.ts";
import type { RuleState } from "./eval/rule-state.ts";
import { needsMark } from "./eval/sent-marks.ts";
import { recallAlerts } from "./eval/written-alerts.ts";
import { evaluationTimeMs, type GroupPlan } from "./plan.ts";
import type { Rule } from "./rules/types.ts";
import type { RunnerDependencies } from "./runner-types.ts";
import type { Found } from "./state-reader.ts";
import { isDowntime } from "./takeover.ts";

type Context = CheckContext & Pick<RunnerDependencies, "namesakesOf">;

export interface OwnerTimes {
  /** After which the group continues. */
  readonly doneMs: number;
  /** When this ruler got the group. */
  readonly ownedMs: number;
}

/** After a failure, a rule goes by what was found of the state. */
export async function followLastOwner(
  context: Context,
  { plan, rules, alertsLastMs }: Pick<GroupEvaluator, "plan" | "rules" | "alertsLastMs">,
  { progress, alerts, whole }: Found,
  { doneMs, ownedMs }: OwnerTimes,
): Promise<void> {
  const { io, clock, options, signal } = context;
  const isUnread = progress.hasFailed === true;
  const oldestMs = ownedMs - alertsLastMs;
  const sinceMs = Math.max(isUnread ? -Infinity : doneMs, oldestMs);
  const followRecords = async (state: RuleState): Promise<void> => {
    const timeMs = await lastRecordedMs(context, plan, state, oldestMs);
    if (timeMs === undefined) return;
    const { backlog, inherited } = state;
    const nextMs = timeMs + plan.intervalMs;
    // In a long write outage, progress passes the times that are given up.
    state.inherited = {
      ...inherited,
      timeMs: Math.min(timeMs, inherited?.timeMs ?? evaluationTimeMs(plan, doneMs)),
      limit: inherited?.limit ?? plan.limit,
    };
    if (timeMs <= sinceMs) return;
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
  for (const state of rules.filter(({ rule }) => rule.kind === "alert")) {
    const { backlog, alertsAtMs, provisional } = state;
    // The stored alerts are older than the progress says.
    const isReplaced = state.recallSinceMs === alertsAtMs;
    const mayHaveEnded =
      alertsAtMs < evaluationTimeMs(plan, ownedMs) &&
      state.alerts.all.some(({ firedAtMs }) => firedAtMs !== undefined);
    if (whole === undefined && backlog.outage === undefined && !isReplaced && !mayHaveEnded)
      continue;
    const doneUntilMs = isReplaced ? oldestMs : sinceMs;
    const knownMs = Math.max(doneUntilMs, alertsAtMs, provisional?.alertsAtMs ?? doneUntilMs);
    state.recallSinceMs = whole !== undefined && alerts === undefined ? oldestMs : knownMs;
    state.isStateReplaced = isReplaced;
  }
  const inTurn = (work: () => Promise<void>): Promise<void> =>
    io.inTurn(plan.stored.tenant, signal, work, undefined).catch(() => undefined);
  const bounded = rules.filter(needsMark);
  const storedMs = progress.get(plan.stored.id)?.timeMs ?? doneMs;
  const { marks, deadline, isOutage } = await beginCheck(context, plan, bounded, {
    progress,
    storedMs,
  });
  // The rules would have met it themselves, had they not waited for the marks.
  for (const { backlog, progressMs } of isOutage ? rules : []) {
    if (backlog.outage !== undefined) continue;
    const owedMs = Math.min(ownedMs, Math.max(doneMs, progressMs) + plan.intervalMs);
    backlog.inherit("unreadable", owedMs, clock.nowMs() + options.forGracePeriodMs);
  }
  // After a plain hand-over, their evaluations tell as much as another try would.
  for (const one of marks === undefined && whole === undefined ? bounded : [])
    if (one.backlog.outage === undefined) one.recallSinceMs = undefined;
  for (const [state, mark] of marks ?? []) if (mark === undefined) state.recallSinceMs = undefined;
  for (const state of rules) {
    if (state.recallSinceMs !== undefined)
      await inTurn(() => recallAlerts(context, plan, state, marks?.get(state)));
    const isUnsure = whole !== undefined && (isUnread || state.backlog.outage !== undefined);
    if (state.rule.kind === "record" && isUnsure) await inTurn(() => followRecords(state));
  }
  deadline.cancel();
}

async function lastRecordedMs(
  context: Context,
  plan: GroupPlan,
  state: RuleState,
  sinceMs: number,
): Promise<number | undefined> {
  const { io, clock, namesakesOf, signal } = context;
  const { rule } = state;
  const last = await lastWritten(context, plan, rule, sinceMs, async (timeMs) => {
    const hidden = hiddenFromEarlier(context, plan, rule, timeMs);
    const request = { query: rule.expr, timeMs: timeMs - plan.offsetMs, hidden };
    const { samples } = await io.query(plan.stored, request, signal);
    return [...(await state.record(samples, pacer(clock, signal))).values()];
  });
  if (last === undefined || last.isProven) return last?.timeMs;
  const isShared = namesakesOf(rule, plan).some((other) => mayShareSelector(rule, other));
  return isShared ? undefined : last.timeMs;
}

/** Whether the selector of `rule` may match series of another rule with its name. */
function mayShareSelector(rule: Rule, other: Rule): boolean {
  return other.labels.every(
    ({ name, value }) =>
      (rule.labels.find((label) => label.name === name)?.value ?? value) === value,
  );
}
