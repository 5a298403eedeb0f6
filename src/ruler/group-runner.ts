/**
 * Runs one group while this ruler owns it: each evaluation time once, in order, continuing where
 * the last owner stopped (docs/ruler.md).
 *
 * Progress is recorded only once the alerts of that time are stored, and a new owner reads progress
 * before alerts. So it has the alerts as of where it continues. Repeating an evaluation writes the
 * same samples and sends the same alerts, which is why two owners do no harm.
 */
import { maxOf, minOf } from "../base/arrays.ts";
import { every } from "../base/clock.ts";
import type { GroupProgress } from "../rpc/ruler.ts";
import { Gaps } from "./eval/gaps.ts";
import { type Attempt, CATCH_UP_BUDGET_MS, GroupEvaluator } from "./eval/group-evaluator.ts";
import { gapsByName, type RuleState } from "./eval/rule-state.ts";
import { outageOf, type Takeover } from "./eval/stored-alerts.ts";
import { type GroupCounts, newGroupCounts } from "./metrics.ts";
import { evaluationTimeMs, type GroupPlan } from "./plan.ts";
import type { RunnerDependencies, RunnerOptions } from "./runner-types.ts";
import { REWRITE_MS, SharedAlerts } from "./shared-alerts.ts";
import type { Progress } from "./store/state-format.ts";
import { CLOCK_BEHIND_MS_MAX } from "./store/state-store.ts";

/** How long after its time a failed rule is retried while the group's other rules wait. */
const RETRY_BUDGET_MS = 15_000;
const RETRY_MS = 1_000;
/** Longer than a takeover and the age of stored progress together. */
const OUTAGE_MS = 45_000;
/** Old progress is deleted, so a group with a long interval renews its own. */
const RENEW_PROGRESS_MS = 30 * 60_000;
/** A group with a long interval does not wait for its next evaluation to repeat a failed write. */
const STORE_RETRY_MS = 60_000;
/** Timers run on the monotonic clock, and the wall clock may be set meanwhile. */
const SLEEP_MS_MAX = 60_000;

export class GroupRunner {
  readonly evaluator: GroupEvaluator;
  readonly counts: GroupCounts = newGroupCounts();
  /** Resolves when it has stopped. */
  readonly ended: Promise<void>;
  readonly #options: RunnerOptions;
  readonly #deps: RunnerDependencies;
  readonly #stopped = new AbortController();
  readonly #handedOver = new AbortController();
  readonly #loggedErrors = new WeakSet<RuleState>();
  readonly #shared: SharedAlerts;
  #plan: GroupPlan;
  /** Everything up to this time has been evaluated, given up, or is in the backlog of a rule. */
  #doneMs: number;
  #behindSinceMs: number | undefined;
  /** The last time that was counted, so that the rules of a group count it once. */
  readonly #countedMs = { late: -Infinity, missed: -Infinity };
  /** On the monotonic clock. */
  #retryStoreAtMs = Infinity;
  /** What a next owner is told. */
  #progressMs = -Infinity;
  #progressLimit = 0;
  /** The last owner may have evaluated, and sent, up to its `timeMs` without storing it. */
  #takeover: Takeover = { timeMs: -Infinity, reachedMs: -Infinity, resumedMs: -Infinity };
  #wake: (() => void) | undefined;
  #isRestored = false;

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
    this.evaluator = new GroupEvaluator(plan, {
      ...deps,
      options,
      onRule: (state, failure) => this.#onRule(state, failure),
      onBehind: (timeMs, how) => this.#onBehind(timeMs, how),
    });
    this.#shared = new SharedAlerts(this.evaluator, deps, this.#stopped.signal);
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
    return reachedMs > Math.max(ownMs, this.#progressMs);
  }

  /** Applies after the evaluation in progress. */
  update(plan: GroupPlan): void {
    this.#plan = plan;
    this.#wake?.();
  }

  stop(): Promise<void> {
    this.#stopped.abort();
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
    if (!this.#isRestored) return undefined;
    const { plan, rules } = this.evaluator;
    const nextMs = evaluationTimeMs(plan, this.#doneMs) + plan.intervalMs;
    return {
      id: plan.stored.id,
      rules: rules
        .filter(({ rule }) => names?.has(rule.name) ?? true)
        .map(({ rule, backlog, gaps }) => ({
          name: rule.name,
          missedMs: Math.max(0, gaps.outputMs),
          ...backlog.progress(nextMs, this.#deps.clock),
        })),
    };
  }

  async #run(progress: Promise<Progress>): Promise<void> {
    const { clock } = this.#deps;
    await this.#restore(await progress);
    while (!this.#stopped.signal.aborted) {
      await this.#deps.pauses.check();
      if (this.#stopped.signal.aborted) return;
      const nowMs = clock.nowMs();
      this.#applyPlan(nowMs);
      this.#renewProgress(nowMs);
      const timeMs = this.#nextTimeMs(nowMs);
      const resumeAtMs = minOf(this.evaluator.behind.map(({ backlog }) => backlog.resumeAtMs));
      const resumeInMs = resumeAtMs - clock.monotonicMs();
      const storeInMs = this.#retryStoreAtMs - clock.monotonicMs();
      if (timeMs <= nowMs) await this.#evaluate(timeMs);
      else if (resumeInMs <= 0) await this.#makeUp();
      else if (storeInMs <= 0)
        await this.#publish(
          Math.max(evaluationTimeMs(this.evaluator.plan, this.#doneMs), this.#progressMs),
        );
      else {
        const sleep = this.#sleep(Math.min(timeMs - nowMs, resumeInMs, storeInMs, SLEEP_MS_MAX));
        // The last owner's clock may have been ahead.
        await (this.#doneMs > nowMs ? this.#keepingAlertsAlive(sleep) : sleep);
      }
    }
  }

  async #restore(progress: Progress): Promise<void> {
    const { clock } = this.#deps;
    const { forOutageToleranceMs } = this.#options;
    const { signal } = this.#stopped;
    const { plan } = this.evaluator;
    const { id } = plan.stored;
    const startMs = clock.monotonicMs();
    const reached = progress.get(id);
    const reachedMs = reached?.timeMs;
    let progressMs = reachedMs && evaluationTimeMs(plan, reachedMs);
    // Recording rules alone have state only in a write outage, which holds their progress back.
    const isBehind = clock.nowMs() - (progressMs ?? Infinity) > plan.intervalMs + OUTAGE_MS;
    const mayHaveState = isBehind || plan.rules.some(({ kind }) => kind === "alert");
    const alerts = mayHaveState ? await this.#shared.read() : undefined;
    signal.throwIfAborted();
    const nowMs = clock.nowMs();
    const storedMs = alerts?.evaluatedAtMs ?? -Infinity;
    const storedIntervalMs = Math.max(alerts?.intervalMs ?? 0, plan.intervalMs);
    if (storedIntervalMs > plan.intervalMs && (reachedMs ?? storedMs) >= storedMs) {
      // The interval was shortened. Nothing was missed before the next time of the old schedule.
      const idleMs = evaluationTimeMs(plan, Math.min(nowMs, storedMs + storedIntervalMs - 1));
      progressMs = Math.max(progressMs ?? idleMs, idleMs);
    }
    const knownMs = Math.max(progressMs ?? -Infinity, storedMs);
    const lastMs = knownMs > nowMs + CLOCK_BEHIND_MS_MAX ? nowMs : knownMs;
    const outageMs = nowMs - lastMs - plan.intervalMs;
    const isCurrent =
      outageMs <= forOutageToleranceMs && lastMs - storedMs <= REWRITE_MS + storedIntervalMs;
    // Some rules may be further back than the alerts.
    const doneMs = Math.min(progressMs ?? lastMs, lastMs);
    // Without stored alerts, the series ALERTS_FOR_STATE has the last word: the read may have failed.
    if (isCurrent) this.evaluator.restore(alerts, lastMs);
    this.#isRestored = true;
    this.#progressLimit = reached?.limit ?? plan.limit;
    this.#takeover = {
      timeMs: evaluationTimeMs(plan, nowMs),
      reachedMs: lastMs,
      resumedMs: evaluationTimeMs(plan, lastMs === -Infinity ? this.#doneMs : doneMs),
    };
    this.counts.restoreMs = clock.monotonicMs() - startMs;
    // Nothing is made up, so readers must not take what is missing for absent.
    if (lastMs === -Infinity && progress.isPartial === true) {
      const { timeMs } = this.#takeover;
      for (const { gaps } of this.evaluator.rules) gaps.takeOver(timeMs + plan.intervalMs, timeMs);
    }
    if (lastMs === -Infinity) return this.#setProgress(this.#doneMs);
    this.#doneMs = this.#progressMs = doneMs;
    // Senders may not have delivered either. Rules would take the samples that they hold for absent.
    const sinceMs = doneMs + plan.intervalMs;
    const isOutage = nowMs - sinceMs > plan.offsetMs + OUTAGE_MS;
    // If a ruler has run the group without the outage meanwhile, a cut-off one has stored it.
    const soundMs = reached?.isInOutage === true ? -Infinity : (reachedMs ?? -Infinity);
    const isForeign =
      soundMs >= Math.max(alerts?.outage?.sinceMs ?? 0, storedMs - plan.intervalMs - OUTAGE_MS);
    const outage = isCurrent && !isForeign ? alerts?.outage : undefined;
    const dueMs = nowMs + this.#options.forGracePeriodMs;
    const inherited = { timeMs: evaluationTimeMs(plan, doneMs), limit: this.#progressLimit };
    // A gap that a wrong clock has put into the future would hold alerts until then.
    const gaps = reached?.gaps.filter(({ missedMs }) => missedMs <= nowMs + CLOCK_BEHIND_MS_MAX);
    const gapOf = new Map(gaps?.map(({ name, missedMs }) => [name, missedMs]));
    for (const one of this.evaluator.rules) {
      one.inherited = inherited;
      const missedMs = gapOf.get(one.rule.name) ?? gapOf.get(undefined) ?? -Infinity;
      one.gaps.takeOver(inherited.timeMs + plan.intervalMs, missedMs);
      // If writes have recovered, only the wait for senders is left.
      const kind = outage?.isUnwritable === true ? "unwritable" : "unreadable";
      if (outage !== undefined || isOutage)
        one.backlog.inherit(kind, outage?.sinceMs ?? sinceMs, dueMs);
    }
    this.#notify();
  }

  #applyPlan(nowMs: number): void {
    const before = this.evaluator.plan;
    if (before === this.#plan) return;
    // The times of a new schedule were not missed.
    if (before.intervalMs !== this.#plan.intervalMs) {
      const owedMs = evaluationTimeMs(before, this.#doneMs) + before.intervalMs;
      this.#doneMs = Math.min(nowMs, owedMs - 1);
      // A next owner must know which interval the group was idle in.
      this.#retryStoreAtMs = this.#deps.clock.monotonicMs();
      for (const state of this.evaluator.rules) {
        if (state.alertsAtMs < evaluationTimeMs(before, nowMs)) continue;
        state.alertsAtMs = Math.max(state.alertsAtMs, evaluationTimeMs(this.#plan, nowMs));
      }
    }
    this.evaluator.update(this.#plan);
    if (before.intervalMs < this.#plan.intervalMs) this.#notify("repeats");
  }

  /** Gives up the evaluations that are too far behind. */
  #nextTimeMs(nowMs: number): number {
    const { plan, rules } = this.evaluator;
    const { intervalMs } = plan;
    const latestMs = evaluationTimeMs(plan, nowMs);
    if (this.#doneMs > nowMs + intervalMs + CLOCK_BEHIND_MS_MAX) {
      // The clock was set back.
      this.#doneMs = nowMs;
      this.#countedMs.late = this.#countedMs.missed = -Infinity;
      this.#takeover = { timeMs: latestMs, reachedMs: latestMs, resumedMs: latestMs };
      for (const state of rules) {
        state.alertsAtMs = -Infinity;
        state.gaps = new Gaps();
      }
    }
    const nextMs = evaluationTimeMs(plan, this.#doneMs) + intervalMs;
    // Time that storage takes to fail does not make a group slow.
    const isHeld = rules.length > 0 && this.evaluator.behind.length === rules.length;
    if (nextMs >= latestMs || isHeld) this.#behindSinceMs = undefined;
    if (nextMs >= latestMs) return nextMs;
    const monotonicMs = this.#deps.clock.monotonicMs();
    this.#behindSinceMs ??= monotonicMs;
    const isHopeless = monotonicMs - this.#behindSinceMs > CATCH_UP_BUDGET_MS;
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
    if (!isHopeless && this.counts.iterations === 0) {
      this.#takeover = { ...this.#takeover, resumedMs: this.#doneMs };
      for (const { alerts, alertsAtMs } of rules) {
        alerts.skip(Math.max(0, Math.min(skippedMs, this.#doneMs - alertsAtMs)));
      }
    }
    const missed = skippedMs / intervalMs;
    this.counts.iterations += missed;
    this.counts.missed += missed;
    this.#deps.logger.warn({ ...this.#names, missed }, "rule group has missed evaluations");
    return nextMs + skippedMs;
  }

  async #evaluate(timeMs: number): Promise<void> {
    const { clock, metrics } = this.#deps;
    const attempt = this.#attempt(timeMs);
    const startMs = clock.monotonicMs();
    await this.#keepingAlertsAlive(this.evaluator.evaluate(attempt));
    const durationMs = clock.monotonicMs() - startMs;
    this.#doneMs = timeMs;
    this.counts.iterations++;
    this.counts.last = { timeMs, durationMs };
    metrics.groupDuration.observe({ user: this.#plan.stored.tenant }, durationMs / 1000);
    await this.#publish(timeMs);
    // Rules that fail at once do no I/O, so catching up would hold the thread.
    if (timeMs < attempt.latestMs) await this.#sleep(0);
  }

  async #makeUp(): Promise<void> {
    const { plan, behind } = this.evaluator;
    // The last time of a new schedule may lie before all that is owed.
    const owedMs = Math.min(this.#doneMs, maxOf(behind.map(({ backlog }) => backlog.owedMs ?? 0)));
    const timeMs = Math.max(evaluationTimeMs(plan, this.#doneMs), owedMs);
    const { evaluations } = this.counts;
    await this.#keepingAlertsAlive(this.evaluator.makeUp(this.#attempt(timeMs)));
    // A rule that waits for its input comes here at every poll.
    if (this.counts.evaluations > evaluations) await this.#publish(timeMs);
  }

  /** Slow queries and waits must not let alerts expire. Changes wait until they are stored. */
  #keepingAlertsAlive(work: Promise<void>): Promise<void> {
    const periodMs = Math.max(this.#plan.intervalMs, this.#options.resendDelayMs);
    const timer = every(this.#deps.clock, periodMs / 2, async () => {
      await this.#deps.pauses.check();
      if (await this.#shared.refresh(this.#takeover)) this.#notify("repeats");
    });
    return work.finally(() => timer.cancel());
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
    return { timeMs, latestMs, isOverdue, signal: this.#stopped.signal, shouldRetry };
  }

  /** Progress stays before every backlog, so that a next owner makes it up too. */
  async #publish(timeMs: number): Promise<void> {
    await this.#deps.pauses.check();
    const mayRepeat = await this.#shared.refresh(this.#takeover);
    const { plan } = this.evaluator;
    if (this.#shared.isFollowing) {
      this.#retryStoreAtMs = Infinity;
      return this.#notify("all", mayRepeat);
    }
    const { owedMs } = this;
    const progressMs = owedMs > timeMs ? timeMs : evaluationTimeMs(plan, owedMs - 1);
    const isStored = await this.#shared.store(progressMs);
    if (isStored && progressMs !== this.#progressMs) this.#progressLimit = plan.limit;
    if (isStored) this.#setProgress(progressMs);
    this.#retryStoreAtMs = isStored ? Infinity : this.#deps.clock.monotonicMs() + STORE_RETRY_MS;
    await this.#deps.pauses.check();
    this.#notify("all", mayRepeat);
  }

  #setProgress(timeMs: number): void {
    this.#progressMs = timeMs;
    const { id } = this.#plan.stored;
    const { rules } = this.evaluator;
    const isInOutage =
      outageOf(rules) !== undefined || rules.some(({ backlog }) => backlog.outage !== undefined);
    const reached = { timeMs, limit: this.#progressLimit, gaps: gapsByName(rules) };
    this.#deps.state.setProgress(id, { ...reached, ...(isInOutage && { isInOutage }) });
  }

  #renewProgress(nowMs: number): void {
    const { plan } = this.evaluator;
    const owedMs = evaluationTimeMs(plan, this.#progressMs) + plan.intervalMs;
    const timeMs = Math.min(nowMs, owedMs - 1);
    if (timeMs - this.#progressMs > RENEW_PROGRESS_MS) this.#setProgress(timeMs);
  }

  /** Firing alerts stay alive in Alertmanager while rules cannot be evaluated, within the outage tolerance. */
  #notify(which: "all" | "repeats" = "all", mayRepeat = true): void {
    if (this.#stopped.signal.aborted) return;
    const { resendDelayMs, linkTo } = this.#options;
    const { plan, rules, alertsLastMs } = this.evaluator;
    const nowMs = this.#deps.clock.nowMs();
    const timeMs = evaluationTimeMs(plan, nowMs);
    const periodMs = Math.max(plan.intervalMs, resendDelayMs);
    // Alertmanager's clock may be ahead, and would take the alert for resolved.
    const validUntilMs = timeMs + Math.max(4 * periodMs, 2 * periodMs + CLOCK_BEHIND_MS_MAX);
    const delivery = { timeMs, nowMs, validUntilMs };
    const delayMs = mayRepeat ? resendDelayMs : Infinity;
    for (const { rule, alerts, alertsAtMs, isNotifying } of rules) {
      const isTooOld = timeMs - alertsAtMs > alertsLastMs;
      // Or a longer interval would revive them.
      if (isTooOld) alerts.letExpire();
      // Until then, an alert that is resolved here may be firing again in Alertmanager.
      const isCaughtUp = alertsAtMs >= Math.min(this.#takeover.timeMs, timeMs);
      const sending = which === "all" && !isCaughtUp ? "firing" : which;
      const due = isNotifying && !isTooOld ? alerts.takeDue(delivery, delayMs, sending) : [];
      if (due.length === 0) continue;
      const generatorUrl = linkTo(plan, rule.expr);
      const notifications = due.map(({ labels, annotations, firedAtMs = 0, resolvedAtMs }) => ({
        labels,
        annotations,
        startsAtMs: firedAtMs,
        endsAtMs: resolvedAtMs ?? validUntilMs,
        generatorUrl,
      }));
      this.#deps.notifier.send(plan.stored.tenant, notifications, this.#handedOver.signal);
    }
  }

  #onBehind(timeMs: number, how: "late" | "missed"): void {
    const beforeMs = this.#countedMs[how];
    if (timeMs <= beforeMs) return;
    this.#countedMs[how] = timeMs;
    this.counts[how]++;
    if (how === "missed" && timeMs > beforeMs + this.#plan.intervalMs) {
      this.#deps.logger.warn(this.#names, "a failing rule has begun to miss evaluations");
    }
  }

  #onRule(state: RuleState, failure: "user" | "operator" | undefined): void {
    const { metrics, logger } = this.#deps;
    const { last, rule } = state;
    this.counts.evaluations++;
    metrics.ruleDuration.observe(
      { user: this.#plan.stored.tenant },
      (last?.durationMs ?? 0) / 1000,
    );
    if (failure === undefined) return void this.#loggedErrors.delete(state);
    this.counts.failures[failure]++;
    // Once until it recovers; the API has the latest error.
    if (this.#loggedErrors.has(state)) return;
    this.#loggedErrors.add(state);
    logger.warn({ ...this.#names, rule: rule.name, error: last?.error }, "rule evaluation failed");
  }

  get #names(): Record<string, string> {
    const { tenant, namespace, name } = this.#plan.stored;
    return { tenant, namespace, group: name };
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
