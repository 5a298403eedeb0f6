/**
 * A group's progress is that of its slowest rule. The rules that are well ahead of it store their own, so that a next owner neither
 * repeats their evaluations nor lets them wait for an outage that they did not have.
 */
import { minOf } from "../base/arrays.ts";
import { hashText } from "../ring/hash-text.ts";
import type { GroupEvaluator } from "./eval/group-evaluator.ts";
import { RuleState, ruleKey } from "./eval/rule-state.ts";
import { outageOf } from "./eval/stored-alerts.ts";
import { evaluationTimeMs, type GroupPlan } from "./plan.ts";
import type { RunnerOptions } from "./runner-types.ts";
import type { Found } from "./state-reader.ts";
import { CLOCK_BEHIND_MS_MAX } from "./store/progress-order.ts";
import type { Reached, RuleAhead } from "./store/state-format.ts";
import { OUTAGE_MS } from "./store/state-store.ts";
import { type Times, takeOver } from "./takeover.ts";

type Group = Pick<GroupEvaluator, "plan" | "rules" | "alertsLastMs">;

/** On another schedule, a rule continues from its group's progress. */
function hashOf({ rule }: RuleState, { intervalMs, phaseMs, offsetMs, limit }: GroupPlan): number {
  return hashText(`${intervalMs} ${phaseMs} ${offsetMs} ${limit} ${ruleKey(rule)}`);
}

/** Once the alerts of the evaluation at `timeMs` are stored. */
export function noteStored({ plan, rules }: Group, timeMs: number): void {
  for (const one of rules) {
    const { owedMs = Infinity } = one.backlog;
    const doneMs = owedMs > timeMs ? timeMs : evaluationTimeMs(plan, owedMs - 1);
    one.progressMs = one.rule.kind === "alert" ? Math.min(doneMs, one.alertsAtMs) : doneMs;
  }
}

/** `groupMs`: the group's progress. If any rule is ahead, the others have the time 0, which tells them from new ones. */
export function rulesAhead({ plan, rules }: Group, groupMs: number): RuleAhead[] {
  const leastMs = groupMs + OUTAGE_MS;
  if (rules.every(({ progressMs }) => progressMs <= leastMs)) return [];
  // Senders hold the samples of all rules, also of those that have nothing to write.
  const unwritable = rules.filter(({ backlog }) => backlog.unwritableSinceMs !== undefined);
  // A rule that is behind dates the outage from its own backlog.
  const current = unwritable.filter(({ progressMs }) => progressMs > leastMs);
  const witnesses = current.length > 0 ? current : unwritable;
  const sinceMs = minOf(witnesses.map(({ backlog }) => backlog.unwritableSinceMs ?? Infinity));
  const writtenMs = sinceMs === Infinity ? Infinity : evaluationTimeMs(plan, sinceMs - 1);
  return [...Map.groupBy(rules, (one) => hashOf(one, plan))].map(([hash, same]) => {
    const timeMs = Math.min(writtenMs, minOf(same.map(({ progressMs }) => progressMs)));
    const isInOutage = sinceMs < Infinity || hasOutage(same);
    return timeMs > leastMs
      ? { hash, timeMs, ...(isInOutage && { isInOutage }) }
      : { hash, timeMs: 0 };
  });
}

export function hasOutage(rules: readonly RuleState[]): boolean {
  return outageOf(rules) !== undefined || rules.some(({ backlog }) => backlog.isInOutage);
}

/**
 * `takeOver`, for each rule from its own progress. Returns the group's, and that of the rules that are furthest. The others owe the
 * evaluations in between.
 */
export function takeOverRules(
  group: Group,
  found: Found,
  times: Times,
  options: RunnerOptions,
): { knownMs: number | undefined; furthestMs: number | undefined } {
  const { plan, rules, alertsLastMs } = group;
  const reached = found.whole === undefined ? found.progress.get(plan.stored.id) : undefined;
  const ahead = findAhead(group, reached?.ahead ?? [], times.nowMs, options);
  const aheadOf = (one: RuleState): RuleAhead | undefined => ahead.get(one);
  const restore = (some: readonly RuleState[], from: Found): number | undefined => {
    // Stored alerts are matched against the whole list.
    const chosen = new Set(some);
    const all = rules.map((one) => (chosen.has(one) ? one : new RuleState(one.rule)));
    const doneMs = takeOver({ plan, rules: all, alertsLastMs }, from, times, options);
    for (const one of some) one.progressMs = doneMs ?? -Infinity;
    return doneMs;
  };
  const knownMs = restore(
    rules.filter((one) => aheadOf(one) === undefined),
    found,
  );
  if (reached === undefined || knownMs === undefined) return { knownMs, furthestMs: knownMs };
  let furthestMs = knownMs;
  const keyOf = (own?: RuleAhead): string => `${own?.timeMs} ${own?.isInOutage}`;
  for (const some of Map.groupBy(rules, (one) => keyOf(aheadOf(one))).values()) {
    const own = some[0] && aheadOf(some[0]);
    if (own !== undefined)
      furthestMs = Math.max(furthestMs, restore(some, stateOf(plan, found, reached, own)) ?? 0);
  }
  for (const { backlog, progressMs } of rules) {
    const owedMs = evaluationTimeMs(plan, progressMs) + plan.intervalMs;
    if (owedMs <= furthestMs) backlog.owedMs ??= owedMs;
  }
  return { knownMs, furthestMs };
}

function findAhead(
  { plan, rules }: Group,
  stored: readonly RuleAhead[],
  nowMs: number,
  { maxCatchUpMs }: RunnerOptions,
): Map<RuleState, RuleAhead> {
  const ahead = new Map<RuleState, RuleAhead>();
  if (stored.length === 0) return ahead;
  const byHash = new Map(stored.map((one) => [one.hash, one]));
  const entries = rules.map((one) => byHash.get(hashOf(one, plan)));
  const [furthest] = entries.filter((one) => one !== undefined).sort((a, b) => b.timeMs - a.timeMs);
  for (const [at, one] of rules.entries()) {
    // A recording rule with new labels may continue one that is behind. An alerting rule is new.
    const own = entries[at] ?? (one.rule.kind === "alert" ? furthest : undefined);
    if (own && own.timeMs >= nowMs - maxCatchUpMs && own.timeMs <= nowMs + CLOCK_BEHIND_MS_MAX)
      ahead.set(one, own);
  }
  return ahead;
}

/** What the last owner would have stored of a group with only this rule. */
function stateOf(
  { stored, limit, offsetMs }: GroupPlan,
  found: Found,
  { gaps, missed, alertsMs }: Reached,
  { timeMs, isInOutage }: RuleAhead,
): Found {
  const reached = {
    timeMs,
    limit,
    offsetMs,
    gaps,
    missed,
    alertsMs,
    ...(isInOutage && { isInOutage }),
  };
  const { alerts } = found;
  const isAffected = isInOutage ?? alerts?.outage?.isUnwritable;
  let outage = isAffected ? alerts?.outage : undefined;
  // A write outage has not begun before `timeMs` (`rulesAhead`).
  if (isInOutage && outage?.isUnwritable)
    outage = { ...outage, sinceMs: Math.max(outage.sinceMs, timeMs + 1) };
  return {
    ...found,
    progress: new Map([[stored.id, reached]]),
    alerts: alerts && { ...alerts, outage },
  };
}
