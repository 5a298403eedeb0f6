/** Evaluates the rules of one group at one time. The caller chooses the times and sends the notifications. */
import type { Clock } from "../../base/clock.ts";
import { errorMessage, OpError } from "../../base/errors.ts";
import { ProcessMemory } from "../../base/process-memory.ts";
import { finish, type Work } from "../../base/work.ts";
import type { Labels } from "../../model/labels.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import type { VectorRequest } from "../../query/vector-service.ts";
import { Claim } from "../memory.ts";
import { type GroupPlan, LOOKBACK_MS } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import { linkedTenant, type TemplateLinks } from "../source-link.ts";
import { type MatchDependencies, matchAlerts } from "./alert-templates.ts";
import { type Alerts, advance, bytesOfAlerts, type Match, mapAlerts, NO_ALERTS } from "./alerts.ts";
import { paced } from "./pace.ts";
import { forStateRequest, restoredAlerts } from "./restore.ts";
import {
  isRefusedAsOld,
  isTransient,
  liveDoubtOf,
  type Point,
  queryOwn,
  type RuleIo,
  type RuleResult,
  reasonOf,
} from "./rule-io.ts";
import { lacksMemory, RuleMemory } from "./rule-memory.ts";
import {
  alertOutput,
  type Output,
  overLimitText,
  recordedOutput,
  recordedSeries,
} from "./rule-output.ts";
import { bytesOfState, carryOver, type Outcome, type RuleState } from "./rule-state.ts";

export interface EvaluatorDependencies {
  readonly io: RuleIo;
  readonly clock: Clock;
  readonly options: TemplateLinks & { readonly forGracePeriodMs: number };
  /** Absent: unlimited. */
  readonly memory?: ProcessMemory | undefined;
  /** Called after each evaluation of a rule, with the kind of failure if there was one. */
  readonly onRule: (state: RuleState, failure: "user" | "operator" | undefined) => void;
  /** Called when a rule has no result for this time because storage failed. */
  readonly onMissed?: (timeMs: number) => void;
  /** Called when a recording rule uses a result that may lack samples. */
  readonly onDoubt?: (timeMs: number) => void;
}

export interface Attempt {
  readonly timeMs: number;
  readonly signal: AbortSignal;
  /** If true, a rule that fails on storage misses this time. If false, the evaluation stops at that rule, to be retried. */
  readonly mayMiss: boolean;
  /** Chooses the rules to evaluate. Absent: all. */
  readonly only?: (rule: Rule) => boolean;
}

/** The rule at which an evaluation stopped, and why. */
export interface Failure {
  readonly state: RuleState;
  readonly outcome: Outcome;
}

/** One evaluation of one rule, with what it has found so far. */
interface Step extends Attempt {
  readonly sampleMs: number;
  /** When the group's evaluation began, on the monotonic clock. */
  readonly beganMs: number;
  readonly warnings: string[];
  readonly memory: RuleMemory;
  samples: number;
  fetchedSeries?: number;
}

/** A query that reads the ingesters and matches nothing, to tell whether storage works. */
export const PROBE_QUERY: string = 'ALERTS{alertstate="probe"}';
/** The time allowed for repeating the last owner's queries, which would otherwise double the duration of a slow group. */
const RECALL_MS_MAX = 10_000;
/** A rule that has lacked memory for this long gives up its alerts. They have expired in Alertmanager by then. */
const STARVED_MS = 15 * 60_000;

export class GroupEvaluator {
  #plan: GroupPlan;
  #rules: readonly RuleState[] = [];
  readonly #deps: EvaluatorDependencies;
  readonly #memory: ProcessMemory;
  /** For the alerts and series of all rules. Undefined once closed. */
  #claim: Claim | undefined;
  /** The rules whose last result warned of missing samples. Undefined stands for the probe. */
  readonly #doubted = new Set<RuleState | undefined>();
  /** When the first of those warnings came, on the monotonic clock. */
  #doubtedSinceMs = 0;
  #lastWrite: { readonly point: Point; readonly sampleMs: number } | undefined;

  constructor(plan: GroupPlan, deps: EvaluatorDependencies) {
    this.#plan = plan;
    this.#deps = deps;
    this.#memory = deps.memory ?? new ProcessMemory();
    this.#claim = new Claim(this.#memory, "alerts", plan.stored.tenant);
    this.update(plan);
  }

  get plan(): GroupPlan {
    return this.#plan;
  }

  get rules(): readonly RuleState[] {
    return this.#rules;
  }

  /** Applies an edit between two evaluations. Returns the removed rules, and the edited ones with their former versions. */
  update(plan: GroupPlan): { removed: RuleState[]; edited: Map<RuleState, Rule> } {
    const sources = ({ stored }: GroupPlan): string => stored.group.sourceTenants.join("|");
    const hasOtherSources = sources(plan) !== sources(this.#plan);
    const { states, removed, edited } = carryOver(this.#rules, plan.rules, hasOtherSources);
    for (const state of removed) this.#doubted.delete(state);
    this.#rules = states;
    this.#plan = plan;
    this.#account();
    return { removed, edited };
  }

  /** Call after replacing the alerts of its rules. */
  recount(): void {
    for (const state of this.#rules) state.memoryBytes = finish(bytesOfState(state));
    this.#account();
  }

  /** Returns its memory to the account. */
  close(): void {
    this.#claim?.set(0);
    this.#claim = undefined;
  }

  #account(): void {
    this.#claim?.set(this.#rules.reduce((sum, { memoryBytes }) => sum + memoryBytes, 0));
  }

  /**
   * Rules run in order, and each sees what the earlier ones wrote. After a failure, a call with the
   * same time continues at the rule that failed. Rejects only if the signal aborts.
   */
  async evaluate(attempt: Attempt): Promise<Failure | undefined> {
    const { io, clock } = this.#deps;
    const { tenant } = this.#plan.stored;
    const beganMs = clock.monotonicMs();
    for (const state of this.#rules) {
      if (attempt.timeMs <= state.doneMs || attempt.only?.(state.rule) === false) continue;
      const run = () => this.#evaluateRule(state, attempt, beganMs);
      const failure = await io.inTurn(tenant, attempt.signal, run, state.isQuick);
      if (failure !== undefined) return failure;
    }
    return undefined;
  }

  /** Probes storage, to tell an outage from the failure of one rule. It writes a stored sample again, which changes nothing. */
  async isStorageUp(signal: AbortSignal): Promise<boolean> {
    const { io, clock } = this.#deps;
    const { stored } = this.#plan;
    const last = this.#lastWrite;
    try {
      const request = { query: PROBE_QUERY, timeMs: clock.nowMs() };
      this.#trust(undefined, await io.query(stored, request, signal));
      if (last !== undefined) await io.write(stored.tenant, [last.point], last.sampleMs);
      return true;
    } catch (error) {
      signal.throwIfAborted();
      return reasonOf(error) === "user";
    }
  }

  async #evaluateRule(
    state: RuleState,
    attempt: Attempt,
    beganMs: number,
  ): Promise<Failure | undefined> {
    const { clock, onRule, onMissed } = this.#deps;
    const { timeMs, signal, mayMiss } = attempt;
    const sampleMs = timeMs - this.#plan.offsetMs;
    const claim = new Claim(this.#memory, "alerts", this.#plan.stored.tenant);
    const memory = new RuleMemory(claim, state.memoryBytes);
    const times = { timeMs, sampleMs, beganMs };
    const step: Step = { ...times, signal, mayMiss, memory, warnings: [], samples: 0 };
    const startMs = clock.monotonicMs();
    let error: unknown;
    try {
      await (state.rule.kind === "record" ? this.#record(state, step) : this.#alert(state, step));
    } catch (caught) {
      error = caught;
    }
    if (lacksMemory(error) && timeMs - state.alertsAtMs > STARVED_MS) {
      state.alerts = mapAlerts(state.alerts, () => undefined);
      state.writtenAlerts = NO_ALERTS.active;
    }
    const bytes = await paced(bytesOfState(state), clock);
    memory.close();
    this.#claim?.set(this.#claim.bytes + bytes - state.memoryBytes);
    state.memoryBytes = bytes;
    signal.throwIfAborted();
    const outcome = {
      timeMs,
      durationMs: clock.monotonicMs() - startMs,
      samples: step.samples,
      fetchedSeries: step.fetchedSeries,
      warnings: step.warnings,
      error: error === undefined ? undefined : errorMessage(error),
    };
    if (isTransient(error) && !mayMiss && !state.failsAlone) return { state, outcome };
    const reason = error === undefined ? undefined : reasonOf(error);
    state.failsAlone = isTransient(error);
    state.doneMs = Math.max(state.doneMs, timeMs);
    state.last = outcome;
    if (reason === "user" && state.alertsAtMs < timeMs && !this.#isTooLate(error, step))
      state.isMuted = true;
    if (state.failsAlone || isRefusedAsOld(error)) onMissed?.(timeMs);
    onRule(state, reason);
    return undefined;
  }

  /** Reports whether a catch-up has gone back further than ingesters accept samples, so that other rules lack that time too. */
  #isTooLate(error: unknown, { timeMs }: Step): boolean {
    return isRefusedAsOld(error) && this.#deps.clock.nowMs() - timeMs > LOOKBACK_MS;
  }

  #paced<Result>(work: Work<Result>, { signal }: Step): Promise<Result> {
    return paced(work, this.#deps.clock, signal);
  }

  async #query(state: RuleState, step: Step): Promise<readonly Sample[]> {
    const { io, onDoubt } = this.#deps;
    const request = { query: state.rule.expr, timeMs: step.sampleMs, ...sized(step) };
    const result = await io.query(this.#plan.stored, request, step.signal);
    this.#trust(state, result);
    if (state.rule.kind === "record" && this.#doubted.has(state)) onDoubt?.(step.timeMs);
    step.fetchedSeries = result.fetchedSeries;
    for (const warning of result.warnings) step.warnings.push(warning);
    return result.samples;
  }

  /** Throws if the result warns of missing samples, unless such warnings have lasted for the grace period. */
  #trust(reader: RuleState | undefined, result: RuleResult): void {
    const { clock, options } = this.#deps;
    const doubt = liveDoubtOf(result);
    if (doubt === undefined) {
      if (this.#doubted.delete(reader)) this.#doubted.delete(undefined);
      return;
    }
    if (this.#doubted.size === 0) this.#doubtedSinceMs = clock.monotonicMs();
    this.#doubted.add(reader);
    if (clock.monotonicMs() - this.#doubtedSinceMs < options.forGracePeriodMs)
      throw new OpError("unavailable", `the result may lack samples: ${doubt}`);
  }

  async #record(state: RuleState, step: Step): Promise<void> {
    const { limit } = this.#plan;
    const result = await this.#query(state, step);
    if (state.inherited !== undefined) await this.#recall(state, state.inherited, step);
    const series = await this.#paced(recordedSeries(state, result, step.memory), step);
    if (limit > 0 && series.size > limit) throw overLimit(limit, series.size, "series");
    await this.#write(state, await this.#paced(recordedOutput(state, result, series), step), step);
  }

  /** Learns which series the last owner wrote, to mark them stale. If that fails, the lookback ends them. */
  async #recall(
    state: RuleState,
    { sampleMs, limit }: NonNullable<RuleState["inherited"]>,
    step: Step,
  ): Promise<void> {
    state.inherited = undefined;
    if (step.sampleMs - sampleMs > this.#plan.lookbackMs + this.#plan.intervalMs) return;
    if (this.#deps.clock.monotonicMs() - step.beganMs > RECALL_MS_MAX) return;
    const request = { query: state.rule.expr, timeMs: sampleMs, ...sized(step) };
    const output = await this.#deps.io
      .query(this.#plan.stored, request, step.signal)
      .then(({ samples }) => this.#paced(recordedSeries(state, samples, step.memory), step))
      .catch(() => undefined);
    // A result over the limit was not written.
    if (output === undefined || (limit > 0 && output.size > limit)) return;
    for (const [key, labels] of state.series) output.set(key, labels);
    state.series = output;
    state.writtenMs = sampleMs;
  }

  async #alert(state: RuleState, step: Step): Promise<void> {
    const { limit } = this.#plan;
    const { timeMs } = step;
    const checkLimit = (count: number): void => {
      if (limit === 0 || count <= limit) return;
      state.alerts = mapAlerts(state.alerts, () => undefined);
      throw overLimit(limit, count, "alerts");
    };
    const result = await this.#query(state, step);
    checkLimit(result.length);
    const matches = await this.#matches(state.rule, result, step);
    const before = state.needsRestore ? await this.#restore(state, matches, step) : state.alerts;
    const mayKeep = state.rule.keepFiringForMs > 0 && before.active.size > 0;
    const cuts = mayKeep ? await this.#deps.io.deleted?.(this.#plan.stored.tenant) : undefined;
    const isDeleted = (labels: Labels): boolean => cuts?.reaches(labels, state.writtenMs) === true;
    const work = advance(before, state.rule, matches, timeMs, state.beforeDowntime, isDeleted);
    const alerts = await this.#paced(work, step);
    checkLimit(alerts.active.size);
    // Those that are resolved or kept firing count too.
    const bytes = await this.#paced(bytesOfAlerts(alerts), step);
    step.memory.need(bytes, alerts.active.size + alerts.resolved.size, "alerts");
    const output = await this.#paced(alertOutput(state, alerts.active), step);
    const commit = (): void => {
      // Another ruler's later alerts may have replaced these meanwhile.
      if (timeMs <= state.doneMs) return;
      state.alerts = alerts;
      state.alertsAtMs = timeMs;
      state.isMuted = state.needsRestore = false;
    };
    try {
      await this.#write(state, output, step);
    } catch (error) {
      // Keep the old alerts for a retry: if the ruler cannot write, senders probably cannot either, and the result may be wrong.
      const isRetried = isTransient(error) && !step.mayMiss && !state.failsAlone;
      if (!isRetried && !this.#isTooLate(error, step)) commit();
      throw error;
    }
    commit();
  }

  #matches(rule: Rule, samples: readonly Sample[], step: Step): Promise<Match[]> {
    const { io, clock, options } = this.#deps;
    const { stored, externalLabels } = this.#plan;
    const { timeMs, sampleMs, signal, warnings, memory } = step;
    const query: MatchDependencies["query"] = async (expr, checkSize) =>
      (await io.query(stored, { query: expr, timeMs: sampleMs, checkSize }, signal)).samples;
    const linkTenant = linkedTenant(options, stored);
    const context = { externalLabels, externalUrl: options.externalUrl, linkTenant, timeMs };
    const deps = { clock, tenant: stored.tenant, signal, warnings, memory, query };
    return matchAlerts(rule, samples, context, deps);
  }

  async #restore(state: RuleState, matches: readonly Match[], step: Step): Promise<Alerts> {
    if (matches.length === 0) return state.alerts;
    const { rule, alerts } = state;
    const request = { ...forStateRequest(rule, this.#plan, step.timeMs), ...sized(step) };
    try {
      const { samples } = await queryOwn(this.#deps.io, this.#plan.stored, request, step.signal);
      const restored = restoredAlerts(samples, matches, rule, this.#plan, step.timeMs);
      const active = await this.#paced(restored, step);
      return { ...NO_ALERTS, active, version: alerts.version + 1 };
    } catch (error) {
      if (isTransient(error) && !step.mayMiss && !state.failsAlone) throw error;
      const cause = errorMessage(error);
      step.warnings.push(`alerts start anew, because ALERTS_FOR_STATE cannot be read: ${cause}`);
      return alerts;
    }
  }

  /** Writes a rule's output, and stale markers for the series that it no longer returns. */
  async #write(state: RuleState, output: Output, step: Step): Promise<void> {
    const { sampleMs, signal } = step;
    const { series, ended, count } = output;
    const lastMs = state.writtenMs;
    const keepEnded = (): void => {
      for (const [key, labels] of ended) series.set(key, labels);
    };
    // After the query offset was raised, a marker would precede the last sample. Write it later.
    const mayEnd = sampleMs > lastMs && ended.size > 0;
    if (!mayEnd) keepEnded();
    let first: Point | undefined;
    function* points(): Iterable<Point> {
      for (const point of output.samples) {
        first ??= point;
        yield point;
      }
      if (mayEnd) for (const labels of ended.values()) yield { labels, value: "stale", lastMs };
    }
    step.samples = count;
    signal.throwIfAborted();
    state.series = series;
    state.writtenAlerts = output.alerts;
    try {
      if (count === 0 && !mayEnd) return;
      const warnings = await this.#deps.io.write(this.#plan.stored.tenant, points(), sampleMs);
      for (const warning of warnings) step.warnings.push(warning);
    } catch (error) {
      // The write may have stored only a part, so keep the ended series for the next attempt.
      if (isTransient(error) || this.#isTooLate(error, step)) keepEnded();
      else state.writtenMs = Math.max(state.writtenMs, sampleMs);
      throw error;
    }
    state.writtenMs = Math.max(state.writtenMs, sampleMs);
    if (first !== undefined) this.#lastWrite = { point: first, sampleMs };
  }
}

function sized({ memory }: Step): Pick<VectorRequest, "checkSize"> {
  return { checkSize: (bytes, series) => memory.need(bytes, series, "series") };
}

function overLimit(limit: number, count: number, what: "series" | "alerts"): OpError {
  return new OpError("execution", overLimitText(limit, count, what));
}
