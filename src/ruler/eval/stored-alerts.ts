/** Converts between the rules of a running group and the state that a next owner reads. */
import { minOf } from "../../base/arrays.ts";
import type { AlertState } from "../store/state-format.ts";
import { labelsKey } from "./label-sets.ts";
import { type RuleState, ruleKey } from "./rule-state.ts";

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
    .map(({ rule: { name, labels }, alerts, alertsAtMs, gaps, heldSinceMs, failingSinceMs }) => ({
      name,
      labels,
      alerts: alerts.all,
      ...(alertsAtMs < evaluatedAtMs && { evaluatedAtMs: Math.max(0, alertsAtMs) }),
      ...(gaps.affect(Math.max(0, alertsAtMs)) && { gapMs: gaps.inputMs }),
      heldSinceMs,
      failingSinceMs,
    }));
  return { evaluatedAtMs, outage: outageOf(states), rules };
}

/**
 * Takes over the alerts as they were at `timeMs`. Undefined: there were none. A rule that was
 * behind continues from its own time, or from `doneMs`, which all rules had reached.
 */
export function restoreAlerts(
  states: readonly RuleState[],
  state: AlertState | undefined,
  { timeMs, doneMs }: { timeMs: number; doneMs: number },
  toleranceMs: number,
): void {
  const stored = Map.groupBy(state?.rules ?? [], (rule) => ruleKey({ ...rule, kind: "alert" }));
  for (const one of states) {
    if (one.rule.kind !== "alert") continue;
    const {
      alerts = [],
      evaluatedAtMs = timeMs,
      gapMs = -Infinity,
      heldSinceMs,
      failingSinceMs,
    } = stored.get(ruleKey(one.rule))?.shift() ?? {};
    const isTooOld = timeMs - evaluatedAtMs > toleranceMs;
    one.alerts.restore(isTooOld ? [] : alerts);
    one.gaps.lackInput(gapMs);
    one.heldSinceMs = heldSinceMs;
    one.failingSinceMs = failingSinceMs;
    one.alertsAtMs = Math.min(timeMs, Math.max(evaluatedAtMs, doneMs));
    one.series = new Map(one.alerts.samples().map(({ labels }) => [labelsKey(labels), labels]));
  }
}
