/** The counts and log lines of a running group. */
import type { RuleState } from "./eval/rule-state.ts";
import { type GroupCounts, newGroupCounts } from "./metrics.ts";
import type { GroupPlan } from "./plan.ts";
import type { RunnerDependencies } from "./runner-types.ts";

type Dependencies = Pick<RunnerDependencies, "logger" | "metrics">;

/** Half an hour at an interval of a second. */
const MISSED_KEPT = 2048;

export class GroupReport {
  readonly counts: GroupCounts = newGroupCounts();
  readonly #deps: Dependencies;
  readonly #names: Readonly<Record<"tenant" | "namespace" | "group", string>>;
  readonly #loggedErrors = new WeakSet<RuleState>();
  /** The last time that was counted, so that the rules of a group count it once. */
  #lateMs = -Infinity;
  /** Likewise. A rule that has waited may miss earlier times than the others. */
  #missed: Set<number> | undefined;

  constructor({ stored: { tenant, namespace, name } }: GroupPlan, deps: Dependencies) {
    this.#deps = deps;
    this.#names = { tenant, namespace, group: name };
  }

  onClockSetBack(): void {
    this.#lateMs = -Infinity;
    this.#missed = undefined;
  }

  onMissed(missed: number, message: string): void {
    this.counts.missed += missed;
    this.#deps.logger.warn({ ...this.#names, missed }, message);
  }

  onBehind(timeMs: number, how: "late" | "missed", intervalMs: number): void {
    if (how === "late") {
      if (timeMs > this.#lateMs) this.counts.late++;
      this.#lateMs = Math.max(this.#lateMs, timeMs);
      return;
    }
    const missed = (this.#missed ??= new Set());
    if (missed.has(timeMs)) return;
    if (missed.size >= MISSED_KEPT) missed.delete(missed.values().next().value as number);
    missed.add(timeMs);
    this.counts.missed++;
    if (!missed.has(timeMs - intervalMs)) {
      const fields = { ...this.#names, from: new Date(timeMs).toISOString() };
      this.#deps.logger.warn(
        fields,
        "a rule misses evaluations: storage fails it, or it or its input cannot catch up",
      );
    }
  }

  onRule(state: RuleState, failure: "user" | "operator" | undefined): void {
    const { metrics, logger } = this.#deps;
    const { last, rule } = state;
    this.counts.evaluations++;
    metrics.ruleDuration.observe({ user: this.#names.tenant }, (last?.durationMs ?? 0) / 1000);
    if (failure === undefined) return void this.#loggedErrors.delete(state);
    this.counts.failures[failure]++;
    // Once until it recovers; the API has the latest error.
    if (this.#loggedErrors.has(state)) return;
    this.#loggedErrors.add(state);
    logger.warn({ ...this.#names, rule: rule.name, error: last?.error }, "rule evaluation failed");
  }
}
