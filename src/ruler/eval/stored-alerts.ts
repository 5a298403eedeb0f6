/** Converts between the rules of a running group and the state that a next owner reads. */
import { minOf } from "../../base/arrays.ts";
import type { AlertState } from "../store/state-format.ts";
import { labelsKey } from "./label-sets.ts";
import { predecessors, type RuleState, seriesOf } from "./rule-state.ts";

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
    .map(
      ({
        rule,
        alerts,
        alertsAtMs,
        gaps,
        inputRules = [],
        heldSinceMs,
        heldAfterMs,
        completeAtMs,
        provisional,
        skippedUntilMs,
      }) => ({
        name: rule.name,
        labels: rule.labels,
        expr: rule.expr,
        alerts: alerts.stored,
        ...(alertsAtMs < evaluatedAtMs && { evaluatedAtMs: Math.max(0, alertsAtMs) }),
        ...(gaps.affect(Math.max(0, alertsAtMs)) && {
          gapMs: gaps.inputMs,
          gapMetAtMs: gaps.metAtMs,
        }),
        ...(inputRules.length > 0 && alerts.active.length > 0 && { inputs: inputRules }),
        heldSinceMs,
        ...(skippedUntilMs > Math.max(0, alertsAtMs) && { skippedUntilMs }),
        ...((heldSinceMs ?? heldAfterMs) !== undefined && {
          completeAtMs: Math.max(0, completeAtMs),
        }),
        ...(provisional !== undefined && {
          provisional: {
            evaluatedAtMs: Math.max(0, provisional.alertsAtMs),
            alerts: provisional.alerts.stored,
          },
        }),
      }),
    );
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
      gapMetAtMs,
      inputs,
      heldSinceMs,
    } = stored[at] ?? {};
    const isTooOld = timeMs - evaluatedAtMs > toleranceMs;
    one.alerts.restore(isTooOld ? [] : alerts);
    if (!isFromFuture) one.gaps.lackInput(gapMs, gapMetAtMs);
    one.inputRules = inputs;
    one.heldSinceMs = heldSinceMs;
    if (!isFromFuture) one.skippedUntilMs = stored[at]?.skippedUntilMs ?? 0;
    one.heldAfterMs = heldAfterOf(stored[at], timeMs);
    // The state says nothing of a rule that has had no result.
    if (stored[at]?.evaluatedAtMs !== 0) one.adoption = undefined;
    one.alertsAtMs = Math.min(timeMs, evaluatedAtMs);
    takeSeries(one, state?.outage);
  }
}

/** After a rule has taken stored alerts. Its own series may still need a stale marker, like the pending ones of alerts that fired in the outage. */
function takeSeries(state: RuleState, outage: AlertState["outage"]): void {
  const { alerts, unended, alertsAtMs: untilMs } = state;
  const series = seriesOf(state);
  state.noteUnended(series, untilMs);
  state.series = series;
  const sinceMs = outage?.sinceMs ?? Infinity;
  const fired = alerts.active.filter(
    ({ activeAtMs, firedAtMs = 0 }) => firedAtMs >= sinceMs && firedAtMs > activeAtMs,
  );
  for (const { labels } of alerts.samples(fired.map((one) => ({ ...one, firedAtMs: undefined }))))
    unended.set(labelsKey(labels), { labels, untilMs });
}

/** Continues a replay that the last owner has not ended. No time is set beyond `latestMs`. */
export function restoreProvisional(
  states: readonly RuleState[],
  state: AlertState | undefined,
  { oldestMs, latestMs }: { readonly oldestMs: number; readonly latestMs: number },
): void {
  const all = storedRules(states, state);
  for (const [at, one] of states.entries()) {
    const stored = all[at]?.provisional;
    if (stored === undefined || stored.evaluatedAtMs < oldestMs) continue;
    one.addProvisional(stored.alerts, Math.min(latestMs, stored.evaluatedAtMs));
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

/**
 * Gives each rule the stored alerts if they are newer than its own: from a later complete evaluation,
 * or else from a later one. No time is set beyond `latestMs`. Returns whether any were.
 */
export function takeNewerAlerts(
  states: readonly RuleState[],
  state: AlertState,
  { oldestMs, latestMs }: { readonly oldestMs: number; readonly latestMs: number },
): boolean {
  const all = storedRules(states, state);
  let hasTaken = false;
  for (const [at, one] of states.entries()) {
    const stored = all[at];
    if (stored === undefined) continue;
    const { evaluatedAtMs = state.evaluatedAtMs } = stored;
    const completeAtMs = heldAfterOf(stored, Infinity) ?? evaluatedAtMs;
    const leadMs = completeAtMs - Math.max(0, one.completeAtMs) || evaluatedAtMs - one.alertsAtMs;
    if (leadMs <= 0 || evaluatedAtMs < oldestMs) continue;
    one.alerts.replace(stored.alerts, evaluatedAtMs);
    one.alertsAtMs = Math.min(latestMs, evaluatedAtMs);
    takeSeries(one, state.outage);
    one.heldAfterMs = heldAfterOf(stored, latestMs);
    one.heldSinceMs = stored.heldSinceMs;
    one.skippedUntilMs = stored.skippedUntilMs ?? 0;
    one.gaps.lackInput(Math.min(latestMs, stored.gapMs ?? -Infinity), stored.gapMetAtMs);
    one.adoption = undefined;
    hasTaken = true;
  }
  return hasTaken;
}
