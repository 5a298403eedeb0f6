/** Follows, by its stored progress, another ruler that runs the same group, as in a partition. */
import type { RuleState } from "./eval/rule-state.ts";
import { CLOCK_BEHIND_MS_MAX } from "./store/state-store.ts";

export class Rival {
  #reachedMs = -Infinity;
  /** A fast clock may have left this time long ago. Only a different one shows a ruler at work. */
  #futureMs: number | undefined;

  get isActive(): boolean {
    return this.#reachedMs > -Infinity;
  }

  /** Whether the rival has newer alerts. Those of this rule are then neither sent nor stored. */
  outdates({ rule, isNotifying, alertsAtMs }: RuleState): boolean {
    // A rule that fails by itself stays behind on every ruler.
    return rule.kind === "alert" && isNotifying && alertsAtMs < this.#reachedMs;
  }

  /**
   * `reachedMs`: the stored progress, if it is beyond the runner's own. `periodMs`: how often alerts
   * are sent. Returns whether the rival has stopped and the group must restart from its state.
   */
  observe(
    reachedMs: number | undefined,
    rules: readonly RuleState[],
    nowMs: number,
    periodMs: number,
  ): boolean {
    // What it has sent is valid for at least three periods after its last evaluation.
    const silenceMs = 2 * periodMs;
    // Older progress also advances when a failing rule gives evaluations up.
    const oldestMs = nowMs - Math.max(silenceMs, CLOCK_BEHIND_MS_MAX);
    const newestMs = nowMs + CLOCK_BEHIND_MS_MAX;
    if (reachedMs !== undefined && reachedMs >= oldestMs && reachedMs <= newestMs) {
      if (reachedMs > nowMs) this.#futureMs ??= reachedMs;
      if (reachedMs !== this.#futureMs) this.#reachedMs = Math.max(this.#reachedMs, reachedMs);
    }
    if (this.#reachedMs > nowMs - silenceMs && this.#reachedMs <= newestMs) return false;
    // A restart would revive the alerts that such a rule has ended since.
    const isAhead = ({ alertsAtMs, heldSinceMs }: RuleState): boolean =>
      alertsAtMs > this.#reachedMs && heldSinceMs === undefined;
    const isOutdated = rules.some((state) => this.outdates(state)) && !rules.some(isAhead);
    // If the bucket cannot be read, outdated alerts are better than none.
    if (reachedMs !== undefined && isOutdated) return true;
    this.#reachedMs = -Infinity;
    return false;
  }
}
