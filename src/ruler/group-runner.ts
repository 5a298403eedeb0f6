/**
 * Runs one group while this ruler owns it: each evaluation time once, in order, continuing where
 * the last owner stopped (docs/ruler.md).
 *
 * Progress is recorded only once the alerts of that time are stored, and a new owner reads progress
 * before alerts. So it has the alerts as of where it continues. Repeating an evaluation writes the
 * same samples and sends the same alerts, which is why two owners do no harm.
 *
 * No state is replaced before it has been read. A run without all of it is provisional: once the
 * state can be read, it is merged into what the run has found.
 */
import { maxOf, minOf } from "../base/arrays.ts";
import { every } from "../base/clock.ts";
import type { GroupProgress } from "../rpc/ruler.ts";
import { takeNotifications } from "./due-alerts.ts";
import type { Attempt } from "./eval/attempt.ts";
import { CATCH_UP_BUDGET_MS, GroupEvaluator } from "./eval/group-evaluator.ts";
import type { RuleState } from "./eval/rule-state.ts";
import { ProgressReport, reachedOf } from "./group-progress.ts";
import { GroupReport } from "./group-report.ts";
import { followLastOwner, type OwnerTimes } from "./last-owner.ts";
import type { GroupCounts } from "./metrics.ts";
import { Outbox } from "./outbox.ts";
import { evaluationTimeMs, type GroupPlan, hasSameSchedule, tenantsReadBy } from "./plan.ts";
import { noteStored, takeOverRules } from "./rule-progress.ts";
import type { Publishing, RunnerDependencies, RunnerOptions } from "./runner-types.ts";
import { SharedAlerts } from "./shared-alerts.ts";
import type { Found } from "./state-reader.ts";
import { CLOCK_BEHIND_MS_MAX } from "./store/progress-order.ts";
import type { Progress, ProgressPlan } from "./store/state-format.ts";
import {
  allowForRepeats,
  allowForUnread,
  endProvisionalRun,
  mayHaveAlertState,
} from "./takeover.ts";

/** How long after its time a failed rule is retried while the group's other rules wait. */
const RETRY_BUDGET_MS = 15_000;
const RETRY_MS = 1_000;
/** Old progress is deleted, so a group with a long interval renews its own. */
const RENEW_PROGRESS_MS = 30 * 60_000;
/** A group with a long interval does not wait for its next evaluation to repeat a failed write. */
const STORE_RETRY_MS = 60_000;
/** Timers run on the monotonic clock, and the wall clock may be set meanwhile. */
const SLEEP_MS_MAX = 60_000;

export class GroupRunner {
  readonly evaluator: GroupEvaluator;
  readonly counts: GroupCounts;
  /** Resolves when it has stopped. */
  readonly ended: Promise<void>;
  readonly #options: RunnerOptions;
  readonly #deps: RunnerDependencies;
  readonly #stopped = new AbortController();
  readonly #handedOver = new AbortController();
  readonly #report: GroupReport;
  readonly #progress: ProgressReport;
  readonly #shared: SharedAlerts;
  readonly #outbox: Outbox;
  #plan: GroupPlan;
  /** Everything up to this time has been evaluated, given up, or is in the backlog of a rule. */
  #doneMs: number;
  #behindSinceMs: number | undefined;
  /** On the monotonic clock. */
  #retryStoreAtMs = Infinity;
  /** What a next owner is told. */
  #progressMs = -Infinity;
  #progressPlan: ProgressPlan = { limit: 0 };
  /** The last owner may have evaluated, and sent, up to this time without storing it. */
  #takenOverMs = -Infinity;
  /** Until the first evaluation after a takeover. */
  #isResuming = true;
  /** While it runs without the whole state. `found`: that has been read meanwhile. */
  #provisional: { found?: Found } | undefined;
  #hasReadAlerts = false;
  /** The last time that a removed rule still owed. */
  #abandonedMs = -Infinity;
  #wake: (() => void) | undefined;
  #isRestored = false;
  /** Of a group that has not run before. */
  #createdMs = -Infinity;
  /** The progress with which this ruler got the group. */
  #foundMs = -Infinity;

  constructor(
    plan: GroupPlan,
    progress: Promise<Progress>,
    options: RunnerOptions,
    deps: RunnerDependencies,
  ) {
    this.#plan = plan;
    this.#options = options;
    this.#deps = deps;
    this.#doneMs = deps.clock.nowMs();
    this.#report = new GroupReport(plan, deps);
    this.#progress = new ProgressReport(deps.clock);
    this.counts = this.#report.counts;
    this.evaluator = new GroupEvaluator(plan, {
      ...deps,
      options,
      senderWait: (timeMs) => {
        const wait = deps.writeOutages.waitOf(tenantsReadBy(this.#plan), timeMs, this.#foundMs);
        const waitMs = Math.max(wait.waitMs, deps.senders.waitMs(timeMs, this.#createdMs));
        return { ...wait, waitMs };
      },
      onRule: (state, failure) => {
        this.#report.onRule(state, failure);
        // A stop may come before the evaluation ends.
        if (failure && state.backlog.unseenMs > 0) this.#setProgress(this.#progressMs);
      },
      onBehind: (timeMs, how) => this.#report.onBehind(timeMs, how, this.#plan.intervalMs),
    });
    this.#shared = new SharedAlerts(this.evaluator, deps, this.#stopped.signal);
    this.#outbox = new Outbox(plan.stored.tenant, deps, this.#handedOver.signal, () =>
      this.#repeat(true),
    );
    this.ended = this.#run(progress).catch((error: unknown) => {
      if (!this.#stopped.signal.aborted) throw error;
    });
  }

  get plan(): GroupPlan {
    return this.#plan;
  }

  /** False until it has the alerts of the last owner. */
  get isRestored(): boolean {
    return this.#isRestored;
  }

  /** Whether a next owner would know all that this one does. */
  get hasStoredState(): boolean {
    return this.#retryStoreAtMs === Infinity && this.#provisional === undefined;
  }

  /** The oldest evaluation that a rule has begun or must make up. Infinity: none. */
  get owedMs(): number {
    return minOf(this.evaluator.behind.map(({ backlog }) => backlog.owedMs ?? Infinity));
  }

  get isWaitingForSenders(): boolean {
    const nowMs = this.#deps.clock.monotonicMs();
    return this.evaluator.rules.some(({ backlog }) => backlog.sendersUntilMs > nowMs);
  }

  /** Whether another ruler has evaluated the group further. */
  isOvertaken(progress: Progress): boolean {
    const reachedMs = progress.get(this.#plan.stored.id)?.timeMs ?? -Infinity;
    const ownMs = this.#shared.isFollowing ? -Infinity : Math.min(this.#doneMs, this.owedMs - 1);
    // The progress that it started from may lie between two times of a new schedule.
    const timeMs = evaluationTimeMs(this.evaluator.plan, reachedMs);
    return timeMs !== this.#foundMs && reachedMs > Math.max(ownMs, this.#progressMs);
  }

  /** Applies after the evaluation in progress, and after the times up to the takeover. */
  update(plan: GroupPlan): void {
    this.#plan = plan;
    this.#wake?.();
  }

  stop(): Promise<void> {
    this.#stopped.abort();
    this.#outbox.close();
    this.#wake?.();
    return this.ended;
  }

  /** The next owner sends the alerts, if they are stored. Those queued here could arrive after its newer ones. */
  handOver(): Promise<void> {
    if (this.#retryStoreAtMs === Infinity) this.#handedOver.abort();
    return this.stop();
  }

  /** Undefined until it knows where the last owner stopped. `names`: only these rules. */
  progress(names?: ReadonlySet<string>): GroupProgress | undefined {
    return this.#isRestored ? this.#progress.of(this.evaluator, this.#doneMs, names) : undefined;
  }

  async #run(progress: Promise<Progress>): Promise<void> {
    const { clock, pauses } = this.#deps;
    const { signal } = this.#stopped;
    const [startMs, ownedMs] = [clock.monotonicMs(), clock.nowMs()];
    const readAlerts = async (read: Progress) =>
      mayHaveAlertState(this.evaluator.plan, read, clock.nowMs())
        ? await this.#shared.read()
        : { state: undefined };
    const found = await this.#deps.reader.read(progress, readAlerts, signal);
    signal.throwIfAborted();
    this.counts.restoreMs = clock.monotonicMs() - startMs;
    const hasRun = this.#restore(found, startMs);
    await this.#follow(this.evaluator.rules, found, { doneMs: this.#foundMs, ownedMs });
    if (hasRun) this.#notify();
    else this.#createdMs = ownedMs;
    while (!signal.aborted) {
      await pauses.check();
      if (signal.aborted) return;
      if (this.#provisional?.found !== undefined) {
        await this.#recover(this.#provisional.found, startMs);
        continue;
      }
      const nowMs = clock.nowMs();
      const before = this.evaluator.plan;
      this.#applyPlan(nowMs);
      if (!hasSameSchedule(this.evaluator.plan, before)) {
        await this.#keepingAlertsAlive(this.#storeSchedule());
        continue;
      }
      this.#renewProgress(nowMs);
      const timeMs = this.#nextTimeMs(nowMs);
      const resumeAtMs = minOf(this.evaluator.behind.map(({ backlog }) => backlog.resumeAtMs));
      const resumeInMs = resumeAtMs - clock.monotonicMs();
      const storeInMs = this.#retryStoreAtMs - clock.monotonicMs();
      if (timeMs <= nowMs) await this.#evaluate(timeMs);
      else if (resumeInMs <= 0) await this.#makeUp();
      else if (storeInMs <= 0) await this.#publish(this.#reachedMs);
      else {
        const sleep = this.#sleep(Math.min(timeMs - nowMs, resumeInMs, storeInMs, SLEEP_MS_MAX));
        // The last owner's clock may have been ahead.
        await (this.#doneMs > nowMs ? this.#keepingAlertsAlive(sleep) : sleep);
      }
    }
  }

  /** `startMs`: when it got the group, on the monotonic clock. */
  #timesSince(startMs: number): { nowMs: number; ownedMs: number } {
    const { clock } = this.#deps;
    const nowMs = clock.nowMs();
    return { nowMs, ownedMs: nowMs - Math.ceil(clock.monotonicMs() - startMs) };
  }

  /** Whether the group has run before. */
  #restore(found: Found, startMs: number): boolean {
    const { evaluator } = this;
    const { plan } = evaluator;
    const times = this.#timesSince(startMs);
    const { knownMs, furthestMs } = takeOverRules(evaluator, found, times, this.#options);
    this.#doneMs = allowForUnread(evaluator, found, times, furthestMs);
    this.#foundMs = knownMs ?? this.#doneMs;
    this.#isRestored = true;
    this.#provisional = found.whole && {};
    this.#hasReadAlerts = found.whole === undefined || found.alerts !== undefined;
    void found.whole?.then((whole) => {
      this.#provisional = { found: whole };
      return this.#wake?.();
    });
    this.#continueFrom(found.progress);
    this.#takenOverMs = evaluationTimeMs(plan, times.nowMs);
    const mayHaveRun = knownMs !== undefined || found.whole !== undefined;
    allowForRepeats(evaluator, { ...times, doneMs: this.#doneMs }, this.#progressPlan, mayHaveRun);
    if (knownMs === undefined) this.#setProgress(this.#doneMs);
    else this.#progressMs = knownMs;
    return knownMs !== undefined;
  }

  #continueFrom(progress: Progress): void {
    const { plan } = this.evaluator;
    this.#progressPlan = progress.get(plan.stored.id) ?? plan;
    this.#shared.continueFrom(progress);
  }

  #follow(rules: readonly RuleState[], found: Found, times: OwnerTimes): Promise<void> {
    const { plan, alertsLastMs } = this.evaluator;
    const [{ signal }, onOverdue] = [this.#stopped, (): void => this.#notify()];
    const context = { ...this.#deps, options: this.#options, signal, onOverdue };
    const group = { plan, rules, alertsLastMs };
    return this.#keepingAlertsAlive(followLastOwner(context, group, found, times));
  }

  async #recover(found: Found, startMs: number): Promise<void> {
    const { plan, rules } = this.evaluator;
    const idle = rules.filter(({ run }) => run !== undefined && run.firstMs === undefined);
    const times = { ...this.#timesSince(startMs), doneMs: this.#doneMs };
    const knownMs = endProvisionalRun(this.evaluator, found, times, this.#options);
    this.#provisional = undefined;
    this.#hasReadAlerts = true;
    this.#continueFrom(found.progress);
    this.#takenOverMs = evaluationTimeMs(plan, times.nowMs);
    this.#progressMs = knownMs ?? this.#progressMs;
    // What the run has evaluated is entered once its alerts are stored.
    this.#retryStoreAtMs = this.#deps.clock.monotonicMs();
    if (knownMs !== undefined) await this.#follow(idle, found, { ...times, doneMs: knownMs });
    this.#notify();
  }

  /**
   * The invariant: one definition evaluates all times up to the takeover. The last owner may have
   * recorded any of them, so only a later time can end old series and begin new ones.
   */
  #applyPlan(nowMs: number): void {
    const before = this.evaluator.plan;
    if (before === this.#plan) return;
    if (this.#doneMs < Math.min(this.#takenOverMs, evaluationTimeMs(before, nowMs))) return;
    // The times of a new schedule were not missed.
    if (before.intervalMs !== this.#plan.intervalMs) {
      const owedMs = evaluationTimeMs(before, this.#doneMs) + before.intervalMs;
      this.#doneMs = Math.min(nowMs, owedMs - 1);
      for (const state of this.evaluator.rules) {
        if (state.alertsAtMs < evaluationTimeMs(before, nowMs)) continue;
        state.alertsAtMs = Math.max(state.alertsAtMs, evaluationTimeMs(this.#plan, nowMs));
      }
    }
    const owing = new Map(this.evaluator.behind.map((one) => [one, one.rule.expr]));
    const former = new Set(this.evaluator.rules);
    const added = this.evaluator.update(this.#plan);
    // Its inputs may record the times that it owes as they were before the edit.
    for (const [{ rule, gaps }, expr] of owing) {
      if (rule.expr !== expr && this.#deps.inputRulesOf(rule, this.#plan, this.#doneMs).length > 0)
        gaps.lackInput(this.#doneMs);
    }
    // A removed rule may come back before its readers have noticed that it left.
    for (const one of added) one.gaps.assumedMs = this.#abandonedMs;
    this.abandon([...former.difference(new Set(this.evaluator.rules))], before);
    if (before.intervalMs < this.#plan.intervalMs) this.#notify("repeats");
  }

  /** Before the first evaluation on a new schedule. A next owner would otherwise repeat earlier times on it. */
  async #storeSchedule(): Promise<void> {
    const { limit, offsetMs = 0, sampleMs = this.#progressMs - offsetMs } = this.#progressPlan;
    const { intervalMs } = this.evaluator.plan;
    const known = Number.isFinite(sampleMs) && { sampleMs };
    const progressPlan = { limit, offsetMs, intervalMs, ...known };
    await this.#publish(this.#reachedMs, { progressPlan });
    await this.#deps.state.flushSoon();
  }

  get #reachedMs(): number {
    return Math.max(evaluationTimeMs(this.evaluator.plan, this.#doneMs), this.#progressMs);
  }

  /** A removed rule may have moved to another group, which does not make up what it owes. */
  abandon(states: readonly RuleState[], plan: GroupPlan): void {
    const doneMs = evaluationTimeMs(plan, this.#doneMs);
    const firstMs = minOf(states.map(({ backlog }) => backlog.owedMs ?? doneMs + plan.intervalMs));
    // The whole group may be late. The latest time may only just have come.
    const lastMs = Math.max(doneMs, this.#deps.clock.nowMs() - plan.intervalMs);
    const missed = Math.floor((lastMs - firstMs) / plan.intervalMs) + 1;
    if (missed <= 0) return;
    this.#abandonedMs = Math.max(this.#doneMs, evaluationTimeMs(plan, lastMs));
    this.#report.onMissed(missed, "a removed rule has missed evaluations");
  }

  /** Gives up the evaluations that are too far behind. */
  #nextTimeMs(nowMs: number): number {
    const { plan, rules, writer, isTooSlow } = this.evaluator;
    const { intervalMs } = plan;
    const latestMs = evaluationTimeMs(plan, nowMs);
    if (this.#doneMs > nowMs + intervalMs + CLOCK_BEHIND_MS_MAX) {
      // The clock was set back.
      writer.earlierUntilMs = Math.max(writer.earlierUntilMs, this.#doneMs);
      this.#doneMs = nowMs;
      this.#report.onClockSetBack();
      this.#abandonedMs = -Infinity;
      this.#takenOverMs = latestMs;
      for (const state of rules) state.forgetTimes();
    }
    const nextMs = evaluationTimeMs(plan, this.#doneMs) + intervalMs;
    // Time that storage takes to fail does not make a group slow.
    const isHeld = rules.length > 0 && this.evaluator.behind.length === rules.length;
    if (nextMs >= latestMs || isHeld) this.#behindSinceMs = undefined;
    if (nextMs >= latestMs) return nextMs;
    const monotonicMs = this.#deps.clock.monotonicMs();
    this.#behindSinceMs ??= monotonicMs;
    const isHopeless = isTooSlow || monotonicMs - this.#behindSinceMs > CATCH_UP_BUDGET_MS;
    const reachMs = isHopeless
      ? 0
      : Math.floor(this.#options.maxCatchUpMs / intervalMs) * intervalMs;
    const skippedMs = latestMs - reachMs - nextMs;
    if (skippedMs <= 0) return nextMs;
    this.#doneMs = nextMs + skippedMs - intervalMs;
    for (const state of rules) {
      this.evaluator.giveUp(state, nextMs, this.#doneMs, isHopeless ? "slow" : "old");
    }
    // A slow group is late, not down: its pending alerts must still come to fire.
    if (!isHopeless && this.#isResuming) for (const one of rules) one.skip(skippedMs, this.#doneMs);
    const missed = skippedMs / intervalMs;
    this.#isResuming = false;
    this.counts.iterations += missed;
    this.#report.onMissed(missed, "rule group has missed evaluations");
    return nextMs + skippedMs;
  }

  async #evaluate(timeMs: number): Promise<void> {
    const { clock, metrics } = this.#deps;
    const attempt = this.#attempt(timeMs);
    const startMs = clock.monotonicMs();
    await this.#keepingAlertsAlive(this.evaluator.evaluate(attempt));
    const durationMs = clock.monotonicMs() - startMs;
    // A first evaluation waits longer for its turns, so the catch-up is timed from its end.
    if (this.#isResuming && this.evaluator.isMostlyQuick) this.#behindSinceMs = undefined;
    [this.#doneMs, this.#isResuming] = [timeMs, false];
    this.counts.iterations++;
    this.counts.last = { timeMs, durationMs };
    this.#progress.noteEvaluation(durationMs);
    metrics.groupDuration.observe({ user: this.#plan.stored.tenant }, durationMs / 1000);
    await this.#publish(timeMs, { isLate: timeMs < attempt.latestMs });
    // Rules that fail at once do no I/O, so catching up would hold the thread.
    if (timeMs < attempt.latestMs) await this.#sleep(0);
  }

  async #makeUp(): Promise<void> {
    const { plan, behind, alertsVersion } = this.evaluator;
    // The last time of a new schedule may lie before all that is owed.
    const owedMs = Math.min(this.#doneMs, maxOf(behind.map(({ backlog }) => backlog.owedMs ?? 0)));
    const timeMs = Math.max(evaluationTimeMs(plan, this.#doneMs), owedMs);
    const { evaluations } = this.counts;
    await this.#keepingAlertsAlive(this.evaluator.makeUp(this.#attempt(timeMs)));
    // A rule that waits for its input comes here at every poll.
    const hasChanged = this.evaluator.alertsVersion !== alertsVersion;
    if (hasChanged || this.counts.evaluations > evaluations) await this.#publish(timeMs);
  }

  /** Slow queries and waits must not let alerts expire. Changes wait until they are stored. */
  #keepingAlertsAlive(work: Promise<void>): Promise<void> {
    const periodMs = Math.max(this.#plan.intervalMs, this.#options.resendDelayMs);
    const timer = every(this.#deps.clock, periodMs / 2, () => this.#repeat());
    return work.finally(() => timer.cancel());
  }

  async #repeat(rereads = false): Promise<void> {
    await this.#deps.pauses.check();
    if (!this.#hasReadAlerts || (await this.#shared.refresh(rereads))) this.#notify("repeats");
  }

  #attempt(timeMs: number): Attempt {
    const { clock } = this.#deps;
    const shouldRetry = async (failedMs: number): Promise<boolean> => {
      if (clock.nowMs() + RETRY_MS > failedMs + RETRY_BUDGET_MS) return false;
      await this.#sleep(RETRY_MS);
      return true;
    };
    const latestMs = evaluationTimeMs(this.evaluator.plan, clock.nowMs());
    const isOverdue = clock.nowMs() - latestMs > RETRY_BUDGET_MS;
    const publish = (): Promise<void> => this.#publish(timeMs, { isLate: true });
    return { timeMs, latestMs, isOverdue, signal: this.#stopped.signal, shouldRetry, publish };
  }

  /** Progress stays before every backlog, so that a next owner makes it up too. */
  async #publish(timeMs: number, { isLate, progressPlan }: Publishing = {}): Promise<void> {
    await this.#deps.pauses.check();
    const mayRepeat = !this.#hasReadAlerts || (await this.#shared.refresh());
    const { plan, rules } = this.evaluator;
    for (const one of rules) one.replayTo(one.alertsAtMs);
    if (this.#shared.isFollowing) {
      this.#retryStoreAtMs = Infinity;
      return this.#notify("all", mayRepeat, isLate);
    }
    // Progress goes back only with the clock, or the stored one would look like another ruler's.
    const leastMs = this.#progressMs <= timeMs ? this.#progressMs : -Infinity;
    const { owedMs } = this;
    const progressMs =
      owedMs > timeMs ? timeMs : Math.max(leastMs, evaluationTimeMs(plan, owedMs - 1));
    const isStored = this.#hasReadAlerts && (await this.#shared.store(progressMs));
    if (isStored && progressMs !== this.#progressMs) this.#progressPlan = plan;
    if (isStored && progressPlan !== undefined) this.#progressPlan = progressPlan;
    if (isStored) noteStored(this.evaluator, progressPlan ? -Infinity : timeMs);
    if (isStored) this.#setProgress(progressMs);
    this.#retryStoreAtMs = isStored ? Infinity : this.#deps.clock.monotonicMs() + STORE_RETRY_MS;
    if (!isStored || this.#shared.hasSuccessor) await this.#shared.markSent();
    await this.#deps.pauses.check();
    this.#notify("all", mayRepeat, isLate);
  }

  #setProgress(timeMs: number): void {
    if (this.#provisional !== undefined) return;
    this.#progressMs = timeMs;
    const times = { timeMs, alertsMs: this.#shared.writtenMs };
    const reached = reachedOf(this.evaluator, this.#progressPlan, times);
    this.#deps.state.setProgress(this.#plan.stored.id, reached);
  }

  #renewProgress(nowMs: number): void {
    const { plan } = this.evaluator;
    const owedMs = evaluationTimeMs(plan, this.#progressMs) + plan.intervalMs;
    const timeMs = Math.min(nowMs, owedMs - 1);
    if (timeMs - this.#progressMs > RENEW_PROGRESS_MS) this.#setProgress(timeMs);
  }

  #notify(which: "all" | "repeats" = "all", mayRepeat = true, isLate = false): void {
    if (this.#stopped.signal.aborted) return;
    const nowMs = this.#deps.clock.nowMs();
    const occasion = { nowMs, takenOverMs: this.#takenOverMs, which, mayRepeat };
    const holds = isLate || this.#outbox.mayWait(which, this.evaluator.behind);
    this.#outbox.add(takeNotifications(this.evaluator, this.#options, occasion), holds);
  }

  /** Ends early when the group is updated or stopped. */
  #sleep(delayMs: number): Promise<void> {
    if (this.#stopped.signal.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      const timer = this.#deps.clock.after(delayMs, resolve);
      this.#wake = () => {
        timer.cancel();
        resolve();
      };
    });
  }
}
