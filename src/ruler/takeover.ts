/** Where a group continues, by the state that its last owner has left (docs/ruler-failures.md). */
import { unseenMs } from "./eval/backlog.ts";
import type { GroupEvaluator } from "./eval/group-evaluator.ts";
import { mergeStored } from "./eval/provisional-run.ts";
import { RuleState } from "./eval/rule-state.ts";
import { restoreAlerts, restoreProvisional } from "./eval/stored-alerts.ts";
import { evaluationTimeMs, type FormerSchedule, type GroupPlan, phaseOf } from "./plan.ts";
import type { RunnerOptions } from "./runner-types.ts";
import { REWRITE_MS } from "./shared-alerts.ts";
import type { Found } from "./state-reader.ts";
import { CLOCK_BEHIND_MS_MAX } from "./store/progress-order.ts";
import type { Progress, ProgressPlan, Reached } from "./store/state-format.ts";
import { FLUSH_MS, OUTAGE_MS } from "./store/state-store.ts";

export interface Times {
  readonly nowMs: number;
  /** When this ruler got the group. */
  readonly ownedMs: number;
}

/** Recording rules alone have alert state only in a write outage, which holds their progress back. */
export function mayHaveAlertState(plan: GroupPlan, progress: Progress, nowMs: number): boolean {
  const reachedMs = progress.get(plan.stored.id)?.timeMs;
  const progressMs = reachedMs && evaluationTimeMs(plan, reachedMs);
  const isBehind = nowMs - (progressMs ?? Infinity) > plan.intervalMs + OUTAGE_MS;
  return isBehind || plan.rules.some(({ kind }) => kind === "alert");
}

/** Whether a hand-over does not explain the time since the evaluation at `doneMs`. */
export function isDowntime(plan: GroupPlan, doneMs: number, ownedMs: number): boolean {
  return ownedMs - doneMs - plan.intervalMs > plan.offsetMs + OUTAGE_MS;
}

/** Gives the rules the stored state. Returns the time after which they continue, if the group has run before. */
export function takeOver(
  evaluator: Pick<GroupEvaluator, "plan" | "rules" | "alertsLastMs">,
  { progress, alerts, whole }: Found,
  { nowMs, ownedMs }: Times,
  { forOutageToleranceMs, forGracePeriodMs }: RunnerOptions,
): number | undefined {
  const { plan } = evaluator;
  const reached = progress.get(plan.stored.id);
  const reachedMs = reached?.timeMs;
  let progressMs = reachedMs && evaluationTimeMs(plan, reachedMs);
  const storedMs = alerts?.evaluatedAtMs ?? -Infinity;
  const storedIntervalMs = Math.max(alerts?.intervalMs ?? 0, plan.intervalMs);
  if (storedIntervalMs > plan.intervalMs && (reachedMs ?? storedMs) >= storedMs) {
    // The interval was shortened. Nothing was missed before the next time of the old schedule.
    const idleMs = evaluationTimeMs(plan, Math.min(nowMs, storedMs + storedIntervalMs - 1));
    progressMs = Math.max(progressMs ?? idleMs, idleMs);
  }
  const knownMs = Math.max(progressMs ?? -Infinity, storedMs);
  if (knownMs === -Infinity) return undefined;
  // Alerts from the future are those of the progress if their writer has gone on with a corrected clock.
  const hasGoneOn = reached?.alertsMs === storedMs && reached.isInOutage !== true;
  const correctedMs = hasGoneOn ? Math.min(nowMs, progressMs ?? nowMs) : nowMs;
  const lastMs = knownMs > nowMs + CLOCK_BEHIND_MS_MAX ? correctedMs : knownMs;
  const outageMs = nowMs - lastMs - plan.intervalMs;
  const isCurrent =
    outageMs <= forOutageToleranceMs && lastMs - storedMs <= REWRITE_MS + storedIntervalMs;
  // Some rules may be further back than the alerts.
  const doneMs = Math.min(progressMs ?? lastMs, lastMs);
  for (const one of evaluator.rules) one.rewind();
  // Without stored alerts, the series ALERTS_FOR_STATE has the last word.
  // The late write of a paused or cut-off ruler may have replaced newer ones.
  const isReplaced = isCurrent && storedMs < Math.min(lastMs, reached?.alertsMs ?? -Infinity);
  if (isCurrent)
    restoreAlerts(evaluator.rules, alerts, isReplaced ? storedMs : lastMs, evaluator.alertsLastMs);
  for (const one of evaluator.rules.filter(({ rule }) => isReplaced && rule.kind === "alert")) {
    one.backlog.owedMs = evaluationTimeMs(plan, storedMs) + plan.intervalMs;
    one.recallSinceMs = storedMs;
  }
  const oldestMs = nowMs - evaluator.alertsLastMs;
  restoreProvisional(evaluator.rules, alerts, { oldestMs, latestMs: nowMs });
  // Senders may not have delivered either. Rules would take the samples that they hold for absent.
  const sinceMs = doneMs + plan.intervalMs;
  const isOutage = isDowntime(plan, doneMs, ownedMs);
  // If a ruler has run the group without the outage meanwhile, a cut-off one has stored it.
  const soundMs = reached?.isInOutage === true ? -Infinity : (reachedMs ?? -Infinity);
  const isForeign =
    soundMs >= Math.max(alerts?.outage?.sinceMs ?? 0, storedMs - plan.intervalMs - OUTAGE_MS);
  const outage = isCurrent && !isForeign ? alerts?.outage : undefined;
  // Only the stored alerts tell the kind of an outage.
  const isUnknownOutage =
    whole !== undefined && alerts === undefined && reached?.isInOutage === true;
  // Storage may have failed the last owner until just now, and for longer than the offset covers.
  const isHeldUp =
    (reached?.isInOutage ?? reached?.isHeldUp) === true &&
    ownedMs > Math.max(sinceMs, doneMs + plan.offsetMs);
  // The age of the alerts alone says little about an outage.
  const waitsForSenders = (isOutage || isHeldUp) && progress.hasFailed !== true;
  // In a long write outage, progress passes the times that are given up.
  const writtenMs = Math.min(doneMs, outage?.isUnwritable === true ? outage.sinceMs - 1 : doneMs);
  const offsetMs = reached?.offsetMs ?? 0;
  const inherited = {
    timeMs: evaluationTimeMs(plan, writtenMs),
    limit: reached?.limit ?? plan.limit,
    sampleTimes: reached && {
      storedMs: reached.sampleMs ?? reached.timeMs - offsetMs,
      latestMs: nowMs - offsetMs,
    },
  };
  // A gap that a wrong clock has put into the future would hold alerts until then.
  const gaps = reached?.gaps.filter(({ missedMs }) => missedMs <= nowMs + CLOCK_BEHIND_MS_MAX);
  const missed =
    reached?.missed?.filter(({ toMs }) => toMs - plan.intervalMs <= nowMs + CLOCK_BEHIND_MS_MAX) ??
    [];
  const gapOf = new Map(gaps?.map(({ name, missedMs }) => [name, missedMs]));
  const formerSchedule = reached && formerScheduleOf(plan, reached);
  const isOwing = isOutage || reached?.isInOutage === true;
  const shorterMs = isOwing ? offsetMs - plan.offsetMs : 0;
  for (const one of evaluator.rules) {
    one.inherited = inherited;
    one.formerSchedule = formerSchedule;
    if (shorterMs > 0 && one.rule.kind === "record") {
      one.inherited = { ...inherited, timeMs: inherited.timeMs - shorterMs };
      one.backlog.owedMs = sinceMs;
      one.keepOwedSamples(plan, shorterMs);
    }
    const missedMs = gapOf.get(one.rule.name) ?? gapOf.get(undefined) ?? -Infinity;
    const spans = missed.filter(({ names }) => names?.includes(one.rule.name) ?? true);
    one.gaps.takeOver(evaluationTimeMs(plan, doneMs) + plan.intervalMs, missedMs, spans);
    // If writes have recovered, only the wait for senders is left.
    const isUnwritable = outage?.isUnwritable === true || one.backlog.outage?.kind === "unwritable";
    const kind = isUnwritable ? "unwritable" : "unreadable";
    // A provisional run holds its alerts instead, but cannot record a time twice.
    const waits = waitsForSenders && (whole === undefined || one.rule.kind === "record");
    if (outage !== undefined || waits)
      one.backlog.inherit(kind, outage?.sinceMs ?? sinceMs, nowMs + forGracePeriodMs);
    if (outage !== undefined || (waits && isHeldUp))
      one.backlog.unseenMs = unseenMs(plan.intervalMs);
    // Writes may still fail after the wait, so empty results are a gap until one succeeds.
    if (waits && isUnknownOutage) one.backlog.unwritableSinceMs ??= sinceMs;
  }
  return doneMs;
}

function formerScheduleOf(
  plan: GroupPlan,
  { timeMs, intervalMs = plan.intervalMs, offsetMs = 0 }: Reached,
): FormerSchedule | undefined {
  if (intervalMs === plan.intervalMs && offsetMs === plan.offsetMs) return undefined;
  const untilMs = timeMs + intervalMs + FLUSH_MS;
  return { intervalMs, phaseMs: phaseOf(plan.stored, intervalMs), offsetMs, untilMs };
}

/**
 * Assumes the worst of what could not be read: an outage or a gap up to now. Returns the time after
 * which the rules continue. `knownMs`: that of `takeOver`.
 */
export function allowForUnread(
  { plan, rules }: GroupEvaluator,
  { progress, alerts, whole }: Found,
  { nowMs, ownedMs }: Times,
  knownMs: number | undefined,
): number {
  const isUnknown = knownMs === undefined && progress.isPartial === true;
  // A head may refuse samples before its last, so a hand-over is recorded now or never.
  const doneMs = knownMs ?? (progress.hasFailed === true ? ownedMs - OUTAGE_MS : ownedMs);
  const lastMs = evaluationTimeMs(plan, ownedMs);
  for (const one of rules) {
    if (whole !== undefined) one.run = { hasStored: alerts !== undefined, unreturned: new Set() };
    // Readers must not take what is missing for absent.
    if (isUnknown || progress.hasFailed === true) one.gaps.assumedMs = lastMs;
    if (whole === undefined || one.rule.kind !== "alert") continue;
    one.gaps.lackInput(nowMs);
    if (alerts !== undefined) continue;
    one.adoption = { firstMs: Infinity, isProvisional: true };
    // Repeating a time before the last without its alerts would revive those that have ended since.
    one.alertsAtMs = lastMs - plan.intervalMs;
  }
  return doneMs;
}

/** Notes which times the last owner may have recorded without storing it. `offsetMs`: that of its progress. */
export function allowForRepeats(
  { plan, rules, writer }: GroupEvaluator,
  { nowMs, doneMs }: { readonly nowMs: number; readonly doneMs: number },
  { offsetMs = 0 }: ProgressPlan,
  mayHaveRun: boolean,
): void {
  // A last owner whose clock was ahead may have recorded times that have yet to come.
  const untilMs = doneMs > nowMs ? doneMs + plan.intervalMs + FLUSH_MS : nowMs;
  const recordedMs = evaluationTimeMs(plan, untilMs);
  // With a longer offset, later evaluations come to the same sample times.
  const longerMs = Math.max(0, plan.offsetMs - offsetMs);
  for (const one of rules) one.repeatsUntilMs = recordedMs + longerMs;
  // It may have had any offset.
  if (mayHaveRun) writer.earlierUntilMs = Math.max(recordedMs, nowMs);
}

/**
 * Ends a provisional run that has come to `doneMs`. Returns what `takeOver` does.
 *
 * A time that a rule has evaluated is never evaluated again: rules and data may have changed since,
 * and ingesters would overwrite the samples. So only a rule that has evaluated nothing goes back.
 */
export function endProvisionalRun(
  evaluator: GroupEvaluator,
  found: Found,
  times: Times & { readonly doneMs: number },
  options: RunnerOptions,
): number | undefined {
  const { plan, rules, alertsLastMs } = evaluator;
  const { intervalMs } = plan;
  const restored = rules.map((one) =>
    one.run !== undefined && one.run.firstMs === undefined ? one : new RuleState(one.rule),
  );
  const knownMs = takeOver({ plan, rules: restored, alertsLastMs }, found, times, options);
  for (const [at, one] of rules.entries()) {
    const [{ run }, stored] = [one, restored[at]];
    one.run = undefined;
    if (knownMs === undefined || run === undefined || stored === undefined) continue;
    if (run.firstMs === undefined) {
      const reachMs = Math.floor(options.maxCatchUpMs / intervalMs) * intervalMs;
      const nextMs = evaluationTimeMs(plan, knownMs) + intervalMs;
      const firstMs = Math.max(nextMs, evaluationTimeMs(plan, times.nowMs) - reachMs);
      if (firstMs > nextMs) skipDowntime(evaluator, one, nextMs, firstMs - intervalMs);
      if (firstMs <= times.doneMs) one.backlog.owedMs ??= firstMs;
      continue;
    }
    if (run.hasStored || found.alerts === undefined) continue;
    // A rule with nothing to write does not notice a write outage, and senders need time after one.
    const { outage } = stored.backlog;
    const graceMs = outage?.kind === "unwritable" ? options.forGracePeriodMs : 0;
    const mayLast = outage !== undefined && times.nowMs < evaluator.writer.firstWriteMs + graceMs;
    if (mayLast) {
      const kind = one.backlog.outage?.kind === "unwritable" ? "unwritable" : outage.kind;
      one.backlog.inherit(kind, outage.sinceMs, times.nowMs + options.forGracePeriodMs);
    }
    if (one.rule.kind !== "alert") continue;
    const isDown = isDowntime(plan, stored.alertsAtMs, run.firstMs);
    const downtimeMs = isDown ? run.firstMs - intervalMs - stored.alertsAtMs : 0;
    const hiddenUntilMs = outage?.kind === "unwritable" ? evaluator.writer.firstWriteMs : -Infinity;
    mergeStored(one, run, stored, { downtimeMs, mayLackSamples: mayLast, hiddenUntilMs });
  }
  return knownMs;
}

function skipDowntime(
  evaluator: GroupEvaluator,
  state: RuleState,
  firstMs: number,
  lastMs: number,
): void {
  evaluator.giveUp(state, firstMs, lastMs, "old");
  state.skip(lastMs + evaluator.plan.intervalMs - firstMs, lastMs);
}
