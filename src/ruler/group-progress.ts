/** What a next owner and the readers of a group's rules are told of its progress. */
import type { Clock } from "../base/clock.ts";
import type { GroupProgress } from "../rpc/ruler.ts";
import type { GroupEvaluator } from "./eval/group-evaluator.ts";
import { gapsByName } from "./eval/rule-state.ts";
import { evaluationTimeMs } from "./plan.ts";
import { hasOutage, rulesAhead } from "./rule-progress.ts";
import type { ProgressPlan, Reached } from "./store/state-format.ts";

const OVERDUE_MS = 1_000;

export function reachedOf(
  group: GroupEvaluator,
  { limit, offsetMs = 0, intervalMs, sampleMs }: ProgressPlan,
  times: Pick<Reached, "timeMs" | "alertsMs">,
): Reached {
  const { rules } = group;
  const [isInOutage, ahead] = [hasOutage(rules), rulesAhead(group, times.timeMs)];
  const hasAlerts = intervalMs !== undefined && rules.some(({ rule }) => rule.kind === "alert");
  return {
    ...times,
    limit,
    offsetMs,
    sampleMs,
    gaps: gapsByName(rules),
    ...(rules.some(({ gaps }) => gaps.missed) && { missed: missedSpans(group) }),
    ...(hasAlerts && { intervalMs }),
    ...(isInOutage && { isInOutage }),
    ...(ahead.length > 0 && { ahead }),
  };
}

function missedSpans({ rules }: GroupEvaluator): Reached["missed"] {
  const all = rules.flatMap(
    ({ rule: { name }, gaps }) => gaps.missed?.map((span) => ({ name, span })) ?? [],
  );
  const equal = Map.groupBy(all, ({ span }) => `${span.fromMs} ${span.toMs} ${span.depth}`);
  return [...equal.values()].flatMap((same) => {
    const names = same.length < rules.length && { names: same.map(({ name }) => name) };
    return same[0] ? { ...same[0].span, ...names } : [];
  });
}

export class ProgressReport {
  readonly #clock: Clock;
  /** Of the last two evaluations, since a pause may have fallen into one. */
  #durationsMs: readonly [number, number] = [0, 0];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  noteEvaluation(durationMs: number): void {
    this.#durationsMs = [this.#durationsMs[1], durationMs];
  }

  /** `names`: only these rules. */
  of(
    { plan, rules }: Pick<GroupEvaluator, "plan" | "rules">,
    doneMs: number,
    names: ReadonlySet<string> | undefined,
  ): GroupProgress {
    const nextMs = evaluationTimeMs(plan, doneMs) + plan.intervalMs;
    const usualMs = Math.min(this.#durationsMs[0], this.#durationsMs[1]);
    // A group that usually keeps up has been held up if it is overdue, as by a pause of the process.
    const overdueMs = 2 * usualMs < plan.intervalMs ? 2 * usualMs + OVERDUE_MS : Infinity;
    return {
      id: plan.stored.id,
      rules: rules
        .filter(({ rule }) => names?.has(rule.name) ?? true)
        .map(({ rule, backlog, gaps, hasFailed, hasInputs }) => {
          const own = backlog.progress(nextMs, this.#clock);
          const isDelayed = own.isDelayed || this.#clock.nowMs() > own.owedMs + overdueMs;
          const missedMs = Math.max(0, gaps.outputMs);
          const slowMs = hasFailed || own.isStuck ? undefined : gaps.slowMs;
          const skippedMs = gaps.leftOutBefore(own.owedMs);
          return {
            name: rule.name,
            missedMs,
            missed: gaps.missed,
            skippedMs,
            slowMs,
            hasInputs,
            ...own,
            isDelayed,
          };
        }),
    };
  }
}
