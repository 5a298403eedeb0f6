/** Decides which evaluations a late group skips, and when it waits for its inputs, the groups whose series it reads. */
import type { Clock } from "../base/clock.ts";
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

/** A group that is still late after this much work skips to the present. */
const WORK_MS_MAX = 60_000;
/** A group that is on time waits only for an input that lags by more than this. */
const INPUT_LAG_MS = 60_000;
/** The most groups through which a gap is passed on. Without a limit, groups that read each other would renew it for ever. */
const DEPTH_MAX = 6;

export class CatchUp {
  /** The last long run of skipped evaluations, from `fromMs` to before `toMs`. */
  gap: Input["gap"];
  readonly #options: CatchUpOptions;
  readonly #clock: Clock;
  #workMs = 0;
  /** When the current wait for inputs began, on the monotonic clock. */
  #waitingSinceMs: number | undefined;
  #waitedMs = 0;
  /** How many groups the cause of the next skip has passed through. It is 0 if the cause is in this group. */
  #depth = 0;

  constructor(options: CatchUpOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
  }

  get isTooSlow(): boolean {
    return this.#workMs > WORK_MS_MAX;
  }

  /** Accounts for the work of an evaluation. `isOnTime` means that the next one is not due yet. */
  noteEvaluation(durationMs: number, isOnTime: boolean): void {
    this.#workMs = isOnTime ? 0 : this.#workMs + durationMs;
    if (isOnTime) this.#waitedMs = 0;
  }

  /** Returns the oldest evaluation time that is still made up. */
  oldestMs(plan: GroupPlan): number {
    const reachMs = this.isTooSlow ? 0 : this.#options.maxCatchUpMs;
    const latestMs = evaluationTimeMs(plan, this.#clock.nowMs());
    return latestMs - Math.floor(reachMs / plan.intervalMs) * plan.intervalMs;
  }

  /** Gives up the group's times from `fromMs` to before `toMs`, and adjusts its alerts. */
  skip(
    { plan, rules }: Pick<GroupEvaluator, "plan" | "rules">,
    fromMs: number,
    toMs: number,
  ): void {
    const nowMs = this.#clock.nowMs();
    const isLong = this.#noteGap(plan, fromMs, toMs);
    // After a long gap, alerting rules skip the times in which recorded series start again.
    const settledMs = Math.min(toMs + plan.lookbackMs, evaluationTimeMs(plan, nowMs));
    for (const one of rules) {
      if (one.rule.kind !== "alert") continue;
      if (isLong) one.doneMs = Math.max(one.doneMs, settledMs - 1);
      const isExpired = nowMs - one.alertsAtMs > alertsLastMs(plan, this.#options);
      // A downtime does not count towards `for`. A slow group is not down: its alerts must still come to fire.
      const downMs = this.isTooSlow ? 0 : toMs - Math.max(fromMs, one.alertsAtMs + plan.intervalMs);
      one.alerts = mapAlerts(one.alerts, (alert) => {
        if (isExpired) return undefined;
        const isMoved = downMs > 0 && alert.firedAtMs === undefined;
        return isMoved ? { ...alert, activeAtMs: alert.activeAtMs + downMs } : alert;
      });
    }
  }

  /** Returns whether the gap is too long for the lookback. */
  #noteGap(plan: GroupPlan, fromMs: number, toMs: number): boolean {
    const startMs = this.gap?.toMs === fromMs ? this.gap.fromMs : fromMs;
    const depth = this.#depth;
    this.#depth = 0;
    if (toMs - startMs < bridgedMs(plan)) return false;
    this.gap = { fromMs: startMs, toMs, depth };
    return true;
  }

  /** Returns the first time from `timeMs` on that reads no gap of an input, where the result would be empty or partial. */
  afterGaps(inputs: readonly Input[], plan: GroupPlan, timeMs: number): number {
    const nowMs = this.#clock.nowMs();
    let firstMs = timeMs;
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
      firstMs = Math.max(firstMs, nextTimeMs(plan, lastMs));
      this.#depth = Math.max(this.#depth, gap.depth + 1);
    }
    return firstMs;
  }

  /** Reports whether the evaluation at `timeMs` must wait for a result that an input has not written yet. */
  waitsFor(inputs: readonly Input[], plan: GroupPlan, timeMs: number, isLate: boolean): boolean {
    const nowMs = this.#clock.monotonicMs();
    this.#waitedMs += nowMs - (this.#waitingSinceMs ?? nowMs);
    // Only earlier times count, so groups that read each other never both wait.
    const isBehind = ({ owedMs, gap, plan: { offsetMs } }: Input): boolean => {
      // Until its first result after a gap, an input has no series at all.
      const lagMs = isLate || owedMs === gap?.toMs ? 0 : INPUT_LAG_MS;
      return owedMs < timeMs - lagMs && owedMs - offsetMs <= timeMs - plan.offsetMs;
    };
    // The limit allows for an input that first waits for senders and then uses its whole catch-up budget.
    const waits =
      this.#waitedMs < this.#options.forGracePeriodMs + WORK_MS_MAX && inputs.some(isBehind);
    this.#waitingSinceMs = waits ? nowMs : undefined;
    return waits;
  }

  /** Restarts the wait for inputs after an outage, which has held them up too. */
  interruptWait(): void {
    this.#waitedMs = 0;
    this.#waitingSinceMs = undefined;
  }
}

/** A shorter gap in a recorded series is harmless, because the query lookback bridges it. */
function bridgedMs({ lookbackMs }: GroupPlan): number {
  return Math.min(2 * 60_000, lookbackMs / 2);
}
