/**
 * Runs one group while this ruler owns it (docs/rules/failures.md).
 *
 * A group's state is a cursor, the last completed evaluation time, plus its alerts. For each time, in
 * order: query, write, store changed alerts, notify. Any owner resumes from the cursor. Repeating a
 * time is harmless, because the first sample wins and alerts skip times that they have seen.
 */
import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import type { ProcessMemory } from "../base/process-memory.ts";
import type { GroupProgress } from "../rpc/ruler.ts";
import { Announcer } from "./announcer.ts";
import { CatchUp, type CatchUpOptions } from "./catch-up.ts";
import { mapAlerts } from "./eval/alerts.ts";
import { type Failure, GroupEvaluator } from "./eval/group-evaluator.ts";
import type { RuleIo } from "./eval/rule-io.ts";
import { GroupReport } from "./group-report.ts";
import { type Found, GroupState, movedCursorMs } from "./group-state.ts";
import { INPUT_POLL_MS, type Inputs } from "./inputs.ts";
import type { GroupCounts, TenantMetrics } from "./metrics.ts";
import type { Notifier } from "./notify/types.ts";
import type { Outages } from "./outages.ts";
import { type OutboxOptions, RESOLVED_KEPT_MS } from "./outbox.ts";
import type { PauseWatch } from "./pause-watch.ts";
import { evaluationTimeMs, type GroupPlan, nextTimeMs } from "./plan.ts";
import { ProvisionalAlerts } from "./provisional-alerts.ts";
import type { Senders } from "./senders.ts";
import { Sleeper } from "./sleeper.ts";
import type { TemplateLinks } from "./source-link.ts";
import type { StaleSeries } from "./stale-series.ts";
import { CLOCK_AHEAD_MS_MAX, type Progress } from "./store/state-format.ts";
import type { StateStore } from "./store/state-store.ts";

export interface RunnerOptions extends CatchUpOptions, OutboxOptions, TemplateLinks {}

/** Follows what a group has evaluated, and with which rules. */
interface History {
  /** The runner has its cursor. `storedMs` is the one from the bucket, and is undefined for a new group. */
  onResume(plan: GroupPlan, cursorMs: number, storedMs: number | undefined): void;
  /** The times from `fromMs` to `toMs` lack results. It is called before a later cursor is stored. */
  onMissed(plan: GroupPlan, fromMs: number, toMs: number): void;
  /** `plan` replaces `before`, which was in force up to `cursorMs`. */
  onEdit(before: GroupPlan, plan: GroupPlan, cursorMs: number): void;
}

export interface RunnerDependencies {
  readonly history?: History;
  readonly io: RuleIo;
  readonly state: StateStore;
  readonly outages: Outages;
  readonly pauses: PauseWatch;
  readonly inputs: Inputs;
  readonly senders: Senders;
  readonly staleSeries: StaleSeries;
  readonly notifier: Pick<Notifier, "send">;
  readonly clock: Clock;
  readonly memory?: ProcessMemory | undefined;
  readonly logger: Logger;
  readonly metrics: TenantMetrics;
  /** Reads the stored cursors. Resolves to undefined if the bucket fails. */
  readonly recentProgress: () => Promise<Progress | undefined>;
  /** Reports whether other rulers may have applied edits that this one has not read yet. */
  readonly areRulesOutdated: () => boolean;
}

/** How long a new owner tries to read the stored state before it runs without it. */
const STATE_WAIT_MS = 30_000;
/** How long a rule is retried while storage works for other queries. Then the rule misses that evaluation. */
const RETRY_BUDGET_MS = 15_000;
const RETRY_MS = 1_000;
/** How often storage and the stored state are checked during an outage. */
const POLL_MS = 5_000;
/** A group that starts an evaluation this late may have inputs that are late too. */
const LATE_MS = 15_000;
/** For this long after an outage a group checks its inputs, which may still be catching up. */
const RECOVERY_MS = 2 * 60_000;
/** The longest sleep. Timers run on the monotonic clock, and the wall clock may be set meanwhile. */
const SLEEP_MS_MAX = 60_000;
/** How often an idle group advances its cursor. The cursor's age tells the next start how long no ruler ran. */
const RENEW_MS = 50_000;

export class GroupRunner {
  readonly evaluator: GroupEvaluator;
  readonly counts: GroupCounts;
  /** Resolves when the runner has stopped. */
  readonly ended: Promise<void>;
  /** Why the group is not being evaluated, as shown in the API. */
  wait: string | undefined;
  readonly #deps: RunnerDependencies;
  readonly #stopped = new AbortController();
  readonly #report: GroupReport;
  readonly #state: GroupState;
  readonly #provisional: ProvisionalAlerts;
  readonly #announcer: Announcer;
  readonly #sleeper: Sleeper;
  readonly #catchUp: CatchUp;
  #plan: GroupPlan;
  /** Every time up to this one is evaluated or given up. Undefined until the state is read. */
  #cursorMs: number | undefined;
  /** The cursor that was last read from the bucket. */
  #takenAtMs = -Infinity;
  /** True until the first evaluation after a takeover, or after a gap in an input. */
  #isResuming = true;
  /** The storage failure that holds up the next evaluation. `sinceMs` is the monotonic time from which the probe has succeeded. */
  #failure: (Failure & { sinceMs: number; isReported?: true }) | undefined;
  /** True if another ruler may have run the group while this one was paused or cut off. */
  #isOutdated = false;
  #pauses: number;

  constructor(
    plan: GroupPlan,
    progress: Promise<Progress | undefined>,
    options: RunnerOptions,
    deps: RunnerDependencies,
  ) {
    const { io, clock, memory } = deps;
    this.#plan = plan;
    this.#deps = deps;
    this.#pauses = deps.pauses.check();
    this.#report = new GroupReport(plan, deps);
    this.counts = this.#report.counts;
    const onMissed = (timeMs: number): void =>
      deps.history?.onMissed(this.evaluator.plan, timeMs, timeMs);
    this.evaluator = new GroupEvaluator(plan, {
      io,
      clock,
      memory,
      options,
      onRule: (state, failure) => {
        this.#report.onRule(state, failure);
        if (failure === "operator" && state.rule.kind === "record") onMissed(state.doneMs);
      },
      onMissed: (timeMs) => {
        this.#report.onRuleMissed(timeMs);
        onMissed(timeMs);
      },
    });
    this.#state = new GroupState(this.evaluator, deps.state, clock);
    this.#provisional = new ProvisionalAlerts(this.evaluator, options, deps);
    const takeNewerAlerts = (): Promise<boolean> => this.#takeNewerAlerts();
    this.#announcer = new Announcer(this.#provisional, options, { ...deps, takeNewerAlerts });
    this.#sleeper = new Sleeper(clock, this.#stopped.signal);
    this.#catchUp = new CatchUp(options, clock);
    this.ended = this.#run(progress).catch((error: unknown) => {
      if (!this.#stopped.signal.aborted) throw error;
    });
  }

  get plan(): GroupPlan {
    return this.#plan;
  }

  /** The rules with the alerts that are being sent, and the warning that these carry. */
  get shown(): Pick<GroupEvaluator, "plan" | "rules"> & Pick<Announcer, "warning"> {
    const { plan, rules } = this.#provisional;
    return { plan, rules, warning: this.#announcer.warning };
  }

  /** False until the runner has the alerts of the last owner. */
  get isRestored(): boolean {
    return this.#cursorMs !== undefined;
  }

  /** Replaces the group's rules and settings after the evaluation in progress. */
  update(plan: GroupPlan): void {
    this.#plan = plan;
    this.#sleeper.wake();
  }

  stop(): Promise<void> {
    this.#stopped.abort();
    this.#announcer.stop();
    this.#provisional.close();
    return this.ended;
  }

  /** Stops the runner for a shutdown, and advances an idle group's cursor to the present. */
  shutDown(): Promise<void> {
    const nowMs = this.#renewedMs();
    if (nowMs !== undefined) this.#state.saveCursor(nowMs);
    return this.stop();
  }

  /** Stops the runner for a new owner. If the alerts are stored, queued notifications are dropped, as they could arrive out of order. */
  handOver(): Promise<void> {
    if (this.#state.isSaved) this.#announcer.withdraw();
    return this.stop();
  }

  /** Returns how far the group has come, for groups that read it. */
  progress(): GroupProgress | undefined {
    if (this.#cursorMs === undefined) return undefined;
    const { plan } = this.evaluator;
    return {
      id: plan.stored.id,
      ruleNames: plan.rules.map(({ name }) => name),
      owedMs: nextTimeMs(plan, this.#cursorMs),
      gap: this.#catchUp.gap,
    };
  }

  async #run(progress: Promise<Progress | undefined>): Promise<void> {
    const { clock, pauses } = this.#deps;
    const { signal } = this.#stopped;
    const [startMs, ownedMs] = [clock.monotonicMs(), clock.nowMs()];
    const found = await this.#readState(progress, startMs + STATE_WAIT_MS);
    signal.throwIfAborted();
    this.counts.restoreMs = clock.monotonicMs() - startMs;
    this.#resume(found, ownedMs);
    while (!signal.aborted) {
      const vote = pauses.pendingVote;
      if (vote !== undefined) await vote;
      else await this.#step();
    }
  }

  async #readState(first: Promise<Progress | undefined>, untilMs: number): Promise<Found> {
    const { clock, recentProgress } = this.#deps;
    const { signal } = this.#stopped;
    const leftMs = (): number => untilMs - clock.monotonicMs();
    let progress = await this.#sleeper.within(leftMs(), first);
    for (
      ;
      leftMs() > 0 && !signal.aborted;
      await this.#sleeper.sleep(Math.min(leftMs(), RETRY_MS))
    ) {
      progress ??= await this.#sleeper.within(leftMs(), recentProgress());
      const alerts = progress && (await this.#state.readAlerts(signal, leftMs()));
      if (alerts !== undefined) return { progress, alerts };
    }
    return { progress, alerts: undefined };
  }

  #resume(found: Found, ownedMs: number): void {
    const { plan, rules } = this.evaluator;
    const storedMs = this.#state.resume(found, ownedMs);
    this.#cursorMs = this.#takenAtMs = storedMs ?? ownedMs;
    this.#deps.history?.onResume(plan, this.#cursorMs, storedMs);
    this.#failure = undefined;
    this.#isResuming = true;
    this.#provisional.drop();
    this.#announcer.update();
    // A catch-up may end the stored alerts, so they are repeated only if it takes a while.
    if (nextTimeMs(plan, this.#cursorMs) <= this.#deps.clock.nowMs())
      this.#announcer.repeatAfter(POLL_MS);
    else this.#announcer.notify();
    if (storedMs !== undefined) return;
    this.#state.saveCursor(ownedMs);
    // `absent` must not fire for times before a new tenant's first sample.
    const createdMs = Math.min(ownedMs, plan.stored.createdAtMs ?? ownedMs);
    for (const one of rules)
      if (one.rule.kind === "alert")
        one.doneMs = createdMs + Math.min(plan.offsetMs, plan.lookbackMs) - 1;
  }

  /** Does the next thing that the group has to do. */
  async #step(): Promise<void> {
    const { clock, areRulesOutdated } = this.#deps;
    this.#checkPause();
    if (this.#isOutdated && areRulesOutdated()) return await this.#sleeper.sleep(INPUT_POLL_MS);
    const cursorMs = this.#applyPlan();
    if (this.#isOutdated) return await this.#refresh(cursorMs);
    const timeMs = nextTimeMs(this.evaluator.plan, cursorMs);
    if (timeMs > clock.nowMs()) return await this.#idle(cursorMs, timeMs);
    this.wait = await this.#waitForStorage(timeMs);
    if (this.wait === undefined && (await this.#isReady(timeMs))) await this.#evaluate(timeMs);
    else await this.#announcer.checkSamples();
  }

  #checkPause(): void {
    const pauses = this.#deps.pauses.check();
    this.#isOutdated ||= pauses !== this.#pauses;
    this.#pauses = pauses;
  }

  /** Follows edits and a clock that was set back. Returns the cursor. */
  #applyPlan(): number {
    const { evaluator } = this;
    const { clock, staleSeries } = this.#deps;
    const [before, nowMs] = [evaluator.plan, clock.nowMs()];
    let cursorMs = this.#cursorMs ?? nowMs;
    if (cursorMs > nowMs + CLOCK_AHEAD_MS_MAX) {
      cursorMs = this.#takenAtMs = nowMs;
      for (const one of evaluator.rules) {
        one.doneMs = one.writtenMs = -Infinity;
        one.alertsAtMs = Math.min(one.alertsAtMs, nowMs);
      }
      this.#provisional.drop();
    }
    if (before !== this.#plan) {
      this.#deps.history?.onEdit(before, this.#plan, cursorMs);
      const { removed, edited } = evaluator.update(this.#plan);
      this.#provisional.update();
      for (const state of removed) staleSeries.onEdit(before, state, state.rule);
      for (const [state, was] of edited) staleSeries.onEdit(before, state, was, state.rule);
      const movedMs = movedCursorMs({ ...before, timeMs: cursorMs }, this.#plan, nowMs);
      for (const one of evaluator.rules)
        if (one.rule.kind === "record" && movedMs < cursorMs) one.doneMs = -Infinity;
      cursorMs = movedMs;
      this.#state.noteEdit();
      this.#state.saveCursor(cursorMs);
      if (before.intervalMs < this.#plan.intervalMs) this.#announcer.notify();
    }
    return (this.#cursorMs = cursorMs);
  }

  async #idle(cursorMs: number, nextMs: number): Promise<void> {
    const { clock } = this.#deps;
    this.wait = undefined;
    if (clock.nowMs() - cursorMs > RENEW_MS) this.#cursorMs = this.#renewedMs() ?? cursorMs;
    if (this.#cursorMs !== cursorMs || !this.#state.isSaved)
      await this.#state.save(this.#cursorMs ?? cursorMs, this.#stopped.signal);
    if (this.evaluator.plan === this.#plan)
      await this.#sleeper.sleep(Math.min(nextMs - clock.nowMs(), SLEEP_MS_MAX));
  }

  /** Returns the present time as a new cursor if no evaluation is due and there is no outage. */
  #renewedMs(): number | undefined {
    const nowMs = this.#deps.clock.nowMs();
    const cursorMs = this.#cursorMs ?? Infinity;
    const isIdle = cursorMs + LATE_MS < nowMs && nowMs < nextTimeMs(this.evaluator.plan, cursorMs);
    return isIdle && this.#senderWaitMs() <= 0 ? nowMs : undefined;
  }

  get #tenants(): string[] {
    const { tenant, group } = this.#plan.stored;
    return [tenant, ...group.sourceTenants];
  }

  #senderWaitMs(): number {
    return this.#deps.outages.waitMs(this.#tenants, this.#takenAtMs);
  }

  /** Sleeps and returns the reason while storage is down or senders deliver their backlog. */
  async #waitForStorage(timeMs: number): Promise<string | undefined> {
    const { clock, outages } = this.#deps;
    const failure = this.#failure;
    const lateMs = clock.nowMs() - timeMs;
    const isDown =
      failure !== undefined && !(await this.evaluator.isStorageUp(this.#stopped.signal));
    if (isDown) outages.noteFailure(this.#plan.stored.tenant, lateMs);
    const waitMs = this.#senderWaitMs();
    const waits = isDown || waitMs > 0;
    const failedAtMs = waits ? outages.failedAtMs(this.#tenants) : undefined;
    if (failedAtMs === undefined) this.#provisional.pause();
    else await this.#alertUnwritten(failedAtMs);
    if (!waits) return undefined;
    if (failure !== undefined) {
      failure.sinceMs = Infinity;
      // A failure that a retry repairs at once is not shown.
      if (lateMs > RETRY_BUDGET_MS && failure.isReported === undefined) {
        failure.isReported = true;
        failure.state.last = failure.outcome;
        this.#report.onRule(failure.state, "operator");
      }
    }
    this.#catchUp.interruptWait();
    const pollMs = lateMs < RETRY_BUDGET_MS ? RETRY_MS : POLL_MS;
    await this.#sleeper.sleep(isDown ? pollMs : Math.min(Math.ceil(waitMs), pollMs));
    // Check the stored state afterwards: this ruler may be the one that is cut off.
    this.#isOutdated ||= lateMs > RETRY_MS * 4;
    return isDown
      ? "the group waits for storage to answer in full, and then makes up its evaluations"
      : "the group waits until an outage is over and senders have delivered their backlog";
  }

  /** Evaluates and sends provisional alerts, if storage can be read. */
  async #alertUnwritten(failedAtMs: number): Promise<void> {
    if (!this.#state.hasAlertingRules) return;
    const { signal } = this.#stopped;
    if (!(await this.#provisional.advance(this.#cursorMs ?? 0, failedAtMs, signal))) return;
    await this.#announcer.checkSamples();
    const isOvertaken = await this.#takeNewerAlerts();
    this.#checkPause();
    this.#announcer.update();
    if (!this.#isOutdated) this.#announcer.notify(isOvertaken ? "firing" : "all");
  }

  /** Reports whether the evaluation at `timeMs` can run. Otherwise it has skipped times, or waited for inputs. */
  async #isReady(timeMs: number): Promise<boolean> {
    const { clock, inputs: groups } = this.#deps;
    const { plan } = this.evaluator;
    const oldestMs = this.#catchUp.oldestMs(plan);
    if (timeMs < oldestMs) return this.#skip(timeMs, oldestMs);
    const isLate = clock.nowMs() - timeMs > Math.min(LATE_MS, plan.intervalMs);
    if (!isLate && !this.#isResuming && this.#senderWaitMs() < -RECOVERY_MS) return true;
    const inputs = await groups.of(plan);
    if (this.#catchUp.waitsFor(inputs, plan, timeMs, isLate)) {
      this.wait = "the group waits for the rule groups that it reads to catch up";
      await this.#sleeper.sleep(INPUT_POLL_MS);
      return false;
    }
    const firstMs = this.#catchUp.afterGaps(inputs, plan, timeMs);
    this.#isResuming ||= firstMs > timeMs;
    return firstMs <= timeMs || this.#skip(timeMs, firstMs);
  }

  /** Skips the evaluations from `fromMs` to before `toMs`. */
  #skip(fromMs: number, toMs: number): false {
    const { plan } = this.evaluator;
    this.#catchUp.skip(this.evaluator, fromMs, toMs);
    this.#deps.history?.onMissed(plan, fromMs, toMs - plan.intervalMs);
    this.#report.onSkip(fromMs, (toMs - fromMs) / plan.intervalMs);
    this.#cursorMs = toMs - plan.intervalMs;
    return false;
  }

  async #evaluate(timeMs: number): Promise<void> {
    const { clock } = this.#deps;
    const { signal } = this.#stopped;
    const { plan } = this.evaluator;
    const startMs = clock.monotonicMs();
    const isLate = timeMs < evaluationTimeMs(plan, clock.nowMs());
    const sinceMs = Math.min(this.#failure?.sinceMs ?? startMs, startMs);
    const mayMiss = startMs - sinceMs >= RETRY_BUDGET_MS;
    const absentMs = this.#deps.outages.absentForMs(timeMs, this.#takenAtMs);
    if (absentMs > 2 * LATE_MS)
      for (const one of this.evaluator.rules) one.beforeDowntime ??= one.alerts.active;
    const failure = await this.evaluator.evaluate({ timeMs, signal, mayMiss });
    this.#failure = failure && { ...this.#failure, ...failure, sinceMs };
    if (failure !== undefined) return await this.#sleeper.sleep(RETRY_MS);
    this.#cursorMs = timeMs;
    const durationMs = clock.monotonicMs() - startMs;
    const lateMs = clock.nowMs() - timeMs;
    this.#checkPause();
    this.#isResuming = false;
    this.#catchUp.noteEvaluation(this.#isOutdated ? 0 : durationMs, lateMs < plan.intervalMs);
    this.#report.onEvaluation(timeMs, durationMs, isLate);
    // Notify only of the present, or a catch-up would page for alerts that are over. A slow group counts as present.
    const isPresent =
      !isLate || (2 * durationMs > plan.intervalMs && lateMs - durationMs < RECOVERY_MS);
    if (this.#isOutdated) return;
    // Hold back results for a time when this process was down: senders may have been down too.
    const isDoubtful = absentMs > RECOVERY_MS && plan.intervalMs <= plan.lookbackMs;
    if (isPresent && !isDoubtful) return await this.#publish(timeMs);
    this.#state.saveCursor(timeMs);
    // Yield, because rules that fail at once do no I/O and a catch-up would block the thread.
    await this.#sleeper.sleep(0);
  }

  async #publish(cursorMs: number): Promise<void> {
    this.#provisional.settle(cursorMs);
    await this.#state.save(cursorMs, this.#stopped.signal);
    await this.#announcer.checkSamples();
    this.#checkPause();
    if (this.#isOutdated || !this.#state.hasAlertingRules) return;
    this.#announcer.update();
    this.#announcer.notify();
    // Drop old resolved alerts only after notifying, since a long catch-up may have resolved them before they were sent.
    const oldestMs = this.#deps.clock.nowMs() - RESOLVED_KEPT_MS;
    for (const one of this.evaluator.rules) {
      one.beforeDowntime = undefined;
      if (one.alerts.resolved.size === 0) continue;
      one.alerts = mapAlerts(one.alerts, (alert) =>
        (alert.resolvedAtMs ?? Infinity) < oldestMs ? undefined : alert,
      );
    }
  }

  /** Takes the stored alerts if another ruler has come further. Returns whether it has. */
  async #takeNewerAlerts(): Promise<boolean> {
    const stored = await this.#state.readAlerts(this.#stopped.signal, POLL_MS);
    const isNewer = this.#state.takeNewerAlerts(stored?.state, this.#cursorMs ?? 0);
    if (isNewer) this.#provisional.drop();
    return isNewer;
  }

  /** Continues from the stored state if another ruler has come further. */
  async #refresh(cursorMs: number): Promise<void> {
    const { clock, recentProgress } = this.#deps;
    const { signal } = this.#stopped;
    const { plan } = this.evaluator;
    const nextMs = nextTimeMs(plan, cursorMs);
    this.#isOutdated = false;
    // No other ruler can be further, but the pause may have come between an evaluation and its notifications.
    if (nextMs > clock.nowMs()) return await this.#publish(cursorMs);
    const progress = await this.#sleeper.within(POLL_MS, recentProgress());
    const cursor = progress?.get(plan.stored.id);
    if (cursor === undefined || movedCursorMs(cursor, plan, cursor.timeMs) < nextMs) return;
    const alerts = await this.#state.readAlerts(signal, POLL_MS);
    if (alerts !== undefined) this.#resume({ progress, alerts }, clock.nowMs());
  }
}
