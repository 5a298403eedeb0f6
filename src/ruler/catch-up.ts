/** What skipped evaluations mean for a group's alerts, and how a late group follows its inputs, the groups whose series it reads. */
import { mapAlerts } from "./eval/alerts.ts";
import type { GroupEvaluator } from "./eval/group-evaluator.ts";
import type { Input } from "./inputs.ts";
import { alertsLastMs } from "./outbox.ts";
import { evaluationTimeMs, type GroupPlan, nextTimeMs } from "./plan.ts";

export interface CatchUpOptions {
  readonly maxCatchUpMs: number;
  readonly forGracePeriodMs: number;
  readonly forOutageToleranceMs: number;
}

/** The times from `fromMs` to before `toMs` are given up. */
export interface Skip {
  readonly fromMs: number;
  readonly toMs: number;
  /** How many groups the cause has passed through. It is 0 if the cause is in this group. */
  readonly depth: number;
  readonly isTooSlow: boolean;
}

/** A group that is on time waits only for an input that lags by more than this. */
const INPUT_LAG_MS = 60_000;
/** The most groups through which a gap is passed on. Without a limit, groups that read each other would renew it for ever. */
const DEPTH_MAX = 6;

/** Returns the gap that a skip leaves, joined with the group's last one, or undefined if the lookback bridges it. */
export function gapOf(plan: GroupPlan, skip: Skip, last: Input["gap"]): Input["gap"] {
  const { toMs, depth } = skip;
  const fromMs = last?.toMs === skip.fromMs ? last.fromMs : skip.fromMs;
  return toMs - fromMs < bridgedMs(plan) ? undefined : { fromMs, toMs, depth };
}

/** Adjusts a group's alerts to a skip. */
export function skipAlerts(
  { plan, rules }: Pick<GroupEvaluator, "plan" | "rules">,
  { fromMs, toMs, isTooSlow, leavesGap }: Skip & { readonly leavesGap: boolean },
  options: CatchUpOptions,
  nowMs: number,
): void {
  // After a long gap, alerting rules skip the times in which recorded series start again.
  const settledMs = Math.min(toMs + plan.lookbackMs, evaluationTimeMs(plan, nowMs));
  for (const one of rules) {
    if (one.rule.kind !== "alert") continue;
    if (leavesGap) one.doneMs = Math.max(one.doneMs, settledMs - 1);
    const isExpired = nowMs - one.alertsAtMs > alertsLastMs(plan, options);
    // A downtime does not count towards `for`. A slow group is not down: its alerts must still come to fire.
    const downMs = isTooSlow ? 0 : toMs - Math.max(fromMs, one.alertsAtMs + plan.intervalMs);
    one.alerts = mapAlerts(one.alerts, (alert) => {
      if (isExpired) return undefined;
      const isMoved = downMs > 0 && alert.firedAtMs === undefined;
      return isMoved ? { ...alert, activeAtMs: alert.activeAtMs + downMs } : alert;
    });
  }
}

/** Returns the first time from `timeMs` on that reads no gap of an input, where the result would be empty or partial. */
export function afterGaps(
  inputs: readonly Input[],
  plan: GroupPlan,
  timeMs: number,
  nowMs: number,
): Pick<Skip, "toMs" | "depth"> {
  let [toMs, depth] = [timeMs, 0];
  for (const { gap, plan: input } of inputs) {
    // The series of a slower input have gaps anyway, so its readers must bridge them.
    if (gap === undefined || gap.depth >= DEPTH_MAX || input.intervalMs > input.lookbackMs)
      continue;
    const shiftMs = plan.offsetMs - input.offsetMs;
    const endMs = gap.toMs + Math.max(0, shiftMs);
    // Skip the present only if the gap ends soon, since a wrong clock may have set its end.
    const lastMs = Math.min(
      endMs,
      endMs > nowMs + bridgedMs(plan) ? nowMs - plan.intervalMs : nowMs,
    );
    if (timeMs < gap.fromMs + shiftMs + bridgedMs(plan) || timeMs > lastMs) continue;
    toMs = Math.max(toMs, nextTimeMs(plan, lastMs));
    depth = Math.max(depth, gap.depth + 1);
  }
  return { toMs, depth };
}

/** Reports whether the evaluation at `timeMs` reads a result that this input has not written yet. */
export function isBehind(input: Input, plan: GroupPlan, timeMs: number, isLate: boolean): boolean {
  const { owedMs, gap } = input;
  // Until its first result after a gap, an input has no series at all.
  const lagMs = isLate || owedMs === gap?.toMs ? 0 : INPUT_LAG_MS;
  // Only earlier times count, so groups that read each other never both wait.
  return owedMs < timeMs - lagMs && owedMs - input.plan.offsetMs <= timeMs - plan.offsetMs;
}

/** A shorter gap in a recorded series is harmless, because the query lookback bridges it. */
function bridgedMs({ lookbackMs }: GroupPlan): number {
  return Math.min(2 * 60_000, lookbackMs / 2);
}
