/** Converts between the rules of a running group and the state that a next owner reads. */
import { minOf } from "../../base/arrays.ts";
import type { AlertState } from "../store/state-format.ts";
import { labelsKey } from "./label-sets.ts";
import { predecessors, type RuleState } from "./rule-state.ts";

type StoredRule = AlertState["rules"][number];

export function outageOf(states: readonly RuleState[]): AlertState["outage"] {
  const sinceMs = minOf(states.map(({ backlog }) => backlog.undeliveredSinceMs ?? Infinity));
  if (sinceMs === Infinity) return undefined;
  return {
    sinceMs,
    isUnwritable: states.some(({ backlog }) => backlog.unwritableSinceMs !== undefined),
  };
}

export function alertStateOf(states: readonly RuleState[], evaluatedAtMs: number): AlertState {
  const rules = states
    .filter(({ rule }) => rule.kind === "alert")
    .map(({ rule, alerts, alertsAtMs, gaps, heldSinceMs, heldAfterMs, completeAtMs }) => ({
      name: rule.name,
      labels: rule.labels,
      expr: rule.expr,
      alerts: alerts.stored,
      ...(alertsAtMs < evaluatedAtMs && { evaluatedAtMs: Math.max(0, alertsAtMs) }),
      ...(gaps.affect(Math.max(0, alertsAtMs)) && { gapMs: gaps.inputMs }),
      heldSinceMs,
      ...((heldSinceMs ?? heldAfterMs) !== undefined && {
        completeAtMs: Math.max(0, completeAtMs),
      }),
    }));
  return { evaluatedAtMs, outage: outageOf(states), rules };
}

/**
 * Takes over the alerts as they were at `timeMs`. Undefined: there were none. A rule that was
 * behind keeps its own time, from which the outage tolerance counts.
 */
export function restoreAlerts(
  states: readonly RuleState[],
  state: AlertState | undefined,
  timeMs: number,
  toleranceMs: number,
): void {
  const stored = storedRules(states, state);
  // A clock that jumps ahead leaves a gap up to its own time, which would hold alerts.
  const isFromFuture = state !== undefined && state.evaluatedAtMs > timeMs;
  for (const [at, one] of states.entries()) {
    if (one.rule.kind !== "alert") continue;
    const {
      alerts = [],
      evaluatedAtMs = timeMs,
      gapMs = -Infinity,
      heldSinceMs,
    } = stored[at] ?? {};
    const isTooOld = timeMs - evaluatedAtMs > toleranceMs;
    one.alerts.restore(isTooOld ? [] : alerts);
    if (!isFromFuture) one.gaps.lackInput(gapMs);
    one.heldSinceMs = heldSinceMs;
    one.heldAfterMs = heldAfterOf(stored[at], timeMs);
    // The state says nothing of a rule that has had no result.
    if (stored[at]?.evaluatedAtMs !== 0) one.adoption = undefined;
    one.alertsAtMs = Math.min(timeMs, evaluatedAtMs);
    one.series = seriesOf(one);
  }
}

function storedRules(states: readonly RuleState[], state: AlertState | undefined) {
  const rules = states.map(({ rule }) => rule);
  return predecessors(rules, state?.rules ?? [], (rule) => ({ ...rule, kind: "alert" }));
}

/** Undefined: its last evaluation was complete. */
function heldAfterOf(stored: StoredRule | undefined, latestMs: number): number | undefined {
  const timeMs = stored?.completeAtMs ?? (stored?.heldSinceMs === undefined ? undefined : 0);
  return timeMs && Math.min(latestMs, timeMs);
}

function seriesOf({ alerts }: RuleState): RuleState["series"] {
  return new Map(alerts.samples().map(({ labels }) => [labelsKey(labels), labels]));
}

/** Where a runner began, in evaluation times. */
export interface Takeover {
  /** The last time that had come. */
  readonly timeMs: number;
  /** How far earlier owners are known to have come. */
  readonly reachedMs: number;
  /** The runner evaluates the times after this. */
  readonly resumedMs: number;
}

/**
 * Gives each rule the stored alerts if they are newer than its own. No time is set beyond `latestMs`.
 * Returns whether any were.
 *
 * `isConcurrent`: they were stored after the takeover, by a ruler that sees the same times. Then the
 * later complete evaluation wins, or else the later one. Earlier alerts are only restored late, and
 * replace no later evaluation. Times that nobody has evaluated do not count towards `for`.
 */
export function takeNewerAlerts(
  states: readonly RuleState[],
  state: AlertState,
  takeover: Takeover,
  {
    isConcurrent,
    oldestMs,
    latestMs,
  }: { isConcurrent: boolean; oldestMs: number; latestMs: number },
): boolean {
  const all = storedRules(states, state);
  let hasTaken = false;
  for (const [at, one] of states.entries()) {
    const stored = all[at];
    if (stored === undefined) continue;
    const { evaluatedAtMs = state.evaluatedAtMs } = stored;
    const completeAtMs = heldAfterOf(stored, Infinity) ?? evaluatedAtMs;
    const completeLeadMs = isConcurrent ? completeAtMs - Math.max(0, one.completeAtMs) : 0;
    const leadMs = completeLeadMs || evaluatedAtMs - one.alertsAtMs;
    if (leadMs <= 0 || evaluatedAtMs < oldestMs) continue;
    one.alerts.replace(stored.alerts, evaluatedAtMs);
    one.alerts.skip(Math.max(0, takeover.resumedMs - Math.max(takeover.reachedMs, evaluatedAtMs)));
    one.series = seriesOf(one);
    one.alertsAtMs = Math.min(latestMs, evaluatedAtMs);
    one.heldAfterMs = heldAfterOf(stored, latestMs);
    one.heldSinceMs = stored.heldSinceMs;
    one.gaps.lackInput(Math.min(latestMs, stored.gapMs ?? -Infinity));
    one.adoption = undefined;
    hasTaken = true;
  }
  return hasTaken;
}
