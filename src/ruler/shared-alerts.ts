/**
 * The alerts of one group in the bucket, which all rulers that run the group share.
 *
 * A ruler stores a change before it sends it. So one whose alerts are not from a complete evaluation
 * of the latest time reads the stored ones before it sends or stores, and takes those that are newer.
 * It need not know why it is behind, or whether another ruler exists.
 */
import { maxOf } from "../base/arrays.ts";
import type { GroupEvaluator } from "./eval/group-evaluator.ts";
import type { RuleState } from "./eval/rule-state.ts";
import { SentMarks } from "./eval/sent-marks.ts";
import { alertStateOf, takeNewerAlerts } from "./eval/stored-alerts.ts";
import { evaluationTimeMs } from "./plan.ts";
import type { RunnerDependencies } from "./runner-types.ts";
import { CLOCK_BEHIND_MS_MAX } from "./store/progress-order.ts";
import type { AlertState, Progress } from "./store/state-format.ts";
import type { StoredAlerts } from "./store/state-store.ts";
import { successorProgressMs } from "./successor.ts";

/** Rewriting unchanged alerts repairs what an earlier owner's late write has replaced. */
export const REWRITE_MS: number = 5 * 60_000;
/** A notification waits for the read. */
const REFRESH_TIMEOUT_MS = 5_000;
/** Another ruler evaluates at the same times. Reading as it stores, this one could send the older alert last. */
const REPEAT_DELAY_MS = 2_000;
export const REFRESH_MS_MAX: number = REPEAT_DELAY_MS + REFRESH_TIMEOUT_MS;
/**
 * After a refresh or a failed write, the next waits this many times as long as that one took. Or a
 * bucket that hangs would make a group with a short interval miss evaluations.
 */
const BACKOFF = 4;

type Dependencies = Pick<RunnerDependencies, "state" | "clock" | "io">;

export class SharedAlerts {
  /** The time of the alerts that this ruler, or else the last owner, last wrote. Undefined: there are none. */
  writtenMs: number | undefined;
  readonly #evaluator: GroupEvaluator;
  readonly #deps: Dependencies;
  readonly #signal: AbortSignal;
  readonly #marks: SentMarks;
  #stored = { version: "", atMs: -Infinity, hasAlerts: false };
  /** The times of the object that was last read or written here. Undefined: none was. */
  #knownTimes: string | undefined;
  /** The evaluation time and alerts of the last refresh. Nothing more is due until one changes. */
  #refreshed = { timeMs: -Infinity, version: "" };
  /** All three on the monotonic clock. */
  #hadAlertsAtMs = -Infinity;
  #storeAtMs = -Infinity;
  #refreshAtMs = -Infinity;
  /** When it last took another ruler's alerts, and their time. */
  #taken = { monotonicMs: -Infinity, evaluatedAtMs: -Infinity };
  #successorMs = -Infinity;

  constructor(evaluator: GroupEvaluator, deps: Dependencies, signal: AbortSignal) {
    this.#evaluator = evaluator;
    this.#deps = deps;
    this.#signal = signal;
    this.#marks = new SentMarks(deps.io);
  }

  /**
   * Another ruler has stored newer alerts lately, and this one has had no complete evaluation since.
   * It then stores nothing: the other may write between its read and its write.
   */
  get isFollowing(): boolean {
    const { plan, rules } = this.#evaluator;
    const ageMs = this.#deps.clock.monotonicMs() - this.#taken.monotonicMs;
    if (ageMs > REWRITE_MS + 2 * plan.intervalMs) return false;
    return rules.every(({ completeAtMs }) => completeAtMs <= this.#taken.evaluatedAtMs);
  }

  /** The group has been created again, so a next owner reads another object than this ruler writes, until that is too old. */
  get hasSuccessor(): boolean {
    return this.#deps.clock.nowMs() - this.#successorMs <= this.#evaluator.alertsLastMs;
  }

  continueFrom(progress: Progress): void {
    const { id } = this.#evaluator.plan.stored;
    this.writtenMs ??= progress.get(id)?.alertsMs;
    this.#successorMs = successorProgressMs(progress, id);
  }

  /** What the last owner has left. Undefined: the read failed. */
  async read(): Promise<StoredAlerts | undefined> {
    const { state, clock } = this.#deps;
    const { stored, rules } = this.#evaluator.plan;
    const read = await state.readAlerts(stored.id, this.#signal);
    if (read === undefined) return undefined;
    this.#stored.hasAlerts = read.exists;
    this.#knownTimes = timesOf(read.state);
    // A cut-off ruler may have missed the deletion, and still have the old group's alerts.
    const isRecreated = state.wasRemoved(stored.id) && rules.some(({ kind }) => kind === "alert");
    if (isRecreated || read.state?.rules.length) this.#hadAlertsAtMs = clock.monotonicMs();
    return read;
  }

  /**
   * To be awaited before alerts are sent or stored. If the bucket fails, outdated alerts are better
   * than none. False: the read is put off, and repeats must wait for it. No alert expires in that
   * time, which is at most the backoff and an interval. `isOutdated`: the last read no longer counts.
   */
  async refresh(isOutdated = false): Promise<boolean> {
    const { clock, state } = this.#deps;
    const evaluator = this.#evaluator;
    const timeMs = evaluationTimeMs(evaluator.plan, clock.nowMs());
    // A rule that fails by itself sends nothing, and stays behind on every ruler.
    const isBehind = ({ rule, isNotifying, completeAtMs }: RuleState): boolean =>
      rule.kind === "alert" && isNotifying && completeAtMs < timeMs;
    if (!evaluator.rules.some(isBehind)) return true;
    const version = evaluator.alertsVersion;
    const isUnchanged = !isOutdated && version === this.#refreshed.version;
    if (isUnchanged && timeMs === this.#refreshed.timeMs) return true;
    if (clock.monotonicMs() < this.#refreshAtMs) return false;
    // A change of its own is not delayed, unless another ruler is known to send it.
    const mayBeCutOff = evaluator.rules.some(({ backlog }) => backlog.outage !== undefined);
    if (this.isFollowing || (isUnchanged && mayBeCutOff))
      await this.#sleep(Math.min(REPEAT_DELAY_MS, evaluator.plan.intervalMs / 4));
    const startMs = clock.monotonicMs();
    const read = await state.readAlerts(evaluator.plan.stored.id, this.#signal, REFRESH_TIMEOUT_MS);
    // It takes longer than the timeout if the process is paused.
    const tookMs = Math.min(clock.monotonicMs() - startMs, REFRESH_TIMEOUT_MS);
    this.#refreshAtMs = clock.monotonicMs() + BACKOFF * tookMs;
    this.#refreshed = { timeMs, version };
    if (read?.state !== undefined) this.#take(read.state);
    return true;
  }

  #sleep(delayMs: number): Promise<void> {
    if (this.#signal.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel();
        this.#signal.removeEventListener("abort", end);
        resolve();
      };
      const timer = this.#deps.clock.after(delayMs, end);
      this.#signal.addEventListener("abort", end);
    });
  }

  #take(state: AlertState): void {
    const times = timesOf(state);
    if (times === this.#knownTimes) return;
    this.#knownTimes = times;
    this.#stored.hasAlerts = true;
    const { clock } = this.#deps;
    this.#hadAlertsAtMs = clock.monotonicMs();
    const { plan, rules, alertsLastMs } = this.#evaluator;
    const nowMs = clock.nowMs();
    // This ruler must not wait for the time of a clock that is far ahead.
    const isFar = state.evaluatedAtMs > nowMs + CLOCK_BEHIND_MS_MAX;
    const latestMs = isFar ? evaluationTimeMs(plan, nowMs) : state.evaluatedAtMs;
    if (!takeNewerAlerts(rules, state, { oldestMs: nowMs - alertsLastMs, latestMs })) return;
    this.#taken = { monotonicMs: clock.monotonicMs(), evaluatedAtMs: latestMs };
  }

  /** To be awaited before alerts are sent that are not stored for a next owner. */
  async markSent(): Promise<void> {
    const { plan, rules } = this.#evaluator;
    if (!this.#signal.aborted) await this.#marks.write(plan, rules, this.hasSuccessor);
  }

  /** Whether the bucket has the alerts as they are. */
  async store(progressMs: number): Promise<boolean> {
    const { alertsVersion, alertsLastMs, plan, rules, behind } = this.#evaluator;
    // The latest, so that a next owner repeats no time with the alerts of a later one, and does
    // not take alerts that are far behind the progress for outdated.
    const timeMs = Math.max(progressMs, maxOf(rules.map(({ alertsAtMs }) => alertsAtMs)));
    // A rule that has caught up must not stay stored with its old time.
    const behindOf = (one: RuleState) => [one.alertsAtMs < timeMs, one.provisional !== undefined];
    const version = `${alertsVersion}/${rules.map(behindOf).join()}`;
    const before = this.#stored;
    // A time from before the clock was set back would make a next owner skip evaluations once it comes near. Until then
    // it stays: if the new time is the wrong one, that owner would drop the alerts as too old.
    const aheadMs = before.atMs - timeMs;
    const isDue =
      -aheadMs >= REWRITE_MS ||
      (aheadMs > CLOCK_BEHIND_MS_MAX && aheadMs < Math.max(REWRITE_MS, alertsLastMs / 2));
    if (version === before.version && !isDue) return true;
    const { clock } = this.#deps;
    const startMs = clock.monotonicMs();
    if (startMs < this.#storeAtMs) return false;
    const state = { ...alertStateOf(rules, timeMs), intervalMs: plan.intervalMs };
    const all = state.rules.flatMap((one) => [one, one.provisional ?? one]);
    if (all.some(({ alerts }) => alerts.length > 0)) this.#hadAlertsAtMs = startMs;
    const isKept =
      // A missing object does not tell a cut-off ruler that the alerts which it repeats have ended.
      startMs - this.#hadAlertsAtMs <= alertsLastMs + REWRITE_MS ||
      // While progress is held back, only this time keeps a next owner from repeating ended alerts.
      (before.hasAlerts && (behind.length > 0 || state.outage !== undefined)) ||
      state.outage?.isUnwritable === true ||
      // A next owner would take the gap for a new one, and start no alert in the times that it makes up.
      state.rules.some(({ gapMetAtMs }) => gapMetAtMs !== undefined);
    const alerts = isKept ? state : undefined;
    if (alerts !== undefined || before.hasAlerts) {
      // A write that fails may still have happened.
      this.#stored = { ...before, version: "", atMs: timeMs, hasAlerts: true };
      if (!(await this.#deps.state.writeAlerts(plan.stored.id, alerts, this.#signal))) {
        this.#storeAtMs = clock.monotonicMs() + BACKOFF * (clock.monotonicMs() - startMs);
        this.#refreshed.version = "";
        return false;
      }
      this.#knownTimes = timesOf(alerts);
    }
    this.writtenMs = alerts?.evaluatedAtMs;
    this.#stored = { version, atMs: timeMs, hasAlerts: alerts !== undefined };
    this.#marks.clear();
    return true;
  }
}

function timesOf(state: AlertState | undefined): string {
  const rules = state?.rules.map(({ evaluatedAtMs, completeAtMs }) => [
    evaluatedAtMs,
    completeAtMs,
  ]);
  return JSON.stringify([state?.evaluatedAtMs, rules]);
}
