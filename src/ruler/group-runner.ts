/**
 * Runs one group while this ruler owns it, by performing the actions that next-action.ts chooses.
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
import { type CatchUpOptions, gapOf, type Skip, skipAlerts } from "./catch-up.ts";
import { mapAlerts } from "./eval/alerts.ts";
import { GroupEvaluator } from "./eval/group-evaluator.ts";
import type { RuleIo } from "./eval/rule-io.ts";
import { GroupReport } from "./group-report.ts";
import { type Found, GroupState, movedCursorMs } from "./group-state.ts";
import type { History } from "./history.ts";
import type { Inputs } from "./inputs.ts";
import type { GroupCounts, TenantMetrics } from "./metrics.ts";
import {
  type Action,
  type Facts,
  isAnnounced,
  LATE_MS,
  next,
  POLL_MS,
  RETRY_MS,
  type Wait,
} from "./next-action.ts";
import type { Notifier } from "./notify/types.ts";
import type { Outages } from "./outages.ts";
import { type OutboxOptions, RESOLVED_KEPT_MS } from "./outbox.ts";
import type { PauseWatch } from "./pause-watch.ts";
import { evaluationTimeMs, type GroupPlan, nextTimeMs } from "./plan.ts";
import { ProvisionalAlerts } from "./provisional-alerts.ts";
import { learnOfOutage, learnOfPastOutage } from "./push-outages.ts";
import { after, FIRST_STATE, type RunnerEvent, type RunnerState } from "./runner-state.ts";
import type { Senders } from "./senders.ts";
import { Sleeper } from "./sleeper.ts";
import type { TemplateLinks } from "./source-link.ts";
import type { StaleSeries } from "./stale-series.ts";
import type { Progress } from "./store/state-format.ts";
import { FLUSH_MS, type StateStore } from "./store/state-store.ts";

export interface RunnerOptions extends CatchUpOptions, OutboxOptions, TemplateLinks {}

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
  readonly #options: RunnerOptions;
  readonly #deps: RunnerDependencies;
  readonly #stopped = new AbortController();
  readonly #report: GroupReport;
  readonly #stored: GroupState;
  readonly #provisional: ProvisionalAlerts;
  readonly #announcer: Announcer;
  readonly #sleeper: Sleeper;
  #plan: GroupPlan;
  /** Every time up to this one is evaluated or given up. Undefined until the state is read. */
  #cursorMs: number | undefined;
  /** The cursor that was last read from the bucket. */
  #takenAtMs = -Infinity;
  #state: RunnerState = FIRST_STATE;
  /** The last long run of skipped evaluations. */
  #gap: GroupProgress["gap"];
  #pauses: number;

  constructor(
    plan: GroupPlan,
    progress: Promise<Progress | undefined>,
    options: RunnerOptions,
    deps: RunnerDependencies,
  ) {
    const { io, clock, memory } = deps;
    this.#plan = plan;
    this.#options = options;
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
      onDoubt: onMissed,
      onMissed: (timeMs) => {
        this.#report.onRuleMissed(timeMs);
        onMissed(timeMs);
      },
    });
    this.#provisional = new ProvisionalAlerts(this.evaluator, options, deps);
    this.#stored = new GroupState(this.evaluator, this.#provisional, deps.state, clock);
    const takeNewerAlerts = (): Promise<boolean> => this.#takeNewerAlerts();
    this.#announcer = new Announcer(this.#provisional, options, { ...deps, takeNewerAlerts });
    this.#sleeper = new Sleeper(clock, this.#stopped.signal);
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
  async shutDown(): Promise<void> {
    const nowMs = this.#renewedMs();
    if (nowMs !== undefined) this.#stored.saveCursor(nowMs);
    await this.stop();
    await this.#stored.retryProvisional(this.#cursorMs ?? 0, new AbortController().signal, true);
  }

  /** Stops the runner for a new owner. If the alerts are stored, queued notifications are dropped, as they could arrive out of order. */
  handOver(): Promise<void> {
    if (this.#stored.isSaved) this.#announcer.withdraw();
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
      gap: this.#gap,
    };
  }

  async #run(progress: Promise<Progress | undefined>): Promise<void> {
    const { clock, pauses, recentProgress, history } = this.#deps;
    const { signal } = this.#stopped;
    const [startMs, ownedMs] = [clock.monotonicMs(), clock.nowMs()];
    const found = await this.#stored.read(progress, recentProgress, this.#sleeper, signal);
    const { plan } = this.evaluator;
    const cursor = found.progress?.get(plan.stored.id);
    const writtenMs =
      cursor && history && (await history.writtenBeforeTakeover(plan, cursor, signal));
    signal.throwIfAborted();
    this.counts.restoreMs = clock.monotonicMs() - startMs;
    this.#resume({ ...found, writtenMs }, ownedMs);
    const lateMs = clock.nowMs() - nextTimeMs(plan, this.#takenAtMs);
    await Promise.all(this.#tenants.map((one) => learnOfPastOutage(one, lateMs, this.#deps)));
    while (!signal.aborted) {
      const vote = pauses.pendingVote;
      if (vote !== undefined) await vote;
      else await this.#step();
    }
  }

  #resume(found: Found, ownedMs: number): void {
    const { plan, rules } = this.evaluator;
    const storedMs = this.#stored.resume(found, ownedMs);
    this.#cursorMs = this.#takenAtMs = storedMs ?? ownedMs;
    this.#deps.history?.onResume(
      plan,
      this.#cursorMs,
      storedMs,
      found.progress?.get(plan.stored.id),
    );
    this.#note({ kind: "resumed" });
    this.#announcer.update();
    // A catch-up may end the stored alerts, so they are repeated only if it takes a while.
    if (nextTimeMs(plan, this.#cursorMs) <= this.#deps.clock.nowMs())
      this.#announcer.repeatAfter(POLL_MS);
    else this.#announcer.notify();
    if (storedMs !== undefined) return;
    this.#stored.saveCursor(ownedMs);
    // `absent` must not fire for times before a new tenant's first sample.
    const createdMs = Math.min(ownedMs, plan.stored.createdAtMs ?? ownedMs);
    for (const one of rules)
      if (one.rule.kind === "alert")
        one.doneMs = createdMs + Math.min(plan.offsetMs, plan.lookbackMs) - 1;
  }

  /** Does the next thing that the group has to do. `asked` has the facts that this step has asked for so far. */
  async #step(
    asked: Pick<Facts, "isStorageUp" | "inputs"> = {},
    startMs: number = this.#deps.clock.monotonicMs(),
  ): Promise<void> {
    if (this.#stopped.signal.aborted) return;
    this.#checkPause();
    const facts = { ...this.#facts(), ...asked };
    const action = next(this.#state, facts);
    switch (action.do) {
      case "probe":
        return this.#step({ ...asked, isStorageUp: await this.#probe(action) }, startMs);
      case "ask-inputs":
        return this.#step({ ...asked, inputs: await this.#deps.inputs.of(facts.plan) }, startMs);
      case "rewind":
        return this.#rewind(facts.nowMs);
      case "apply-edit":
        return this.#applyEdit(await this.#writtenMs(facts.cursorMs), facts.nowMs);
      case "reload":
        return this.#reload(facts.cursorMs);
      case "idle":
        return this.#idle(facts.cursorMs, action.timeMs);
      case "skip":
        return this.#skip(action);
      case "evaluate":
        return this.#evaluate(action.timeMs, action.mayMiss);
      case "evaluate-alerts":
        await this.#alertUnwritten(action.failedAtMs);
        return this.#wait(action, startMs);
      case "wait":
        if (action.reason !== "rules") this.#provisional.pause();
        if (action.reason === "backlog")
          await this.#stored.retryProvisional(facts.cursorMs, this.#stopped.signal);
        return this.#wait(action, startMs);
    }
  }

  #facts(): Facts {
    const { clock, outages, areRulesOutdated } = this.#deps;
    return {
      options: this.#options,
      plan: this.evaluator.plan,
      isEdited: this.evaluator.plan !== this.#plan,
      areRulesOutdated: areRulesOutdated(),
      cursorMs: this.#cursorMs ?? clock.nowMs(),
      nowMs: clock.nowMs(),
      monotonicMs: clock.monotonicMs(),
      backlogMs: this.#backlogMs(),
      failedAtMs: outages.failedAtMs(this.#tenants),
      isCircleBehind: (timeMs) => this.#deps.inputs.isCircleBehind(this.evaluator.plan, timeMs),
    };
  }

  #note(event: RunnerEvent): void {
    this.#state = after(this.#state, event);
  }

  /** Returns whether another ruler may have run the group. */
  #checkPause(): boolean {
    const pauses = this.#deps.pauses.check();
    if (pauses !== this.#pauses) this.#note({ kind: "suspected" });
    this.#pauses = pauses;
    return this.#state.kind === "outdated";
  }

  /** Follows a clock that was set back. */
  #rewind(nowMs: number): void {
    this.#cursorMs = this.#takenAtMs = nowMs;
    for (const one of this.evaluator.rules) {
      one.doneMs = one.writtenMs = -Infinity;
      one.alertsAtMs = Math.min(one.alertsAtMs, nowMs);
    }
    this.#provisional.drop();
  }

  /** Returns the time up to which the present rules stay in force. The last owner may have come further than this runner. */
  async #writtenMs(cursorMs: number): Promise<number> {
    const { history } = this.#deps;
    const [{ plan }, { signal }] = [this.evaluator, this.#stopped];
    if (!history || cursorMs >= nextTimeMs(plan, this.#takenAtMs) + FLUSH_MS) return cursorMs;
    const writtenMs = await history.writtenBeforeEdit(plan, this.#plan, this.#takenAtMs, signal);
    signal.throwIfAborted();
    if (writtenMs > cursorMs) history.onMissed(plan, cursorMs + 1, writtenMs);
    return Math.max(cursorMs, writtenMs);
  }

  #applyEdit(cursorMs: number, nowMs: number): void {
    const { history, staleSeries } = this.#deps;
    const before = this.evaluator.plan;
    history?.onEdit(before, this.#plan, cursorMs);
    const { removed, edited } = this.evaluator.update(this.#plan);
    this.#provisional.update();
    for (const state of removed) staleSeries.onEdit(before, state, state.rule);
    for (const [state, was] of edited) staleSeries.onEdit(before, state, was, state.rule);
    const movedMs = movedCursorMs({ ...before, timeMs: cursorMs }, this.#plan, nowMs);
    for (const one of this.evaluator.rules)
      if (one.rule.kind === "record" && movedMs < cursorMs) one.doneMs = -Infinity;
    this.#cursorMs = movedMs;
    this.#stored.noteEdit();
    this.#stored.saveCursor(movedMs);
    // A next owner would repeat the times after an older cursor with the edited rules.
    this.#deps.state.flushSoon();
    if (before.intervalMs < this.#plan.intervalMs) this.#announcer.notify();
  }

  async #idle(cursorMs: number, nextMs: number): Promise<void> {
    const { clock } = this.#deps;
    this.wait = undefined;
    if (clock.nowMs() - cursorMs > RENEW_MS) this.#cursorMs = this.#renewedMs() ?? cursorMs;
    if (this.#cursorMs !== cursorMs || !this.#stored.isSaved)
      await this.#stored.save(this.#cursorMs ?? cursorMs, this.#stopped.signal);
    if (this.evaluator.plan === this.#plan)
      await this.#sleeper.sleep(Math.min(nextMs - clock.nowMs(), SLEEP_MS_MAX));
  }

  /** Returns the present time as a new cursor if no evaluation is due and there is no outage. */
  #renewedMs(): number | undefined {
    const nowMs = this.#deps.clock.nowMs();
    const cursorMs = this.#cursorMs ?? Infinity;
    const isIdle = cursorMs + LATE_MS < nowMs && nowMs < nextTimeMs(this.evaluator.plan, cursorMs);
    return isIdle && this.#backlogMs() <= 0 ? nowMs : undefined;
  }

  get #tenants(): string[] {
    const { tenant, group } = this.#plan.stored;
    return [tenant, ...group.sourceTenants];
  }

  #backlogMs(): number {
    return this.#deps.outages.waitMs(this.#tenants, this.#takenAtMs);
  }

  async #probe({ lateMs, queries }: Action & { do: "probe" }): Promise<boolean> {
    const isUp = !queries || (await this.evaluator.isStorageUp(this.#stopped.signal));
    if (!isUp) this.#deps.outages.noteFailure(this.#plan.stored.tenant, lateMs);
    else await Promise.all(this.#tenants.map((one) => learnOfOutage(one, lateMs, this.#deps)));
    return isUp;
  }

  async #wait({ reason, text, forMs, show, suspects }: Wait, startMs: number): Promise<void> {
    this.wait = text;
    if (show !== undefined) {
      show.state.last = show.outcome;
      this.#report.onRule(show.state, "operator");
    }
    await this.#sleeper.sleep(forMs);
    if (reason === "rules") return;
    const durationMs = this.#deps.clock.monotonicMs() - startMs;
    if (reason === "inputs") this.#note({ kind: "waited-for-inputs", durationMs });
    else this.#note({ kind: "waited-for-outage", hasShownFailure: show !== undefined });
    if (suspects) this.#note({ kind: "suspected" });
    await this.#announcer.checkSamples();
  }

  /** Evaluates and sends provisional alerts, if storage can be read. */
  async #alertUnwritten(failedAtMs: number): Promise<void> {
    if (!this.#stored.hasAlertingRules) return;
    const { signal } = this.#stopped;
    const cursor = { timeMs: this.#cursorMs ?? 0, isInherited: this.#cursorMs === this.#takenAtMs };
    if (!(await this.#provisional.advance(cursor, failedAtMs, signal))) return;
    await this.#announcer.checkSamples();
    const isOvertaken = await this.#takeNewerAlerts();
    if (!isOvertaken && !this.#checkPause()) await this.#stored.save(cursor.timeMs, signal);
    this.#announcer.update();
    if (!this.#checkPause()) this.#announcer.notify(isOvertaken ? "firing" : "all");
  }

  #skip(skip: Skip): void {
    const { clock, history } = this.#deps;
    const { plan } = this.evaluator;
    const { fromMs, toMs } = skip;
    const gap = gapOf(plan, skip, this.#gap);
    this.#gap = gap ?? this.#gap;
    const leavesGap = gap !== undefined;
    skipAlerts(this.evaluator, { ...skip, leavesGap }, this.#options, clock.nowMs());
    history?.onMissed(plan, fromMs, toMs - plan.intervalMs);
    this.#report.onSkip(fromMs, (toMs - fromMs) / plan.intervalMs);
    this.#cursorMs = toMs - plan.intervalMs;
    this.#note({ kind: "skipped" });
  }

  async #evaluate(timeMs: number, mayMiss: boolean): Promise<void> {
    const { clock, outages } = this.#deps;
    const { signal } = this.#stopped;
    const { plan } = this.evaluator;
    const startMs = clock.monotonicMs();
    const isLate = timeMs < evaluationTimeMs(plan, clock.nowMs());
    const absentMs = outages.absentForMs(timeMs, this.#takenAtMs);
    this.wait = undefined;
    this.#provisional.pause();
    if (absentMs > 2 * LATE_MS)
      for (const one of this.evaluator.rules) one.beforeDowntime ??= one.alerts.active;
    const failure = await this.evaluator.evaluate({ timeMs, signal, mayMiss });
    if (failure !== undefined) {
      this.#note({ kind: "failed", failure, startMs });
      return await this.#sleeper.sleep(RETRY_MS);
    }
    this.#cursorMs = timeMs;
    const [durationMs, lateMs] = [clock.monotonicMs() - startMs, clock.nowMs() - timeMs];
    const isOutdated = this.#checkPause();
    this.#note({ kind: "evaluated", durationMs, isOnTime: lateMs < plan.intervalMs });
    this.#report.onEvaluation(timeMs, durationMs, isLate);
    if (isOutdated) return;
    if (isAnnounced(plan, { isLate, durationMs, lateMs, absentMs }))
      return await this.#publish(timeMs);
    this.#stored.saveCursor(timeMs);
    // Yield, because rules that fail at once do no I/O and a catch-up would block the thread.
    await this.#sleeper.sleep(0);
  }

  async #publish(cursorMs: number): Promise<void> {
    this.#provisional.settle(cursorMs);
    await this.#stored.save(cursorMs, this.#stopped.signal);
    await this.#announcer.checkSamples();
    if (this.#checkPause() || !this.#stored.hasAlertingRules) return;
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
    const stored = await this.#stored.readAlerts(this.#stopped.signal, POLL_MS);
    return this.#stored.takeNewerAlerts(stored?.state, this.#cursorMs ?? 0);
  }

  /** Continues from the stored state if another ruler has come further. */
  async #reload(cursorMs: number): Promise<void> {
    const { clock, recentProgress } = this.#deps;
    const { signal } = this.#stopped;
    const { plan } = this.evaluator;
    const nextMs = nextTimeMs(plan, cursorMs);
    this.#note({ kind: "reloading" });
    // No other ruler can be further, but the pause may have come between an evaluation and its notifications.
    if (nextMs > clock.nowMs()) return await this.#publish(cursorMs);
    const progress = await this.#sleeper.within(POLL_MS, recentProgress());
    const cursor = progress?.get(plan.stored.id);
    if (cursor === undefined || movedCursorMs(cursor, plan, cursor.timeMs) < nextMs) return;
    const alerts = await this.#stored.readAlerts(signal, POLL_MS);
    if (alerts !== undefined) this.#resume({ progress, alerts }, clock.nowMs());
  }
}
