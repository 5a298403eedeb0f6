/**
 * Runs one group while this ruler owns it: each evaluation time once, in order, continuing where
 * the last owner stopped (docs/ruler.md).
 *
 * Progress is recorded only once the alerts of that time are stored, and a new owner reads progress
 * before alerts. So it has the alerts as of where it continues. Repeating an evaluation writes the
 * same samples and sends the same alerts, which is why two owners do no harm.
 */
import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import { GroupEvaluator, type GroupOutcome } from "./eval/group-evaluator.ts";
import type { RuleIo } from "./eval/rule-io.ts";
import type { RuleState } from "./eval/rule-state.ts";
import { type GroupCounts, newGroupCounts, type TenantMetrics } from "./metrics.ts";
import type { Notifier } from "./notify/types.ts";
import { evaluationTimeMs, type GroupPlan } from "./plan.ts";
import type { Progress } from "./store/state-format.ts";
import type { StateStore } from "./store/state-store.ts";

export interface RunnerOptions {
  readonly maxCatchUpMs: number;
  readonly forOutageToleranceMs: number;
  readonly forGracePeriodMs: number;
  readonly resendDelayMs: number;
  readonly externalUrl: string;
  /** The source link of an alert. */
  readonly linkTo: (plan: GroupPlan, expr: string) => string;
}

export interface RunnerDependencies {
  readonly io: RuleIo;
  readonly state: StateStore;
  readonly notifier: Pick<Notifier, "send">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: TenantMetrics;
}

/** A group that is still behind after this time cannot catch up, and skips to the present. */
const CATCH_UP_BUDGET_MS = 60_000;
/** How long after its time a failed rule is retried while the group's other rules wait. */
const RETRY_BUDGET_MS = 15_000;
const RETRY_MS = 1_000;
const HELD_RETRY_MS = 5_000;
/** Longer than a takeover and the age of stored progress together. */
const OUTAGE_MS = 45_000;
/** Rewriting unchanged alerts repairs what an earlier owner's late write has replaced. */
const REWRITE_MS = 5 * 60_000;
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
  readonly #loggedErrors = new WeakSet<RuleState>();
  #plan: GroupPlan;
  /** Everything up to this time has been evaluated or given up. */
  #doneMs: number;
  #behindSinceMs: number | undefined;
  /** Since when storage has failed every evaluation, on the monotonic clock. */
  #failingSinceMs: number | undefined;
  #lastOutcome: GroupOutcome = "done";
  #stored = { version: "", atMs: -Infinity, hasAlerts: false };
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
      externalUrl: options.externalUrl,
      onRule: (state, failure) => this.#onRule(state, failure),
    });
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

  async #run(progress: Promise<Progress>): Promise<void> {
    const { clock } = this.#deps;
    await this.#restore(await progress);
    while (!this.#stopped.signal.aborted) {
      const nowMs = clock.nowMs();
      this.#applyPlan(nowMs);
      const timeMs = this.#nextTimeMs(nowMs);
      if (timeMs <= nowMs) await this.#evaluate(timeMs);
      else await this.#sleep(Math.min(timeMs - nowMs, SLEEP_MS_MAX));
    }
  }

  async #restore(progress: Progress): Promise<void> {
    const { state, clock } = this.#deps;
    const { forOutageToleranceMs } = this.#options;
    const { signal } = this.#stopped;
    const { plan } = this.evaluator;
    const { id } = plan.stored;
    const startMs = clock.monotonicMs();
    const hasAlertRules = plan.rules.some(({ kind }) => kind === "alert");
    const read = hasAlertRules ? await state.readAlerts(id, signal) : { state: undefined };
    const alerts = read?.state;
    signal.throwIfAborted();
    const nowMs = clock.nowMs();
    const storedMs = alerts?.evaluatedAtMs ?? -Infinity;
    const lastMs = Math.min(Math.max(progress.get(id) ?? -Infinity, storedMs), nowMs);
    const outageMs = nowMs - lastMs - plan.intervalMs;
    // What could not be read must still be replaced, or a later owner would revive it.
    this.#stored.hasAlerts = read === undefined || alerts !== undefined;
    const isCurrent =
      outageMs <= forOutageToleranceMs && lastMs - storedMs <= REWRITE_MS + plan.intervalMs;
    // Without stored alerts, the series ALERTS_FOR_STATE has the last word: the read may have failed.
    if (isCurrent) this.evaluator.restore(alerts, lastMs);
    this.#isRestored = true;
    this.counts.restoreMs = clock.monotonicMs() - startMs;
    if (lastMs === -Infinity) return state.setProgress(id, this.#doneMs);
    this.#doneMs = lastMs;
    this.#notify();
    if (outageMs > plan.offsetMs + OUTAGE_MS) await this.#awaitSenders(outageMs);
    await this.evaluator.recall(evaluationTimeMs(plan, lastMs), signal);
  }

  /** Senders could not deliver either. Rules would take the samples that they still hold for absent. */
  async #awaitSenders(outageMs: number): Promise<void> {
    const { clock } = this.#deps;
    const untilMs = clock.monotonicMs() + Math.min(this.#options.forGracePeriodMs, outageMs / 4);
    while (clock.monotonicMs() < untilMs && !this.#stopped.signal.aborted) {
      await this.#sleep(Math.min(untilMs - clock.monotonicMs(), SLEEP_MS_MAX));
      this.#notify();
    }
    this.#behindSinceMs = undefined;
  }

  /** Storage responds again. An outage shorter than the offset hides no sample from a query. */
  async #endOutage(): Promise<void> {
    if (this.#failingSinceMs === undefined) return;
    const outageMs = this.#deps.clock.monotonicMs() - this.#failingSinceMs;
    this.#failingSinceMs = undefined;
    if (outageMs > this.#plan.offsetMs) await this.#awaitSenders(outageMs);
  }

  #applyPlan(nowMs: number): void {
    const before = this.evaluator.plan;
    if (before === this.#plan) return;
    // The times of a new schedule were not missed.
    if (before.intervalMs !== this.#plan.intervalMs) this.#doneMs = nowMs;
    this.evaluator.update(this.#plan);
  }

  /** Gives up the evaluations that are too far behind. */
  #nextTimeMs(nowMs: number): number {
    const { plan, rules } = this.evaluator;
    const { intervalMs } = plan;
    const latestMs = evaluationTimeMs(plan, nowMs);
    if (this.#doneMs > nowMs + intervalMs) {
      // The clock was set back.
      this.#doneMs = nowMs;
      for (const state of rules) state.alertsAtMs = -Infinity;
    }
    const nextMs = evaluationTimeMs(plan, this.#doneMs) + intervalMs;
    if (nextMs >= latestMs || this.#lastOutcome !== "done") this.#behindSinceMs = undefined;
    if (nextMs >= latestMs) return nextMs;
    const monotonicMs = this.#deps.clock.monotonicMs();
    this.#behindSinceMs ??= monotonicMs;
    const isHopeless = monotonicMs - this.#behindSinceMs > CATCH_UP_BUDGET_MS;
    const reachMs = isHopeless
      ? 0
      : Math.floor(this.#options.maxCatchUpMs / intervalMs) * intervalMs;
    const skippedMs = latestMs - reachMs - nextMs;
    if (skippedMs <= 0) return nextMs;
    // A slow group is late, not down: its pending alerts must still come to fire.
    if (!isHopeless && this.counts.iterations === 0) {
      for (const { alerts } of rules) alerts.skip(skippedMs);
    }
    const missed = skippedMs / intervalMs;
    this.counts.missed += missed;
    this.#doneMs = nextMs + skippedMs - intervalMs;
    this.#deps.logger.warn({ ...this.#names, missed }, "rule group has missed evaluations");
    return nextMs + skippedMs;
  }

  async #evaluate(timeMs: number): Promise<void> {
    const { clock, metrics, state } = this.#deps;
    const { signal } = this.#stopped;
    const { plan } = this.evaluator;
    const latestMs = evaluationTimeMs(plan, clock.nowMs());
    const isReadableAgain = await this.evaluator.isReadableAgain(latestMs, signal);
    if (isReadableAgain) await this.#endOutage();
    // If the present can be read and this time cannot, waiting for it would only delay alerts.
    const isLastTry = isReadableAgain && this.#lastOutcome === "unreadable" && timeMs < latestMs;
    const startMs = clock.monotonicMs();
    const shouldRetry = async (): Promise<boolean> => {
      if (clock.nowMs() + RETRY_MS > timeMs + RETRY_BUDGET_MS) return false;
      await this.#sleep(RETRY_MS);
      return true;
    };
    this.#lastOutcome = await this.evaluator.evaluate({ timeMs, signal, shouldRetry });
    const durationMs = clock.monotonicMs() - startMs;
    const isFailing = this.#lastOutcome !== "done" || this.evaluator.hasUnreadableRule;
    if (isFailing) this.#failingSinceMs ??= startMs;
    if (this.#lastOutcome !== "done" && !(isLastTry && this.#lastOutcome === "unreadable")) {
      this.#notify();
      return await this.#sleep(Math.min(plan.intervalMs, HELD_RETRY_MS));
    }
    this.#doneMs = timeMs;
    this.counts.iterations++;
    if (timeMs < latestMs) this.counts.late++;
    this.counts.last = { timeMs, durationMs };
    metrics.groupDuration.observe({ user: plan.stored.tenant }, durationMs / 1000);
    if (await this.#storeAlerts(timeMs)) state.setProgress(plan.stored.id, timeMs);
    this.#notify();
    // Only a write shows that writes work again.
    if (!isFailing) await this.#endOutage();
    // Rules that fail at once do no I/O, so catching up would hold the thread.
    if (timeMs < latestMs) await this.#sleep(0);
  }

  /** Whether the bucket has the alerts as of this time. */
  async #storeAlerts(timeMs: number): Promise<boolean> {
    const { alertsVersion: version, plan } = this.evaluator;
    const before = this.#stored;
    if (version === before.version && timeMs - before.atMs < REWRITE_MS) return true;
    const alerts = this.evaluator.alertState(timeMs);
    if (alerts !== undefined || before.hasAlerts) {
      // A write that fails may still have happened.
      this.#stored = { version: "", atMs: timeMs, hasAlerts: true };
      if (!(await this.#deps.state.writeAlerts(plan.stored.id, alerts, this.#stopped.signal))) {
        return false;
      }
    }
    this.#stored = { version, atMs: timeMs, hasAlerts: alerts !== undefined };
    return true;
  }

  /** Firing alerts stay alive in Alertmanager while rules cannot be evaluated, within the outage tolerance. */
  #notify(): void {
    if (this.#stopped.signal.aborted) return;
    const { resendDelayMs, forOutageToleranceMs, linkTo } = this.#options;
    const { plan, rules } = this.evaluator;
    const timeMs = evaluationTimeMs(plan, this.#deps.clock.nowMs());
    const validUntilMs = timeMs + 4 * Math.max(plan.intervalMs, resendDelayMs);
    for (const { rule, alerts, alertsAtMs, isNotifying } of rules) {
      const isTooOld = timeMs - alertsAtMs > forOutageToleranceMs + 2 * plan.intervalMs;
      const due = isNotifying && !isTooOld ? alerts.takeDue(timeMs, resendDelayMs) : [];
      if (due.length === 0) continue;
      const generatorUrl = linkTo(plan, rule.expr);
      const notifications = due.map(({ labels, annotations, firedAtMs = 0, resolvedAtMs }) => ({
        labels,
        annotations,
        startsAtMs: firedAtMs,
        endsAtMs: resolvedAtMs ?? validUntilMs,
        generatorUrl,
      }));
      this.#deps.notifier.send(plan.stored.tenant, notifications);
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
