/** Evaluates the rules of one group at given times. When, and who is told, is the runner's matter. */
import { errorMessage, OpError } from "../../base/errors.ts";
import { pause } from "../../base/turns.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import type { HiddenSamples } from "../../query/vector-service.ts";
import { PAUSE_MS } from "../pause-watch.ts";
import { evaluationTimeMs, type GroupPlan, sourcesOf } from "../plan.ts";
import type { Attempt, Outcome, Step } from "./attempt.ts";
import { liveDoubtOf } from "./backlog.ts";
import type { EvaluatorDependencies } from "./evaluator-dependencies.ts";
import { BRIDGED_MS } from "./gaps.ts";
import { GroupWriter, type MayEnd } from "./group-writer.ts";
import { checkInputs, inputVerdict, isLateAt, noteLeftInputs } from "./input-wait.ts";
import { labelsKey } from "./label-sets.ts";
import { matchResult } from "./match-result.ts";
import { Orphans, remainsOf } from "./orphans.ts";
import { pacer } from "./pace.ts";
import { isReadable, type Probe, probeOutage } from "./probe.ts";
import { findReplaced, findUnended, keepRecorded, noteRefusedGap } from "./recorded-series.ts";
import type { Removed } from "./removed.ts";
import { isRefusedAsOld, isTransient, type RuleResult, reasonOf } from "./rule-io.ts";
import { hiddenSamples } from "./rule-order.ts";
import { carryOver, overLimit, type RuleState } from "./rule-state.ts";
import { missingInput } from "./slow-inputs.ts";
import { outageOf } from "./stored-alerts.ts";
import { recallBeforeResult } from "./written-alerts.ts";

/** A group that is still behind after this time cannot catch up, and skips to the present. */
export const CATCH_UP_BUDGET_MS = 60_000;
const HELD_RETRY_MS = 5_000;
/** So that reads which fail at random cost no evaluation. */
const TRIES_MAX = 8;

export class GroupEvaluator {
  #plan: GroupPlan;
  #rules: readonly RuleState[] = [];
  readonly #deps: EvaluatorDependencies;
  readonly #orphans = new Orphans();
  #changes = 0;
  readonly writer: GroupWriter;
  /** The last catch-up has used up its budget on a rule whose queries take longer than the interval. */
  isTooSlow = false;

  constructor(plan: GroupPlan, deps: EvaluatorDependencies) {
    this.#plan = plan;
    this.#deps = deps;
    this.writer = new GroupWriter(plan.stored.tenant, deps);
    this.update(plan);
    for (const state of this.#rules) state.adoption = { firstMs: Infinity };
  }

  get plan(): GroupPlan {
    return this.#plan;
  }

  get rules(): readonly RuleState[] {
    return this.#rules;
  }

  /** The rules that have evaluations to make up. */
  get behind(): RuleState[] {
    return this.#rules.filter(({ backlog }) => backlog.owedMs !== undefined);
  }

  /** The first rules of a new owner may have waited for a thread. */
  get isMostlyQuick(): boolean {
    return 2 * this.#rules.filter(({ isQuick }) => isQuick === false).length < this.#rules.length;
  }

  /** Differs whenever the alerts have changed in a way that must be stored. */
  get alertsVersion(): string {
    const rules = this.#rules.map(
      ({ alerts, gaps, heldSinceMs }) =>
        `${alerts.version}:${gaps.inputMs}:${gaps.metAtMs}:${heldSinceMs}`,
    );
    return `${this.#changes}/${JSON.stringify(outageOf(this.#rules))}/${rules.join()}`;
  }

  /** How long the alerts of a rule outlast its last evaluation. */
  get alertsLastMs(): number {
    return this.#deps.options.forOutageToleranceMs + 2 * this.#plan.intervalMs;
  }

  /** What the group leaves behind if it is removed now. */
  get remains(): Removed[] {
    return [remainsOf(this.#rules, this.#plan, this.writer.lastSampleMs), ...this.orphans];
  }

  /** Of removed rules, until the next evaluation. */
  get orphans(): readonly Removed[] {
    return this.#orphans.all;
  }

  /** Not during an evaluation. Returns the rules that are new. */
  update(plan: GroupPlan): Set<RuleState> {
    const hasOtherSources = sourcesOf(plan).symmetricDifference(sourcesOf(this.#plan)).size > 0;
    const { states, removed, edited } = carryOver(this.#rules, plan.rules, hasOtherSources);
    const added = new Set(states).difference(new Set(this.#rules));
    this.#rules = states;
    this.#orphans.add(removed, edited, (some) =>
      remainsOf(some, this.#plan, this.writer.lastSampleMs),
    );
    const shorterMs = this.#plan.offsetMs - plan.offsetMs;
    for (const state of states) {
      state.keepOwedSamples(plan, shorterMs);
      // The last owner's samples stay where they are.
      state.repeatsUntilMs -= shorterMs;
    }
    this.#plan = plan;
    this.#changes++;
    return added;
  }

  /** Gives up the times from `firstMs` to `lastMs`: the group is too slow, or they are too old. */
  giveUp(state: RuleState, firstMs: number, lastMs: number, why: "slow" | "old"): void {
    state.gaps.skip(firstMs, lastMs, this.#plan.intervalMs);
    if (why === "slow") state.backlog.isDelayed = false;
    if (why === "slow" || this.#deps.options.maxCatchUpMs <= BRIDGED_MS) return;
    // After so long an outage, what the rule reads has the same gap, which starts a new hold.
    state.gaps.lackInput(lastMs);
    state.heldSinceMs = undefined;
  }

  #probe(state: RuleState, attempt: Attempt): Probe {
    return {
      deps: this.#deps,
      group: this,
      state,
      attempt,
      query: () => this.#query(state, attempt.latestMs, attempt.signal),
      recall: (mustRead) => this.#recall(state, attempt.signal, mustRead),
    };
  }

  /** Learns which series the last owner wrote, to mark them stale. If it fails, the lookback ends them. */
  async #recall(state: RuleState, signal: AbortSignal, mustRead = false): Promise<void> {
    if (state.inherited === undefined) return;
    const { timeMs, sampleTimes } = state.inherited;
    state.writtenMs = timeMs - this.#plan.offsetMs;
    const was = { rule: state.writtenBy, backlog: state.backlog };
    const result = await this.#query(was, timeMs, signal).catch((error: unknown) => {
      if (mustRead && isTransient(error)) throw error;
      return state.noteUnread(errorMessage(error));
    });
    await state.recall(result?.samples ?? [], pacer(this.#deps.clock, signal));
    if (sampleTimes) await findReplaced(this.#deps, this.#plan, state, sampleTimes, signal);
  }

  #hidden(backlog: RuleState["backlog"], timeMs: number): HiddenSamples {
    const [plan, states] = [this.#plan, this.#rules];
    const position = states.findIndex((one) => one.backlog === backlog);
    const [sampleMs, { earlierUntilMs }] = [timeMs - plan.offsetMs, this.writer];
    const onGuess = (name: string): void => states[position]?.noteGuess(name);
    return hiddenSamples(this.#deps, { plan, states, position, sampleMs, earlierUntilMs, onGuess });
  }

  async #query(
    { rule, backlog }: Pick<RuleState, "rule" | "backlog">,
    timeMs: number,
    signal: AbortSignal,
  ): Promise<RuleResult> {
    const { io, clock, options } = this.#deps;
    const hidden = this.#deps.hiddenFrom?.(rule, timeMs) ?? this.#hidden(backlog, timeMs);
    const request = { query: rule.expr, timeMs: timeMs - this.#plan.offsetMs, hidden };
    const slowAtMs = clock.monotonicMs() + this.#plan.intervalMs;
    const result = await io.query(this.#plan.stored, request, signal);
    backlog.slowQueries = clock.monotonicMs() > slowAtMs ? backlog.slowQueries + 1 : 0;
    const doubt = liveDoubtOf(result);
    if (backlog.accepts(doubt !== undefined, clock, options.forGracePeriodMs)) return result;
    throw new OpError("unavailable", `the result may lack samples: ${doubt}`);
  }

  /** Rules run in order, and each sees what the earlier ones wrote. Rejects only if the signal aborts. */
  async evaluate(attempt: Attempt): Promise<void> {
    for (const state of this.#rules) {
      state.backlog.owedMs ??= attempt.timeMs;
      if (state.adoption) state.adoption.firstMs = Math.min(state.adoption.firstMs, attempt.timeMs);
      // After one failure only, or a slow group would renew the alerts of a rule that always fails.
      state.isNotifying ||= attempt.timeMs - state.alertsAtMs <= 2 * this.#plan.intervalMs;
    }
    await this.makeUp(attempt);
    const sampleMs = attempt.timeMs - this.#plan.offsetMs;
    this.writer.reach(sampleMs);
    for (const removed of this.#orphans.take(sampleMs)) this.#deps.onRemoved?.(removed);
  }

  /** Evaluates what rules owe up to the time of the attempt, oldest first, as far as storage allows. */
  async makeUp(attempt: Attempt): Promise<void> {
    const { clock, options, onBehind } = this.#deps;
    const { intervalMs } = this.#plan;
    const reachMs = Math.floor(options.maxCatchUpMs / intervalMs) * intervalMs;
    this.#orphans.addEdited(this.#plan, this.#deps);
    const held = new Set<RuleState>();
    let [spentMs, rounds] = [0, 0];
    for (let open = this.behind; open.length > 0; ) {
      const owed = ({ backlog }: RuleState): number => backlog.owedMs ?? Infinity;
      const timeMs = open.reduce((least, one) => Math.min(least, owed(one)), attempt.timeMs);
      const isLast = timeMs === attempt.timeMs;
      // A slow group would delay its alerts for too long to make up the time that this has taken.
      const isQuick = spentMs < (rounds * intervalMs) / 4;
      const presentMs = isQuick ? evaluationTimeMs(this.#plan, clock.nowMs()) : attempt.latestMs;
      const isOld = timeMs < attempt.latestMs - reachMs;
      const isTooOld = isOld || spentMs > CATCH_UP_BUDGET_MS;
      // The time of the attempt has then passed too, and its result would come too late for the lookback.
      this.isTooSlow =
        spentMs > Math.max(CATCH_UP_BUDGET_MS, intervalMs) &&
        open.some(({ backlog }) => backlog.slowQueries > 1);
      let hasNews = false;
      for (const state of open.filter((one) => isLast || owed(one) === timeMs)) {
        const { version } = state.alerts;
        const isFirst = state.last === undefined;
        const startMs = clock.monotonicMs();
        noteLeftInputs(this.#deps, this.#plan, state, { ...attempt, timeMs });
        const { inputMs } = state.gaps;
        if (isLast ? this.isTooSlow : isTooOld) {
          this.giveUp(state, timeMs, timeMs, isOld ? "old" : "slow");
          onBehind(timeMs, "missed");
        } else if (!(await this.#settle(state, { ...attempt, timeMs, presentMs }, held))) {
          // It has not gone on without an input, which may be there at the next attempt.
          state.gaps.inputMs = inputMs;
          state.isNotifying = state.backlog.isDelayed = true;
          held.add(state);
          continue;
        }
        hasNews ||= state.alerts.version !== version && !state.backlog.isInPast;
        if (clock.nowMs() < timeMs + intervalMs) state.backlog.isDelayed = false;
        // The first evaluation of a quick rule waits longer for its turn than the next will.
        spentMs +=
          isFirst && state.isQuick ? (state.last?.durationMs ?? 0) : clock.monotonicMs() - startMs;
        state.backlog.owedMs = isLast
          ? undefined
          : evaluationTimeMs(this.#plan, timeMs) + intervalMs;
      }
      if (!isTooOld) rounds++;
      open = this.behind.filter((state) => !held.has(state));
      if (open.length > 0 && hasNews) await attempt.publish();
      // Rules that fail at once do no I/O, so making up would hold the thread.
      if (open.length > 0 && !isTooOld) await pause(clock);
    }
  }

  /** False: the rule still owes this time, and its `resumeAtMs` says when to try again. */
  async #settle(state: RuleState, attempt: Attempt, held: Set<RuleState>): Promise<boolean> {
    const { clock, options, onBehind, writeOutages } = this.#deps;
    const { tenant } = this.#plan.stored;
    const { backlog, rule } = state;
    const { timeMs, latestMs } = attempt;
    if (rule.kind === "alert" && timeMs <= state.alertsAtMs) return true;
    const endOutage = () =>
      backlog.endOutage(clock, this.writer.writableSinceMs, options.forGracePeriodMs);
    const retryAtMs = (): number =>
      clock.monotonicMs() + Math.min(this.#plan.intervalMs, HELD_RETRY_MS);
    const isPaused = (): boolean => clock.monotonicMs() < backlog.resumeAtMs;
    if (isPaused()) return false;
    // Before it waits for its inputs, so that they all wait for senders at the same time.
    const isOut = backlog.outage !== undefined || writeOutages?.isOut(tenant) === true;
    const probe = isOut && (await probeOutage(this.#probe(state, attempt)));
    if (probe === "done") endOutage();
    if (probe === "unwritable") {
      backlog.fail(probe, timeMs, latestMs);
      writeOutages?.backdate(tenant, backlog.outage?.sinceMs ?? timeMs);
      if (rule.kind === "record") backlog.resumeAtMs = retryAtMs();
    }
    if (this.#waitsForSenders(state, timeMs) || isPaused()) return false;
    await checkInputs(this.#deps, this.#plan, state, attempt);
    const verdict = inputVerdict(this.#deps, this, state, attempt, held);
    if (verdict === "missed") {
      onBehind(timeMs, "missed");
      return true;
    }
    if (verdict === "waits") {
      // An outage must not use up the wait unnoticed.
      if (backlog.isProbeDue(clock) && !(await isReadable(this.#probe(state, attempt))))
        backlog.fail("unreadable", timeMs, latestMs);
      if (backlog.outage?.kind === "unreadable") backlog.resumeAtMs = retryAtMs();
      return false;
    }
    // Were storage back by now, the evaluation would succeed without the wait for senders.
    if (probe === "unreadable") this.#deps.onRule(state, "operator");
    let outcome = probe === "unreadable" ? probe : await this.#evaluateRule(state, attempt);
    const failsOnlyThen = async (): Promise<boolean> =>
      outcome === "unreadable" &&
      timeMs < latestMs &&
      (await isReadable(this.#probe(state, attempt)));
    // If the present can be read and this time repeatedly cannot, waiting for it would only delay alerts.
    // It has been retried after a pause first, because a change of the ring fails reads at random.
    const isRetry = backlog.outage === undefined && backlog.undeliveredSinceMs !== undefined;
    for (let tries = 1; isRetry && (await failsOnlyThen()); tries++) {
      if (tries >= (backlog.isSkipping ? 2 : TRIES_MAX)) {
        backlog.isSkipping = true;
        state.gaps.leaveOut(timeMs, timeMs, this.#plan.intervalMs);
        onBehind(timeMs, "missed");
        return true;
      }
      outcome = await this.#evaluateRule(state, attempt);
    }
    if (outcome === "held") return false;
    if (outcome === "untried") state.gaps.leaveOut(timeMs, timeMs, this.#plan.intervalMs);
    else if (outcome !== "done") backlog.fail(outcome, timeMs, latestMs);
    else {
      backlog.succeed();
      if (backlog.outage?.kind === "unwritable" || timeMs === latestMs) endOutage();
    }
    // An alert that has been evaluated cannot be evaluated again for the sake of ALERTS.
    if (outcome === "unreadable" || (outcome === "unwritable" && rule.kind === "record")) {
      backlog.resumeAtMs = retryAtMs();
      return false;
    }
    if (timeMs < latestMs) onBehind(timeMs, "late");
    state.noteEvaluated(timeMs, this.#plan.offsetMs);
    return true;
  }

  #waitsForSenders({ backlog }: RuleState, timeMs: number): boolean {
    const wait = this.#deps.senderWait?.(timeMs);
    return wait !== undefined && backlog.waitForSenders(wait, this.#deps.clock);
  }

  #allowForUnseen(state: RuleState, { timeMs, latestMs }: Attempt): void {
    const { clock, writeOutages } = this.#deps;
    const unseenMs = writeOutages?.unseenMs(this.#plan.stored.tenant, this.#plan.intervalMs) ?? 0;
    state.backlog.unseenMs ||= unseenMs;
    if (unseenMs === 0) return;
    // Storage may be back by the turn of the other rules. Those that have waited do not wait again.
    const dueAtMs = clock.monotonicMs() - (clock.nowMs() - timeMs);
    for (const { backlog } of this.behind.filter((one) => one.backlog.sendersUntilMs < dueAtMs)) {
      backlog.unseenMs = unseenMs;
      if (backlog.outage === undefined && backlog !== state.backlog)
        backlog.fail("unreadable", timeMs, latestMs);
    }
  }

  /** "held": an outage has ended while the rule waited for its turn or a retry. */
  async #evaluateRule(state: RuleState, attempt: Attempt): Promise<Outcome | "held"> {
    const { io, clock, options, onRule } = this.#deps;
    const { stored } = this.#plan;
    const { timeMs, signal } = attempt;
    for (;;) {
      const step: Step = { isRead: false, samples: 0, warnings: [] };
      let startMs = clock.monotonicMs();
      const run = async (): Promise<void> => {
        startMs = clock.monotonicMs();
        step.isHeld = this.#waitsForSenders(state, timeMs);
        if (!step.isHeld) await this.#run(state, attempt, step);
      };
      const failure = await io.inTurn(stored.tenant, signal, run, state.isQuick).then(
        () => undefined,
        (error: unknown) => ({ error }),
      );
      signal.throwIfAborted();
      if (step.isHeld === true) return "held";
      const isPassing = failure !== undefined && isTransient(failure.error);
      // A notification does not wait for the write of ALERTS.
      const hasAlerted = step.isRead && state.rule.kind === "alert";
      const wasHealthy = state.last?.error === undefined;
      if (isPassing) this.#allowForUnseen(state, attempt);
      // After a long silence, a retry could succeed at the end of an outage, before senders have delivered.
      if (isPassing && !hasAlerted && wasHealthy && state.backlog.unseenMs === 0) {
        // The group's other rules wait for the retries.
        for (const { backlog } of this.#rules) backlog.isDelayed = true;
        if (await attempt.shouldRetry(timeMs)) continue;
      }
      const { samples, fetchedSeries, warnings } = step;
      const error = failure && errorMessage(failure.error);
      const durationMs = clock.monotonicMs() - startMs;
      state.report({ timeMs, durationMs, samples, fetchedSeries, warnings, error });
      const reason = failure && reasonOf(failure.error);
      state.isNotifying = hasAlerted || reason === "operator";
      const isPast = state.backlog.isInPast && timeMs < attempt.latestMs;
      if (!state.isNotifying && !isPast) state.alerts.letExpire();
      // Only a result shows which series a new or edited rule has.
      const isKnown = step.isRead || state.lastSampleMs > 0;
      if (hasAlerted || (!isPassing && isKnown)) state.lastSampleMs = timeMs - this.#plan.offsetMs;
      onRule(state, reason);
      if (isPassing) return step.isRead ? "unwritable" : "unreadable";
      // A timeout is not made up, and is no verdict of the rule either.
      if (reason === "operator") state.gaps.leaveOut(timeMs, timeMs, this.#plan.intervalMs);
      // Nor is a result that has come too late for the head.
      if (isLateAt(attempt) && isRefusedAsOld(failure?.error)) {
        state.gaps.skip(timeMs, timeMs, this.#plan.intervalMs);
        // To its readers it is behind, not broken.
        state.hasFailed = false;
        if (!hasAlerted) this.#deps.onBehind(timeMs, "missed");
      }
      // Only a write shows that writes succeed again, and so that alerts may resolve.
      const isUntried = !this.writer.isWritable && (state.rule.kind === "record" || !step.isRead);
      const unwritableMs = timeMs - (state.backlog.unwritableSinceMs ?? -Infinity);
      return isUntried && unwritableMs <= options.forOutageToleranceMs ? "untried" : "done";
    }
  }

  async #run(state: RuleState, attempt: Attempt, step: Step): Promise<void> {
    const { io, clock, options } = this.#deps;
    const { limit } = this.#plan;
    const { timeMs, signal } = attempt;
    const { rule, alerts } = state;
    // First, since the input may be written between the two queries.
    const missing =
      state.gaps.slowInputs && (await missingInput(this.#deps, this.#plan, state, attempt, step));
    const result = await this.#query(state, timeMs, signal);
    step.fetchedSeries = result.fetchedSeries;
    for (const warning of result.warnings) step.warnings.push(warning);
    if (missing !== undefined && result.samples.length > 0) {
      step.warnings.push(missing);
      step.lacksInput = true;
    }
    if (rule.kind === "record") {
      await this.#recall(state, signal);
      const output = await state.record(result.samples, pacer(this.#deps.clock, signal));
      if (limit > 0 && output.size > limit) throw overLimit(limit, output.size, "series");
      const mayEnd = await keepRecorded(this.#deps, this.#plan, state, output, attempt);
      if (mayEnd === undefined) return;
      await this.#write(state, output, attempt, step, mayEnd);
      const isRefused = step.warnings.length > result.warnings.length;
      if (isRefused) await noteRefusedGap(io, this.#plan, state, attempt);
      return;
    }
    await recallBeforeResult({ ...this.#deps, signal }, this.#plan, state, step.warnings);
    const checked = await findUnended(this.#deps, this.#plan, state, attempt);
    state.replayTo(timeMs);
    // The invariant: only a complete evaluation ends alerts, unless none was for the whole tolerance.
    const isHeldTooLong =
      clock.nowMs() - (state.heldSinceMs ?? Infinity) > options.forOutageToleranceMs;
    const mayEnd = isHeldTooLong || state.isComplete(timeMs, false);
    // A query such as `a unless b` returns too much where samples are missing.
    const isOver = limit > 0 && result.samples.length > limit;
    const found = { samples: result.samples, hidden: this.#hidden(state.backlog, timeMs), step };
    const matches = isOver
      ? undefined
      : await matchResult(this.#deps, this.#plan, state, found, attempt);
    state.recallSinceMs = undefined;
    // Another ruler's later alerts may have replaced these meanwhile.
    step.isRead = timeMs <= state.alertsAtMs;
    if (step.isRead) return;
    state.backlog.noteLateness((attempt.presentMs ?? attempt.latestMs) - timeMs, clock);
    if (matches === undefined) alerts.ignoreResult();
    else alerts.advance(rule, matches, attempt, state.backlog.isInPast);
    state.heldAfterMs = isOver && mayEnd ? undefined : state.completeAtMs;
    state.alertsAtMs = timeMs;
    if (isOver && mayEnd) state.dropAlerts(limit, result.samples.length);
    if (!mayEnd) alerts.hold(timeMs);
    const remaining = alerts.remaining(rule, timeMs);
    // Alerts that might have ended long ago must not cost the rule all the others.
    const count = remaining.filter(({ isHeld }) => isHeld === undefined).length;
    if (limit > 0 && count > limit) state.dropAlerts(limit, count);
    // A hold in a replay must not reopen the series of an alert that an earlier owner has ended.
    const open = remaining.filter((one) => !one.isHeld || !state.provisional?.alerts.hasEnded(one));
    const output = new Map(alerts.samples(open).map((one) => [labelsKey(one.labels), one]));
    // While this ruler was held up, another may have written later samples.
    const isRepeated = timeMs <= state.repeatsUntilMs;
    if (isRepeated || timeMs <= clock.nowMs() - PAUSE_MS)
      state.noteUnended(output, clock.nowMs(), isRepeated);
    for (const key of checked) state.unended.delete(key);
    let hasFailed = false;
    try {
      await this.#write(state, output, attempt, step);
    } catch (error) {
      hasFailed = isTransient(error) || signal.aborted;
      throw error;
    } finally {
      const isComplete = state.isComplete(timeMs, hasFailed);
      // A start that a wrong clock has put into the future must not prolong the hold.
      const sinceMs = Math.min(state.heldSinceMs ?? Infinity, clock.nowMs());
      state.heldSinceMs = isComplete ? undefined : sinceMs;
      if (isComplete) state.heldAfterMs = undefined;
      if (isComplete || isHeldTooLong) alerts.end(rule, timeMs);
      else alerts.hold(timeMs);
    }
    if (isOver) throw overLimit(limit, result.samples.length, "alerts");
  }

  async #write(
    state: RuleState,
    output: ReadonlyMap<string, Sample>,
    { timeMs, latestMs, signal }: Attempt,
    step: Step,
    mayEnd?: MayEnd,
  ): Promise<void> {
    step.isRead = true;
    step.samples = output.size;
    signal.throwIfAborted();
    const time = { sampleMs: timeMs - this.#plan.offsetMs, isPast: timeMs < latestMs };
    for (const warning of await this.writer.write(state, output, time, mayEnd))
      step.warnings.push(warning);
  }
}
