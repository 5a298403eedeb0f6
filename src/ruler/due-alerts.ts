/** Which alerts of a group are sent now, and as what. */
import { endOf, type Sending } from "./eval/alerts.ts";
import type { GroupEvaluator } from "./eval/group-evaluator.ts";
import { labelsKey } from "./eval/label-sets.ts";
import type { Notification } from "./notify/types.ts";
import { evaluationTimeMs } from "./plan.ts";
import type { RunnerOptions } from "./runner-types.ts";
import { CLOCK_BEHIND_MS_MAX } from "./store/progress-order.ts";
import type { StoredAlert } from "./store/state-format.ts";

interface Occasion {
  readonly nowMs: number;
  /** The last owner may have evaluated, and sent, up to this time without storing it. */
  readonly takenOverMs: number;
  readonly which: Exclude<Sending, "firing">;
  readonly mayRepeat: boolean;
}

/** Of a firing alert. Alertmanager's clock may be ahead, and would take it for resolved. */
export function validityMs(periodMs: number): number {
  return Math.max(4 * periodMs, 2 * periodMs + CLOCK_BEHIND_MS_MAX);
}

/**
 * They count as sent. Alertmanager keeps one alert for a label set, in the state that it got last. So the end of one rule's alert is
 * replaced by any equal one that another rule fires.
 */
export function takeNotifications(
  group: GroupEvaluator,
  options: RunnerOptions,
  occasion: Occasion,
): Notification[] {
  const due = [...takeDue(group, options, occasion)];
  const shared = due.filter((one) => one.isResolved && one.rulePosition !== undefined);
  if (shared.length === 0) return due;
  const keys = new Set(shared.map(({ labels }) => labelsKey(labels)));
  for (const { alerts } of group.rules.flatMap(({ outgoing }) => outgoing)) alerts.repeat(keys);
  const repeats = [...takeDue(group, options, { ...occasion, which: "repeats", mayRepeat: false })];
  const firing = new Set(repeats.flatMap((one) => (one.isResolved ? [] : labelsKey(one.labels))));
  const isMasked = (one: Notification): boolean =>
    one.isResolved === true && firing.has(labelsKey(one.labels));
  return [...due, ...repeats].map((one) => (isMasked(one) ? { ...one, isMasked: true } : one));
}

/**
 * Firing alerts stay alive in Alertmanager while rules
 * cannot be evaluated, within the outage tolerance.
 */
function* takeDue(
  { plan, rules, alertsLastMs }: GroupEvaluator,
  { resendDelayMs, linkTo }: RunnerOptions,
  { nowMs, takenOverMs, which, mayRepeat }: Occasion,
): Generator<Notification> {
  const timeMs = evaluationTimeMs(plan, nowMs);
  const periodMs = Math.max(plan.intervalMs, resendDelayMs);
  const validUntilMs = timeMs + validityMs(periodMs);
  const delivery = { timeMs, nowMs, validUntilMs };
  const delayMs = mayRepeat ? resendDelayMs : Infinity;
  const all = rules.flatMap((state) => state.outgoing.map((one) => [state, one] as const));
  for (const [state, { alerts, alertsAtMs }] of all) {
    const { rule, isNotifying, provisional, backlog } = state;
    const isTooOld = timeMs - alertsAtMs > alertsLastMs;
    // Or a longer interval, or the end of a replay, would revive them.
    if (isTooOld || (!isNotifying && provisional !== undefined)) alerts.letExpire();
    // Until then, an alert that is resolved here may be firing again in Alertmanager.
    const isCaughtUp =
      !backlog.isInPast &&
      alerts !== provisional?.alerts &&
      alertsAtMs >= Math.min(takenOverMs, timeMs);
    const sending = which === "all" && !isCaughtUp ? "firing" : which;
    const taken = isNotifying && !isTooOld ? alerts.takeDue(delivery, delayMs, sending) : [];
    const due = taken.filter((alert) => provisional?.alerts.hasEnded(alert) !== true);
    if (due.length === 0) continue;
    const generatorUrl = linkTo(plan, rule.expr);
    const hasNamesake = rules.some((one) => one !== state && one.rule.name === rule.name);
    yield* due.map((alert) => ({
      labels: alert.labels,
      annotations: alert.annotations,
      ...spanOf(alert, nowMs, validUntilMs),
      ...(endOf(alert) !== undefined && { isResolved: true as const }),
      generatorUrl,
      ...(hasNamesake && { rulePosition: rules.indexOf(state) }),
    }));
  }
}

/** Alertmanager takes an end in the future for firing, and rejects a start after the end. A wrong clock can leave both. */
function spanOf(
  alert: StoredAlert,
  nowMs: number,
  validUntilMs: number,
): Pick<Notification, "startsAtMs" | "endsAtMs"> {
  const bounded = (timeMs: number): number =>
    timeMs > nowMs + CLOCK_BEHIND_MS_MAX ? nowMs : timeMs;
  const endMs = endOf(alert);
  const endsAtMs = endMs === undefined ? validUntilMs : bounded(endMs);
  return { startsAtMs: Math.min(bounded(alert.firedAtMs ?? 0), endsAtMs), endsAtMs };
}
