/**
 * Stored state that is old means downtime, or an owner that ran on while it could not store it. The
 * series that the rules write tell the two apart (docs/ruler.md#when-the-state-cannot-be-stored).
 */
import { METRIC_NAME } from "../model/labels.ts";
import type { Sample } from "../promql/engine/result-vector.ts";
import { alertsOf } from "./eval/adopted-alerts.ts";
import { matchAlerts } from "./eval/alert-templates.ts";
import type { GroupEvaluator } from "./eval/group-evaluator.ts";
import { labelsKey } from "./eval/label-sets.ts";
import { matcherText } from "./eval/rule-inputs.ts";
import { queryOwn } from "./eval/rule-io.ts";
import type { RuleState } from "./eval/rule-state.ts";
import { evaluationTimeMs, type GroupPlan } from "./plan.ts";
import type { RunnerDependencies } from "./runner-types.ts";
import { isDowntime } from "./takeover.ts";

interface Context extends Pick<RunnerDependencies, "io" | "clock"> {
  readonly externalUrl: string;
  readonly signal: AbortSignal;
}

interface Takeover {
  /** How far the state goes. */
  readonly doneMs: number;
  /** When this ruler got the group. */
  readonly ownedMs: number;
  readonly isProvisional: boolean;
}

/** For the rules that are about to wait for senders. After a failure, they go by the state alone. */
export async function followLastOwner(
  context: Context,
  { plan, rules, alertsLastMs }: GroupEvaluator,
  { doneMs, ownedMs, isProvisional }: Takeover,
): Promise<void> {
  const sinceMs = Math.max(doneMs, ownedMs - alertsLastMs);
  const follow = async (state: RuleState): Promise<void> => {
    const timeMs = await lastWrittenMs(context, plan, state, sinceMs);
    if (timeMs === undefined) return;
    if (!isProvisional) await addUnstored(context, plan, state, timeMs);
    else if (!isDowntime(plan, timeMs, ownedMs)) state.backlog.outage = undefined;
  };
  for (const state of rules) {
    // A provisional run has no alerts to send while it waits, so it must not wait needlessly.
    const kind = isProvisional ? "record" : "alert";
    if (state.rule.kind !== kind || state.backlog.outage === undefined) continue;
    await context.io
      .inTurn(plan.stored.tenant, context.signal, () => follow(state), false)
      .catch(() => undefined);
  }
}

function selectorOf({ rule }: RuleState): string {
  return rule.kind === "record"
    ? `{${matcherText(METRIC_NAME, rule.name)}}`
    : `ALERTS_FOR_STATE{${matcherText("alertname", rule.name)}}`;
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
  const query = `max(timestamp(${selectorOf(state)}))`;
  const request = { query, timeMs: nowMs - plan.offsetMs, lookbackMs: nowMs - knownMs };
  const [last] = await queryOwn(io, plan.stored, request, signal);
  if (typeof last?.value !== "number") return undefined;
  return evaluationTimeMs(plan, Math.round(last.value * 1000) + plan.offsetMs);
}

/** Repeats the last owner's evaluation at `timeMs`, since only that gives the annotations. */
async function addUnstored(
  { io, clock, externalUrl, signal }: Context,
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
  const request = { query: selectorOf(state), timeMs: timeMs - offsetMs, lookbackMs: intervalMs };
  const samples = await queryOwn(io, stored, request, signal);
  const firing = alerts.active.filter(({ firedAtMs }) => firedAtMs !== undefined);
  const known = new Set(firing.map(({ labels }) => labelsKey(labels)));
  const unstored = alertsOf(samples, matches, plan, rule.forMs, timeMs).filter(
    ({ labels }) => !known.has(labelsKey(labels)),
  );
  if (unstored.length > 0) state.addProvisional(unstored, timeMs, true);
}
